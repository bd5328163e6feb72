#include "chaos/sim/plan/schedule.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>

#include "base/minmax.h"
#include "base/utf8.h"
#include "chaos/sim/plan/notation.h"
#include "chaos/world/clock.h"
#include "chaos/world/random.h"
#include "chaos/world/starve.h"
#include "limiter/policy/amount_text.h"

static_assert(HR_STRIKE_COUNT < 64, "a mask has a bit for each kind");

const struct hr_strike_form hr_strike_forms[HR_STRIKE_COUNT] = {
#define X(strike, name, places, unit, text) {name, places, unit, text},
    HR_STRIKE_LIST(X)
#undef X
};

const char *const hr_transfer_names[HR_TRANSFER_COPY + 1] = {"", "handover", "merge", "copy"};

bool hr_strike_find(struct hr_span name, enum hr_sim_fault_kind *ret_strike)
{
    if (hr_span_equal(name, HR_SPAN("kill"))) { /* as scenarios call it */
        name = HR_SPAN("crash");
    }
    for (enum hr_sim_fault_kind strike = 0; strike < HR_STRIKE_COUNT; strike++) {
        if (hr_span_equal(hr_span_of(hr_strike_forms[strike].name), name)) {
            *ret_strike = strike;
            return true;
        }
    }
    return false;
}

enum hr_err hr_schedule_add(struct hr_schedule *schedule, const struct hr_striking *striking)
{
    if (schedule->count == HR_SCHEDULE_MAX) {
        return HR_E_TOO_MANY;
    }
    if (schedule->count == schedule->room) {
        uint32_t room = schedule->room == 0 ? 64 : schedule->room * 2;
        struct hr_striking *all = reallocarray(schedule->all, room, sizeof(*all));
        if (all == NULL) {
            return HR_E_MEMORY;
        }
        schedule->all = all;
        schedule->room = room;
    }
    struct hr_striking whole = *striking; /* in milliseconds, as the text has it */
    whole.from -= whole.from % HR_NS_PER_MS;
    whole.until -= whole.until % HR_NS_PER_MS;
    uint32_t at = schedule->count++;
    for (; at > 0 && schedule->all[at - 1].from > whole.from; at--) {
        schedule->all[at] = schedule->all[at - 1];
    }
    schedule->all[at] = whole;
    return HR_OK;
}

bool hr_schedule_has_actions(const struct hr_schedule *schedule)
{
    bool has = false;
    for (uint32_t i = 0; i < schedule->count; i++) {
        has |= schedule->all[i].strike >= HR_FAULT_KINDS;
    }
    return has;
}

bool hr_schedule_has_wrong_limits(const struct hr_schedule *schedule)
{
    bool has = false;
    for (uint32_t i = 0; i < schedule->count; i++) {
        has |= hr_strike_is_wrong_limits(schedule->all[i].strike);
    }
    return has;
}

uint32_t hr_schedule_count_open(const struct hr_schedule *schedule, hr_ns at)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < schedule->count && schedule->all[i].from < at; i++) {
        count += schedule->all[i].strike < HR_FAULT_KINDS && schedule->all[i].until >= at &&
                 !hr_striking_has_trigger(&schedule->all[i]);
    }
    return count;
}

static bool needs_region(enum hr_sim_fault_kind strike)
{
    return strike >= HR_STRIKE_SHORT_MEMORY && strike <= HR_STRIKE_LOSE_REGION;
}

void hr_schedule_deinit(struct hr_schedule *schedule)
{
    free(schedule->all);
    *schedule = (struct hr_schedule){0};
}

/* --- incidents --- */

/* A region resumes within this time after nodes with empty stores have made it a majority
 * (docs/operate/runbook/nodes.md). */
#define REPAIR_NS (15 * HR_NS_PER_S)

static bool is_reboot(enum hr_sim_fault_kind strike)
{
    return strike == HR_STRIKE_REBOOT || strike == HR_STRIKE_POWER_LOSS;
}

static bool is_of_majority(enum hr_sim_fault_kind strike)
{
    return strike == HR_STRIKE_LOSE_MAJORITY || strike == HR_STRIKE_WIPE_MAJORITY;
}

hr_ns hr_striking_returns_at(const struct hr_striking *striking, struct hr_sim_shape shape, uint64_t seed,
                             uint32_t node)
{
    if (!hr_sim_place_holds(striking->places[0], shape, node)) {
        return striking->from;
    }
    struct hr_rng rng = hr_random_fork(seed ^ (uint64_t)striking->from, 14);
    uint32_t rank = (node + (uint32_t)hr_rng_below(&rng, shape.nodes)) % shape.nodes;
    if (is_reboot(striking->strike)) {
        hr_ns gap_ns = hr_min(striking->number * HR_NS_PER_MS, (striking->until - striking->from) / shape.nodes);
        return striking->until - gap_ns * rank;
    }
    if (is_of_majority(striking->strike) && rank <= shape.nodes / 2) {
        return striking->until - (striking->strike == HR_STRIKE_WIPE_MAJORITY ? REPAIR_NS : 0);
    }
    return striking->from;
}

