/* Which limits may be hot. Both the holder (block.c) and the grantor (outstanding.c) ask. */
#include "limiter/hot/block.h"
#include "limiter/limiter_state.h"

bool hr_limiter_may_be_hot(const struct hr_limiter *limiter, uint32_t limit)
{
    bool is_strict = hr_version_is_strict(hr_limiter_version(limiter, limit));
    return hr_limit_why_not_hot(&limiter->set->limits[limit], is_strict) == NULL;
}

uint64_t hr_hot_digest(const struct hr_rule *rule)
{
    uint8_t bytes[32];
    struct hr_le_writer out = hr_le_writer_of(bytes, sizeof(bytes));
    hr_le_write_u64(&out, rule->capacity);
    hr_le_write_u64(&out, rule->rate);
    hr_le_write_u64(&out, rule->period_ns);
    hr_le_write_u32(&out, rule->zone == NULL ? 0 : rule->zone->id);
    hr_le_write_u8(&out, (uint8_t)rule->algorithm);
    hr_le_write_u8(&out, (uint8_t)rule->unit);
    return hr_plain_hash(bytes, out.used, 0);
}
