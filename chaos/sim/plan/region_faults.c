#include "chaos/sim/plan/region_faults.h"

#include "base/assert.h"
#include "base/minmax.h"
#include "chaos/world/random.h"
#include "limiter/calendar/calendar.h"

#define LASTS_MIN_NS (2 * HR_NS_PER_S)
#define LASTS_MAX_NS (40 * HR_NS_PER_S)
#define GAP_MIN_NS HR_NS_PER_S
#define GAP_MAX_NS (120 * HR_NS_PER_S)

#define SLOW_LINK_MS_MAX 4000
#define SLOW_GAP_MIN_NS (8 * HR_NS_PER_S) /* the last packets arrive, and the detour ends */

#define FIRST_START_S INT64_C(1767225600) /* 2026-01-01 */
#define STARTS_S (INT64_C(1461) * 86400)  /* four years, so that one February has 29 days */
#define SILENT_S 5                        /* clients are silent at a run's end, and regions form at its start */
#define LAST_SECONDS 10

bool hr_region_faults_are_drawn(uint64_t seed)
{
    struct hr_rng rng = hr_random_fork(seed, 49); /* spares the seeds of chaos/scripts/defects.sh */
    return hr_rng_chance(&rng, 1, 2);
}

static struct hr_striking draw_cut(struct hr_rng *rng, struct hr_sim_shape shape)
{
    const uint32_t from = (uint32_t)hr_rng_below(rng, shape.regions);
    const uint32_t to = (from + 1 + (uint32_t)hr_rng_below(rng, shape.regions - 1)) % shape.regions;
    return (struct hr_striking){.strike = hr_rng_chance(rng, 1, 2) ? HR_STRIKE_CUT : HR_STRIKE_CUT_ONE_WAY,
                                .places = {{HR_SIM_PLACE_REGION, from}, {HR_SIM_PLACE_REGION, to}}};
}

/* By seconds, hours or days. One step in eight is of a single node, and one of all nodes. */
static struct hr_striking draw_step(struct hr_rng *rng, struct hr_sim_shape shape)
{
    static const int64_t most_ms[] = {30000, 7200000, HR_STEP_MS_MAX, HR_STEP_MS_MAX};
    const int64_t max_ms = most_ms[hr_rng_below(rng, 4)];
    struct hr_striking step = {.strike = HR_STRIKE_STEP_WALL, .number = hr_random_between(rng, -max_ms, max_ms)};
    const uint32_t node = (uint32_t)hr_rng_below(rng, shape.regions * shape.nodes);
    const uint64_t extent = hr_rng_below(rng, 8);
    if (extent == 0) {
        step.places[0] = (struct hr_sim_place){HR_SIM_PLACE_ALL, 0};
    } else if (extent == 1) {
        step.places[0] = (struct hr_sim_place){HR_SIM_PLACE_NODE, node};
    } else {
        step.places[0] = (struct hr_sim_place){HR_SIM_PLACE_REGION, hr_sim_region_of(shape, node)};
    }
    return step;
}

/* A short run has about three. Some overlap. */
enum hr_err hr_region_faults_draw(struct hr_schedule *schedule, const struct hr_schedule_wish *wish)
{
    hr_assert(wish->shape.regions > 1);
    struct hr_rng rng = hr_random_fork(wish->seed, 50);
    const bool may_step = (wish->strikes & HR_STRIKE_BIT(HR_STRIKE_STEP_WALL)) != 0;
    const hr_ns gap_ns = hr_min(hr_max((wish->until - wish->from) / 2, GAP_MIN_NS), GAP_MAX_NS);
    enum hr_err err = HR_OK;
    hr_ns at = wish->from + hr_random_between(&rng, 0, gap_ns);
    while (err == HR_OK && at + LASTS_MIN_NS <= wish->until) {
        const bool is_step = hr_rng_chance(&rng, 1, 2) && may_step;
        struct hr_striking fault = is_step ? draw_step(&rng, wish->shape) : draw_cut(&rng, wish->shape);
        fault.from = at;
        fault.until = hr_min(at + hr_random_between(&rng, LASTS_MIN_NS, LASTS_MAX_NS), wish->until);
        err = hr_schedule_add(schedule, &fault);
        at += hr_random_between(&rng, GAP_MIN_NS, gap_ns);
    }
    return err == HR_E_TOO_MANY ? HR_OK : err;
}

enum hr_err hr_slow_links_draw(struct hr_schedule *schedule, const struct hr_schedule_wish *wish)
{
    hr_assert(wish->shape.regions > 1);
    struct hr_rng rng = hr_random_fork(wish->seed, 92);
    enum hr_err err = HR_OK;
    hr_ns at = wish->from + hr_random_between(&rng, 0, (wish->until - wish->from) / 4);
    while (err == HR_OK && at < wish->until) {
        struct hr_striking fault = draw_cut(&rng, wish->shape);
        fault.strike = HR_STRIKE_DELAY;
        fault.number = hr_random_between(&rng, HR_SLOW_LINK_MS_MIN, SLOW_LINK_MS_MAX);
        fault.from = at;
        fault.until = hr_min(at + hr_random_between(&rng, LASTS_MIN_NS, LASTS_MAX_NS), wish->until);
        err = hr_schedule_add(schedule, &fault);
        at = fault.until + hr_random_between(&rng, SLOW_GAP_MIN_NS, 2 * SLOW_GAP_MIN_NS);
    }
    return err == HR_E_TOO_MANY ? HR_OK : err;
}

/* In half of the seeds the month ends in the clients' last seconds, where no later report can make up for a lost one.
 */
hr_ns hr_region_faults_start(uint64_t seed, hr_ns lasts_ns)
{
    struct hr_rng rng = hr_random_fork(seed, 51);
    const int64_t month_end_s =
        hr_period_at(NULL, HR_MONTH, FIRST_START_S + hr_random_between(&rng, 0, STARTS_S)).end_s;
    const int64_t last_s = lasts_ns / HR_NS_PER_S - SILENT_S;
    const int64_t first_s = hr_rng_chance(&rng, 1, 2) ? last_s - LAST_SECONDS : SILENT_S;
    return (month_end_s - hr_random_between(&rng, first_s, last_s)) * HR_NS_PER_S;
}
