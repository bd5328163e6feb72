#include "region/fallback/unavailable.h"

#include "base/defect.h"
#include "region/fallback/standby.h"
#include "region/ownership/quorum.h"

/* A standby is asked four times per call deadline, for one deadline or for four. Tries are counted instead of time, in
 * case this node stalls. */
#define TRIES 4
#define TRIES_MAX 16

/* A node that was not heard for this long has missed two heartbeats. */
#define OVERDUE_NS (2 * HR_HEARTBEAT_NS)

/* --- nodes that know a count --- */

static struct hr_counter name_of(const struct hr_txn_counter *counter)
{
    return hr_touch_counter(&counter->touch);
}

static bool is_awaited(const struct hr_txn_counter *counter)
{
    return counter->consulted != 0 && !counter->has_row;
}

/* 0: the place is not another member. */
static uint64_t member_at(struct hr_place place)
{
    return place.kind == HR_PLACE_AT ? place.member : 0;
}

static uint64_t owner_of(const struct hr_unavailable *fallback, const struct hr_txn_counter *counter, hr_ns now)
{
    return member_at(hr_place_of(&fallback->context->config.places, counter->touch.counter, now));
}

static bool was_heard(const struct hr_unavailable *fallback, uint64_t member, hr_ns within_ns, hr_ns now)
{
    return member != 0 && hr_places_had_contact(&fallback->context->config.places, member, within_ns, now) &&
           !hr_defect(BUSY_IS_DEAD);
}

/* True if a node that may know the count has been heard lately. One fault cannot silence both owner and standby, so
 * they count as alive for as long as they do for a failover. An owner without a copy gets less time, because requests
 * wait. */
static bool seems_alive(const struct hr_unavailable *fallback, const struct hr_txn_counter *counter, hr_ns now)
{
    if (counter->has_no_copy) {
        return was_heard(fallback, counter->consulted, OVERDUE_NS, now);
    }
    const uint64_t standby = member_at(hr_standby_place(fallback->context, name_of(counter), now));
    return was_heard(fallback, counter->consulted, HR_HEARD_NS, now) ||
           was_heard(fallback, standby, HR_HEARD_NS, now) ||
           was_heard(fallback, owner_of(fallback, counter, now), HR_HEARD_NS, now);
}

enum silence {
    SILENCE_HARMLESS, /* nobody is awaited, the silent nodes seem dead, or the request is denied anyway */
    SILENCE_UNCLEAR,  /* they may be dead or busy, and the request waits until that is known */
    SILENCE_BUSY,     /* a node that may know the count is alive */
};

static enum silence silence_of(const struct hr_unavailable *fallback, const struct hr_transaction *txn,
                               const struct hr_txn_counter *counter, hr_ns now)
{
    if (!is_awaited(counter) || !txn->fallback.was_admissible) {
        return SILENCE_HARMLESS;
    }
    if (!seems_alive(fallback, counter, now)) { /* if that is new, this node may have stalled with heartbeats unread */
        return counter->seemed_alive ? SILENCE_UNCLEAR : SILENCE_HARMLESS;
    }
    /* The pause or crash of one node must not deny. So an owner without a copy is busy only if it has sent a heartbeat
     * after it must have got the fallback's request. */
    const hr_ns since_receipt = now - txn->fallback.began_at - fallback->context->config.deadline_ns;
    const bool may_be_gone = counter->has_no_copy && !was_heard(fallback, counter->consulted, since_receipt, now);
    return may_be_gone ? SILENCE_UNCLEAR : SILENCE_BUSY;
}

static bool has_silence(const struct hr_unavailable *fallback, const struct hr_transaction *txn, enum silence silence,
                        hr_ns now)
{
    for (uint32_t i = 0; i < txn->counter_count; i++) {
        if (silence_of(fallback, txn, &txn->counters[i], now) == silence) {
            return true;
        }
    }
    return false;
}

/* --- asking them --- */

static void post(struct hr_unavailable *fallback, const struct hr_transaction *txn, uint32_t index,
                 enum hr_hold_verb verb)
{
    const struct hr_wire_hold hold = {.serial = txn->serial * HR_TOUCHED_MAX + index,
                                      .verb = verb,
                                      .cost = txn->request.cost,
                                      .counter_count = 1,
                                      .counters = {name_of(&txn->counters[index])}};
    hr_commit_send_hold(fallback->context, txn->counters[index].consulted, HR_PEER_MESSAGE_STANDBY_HOLD, &hold);
}

