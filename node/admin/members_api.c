#include <stdio.h>

#include "base/assert.h"
#include "gossip/message/protocol_level.h"
#include "node/admin/admin.h"
#include "node/admin/status/status.h"

static uint32_t owner_of(void *context, uint32_t partition)
{
    const struct hr_control *control = context;
    return hr_ownership_owner(hr_core_ownership(control->cores[0]), partition);
}

static uint32_t standby_of(void *context, uint32_t partition)
{
    const struct hr_control *control = context;
    return hr_ownership_standby(hr_core_ownership(control->cores[0]), partition);
}

/* After a restart of all nodes, the member table lacks a node of this region that the stores still wait for.
 * HR_E_TOO_MANY: so many are lost that the region has no majority. */
static enum hr_err forget(void *context, struct hr_span name)
{
    struct hr_control *control = context;
    const struct hr_members *members = hr_core_members(control->cores[0]);
    uint64_t id = members->all[members->self].id;
    if (hr_members_find_gone(members, name, &id) == HR_E_INVALID) {
        return HR_E_INVALID;
    }
    const char *region = members->all[hr_members_find(members, id)].region;
    const struct hr_now now = hr_clock_now(control->clock);
    if (hr_needs_recovery(control->cores[0], region, now.steady)) {
        return HR_E_TOO_MANY;
    }
    return hr_core_forget(control->cores[0], hr_span_of(region), name, now);
}

struct hr_cluster_view hr_members_api_view(struct hr_control *control)
{
    hr_assert(hr_core_members(control->cores[0]) != NULL);
    return (struct hr_cluster_view){.members = hr_core_members(control->cores[0]),
                                    .partition_count = HR_PARTITIONS,
                                    .owner = owner_of,
                                    .standby = standby_of,
                                    .forget = forget,
                                    .context = control};
}

static uint32_t own_place(void *context, uint32_t partition)
{
    (void)context;
    (void)partition;
    return 0;
}

static uint32_t no_place(void *context, uint32_t partition)
{
    (void)context;
    (void)partition;
    return HR_MEMBER_NONE;
}

void hr_members_api_list(struct hr_control *control, const struct hr_params *params, uint64_t msgid,
                         struct hr_packer *out)
{
    struct hr_member self = {.incarnation = 0};
    const struct hr_members alone_members = {.all = &self, .count = 1, .count_max = 1, .view = 1};
    const struct hr_cluster_view alone = {
        .members = &alone_members, .partition_count = HR_PARTITIONS, .owner = own_place, .standby = no_place};
    struct hr_self_ports ports = {.rpc = control->workers[0] == NULL ? 0 : hr_worker_port(control->workers[0])};
    if (control->cluster == NULL && !hr_self_describe(control->config, ports, &self)) {
        hr_pack_failure(out, msgid, HR_CODE_INTERNAL, "this node's address is too long");
        return;
    }
    self.level = HR_PROTOCOL_LEVEL;
    hr_pack_result_head(out, msgid);
    hr_pack_members(out, control->cluster == NULL ? &alone : control->cluster, params->partitions);
}

/* A removal cannot be undone. A node that is starting or cut off cannot tell whether another region runs. */
static bool refuse_removal(const struct hr_core *first, struct hr_span region, uint64_t msgid, hr_ns now,
                           struct hr_packer *out)
{
    const struct hr_members *members = hr_core_members(first);
    if (hr_core_caps(first) == NULL || hr_span_equal(hr_span_of(members->all[members->self].region), region)) {
        return false; /* there is no such other region */
    }
    for (uint32_t i = 0; i < members->count; i++) {
        const struct hr_member *member = &members->all[i];
        if (hr_member_is_live(member) && hr_span_equal(hr_span_of(member->region), region)) {
            char text[2 * HR_MEMBER_NAME_BYTES_MAX + 160];
            (void)snprintf(text, sizeof(text),
                           "the region %s is not lost: its node %s is %s. Stop its nodes, and wait until headroom "
                           "members shows none alive or suspect",
                           member->region, member->name, hr_member_state_name(member->state));
            hr_pack_failure(out, msgid, HR_CODE_INVALID_ARGUMENT, text);
            return true;
        }
    }
    if (hr_core_wait_reason(first) != HR_WAIT_NONE || !hr_ownership_has_majority(hr_core_ownership(first), now)) {
        hr_pack_failure(out, msgid, HR_CODE_UNAVAILABLE,
                        "this node is not part of a majority of its region, so it cannot tell whether another is lost");
        return true;
    }
    return false;
}

