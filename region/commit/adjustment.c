#include "region/commit/adjustment.h"

#include "limiter/fallback/fallback.h"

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

static bool has_doubt(const struct hr_transaction *txn)
{
    for (uint32_t i = 0; i < txn->owner_count; i++) {
        if (txn->owners[i].is_asked && !txn->owners[i].has_answered) {
            return true;
        }
    }
    return false;
}

/* Leaves the counters that were not reached to the journal. False: it has no room for them. */
static bool defer(const struct hr_commit_context *context, struct hr_transaction *txn)
{
    const struct hr_journal_counts journal = hr_journal_counts(context->journal);
    if (!txn->is_changed && !has_doubt(txn) && journal.entries + txn->counter_count > journal.entries_max / 2) {
        return false;
    }
    for (uint32_t i = 0; i < txn->counter_count; i++) {
        struct hr_txn_counter *counter = &txn->counters[i];
        counter->is_owed =
            !counter->is_done && hr_limiter_takes_late_changes(context->config.limiter, counter->touch.name);
        txn->is_changed |= counter->is_owed;
    }
    return true;
}

enum hr_txn_outcome hr_adjustment_finish(struct hr_commit_context *context, struct hr_transaction *txn,
                                         enum hr_txn_outcome outcome)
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
    bool is_deferred = verb == HR_HOLD_CHARGE || txn->request.is_refund;
    bool has_room = !is_deferred || defer(context, txn);
    if (needs_all || (is_deferred && !txn->is_changed)) {
        txn->code = HR_CODE_UNAVAILABLE;
        txn->error_text = has_room ? "a counter's owner is unreachable"
                                   : "a counter's owner is unreachable, and this node's journal is full";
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
                                                 .wants_share = hr_row_is_estimate(row),
                                                 .reset_before_ms = row->accuracy.used | row->accuracy.previous << 2,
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
        /* A node of 0.2.0 only says whether it is an estimate. */
        const uint8_t classes =
            held->wants_share && held->reset_before_ms == 0 ? UINT8_MAX : (uint8_t)held->reset_before_ms;
        ret_reading->rows[i] = (struct hr_row){.limit = txn->counters[i].touch.limit,
                                               .accuracy = {classes & 3, classes >> 2 & 3},
                                               .lacks_previous = held->warning,
                                               .is_unknown = held->is_shared || !txn->counters[i].has_row,
                                               .has_capacity = true,
                                               .capacity = held->capacity,
                                               .previous = held->remaining_before,
                                               .used = held->remaining_after,
                                               .reset_after_ms = held->reset_after_ms};
    }
}
