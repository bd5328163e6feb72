#include "limiter/decide/part.h"

#include "base/u128.h"
#include "limiter/adjust/adjust.h"
#include "limiter/decide/counter.h"
#include "limiter/loose/slots.h"

static struct hr_touch touch_of(const struct hr_limiter *limiter, uint32_t limit, struct hr_id128 counter)
{
    const struct hr_version *version = &limiter->versions.versions[limiter->versions.of_limit[limit]];
    return (struct hr_touch){.limit = &limiter->set->limits[limit], .counter = counter, .name = version->limit_id.lo};
}

enum hr_err hr_limiter_touches(struct hr_limiter *limiter, const struct hr_request *request,
                               struct hr_touches *ret_touches)
{
    enum hr_err err = hr_limiter_touch(limiter, request);
    if (err != HR_OK) {
        return err;
    }
    ret_touches->count = limiter->touched_count;
    bool is_required = limiter->rule != NULL && limiter->rule->action == HR_ACCESS_REQUIRE_LIMIT;
    ret_touches->required_by = is_required ? limiter->rule->name : HR_SPAN("");
    for (uint32_t i = 0; i < limiter->touched_count; i++) {
        const struct hr_touched *touched = &limiter->touched[i];
        ret_touches->at[i] =
            (struct hr_touch){touched->limit, touched->id, touched->version->limit_id.lo, touched->terms};
    }
    return HR_OK;
}

bool hr_limiter_touches_prepared(const struct hr_limiter *limiter, const struct hr_prepared *prepared,
                                 struct hr_touches *ret_touches)
{
    if (!prepared->is_known || prepared->generation != limiter->versions.generation) {
        return false;
    }
    ret_touches->count = prepared->count;
    ret_touches->required_by = HR_SPAN("");
    for (uint32_t i = 0; i < prepared->count; i++) {
        ret_touches->at[i] = touch_of(limiter, prepared->limits[i], prepared->ids[i]);
    }
    return true;
}

struct hr_counter hr_limiter_prepared_counter(const struct hr_limiter *limiter, const struct hr_prepared *prepared,
                                              uint32_t number)
{
    const struct hr_touch touch = touch_of(limiter, prepared->limits[number], prepared->ids[number]);
    return hr_touch_counter(&touch);
}

void hr_limiter_prepare_counters(const struct hr_limiter *limiter, struct hr_counters counters,
                                 struct hr_prepared *ret_prepared)
{
    ret_prepared->generation = limiter->versions.generation;
    ret_prepared->is_known = true;
    ret_prepared->needs_owner = false;
    for (uint32_t i = 0; i < counters.count; i++) {
        uint16_t number = hr_versions_named(&limiter->versions, counters.at[i].name);
        ret_prepared->is_known &= number != 0;
        ret_prepared->limits[i] = (uint16_t)limiter->versions.versions[number].limit;
        ret_prepared->ids[i] = counters.at[i].id;
    }
    ret_prepared->count = ret_prepared->is_known ? counters.count : 0;
}

struct hr_id128 hr_limiter_inline_counter(const struct hr_limiter *limiter, struct hr_span key)
{
    return hr_keyed_hash(&limiter->inline_key, key.at, key.bytes);
}

/* --- undo records --- */

/* The mark of a share is the time, to deduct later refill from an undo. The mark of an escrow is its window. */
static void note_allocation(const struct hr_touched *touched, struct hr_now now, struct hr_taken *taken)
{
    bool is_share = touched->version->cap.kind == HR_ALLOCATION_SHARE;
    taken->number = touched->version->cap.number;
    taken->mark = is_share ? now.steady : touched->allocation->escrow.label;
}

static void note_taken(struct hr_limiter *limiter, const struct hr_touched *touched, const struct hr_row *row,
                       struct hr_taken *taken)
{
    hr_ns now = limiter->steady;
    *taken = (struct hr_taken){.counter = touched->id,
                               .cost = touched->cost,
                               .counts_denied = touched->limit->count_denied,
                               .version = hr_limiter_version_number(limiter, touched->version)};
    if (hr_limiter_has_no_cell(touched->version)) {
        note_allocation(touched, (struct hr_now){.steady = now}, taken);
        return;
    }
    const struct hr_algorithm_ops *ops = hr_algorithm(touched->version->rule.algorithm);
    taken->mark = now;
    taken->slowed_from = touched->slowed_from;
    if (row->has_lease) {
        taken->lease = row->lease;
    }
    const struct hr_cell *cell = hr_table_find(&limiter->table, touched->id); /* a strike may have moved it */
    if (ops->mark != NULL && cell != NULL) {
        ops->mark(&cell->state, &touched->version->rule, taken);
    }
}