/* NULL, or why this cluster cannot have the incident. */
static const char *check_incident(const struct hr_striking *striking, struct hr_sim_shape shape)
{
    enum hr_sim_fault_kind strike = striking->strike;
    const struct hr_sim_place a = striking->places[0], b = striking->places[1];
    if (hr_strike_is_dead_flow(strike) &&
        (a.kind != HR_SIM_PLACE_NODE || b.kind != HR_SIM_PLACE_NODE || a.index == b.index)) {
        return "this fault needs two nodes: the sender and the receiver";
    }
    if (strike == HR_STRIKE_DEAD_FLOW_RPC && hr_sim_region_of(shape, a.index) != hr_sim_region_of(shape, b.index)) {
        return "this fault needs two nodes of one region";
    }
    if ((is_reboot(strike) || is_of_majority(strike)) && a.kind == HR_SIM_PLACE_NODE) {
        return "this fault needs a region, or all";
    }
    if (is_of_majority(strike) && shape.nodes < 3) {
        return "this fault needs at least three nodes in a region";
    }
    if ((hr_strike_is_wrong_limits(strike) || strike == HR_STRIKE_OVERLOAD) && shape.nodes < 2) {
        return "this fault needs at least two nodes in a region";
    }
    if (strike == HR_STRIKE_WIPE_MAJORITY && striking->until - striking->from <= REPAIR_NS) {
        return "this fault must last longer than the 15s that its repair takes";
    }
    return NULL;
}

/* --- starve --- */

static enum hr_err add_pauses(struct hr_schedule *schedule, const struct hr_striking *starve, struct hr_sim_shape shape,
                              uint64_t seed, hr_ns ends_at)
{
    uint32_t first = 0, count = 0;
    for (uint32_t node = shape.regions * shape.nodes; node-- > 0;) { /* the nodes of a place are consecutive */
        if (hr_sim_place_holds(starve->places[0], shape, node)) {
            first = node;
            count++;
        }
    }
    struct hr_starve turns = hr_starve_begin(seed, count, starve->from, starve->until);
    struct hr_starve_pause next;
    enum hr_err err = HR_OK;
    while (err == HR_OK && hr_starve_next(&turns, &next) && next.from <= ends_at) {
        const struct hr_striking pause = {.from = next.from,
                                          .until = next.until,
                                          .strike = HR_STRIKE_PAUSE,
                                          .places = {{HR_SIM_PLACE_NODE, first + next.node}}};
        err = hr_schedule_add(schedule, &pause);
    }
    return err;
}

enum hr_err hr_schedule_expand(const struct hr_schedule *schedule, struct hr_sim_shape shape, uint64_t seed,
                               hr_ns ends_at, struct hr_schedule *ret_expanded)
{
    enum hr_err err = HR_OK;
    *ret_expanded = (struct hr_schedule){0};
    for (uint32_t i = 0; i < schedule->count && err == HR_OK; i++) {
        const struct hr_striking *line = &schedule->all[i];
        err = line->strike == HR_STRIKE_STARVE ? add_pauses(ret_expanded, line, shape, seed, ends_at)
                                               : hr_schedule_add(ret_expanded, line);
    }
    return err;
}

/* --- drawn from a seed --- */

#define GAP_MIN_NS HR_NS_PER_S
#define GAP_MAX_NS (60 * HR_NS_PER_S)
#define STRIKES_MIN 8 /* about, of a short run */
#define LASTS_MIN_NS (50 * HR_NS_PER_MS)

/* How hard each strike is, at its least and at its worst. A negative least is drawn on either side of nothing. */
static const int64_t ranges[HR_STRIKE_COUNT][2] = {
    [HR_STRIKE_SLOW] = {100, 200000},      [HR_STRIKE_STEP_WALL] = {-7200000, 7200000},
    [HR_STRIKE_DRIFT] = {-500, 500},       [HR_STRIKE_DISK_SLOW] = {20, 3000},
    [HR_STRIKE_LOSS] = {10000, 500000},    [HR_STRIKE_DELAY] = {5, 2000},
    [HR_STRIKE_TWICE] = {10000, 500000},   [HR_STRIKE_OVERTAKE] = {10000, 500000},
    [HR_STRIKE_NARROW] = {20000, 2000000}, [HR_STRIKE_CONGEST] = {200, 20000},
    [HR_STRIKE_REBOOT] = {500, 5000},      [HR_STRIKE_POWER_LOSS] = {500, 5000},
};

/* What this seed is like: runs differ in kind, not only in degree, as some faults are switched off altogether (Groce
 * and others, Swarm Testing, 2012). */
struct swarm {
    struct hr_rng rng;
    struct hr_random_waits waits;
    uint64_t strikes;
    hr_ns gap, lasts; /* means */
};