static void cancel(struct hr_unavailable *fallback, const struct hr_transaction *txn, uint32_t index)
{
    const struct hr_txn_counter *counter = &txn->counters[index];
    if (counter->consulted != 0 && txn->fallback.verb == HR_HOLD_TAKE && (!counter->has_row || counter->is_owed)) {
        post(fallback, txn, index, HR_HOLD_REFUND);
    }
}

/* Turns to the owner if it is only late, while the standby seems dead. */
static void replace_dead_standby(struct hr_unavailable *fallback, struct hr_transaction *txn, uint32_t index, hr_ns now)
{
    struct hr_txn_counter *counter = &txn->counters[index];
    const uint64_t owner = owner_of(fallback, counter, now);
    if (txn->fallback.was_admissible && !was_heard(fallback, counter->consulted, OVERDUE_NS, now) &&
        was_heard(fallback, owner, OVERDUE_NS, now)) {
        cancel(fallback, txn, index);
        counter->consulted = owner;
    }
}

/* A node that seems dead is asked all the same, because it may be this node that has stalled. A limit with a long
 * period tries hardest for its copy, since a decision without that reopens part of it. */
static uint32_t tries_for(const struct hr_unavailable *fallback, const struct hr_transaction *txn,
                          const struct hr_txn_counter *counter, hr_ns now)
{
    if (!is_awaited(counter)) {
        return 0;
    }
    const enum silence silence = silence_of(fallback, txn, counter, now);
    if (silence != SILENCE_HARMLESS) {
        return silence == SILENCE_BUSY ? TRIES_MAX : UINT32_MAX;
    }
    if (counter->has_no_copy) {
        return 1;
    }
    return hr_rule_is_long(&counter->touch.limit->rule) ? TRIES_MAX : TRIES;
}

/* Sets the time of the next try. While a silence is unclear the last tries are kept, so that an owner that resumes has
 * time to answer. Half of a forwarded request's remaining time is left for the answer's trip back. */
static void count_try(struct hr_unavailable *fallback, struct hr_transaction *txn, hr_ns now)
{
    const hr_ns wait = fallback->context->config.deadline_ns / TRIES;
    const hr_ns spare = (txn->request.expires_at - now) / 2;
    if (spare <= wait) {
        txn->fallback.is_out_of_time = true;
    } else if (txn->fallback.tries < TRIES_MAX - TRIES || !has_silence(fallback, txn, SILENCE_UNCLEAR, now)) {
        txn->fallback.tries++;
    }
    txn->resend_at = now + hr_min(spare, wait);
    hr_commit_wake_by(fallback->context, txn->resend_at);
}

bool hr_unavailable_ask_again(struct hr_unavailable *fallback, struct hr_transaction *txn, hr_ns now)
{
    uint32_t tries = 0;
    for (uint32_t i = 0; i < txn->counter_count; i++) {
        tries = hr_max(tries, tries_for(fallback, txn, &txn->counters[i], now));
    }
    if (txn->fallback.tries >= tries || txn->fallback.is_out_of_time) {
        return false;
    }

    const bool is_first_try = txn->fallback.tries == 0;
    count_try(fallback, txn, now);
    for (uint32_t i = 0; i < txn->counter_count; i++) {
        struct hr_txn_counter *counter = &txn->counters[i];
        if (!is_awaited(counter)) {
            continue;
        }
        const uint64_t asked = counter->consulted;
        replace_dead_standby(fallback, txn, i, now);
        counter->seemed_alive = seems_alive(fallback, counter, now);
        if (is_first_try || counter->consulted != asked ||
            hr_commit_may_resend(fallback->context, counter->consulted, HR_PEER_MESSAGE_STANDBY_HOLD, now)) {
            post(fallback, txn, i, txn->fallback.verb);
        }
    }
    return true;
}

/* For a counter of which no standby has a copy. A request that is denied anyway does not wait for the owner again. */
static void turn_to_owner(const struct hr_unavailable *fallback, const struct hr_transaction *txn,
                          struct hr_txn_counter *counter, hr_ns now)
{
    counter->has_no_copy = true;
    counter->consulted =
        txn->fallback.was_admissible && !hr_defect(BUSY_IS_DEAD) ? owner_of(fallback, counter, now) : 0;
}

