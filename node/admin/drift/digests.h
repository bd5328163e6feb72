/* Digests of what nodes compare (drift.h). They do not depend on order, spelling or comments. They are not keyed, so
 * they must not leave the node as they are.
 *
 * Thread: any. Memory: some heap for a long limit. */
#ifndef HR_NODE_ADMIN_DRIFT_DIGESTS_H
#define HR_NODE_ADMIN_DRIFT_DIGESTS_H

#include "limiter/policy/policy.h"
#include "node/config/node/node.h"

/* Of all fields but the description, and of the declarations of the attributes that the limit reads. policy may be
 * NULL. False: no memory. */
HR_MUST bool hr_digest_limit(const struct hr_limit *limit, const struct hr_policy *policy, uint64_t *ret_digest);

/* Of the lists' names and entries, without the edits made at run time. policy may be NULL. */
uint64_t hr_digest_lists(const struct hr_policy *policy);

uint64_t hr_digest_api(const struct hr_api_config *api);

#endif
