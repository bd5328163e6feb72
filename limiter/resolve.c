#include "limiter/resolve.h"

#include "base/hot.h"

HR_APART static enum hr_err match_afresh(struct hr_limiter *limiter, const struct hr_request *request)
{
    struct hr_match *match = &limiter->match;
    match->count = 0;
    enum hr_err err = limiter->set == NULL ? HR_OK : hr_limit_set_match(limiter->set, request, match);
    limiter->match_names = err == HR_OK && !match->needs_values ? request->names : 0;
    return err;
}

/* Which limits the request touches. Where that follows from its names alone, it holds for the next ones with the same
 * names as well. */
static inline enum hr_err match(struct hr_limiter *limiter, const struct hr_request *request)
{
    struct hr_match *match = &limiter->match;
    if (request->names != 0 && request->names == limiter->match_names) {
        match->attributes = request->attributes;
        return HR_OK;
    }
    return match_afresh(limiter, request);
}

/* A counter's identity: a keyed hash, under a key made of the limit's name, of its key's values, each behind its
 * length. */
static inline struct hr_id128 identity(struct hr_limiter *limiter, uint32_t limit, const struct hr_version *version)
{
    struct hr_key_text text = {.words = limiter->key_words};
    uint32_t key_count = limiter->set->limits[limit].key_count;
    for (uint32_t i = 0; i < key_count; i++) {
        hr_key_text_add(&text, *hr_match_key_value(limiter->set, &limiter->match, limit, i));
    }
    size_t bytes = hr_key_text_end(&text, limiter->key_words);
    return hr_keyed_hash(&version->name_key, limiter->key_words, bytes);
}

static inline struct hr_version *version_of(const struct hr_limiter *limiter, uint32_t limit)
{
    return &limiter->versions.versions[limiter->versions.of_limit[limit]];
}

void hr_resolve_limit(struct hr_limiter *limiter, struct hr_touched *touched, uint32_t limit)
{
    touched->limit = &limiter->set->limits[limit];
    touched->version = version_of(limiter, limit);
}

/* Asks for the memory that a counter stands in. */
static inline void fetch(const struct hr_limiter *limiter, const struct hr_version *version, struct hr_id128 id)
{
    if (hr_limiter_has_no_cell(version)) {
        hr_allocation_prefetch(&limiter->stakes, id);
    } else {
        hr_table_prefetch(&limiter->table, id);
    }
    if (version->is_loose) {
        hr_usage_prefetch_head(&limiter->usage, id);
    }
}

/* Which counters: their identities, with the memory they stand in on its way. */
static inline void identify(struct hr_limiter *limiter)
{
    uint32_t count = limiter->touched_count = limiter->match.count;
    for (uint32_t i = 0; i < count; i++) {
        struct hr_touched *touched = &limiter->touched[i];
        hr_resolve_limit(limiter, touched, limiter->match.limits[i]);
        touched->id = identity(limiter, limiter->match.limits[i], touched->version);
        fetch(limiter, touched->version, touched->id);
    }
}

enum hr_err hr_limiter_touch(struct hr_limiter *limiter, const struct hr_request *request)
{
    enum hr_err err = match(limiter, request);
    if (err == HR_OK) {
        identify(limiter);
    }
    return err;
}

void hr_limiter_prepare(struct hr_limiter *limiter, const struct hr_request *request, struct hr_prepared *ret_prepared)
{
    enum hr_err err = match(limiter, request);
    uint32_t count = limiter->match.count;
    ret_prepared->generation = limiter->versions.generation;
    ret_prepared->is_known = err == HR_OK && count <= HR_PREPARED_TOUCHED_MAX;
    ret_prepared->count = ret_prepared->is_known ? count : 0;
    for (uint32_t i = 0; i < ret_prepared->count; i++) {
        uint32_t limit = limiter->match.limits[i];
        ret_prepared->limits[i] = (uint16_t)limit;
        ret_prepared->ids[i] = identity(limiter, limit, version_of(limiter, limit));
    }
}

void hr_limiter_fetch(const struct hr_limiter *limiter, const struct hr_prepared *prepared)
{
    for (uint32_t i = 0; i < prepared->count; i++) {
        fetch(limiter, version_of(limiter, prepared->limits[i]), prepared->ids[i]);
    }
}

uint32_t hr_limiter_generation(const struct hr_limiter *limiter)
{
    return limiter->versions.generation;
}

void hr_limiter_prepare_reserves(const struct hr_limiter *limiter, const struct hr_prepared *prepared)
{
    for (uint32_t i = 0; limiter->usage.used > 0 && i < prepared->count; i++) {
        hr_usage_prefetch(&limiter->usage, prepared->ids[i]);
    }
    if (hr_reserve_pool_is_unused(&limiter->reserves) || !prepared->is_known) {
        return;
    }
    for (uint32_t i = 0; i < prepared->count; i++) {
        const struct hr_cell *cell = hr_table_find(&limiter->table, prepared->ids[i]);
        if (cell != NULL && cell->reserve != 0) {
            __builtin_prefetch(&limiter->reserves.reserves[cell->reserve], 1);
        }
    }
}

bool hr_resolve_is_current(const struct hr_limiter *limiter, const struct hr_prepared *prepared)
{
    return prepared->is_known && prepared->generation == limiter->versions.generation;
}

bool hr_resolve_prepared(struct hr_limiter *limiter, const struct hr_prepared *prepared)
{
    if (!hr_resolve_is_current(limiter, prepared)) {
        return false;
    }
    limiter->touched_count = prepared->count;
    for (uint32_t i = 0; i < prepared->count; i++) {
        hr_resolve_limit(limiter, &limiter->touched[i], prepared->limits[i]);
        limiter->touched[i].id = prepared->ids[i];
    }
    return true;
}

void hr_resolve_costs(struct hr_limiter *limiter, const struct hr_request *request)
{
    for (uint32_t i = 0; i < limiter->touched_count; i++) {
        limiter->touched[i].cost = request->cost;
    }
}

bool hr_limiter_is_yes_or_no(const struct hr_limiter *limiter, const struct hr_prepared *prepared)
{
    bool is = hr_resolve_is_current(limiter, prepared) && prepared->count > 0;
    for (uint32_t i = 0; is && i < prepared->count; i++) {
        const struct hr_version *version = version_of(limiter, prepared->limits[i]);
        is = version->path != HR_PATH_GENERAL && version->cap.number == 0;
    }
    return is;
}

bool hr_limiter_needs_owner(const struct hr_limiter *limiter, const struct hr_prepared *prepared)
{
    for (uint32_t i = 0; i < prepared->count && hr_resolve_is_current(limiter, prepared); i++) {
        const struct hr_limit *limit = &limiter->set->limits[prepared->limits[i]];
        if (version_of(limiter, prepared->limits[i])->cap.number != 0 && limit->mode == HR_ENFORCE &&
            limit->on_unavailable != HR_UNAVAILABLE_ALLOW) {
            return true;
        }
    }
    return false;
}
