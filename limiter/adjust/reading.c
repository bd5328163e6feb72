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
    row->is_estimate |= (cell->flags & HR_CELL_ASSUMED) != 0;
}

/* The Unix second from which usage counts in the row. The counter is open, and selected in the context. */
static int64_t counts_from_s(const struct hr_touched *touched, const struct hr_context *context)
{
    const struct hr_rule *rule = &touched->version->rule;
    if (!hr_algorithm_has_calendar(rule->algorithm)) { /* a sliding window also weighs the one before */
        return context->now.wall.ns / HR_NS_PER_S -
               2 * (int64_t)(hr_rule_window_ms(rule, context->now.wall) / 1000 + 1);
    }
    int64_t period = touched->state->quota.period;
    if (touched->limit->keep_previous) {
        period = hr_quota_period_at(rule, hr_quota_anchor_of(period),
                                    hr_period_numbered(rule->zone, rule->unit, period).begin_s - 1);
    }
    return hr_period_numbered(rule->zone, rule->unit, period).begin_s;
}

/* True if a fault may have changed the row (memory/estimates.h). */
static bool is_marked(const struct hr_limiter *limiter, const struct hr_touched *touched,
                      const struct hr_context *context)
{
    const struct hr_version *version = touched->version;
    const int64_t from_s = counts_from_s(touched, context);
    enum hr_loss least = hr_exposure_least(limiter, hr_limiter_base(limiter, touched->version), touched->mode, from_s);
    int64_t until_s = hr_estimates_marked_until(&limiter->estimates, touched->id, version->is_loose, least);
    return until_s > 0 && until_s >= from_s;
}

/* True if a hot block of the counter has expired, and its holder has yet to say how much of it was spent. */
static bool has_overdue_block(const struct hr_limiter *limiter, struct hr_id128 id)
{
    const struct hr_outstanding *record =
        hr_limiter_has_outstanding(limiter) ? hr_outstanding_find(limiter->outstanding, id) : NULL;
    return record != NULL && record->overdue > 0;
}

/* True if the counter may lack usage: another region is not heard, or the limit has lost counters to full memory. */
static bool may_lack_usage(const struct hr_limiter *limiter, const struct hr_touched *touched)
{
    const struct hr_account *account = &limiter->budget.accounts[touched->version->account];
    return (touched->version->is_loose && limiter->usage.regions.count > 1 && !limiter->usage.has_all_regions) ||
           account->evicted > 0 || (touched->mode == HR_SHADOW && account->refused > 0);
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
    row->is_estimate = may_lack_usage(limiter, touched) || is_marked(limiter, touched, context) ||
                       has_overdue_block(limiter, touched->id) ||
                       has_overdue_block(limiter, hr_previous_id(touched->id)) ||
                       (spent > 0 && touched->cell != NULL && (touched->cell->flags & HR_CELL_ASSUMED) != 0);
    if (touched->limit->keep_previous) {
        read_previous(limiter, touched->id, row);
        read_previous(limiter, hr_previous_id(touched->id), row);
    }
    if (hr_algorithm_has_calendar(rule->algorithm)) {
        hr_history_qualify(limiter, hr_limiter_base(limiter, touched->version), touched->state->quota.period, row);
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
