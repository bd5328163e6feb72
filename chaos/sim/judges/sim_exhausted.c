#include "chaos/sim/judges/sim_exhausted.h"

#include "chaos/sim/judges/sim_reserved.h"

#define COPIED_NS HR_NS_PER_S /* after the flush interval */

enum hr_err hr_sim_overload_init(struct hr_sim *sim)
{
    bool has_overload = false;
    for (uint32_t i = 0; i < sim->schedule->count; i++) {
        has_overload |= sim->schedule->all[i].strike == HR_STRIKE_OVERLOAD;
    }
    if (!has_overload) {
        return HR_OK;
    }
    sim->exhausted =
        hr_exhausted_new(&(struct hr_exhausted_config){sim->universe, sim->checker, sim->options->shape.regions,
                                                       hr_sim_epoch(sim), sim->options->flush_interval_ns + COPIED_NS});
    return sim->exhausted != NULL ? HR_OK : HR_E_MEMORY;
}

void hr_sim_judge_exhausted(struct hr_sim *sim, const struct hr_bounds_query *query)
{
    if (sim->exhausted == NULL) {
        return;
    }
    for (enum hr_sim_fault_kind strike = 0; strike < HR_STRIKE_COUNT; strike++) {
        if (strike != HR_STRIKE_OVERLOAD && sim->outcome->strikes[strike] > 0) {
            hr_exhausted_excuse(sim->exhausted);
        }
    }
    hr_exhausted_answer(sim->exhausted, query, &sim->told, hr_sim_clock_error(sim, query->region));
}