/* Records what the decision charged. A shadow counter without memory was not charged. */
static uint32_t note_all_taken(struct hr_limiter *limiter, const struct hr_request *request,
                               const struct hr_decision *decision, struct hr_taken *ret_taken)
{
    uint32_t count = 0;
    bool is_charged = decision->allowed && !request->peek;
    for (uint32_t i = 0; is_charged && i < limiter->touched_count; i++) {
        const struct hr_touched *touched = &limiter->touched[i];
        if (touched->is_charged) {
            note_taken(limiter, touched, &decision->rows[i], &ret_taken[count++]);
        }
    }
    return count;
}

/* An admission after an undo is usually the same request tried again, so it is not counted twice. A trial is counted
 * when it is kept. */
static void tally_taken(struct hr_limiter *limiter, bool is_trial, struct hr_taken *taken, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        struct hr_tally *tally = &hr_limiter_base(limiter, &limiter->versions.versions[taken[i].version])->tally;
        bool is_repeat = !is_trial && tally->returned > 0;
        tally->returned -= is_repeat;
        tally->admitted -= is_repeat || is_trial;
        taken[i].is_trial = is_trial;
    }
}

static enum hr_err take_touched(struct hr_limiter *limiter, const struct hr_request *request, struct hr_now now,
                                struct hr_decision *ret_decision, struct hr_taken *ret_taken, uint32_t *ret_taken_count)
{
    enum hr_err err = hr_limiter_decide_touched(limiter, request, now, ret_decision);
    *ret_taken_count = err == HR_OK ? note_all_taken(limiter, request, ret_decision, ret_taken) : 0;
    tally_taken(limiter, request->is_trial, ret_taken, *ret_taken_count);
    return err;
}

enum hr_err hr_limiter_take_part(struct hr_limiter *limiter, const struct hr_request *request, struct hr_counters part,
                                 struct hr_now now, struct hr_decision *ret_decision, struct hr_taken *ret_taken,
                                 uint32_t *ret_taken_count)
{
    *ret_taken_count = 0;
    enum hr_err err = hr_limiter_touch_part(limiter, part);
    return err != HR_OK ? err : take_touched(limiter, request, now, ret_decision, ret_taken, ret_taken_count);
}

enum hr_err hr_limiter_take_part_again(struct hr_limiter *limiter, const struct hr_request *request, struct hr_now now,
                                       struct hr_decision *ret_decision, struct hr_taken *ret_taken,
                                       uint32_t *ret_taken_count)
{
    return take_touched(limiter, request, now, ret_decision, ret_taken, ret_taken_count);
}

enum hr_err hr_limiter_refund_part(struct hr_limiter *limiter, const struct hr_request *request,
                                   struct hr_counters part, struct hr_now now)
{
    return hr_limiter_adjust_part(limiter, request, (struct hr_adjustment){.kind = HR_ADJUST_REFUND}, part, now);
}

/* --- undo --- */

/* At worst, all refill since the charge would have overflowed without it. Only the rest is returned. */
static void give_share(struct hr_share *share, const struct hr_share_scale *scale, const struct hr_taken *taken,
                       hr_ns now)
{
    hr_share_advance(share, scale, now);
    struct hr_u128 minted = hr_u128_mul((uint64_t)share->size.refill, (uint64_t)(now - taken->mark));
    uint64_t units = hr_u128_saturate(hr_u128_div_ceil(minted, scale->period_ns), INT64_MAX);
    uint64_t taken_units = taken->cost << scale->shift;
    if (units < taken_units) {
        hr_share_add(share, (int64_t)(taken_units - units));
    }
}

