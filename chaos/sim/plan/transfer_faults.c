#include "chaos/sim/plan/transfer_faults.h"

#include "base/assert.h"
#include "base/minmax.h"
#include "chaos/world/random.h"

#define ACTIONS_FROM_NS (10 * HR_NS_PER_S) /* by then customers have spent something */
#define FAULTS_FROM_NS (16 * HR_NS_PER_S)  /* and by then the operator has restarted a region */
#define BRIEF_NS (100 * HR_NS_PER_MS)
#define AWAY_MIN_NS (3 * HR_NS_PER_S)
#define LASTS_MAX_NS (8 * HR_NS_PER_S)
#define EPISODE_NS (2 * LASTS_MAX_NS + HR_TRIGGER_WAITS_NS)
#define CALM_NS (12 * HR_NS_PER_S)

static struct hr_sim_place region_of(const struct hr_schedule_wish *wish)
{
    struct hr_rng rng = hr_random_fork(wish->seed, 52);
    return (struct hr_sim_place){HR_SIM_PLACE_REGION, (uint32_t)hr_rng_below(&rng, wish->shape.regions)};
}

static struct hr_sim_place node_of(const struct hr_schedule_wish *wish, uint64_t number)
{
    const uint32_t nodes = wish->shape.nodes;
    return (struct hr_sim_place){HR_SIM_PLACE_NODE, region_of(wish).index * nodes + (uint32_t)(number % nodes)};
}

/* A fault inside one of the transfers that follow the start or the end of `cause`. */
static struct hr_striking draw_triggered(struct hr_rng *rng, const struct hr_schedule_wish *wish,
                                         const struct hr_striking *cause)
{
    static const enum hr_sim_fault_kind kinds[] = {HR_STRIKE_CRASH,    HR_STRIKE_CRASH, HR_STRIKE_CRASH,
                                                   HR_STRIKE_STOP,     HR_STRIKE_PAUSE, HR_STRIKE_SWIZZLE,
                                                   HR_STRIKE_DISK_HANG};
    static const int64_t last_messages[] = {1, 20, 200};
    struct hr_striking fault = {.from = cause->until, .places = {region_of(wish)}};
    fault.strike = kinds[hr_rng_below(rng, sizeof(kinds) / sizeof(kinds[0]))];
    fault.trigger.strikes_sender = hr_rng_chance(rng, 1, 2);
    fault.trigger.message = (uint32_t)hr_random_between(rng, 1, last_messages[hr_rng_below(rng, 3)]);
    fault.trigger.transfer = hr_rng_chance(rng, 2, 3) ? HR_TRANSFER_HANDOVER : HR_TRANSFER_COPY;

    const bool is_crash = cause->strike == HR_STRIKE_CRASH;
    if (is_crash && hr_rng_chance(rng, 1, 2)) {
        fault.trigger.transfer = HR_TRANSFER_MERGE;
    } else if ((!is_crash || fault.trigger.transfer == HR_TRANSFER_COPY) && hr_rng_chance(rng, 1, 2)) {
        fault.from = cause->from;
    }
    fault.until = fault.from + hr_random_between(rng, BRIEF_NS, LASTS_MAX_NS);
    return fault;
}

/* A node crashes or stops, and one or two faults wait for the transfers. After a third of the crashes, a standby of the
 * node stops at once. */
