#include "node/core/file_check.h"

#include "node/core/core_state.h"

void hr_file_check_set_version(struct hr_core *first, struct hr_file_version version)
{
    hr_node_to_change(first)->placement_check.file.own = version;
}

struct hr_file_version hr_file_check_version(const struct hr_core *first)
{
    return hr_node_of(first)->placement_check.file.own;
}

void hr_file_check_open(struct hr_core *first)
{
    hr_node_to_change(first)->placement_check.file.is_open = !first->is_alone;
}

static bool has_same(const struct hr_node_state *node, uint32_t member)
{
    const struct hr_file_check *check = &node->placement_check.file;
    const struct hr_file_version *version = &check->answers[member].version;
    return member == node->members->self || (version->accepted_at.ns != 0 && version->digest == check->own.digest);
}

static bool has_newer(const struct hr_node_state *node, uint32_t member)
{
    const struct hr_file_check *check = &node->placement_check.file;
    return !has_same(node, member) && check->answers[member].version.accepted_at.ns > check->own.accepted_at.ns;
}

static bool runs_newer(const struct hr_node_state *node, uint32_t member)
{
    return hr_member_is_live(&node->members->all[member]) && has_newer(node, member);
}

/* A node that has withdrawn grants no lease. */
static bool grants_with_newer(const struct hr_node_state *node, uint32_t member)
{
    return runs_newer(node, member) && node->placement_check.file.answers[member].standing != HR_FILE_WITHDRAWN;
}

typedef bool member_test(const struct hr_node_state *node, uint32_t member);

static uint32_t find_member(const struct hr_node_state *node, member_test *test)
{
    for (uint32_t i = 0; i < node->members->count; i++) {
        if (test(node, i)) {
            return i;
        }
    }
    return HR_MEMBER_NONE;
}

static bool holds_for_majority(const struct hr_node_state *node, member_test *test)
{
    const struct hr_partition_map *map = hr_ownership_map(node->ownership);
    hr_node_set nodes = 0;
    for (uint32_t i = 0; i < node->members->count; i++) {
        const uint8_t slot = hr_partition_map_find(map, node->members->all[i].id);
        if (slot != HR_NODE_NONE && test(node, i)) {
            nodes |= hr_node_bit(slot);
        }
    }
    return nodes != 0 && hr_partition_map_is_majority(map, nodes, 0);
}

static bool is_outdated(const struct hr_node_state *node)
{
    return node->placement_check.file.is_open && find_member(node, has_newer) != HR_MEMBER_NONE &&
           !holds_for_majority(node, has_same);
}

uint32_t hr_file_check_newer(const struct hr_core *first)
{
    const struct hr_node_state *node = hr_node_of(first);
    const bool must_wait = is_outdated(node) && !node->placement_check.file.is_needed;
    return must_wait ? find_member(node, runs_newer) : HR_MEMBER_NONE;
}

void hr_file_check_tick(struct hr_node_state *node, hr_ns now)
{
    struct hr_file_check *check = &node->placement_check.file;
    if (!is_outdated(node)) {
        check->is_open &= hr_ownership_wait_state(node->ownership).reason != HR_WAIT_NONE;
        check->needed_at = 0;
    } else if (check->needed_at == 0 || holds_for_majority(node, grants_with_newer)) {
        check->needed_at = now + HR_FILE_CHECK_GRACE_NS;
    }
    check->is_needed = check->needed_at != 0 && now >= check->needed_at;
}

enum hr_file_standing hr_file_check_standing(const struct hr_node_state *node, hr_ns now)
{
    if (hr_ownership_wait_state(node->ownership).reason == HR_WAIT_LIMITS) {
        return HR_FILE_WITHDRAWN;
    }
    return hr_ownership_has_majority(node->ownership, now) && !is_outdated(node) ? HR_FILE_IN_USE : HR_FILE_UNCONFIRMED;
}

void hr_file_check_note(struct hr_node_state *node, uint32_t member, struct hr_file_version version,
                        enum hr_file_standing standing)
{
    struct hr_file_check *check = &node->placement_check.file;
    check->answers[member] = (struct hr_file_answer){.is_known = true, .standing = standing, .version = version};
    if (standing == HR_FILE_IN_USE && has_same(node, member)) {
        check->is_open = false;
    }
}

bool hr_file_check_must_ask(const struct hr_node_state *node, uint32_t member)
{
    const struct hr_file_check *check = &node->placement_check.file;
    return check->is_open && (!check->answers[member].is_known || is_outdated(node));
}

/* An outdated node must have withdrawn before it hears of any lease. */
bool hr_file_check_admits(const struct hr_node_state *node, uint32_t member)
{
    const struct hr_file_check *check = &node->placement_check.file;
    if (check->is_open && !check->answers[member].is_known) {
        return false;
    }
    return !is_outdated(node) || check->is_needed || hr_ownership_wait_state(node->ownership).reason == HR_WAIT_LIMITS;
}
