#include "chaos/sim/state/sim_query.h"

#include "chaos/sim/state/sim_procedures.h"

const struct hr_shape *hr_sim_shape_of(const struct hr_sim *sim, const struct hr_sim_query *ask)
{
    return ask->part != NULL ? ask->part : &sim->universe->shapes[ask->shape];
}

struct hr_bounds_query hr_sim_query_of(const struct hr_sim *sim, const struct hr_sim_query *ask)
{
    struct hr_bounds_query query = {
        .region = sim->members[ask->node].region,
        .node = ask->node,
        .shape = hr_sim_shape_of(sim, ask),
        .adjusts = ask->adjusts,
        .sent = ask->sent_at,
        .has_id = ask->id != 0,
        .at = sim->at,
        .in_blocks = sim->in_blocks,
        .is_joint = ask->is_joint,
        .check = ask->check,
        .max_wait_ms = ask->max_wait_ms,
        .age_ns = ask->charged_at != 0 ? (ask->sent_at - ask->charged_at) / HR_NS_PER_MS * HR_NS_PER_MS : 0,
    };
    query.has_small_pools = hr_sim_had_small_pools(sim, &query);
    query.has_other_limits = query.has_small_pools || hr_sim_had_wrong_file(sim, &query);
    query.is_misconfigured = query.has_other_limits && !sim->options->has_operator;
    return query;
}

bool hr_sim_is_check(const struct hr_sim_query *ask)
{
    return !ask->is_release && !ask->is_look && ask->adjusts == HR_ADJUST_NONE;
}

void hr_sim_name_limits(const struct hr_sim *sim, const struct hr_shape *part, struct hr_params *params)
{
    params->present |= HR_PARAM_BIT(HR_PARAM_LIMITS);
    params->limit_count = part->touch_count;
    for (uint32_t i = 0; i < part->touch_count; i++) {
        params->limits[i] = sim->universe->limits->limits[part->touches[i].limit].name;
    }
}

void hr_sim_adjustment_params(const struct hr_sim *sim, const struct hr_sim_query *ask, struct hr_params *ret_params)
{
    const struct hr_bounds_query query = hr_sim_query_of(sim, ask);
    *ret_params = *query.shape->unpacked;
    ret_params->present = HR_PARAM_BIT(HR_PARAM_ATTRIBUTES);
    ret_params->status = ask->status;
    if (ask->adjusts == HR_ADJUST_REPORT) {
        ret_params->present |= HR_PARAM_BIT(HR_PARAM_STATUS);
        return;
    }
    ret_params->cost = query.shape->cost;
    ret_params->settle = ask->settles;
    ret_params->age_ms = (uint64_t)(query.age_ns / HR_NS_PER_MS);
    if (ask->max_wait_ms > 0) {
        ret_params->max_wait_ms = ask->max_wait_ms;
    }
    ret_params->present |= (ask->adjusts != HR_ADJUST_RESET ? HR_PARAM_BIT(HR_PARAM_COST) : 0) |
                           (ask->settles ? HR_PARAM_BIT(HR_PARAM_SETTLE) : 0) |
                           (ask->charged_at != 0 ? HR_PARAM_BIT(HR_PARAM_AGE_MS) : 0) |
                           (ask->max_wait_ms > 0 ? HR_PARAM_BIT(HR_PARAM_MAX_WAIT_MS) : 0);
    hr_sim_name_limits(sim, ask->part, ret_params);
}