static enum hr_err add_episode(struct hr_schedule *schedule, struct hr_rng *rng, const struct hr_schedule_wish *wish,
                               hr_ns at)
{
    const uint64_t node = hr_rng_below(rng, wish->shape.nodes);
    struct hr_striking cause = {.from = at, .places = {node_of(wish, node)}};
    cause.strike = hr_rng_chance(rng, 1, 2) ? HR_STRIKE_CRASH : HR_STRIKE_STOP;
    cause.until = at + hr_random_between(rng, AWAY_MIN_NS, LASTS_MAX_NS);
    enum hr_err err = hr_schedule_add(schedule, &cause);

    if (err == HR_OK && cause.strike == HR_STRIKE_CRASH && hr_rng_chance(rng, 1, 3)) {
        struct hr_striking stop = {
            .from = at + BRIEF_NS, .strike = HR_STRIKE_STOP, .places = {node_of(wish, node + 1)}};
        stop.until = at + hr_random_between(rng, AWAY_MIN_NS, LASTS_MAX_NS);
        err = hr_schedule_add(schedule, &stop);
    }
    for (int64_t left = hr_random_between(rng, 1, 2); left > 0 && err == HR_OK; left--) {
        const struct hr_striking fault = draw_triggered(rng, wish, &cause);
        err = hr_schedule_add(schedule, &fault);
    }
    return err;
}

/* Episodes overlap, or have a calm stretch between them. */
enum hr_err hr_transfer_faults_draw(struct hr_schedule *schedule, const struct hr_schedule_wish *wish)
{
    hr_assert(wish->shape.nodes > 1);
    struct hr_rng rng = hr_random_fork(wish->seed, 53);
    enum hr_err err = HR_OK;
    hr_ns at = hr_max(wish->from, FAULTS_FROM_NS) + hr_random_between(&rng, 0, HR_NS_PER_S);
    while (err == HR_OK && at + EPISODE_NS <= wish->until) {
        err = add_episode(schedule, &rng, wish, at);
        at += hr_rng_chance(&rng, 2, 3) ? hr_random_between(&rng, AWAY_MIN_NS, CALM_NS) : EPISODE_NS + CALM_NS;
    }
    return err == HR_E_TOO_MANY ? HR_OK : err;
}

/* A node has room for 1.25 to 2 times what it owns, so copies are missing, and a hand-over may not fit. */
static enum hr_err add_small_pools(struct hr_schedule *schedule, const struct hr_schedule_wish *wish)
{
    struct hr_rng rng = hr_random_fork(wish->seed, 54);
    struct hr_striking action = {
        .from = hr_max(wish->from, ACTIONS_FROM_NS), .strike = HR_STRIKE_SMALL_POOLS, .places = {region_of(wish)}};
    action.until = hr_min(action.from + EPISODE_NS, wish->until);
    action.number = hr_random_between(&rng, 125, 200) / wish->shape.nodes;
    return hr_schedule_add(schedule, &action);
}

/* Some nodes, or all, begin at the old level. Each is upgraded, and half of them are rolled back for a while. */
static enum hr_err add_downgrades(struct hr_schedule *schedule, const struct hr_schedule_wish *wish)
{
    struct hr_rng rng = hr_random_fork(wish->seed, 55);
    const uint64_t first = hr_rng_below(&rng, wish->shape.nodes);
    enum hr_err err = HR_OK;
    for (uint64_t left = 1 + hr_rng_below(&rng, wish->shape.nodes); left > 0 && err == HR_OK; left--) {
        struct hr_striking action = {.strike = HR_STRIKE_DOWNGRADE, .places = {node_of(wish, first + left)}};
        action.until = hr_random_between(&rng, ACTIONS_FROM_NS, wish->until);
        err = hr_schedule_add(schedule, &action);
        if (err == HR_OK && hr_rng_chance(&rng, 1, 2)) {
            action.from = hr_random_between(&rng, action.until, wish->until);
            action.until = wish->until;
            err = hr_schedule_add(schedule, &action);
        }
    }
    return err;
}

enum hr_err hr_transfer_actions_draw(struct hr_schedule *schedule, const struct hr_schedule_wish *wish)
{
    enum hr_err err = HR_OK;
    if ((wish->strikes & HR_STRIKE_BIT(HR_STRIKE_SMALL_POOLS)) != 0) {
        err = add_small_pools(schedule, wish);
    }
    if (err == HR_OK && (wish->strikes & HR_STRIKE_BIT(HR_STRIKE_DOWNGRADE)) != 0) {
        err = add_downgrades(schedule, wish);
    }
    return err;
}