static void choose_standby(const struct hr_unavailable *fallback, const struct hr_transaction *txn,
                           struct hr_txn_counter *counter, hr_ns now)
{
    counter->consulted = 0;
    counter->has_no_copy = counter->seemed_alive = false;
    if (counter->owner != HR_TXN_NO_OWNER || counter->is_done ||
        counter->touch.limit->on_unavailable != HR_UNAVAILABLE_LOCAL ||
        !hr_limiter_takes_late_changes(fallback->context->config.limiter, counter->touch.name)) {
        return;
    }
    const struct hr_place copy = hr_standby_place(fallback->context, name_of(counter), now);
    if (copy.kind == HR_PLACE_NOBODY) {
        turn_to_owner(fallback, txn, counter, now);
    } else {
        counter->consulted = member_at(copy);
    }
}

bool hr_unavailable_ask(struct hr_unavailable *fallback, struct hr_transaction *txn, bool admits, hr_ns now)
{
    if (txn->state == HR_TXN_FALLING_BACK) {
        return false;
    }
    hr_assert(txn->state == HR_TXN_ASKING);
    txn->state = HR_TXN_FALLING_BACK;
    txn->fallback.began_at = now;
    txn->fallback.was_admissible = admits;
    txn->fallback.verb = admits ? txn->request.verb : HR_HOLD_PEEK;
    for (uint32_t i = 0; i < txn->counter_count; i++) {
        choose_standby(fallback, txn, &txn->counters[i], now);
        txn->fallback.awaited_count += txn->counters[i].consulted != 0;
    }
    return hr_unavailable_ask_again(fallback, txn, now);
}

bool hr_unavailable_note_answer(struct hr_unavailable *fallback, struct hr_transaction *txn, uint64_t from,
                                const struct hr_wire_held *held, hr_ns now)
{
    uint32_t index = (uint32_t)(held->serial % HR_TOUCHED_MAX);
    struct hr_txn_counter *counter = &txn->counters[index];
    if (index >= txn->counter_count || counter->consulted != from || counter->has_row) {
        return true;
    }
    if (held->row_count == 1) {
        counter->row = held->rows[0];
        counter->has_row = true;
        counter->is_owed = counter->row.allowed && !counter->row.asks_loan && txn->fallback.verb == HR_HOLD_TAKE;
        txn->delay_ms = hr_max(held->delay_ms, txn->delay_ms);
    } else if (counter->has_no_copy || from == owner_of(fallback, counter, now)) {
        counter->consulted = 0; /* the owner does not know the count either */
    } else {
        turn_to_owner(fallback, txn, counter, now);
    }

    if (is_awaited(counter)) {
        post(fallback, txn, index, txn->fallback.verb);
        return true;
    }
    return --txn->fallback.awaited_count > 0;
}

bool hr_unavailable_needs_more_time(const struct hr_unavailable *fallback, const struct hr_transaction *txn, hr_ns now)
{
    return txn->fallback.is_out_of_time &&
           (has_silence(fallback, txn, SILENCE_UNCLEAR, now) ||
            (txn->fallback.tries < TRIES && has_silence(fallback, txn, SILENCE_BUSY, now)));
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

/* Denies a counter because a node that may know its count is alive, and has not answered. */
static void deny_as_busy(struct hr_unavailable *fallback, struct hr_transaction *txn, uint32_t index)
{
    struct hr_txn_counter *counter = &txn->counters[index];
    cancel(fallback, txn, index);
    counter->consulted = 0;
    counter->has_row = true;
    counter->row = (struct hr_held_row){.retry_after_ms = HR_FALLBACK_RETRY_MS};
}

static void decide_here(struct hr_unavailable *fallback, struct hr_transaction *txn, uint32_t index, bool is_peek,
                        struct hr_now now)
{
    struct hr_txn_counter *counter = &txn->counters[index];
    const struct hr_limit *limit = counter->touch.limit;
    cancel(fallback, txn, index); /* a standby that has not answered may still grant it */
    counter->consulted = 0;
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
    bool limits_admit = admits;
    for (uint32_t i = 0; i < txn->counter_count; i++) {
        const struct hr_txn_counter *counter = &txn->counters[i];
        if (counter->owner != HR_TXN_NO_OWNER) {
            continue;
        }
        const bool is_busy = silence_of(fallback, txn, counter, now.steady) != SILENCE_HARMLESS;
        if (is_busy) {
            deny_as_busy(fallback, txn, i);
        } else if (!counter->has_row) {
            decide_here(fallback, txn, i, !admits || txn->request.verb == HR_HOLD_PEEK, now);
        }
        const bool passes =
            counter->row.allowed || hr_terms_mode(&counter->touch.terms, counter->touch.limit) == HR_SHADOW;
        admits &= passes;
        limits_admit &= passes || is_busy;
    }
    txn->fallback.is_denied_as_busy = limits_admit && !admits;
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