static struct swarm draw_swarm(const struct hr_schedule_wish *wish)
{
    struct swarm swarm = {.rng = hr_random_fork(wish->seed, 1)};
    hr_random_waits_init(&swarm.waits);
    for (uint32_t i = 0; i < HR_BASIC_KINDS; i++) {
        swarm.strikes |= hr_rng_chance(&swarm.rng, 1, 2) ? wish->strikes & HR_STRIKE_BIT(i) : 0;
    }
    if (swarm.strikes == 0) {
        swarm.strikes = wish->strikes & HR_BASIC_MASK;
    }
    hr_ns gap_max = (wish->until - wish->from) / STRIKES_MIN;
    gap_max = hr_min(hr_max(gap_max, GAP_MIN_NS), GAP_MAX_NS);
    swarm.gap = hr_random_between(&swarm.rng, GAP_MIN_NS, gap_max);
    swarm.lasts = hr_random_between(&swarm.rng, HR_NS_PER_S, 60 * HR_NS_PER_S);
    return swarm;
}

static enum hr_sim_fault_kind draw_strike(struct swarm *swarm)
{
    for (;;) {
        enum hr_sim_fault_kind strike = (enum hr_sim_fault_kind)hr_rng_below(&swarm->rng, HR_BASIC_KINDS);
        if ((swarm->strikes & HR_STRIKE_BIT(strike)) != 0) {
            return strike;
        }
    }
}

static struct hr_sim_place draw_place(struct swarm *swarm, struct hr_sim_shape shape)
{
    if (hr_rng_chance(&swarm->rng, 1, 4)) {
        return (struct hr_sim_place){HR_SIM_PLACE_REGION, (uint32_t)hr_rng_below(&swarm->rng, shape.regions)};
    }
    uint32_t nodes = shape.regions * shape.nodes;
    return (struct hr_sim_place){HR_SIM_PLACE_NODE, nodes > 1 ? (uint32_t)hr_rng_below(&swarm->rng, nodes) : 0};
}

static struct hr_striking draw_striking(struct swarm *swarm, const struct hr_schedule_wish *wish, hr_ns from)
{
    struct hr_striking striking = {.from = from, .strike = draw_strike(swarm)};
    bool is_short = hr_rng_chance(&swarm->rng, 1, 2); /* over before what it broke has healed by itself */
    hr_ns lasts =
        LASTS_MIN_NS + hr_random_wait(&swarm->waits, &swarm->rng, is_short ? swarm->lasts / 32 : swarm->lasts);
    striking.until = from + lasts < wish->until ? from + lasts : wish->until;
    striking.number = hr_random_between(&swarm->rng, ranges[striking.strike][0], ranges[striking.strike][1]);
    striking.places[0] = draw_place(swarm, wish->shape);
    striking.places[1] =
        hr_rng_chance(&swarm->rng, 1, 4) ? (struct hr_sim_place){HR_SIM_PLACE_ALL, 0} : draw_place(swarm, wish->shape);
    return striking;
}

/* Nothing is cut, lost or delayed within one node. */
static bool is_idle(const struct hr_striking *striking)
{
    const struct hr_sim_place *a = &striking->places[0], *b = &striking->places[1];
    bool is_same = a->kind == b->kind && a->index == b->index;
    return hr_strike_forms[striking->strike].places == 2 && is_same && a->kind == HR_SIM_PLACE_NODE;
}

/* The nodes of one region in turn, each from a moment later, and freed in another order. */
static enum hr_err add_swizzle(struct hr_schedule *schedule, struct swarm *swarm, const struct hr_schedule_wish *wish,
                               const struct hr_striking *model)
{
    uint32_t region = model->places[0].kind == HR_SIM_PLACE_REGION
                          ? model->places[0].index
                          : hr_sim_region_of(wish->shape, model->places[0].index);
    hr_ns lasts = model->until - model->from;
    for (uint32_t i = 0; i < wish->shape.nodes; i++) {
        struct hr_striking one = *model;
        one.places[0] = (struct hr_sim_place){HR_SIM_PLACE_NODE, region * wish->shape.nodes + i};
        one.from += hr_random_between(&swarm->rng, 0, lasts / 3);
        one.until -= hr_random_between(&swarm->rng, 0, lasts / 3);
        enum hr_err err = hr_rng_chance(&swarm->rng, 3, 4) ? hr_schedule_add(schedule, &one) : HR_OK;
        if (err != HR_OK) {
            return err;
        }
    }
    return HR_OK;
}

#define INCIDENT_GAP_MAX_NS (300 * HR_NS_PER_S)
#define INCIDENT_TRIES 16 /* to draw one that fits the cluster and the time that is left */

/* The shortest and longest time of each incident, in seconds. A real node closes a dead rpc connection after 2 s. */
static const int64_t incident_seconds[HR_FAULT_KINDS][2] = {
    [HR_STRIKE_DEAD_FLOW] = {10, 60},     [HR_STRIKE_DEAD_FLOW_RPC] = {1, 2},   [HR_STRIKE_CONGEST] = {10, 60},
    [HR_STRIKE_DISK_HANG] = {10, 60},     [HR_STRIKE_REBOOT] = {4, 20},         [HR_STRIKE_POWER_LOSS] = {4, 20},
    [HR_STRIKE_LOSE_MAJORITY] = {20, 90}, [HR_STRIKE_WIPE_MAJORITY] = {20, 90}, [HR_STRIKE_LIMITS_MISSING] = {5, 40},
    [HR_STRIKE_LIMITS_LOWER] = {5, 40},
};

