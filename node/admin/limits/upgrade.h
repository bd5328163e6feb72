/* Upgrade: refuses what some member of the cluster is too old for (gossip/message/protocol_level.h). Pure.
 *
 * Each function is true where all members support the thing, or members is NULL. Else the problem names the thing and
 * one such member. */
#ifndef HR_NODE_ADMIN_LIMITS_UPGRADE_H
#define HR_NODE_ADMIN_LIMITS_UPGRADE_H

#include <stdbool.h>

#include "gossip/swim/member.h"
#include "limiter/policy/limit_set.h"
#include "node/text/problem.h"

bool hr_upgrade_allows_limit(const struct hr_members *members, const struct hr_limit *limit,
                             struct hr_problem *ret_problem);

/* Its limits and its policy. */
bool hr_upgrade_allows_set(const struct hr_members *members, const struct hr_limit_set *set,
                           struct hr_problem *ret_problem);

/* `level` is the first that has the method. */
bool hr_upgrade_allows_method(const struct hr_members *members, struct hr_span method, uint32_t level,
                              struct hr_problem *ret_problem);

#endif