void hr_members_api_remove_region(struct hr_control *control, const struct hr_params *params, uint64_t msgid,
                                  struct hr_now now, struct hr_packer *out)
{
    if (refuse_removal(control->cores[0], params->name, msgid, now.steady, out)) {
        return;
    }
    enum hr_err err = hr_core_remove_region(control->cores[0], params->name, now);
    if (err == HR_E_NOT_FOUND) {
        hr_pack_failure(out, msgid, HR_CODE_NOT_FOUND, "there is no other region of that name");
        return;
    }
    if (err != HR_OK) {
        hr_pack_failure(out, msgid, HR_CODE_RESOURCE_EXHAUSTED, "no memory left to replicate the change");
        return;
    }
    hr_log_write(control->log, &(struct hr_log_event){now.wall, HR_LOG_WARN, "region_removed",
                                                      HR_LOG_FIELDS(hr_log_text("region", params->name))});
    hr_pack_success(out, msgid, "removed");
}

static void refuse_recovery(const struct hr_core *first, struct hr_core_recovery recovery, uint64_t msgid,
                            struct hr_packer *out)
{
    static const char *const causes[] = {
        [HR_FORCE_HAS_MAJORITY] = "the region is not lost: this node is in contact with a majority",
        [HR_FORCE_NO_STORE] = "this node has no counters of its region: ask one that has kept its store",
        [HR_FORCE_TOO_EARLY] = "this node is stopping, or still looking for the others: try again in 5 s",
        [HR_FORCE_EXHAUSTED] = "the partition map has no room for another recovery: restore a backup of this store",
        [HR_FORCE_STORE_FAILS] = "a surviving node cannot write to its store: repair its disk, or stop it",
    };
    struct hr_problem problem;
    if (recovery.verdict == HR_FORCE_MEMBER_LIVE) {
        const struct hr_member *member = &hr_core_members(first)->all[recovery.member];
        hr_problem_what(&problem,
                        "the node %s is not lost: it is %s. Stop it, and wait until headroom members shows it dead",
                        member->name, hr_member_state_name(member->state));
    } else {
        hr_problem_what(&problem, "%s", causes[recovery.verdict]);
    }
    hr_pack_failure(out, msgid, recovery.verdict == HR_FORCE_TOO_EARLY ? HR_CODE_UNAVAILABLE : HR_CODE_INVALID_ARGUMENT,
                    problem.what);
}

void hr_members_api_recover_region(struct hr_control *control, const struct hr_params *params, uint64_t msgid,
                                   struct hr_now now, struct hr_packer *out)
{
    if (!hr_span_equal(hr_span_of(control->config->region), params->name)) {
        hr_pack_failure(out, msgid, HR_CODE_NOT_FOUND, "this node is of another region: ask the surviving node itself");
        return;
    }
    const struct hr_core_recovery recovery = hr_core_recover(control->cores[0], params->keep_shares, now);
    if (recovery.verdict != HR_FORCE_OK) {
        refuse_recovery(control->cores[0], recovery, msgid, out);
        return;
    }
    hr_control_log(control, HR_LOG_WARN, "region_recovered",
                   HR_LOG_FIELDS(hr_log_text("shares", hr_span_of(recovery.has_forfeited ? "forfeited" : "kept"))));
    hr_pack_success(out, msgid, "recovered");
}

void hr_members_api_forget(struct hr_control *control, const struct hr_params *params, uint64_t msgid,
                           struct hr_packer *out)
{
    const struct hr_cluster_view *cluster = control->cluster;
    enum hr_err err = HR_E_NOT_FOUND;
    if (cluster != NULL && cluster->forget != NULL) {
        err = cluster->forget(cluster->context, params->name);
    }
    if (err == HR_E_INVALID) {
        hr_pack_failure(out, msgid, HR_CODE_INVALID_ARGUMENT, "that member is still alive: stop it first");
        return;
    }
    if (err == HR_E_TOO_MANY) {
        hr_pack_failure(out, msgid, HR_CODE_INVALID_ARGUMENT,
                        "its region has no majority, and forgetting does not restore one. Start the lost nodes, or run "
                        "on a survivor: headroom region recover REGION --lost");
        return;
    }
    if (err != HR_OK) {
        hr_pack_failure(out, msgid, HR_CODE_NOT_FOUND, "there is no member of that name that is dead or has left");
        return;
    }
    hr_pack_success(out, msgid, "forgotten");
}
