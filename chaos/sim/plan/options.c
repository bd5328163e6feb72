#include "chaos/sim/plan/options.h"

#include "base/minmax.h"

/* At the end nothing has struck for this long at least: what must be well again by then. */
#define HEALS_NS (10 * HR_NS_PER_S)

/* A twentieth of a run is calm, a tenth heals, but no less than a few seconds of either. */
struct hr_sim_phases hr_sim_phases(hr_ns lasts_ns)
{
    hr_ns calm = lasts_ns / 20 > 2 * HR_NS_PER_S ? lasts_ns / 20 : 2 * HR_NS_PER_S;
    hr_ns heals = lasts_ns / 10 > HEALS_NS ? lasts_ns / 10 : HEALS_NS;
    hr_ns max = 10 * 60 * HR_NS_PER_S;
    return (struct hr_sim_phases){hr_min(calm, max), lasts_ns - hr_min(heals, max)};
}

struct hr_sim_phases hr_sim_phases_of(const struct hr_schedule *schedule)
{
    struct hr_sim_phases phases = {INT64_MAX, schedule->count > 0 ? 0 : INT64_MAX};
    for (uint32_t i = 0; i < schedule->count; i++) {
        phases.faults_from = hr_min(schedule->all[i].from, phases.faults_from);
        const hr_ns waits_ns = hr_striking_has_trigger(&schedule->all[i]) ? HR_TRIGGER_WAITS_NS : 0;
        phases.healed_from = hr_max(schedule->all[i].until + waits_ns, phases.healed_from);
    }
    return phases;
}
