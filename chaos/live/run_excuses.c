#include <stdlib.h>

#include "base/minmax.h"
#include "chaos/live/run.h"

#define REPORT_NS (400 * HR_NS_PER_MS)  /* a tick, and one repetition of a report */
#define NOTICE_NS (2 * HR_NS_PER_S)     /* until regions notice a split, or go around a dead link */
#define RESYNC_NS (5 * HR_NS_PER_S)     /* until a new owner has the other regions' usage */
#define FORGETS_NS (500 * HR_NS_PER_MS) /* the default flush interval, and the commit */
#define RECOPY_NS (10 * HR_NS_PER_S)    /* until the counters of a lost node have two copies again */
#define CLOCK_ERROR_NS (50 * HR_NS_PER_MS)
#define FOLLOWED_STEP_MS 10000 /* a region follows a step of its clocks up to this size */

static bool is_exit(const struct hr_fault_plan *fault)
{
    return fault->deed == HR_LIVE_FAULT_KILL || fault->deed == HR_LIVE_FAULT_STOP;
}

static bool is_of_links(const struct hr_fault_plan *fault)
{
    return fault->deed <= HR_LIVE_FAULT_LOSS;
}

static bool is_wall_step(const struct hr_fault_plan *fault)
{
    return hr_deed_is_of_clock(fault->deed) && fault->steady_ms == 0 && fault->drift_ppm == 0;
}

static const struct hr_fault_plan *fault_of(const struct hr_run *run, uint32_t strike)
{
    return &run->scenario.faults[run->strikes[strike].fault];
}

/* region_count: the strike hit no node. */
static uint32_t region_of(const struct hr_run *run, uint32_t strike)
{
    const struct hr_local_plan *plan = &run->local.plan;
    uint32_t node = run->struck[run->strikes[strike].strike].node;
    return node < plan->node_count ? plan->nodes[node].region : plan->region_count;
}

/* True if a counter's owner and its standby may both have crashed, while their region went on. */
static bool has_double_crash(const struct hr_run *run)
{
    hr_ns exposed_until[HR_LOCAL_REGIONS_MAX + 1] = {0};
    for (uint32_t i = 0; i < run->strike_count; i++) {
        if (fault_of(run, i)->deed != HR_LIVE_FAULT_KILL || fault_of(run, i)->is_of_region || run->strikes[i].is_over) {
            continue;
        }
        if (run->done_at[i] < exposed_until[region_of(run, i)]) {
            return true;
        }
        exposed_until[region_of(run, i)] = run->done_at[i] + RECOPY_NS;
    }
    return false;
}

/* A large step is ignored only if one region of several makes it. */
static bool may_follow_step(const struct hr_run *run)
{
    uint32_t stepped = 0, regions = run->local.plan.region_count;
    for (uint32_t i = 0; i < run->strike_count; i++) {
        if (llabs(fault_of(run, i)->wall_ms) > FOLLOWED_STEP_MS && region_of(run, i) < regions) {
            stepped |= 1U << region_of(run, i);
        }
    }
    return __builtin_popcount(stepped) > (regions > 1 ? 1 : 0);
}

/* Counts the regions that reach no earlier one. Each side has at least one of those. */
static uint32_t count_sides(const struct hr_local_cuts *cuts, uint32_t regions)
{
    uint32_t sides = 0;
    for (uint32_t region = 0; region < regions; region++) {
        bool is_first = true;
        for (uint32_t earlier = 0; earlier < region; earlier++) {
            is_first &= cuts->is_cut[region][earlier];
        }
        sides += is_first;
    }
    return sides;
}

/* `share` divides a limit only where both sides of a cut notice it. Otherwise the worst case is one limit a region. */
static uint32_t loose_sides(const struct hr_run *run, const struct hr_limit *limit)
{
    uint32_t regions = run->local.plan.region_count, sides = 1;
    bool is_in_force[HR_SCENARIO_FAULTS_MAX] = {0};
    for (uint32_t i = 0; i < run->strike_count; i++) {
        const struct hr_fault_plan *fault = fault_of(run, i);
        if (is_of_links(fault) && fault->deed != HR_LIVE_FAULT_CUT) {
            return regions;
        }
        is_in_force[run->strikes[i].fault] = !run->strikes[i].is_over;
        const struct hr_local_cuts cuts = hr_run_cuts(&run->scenario, is_in_force);
        bool splits = is_of_links(fault) && !run->strikes[i].is_over && hr_run_is_split(&cuts, regions);
        if (splits && limit->on_partition != HR_PARTITION_SHARE) {
            sides += hr_max(count_sides(&cuts, regions), 2U) - 1;
        }
    }
    return run->scenario.loss_ppm > 0 || run->scenario.bits_per_s > 0 ? regions : hr_min(sides, regions);
}

