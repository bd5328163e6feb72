#include "region/fallback/unavailable.h"

#include "region/fallback/standby.h"

/* A standby is asked four times per call deadline, for one deadline. A limit with a long period gets four, since a
 * decision without the copy reopens part of it. Tries are counted instead of time, in case this node stalls. */
#define TRIES 4
#define TRIES_LONG 16

/* If a standby is silent too, the region is probably overloaded, and more messages would make it worse. Standbys are
 * then asked only about limits with a long period, for this long. */
#define BACK_OFF_NS HR_NS_PER_S

/* --- asking standbys --- */

static struct hr_counter name_of(const struct hr_txn_counter *counter)
{
    return hr_touch_counter(&counter->touch);
}

static void post(struct hr_unavailable *fallback, const struct hr_transaction *txn, uint32_t index,
                 enum hr_hold_verb verb)
{
    const struct hr_wire_hold hold = {.serial = txn->serial * HR_TOUCHED_MAX + index,
                                      .verb = verb,
                                      .cost = txn->request.cost,
                                      .counter_count = 1,
                                      .counters = {name_of(&txn->counters[index])}};
    hr_commit_send_hold(fallback->context, txn->counters[index].standby, HR_PEER_MESSAGE_STANDBY_HOLD, &hold);
}

bool hr_unavailable_ask_again(struct hr_unavailable *fallback, struct hr_transaction *txn, hr_ns now)
{
    /* Half of a forwarded request's remaining time is left for the answer's trip back. */
    hr_ns wait = fallback->context->config.deadline_ns / TRIES, spare = (txn->request.expires_at - now) / 2;
    if (txn->standbys_awaited == 0) {
        return false;
    }
    if (txn->standby_tries == 0) {
        fallback->back_off_until = now + BACK_OFF_NS;
        return false;
    }
    txn->standby_tries = spare <= wait ? 0 : txn->standby_tries - 1;
    txn->resend_at = now + (spare <= wait ? spare : wait);
    hr_commit_wake_by(fallback->context, txn->resend_at);
    for (uint32_t i = 0; i < txn->counter_count; i++) {
        if (txn->counters[i].standby != 0 && !txn->counters[i].has_row) {
            post(fallback, txn, i, txn->fallback_verb);
        }
    }
    return true;
}

/* The standby to ask about the counter. 0: none. */
static uint64_t standby_for(const struct hr_unavailable *fallback, const struct hr_txn_counter *counter, hr_ns now)
{
    if (counter->owner != HR_TXN_NO_OWNER || counter->is_done ||
        counter->touch.limit->on_unavailable != HR_UNAVAILABLE_LOCAL) {
        return 0;
    }
    if (now < fallback->back_off_until && !hr_rule_is_long(&counter->touch.limit->rule)) {
        return 0;
    }
    const struct hr_place copy = hr_standby_place(fallback->context, name_of(counter), now);
    return copy.kind == HR_PLACE_AT ? copy.member : 0;
}

bool hr_unavailable_ask(struct hr_unavailable *fallback, struct hr_transaction *txn, bool admits, hr_ns now)
{
    if (txn->state == HR_TXN_FALLING_BACK) {
        return false;
    }
    hr_assert(txn->state == HR_TXN_ASKING);
    txn->state = HR_TXN_FALLING_BACK;
    txn->fallback_verb = admits ? txn->request.verb : HR_HOLD_PEEK;
    txn->standby_tries = TRIES;
    for (uint32_t i = 0; i < txn->counter_count; i++) {
        struct hr_txn_counter *counter = &txn->counters[i];
        counter->standby = standby_for(fallback, counter, now);
        txn->standbys_awaited += counter->standby != 0;
        if (counter->standby != 0 && hr_rule_is_long(&counter->touch.limit->rule)) {
            txn->standby_tries = TRIES_LONG;
        }
    }
    return hr_unavailable_ask_again(fallback, txn, now);
}

bool hr_unavailable_note_answer(struct hr_transaction *txn, uint64_t from, const struct hr_wire_held *held)
{
    uint32_t index = (uint32_t)(held->serial % HR_TOUCHED_MAX);
    struct hr_txn_counter *counter = &txn->counters[index];
    if (index >= txn->counter_count || counter->standby != from || counter->has_row) {
        return true;
    }
    if (held->row_count == 1) {
        counter->row = held->rows[0];
        counter->has_row = true;
        counter->is_owed = counter->row.allowed && !counter->row.asks_loan && txn->fallback_verb == HR_HOLD_TAKE;
        txn->delay_ms = hr_max(held->delay_ms, txn->delay_ms);
    } else {
        counter->standby = 0;
    }
    return --txn->standbys_awaited > 0;
}

/* --- deciding --- */

