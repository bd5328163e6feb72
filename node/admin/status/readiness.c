#include <string.h>

#include "node/admin/admin.h"
#include "node/admin/status/status.h"

/* Warn after 4 s, since a healthy start is quicker; then every 10 s. */
#define LOG_FIRST_NS (4 * HR_NS_PER_S)
#define LOG_AGAIN_NS (10 * HR_NS_PER_S)

bool hr_is_admitted(const struct hr_core *first)
{
    const struct hr_members *members = hr_core_members(first);
    return hr_partition_map_find(hr_ownership_map(hr_core_ownership(first)), members->all[members->self].id) !=
           HR_NODE_NONE;
}

/* A node that has lost its store counts too: it takes part again once the dead ones are forgotten. */
static bool is_majority_live(const struct hr_partition_map *map, const struct hr_members *members)
{
    hr_node_set live = 0;
    for (const struct hr_member *member = members->all; member < members->all + members->count; member++) {
        const uint8_t node = hr_partition_map_find(map, member->id);
        live |= node != HR_NODE_NONE && hr_member_is_live(member) ? hr_node_bit(node) : 0;
    }
    return hr_partition_map_is_majority(map, live, 0);
}

bool hr_needs_recovery(const struct hr_core *first, const char *region, hr_ns now)
{
    const struct hr_members *members = hr_core_members(first);
    const struct hr_ownership *ownership = hr_core_ownership(first);
    if (strcmp(region, members->all[members->self].region) == 0) {
        return hr_ownership_has_store(ownership) && !hr_ownership_has_majority(ownership, now) &&
               !is_majority_live(hr_ownership_map(ownership), members);
    }
    const struct hr_member *least = NULL; /* it decides a tie, as in hr_partition_map_is_majority */
    uint32_t known = 0, live = 0;
    for (const struct hr_member *member = members->all; member < members->all + members->count; member++) {
        if (member->state != HR_MEMBER_LEFT && strcmp(member->region, region) == 0) {
            if (least == NULL || member->id < least->id) {
                least = member;
            }
            live += hr_member_is_live(member);
            known++;
        }
    }
    return live > 0 && 2 * live + hr_member_is_live(least) <= known;
}

bool hr_may_turn_ready(const struct hr_core *first, struct hr_now now)
{
    const struct hr_ownership *ownership = hr_core_ownership(first);
    const struct hr_cap_keeper *caps = hr_core_caps(first);
    return hr_core_wait_reason(first) == HR_WAIT_NONE &&
           (ownership == NULL ||
            (hr_is_admitted(first) && now.steady - hr_ownership_wait_state(ownership).since >= HR_UNREADY_NS_MAX) ||
            (hr_ownership_has_joined(ownership, now.steady) && (caps == NULL || !hr_cap_keeper_is_starting(caps))));
}

static bool owns_any(const struct hr_ownership *ownership, hr_ns now)
{
    if (ownership == NULL) {
        return true;
    }
    const struct hr_ownership_counts counts = hr_ownership_counts(ownership, now);
    return counts.has_lease && counts.held > 0;
}

void hr_readiness_turn(struct hr_control *control, struct hr_now now)
{
    const bool is_owner = owns_any(hr_core_ownership(control->cores[0]), now.steady);
    if (is_owner != control->is_owner) { /* an atomic store is too slow for every turn */
        control->is_owner = is_owner;
    }
    if (hr_core_wait_reason(control->cores[0]) != HR_WAIT_NONE) {
        control->has_taken_part = false;
    } else if (!control->has_taken_part) {
        control->has_taken_part = hr_may_turn_ready(control->cores[0], now);
    }
}

static uint32_t count_live(const struct hr_members *members, const char *region)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < members->count; i++) {
        count += hr_member_is_live(&members->all[i]) && strcmp(members->all[i].region, region) == 0;
    }
    return count;
}

void hr_readiness_log_turn(struct hr_readiness_log *log, const struct hr_control *control, hr_ns now)
{
    enum hr_wait_reason reason = hr_core_wait_reason(control->cores[0]);
    hr_ns uptime = now - control->started.steady;
    if (reason == HR_WAIT_NONE && log->has_logged_waiting) {
        log->has_logged_waiting = false;
        hr_control_log(control, HR_LOG_INFO, "waiting_ended", 0, NULL);
    }
    if (reason == HR_WAIT_NONE ||
        uptime - log->waiting_logged_at < (log->has_logged_waiting ? LOG_AGAIN_NS : LOG_FIRST_NS)) {
        return;
    }
    *log = (struct hr_readiness_log){uptime, true};
    hr_control_log(
        control, HR_LOG_WARN, reason == HR_WAIT_EXPECTED ? "bootstrap_waiting" : "waiting",
        HR_LOG_FIELDS(hr_log_text("why", hr_span_of(hr_wait_reason_text(reason))),
                      hr_log_uint("found", count_live(hr_core_members(control->cores[0]), control->config->region)),
                      hr_log_uint("bootstrap_expect", control->config->bootstrap_expect)));
    hr_log_unreachable_name(control);
}

bool hr_is_ready(const struct hr_control *control)
{
    return control->has_taken_part && !control->is_draining;
}