/* Incidents excuse much, so half of the seeds that have basic faults get none. */
static uint64_t draw_incident_kinds(struct hr_rng *rng, const struct hr_schedule_wish *wish)
{
    uint64_t wished = wish->strikes & HR_INCIDENT_MASK, kinds = wished & hr_rng_next(rng);
    if (hr_rng_chance(rng, 1, 2) && (wish->strikes & HR_BASIC_MASK) != 0) {
        return 0;
    }
    return kinds != 0 ? kinds : wished;
}

static void draw_incident_places(struct hr_rng *rng, struct hr_sim_shape shape, struct hr_striking *incident)
{
    uint32_t node = (uint32_t)hr_rng_below(rng, shape.regions * shape.nodes), region = hr_sim_region_of(shape, node);
    uint32_t peer = incident->strike == HR_STRIKE_DEAD_FLOW_RPC
                        ? region * shape.nodes + (uint32_t)hr_rng_below(rng, shape.nodes)
                        : (uint32_t)hr_rng_below(rng, shape.regions * shape.nodes);
    bool may_be_wide = incident->strike == HR_STRIKE_CONGEST || incident->strike == HR_STRIKE_DISK_HANG;
    if (is_reboot(incident->strike) || is_of_majority(incident->strike) || (may_be_wide && hr_rng_chance(rng, 1, 2))) {
        incident->places[0] = (struct hr_sim_place){HR_SIM_PLACE_REGION, region};
        incident->places[1] = (struct hr_sim_place){HR_SIM_PLACE_REGION, hr_sim_region_of(shape, peer)};
    } else {
        incident->places[0] = (struct hr_sim_place){HR_SIM_PLACE_NODE, node};
        incident->places[1] = (struct hr_sim_place){HR_SIM_PLACE_NODE, peer};
    }
}

/* False: none of these kinds fits. */
static bool draw_incident(struct hr_rng *rng, const struct hr_schedule_wish *wish, uint64_t kinds, hr_ns from,
                          struct hr_striking *ret_incident)
{
    for (uint32_t i = 0; i < INCIDENT_TRIES; i++) {
        struct hr_striking incident = {.from = from - from % HR_NS_PER_MS};
        do {
            incident.strike = (enum hr_sim_fault_kind)hr_random_between(rng, HR_BASIC_KINDS, HR_STRIKE_STARVE - 1);
        } while ((kinds & HR_STRIKE_BIT(incident.strike)) == 0);
        const int64_t *seconds = incident_seconds[incident.strike];
        hr_ns lasts = hr_random_between(rng, seconds[0] * 1000, seconds[1] * 1000) * HR_NS_PER_MS;
        incident.until = hr_min(incident.from + lasts, wish->until - wish->until % HR_NS_PER_MS);
        incident.number = hr_random_between(rng, ranges[incident.strike][0], ranges[incident.strike][1]);
        draw_incident_places(rng, wish->shape, &incident);
        if (incident.until - incident.from >= seconds[0] * HR_NS_PER_S && !is_idle(&incident) &&
            check_incident(&incident, wish->shape) == NULL) {
            *ret_incident = incident;
            return true;
        }
    }
    return false;
}

/* The first incident begins in the first half of the time for faults. Later ones may overlap it. */
static enum hr_err draw_incidents(struct hr_schedule *schedule, const struct hr_schedule_wish *wish)
{
    struct hr_rng rng = hr_random_fork(wish->seed, 13);
    uint64_t kinds = draw_incident_kinds(&rng, wish);
    hr_ns gap_ns = hr_min(hr_max((wish->until - wish->from) / 2, GAP_MIN_NS), INCIDENT_GAP_MAX_NS);
    hr_ns at = wish->from + hr_random_between(&rng, 0, gap_ns);
    enum hr_err err = HR_OK;
    for (; err == HR_OK && kinds != 0 && at < wish->until; at += hr_random_between(&rng, GAP_MIN_NS, 2 * gap_ns)) {
        struct hr_striking incident;
        err = draw_incident(&rng, wish, kinds, at, &incident) ? hr_schedule_add(schedule, &incident) : HR_OK;
    }
    return err;
}

#define STARVE_MIN_NS (2 * HR_NS_PER_S)
#define STARVE_MAX_NS (10 * HR_NS_PER_S)
#define STARVE_GAP_MAX_NS (60 * HR_NS_PER_S)

/* A quarter of the seeds starve a region now and then, and all do if at most one other fault is wished for. The last is
 * drawn while the schedule still has room for its pauses. */
