#include <string.h>

#include "gossip/message/protocol_level.h"
#include "node/admin/limits/limits.h"
#include "node/core/placement_check.h"
#include "node/daemon/start/start.h"

/* Skips limits that were put at run time: they were checked then, and editing the file would not remove them. */
static bool allows_file(const struct hr_members *members, const struct hr_catalog *catalog, struct hr_problem *problem)
{
    const struct hr_limit_set *set = hr_catalog_set(catalog);
    bool is_allowed = hr_upgrade_allows_policy(members, set->policy, problem);
    for (uint32_t i = 0; i < set->limit_count && is_allowed; i++) {
        is_allowed = hr_upgrade_allows_limit(members, &set->limits[i], problem) ||
                     !hr_catalog_is_in_file(catalog, set->limits[i].name);
    }
    return is_allowed;
}

/* A running member of this region that is too old, if this node must give way to it. One that serves already gives way
 * only to a majority of such members, which may serve the same counters. */
static const struct hr_member *find_too_old(const struct hr_members *members, bool is_serving)
{
    const struct hr_member *found = NULL;
    int32_t surplus = 0;
    for (const struct hr_member *member = members->all; member < members->all + members->count; member++) {
        if (member->state == HR_MEMBER_ALIVE && strcmp(member->region, members->all[members->self].region) == 0) {
            if (hr_member_is_too_old(member)) {
                found = member;
            }
            surplus += hr_member_is_too_old(member) ? 1 : -1;
        }
    }
    return is_serving && surplus <= 0 ? NULL : found;
}

bool hr_version_gate_turn(struct hr_version_gate *gate, const struct hr_control *control, struct hr_reload *reload)
{
    const struct hr_members *members = hr_core_members(control->cores[0]);
    const struct hr_placement_conflict *conflict = hr_placement_check_conflict(control->cores[0]);
    if (conflict != NULL && !control->is_draining) {
        hr_problem_what(&gate->problem,
                        "node %s has %s with another shard_by, so this file would restart its counters; use the "
                        "region's limits file, or rename the limit",
                        members->all[conflict->member].name, conflict->limit);
        hr_problem_where(&gate->problem, "%s", control->config->limits);
        gate->is_closed = true;
        return false;
    }
    if (members->view == gate->view || control->is_draining) {
        return true;
    }
    const struct hr_member *old = find_too_old(members, control->has_taken_part);
    if (old != NULL) {
        hr_problem_what(&gate->problem, "node %s runs release 0.1.0, which is too old. " HR_TOO_OLD_ADVICE, old->name);
        hr_problem_where(&gate->problem, "region %s", old->region);
        gate->is_closed = true;
        return false;
    }
    uint32_t level = hr_cluster_level(members), before = gate->view == 0 ? HR_PROTOCOL_LEVEL : gate->level;
    gate->view = members->view;
    gate->level = level;
    if (level == before) {
        return true;
    }
    hr_control_pause_all(control, 0); /* another worker may be changing the catalog */
    bool is_allowed = level > before || allows_file(members, control->catalog, &gate->problem);
    hr_control_resume_all(control, 0);
    if (level > before && control->has_reload_fault && control->config->watch) {
        hr_reload_ask(reload);
    }
    if (is_allowed) {
        return true;
    }
    hr_problem_where(&gate->problem, "%s", control->config->limits);
    hr_control_log(control, HR_LOG_ERROR, "member_too_old",
                   HR_LOG_FIELDS(hr_log_text("what", hr_span_of(gate->problem.what))));
    /* A member that reads as level 6 may have a higher one that is not heard yet. */
    gate->is_closed = !control->has_taken_part && level != HR_INCARNATION_LEVEL_MAX;
    return !gate->is_closed;
}
