#include "base/feature_level.h"
#include "gossip/message/protocol_level.h"
#include "node/admin/limits/limits.h"

static bool has_cost_sum(const struct hr_limit *limit)
{
    bool has = false;
    for (uint32_t i = 0; i < limit->cost_count; i++) {
        has |= limit->costs[i].weights != NULL;
    }
    return has;
}

bool hr_upgrade_allows_limit(const struct hr_members *members, const struct hr_limit *limit,
                             struct hr_problem *ret_problem)
{
    const struct hr_member *old = has_cost_sum(limit) ? hr_member_below_level(members, HR_LEVEL_COST_SUM) : NULL;
    if (old != NULL) {
        hr_problem_what(ret_problem,
                        "%.*s has a cost with \"sum\", which node %s in %s does not support; upgrade every node first",
                        (int)limit->name.bytes, limit->name.at, old->name, old->region);
    }
    return old == NULL;
}

bool hr_upgrade_allows_set(const struct hr_members *members, const struct hr_limit_set *set,
                           struct hr_problem *ret_problem)
{
    bool is_allowed = true;
    for (uint32_t i = 0; is_allowed && i < set->limit_count; i++) {
        is_allowed = hr_upgrade_allows_limit(members, &set->limits[i], ret_problem);
    }
    return is_allowed;
}
