/* Placement: `shard_by` puts all counters of one tenant into one partition, so that one owner decides its requests.
 *
 * A counter's partition is the first bits of its id. With `shard_by` these come from a keyed hash of the tenant, and
 * the others from the counter's key and tenant together. With `with: NAME`, the tenant's hash is the id of its counter
 * under the limit NAME, so that limit keeps its counters and the others join them (docs/adr/0025).
 *
 * Thread: any. Pure. */
#ifndef HR_LIMITER_POLICY_PLACEMENT_H
#define HR_LIMITER_POLICY_PLACEMENT_H

#include <stdbool.h>

#include "base/hash.h"
#include "limiter/policy/limit.h"

#define HR_PLACEMENT_BITS 12

/* The key under which the limit's tenants are hashed. */
struct hr_hash_key hr_placement_tenant_key(const struct hr_limit *limit, const struct hr_hash_key *secret);

/* The id of a counter, from the hashes of its key and of its tenant. */
struct hr_id128 hr_placement_id(const struct hr_limit *limit, struct hr_id128 key, struct hr_id128 tenant);

/* Do its counters have the ids that they would have without `shard_by`? */
bool hr_placement_is_by_key(const struct hr_limit *limit);

/* Do two limits with the same name and key give their counters the same ids? */
bool hr_placement_is_same(const struct hr_limit *a, const struct hr_limit *b);

/* Does `shard_by` name an attribute outside the key? Then a key has a counter for each tenant that it is sent with. */
bool hr_placement_extends_key(const struct hr_limit *limit);

#endif
