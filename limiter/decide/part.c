#include "limiter/decide/part.h"

#include "base/assert.h"
#include "limiter/decide/check.h"
#include "limiter/decide/loan.h"
#include "limiter/decide/model.h"
#include "limiter/decide/resolve.h"
#include "limiter/decide/wait.h"
#include "limiter/memory/previous.h"

static struct hr_touch touch_of(const struct hr_limiter *limiter, uint32_t limit, struct hr_id128 counter)
{
    const struct hr_version *version = hr_limiter_version(limiter, limit);
    return (struct hr_touch){.limit = &limiter->set->limits[limit], .counter = counter, .name = version->limit_id.lo};
}

void hr_part_list(const struct hr_resolved *resolved, struct hr_touches *ret_touches)
{
    bool is_required = resolved->rule != NULL && resolved->rule->action == HR_ACCESS_REQUIRE_LIMIT;
    ret_touches->count = resolved->count;
    ret_touches->required_by = is_required ? resolved->rule->name : HR_SPAN("");
    for (uint32_t i = 0; i < resolved->count; i++) {
        const struct hr_touched *touched = &resolved->at[i];
        ret_touches->at[i] =
            (struct hr_touch){touched->limit, touched->id, touched->version->limit_id.lo, touched->terms};
    }
}

enum hr_err hr_limiter_touches(struct hr_limiter *limiter, const struct hr_request *request,
                               struct hr_touches *ret_touches)
{
    struct hr_resolved resolved;
    enum hr_err err = hr_resolve(limiter, &resolved, request);
    if (err == HR_OK) {
        hr_part_list(&resolved, ret_touches);
    }
    return err;
}