static enum hr_err draw_starves(struct hr_schedule *schedule, const struct hr_schedule_wish *wish)
{
    struct hr_rng rng = hr_random_fork(wish->seed, 38); /* spares the seeds of chaos/scripts/defects.sh */
    uint64_t others = wish->strikes & HR_FAULT_MASK & ~HR_STRIKE_BIT(HR_STRIKE_STARVE);
    if ((wish->strikes & HR_STRIKE_BIT(HR_STRIKE_STARVE)) == 0 ||
        (__builtin_popcountll(others) > 1 && !hr_rng_chance(&rng, 1, 4))) {
        return HR_OK;
    }
    hr_ns gap_ns = hr_min(hr_max((wish->until - wish->from) / 4, GAP_MIN_NS), STARVE_GAP_MAX_NS);
    int64_t room = HR_SCHEDULE_MAX - schedule->count;
    struct hr_striking starve = {.until = wish->from, .strike = HR_STRIKE_STARVE};
    enum hr_err err = HR_OK;
    while (err == HR_OK) {
        starve.from = starve.until + hr_random_between(&rng, 0, gap_ns);
        starve.until = hr_min(starve.from + hr_random_between(&rng, STARVE_MIN_NS, STARVE_MAX_NS), wish->until);
        starve.places[0] =
            (struct hr_sim_place){HR_SIM_PLACE_REGION, (uint32_t)hr_rng_below(&rng, wish->shape.regions)};
        room -= (starve.until - starve.from) / HR_STARVE_APART_NS_MIN + 2;
        if (starve.until - starve.from < STARVE_MIN_NS || room < 0) {
            break;
        }
        err = hr_schedule_add(schedule, &starve);
    }
    return err;
}

#define OVERLOAD_MIN_NS HR_NS_PER_S
#define OVERLOAD_MAX_NS (3 * HR_NS_PER_S)
#define OVERLOAD_CALLS_MIN 3000
#define OVERLOAD_CALLS_MAX 6000
#define OVERLOAD_CALLS_LIMIT 100000 /* in a file */

/* One overload of a region, in the second half of the time for faults, when limits are spent. In half of the seeds one
 * node keeps its speed, and so finds the others late sooner. */
static enum hr_err draw_overload(struct hr_schedule *schedule, const struct hr_schedule_wish *wish)
{
    if ((wish->strikes & HR_STRIKE_BIT(HR_STRIKE_OVERLOAD)) == 0 || wish->shape.nodes < 2) {
        return HR_OK;
    }
    struct hr_rng rng = hr_random_fork(wish->seed, 39);
    struct hr_striking overload = {.strike = HR_STRIKE_OVERLOAD};
    const hr_ns half_ns = (wish->until - wish->from) / 2;
    const hr_ns lasts_ns = hr_min(hr_random_between(&rng, OVERLOAD_MIN_NS, OVERLOAD_MAX_NS), half_ns);
    overload.until = wish->until - hr_random_between(&rng, 0, half_ns - lasts_ns);
    overload.from = overload.until - lasts_ns;
    overload.number = hr_random_between(&rng, OVERLOAD_CALLS_MIN, OVERLOAD_CALLS_MAX);

    const uint32_t nodes = wish->shape.nodes, first = nodes * (uint32_t)hr_rng_below(&rng, wish->shape.regions);
    const uint64_t spared = hr_rng_below(&rng, 2 * (uint64_t)nodes);
    enum hr_err err = HR_OK;
    for (uint32_t i = 0; i < nodes && err == HR_OK; i++) {
        overload.places[0] = (struct hr_sim_place){HR_SIM_PLACE_NODE, first + i};
        err = i == spared ? HR_OK : hr_schedule_add(schedule, &overload);
    }
    return err;
}

#define ACTIONS_FROM_NS (10 * HR_NS_PER_S) /* by then customers have spent something */
#define ACTIONS_END_NS (8 * HR_NS_PER_S)   /* before the faults end, so that the audit finds the cluster at rest */
#define RESTART_NS HR_NS_PER_S             /* about, for each node */
#define ADOPTION_NS (10 * HR_NS_PER_S)
#define WEIGHT_MAX 5
#define SHORT_MEMORY_PERCENT 75

/* About how long the operator needs to carry an action out, or to undo it. */
static hr_ns time_for(enum hr_sim_fault_kind strike, struct hr_sim_shape shape)
{
    hr_ns roll_ns = RESTART_NS * shape.regions * shape.nodes;
    if (strike == HR_STRIKE_ROTATE_KEY) {
        return 3 * roll_ns;
    }
    if (needs_region(strike)) {
        return roll_ns + ADOPTION_NS + (strike == HR_STRIKE_RETIRE ? roll_ns : 0);
    }
    return strike >= HR_STRIKE_RESTART ? roll_ns : 0;
}

