#include "gossip/message/protocol_level.h"

#include <string.h>

uint32_t hr_incarnation_level(uint64_t incarnation)
{
    uint32_t level = 0;
    while (level < HR_INCARNATION_LEVEL_MAX && (incarnation >> (HR_REFUTATION_BITS - 1 - level) & 1) != 0) {
        level++;
    }
    return level;
}

uint32_t hr_member_level(const struct hr_member *member)
{
    const uint32_t level = hr_incarnation_level(member->incarnation), stated = member->level;
    if (level == HR_INCARNATION_LEVEL_MAX && stated > level) {
        return hr_min(stated, HR_PROTOCOL_LEVEL);
    }
    return level;
}

/* The digests have not changed since level 6. A level that changes them must be told apart here, because older nodes
 * take it for their own. */
bool hr_members_share_digests(const struct hr_member *a, const struct hr_member *b)
{
    return hr_incarnation_level(a->incarnation) == hr_incarnation_level(b->incarnation);
}

/* The member of the lowest level below `level`. region may be NULL: any. */
static const struct hr_member *find_lowest(const struct hr_members *members, const char *region, uint32_t level)
{
    const struct hr_member *lowest = NULL;
    for (uint32_t i = 0; members != NULL && i < members->count; i++) {
        const struct hr_member *member = &members->all[i];
        if (member->state != HR_MEMBER_LEFT && hr_member_level(member) < level && !hr_member_is_too_old(member) &&
            (region == NULL || strcmp(member->region, region) == 0)) {
            lowest = member;
            level = hr_member_level(member);
        }
    }
    return lowest;
}

static uint32_t lowest_level(const struct hr_members *members, const char *region)
{
    const struct hr_member *lowest = find_lowest(members, region, HR_PROTOCOL_LEVEL);
    return lowest == NULL ? HR_PROTOCOL_LEVEL : hr_member_level(lowest);
}

uint32_t hr_region_level(const struct hr_members *members)
{
    return lowest_level(members, members == NULL ? NULL : members->all[members->self].region);
}

uint32_t hr_cluster_level(const struct hr_members *members)
{
    return lowest_level(members, NULL);
}

const struct hr_member *hr_member_below_level(const struct hr_members *members, uint32_t level)
{
    return find_lowest(members, NULL, level);
}
