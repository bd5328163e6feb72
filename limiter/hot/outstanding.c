#include "limiter/hot/outstanding.h"

#include "base/assert.h"
#include "base/defect.h"
#include "base/inline.h"
#include "base/minmax.h"
#include "limiter/limiter_state.h"
#include "limiter/resolved.h"

/* --- records --- */

void hr_outstanding_pool_init(struct hr_outstanding_pool *pool, uint32_t count_max, struct hr_bump *bump)
{
    *pool = (struct hr_outstanding_pool){.count_max = count_max, .first_free = HR_SLOT_NONE};
    pool->all = hr_bump_take(bump, count_max, sizeof(*pool->all), 64);
    hr_id_index_init(&pool->index, count_max, bump);
}

bool hr_limiter_has_outstanding(const struct hr_limiter *limiter)
{
    return limiter->outstanding != NULL && limiter->outstanding->count > 0;
}

void hr_limiter_attach_outstanding(struct hr_limiter *limiter, struct hr_outstanding_pool *pool)
{
    limiter->outstanding = pool;
}

struct hr_outstanding *hr_outstanding_find(const struct hr_outstanding_pool *pool, struct hr_id128 counter)
{
    uint32_t slot = pool->count == 0 ? HR_SLOT_NONE : hr_id_index_find(&pool->index, counter);
    return slot == HR_SLOT_NONE ? NULL : &pool->all[slot];
}

static struct hr_outstanding *add_record(struct hr_outstanding_pool *pool, struct hr_counter counter, uint16_t version)
{
    if (pool->count == pool->count_max) {
        return NULL;
    }
    uint32_t slot = pool->first_free != HR_SLOT_NONE ? pool->first_free : pool->fresh++;
    pool->first_free = slot == pool->first_free ? pool->all[slot].next_free : HR_SLOT_NONE;
    pool->all[slot] = (struct hr_outstanding){.counter = counter, .version = version};
    hr_id_index_insert(&pool->index, counter.id, slot);
    pool->count++;
    return &pool->all[slot];
}

/* NULL: the limit cannot be hot, or has other numbers under these terms. */
static const struct hr_rule *find_rule(const struct hr_limiter *limiter, uint16_t version, const struct hr_terms *terms,
                                       uint64_t digest)
{
    uint32_t index = limiter->versions.versions[version].limit;
    if (version == 0 || !hr_limiter_may_be_hot(limiter, index)) {
        return NULL;
    }
    const struct hr_limit *limit = &limiter->set->limits[index];
    bool has_rule = terms->override <= limit->override_count && !hr_terms_deny_all(terms, limit);
    return has_rule && hr_hot_digest(hr_terms_rule(terms, limit)) == digest ? hr_terms_rule(terms, limit) : NULL;
}

struct hr_outstanding *hr_outstanding_open(struct hr_limiter *limiter, struct hr_counter counter, uint64_t digest)
{
    uint16_t version = hr_versions_named(&limiter->versions, counter.name);
    const struct hr_rule *rule = find_rule(limiter, version, &counter.terms, digest);
    if (rule == NULL) {
        return NULL;
    }
    struct hr_outstanding_pool *pool = limiter->outstanding;
    uint32_t slot = hr_id_index_find(&pool->index, counter.id);
    struct hr_outstanding *record = slot != HR_SLOT_NONE ? &pool->all[slot] : add_record(pool, counter, version);
    if (record == NULL || record->version != version || record->is_outdated ||
        !hr_hot_terms_cover(hr_hot_terms_of(&record->counter.terms), &counter.terms)) {
        return NULL;
    }
    record->digest = digest;
    record->capacity = rule->capacity;
    record->references++;
    return record;
}

void hr_outstanding_close(struct hr_limiter *limiter, struct hr_outstanding *record)
{
    struct hr_outstanding_pool *pool = limiter->outstanding;
    hr_assert(record->references > 0);
    hr_assert(hr_outstanding_find(pool, record->counter.id) == record);
    if (--record->references > 0) {
        return;
    }
    struct hr_cell *cell = hr_table_find(&limiter->table, record->counter.id);
    if (cell != NULL) {
        cell->flags &= (uint16_t)~HR_CELL_OUTSTANDING;
    }
    hr_id_index_erase(&pool->index, record->counter.id);
    record->next_free = pool->first_free;
    pool->first_free = (uint32_t)(record - pool->all);
    pool->count--;
}

