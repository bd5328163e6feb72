/* Tells the checker of loose caps what the faults have done to the cluster. */
#include "chaos/sim/sim_state.h"
#include "region/ownership/quorum.h"

#define NOTICES_CUT_NS (2400 * HR_NS_PER_MS)
#define RECOVERS_NS (12 * HR_NS_PER_S) /* from a fault, a change of owners or the start */

enum hr_err hr_sim_loose_init(struct hr_sim *sim)
{
    const struct hr_sim_options *options = sim->options;
    for (uint32_t i = 0; i < options->limits->limit_count; i++) {
        if (sim->bounds != NULL && options->shape.regions > 1 && hr_limit_is_loose(&options->limits->limits[i])) {
            sim->loose.checker = hr_loose_checker_new(sim->universe, sim->checker, options->shape.regions);
            sim->loose.condition.may_lose_all = true; /* until the regions have formed */
            sim->loose.condition.urgent_ns = options->urgent_ns;
            for (uint32_t region = 0; region < options->shape.regions; region++) {
                sim->loose.condition.weights[region] = 1;
            }
            return sim->loose.checker != NULL ? HR_OK : HR_E_MEMORY;
        }
    }
    return HR_OK;
}

/* Wrong clocks, duplicated packets and slow clients are no excuse. The operator notes its own steps. */
static bool holds_up_reports(enum hr_sim_fault_kind strike)
{
    return strike != HR_STRIKE_STEP_WALL && strike != HR_STRIKE_DRIFT && strike != HR_STRIKE_TWICE &&
           strike != HR_STRIKE_SLOW && !hr_strike_is_procedure(strike);
}

static bool is_cut_between_regions(const struct hr_striking *fault)
{
    return (fault->strike == HR_STRIKE_CUT || fault->strike == HR_STRIKE_CUT_ONE_WAY) &&
           fault->places[0].kind == HR_SIM_PLACE_REGION && fault->places[1].kind == HR_SIM_PLACE_REGION &&
           fault->places[0].index != fault->places[1].index;
}

static enum hr_loose_links watch_links(struct hr_sim *sim)
{
    struct hr_sim_loose *loose = &sim->loose;
    uint32_t cuts = 0;
    for (uint32_t i = 0; i < sim->active_count; i++) {
        const struct hr_striking *fault = &sim->schedule->all[sim->active[i]];
        if (is_cut_between_regions(fault)) {
            cuts++;
        } else if (holds_up_reports(fault->strike)) {
            loose->disturbed_at = sim->at;
        }
    }
    if (cuts > loose->cuts) {
        loose->cut_at = sim->at;
    }
    if (cuts < loose->cuts) {
        loose->disturbed_at = sim->at;
    }
    loose->cuts = cuts;
    if (sim->at - loose->disturbed_at < RECOVERS_NS || sim->at - loose->cut_at < NOTICES_CUT_NS) {
        return HR_LOOSE_UNRELIABLE;
    }
    return cuts > 0 ? HR_LOOSE_CUT : HR_LOOSE_CONNECTED;
}

static void watch_region(struct hr_sim *sim, uint32_t index)
{
    struct hr_sim_loose *loose = &sim->loose;
    struct hr_sim_loose_region *region = &loose->regions[index];
    const struct hr_bounds_marks marks = hr_sim_marks(sim, index);
    bool is_wide, has_failed_over = marks.moves != region->marks.moves;
    uint32_t faults = hr_sim_faults_of(sim, index, &is_wide);
    if (has_failed_over || !hr_sim_region_runs(sim, index) || marks.shifts != region->marks.shifts) {
        loose->disturbed_at = sim->at;
    }
    region->is_wide |= is_wide || (region->had_fault && faults > region->faults);
    region->had_fault |= faults > 0;
    region->faults = faults;
    region->marks = marks;
    loose->condition.failovers += has_failed_over && region->had_fault;
    loose->condition.may_lose_all |= has_failed_over && region->is_wide;
}

/* When the clocks step forward, a region's time follows with their next messages. */
static void watch_clocks(struct hr_sim *sim)
{
    struct hr_loose_condition *condition = &sim->loose.condition;
    hr_ns least = INT64_MAX;
    for (uint32_t i = 0; i < sim->node_count; i++) {
        const struct hr_now now = hr_sim_now(sim, &sim->members[i]);
        least = hr_min(least, hr_min(now.steady, now.wall.ns));
        condition->clock_max = hr_max(condition->clock_max, hr_max(now.steady, now.wall.ns));
    }
    if (condition->clock_min == 0 || least - condition->clock_min < HR_NS_PER_S ||
        sim->at - sim->loose.clock_min_at >= 2 * HR_HEARTBEAT_NS) {
        condition->clock_min = least;
        sim->loose.clock_min_at = sim->at;
    }
}

void hr_sim_loose_watch(struct hr_sim *sim)
{
    struct hr_sim_loose *loose = &sim->loose;
    if (loose->checker == NULL) {
        return;
    }
    for (uint32_t i = 0; i < sim->options->shape.regions; i++) {
        watch_region(sim, i);
    }
    watch_clocks(sim);
    loose->condition.links = watch_links(sim);
    loose->condition.is_in_contact = sim->at > RECOVERS_NS && sim->ops == NULL && hr_sim_has_only_stops(sim) &&
                                     !sim->ledger.conditions[sim->options->shape.regions].may_be_apart;
    if (loose->condition.links == HR_LOOSE_CONNECTED) {
        loose->condition.failovers = 0;
        loose->condition.may_lose_all = false;
        for (uint32_t i = 0; i < sim->options->shape.regions; i++) {
            loose->regions[i].had_fault = loose->regions[i].is_wide = false;
        }
    }
    hr_loose_checker_update(loose->checker, &loose->condition, sim->at);
}

void hr_sim_loose_note(struct hr_sim *sim, enum hr_loose_event event, const struct hr_bounds_query *query)
{
    if (sim->loose.checker != NULL) {
        hr_sim_loose_watch(sim);
        enum hr_err err = hr_loose_checker_note(sim->loose.checker, event, query, &sim->told);
        if (sim->err == HR_OK) {
            sim->err = err;
        }
    }
}
