/* Tells chaos/check/reserved.h of admissions and usage, and of the events that docs/reference/guarantees.md excludes.
 */
#include "chaos/sim/judges/sim_reserved.h"

#include "chaos/sim/judges/sim_watch.h"

#define REGION_TIME_NS HR_NS_PER_S /* a node knows its region's time to within this */
#define DRIFT_PART 1000            /* no clock drifts faster */

/* A region may forget when both copies of a counter are gone, a store is lost, it is founded twice, its time
 * follows a step of its clocks, or its limits change. */
static void watch_exceptions(struct hr_sim *sim, uint32_t region)
{
    const struct hr_ledger_marks *marks = &sim->ledger.conditions[region].marks;
    const enum hr_excuse excuse =
        marks->wipes > 0      ? HR_EXCUSE_LOST_STORE
        : marks->uncopied > 0 ? HR_EXCUSE_BOTH_COPIES
        : sim->ops != NULL
            ? HR_EXCUSE_OTHER_LIMITS
            : hr_excuse_if(sim->bounds != NULL && hr_sim_marks(sim, region).is_apart, HR_EXCUSE_FOUNDED_TWICE);
    hr_reserved_excuse(sim->reserved, region, excuse);
    const bool may_have_followed = sim->steps.followed.min_ns != sim->steps.followed.max_ns;
    for (uint32_t i = 0; i < sim->options->shape.nodes && may_have_followed; i++) {
        if (sim->members[region * sim->options->shape.nodes + i].stepped_until > 0) {
            hr_reserved_excuse(sim->reserved, region, HR_EXCUSE_CLOCK_STEP);
        }
    }
}

hr_ns hr_sim_clock_error(const struct hr_sim *sim, uint32_t region)
{
    return sim->ledger.clocks.wall_error + sim->ledger.lags[region].ns + REGION_TIME_NS + sim->at / DRIFT_PART;
}

void hr_sim_reserved_admit(struct hr_sim *sim, const struct hr_bounds_query *query)
{
    watch_exceptions(sim, query->region);
    hr_reserved_admit(sim->reserved, query, hr_sim_clock_error(sim, query->region));
}

void hr_sim_reserved_usage(struct hr_sim *sim, const struct hr_bounds_query *query, const struct hr_sim_touch *touch,
                           uint64_t used)
{
    watch_exceptions(sim, query->region);
    hr_reserved_judge_usage(sim->reserved, query, touch, used, hr_sim_clock_error(sim, query->region));
}