bool hr_limiter_touches_prepared(const struct hr_limiter *limiter, const struct hr_prepared *prepared,
                                 struct hr_touches *ret_touches)
{
    if (!hr_resolve_is_current(limiter, prepared)) {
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
    hr_assert(hr_resolve_is_current(limiter, prepared));
    hr_assert(number < prepared->count);
    const struct hr_touch touch = touch_of(limiter, prepared->limits[number], prepared->ids[number]);
    return hr_touch_counter(&touch);
}

void hr_limiter_prepare_counters(const struct hr_limiter *limiter, struct hr_counters counters,
                                 struct hr_prepared *ret_prepared)
{
    hr_assert(counters.count <= HR_PREPARED_TOUCHED_MAX);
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

/* --- charging --- */

/* An admission after an undo is usually the same request tried again, so it is not counted twice. A trial is counted
 * when it is kept. */
static void tally_taken(struct hr_tally *tally, bool is_trial)
{
    bool is_repeat = !is_trial && tally->returned > 0;
    tally->returned -= is_repeat;
    tally->admitted -= is_repeat || is_trial;
}

enum hr_err hr_part_take(struct hr_limiter *limiter, struct hr_resolved *resolved, const struct hr_request *request,
                         struct hr_decision *ret_decision, struct hr_taken *ret_taken, uint32_t *ret_taken_count)
{
    enum hr_err err = hr_check_general(limiter, resolved, request, ret_decision);
    bool is_charged = err == HR_OK && ret_decision->allowed && !request->peek;
    *ret_taken_count = 0;
    for (uint32_t i = 0; is_charged && i < resolved->count; i++) {
        const struct hr_touched *touched = &resolved->at[i];
        if (!touched->is_charged) { /* a shadow counter that does not fit or has no memory, or a cost of 0 */
            if (touched->logged != 0) {
                ret_taken[(*ret_taken_count)++] =
                    (struct hr_taken){.counter = touched->id,
                                      .logged = touched->logged,
                                      .version = hr_limiter_version_number(limiter, touched->version)};
            }
            continue;
        }
        struct hr_taken *taken = &ret_taken[(*ret_taken_count)++];
        *taken = (struct hr_taken){.counter = touched->id,
                                   .lease = ret_decision->rows[i].lease,
                                   .cost = touched->cost,
                                   .logged = touched->logged,
                                   .version = hr_limiter_version_number(limiter, touched->version),
                                   .slowed_from = touched->slowed_from,
                                   .counts_denied = touched->limit->count_denied,
                                   .is_trial = request->is_trial,
                                   .options = touched->terms.options,
                                   .took_gap = touched->needs_gap};
        hr_model_mark(limiter, touched, taken);
        if (taken->counts_denied && taken->slowed_from != 0 &&
            hr_algorithm_is_bucket(touched->version->rule.algorithm)) {
            const struct hr_rule *kept = &limiter->versions.versions[taken->slowed_from].rule;
            struct hr_gcra gcra = hr_table_find(&limiter->table, touched->id)->state.gcra;
            hr_gcra_adopt(&gcra, &touched->version->rule, kept, limiter->now.steady);
            ret_decision->rows[i].denied_reset_ms = hr_gcra_reset_ms(&gcra, kept, limiter->now.steady);
        }
        tally_taken(&hr_limiter_base(limiter, touched->version)->tally, request->is_trial);
    }
    return err;
}

enum hr_err hr_limiter_take_part(struct hr_limiter *limiter, const struct hr_request *request, struct hr_counters part,
                                 struct hr_now now, struct hr_decision *ret_decision, struct hr_taken *ret_taken,
                                 uint32_t *ret_taken_count)
{
    struct hr_resolved resolved;
    *ret_taken_count = 0;
    enum hr_err err = hr_resolve_part(limiter, &resolved, part);
    if (err != HR_OK) {
        return err;
    }
    hr_limiter_advance(limiter, now);
    return hr_part_take(limiter, &resolved, request, ret_decision, ret_taken, ret_taken_count);
}

/* --- keeping and undoing --- */

void hr_limiter_keep(struct hr_limiter *limiter, const struct hr_taken *taken)
{
    if (taken->is_trial) {
        uint16_t newest = hr_versions_newest(&limiter->versions, taken->version);
        limiter->versions.versions[newest].tally.admitted += newest != 0;
    }
}

/* The variant that a bucket returns to when the request that slowed it is denied after all. NULL: the limit has
 * changed, or a later request has been charged at the slower rate. */
static struct hr_version *version_before(struct hr_limiter *limiter, const struct hr_cell *cell,
                                         const struct hr_taken *taken)
{
    struct hr_version *before = &limiter->versions.versions[taken->slowed_from];
    const struct hr_version *version = hr_cell_version(limiter, cell);
    if (cell->version != taken->version || !before->in_use || before->is_retired ||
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
        hr_cell_switch(limiter, cell, before, context);
        hr_cell_note_change(limiter, cell, before);
    }
}

void hr_limiter_keep_denied(struct hr_limiter *limiter, const struct hr_taken *taken, struct hr_now now)
{
    hr_shadow_log_cancel(&limiter->shadow_log, taken->logged);
    struct hr_cell *cell = taken->slowed_from == 0 ? NULL : hr_table_find(&limiter->table, taken->counter);
    if (cell != NULL) {
        struct hr_context context = hr_limiter_context(limiter, hr_limiter_set_time(limiter, now));
        restore_rate(limiter, cell, version_before(limiter, cell, taken), &context);
    }
}

struct hr_u128 hr_limiter_give_back(struct hr_limiter *limiter, const struct hr_taken *taken, struct hr_now now)
{
    struct hr_context context = hr_limiter_context(limiter, hr_limiter_set_time(limiter, now));
    hr_shadow_log_cancel(&limiter->shadow_log, taken->logged);
    if (taken->cost == 0) {
        return (struct hr_u128){0};
    }
    struct hr_taken closed;
    taken = hr_previous_follow(limiter, taken, &closed);
    struct hr_cell *slowed = taken->slowed_from == 0 ? NULL : hr_cell_find(limiter, taken->counter, &context);
    struct hr_version *before = slowed == NULL ? NULL : version_before(limiter, slowed, taken);
    struct hr_u128 moved = hr_model_undo(limiter, taken, &context);
    restore_rate(limiter, slowed, before, &context);
    if (taken->took_gap) {
        hr_wait_undo_gap(limiter, taken);
    }
    if ((taken->options & HR_TERM_LENDS) != 0) {
        hr_loan_refund(limiter, taken->counter, taken->cost);
    }
    return moved;
}
