#include "region/commit/transaction.h"

#include "limiter/fallback/fallback.h"

static const struct hr_txn_counter *find_counter(const struct hr_transaction *txn, struct hr_id128 id)
{
    for (uint32_t i = 0; i < txn->counter_count; i++) {
        if (txn->counters[i].has_row && hr_id128_equal(txn->counters[i].touch.counter, id)) {
            return &txn->counters[i];
        }
    }
    return NULL;
}

/* A row shows the numbers after the charge if the counter was charged, and else those before it. */
static void fill_row(const struct hr_touch *touch, const struct hr_held_row *held, bool is_taken, struct hr_row *row)
{
    bool is_charged = is_taken || touch->limit->count_denied;
    bool keeps_rate = !is_taken && held->allowed && held->remaining_before == held->remaining_after; /* participant.c */
    uint64_t remaining = is_charged ? held->remaining_after : held->remaining_before;
    uint64_t most = held->has_capacity ? held->capacity + (is_taken ? held->earned : 0) : touch->limit->rule.capacity;
    *row = (struct hr_row){
        .limit = touch->limit,
        .allowed = held->allowed,
        .has_lease = is_taken && held->has_lease,
        .wants_share = held->wants_share,
        .is_shared = held->is_shared,
        .elsewhere = held->elsewhere,
        .is_shadow = touch->terms.is_shadow,
        .warning = held->warning & HR_ROW_LEVEL_MASK,
        .reached = held->reached & HR_ROW_LEVEL_MASK,
        .is_inexact = held->is_inexact,
        .reason = held->reason,
        .has_capacity = held->has_capacity,
        .capacity = most,
        .counter = touch->counter,
        .remaining = hr_min(remaining, most), /* the owner may have had another limit */
        .retry_after_ms = held->retry_after_ms,
        .reset_after_ms = is_charged && !keeps_rate ? held->reset_after_ms : held->reset_before_ms,
        .more_after_ms = is_charged ? held->more_after_ms : held->more_before_ms,
        .lease = held->lease,
    };
}

void hr_txn_levels(const struct hr_transaction *txn, bool is_current, struct hr_decision *ret_levels)
{
    ret_levels->row_count = 0;
    for (uint32_t i = 0; is_current && i < txn->counter_count; i++) {
        const struct hr_txn_counter *counter = &txn->counters[i];
        if (counter->has_row) {
            fill_row(&counter->touch, &counter->row, false, &ret_levels->rows[ret_levels->row_count++]);
        }
    }
    hr_decision_reduce(ret_levels, 0);
}

/* True for a limit that was added, or changed from shadow to enforced, after its owner answered. */
static bool was_not_enforced(const struct hr_touch *touch, const struct hr_txn_counter *counter, bool is_taken)
{
    return counter == NULL ||
           (is_taken && !counter->row.allowed && hr_terms_mode(&touch->terms, touch->limit) == HR_ENFORCE);
}

bool hr_txn_decision(const struct hr_transaction *txn, const struct hr_touches *touches, struct hr_now now,
                     struct hr_decision *decision)
{
    hr_assert(txn->outcome == HR_TXN_ALLOWED || txn->outcome == HR_TXN_DENIED);
    bool is_taken = txn->outcome == HR_TXN_ALLOWED;
    if (txn->is_denied_by_rule) {
        hr_decision_by_rule(decision, touches->required_by, false, HR_FALLBACK_RETRY_MS);
        return touches->required_by.bytes > 0;
    }
    decision->row_count = 0;
    for (uint32_t i = 0; i < touches->count; i++) {
        const struct hr_touch *touch = &touches->at[i];
        const struct hr_txn_counter *counter = find_counter(txn, touch->counter);
        if (was_not_enforced(touch, counter, is_taken)) {
            continue;
        }
        struct hr_row *row = &decision->rows[decision->row_count++];
        fill_row(touch, &counter->row, is_taken, row);
        if (txn->request.windows) {
            const struct hr_rule rule = hr_terms_numbers(&touch->terms, touch->limit);
            row->window_ms = hr_rule_window_ms(&rule, now.wall);
        }
    }
    hr_decision_reduce(decision, txn->delay_ms);
    return decision->allowed == is_taken;
}