static struct hr_striking draw_action(struct hr_rng *rng, const struct hr_schedule_wish *wish, hr_ns from)
{
    struct hr_striking action = {.from = from, .number = hr_random_between(rng, 2, WEIGHT_MAX)};
    do { /* the range omits one value for each fault that is not basic, so a new one changes no seed's actions */
        action.strike =
            (enum hr_sim_fault_kind)hr_random_between(rng, HR_FAULT_KINDS - HR_BASIC_KINDS, HR_STRIKE_LOSE_REGION);
    } while ((wish->strikes & HR_ACTION_MASK & HR_STRIKE_BIT(action.strike)) == 0);
    if (action.strike == HR_STRIKE_SHORT_MEMORY) { /* after further faults one node may have to hold all counters */
        action.number = (wish->strikes & HR_FAULT_MASK) == 0 && wish->shape.nodes > 2 ? SHORT_MEMORY_PERCENT : 200;
    }
    uint64_t extent = hr_rng_below(rng, 3);
    bool is_of_node = action.strike == HR_STRIKE_LOSE_STORE || action.strike == HR_STRIKE_LATE_SEEDS;
    if (needs_region(action.strike) || extent == 0) {
        action.places[0] = (struct hr_sim_place){HR_SIM_PLACE_REGION, (uint32_t)hr_rng_below(rng, wish->shape.regions)};
    } else if (is_of_node || extent == 1) {
        uint32_t nodes = wish->shape.regions * wish->shape.nodes;
        action.places[0] = (struct hr_sim_place){HR_SIM_PLACE_NODE, (uint32_t)hr_rng_below(rng, nodes)};
    }
    /* Some are undone before they are complete. */
    action.until = from + hr_random_between(rng, HR_NS_PER_S, 2 * time_for(action.strike, wish->shape) + ADOPTION_NS);
    return action;
}

/* Actions mostly follow each other. A first one that retires a region adds it instead, in half of the seeds. */
static enum hr_err draw_actions(struct hr_schedule *schedule, const struct hr_schedule_wish *wish)
{
    struct hr_rng rng = hr_random_fork(wish->seed, 11);
    hr_ns at = hr_max(wish->from, ACTIONS_FROM_NS), end = wish->until - ACTIONS_END_NS;
    enum hr_err err = HR_OK;
    for (bool is_first = true; err == HR_OK && at < end; at += hr_random_between(&rng, 0, 3 * HR_NS_PER_S)) {
        struct hr_striking action = draw_action(&rng, wish, at);
        hr_ns undo_ns = time_for(action.strike, wish->shape);
        if (action.strike == HR_STRIKE_RETIRE && is_first && hr_rng_chance(&rng, 1, 2)) {
            action.until = action.from;
            action.from = 0;
        }
        if (action.until + undo_ns <= end && (wish->shape.regions > 1 || action.strike < HR_STRIKE_RESTORE)) {
            err = hr_schedule_add(schedule, &action);
            at = action.until + (hr_rng_chance(&rng, 3, 4) ? undo_ns : 0);
            is_first = false;
        }
    }
    return err;
}

enum hr_err hr_schedule_draw(struct hr_schedule *schedule, const struct hr_schedule_wish *wish)
{
    struct swarm swarm = draw_swarm(wish);
    bool has_actions = (wish->strikes & HR_ACTION_MASK) != 0 && wish->shape.nodes > 1;
    enum hr_err err = has_actions ? draw_actions(schedule, wish) : HR_OK;
    hr_ns at = wish->from;
    while (err == HR_OK && swarm.strikes != 0) {
        at += HR_NS_PER_MS + hr_random_wait(&swarm.waits, &swarm.rng, swarm.gap);
        if (at + LASTS_MIN_NS >= wish->until) {
            break;
        }
        struct hr_striking striking = draw_striking(&swarm, wish, at);
        if (striking.strike == HR_STRIKE_SWIZZLE) {
            err = add_swizzle(schedule, &swarm, wish, &striking);
        } else if (!is_idle(&striking)) {
            err = hr_schedule_add(schedule, &striking);
        }
    }
    if (err == HR_OK) {
        err = draw_incidents(schedule, wish);
    }
    if (err == HR_OK) {
        err = draw_overload(schedule, wish);
    }
    if (err == HR_OK) {
        err = draw_starves(schedule, wish);
    }
    return err == HR_E_TOO_MANY ? HR_OK : err;
}

/* --- as text --- */

void hr_striking_print(const struct hr_striking *striking, struct hr_sim_shape shape, FILE *out)
{
    const struct hr_strike_form *form = &hr_strike_forms[striking->strike];
    char place[HR_SIM_PLACE_BYTES_MAX];
    (void)fprintf(out, "%8" PRId64 "  %7" PRId64 "  %-11s", striking->from / HR_NS_PER_MS,
                  (striking->until - striking->from) / HR_NS_PER_MS, form->name);
    for (uint32_t i = 0; i < form->places; i++) {
        hr_sim_place_print(striking->places[i], shape, place);
        (void)fprintf(out, "  %s", place);
    }
    if (form->unit[0] != '\0') {
        (void)fprintf(out, "  %" PRId64, striking->number);
    }
    if (hr_striking_has_trigger(striking)) {
        (void)fprintf(out, "  on %s %u %s", hr_transfer_names[striking->trigger.transfer], striking->trigger.message,
                      striking->trigger.strikes_sender ? "sender" : "receiver");
    }
    (void)fputc('\n', out);
}

void hr_schedule_print(const struct hr_schedule *schedule, struct hr_sim_shape shape, FILE *out)
{
    (void)fputs("# from_ms   for_ms  kind         where, number\n", out);
    for (uint32_t i = 0; i < schedule->count; i++) {
        hr_striking_print(&schedule->all[i], shape, out);
    }
}

#define TRIGGER_WORDS 4
#define WORDS_MAX (6 + TRIGGER_WORDS)

