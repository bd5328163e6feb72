#include "chaos/sim/judges/sim_regions.h"

#include "chaos/sim/judges/sim_balance.h"
#include "chaos/sim/judges/sim_ledger.h"
#include "chaos/sim/judges/sim_loose.h"
#include "chaos/sim/judges/sim_watch.h"

#define STANDALONE_SETTLES_NS (8 * HR_NS_PER_S) /* longer than a round of signals */

/* A cluster's regions are looked at before anything changes for the worse, and again when it has. */
void hr_sim_note_regions(struct hr_sim *sim)
{
    sim->struck_at = sim->at;
    hr_sim_balance_watch(sim);
    hr_sim_ledger_watch(sim);
    hr_sim_loose_watch(sim);
    for (uint32_t i = 0; sim->bounds != NULL && i < sim->options->shape.regions; i++) {
        hr_sim_watch_region(sim, i);
    }
}

bool hr_sim_was_calm(const struct hr_sim *sim, uint32_t region, hr_ns since)
{
    return sim->bounds != NULL ? hr_bounds_was_calm(sim->bounds, region, since)
                               : sim->active_count == 0 && sim->struck_at + STANDALONE_SETTLES_NS <= since;
}
