#include "limiter/hot/outstanding.h"

#include "base/assert.h"
#include "base/defect.h"
#include "base/inline.h"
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

static bool has_digest(const struct hr_limiter *limiter, uint16_t version, uint64_t digest)
{
    uint32_t limit = limiter->versions.versions[version].limit;
    return version != 0 && hr_limiter_may_be_hot(limiter, limit) && hr_limiter_hot_digest(limiter, limit) == digest;
}

struct hr_outstanding *hr_outstanding_open(struct hr_limiter *limiter, struct hr_counter counter, uint64_t digest)
{
    uint16_t version = hr_versions_named(&limiter->versions, counter.name);
    if (!has_digest(limiter, version, digest)) {
        return NULL;
    }
    struct hr_outstanding_pool *pool = limiter->outstanding;
    uint32_t slot = hr_id_index_find(&pool->index, counter.id);
    struct hr_outstanding *record = slot != HR_SLOT_NONE ? &pool->all[slot] : add_record(pool, counter, version);
    if (record == NULL || record->version != version || record->is_outdated) {
        return NULL;
    }
    record->digest = digest;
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
            record->is_outdated = record->is_outdated || !has_digest(limiter, record->version, record->digest);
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

HR_APART bool hr_outstanding_delays_check(struct hr_limiter *limiter, const struct hr_resolved *resolved,
                                          const struct hr_request *request)
{
    hr_assert(hr_limiter_has_outstanding(limiter));
    bool delays = false;
    for (uint32_t i = 0; i < resolved->count; i++) {
        const struct hr_touched *touched = &resolved->at[i];
        bool may_yet_fit = !touched->fits && touched->cost <= touched->version->rule.capacity;
        bool is_delayed = (touched->terms.options & HR_TERM_QUEUED) != 0; /* returned units would let calls bunch up */
        struct hr_outstanding *record =
            may_yet_fit || is_delayed || touched->is_crowded || asks_for_level(request, touched)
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
static bool depends_on(const struct hr_outstanding *record, const struct hr_touched *touched, enum hr_adjust_kind kind,
                       struct hr_context *context)
{
    if (kind == HR_ADJUST_RESET) {
        return record->holders > 0;
    }
    const struct hr_rule *rule = &touched->version->rule;
    hr_context_select(context, touched->version);
    if (kind == HR_ADJUST_CHARGE) {
        return record->units > 0 && !hr_state_fits(touched->state, rule, touched->cost, context);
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
        if (record != NULL && depends_on(record, &resolved->at[i], kind, context)) {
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