static struct hr_span take_line(struct hr_span *text)
{
    struct hr_span line = {text->at, 0};
    while (line.bytes < text->bytes && text->at[line.bytes] != '\n' && text->at[line.bytes] != '\r') {
        line.bytes++;
    }
    bool has_crlf = text->bytes - line.bytes >= 2 && memcmp(text->at + line.bytes, "\r\n", 2) == 0;
    size_t taken = line.bytes + (line.bytes < text->bytes) + has_crlf;
    *text = (struct hr_span){text->at + taken, text->bytes - taken};
    return line;
}

/* Also the two bytes of a no-break space, which text from a web page has. All valid words are ASCII. */
static bool is_space(char c)
{
    return c == ' ' || c == '\t' || c == '\xc2' || c == '\xa0';
}

/* How many there are; those beyond WORDS_MAX are counted only. What follows a '#' is a comment. */
static uint32_t split(struct hr_span line, struct hr_span words[WORDS_MAX])
{
    uint32_t count = 0;
    for (size_t i = 0; i < line.bytes && line.at[i] != '#';) {
        size_t begin = i;
        while (i < line.bytes && line.at[i] != '#' && !is_space(line.at[i])) {
            i++;
        }
        if (i == begin) {
            i++;
            continue;
        }
        if (count < WORDS_MAX) {
            words[count] = (struct hr_span){line.at + begin, i - begin};
        }
        count++;
    }
    return count;
}

/* A whole number of at most 15 digits. */
static bool parse_number(struct hr_span word, int64_t *ret_number)
{
    bool is_negative = word.bytes > 0 && word.at[0] == '-';
    size_t begin = is_negative || (word.bytes > 0 && word.at[0] == '+') ? 1 : 0;
    int64_t number = 0;
    if (word.bytes == begin || word.bytes > 15 + begin) {
        return false;
    }
    for (size_t i = begin; i < word.bytes; i++) {
        if (word.at[i] < '0' || word.at[i] > '9') {
            return false;
        }
        number = number * 10 + (word.at[i] - '0');
    }
    *ret_number = is_negative ? -number : number;
    return true;
}

/* A duration, or a number of milliseconds; at most some 30 years. */
static bool parse_time(struct hr_span word, hr_ns *ret_ns)
{
    int64_t ms;
    if (!parse_number(word, &ms)) {
        return hr_notation_duration(word, ret_ns) && *ret_ns >= 0;
    }
    if (ms < 0 || ms > INT64_C(1000000000000)) {
        return false;
    }
    *ret_ns = ms * HR_NS_PER_MS;
    return true;
}

/* A number in the fault's unit, or a duration or percentage, which is converted to that unit. */
static bool parse_amount(struct hr_span word, const char *unit, int64_t *ret_number)
{
    hr_ns unit_ns = strcmp(unit, "ms") == 0 ? HR_NS_PER_MS : strcmp(unit, "us") == 0 ? HR_NS_PER_US : 0, ns;
    size_t unit_bytes = strlen(unit);
    uint32_t ppm;
    if (unit_ns > 0 && hr_notation_duration(word, &ns)) {
        *ret_number = ns / unit_ns;
        return true;
    }
    if (strcmp(unit, "ppm") == 0 && hr_percent_parse(word, &ppm) == HR_OK) {
        *ret_number = ppm;
        return true;
    }
    bool has_unit = word.bytes > unit_bytes && memcmp(word.at + word.bytes - unit_bytes, unit, unit_bytes) == 0;
    return parse_number((struct hr_span){word.at, word.bytes - (has_unit ? unit_bytes : 0)}, ret_number);
}

/* A number of a file may be harder than any that is drawn, but never so large that a sum could overflow. */
static int64_t number_max(enum hr_sim_fault_kind strike)
{
    if (strike == HR_STRIKE_DRIFT) {
        return HR_SIM_DRIFT_PPM_MAX;
    }
    if (strike == HR_STRIKE_STEP_WALL) {
        return HR_STEP_MS_MAX;
    }
    if (strike == HR_STRIKE_OVERLOAD) {
        return OVERLOAD_CALLS_LIMIT;
    }
    return strike >= HR_FAULT_KINDS ? 1000 : INT64_C(1000000000);
}

static bool number_is_good(enum hr_sim_fault_kind strike, int64_t number)
{
    const int64_t max = number_max(strike);
    int64_t min = ranges[strike][0] < 0 ? -max : 1;
    return number >= min && number <= max;
}

