/* Tells chaos/check/stored.h of the calls, and of when the cluster is calm. What it skips follows from the schedule. */
#include "chaos/sim/judges/sim_stored.h"

#include <inttypes.h>

#define SETTLES_NS (12 * HR_NS_PER_S)   /* after a fault or a step of the operator, until all counters are merged */
#define COMMITS_NS (500 * HR_NS_PER_MS) /* beyond the flush interval, on a healthy disk */
#define DRIFT_PART 1000                 /* no clock drifts faster */
#define STEPS_NS_MAX (10 * HR_STEP_MS_MAX * HR_NS_PER_MS)

/* A bit for each region that a line of one of these kinds names. */
static uint32_t regions_with(const struct hr_sim *sim, uint64_t kinds)
{
    uint32_t regions = 0;
    for (uint32_t i = 0; i < sim->schedule->count; i++) {
        const struct hr_striking *line = &sim->schedule->all[i];
        for (uint32_t node = 0; node < sim->node_count && (kinds & HR_STRIKE_BIT(line->strike)) != 0; node++) {
            if (hr_sim_place_holds(line->places[0], sim->options->shape, node)) {
                regions |= 1U << sim->members[node].region;
            }
        }
    }
    return regions;
}

static uint32_t wiped_regions(const struct hr_sim *sim)
{
    const uint64_t wipes = HR_STRIKE_BIT(HR_STRIKE_LOSE_STORE) | HR_STRIKE_BIT(HR_STRIKE_WIPE_MAJORITY) |
                           HR_STRIKE_BIT(HR_STRIKE_LIMITS_MISSING) | HR_STRIKE_BIT(HR_STRIKE_WIPE) |
                           HR_STRIKE_BIT(HR_STRIKE_LATE_SEEDS) | HR_STRIKE_BIT(HR_STRIKE_WIPE_RESHARD) |
                           HR_STRIKE_BIT(HR_STRIKE_RESTORE) | HR_STRIKE_BIT(HR_STRIKE_RETIRE) |
                           HR_STRIKE_BIT(HR_STRIKE_LOSE_REGION);
    return regions_with(sim, wipes);
}

/* Level 6 has no receipts, so it drops what a hand-over had no room for. */
static uint32_t old_regions(const struct hr_sim *sim)
{
    return regions_with(sim, HR_STRIKE_BIT(HR_STRIKE_DOWNGRADE)) &
           regions_with(sim, HR_STRIKE_BIT(HR_STRIKE_SMALL_POOLS));
}

static hr_ns clock_error(const struct hr_sim *sim)
{
    hr_ns steps_ns = 0;
    for (uint32_t i = 0; i < sim->schedule->count; i++) {
        if (sim->schedule->all[i].strike == HR_STRIKE_STEP_WALL) {
            steps_ns = hr_min(steps_ns + imaxabs(sim->schedule->all[i].number) * HR_NS_PER_MS, STEPS_NS_MAX);
        }
    }
    return sim->ledger.clocks.wall_error + HR_NS_PER_S + sim->options->lasts_ns / DRIFT_PART + steps_ns;
}

enum hr_err hr_sim_stored_init(struct hr_sim *sim)
{
    const struct hr_sim_shape shape = sim->options->shape;
    const bool is_deleted = regions_with(sim, HR_STRIKE_BIT(HR_STRIKE_DELETE)) != 0;
    sim->stored.checker = hr_stored_new(&(struct hr_stored_config){
        .space = sim->universe,
        .checker = sim->checker,
        .regions = shape.regions,
        .skipped_regions = is_deleted ? UINT32_MAX : wiped_regions(sim) | old_regions(sim),
        .is_deleted = is_deleted,
        .old_regions = old_regions(sim) & ~wiped_regions(sim),
        .shares_caps = shape.regions > 1 && shape.nodes > 1,
        .epoch = hr_sim_epoch(sim),
        .clock_error = clock_error(sim),
    });
    return sim->stored.checker != NULL ? HR_OK : HR_E_MEMORY;
}

/* Mixed levels are no fault, once their restarts are over. */
static bool is_calm_since(const struct hr_sim *sim, hr_ns since)
{
    for (uint32_t i = 0; i < sim->active_count; i++) {
        if (sim->schedule->all[sim->active[i]].strike != HR_STRIKE_DOWNGRADE) {
            return false;
        }
    }
    return sim->struck_at == 0 || since >= sim->struck_at + SETTLES_NS;
}

void hr_sim_stored_watch(struct hr_sim *sim)
{
    if (sim->at - sim->stored.round_from >= sim->options->flush_interval_ns + COMMITS_NS) {
        hr_stored_end_round(sim->stored.checker, is_calm_since(sim, sim->stored.round_from));
        sim->stored.round_from = sim->at;
    }
}

void hr_sim_stored_note(struct hr_sim *sim, enum hr_loose_event event, const struct hr_bounds_query *query)
{
    if (event == HR_LOOSE_SENT && hr_query_is_credit(query)) {
        hr_stored_credit(sim->stored.checker, query);
    } else if (event == HR_LOOSE_PEEKED && sim->stored.is_at_rest) {
        hr_stored_judge_peek(sim->stored.checker, query, &sim->told);
    } else if (event == HR_LOOSE_DECIDED && query->adjusts == HR_ADJUST_NONE && sim->told.allowed &&
               !query->was_admitted &&
               !hr_checker_waive(sim->checker, sim->told.degraded ? HR_EXCUSE_FALLBACK
                                                                  : hr_excuse_if(!is_calm_since(sim, query->sent),
                                                                                 HR_EXCUSE_GREATER_COUNT))) {
        hr_stored_admit(sim->stored.checker, query);
    }
}

bool hr_sim_is_silent(const struct hr_sim *sim, const struct hr_shape *shape)
{
    return sim->options->has_silent_keys && shape->touch_count > 0 && shape->touches[0].counter % 2 == 1 &&
           !is_calm_since(sim, sim->at);
}
