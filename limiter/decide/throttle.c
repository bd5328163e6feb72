#include "limiter/decide/throttle.h"

#include "base/le.h"
#include "limiter/decide/counter.h"
#include "limiter/decide/fast_path.h"

/* Nodes of protocol level 0 name a counter by its key alone, and so does any_period. Such a counter stays in use until
 * it is idle. */
static bool is_named_by_key(const struct hr_limiter *limiter, struct hr_id128 key_id, const struct hr_rule *rule)
{
    const struct hr_cell *cell = hr_table_find(&limiter->table, key_id);
    if (cell == NULL) {
        return false;
    }
    const struct hr_rule *found = &limiter->versions.versions[cell->version].rule;
    return found->period_ns == rule->period_ns && hr_algorithm_is_same(found->algorithm, rule->algorithm);
}

struct hr_id128 hr_throttle_id(const struct hr_limiter *limiter, struct hr_id128 key_id, const struct hr_rule *rule)
{
    uint8_t text[1 + 16 + 8 + 1];
    struct hr_le_writer writer = hr_le_writer_of(text, sizeof(text));
    hr_le_write_u8(&writer, 0); /* no key contains NUL */
    hr_le_write_id(&writer, key_id);
    hr_le_write_u64(&writer, rule->period_ns);
    hr_le_write_u8(&writer, (uint8_t)(rule->algorithm == HR_GCRA ? HR_TOKEN_BUCKET : rule->algorithm));
    /* Placed in the key's partition as a lease is in its counter's. */
    return hr_lease_id_of(hr_keyed_hash(&limiter->inline_key, text, sizeof(text)), key_id);
}

struct hr_id128 hr_throttle_counter(const struct hr_limiter *limiter, struct hr_span key, const struct hr_rule *rule)
{
    struct hr_id128 key_id = hr_limiter_inline_counter(limiter, key), id = hr_throttle_id(limiter, key_id, rule);
    return hr_table_find(&limiter->table, id) == NULL && is_named_by_key(limiter, key_id, rule) ? key_id : id;
}

enum hr_err hr_throttle_touch(struct hr_limiter *limiter, const struct hr_limit *limit, struct hr_throttle_key key)
{
    enum hr_err err = hr_limiter_touch_key(limiter, limit, key.text);
    if (err == HR_OK && key.any_period && hr_table_find(&limiter->table, limiter->touched[0].id) == NULL) {
        limiter->touched[0].id = hr_limiter_inline_counter(limiter, key.text);
    }
    return err;
}

enum hr_err hr_limiter_throttle_key(struct hr_limiter *limiter, const struct hr_limit *limit,
                                    struct hr_throttle_key key, const struct hr_request *request, struct hr_now now,
                                    struct hr_decision *ret_decision)
{
    now = hr_limiter_set_time(limiter, now);
    enum hr_err err = hr_throttle_touch(limiter, limit, key);
    if (err != HR_OK || hr_fast_path_decide(limiter, request, now.steady, ret_decision)) {
        return err;
    }
    return hr_limiter_decide_touched(limiter, request, now, ret_decision);
}