static void give_allocation(struct hr_limiter *limiter, const struct hr_taken *taken)
{
    struct hr_allocation *allocation = hr_allocation_find(&limiter->allocations, taken->counter, taken->number);
    const struct hr_version *version = &limiter->versions.versions[taken->version];
    if (allocation == NULL || version->cap.number != taken->number) {
        return;
    }
    if (allocation->kind == HR_ALLOCATION_SHARE) {
        give_share(&allocation->share, &version->cap.scale, taken, limiter->steady);
    } else if (allocation->escrow.label == taken->mark) {
        hr_escrow_give_back(&allocation->escrow, taken->cost);
    }
}

void hr_limiter_keep(struct hr_limiter *limiter, const struct hr_taken *taken)
{
    if (taken->is_trial) {
        uint16_t newest = hr_versions_newest(&limiter->versions, taken->version);
        limiter->versions.versions[newest].tally.admitted += newest != 0;
    }
}

/* Only a bucket's state depends on which variant of its limit it is under. */
static bool can_undo(const struct hr_limiter *limiter, const struct hr_version *version, const struct hr_taken *taken)
{
    const struct hr_version *then = &limiter->versions.versions[taken->version];
    return version == then || (then->in_use && !then->is_retired && hr_limiter_is_of_limit(limiter, version, then) &&
                               !hr_algorithm_is_bucket(version->rule.algorithm));
}

/* The variant that a bucket returns to when the request that slowed it is denied after all. NULL: it was not slowed, or
 * a later request has been charged at the slower rate. */
static struct hr_version *version_before(struct hr_limiter *limiter, const struct hr_cell *cell,
                                         const struct hr_taken *taken)
{
    struct hr_version *before = &limiter->versions.versions[taken->slowed_from];
    const struct hr_version *version = &limiter->versions.versions[cell->version];
    if (taken->slowed_from == 0 || cell->version != taken->version || !before->in_use || before->is_retired ||
        !hr_limiter_is_of_limit(limiter, before, version)) {
        return NULL;
    }
    struct hr_u128 after = hr_u128_add(taken->before, hr_u128_mul(taken->cost, version->rule.period_ns));
    return hr_u128_le(cell->state.gcra.arrival, after) ? before : NULL;
}

static void restore_rate(struct hr_limiter *limiter, struct hr_cell *cell, struct hr_version *before,
                         struct hr_context *context)
{
    if (before != NULL) {
        hr_counter_switch(limiter, cell, before, context);
        hr_limiter_note_change(limiter, cell, before);
    }
}

void hr_limiter_keep_denied(struct hr_limiter *limiter, const struct hr_taken *taken, struct hr_now now)
{
    struct hr_cell *cell = taken->slowed_from == 0 ? NULL : hr_table_find(&limiter->table, taken->counter);
    if (cell != NULL) {
        struct hr_context context = hr_limiter_context(limiter, hr_limiter_set_time(limiter, now));
        restore_rate(limiter, cell, version_before(limiter, cell, taken), &context);
    }
}

struct hr_u128 hr_limiter_give_back(struct hr_limiter *limiter, const struct hr_taken *taken, struct hr_now now)
{
    struct hr_u128 moved = {0};
    if (taken->number != 0) {
        (void)hr_limiter_set_time(limiter, now);
        give_allocation(limiter, taken);
        return moved;
    }
    struct hr_context context = hr_limiter_context(limiter, hr_limiter_set_time(limiter, now));
    struct hr_cell *cell = hr_table_find(&limiter->table, taken->counter);
    if (cell == NULL) {
        return moved; /* the counter had refilled, and was swept */
    }
    struct hr_version *version = hr_limiter_bring_up_to_date(limiter, cell, &context);
    if (can_undo(limiter, version, taken)) {
        struct hr_version *before = version_before(limiter, cell, taken);
        hr_limiter_base(limiter, version)->tally.returned += !taken->is_trial;
        if (hr_algorithm_is_bucket(version->rule.algorithm)) {
            moved = hr_bucket_owed(&version->rule, taken, limiter->steady);
        }
        if (hr_algorithm(version->rule.algorithm)->undo(&cell->state, &version->rule, taken, &context)) {
            hr_usage_note_undo(cell, version, taken->cost, &context);
            hr_slots_note_change(limiter, cell, &context);
            hr_limiter_note_change(limiter, cell, version);
        }
        restore_rate(limiter, cell, before, &context);
    }
    return moved;
}
