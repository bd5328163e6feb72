#include "node/core/file_check.h"

#include "node/core/core_state.h"

void hr_file_check_set_version(struct hr_core *first, struct hr_file_version version)
{
    first->placement_check.file.own = version;
}

struct hr_file_version hr_file_check_version(const struct hr_core *first)
{
    return first->placement_check.file.own;
}

void hr_file_check_open(struct hr_core *first)
{
    first->placement_check.file.is_open = !first->is_alone;
}

static bool has_same(const struct hr_file_check *check, uint32_t member)
{
    const struct hr_file_version *version = &check->answers[member].version;
    return version->accepted_at.ns != 0 && version->digest == check->own.digest;
}

static bool has_newer(const struct hr_file_check *check, uint32_t member, hr_ns now)
{
    const struct hr_file_answer *answer = &check->answers[member];
    return !has_same(check, member) && answer->version.accepted_at.ns > check->own.accepted_at.ns &&
           (answer->serves || now < answer->counts_until);
}

static bool has_majority_same(const struct hr_core *first)
{
    const struct hr_partition_map *map = hr_ownership_map(first->ownership);
    hr_node_set same = 0;
    for (uint32_t i = 0; i < first->members->count; i++) {
        const uint8_t node = hr_partition_map_find(map, first->members->all[i].id);
        if (node != HR_NODE_NONE && (i == first->members->self || has_same(&first->placement_check.file, i))) {
            same |= hr_node_bit(node);
        }
    }
    return same != 0 && hr_partition_map_is_majority(map, same, 0);
}

uint32_t hr_file_check_newer(const struct hr_core *first, hr_ns now)
{
    const struct hr_file_check *check = &first->placement_check.file;
    for (uint32_t i = 0; check->is_open && i < first->members->count; i++) {
        if (hr_member_is_live(&first->members->all[i]) && has_newer(check, i, now)) {
            return has_majority_same(first) ? HR_MEMBER_NONE : i;
        }
    }
    return HR_MEMBER_NONE;
}

void hr_file_check_note(struct hr_core *first, uint32_t member, struct hr_file_version version, bool serves, hr_ns now)
{
    struct hr_file_check *check = &first->placement_check.file;
    struct hr_file_answer *answer = &check->answers[member];
    if (answer->serves || answer->version.accepted_at.ns != version.accepted_at.ns) {
        answer->counts_until = now + HR_FILE_CHECK_GRACE_NS;
    }
    answer->is_known = true;
    answer->serves = serves;
    answer->version = version;

    if (serves && has_same(check, member)) {
        check->is_open = false;
    }
}

bool hr_file_check_admits(const struct hr_core *first, uint32_t member, hr_ns now)
{
    const struct hr_file_check *check = &first->placement_check.file;
    if (!check->is_open) {
        return true;
    }
    if (has_newer(check, member, now)) { /* gossip may not know yet that it is alive */
        return has_majority_same(first);
    }
    return check->answers[member].is_known && hr_file_check_newer(first, now) == HR_MEMBER_NONE;
}