/* False: the fallback cannot decide it. */
static bool take_here(struct hr_unavailable *fallback, struct hr_transaction *txn, struct hr_txn_counter *counter,
                      bool is_peek, struct hr_now now)
{
    struct hr_fallback_result result;
    if (hr_standby_take(fallback->context, name_of(counter), txn->request.cost, is_peek, now, &result) != HR_OK) {
        return false;
    }
    counter->is_owed = result.is_taken;
    if (result.is_taken) {
        fallback->taken[fallback->taken_count++] = result.taken;
    }
    counter->row = hr_standby_row(&result);
    txn->delay_ms = hr_max(result.delay_ms, txn->delay_ms);
    return true;
}

static void cancel(struct hr_unavailable *fallback, const struct hr_transaction *txn, uint32_t index)
{
    const struct hr_txn_counter *counter = &txn->counters[index];
    if (counter->standby != 0 && txn->fallback_verb == HR_HOLD_TAKE && (!counter->has_row || counter->is_owed)) {
        post(fallback, txn, index, HR_HOLD_REFUND);
    }
}

static void decide_here(struct hr_unavailable *fallback, struct hr_transaction *txn, uint32_t index, bool is_peek,
                        struct hr_now now)
{
    struct hr_txn_counter *counter = &txn->counters[index];
    const struct hr_limit *limit = counter->touch.limit;
    cancel(fallback, txn, index); /* a standby that has not answered may still grant it */
    counter->standby = 0;
    counter->has_row = true;
    if (limit->on_unavailable == HR_UNAVAILABLE_ALLOW) {
        /* A quota is billed, so it counts what was admitted. */
        counter->is_owed = !is_peek && hr_limiter_is_billed(fallback->context->config.limiter, counter->touch.name);
        uint64_t capacity = hr_terms_numbers(&counter->touch.terms, limit).capacity;
        counter->row = (struct hr_held_row){.allowed = true,
                                            .has_capacity = true,
                                            .capacity = capacity,
                                            .remaining_before = capacity,
                                            .remaining_after = capacity};
    } else if (limit->on_unavailable == HR_UNAVAILABLE_DENY || !take_here(fallback, txn, counter, is_peek, now)) {
        counter->row = (struct hr_held_row){.retry_after_ms = HR_FALLBACK_RETRY_MS};
    }
}

bool hr_unavailable_decide(struct hr_unavailable *fallback, struct hr_transaction *txn, bool admits, struct hr_now now)
{
    hr_assert(txn->state == HR_TXN_FALLING_BACK);
    hr_assert(fallback->taken_count == 0);
    txn->is_degraded = true;
    for (uint32_t i = 0; i < txn->counter_count; i++) {
        const struct hr_txn_counter *counter = &txn->counters[i];
        if (counter->owner != HR_TXN_NO_OWNER) {
            continue;
        }
        if (!counter->has_row) {
            decide_here(fallback, txn, i, !admits || txn->request.verb == HR_HOLD_PEEK, now);
        }
        admits &= counter->row.allowed || hr_terms_mode(&counter->touch.terms, counter->touch.limit) == HR_SHADOW;
    }
    return admits;
}

/* Counts the fallback's rows in the metrics of their limits. hr_loans_finish counts those that asked for a loan. */
static void count_rows(const struct hr_commit_context *context, const struct hr_transaction *txn)
{
    bool is_admitted = txn->outcome == HR_TXN_ALLOWED;
    bool counts = txn->request.verb == HR_HOLD_TAKE && (is_admitted || txn->outcome == HR_TXN_DENIED) &&
                  hr_txn_is_current(context, txn);
    for (uint32_t i = 0; counts && i < txn->counter_count; i++) {
        const struct hr_txn_counter *counter = &txn->counters[i];
        if (counter->owner == HR_TXN_NO_OWNER && counter->has_row && !counter->is_done && !counter->row.asks_loan) {
            hr_limiter_count_row(context->config.limiter, &counter->touch, counter->row.allowed, is_admitted);
        }
    }
}

void hr_unavailable_finish(struct hr_unavailable *fallback, const struct hr_transaction *txn, struct hr_now now)
{
    bool commits = txn->outcome == HR_TXN_ALLOWED;
    count_rows(fallback->context, txn);
    if (!commits) {
        for (uint32_t i = 0; i < txn->counter_count; i++) {
            cancel(fallback, txn, i);
        }
        /* These charges were made at this instant, so nothing has drained and no later charge needs adjusting. */
        for (uint32_t i = fallback->taken_count; i-- > 0;) {
            (void)hr_limiter_give_back(fallback->context->config.limiter, &fallback->taken[i], now);
        }
    }
    fallback->taken_count = 0;
}