/* NULL, or what is wrong. */
static const char *parse_words(const struct hr_span *words, uint32_t count, struct hr_sim_shape shape,
                               struct hr_striking *ret_striking, bool *ret_lacks_peer)
{
    hr_ns lasts;
    if (count < 3 || !parse_time(words[0], &ret_striking->from) || !parse_time(words[1], &lasts)) {
        return "expected FROM FOR KIND PLACE [PLACE] [AMOUNT], such as: 15s 30s cut us";
    }
    ret_striking->until = ret_striking->from + lasts;
    if (!hr_strike_find(words[2], &ret_striking->strike)) {
        return "no such kind of fault: headroom-chaos list shows all";
    }
    const struct hr_strike_form *form = &hr_strike_forms[ret_striking->strike];
    bool has_number = form->unit[0] != '\0';
    uint32_t places = count - 3 - (has_number ? 1 : 0);
    if ((places == 0 && form->places > 0) || places > form->places) {
        return "wrong number of arguments for this kind of fault";
    }
    *ret_lacks_peer = places < form->places;
    for (uint32_t i = 0; i < places; i++) {
        if (!hr_sim_place_parse(words[3 + i], shape, &ret_striking->places[i])) {
            return "no such place in this cluster";
        }
    }
    if (ret_striking->strike >= HR_FAULT_KINDS && shape.nodes == 1) {
        return "operator actions need at least two nodes in a region";
    }
    if (needs_region(ret_striking->strike) && ret_striking->places[0].kind != HR_SIM_PLACE_REGION) {
        return "this action needs a region";
    }
    if (has_number && (!parse_amount(words[3 + places], form->unit, &ret_striking->number) ||
                       !number_is_good(ret_striking->strike, ret_striking->number))) {
        return "the amount is out of range, or not in the unit that headroom-chaos list shows";
    }
    return check_incident(ret_striking, shape);
}

static bool parse_trigger(const struct hr_span words[TRIGGER_WORDS], struct hr_trigger *ret_trigger)
{
    const struct hr_span name = hr_span_equal(words[1], HR_SPAN("hand-over")) ? HR_SPAN("handover") : words[1];
    const bool is_sender = hr_span_equal(words[3], HR_SPAN("sender"));
    int64_t message;
    if (!parse_number(words[2], &message) || message < 1 || message > UINT32_MAX ||
        (!is_sender && !hr_span_equal(words[3], HR_SPAN("receiver")))) {
        return false;
    }
    for (enum hr_transfer_kind transfer = HR_TRANSFER_HANDOVER; transfer <= HR_TRANSFER_COPY; transfer++) {
        if (hr_span_equal(name, hr_span_of(hr_transfer_names[transfer]))) {
            *ret_trigger = (struct hr_trigger){transfer, (uint32_t)message, is_sender};
            return true;
        }
    }
    return false;
}

/* As parse_words, for a line that may end with a trigger. It is first read without one: a region may be named `on`. */
static const char *parse_line(const struct hr_span *words, uint32_t count, struct hr_sim_shape shape,
                              struct hr_striking *ret_striking, bool *ret_lacks_peer)
{
    const char *what = parse_words(words, count, shape, ret_striking, ret_lacks_peer);
    if (what == NULL || count > WORDS_MAX) {
        return what;
    }
    uint32_t on = 4; /* after the first place */
    while (on < count && !hr_span_equal(words[on], HR_SPAN("on"))) {
        on++;
    }
    if (on >= count) {
        return what;
    }
    if (count - on != TRIGGER_WORDS || !parse_trigger(words + on, &ret_striking->trigger)) {
        return "expected on handover|merge|copy N sender|receiver, such as: on merge 1 sender";
    }
    const enum hr_sim_fault_kind strike = ret_striking->strike;
    if (hr_strike_forms[strike].places != 1 || (strike >= HR_BASIC_KINDS && strike != HR_STRIKE_DISK_HANG)) {
        return "only a fault of one node can wait for a transfer, such as crash, stop, pause or disk-hang";
    }
    return parse_words(words, on, shape, ret_striking, ret_lacks_peer);
}

/* As in a scenario, a fault of the network that names one region is between it and each other region. */
static enum hr_err add_with_others(struct hr_schedule *schedule, struct hr_striking striking, struct hr_sim_shape shape)
{
    enum hr_err err = HR_OK;
    for (uint32_t region = 0; region < shape.regions && err == HR_OK; region++) {
        striking.places[1] = (struct hr_sim_place){HR_SIM_PLACE_REGION, region};
        err = region != striking.places[0].index ? hr_schedule_add(schedule, &striking) : HR_OK;
    }
    return err;
}

bool hr_schedule_parse(struct hr_schedule *schedule, struct hr_span text, const char *path, struct hr_sim_shape shape,
                       struct hr_problem *ret_problem)
{
    struct hr_span words[WORDS_MAX];
    for (uint32_t number = 1; text.bytes > 0; number++) {
        struct hr_striking striking = {0};
        uint32_t count = split(hr_utf8_skip_bom(take_line(&text)), words);
        if (count == 0) {
            continue;
        }
        bool lacks_peer = false;
        const char *what = parse_line(words, count, shape, &striking, &lacks_peer);
        bool is_between_regions = lacks_peer && striking.places[0].kind == HR_SIM_PLACE_REGION;
        enum hr_err err = what != NULL         ? HR_OK
                          : is_between_regions ? add_with_others(schedule, striking, shape)
                                               : hr_schedule_add(schedule, &striking);
        if (what != NULL || err != HR_OK) {
            hr_problem_what(ret_problem, "%s", what != NULL ? what : hr_err_text(err));
            hr_problem_where(ret_problem, "%s:%u", path, number);
            return false;
        }
    }
    return true;
}
