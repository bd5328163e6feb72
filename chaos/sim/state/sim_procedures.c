#include "chaos/sim/state/sim_procedures.h"

#include "chaos/sim/state/sim_operator_state.h"

bool hr_sim_had_small_pools(const struct hr_sim *sim, const struct hr_bounds_query *query)
{
    return sim->ops != NULL && query->sent < sim->ops->regions[query->region].lacks_room_until;
}

bool hr_sim_region_runs(const struct hr_sim *sim, uint32_t region)
{
    return sim->ops == NULL || sim->ops->regions[region].runs;
}

uint32_t hr_sim_serving_region(const struct hr_sim *sim, uint32_t region)
{
    while (sim->ops != NULL && !sim->ops->regions[region].has_traffic) { /* one always has */
        region = (region + 1) % sim->options->shape.regions;
    }
    return region;
}

bool hr_sim_is_restoring(const struct hr_sim *sim, uint32_t region)
{
    const struct hr_sim_operator *ops = sim->ops;
    return ops != NULL &&
           (ops->regions[region].restore > BACK_UP || (ops->waits_for == RESTORE && ops->waits_at.index == region));
}

void hr_sim_note_edits(struct hr_sim *sim, const struct hr_sim_member *member)
{
    for (enum hr_edit edit = 0; edit < HR_EDIT_COUNT; edit++) {
        if ((edits_of(member) >> edit & 1) != 0) {
            sim->ops->regions[member->region].had_edit_at[edit] = sim->at;
        }
    }
}

bool hr_sim_had_edit(const struct hr_sim *sim, uint32_t region, enum hr_edit edit, hr_ns since)
{
    uint32_t nodes = sim->options->shape.nodes;
    bool had = sim->ops->regions[region].had_edit_at[edit] >= since;
    for (uint32_t i = region * nodes; i < (region + 1) * nodes; i++) {
        had |= (edits_of(&sim->members[i]) >> edit & 1) != 0 && sim->ops->regions[region].runs;
    }
    return had;
}

bool hr_sim_had_wrong_file(const struct hr_sim *sim, const struct hr_bounds_query *query)
{
    bool had = false;
    for (enum hr_edit edit = HR_EDIT_LOWER; edit < HR_EDIT_COUNT && sim->ops != NULL; edit++) {
        bool matters = query->shape->is_partial || edit == HR_EDIT_REKEY; /* a limit without a key matches more */
        for (uint32_t i = 0; i < query->shape->touch_count; i++) {
            matters |= hr_edit_changes(edit, &sim->universe->limits->limits[query->shape->touches[i].limit]);
        }
        had |= matters && hr_sim_had_edit(sim, query->region, edit, query->sent);
    }
    return had;
}

/* A node need not refuse the file while other limits are in force, or if its peers may have lost their stores too. */
bool hr_sim_starts_resharded(const struct hr_sim *sim, const struct hr_sim_member *member)
{
    uint32_t node = (uint32_t)(member - sim->members), nodes = sim->options->shape.nodes;
    bool has_witness = false;
    for (uint32_t i = member->region * nodes; i < (member->region + 1) * nodes; i++) {
        has_witness |= sim->members[i].has_copy;
    }
    return has_witness && !has_wrong_files(sim) && !member->is_refused &&
           find_action(sim, member->has_copy ? HR_STRIKE_RESHARD : HR_STRIKE_WIPE_RESHARD, node) != NULL;
}

bool hr_sim_operator_is_done(const struct hr_sim *sim)
{
    return sim->ops->is_done && !has_wrong_files(sim);
}

bool hr_sim_operator_disturbs(const struct hr_sim *sim, uint32_t region)
{
    const struct hr_sim_operator *ops = sim->ops;
    if (ops == NULL) {
        return false;
    }
    uint32_t place =
        ops->waits_at.kind == HR_SIM_PLACE_NODE ? sim->members[ops->waits_at.index].region : ops->waits_at.index;
    return !ops->regions[region].runs || (ops->waits_for != NOTHING && ops->waits_for != ADOPTION && place == region);
}
