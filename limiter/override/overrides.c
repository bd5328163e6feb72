#include "limiter/override/overrides.h"

#include "limiter/decide/resolve.h"
#include "limiter/override/lookup.h"

void hr_limiter_use_overrides(struct hr_limiter *limiter, const struct hr_override_table *overrides)
{
    limiter->live.overrides = overrides;
    hr_resolver_forget(limiter->resolver);
}

uint64_t hr_override_limit_hash(const struct hr_limiter *limiter, struct hr_span name)
{
    return hr_versions_limit_id(&limiter->counter_secret, name).lo;
}

/* An override names its counter as a reset does. */
static enum hr_err resolve_key(struct hr_limiter *limiter, const struct hr_override_request *request,
                               struct hr_resolved *resolved)
{
    const struct hr_request reset = {.attributes = request->attributes,
                                     .attribute_count = request->attribute_count,
                                     .full_path = request->full_path,
                                     .written = request->written,
                                     .limits = &request->limit,
                                     .limit_count = 1,
                                     .purpose = HR_FOR_RESET};
    return hr_resolve(limiter, resolved, &reset);
}

static enum hr_err resolve_named(struct hr_limiter *limiter, const struct hr_override_request *request,
                                 struct hr_resolved *resolved)
{
    uint16_t number = hr_versions_named(&limiter->versions, hr_override_limit_hash(limiter, request->limit));
    if (number == 0) {
        (void)hr_resolve_refuse(limiter, "no limit is named ", request->limit, "");
        return HR_E_NOT_FOUND;
    }
    const struct hr_limit *limit = &limiter->set->limits[limiter->versions.versions[number].limit];
    if (limit->key_count == 0 && limit->shard_by.bytes == 0 && request->attribute_count > 0) {
        (void)hr_resolve_refuse(limiter, "limit ", limit->name,
                                " has no key, so an override holds for all customers; if you mean that, give no "
                                "attributes");
        return HR_E_INVALID;
    }
    return resolve_key(limiter, request, resolved);
}

enum hr_err hr_override_identify(struct hr_limiter *limiter, const struct hr_override_request *request,
                                 struct hr_id128 *ret_id)
{
    struct hr_resolved resolved;
    enum hr_err err = resolve_named(limiter, request, &resolved);
    if (err == HR_OK) {
        *ret_id = resolved.at[0].id;
    }
    return err;
}

/* Returns NULL, or the end of a sentence about the limit. */
static const char *refusal_of(const struct hr_limit *limit, uint64_t amount)
{
    if (hr_limit_is_strict(limit)) {
        return " is a strict cap, which takes no override: its amount is divided among the regions in advance. Use "
               "`cap: loose`, or a limit of its own for this customer";
    }
    if (hr_algorithm_has_twin(limit->rule.algorithm)) {
        return " is a retry budget, which has no amount to override";
    }
    if (limit->is_stretched) {
        return " has a rate with a fraction, so an amount would count per a longer period than the written one. Write "
               "30/m for 0.5/s";
    }
    return hr_algorithm_has_log(limit->rule.algorithm) && amount > HR_LOG_LIMIT_MAX
               ? " is a sliding log, whose amount is at most " HR_LITERAL(HR_LOG_LIMIT_MAX)
               : NULL;
}

enum hr_err hr_override_make(struct hr_limiter *limiter, const struct hr_override_request *request, struct hr_wall now,
                             struct hr_override_entry *ret_entry)
{
    struct hr_resolved resolved;
    enum hr_err err = resolve_named(limiter, request, &resolved);
    if (err != HR_OK) {
        return err;
    }
    const struct hr_touched *touched = &resolved.at[0];
    const char *refusal = refusal_of(touched->limit, request->amount);
    if (refusal != NULL) {
        return hr_resolve_refuse(limiter, "limit ", request->limit, refusal);
    }
    if (request->note.bytes > HR_OVERRIDE_NOTE_BYTES_MAX || !hr_attribute_value_is_valid(request->note)) {
        return hr_resolve_refuse(limiter, "note must be UTF-8 without NUL, of at most ",
                                 HR_SPAN(HR_LITERAL(HR_OVERRIDE_NOTE_BYTES_MAX)), " bytes");
    }
    *ret_entry = (struct hr_override_entry){
        .id = touched->id,
        .amount = request->amount,
        .ends_at = request->ttl_ns == 0 ? HR_OVERRIDE_FOREVER : hr_clamp_time(now.ns) + (int64_t)request->ttl_ns,
        .limit = touched->version->limit_id.lo,
        .shape = (uint32_t)touched->version->key_shape.lo,
        .note_bytes = (uint8_t)request->note.bytes,
    };
    if (request->note.bytes > 0) {
        memcpy(ret_entry->note, request->note.at, request->note.bytes);
    }
    return HR_OK;
}

const struct hr_override_entry *hr_override_of_request(struct hr_limiter *limiter, const struct hr_limit *limit,
                                                       const struct hr_request *request, struct hr_wall now)
{
    const struct hr_override_request key = {limit->name, request->attributes,
                                            .attribute_count = request->attribute_count,
                                            .full_path = request->full_path, .written = request->written};
    struct hr_resolved resolved;
    return limiter->live.overrides != NULL && resolve_key(limiter, &key, &resolved) == HR_OK
               ? hr_override_lookup(limiter, resolved.at[0].version, resolved.at[0].id, now)
               : NULL;
}

enum hr_override_state hr_override_state(const struct hr_limiter *limiter, const struct hr_override_entry *entry,
                                         struct hr_span *ret_limit)
{
    uint16_t number = hr_versions_named(&limiter->versions, entry->limit);
    const struct hr_version *version = &limiter->versions.versions[number];
    *ret_limit = number == 0 ? HR_SPAN("") : limiter->set->limits[version->limit].name;
    return number == 0 ? HR_OVERRIDE_NO_LIMIT : hr_override_state_under(limiter, version, entry);
}