void hr_outstanding_recall(struct hr_outstanding_pool *pool, struct hr_outstanding *record)
{
    hr_assert(record->deniers <= record->holders);
    if (record->holders > 0 && !record->is_recalled) {
        record->is_recalled = pool->has_new_recall = true;
    }
}

bool hr_outstanding_is_exhausted_bucket(const struct hr_limiter *limiter, struct hr_id128 counter)
{
    hr_assert(limiter->outstanding != NULL);
    const struct hr_outstanding *record = hr_outstanding_find(limiter->outstanding, counter);
    return record != NULL && record->deniers > 0 && record->version != 0 &&
           hr_algorithm_is_bucket(limiter->versions.versions[record->version].rule.algorithm);
}

void hr_outstanding_reload(struct hr_limiter *limiter)
{
    struct hr_outstanding_pool *pool = limiter->outstanding;
    for (struct hr_outstanding *record = pool->all; record < pool->all + pool->fresh; record++) {
        if (record->references > 0 && record->version != 0) {
            record->version = hr_versions_newest(&limiter->versions, record->version);
            record->is_outdated = record->is_outdated ||
                                  find_rule(limiter, record->version, &record->counter.terms, record->digest) == NULL;
        }
        if (record->is_outdated) {
            hr_outstanding_recall(pool, record);
        }
    }
}

void hr_outstanding_follow(struct hr_limiter *limiter, struct hr_id128 from, struct hr_cell *cell)
{
    struct hr_outstanding_pool *pool = limiter->outstanding;
    struct hr_outstanding *record = hr_outstanding_find(pool, from);
    if (record == NULL || record->version == 0 || hr_outstanding_find(pool, cell->id) != NULL) {
        return;
    }
    hr_id_index_erase(&pool->index, from);
    hr_id_index_insert(&pool->index, cell->id, (uint32_t)(record - pool->all));
    record->counter.id = cell->id;
    record->version = cell->version;
    record->is_outdated = true;
    cell->flags |= HR_CELL_OUTSTANDING;
}

void hr_outstanding_renumber(struct hr_limiter *limiter, const struct hr_cell *cell, int64_t from)
{
    const struct hr_quota *quota = &cell->state.quota;
    struct hr_outstanding *record =
        (cell->flags & HR_CELL_OUTSTANDING) != 0 ? hr_outstanding_find(limiter->outstanding, cell->id) : NULL;
    if (record != NULL && record->counted_in == from && quota->period != from && quota->used > 0) {
        record->counted_in = quota->period;
        record->is_outdated = true;
        hr_outstanding_recall(limiter->outstanding, record);
    }
}

void hr_outstanding_void(struct hr_limiter *limiter, const struct hr_cell *cell)
{
    if ((cell->flags & HR_CELL_OUTSTANDING) == 0) {
        return;
    }
    struct hr_outstanding *record = hr_outstanding_find(limiter->outstanding, cell->id);
    if (record != NULL) {
        record->version = 0;
        hr_outstanding_recall(limiter->outstanding, record);
    }
}

/* The record of an open counter, if units were granted from its cell. */
static const struct hr_outstanding *record_of(const struct hr_limiter *limiter, const struct hr_touched *touched)
{
    bool has = touched->cell != NULL && (touched->cell->flags & HR_CELL_OUTSTANDING) != 0;
    return has ? hr_outstanding_find(limiter->outstanding, touched->id) : NULL;
}

uint64_t hr_outstanding_in_quota(const struct hr_limiter *limiter, const struct hr_touched *touched)
{
    const struct hr_outstanding *record =
        hr_algorithm_has_calendar(touched->version->rule.algorithm) ? record_of(limiter, touched) : NULL;
    bool is_counted = record != NULL && record->counted_in == touched->state->quota.period;
    return is_counted ? hr_min(record->units, touched->state->quota.used) : 0;
}

/* --- refill --- */

HR_APART void hr_outstanding_hold_refill(const struct hr_limiter *limiter, struct hr_cell *cell, hr_ns now)
{
    hr_assert((cell->flags & HR_CELL_OUTSTANDING) != 0);
    hr_assert(!limiter->versions.versions[cell->version].is_retired);
    const struct hr_rule *rule = &limiter->versions.versions[cell->version].rule;
    if (!hr_algorithm_is_bucket(rule->algorithm) || hr_defect(BLOCK_REFILLS)) {
        return;
    }
    const struct hr_outstanding *record = hr_outstanding_find(limiter->outstanding, cell->id);
    if (record == NULL || record->version == 0) {
        return;
    }
    struct hr_u128 least =
        hr_u128_add(hr_u128_mul((uint64_t)now, rule->rate), hr_u128_mul(record->units, rule->period_ns));
    if (hr_u128_le(cell->state.gcra.arrival, least)) {
        cell->state.gcra.arrival = least;
    }
}

