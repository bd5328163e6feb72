#include "limiter/decide/throttle.h"

#include "base/le.h"
#include "limiter/decide/check.h"
#include "limiter/decide/wait.h"
#include "limiter/memory/cell.h"

/* Nodes of protocol level 0 name a counter by its key alone, and so does any_period. Such a counter stays in use until
 * it is idle. */
static bool is_named_by_key(const struct hr_limiter *limiter, struct hr_id128 key_id, const struct hr_rule *rule)
{
    const struct hr_cell *cell = hr_table_find(&limiter->table, key_id);
    if (cell == NULL) {
        return false;
    }
    const struct hr_rule *found = &hr_cell_version(limiter, cell)->rule;
    return found->period_ns == rule->period_ns && found->starts == rule->starts &&
           hr_algorithm_is_same(found->algorithm, rule->algorithm);
}

struct hr_id128 hr_throttle_id(const struct hr_limiter *limiter, struct hr_id128 key_id, const struct hr_rule *rule)
{
    uint8_t text[1 + 16 + 8 + 1 + 1];
    struct hr_le_writer writer = hr_le_writer_of(text, sizeof(text));
    hr_le_write_u8(&writer, 0); /* no key contains NUL */
    hr_le_write_id(&writer, key_id);
    hr_le_write_u64(&writer, rule->period_ns);
    hr_le_write_u8(&writer, (uint8_t)hr_algorithm_canonical(rule->algorithm));
    if (rule->starts != HR_STARTS_CLOCK) { /* the other ids are stored, so they must not change */
        hr_le_write_u8(&writer, (uint8_t)rule->starts);
    }
    /* Placed in the key's partition as a lease is in its counter's. */
    return hr_lease_id_of(hr_keyed_hash(&limiter->inline_key, text, writer.used), key_id);
}

struct hr_id128 hr_limiter_inline_counter(const struct hr_limiter *limiter, struct hr_span key)
{
    return hr_keyed_hash(&limiter->inline_key, key.at, key.bytes);
}

static struct hr_id128 counter_of(const struct hr_limiter *limiter, struct hr_throttle_key key,
                                  const struct hr_rule *rule)
{
    struct hr_id128 key_id = hr_limiter_inline_counter(limiter, key.text), id = hr_throttle_id(limiter, key_id, rule);
    bool is_new = hr_table_find(&limiter->table, id) == NULL;
    return is_new && (key.any_period || is_named_by_key(limiter, key_id, rule)) ? key_id : id;
}

enum hr_err hr_throttle_resolve(struct hr_limiter *limiter, struct hr_resolved *resolved, const struct hr_limit *limit,
                                struct hr_throttle_key key)
{
    uint16_t number = hr_versions_throttle(&limiter->versions, limit, limiter->inline_key, limiter->sweep.pass);
    if (number == 0) {
        return HR_E_TOO_MANY;
    }
    struct hr_touched *touched = &resolved->at[0];
    touched->limit = limit;
    touched->version = &limiter->versions.versions[number];
    touched->terms = (struct hr_terms){0};
    touched->id = counter_of(limiter, key, &limit->rule);
    hr_version_set_options(touched->version, limit);
    resolved->rule = NULL;
    resolved->count = 1;
    return HR_OK;
}

enum hr_err hr_limiter_throttle_key(struct hr_limiter *limiter, const struct hr_limit *limit,
                                    struct hr_throttle_key key, const struct hr_request *request, struct hr_now now,
                                    struct hr_decision *ret_decision)
{
    struct hr_resolved resolved;
    hr_limiter_advance(limiter, now);
    enum hr_err err = hr_throttle_resolve(limiter, &resolved, limit, key);
    if (err == HR_OK && request->has_max_wait) {
        hr_wait_set_terms(&resolved, request);
    }
    return err != HR_OK ? err : hr_check_resolved(limiter, &resolved, request, ret_decision);
}
