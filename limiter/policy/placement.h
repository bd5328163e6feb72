/* Placement: `shard_by` puts all counters of one tenant into one partition, so that one owner decides its requests.
 *
 * The first bits of a counter's id select its partition. With `shard_by`, they come from a keyed hash of the tenant,
 * and the other bits from the key and the tenant together. With `with: NAME`, the tenant's hash is the id of its
 * counter under the limit NAME. That limit's counters stay in place, and the others move to them
 * (docs/internals/algorithms.md#placement).
 *
 * Thread: any. Pure. */
#ifndef HR_LIMITER_POLICY_PLACEMENT_H
#define HR_LIMITER_POLICY_PLACEMENT_H

#include "base/hash.h"
#include "limiter/policy/limit.h"

#define HR_PLACEMENT_BITS 12

/* The hash key for the limit's tenants. */
struct hr_hash_key hr_placement_tenant_key(const struct hr_limit *limit, const struct hr_hash_key *secret);

/* The id of a counter, from the hashes of its key and of its tenant. */
struct hr_id128 hr_placement_id(const struct hr_limit *limit, struct hr_id128 key, struct hr_id128 tenant);

/* True if the limit's counters have the same ids as without `shard_by`. */
bool hr_placement_is_by_key(const struct hr_limit *limit);

/* True if two limits with the same name and key give their counters the same ids. */
bool hr_placement_is_same(const struct hr_limit *a, const struct hr_limit *b);

/* True for an enforced quota, or rate over more than an hour. Nodes refuse to change its placement, because that would
 * reopen what was spent. */
bool hr_placement_is_guarded(const struct hr_limit *limit);

/* True if `shard_by` names an attribute outside the key. A key then has one counter for each tenant. */
bool hr_placement_extends_key(const struct hr_limit *limit);

#endif
