#include "region/commit/adjustment.h"

void hr_adjustment_note_done(struct hr_transaction *txn)
{
    for (uint32_t i = 0; i < txn->counter_count; i++) {
        struct hr_txn_counter *counter = &txn->counters[i];
        if (counter->owner >= txn->owner_count || !txn->owners[counter->owner].has_answered) {
            continue;
        }
        enum hr_held_result result = txn->owners[counter->owner].result;
        counter->is_done |= result == HR_HELD_CHANGED || result == HR_HELD_NOTHING;
        txn->is_changed |= result == HR_HELD_CHANGED;
    }
}

/* The unanswered message that may have charged the counter. */
static struct hr_unanswered doubt_of(const struct hr_commit_context *context, const struct hr_transaction *txn,
                                     const struct hr_txn_counter *counter)
{
    const struct hr_txn_owner *asked = counter->asked < txn->owner_count ? &txn->owners[counter->asked] : NULL;
    if (asked != NULL && asked->is_asked && !asked->has_answered && asked->member != context->config.self) {
        return (struct hr_unanswered){asked->member, context->config.self, txn->serial};
    }
    return txn->request.unanswered;
}

static bool has_doubt(const struct hr_transaction *txn)
{
    for (uint32_t i = 0; i < txn->owner_count; i++) {
        if (txn->owners[i].is_asked && !txn->owners[i].has_answered) {
            return true;
        }
    }
    return false;
}

static void defer_charges(struct hr_commit_context *context, struct hr_transaction *txn, struct hr_now now)
{
    for (uint32_t i = 0; i < txn->counter_count; i++) {
        const struct hr_txn_counter *counter = &txn->counters[i];
        if (!counter->is_done) {
            hr_late_charges_add(context->late_charges, hr_touch_counter(&counter->touch),
                                hr_terms_cost(&counter->touch.terms, txn->request.cost),
                                doubt_of(context, txn, counter), now);
        }
    }
    txn->is_changed = true;
}

enum hr_txn_outcome hr_adjustment_finish(struct hr_commit_context *context, struct hr_transaction *txn,
                                         enum hr_txn_outcome outcome, struct hr_now now)
{
    enum hr_hold_verb verb = txn->request.verb;
    hr_adjustment_note_done(txn);
    for (uint32_t i = 0; i < txn->counter_count; i++) {
        txn->is_degraded |= !txn->counters[i].is_done;
    }
    if (!txn->is_degraded) {
        return HR_TXN_ADJUSTED;
    }
    bool needs_all = verb == HR_HOLD_RESET || verb == HR_HOLD_USAGE;
    bool may_be_repeated = needs_all || (!txn->is_changed && !has_doubt(txn));
    if (outcome != HR_TXN_ADJUSTED && may_be_repeated) {
        txn->is_degraded = false;
        return outcome;
    }
    if (verb == HR_HOLD_CHARGE) {
        defer_charges(context, txn, now);
    }
    if (needs_all || (verb == HR_HOLD_REFUND && !txn->is_changed)) {
        txn->code = HR_CODE_UNAVAILABLE;
        txn->error_text = "a counter's owner is unreachable";
        return HR_TXN_FAULT;
    }
    return HR_TXN_ADJUSTED;
}

void hr_adjustment_answer_usage(const struct hr_decision *reading, struct hr_wire_held *ret_held)
{
    ret_held->row_count = reading->row_count;
    for (uint32_t i = 0; i < reading->row_count; i++) {
        const struct hr_row *row = &reading->rows[i];
        ret_held->rows[i] = (struct hr_held_row){.allowed = true,
                                                 .wants_share = row->is_estimate,
                                                 .is_shared = row->is_unknown,
                                                 .warning = row->lacks_previous,
                                                 .has_capacity = true,
                                                 .capacity = hr_row_capacity(row),
                                                 .remaining_before = row->previous,
                                                 .remaining_after = row->used,
                                                 .reset_after_ms = row->reset_after_ms};
    }
}

void hr_adjustment_collect_usage(const struct hr_transaction *txn, struct hr_decision *ret_reading)
{
    ret_reading->row_count = txn->counter_count;
    for (uint32_t i = 0; i < txn->counter_count; i++) {
        const struct hr_held_row *held = &txn->counters[i].row;
        ret_reading->rows[i] = (struct hr_row){.limit = txn->counters[i].touch.limit,
                                               .is_estimate = held->wants_share,
                                               .lacks_previous = held->warning,
                                               .is_unknown = held->is_shared || !txn->counters[i].has_row,
                                               .has_capacity = true,
                                               .capacity = held->capacity,
                                               .previous = held->remaining_before,
                                               .used = held->remaining_after,
                                               .reset_after_ms = held->reset_after_ms};
    }
}