/* --- requests that need a recall --- */

/* A peek or a cost of 0 is sent for its numbers, which must therefore be exact. A trial only precedes a check. */
static bool asks_for_level(const struct hr_request *request, const struct hr_touched *touched)
{
    return !request->brief && ((request->peek && !request->is_trial) || touched->cost == 0);
}

/* True if a cost under a larger tier or amount leaves no room for the blocks under theirs. */
static bool displaces_blocks(const struct hr_limiter *limiter, const struct hr_touched *touched,
                             struct hr_context *context)
{
    const struct hr_rule *rule = &touched->version->rule;
    const struct hr_outstanding *record = hr_algorithm_is_bucket(rule->algorithm) ? NULL : record_of(limiter, touched);
    if (record == NULL || rule->capacity <= record->capacity) {
        return false;
    }
    hr_context_select(context, touched->version);
    return hr_state_spent(touched->state, rule, context) + touched->cost > record->capacity;
}

HR_APART bool hr_outstanding_delays_check(struct hr_limiter *limiter, const struct hr_resolved *resolved,
                                          const struct hr_request *request, struct hr_context *context)
{
    hr_assert(hr_limiter_has_outstanding(limiter));
    bool delays = false;
    for (uint32_t i = 0; i < resolved->count; i++) {
        const struct hr_touched *touched = &resolved->at[i];
        bool may_yet_fit = !touched->fits && touched->cost <= touched->version->rule.capacity;
        bool is_delayed = (touched->terms.options & HR_TERM_QUEUED) != 0; /* returned units would let calls bunch up */
        struct hr_outstanding *record = may_yet_fit || is_delayed || touched->is_crowded ||
                                                asks_for_level(request, touched) ||
                                                displaces_blocks(limiter, touched, context)
                                            ? hr_outstanding_find(limiter->outstanding, touched->id)
                                            : NULL;
        if (record != NULL && record->units > 0 && !hr_defect(RECALL_SKIPPED)) {
            hr_outstanding_recall(limiter->outstanding, record);
            delays = true;
        }
    }
    return delays;
}

/* A refund must not give back units that are still to be spent. For a bucket, the held-back refill ensures that. */
static bool depends_on(const struct hr_limiter *limiter, const struct hr_outstanding *record,
                       const struct hr_touched *touched, enum hr_adjust_kind kind, struct hr_context *context)
{
    if (kind == HR_ADJUST_RESET) {
        return record->holders > 0;
    }
    const struct hr_rule *rule = &touched->version->rule;
    hr_context_select(context, touched->version);
    if (kind == HR_ADJUST_CHARGE) {
        return record->units > 0 && (!hr_state_fits(touched->state, rule, touched->cost, context) ||
                                     displaces_blocks(limiter, touched, context));
    }
    return record->deniers > 0 || (record->units > 0 && !hr_algorithm_is_bucket(rule->algorithm) &&
                                   hr_state_spent(touched->state, rule, context) < record->units + touched->cost);
}

HR_APART bool hr_outstanding_delays_adjustment(struct hr_limiter *limiter, const struct hr_resolved *resolved,
                                               enum hr_adjust_kind kind, struct hr_context *context)
{
    hr_assert(hr_limiter_has_outstanding(limiter));
    bool delays = false;
    for (uint32_t i = 0; i < resolved->count; i++) {
        struct hr_outstanding *record = hr_outstanding_find(limiter->outstanding, resolved->at[i].id);
        if (record != NULL && depends_on(limiter, record, &resolved->at[i], kind, context)) {
            hr_outstanding_recall(limiter->outstanding, record);
            delays = true;
        }
    }
    for (uint32_t i = 0; kind == HR_ADJUST_RESET && !delays && i < resolved->count; i++) {
        struct hr_outstanding *record = hr_outstanding_find(limiter->outstanding, resolved->at[i].id);
        if (record != NULL) { /* an overdue return must not reduce what is spent after the reset */
            record->version = 0;
        }
    }
    return delays;
}
