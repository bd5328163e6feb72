#include "limiter/adjust/reading.h"

#include "base/minmax.h"
#include "limiter/decide/counter.h"
#include "limiter/decide/model.h"
#include "limiter/decide/resolve.h"
#include "limiter/decide/row.h"
#include "limiter/memory/exposure.h"
#include "limiter/memory/history.h"
#include "limiter/memory/previous.h"

/* True if other nodes hold units of the counter that may be unspent. */
static bool recalls(struct hr_limiter *limiter, struct hr_id128 id)
{
    struct hr_outstanding *record =
        hr_limiter_has_outstanding(limiter) ? hr_outstanding_find(limiter->outstanding, id) : NULL;
    if (record == NULL || record->units == 0) {
        return false;
    }
    hr_outstanding_recall(limiter->outstanding, record);
    return true;
}

static void worsen(uint8_t *accuracy, enum hr_accuracy to)
{
    if (to > *accuracy) {
        *accuracy = (uint8_t)to;
    }
}

/* Raises the row's `previous` to what this cell holds of the last period, whether it is closed yet or not. */
static void read_previous(struct hr_limiter *limiter, struct hr_id128 id, struct hr_row *row)
{
    struct hr_context context = hr_limiter_context(limiter, limiter->now);
    const struct hr_cell *cell = hr_cell_find(limiter, id, &context);
    if (cell == NULL || !(hr_id_is_previous(id) ? !hr_quota_is_over(context.clock, cell->state.quota.period)
                                                : hr_previous_is_due(cell, hr_cell_version(limiter, cell), &context))) {
        return;
    }
    const struct hr_usage_pool *pool = &limiter->usage;
    uint64_t presumed = (cell->flags & HR_CELL_USAGE) != 0 ? hr_usage_at(pool, hr_usage_find(pool, id))->presumed : 0;
    row->previous = hr_max(row->previous, hr_usage_excess(cell->state.quota.used, presumed));
    worsen(&row->accuracy.previous, (cell->flags & HR_CELL_ASSUMED) != 0 ? HR_ACCURACY_BRIEF : HR_ACCURACY_EXACT);
}

/* True if a hot block of the counter has expired, and its holder has yet to say how much of it was spent. */
static bool has_overdue_block(const struct hr_limiter *limiter, struct hr_id128 id)
{
    const struct hr_outstanding *record =
        hr_limiter_has_outstanding(limiter) ? hr_outstanding_find(limiter->outstanding, id) : NULL;
    return record != NULL && record->overdue > 0;
}

/* Of what the counter has spent between two Unix seconds (memory/estimates.h). */
static enum hr_accuracy accuracy_of(struct hr_limiter *limiter, const struct hr_touched *touched, int64_t from_s,
                                    int64_t until_s)
{
    const struct hr_version *version = touched->version;
    const struct hr_budget_account *account = &limiter->budget.accounts[version->account];
    if (hr_account_has_unmarked_loss(account, touched->mode == HR_SHADOW)) {
        return HR_ACCURACY_LOSS;
    }
    const enum hr_loss least =
        hr_exposure_least(limiter, hr_limiter_base(limiter, touched->version), touched->mode, from_s);
    const struct hr_figure figure = {touched->id, version->is_loose, least, from_s, until_s};
    const struct hr_usage_pool *pool = &limiter->usage;
    const bool lacks_reports = pool->regions.count > 1 && (!pool->has_all_regions || pool->needs_resync);
    const bool is_pending = (version->is_loose && lacks_reports) || has_overdue_block(limiter, touched->id) ||
                            has_overdue_block(limiter, hr_previous_id(touched->id));
    return hr_max(hr_estimates_accuracy(&limiter->estimates, &figure),
                  is_pending ? HR_ACCURACY_PENDING : HR_ACCURACY_EXACT);
}

/* Adds `previous` to a quota's row, and the accuracy of both figures. */
static void read_periods(struct hr_limiter *limiter, const struct hr_touched *touched, struct hr_row *row)
{
    const struct hr_rule *rule = &touched->version->rule;
    const int64_t period = touched->state->quota.period;
    const int64_t begin_s = hr_period_numbered(rule->zone, rule->unit, period).begin_s;
    worsen(&row->accuracy.used, accuracy_of(limiter, touched, begin_s, INT64_MAX));
    if (touched->limit->keep_previous) {
        const int64_t last = hr_quota_period_at(rule, hr_quota_anchor_of(period), begin_s - 1);
        const int64_t last_s = hr_min(hr_period_numbered(rule->zone, rule->unit, last).begin_s, begin_s - 1);
        worsen(&row->accuracy.previous, accuracy_of(limiter, touched, last_s, begin_s));
        read_previous(limiter, touched->id, row);
        read_previous(limiter, hr_previous_id(touched->id), row);
    }
    hr_history_qualify(limiter, hr_limiter_base(limiter, touched->version), period, row);
    if (!touched->limit->keep_previous || row->lacks_previous) {
        row->accuracy.previous = HR_ACCURACY_EXACT;
    }
}