uint32_t hr_run_sides(const struct hr_run *run, const struct hr_limit *limit)
{
    for (uint32_t i = 0; i < run->strike_count; i++) {
        const struct hr_fault_plan *fault = fault_of(run, i);
        if (!is_of_links(fault) && !is_exit(fault) && !is_wall_step(fault)) {
            return 0;
        }
    }
    if (has_double_crash(run) || (hr_follows_wall_clock(limit) && may_follow_step(run))) {
        return 0;
    }
    return hr_limit_is_loose(limit) ? loose_sides(run, limit) : 1;
}

static bool may_forget(const struct hr_run *run, uint32_t strike, const struct hr_limit *limit,
                       const struct hr_admission *admission)
{
    if (!is_exit(fault_of(run, strike)) || run->strikes[strike].is_over ||
        region_of(run, strike) != admission->region) {
        return false;
    }
    if (limit->durability == HR_MEMORY) {
        return admission->sent <= run->done_at[strike] + RESYNC_NS;
    }
    bool is_preallocated = limit->durability == HR_RESERVED && limit->rule.algorithm != HR_CONCURRENCY;
    hr_ns since = run->strikes[strike].at - FORGETS_NS - run->bounds.flush_ns - run->bounds.slowest_ns;
    return fault_of(run, strike)->deed == HR_LIVE_FAULT_KILL && !is_preallocated && admission->answered >= since &&
           admission->sent <= run->done_at[strike];
}

static bool may_go_unheard(const struct hr_run *run, uint32_t strike, const struct hr_admission *admission)
{
    hr_ns since_ns = admission->sent - run->done_at[strike] - hr_run_report_time(run);
    if (admission->answered < run->strikes[strike].at) {
        return false;
    }
    if (is_exit(fault_of(run, strike))) {
        return region_of(run, strike) == admission->region && since_ns <= RESYNC_NS;
    }
    return is_of_links(fault_of(run, strike)) && !run->strikes[strike].is_over && since_ns <= NOTICE_NS;
}

bool hr_run_excuses_admission(const struct hr_run *run, const struct hr_limit *limit,
                              const struct hr_admission *admission)
{
    for (uint32_t i = 0; i < run->strike_count; i++) {
        if (may_forget(run, i, limit, admission) || (hr_limit_is_loose(limit) && may_go_unheard(run, i, admission))) {
            return true;
        }
    }
    return false;
}

bool hr_run_excuses_denials(const struct hr_run *run, const struct hr_limit *limit)
{
    for (uint32_t i = 0; i < run->strike_count; i++) {
        if (!is_of_links(fault_of(run, i))) {
            return true; /* a crash spends what was preallocated, and a clock may be in another period */
        }
    }
    bool may_book_late = limit->rule.algorithm != HR_QUOTA && limit->rule.algorithm != HR_FIXED_WINDOW;
    return hr_limit_is_strict(limit) || (hr_limit_is_loose(limit) && may_book_late);
}

hr_ns hr_run_report_time(const struct hr_run *run)
{
    return REPORT_NS + 2 * hr_run_delay_of(run->scenario.delay) + run->bounds.slowest_ns;
}

hr_ns hr_run_clock_error(const struct hr_run *run, const struct hr_limit *limit)
{
    hr_ns step_ms = 0;
    for (uint32_t i = 0; i < run->strike_count && hr_follows_wall_clock(limit); i++) {
        if (llabs(fault_of(run, i)->wall_ms) <= FOLLOWED_STEP_MS) {
            step_ms = hr_max(step_ms, (hr_ns)llabs(fault_of(run, i)->wall_ms));
        }
    }
    return CLOCK_ERROR_NS + step_ms * HR_NS_PER_MS;
}
