#include "chaos/sim/state/sim_struck.h"

#include "chaos/sim/state/sim_procedures.h"

bool hr_sim_is_on_link(const struct hr_striking *striking, struct hr_sim_shape shape, uint32_t from, uint32_t to)
{
    const struct hr_sim_place all = {HR_SIM_PLACE_ALL, 0};
    struct hr_sim_place a = striking->places[0];
    struct hr_sim_place b = striking->strike == HR_STRIKE_SWIZZLE ? all : striking->places[1];
    if (hr_sim_place_holds(a, shape, from) && hr_sim_place_holds(b, shape, to)) {
        return true;
    }
    bool is_one_way = striking->strike == HR_STRIKE_CUT_ONE_WAY || hr_strike_is_dead_flow(striking->strike);
    return !is_one_way && hr_sim_place_holds(a, shape, to) && hr_sim_place_holds(b, shape, from);
}

/* True if the fault strikes the node itself, or one of its links within its region. */
static bool strikes_node(const struct hr_sim *sim, const struct hr_striking *striking, uint32_t node)
{
    struct hr_sim_shape shape = sim->options->shape;
    if (!hr_strike_is_of_links(striking->strike)) {
        return !hr_strike_is_procedure(striking->strike) && hr_sim_place_holds(striking->places[0], shape, node);
    }
    uint32_t first = hr_sim_region_of(shape, node) * shape.nodes;
    for (uint32_t other = first; other < first + shape.nodes; other++) {
        if (other != node &&
            (hr_sim_is_on_link(striking, shape, node, other) || hr_sim_is_on_link(striking, shape, other, node))) {
            return true;
        }
    }
    return false;
}

bool hr_sim_strikes_region(const struct hr_sim *sim, const struct hr_striking *striking, uint32_t region)
{
    bool strikes = false;
    for (uint32_t i = 0; i < sim->options->shape.nodes; i++) {
        strikes |= strikes_node(sim, striking, region * sim->options->shape.nodes + i);
    }
    return strikes;
}

/* A link has two ends, but where one node is cut off, that is one loss. Not so where links only lose or delay: an owner
 * may lose its standby then, and later the others. */
static bool cuts_off_one(const struct hr_sim *sim, const struct hr_striking *striking, uint32_t region)
{
    struct hr_sim_shape shape = sim->options->shape;
    enum hr_sim_fault_kind strike = striking->strike;
    bool is_of_one = false;
    for (uint32_t place = 0; place < hr_strike_forms[strike].places; place++) {
        uint32_t count = 0;
        for (uint32_t node = region * shape.nodes; node < (region + 1) * shape.nodes; node++) {
            count += hr_sim_place_holds(striking->places[place], shape, node);
        }
        is_of_one |= count == 1;
    }
    return is_of_one && (strike == HR_STRIKE_CUT || strike == HR_STRIKE_CUT_ONE_WAY || strike == HR_STRIKE_CLOG ||
                         strike == HR_STRIKE_SWIZZLE);
}

uint32_t hr_sim_faults_of(const struct hr_sim *sim, uint32_t region, bool *ret_is_wide)
{
    uint32_t nodes = sim->options->shape.nodes, faults = hr_sim_operator_disturbs(sim, region);
    bool is_wide = !hr_sim_region_runs(sim, region);
    for (uint32_t i = 0; i < sim->active_count; i++) {
        const struct hr_striking *striking = &sim->schedule->all[sim->active[i]];
        uint32_t struck = 0;
        for (uint32_t node = region * nodes; node < (region + 1) * nodes; node++) {
            struck += strikes_node(sim, striking, node);
        }
        faults += struck > 0;
        is_wide = is_wide || (struck > 1 && !cuts_off_one(sim, striking, region));
    }
    *ret_is_wide = is_wide || faults > 1;
    return faults;
}
