#include "limiter/policy/placement.h"

#include "base/defect.h"

#define HOUR_NS (3600 * (uint64_t)HR_NS_PER_S)
#define KEY_BITS (UINT64_MAX >> HR_PLACEMENT_BITS)

struct hr_hash_key hr_placement_tenant_key(const struct hr_limit *limit, const struct hr_hash_key *secret)
{
    /* "shard by" cannot collide with a limit's name, which has no spaces. */
    const struct hr_span name = limit->shard_with.bytes > 0 ? limit->shard_with : HR_SPAN("shard by");
    return hr_hash_subkey(secret, name.at, name.bytes);
}

bool hr_placement_extends_key(const struct hr_limit *limit)
{
    return limit->shard_by.bytes > 0 && !hr_limit_has_in_key(limit, limit->shard_by);
}

struct hr_id128 hr_placement_id(const struct hr_limit *limit, struct hr_id128 key, struct hr_id128 tenant)
{
    if (hr_defect(TENANT_MERGES)) {
        key = (struct hr_id128){limit->name.bytes, 0};
    }
    if (hr_placement_extends_key(limit)) { /* otherwise two tenants in one partition would share a key's counter */
        key = (struct hr_id128){key.hi ^ tenant.lo, key.lo ^ tenant.hi};
    }
    return (struct hr_id128){(tenant.hi & ~KEY_BITS) | (key.hi & KEY_BITS), key.lo};
}

bool hr_placement_is_by_key(const struct hr_limit *limit)
{
    return limit->shard_by.bytes == 0 || (hr_span_equal(limit->shard_with, limit->name) && limit->key_count == 1 &&
                                          hr_span_equal(limit->key[0], limit->shard_by));
}

bool hr_placement_is_same(const struct hr_limit *a, const struct hr_limit *b)
{
    return (hr_placement_is_by_key(a) && hr_placement_is_by_key(b)) ||
           (hr_span_equal(a->shard_by, b->shard_by) && hr_span_equal(a->shard_with, b->shard_with));
}

bool hr_placement_is_guarded(const struct hr_limit *limit)
{
    return limit->mode == HR_ENFORCE &&
           (hr_algorithm_has_calendar(limit->rule.algorithm) || limit->rule.period_ns > HOUR_NS);
}