static void read_counter(struct hr_limiter *limiter, struct hr_touched *touched, struct hr_context *context,
                         struct hr_row *row)
{
    const struct hr_rule *rule = &touched->version->rule;
    struct hr_row judged;
    (void)hr_row_judge(limiter, touched, &(struct hr_request){.peek = true}, context, &judged);
    hr_context_select(context, touched->version);
    hr_row_report(limiter, touched, context, &judged);
    bool is_first_try =
        hr_algorithm_has_twin(rule->algorithm) && !touched->terms.is_retry; /* a budget counts retries */
    uint64_t spent = is_first_try ? touched->twin_spent : hr_state_spent(touched->state, rule, context);
    row->has_capacity = true;
    row->capacity = hr_row_capacity(&judged);
    row->used = hr_usage_excess(spent, hr_model_presumed(limiter, touched, context));
    row->reset_after_ms = hr_algorithm_has_calendar(rule->algorithm) /* even at 0, the period's end names the period */
                              ? hr_algorithm(rule->algorithm)->reset_ms(touched->state, rule, context)
                              : hr_counter_reset_ms(limiter, touched, hr_state_reset_ms(touched->state, rule, context));
    if (spent > 0 && touched->cell != NULL && (touched->cell->flags & HR_CELL_ASSUMED) != 0) {
        row->accuracy.used = HR_ACCURACY_BRIEF;
    }
    if (hr_algorithm_has_calendar(rule->algorithm)) {
        read_periods(limiter, touched, row);
    } else { /* a sliding window also weighs the one before */
        const int64_t span_s = 2 * (int64_t)(hr_rule_window_ms(rule, context->now.wall) / 1000 + 1);
        worsen(&row->accuracy.used,
               accuracy_of(limiter, touched, context->now.wall.ns / HR_NS_PER_S - span_s, INT64_MAX));
    }
}

/* A strict cap is not opened, which would give it an allocation. No region knows what the others have spent of it. */
static enum hr_err read_all(struct hr_limiter *limiter, struct hr_resolved *resolved, struct hr_decision *reading)
{
    struct hr_context context = hr_limiter_context(limiter, limiter->now);
    struct hr_row *rows[HR_TOUCHED_MAX];
    uint32_t count = 0;
    bool waits = false;
    reading->row_count = resolved->count;
    for (uint32_t i = 0; i < resolved->count; i++) {
        const struct hr_touched *touched = &resolved->at[i];
        hr_row_init(&reading->rows[i], touched->limit, touched->id, true);
        reading->rows[i].is_unknown = hr_version_is_strict(touched->version);
        waits |= recalls(limiter, touched->id) || recalls(limiter, hr_previous_id(touched->id));
        if (!reading->rows[i].is_unknown) {
            rows[count] = &reading->rows[i];
            resolved->at[count++] = *touched;
        }
    }
    resolved->count = count;
    const struct hr_request request = {.peek = true, .purpose = HR_FOR_USAGE};
    enum hr_err err = waits ? HR_E_PENDING : hr_counter_open_all(limiter, resolved, &request, &context);
    for (uint32_t i = 0; err == HR_OK && i < count; i++) {
        read_counter(limiter, &resolved->at[i], &context, rows[i]);
    }
    return err;
}

enum hr_err hr_limiter_read(struct hr_limiter *limiter, const struct hr_request *request, struct hr_now now,
                            struct hr_decision *ret_reading)
{
    struct hr_request asked = *request;
    struct hr_resolved resolved;
    asked.purpose = HR_FOR_USAGE;
    hr_limiter_advance(limiter, now);
    enum hr_err err = hr_resolve(limiter, &resolved, &asked);
    return err != HR_OK ? err : read_all(limiter, &resolved, ret_reading);
}

enum hr_err hr_limiter_read_part(struct hr_limiter *limiter, struct hr_counters part, struct hr_now now,
                                 struct hr_decision *ret_reading)
{
    struct hr_resolved resolved;
    hr_limiter_advance(limiter, now);
    enum hr_err err = hr_resolve_part(limiter, &resolved, part);
    return err != HR_OK ? err : read_all(limiter, &resolved, ret_reading);
}
