/* Moves units between a hot counter and its record of outstanding units (outstanding.h). */
#include "limiter/hot/grant.h"

#include "base/assert.h"
#include "limiter/decide/counter.h"
#include "limiter/decide/model.h"
#include "limiter/decide/resolve.h"
#include "limiter/decide/wait.h"

/* Opens the counter, without moving its anchor day. NULL: it is dormant or has just been closed, or the record is void,
 * or becomes void because its cell was evicted. */
static struct hr_touched *open_counter(struct hr_limiter *limiter, struct hr_resolved *resolved,
                                       struct hr_outstanding *record, struct hr_context *context)
{
    const struct hr_request request = {.purpose = HR_FOR_CHARGE};
    struct hr_touched *touched = &resolved->at[0];
    struct hr_counter counter = record->counter;
    counter.terms.anchor_day = 0;
    if (record->version == 0 || limiter->versions.versions[record->version].is_dormant ||
        hr_resolve_part(limiter, resolved, (struct hr_counters){&counter, 1}) != HR_OK ||
        hr_counter_open_all(limiter, resolved, &request, context) != HR_OK ||
        !hr_id128_equal(record->counter.id, counter.id)) {
        return NULL;
    }
    if (record->units > 0 && (touched->cell == NULL || (touched->cell->flags & HR_CELL_OUTSTANDING) == 0)) {
        record->version = 0;
        return NULL;
    }
    hr_context_select(context, touched->version);
    return touched;
}

static hr_ns window_left_ns(const struct hr_touched *touched, const struct hr_context *context)
{
    const struct hr_rule *rule = &touched->version->rule;
    if (hr_algorithm_is_bucket(rule->algorithm)) {
        return INT64_MAX;
    }
    if (hr_algorithm_has_calendar(rule->algorithm)) { /* the milliseconds are rounded up */
        int64_t left_ms = hr_algorithm(rule->algorithm)->reset_ms(touched->state, rule, context) - 1;
        return left_ms < INT64_MAX / HR_NS_PER_MS ? left_ms * HR_NS_PER_MS : INT64_MAX;
    }
    return (hr_ns)rule->period_ns - context->now.steady % (hr_ns)rule->period_ns;
}

static struct hr_hot_level level_of(const struct hr_touched *touched, uint64_t unspent,
                                    const struct hr_context *context)
{
    const struct hr_rule *rule = &touched->version->rule;
    union hr_state state = *touched->state;
    struct hr_hot_level level = {0};
    hr_state_give_back(&state, rule, unspent, context);
    level.remaining = hr_state_remaining(&state, rule, context);
    if (hr_algorithm_is_bucket(rule->algorithm)) {
        level.debt = hr_u128_sub_floor(state.gcra.arrival, hr_u128_mul((uint64_t)context->now.steady, rule->rate));
    } else { /* the reset time that applies once the holder has spent something */
        (void)hr_state_book(&state, rule, 1, context);
        level.reset_ms = hr_state_reset_ms(&state, rule, context);
    }
    return level;
}

bool hr_outstanding_view(struct hr_limiter *limiter, struct hr_outstanding *record, uint64_t unspent, struct hr_now now,
                         struct hr_outstanding_view *ret_view)
{
    struct hr_resolved resolved;
    struct hr_context context = hr_limiter_context(limiter, hr_limiter_set_time(limiter, now));
    const struct hr_touched *touched = record->is_outdated ? NULL : open_counter(limiter, &resolved, record, &context);
    const uint8_t day = record->counter.terms.anchor_day;
    if (touched == NULL || record->is_outdated ||
        (day != 0 && day != hr_quota_anchor_of(touched->state->quota.period))) {
        return false;
    }
    const struct hr_rule *rule = &touched->version->rule;
    struct hr_taken marked = {0};
    hr_algorithm(rule->algorithm)->mark(touched->state, rule, &marked);
    *ret_view = (struct hr_outstanding_view){level_of(touched, unspent, &context),
                                             rule,
                                             marked.mark,
                                             window_left_ns(touched, &context),
                                             hr_model_presumed(limiter, touched, &context) > 0,
                                             touched->version->keeps_previous};
    return !hr_wait_is_crowded(limiter, touched);
}

bool hr_outstanding_counts_excess(const struct hr_limiter *limiter, const struct hr_outstanding *record)
{
    const struct hr_limit *limit = &limiter->set->limits[limiter->versions.versions[record->version].limit];
    return limit->mode == HR_SHADOW && hr_algorithm_has_calendar(limit->rule.algorithm);
}

bool hr_outstanding_grant(struct hr_limiter *limiter, struct hr_outstanding *record, uint64_t units, struct hr_now now)
{
    struct hr_resolved resolved;
    struct hr_context context = hr_limiter_context(limiter, hr_limiter_set_time(limiter, now));
    struct hr_touched *touched = open_counter(limiter, &resolved, record, &context);
    if (touched == NULL || hr_counter_book(limiter, &resolved, touched, units, &context) != HR_OK) {
        return false;
    }
    hr_assert(record->references > 0);
    touched->cell->flags |= HR_CELL_OUTSTANDING;
    record->units += units;
    if (hr_algorithm_has_calendar(touched->version->rule.algorithm)) {
        record->granted_in = record->counted_in = touched->cell->state.quota.period;
    }
    return true;
}

void hr_outstanding_release(struct hr_limiter *limiter, struct hr_outstanding *record, uint64_t units,
                            struct hr_now now)
{
    struct hr_resolved resolved;
    struct hr_context context = hr_limiter_context(limiter, hr_limiter_set_time(limiter, now));
    if (units > 0 && hr_algorithm_is_bucket(limiter->versions.versions[record->version].rule.algorithm)) {
        struct hr_touched *touched = open_counter(limiter, &resolved, record, &context); /* holds back the refill */
        if (touched != NULL && hr_wait_booked(limiter, touched) > 0) {
            touched->cost = units;
            hr_wait_take_gap(limiter, touched);
        }
    }
    hr_assert(units <= record->units);
    record->units -= units;
}

void hr_outstanding_give_back(struct hr_limiter *limiter, const struct hr_outstanding *record,
                              const struct hr_unspent *unspent, struct hr_now now)
{
    struct hr_context context = hr_limiter_context(limiter, hr_limiter_set_time(limiter, now));
    const struct hr_cell *cell = hr_cell_find(limiter, record->counter.id, &context); /* may renumber its period */
    if (record->version == 0 || unspent->units == 0 || cell == NULL || (cell->flags & HR_CELL_OUTSTANDING) == 0) {
        return;
    }
    bool is_bucket = hr_algorithm_is_bucket(limiter->versions.versions[record->version].rule.algorithm);
    int64_t window = unspent->window == record->granted_in ? record->counted_in : unspent->window;
    const struct hr_taken taken = {
        .counter = record->counter.id,
        .cost = unspent->units,
        .mark = is_bucket ? unspent->released_at : window,
        .version = record->version,
        .is_quota = hr_algorithm_has_calendar(limiter->versions.versions[record->version].rule.algorithm),
        .is_trial = true,
        .took_gap = is_bucket};
    (void)hr_limiter_give_back(limiter, &taken, now);
}
