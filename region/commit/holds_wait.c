#include "region/commit/holds_state.h"

/* --- wait queues --- */

static bool is_older(uint64_t priority, uint64_t coordinator, const struct hr_hold *than)
{
    return priority != than->priority ? priority < than->priority : coordinator < than->key.coordinator;
}

static void put_due(struct hr_holds *holds, uint32_t at, uint32_t index)
{
    holds->due[at] = index;
    holds->holds[index].due_at = at + 1;
}

/* True if the request of hold `one` is older than that of `other`. Both are indices. */
static bool goes_first(const struct hr_holds *holds, uint32_t one, uint32_t other)
{
    const struct hr_hold *hold = &holds->holds[one];
    return is_older(hold->priority, hold->key.coordinator, &holds->holds[other]);
}

/* Inserts a hold into the heap, sifting from the empty position `at`. */
static void sift_due(struct hr_holds *holds, uint32_t at, uint32_t index)
{
    for (; at > 0 && goes_first(holds, index, holds->due[(at - 1) / 2]); at = (at - 1) / 2) {
        put_due(holds, at, holds->due[(at - 1) / 2]);
    }
    for (uint32_t next = 2 * at + 1; next < holds->due_count; next = 2 * at + 1) {
        next += next + 1 < holds->due_count && goes_first(holds, holds->due[next + 1], holds->due[next]);
        if (!goes_first(holds, holds->due[next], index)) {
            break;
        }
        put_due(holds, at, holds->due[next]);
        at = next;
    }
    put_due(holds, at, index);
}

void hr_hold_stop_waiting(struct hr_holds *holds, struct hr_hold *hold)
{
    if (hold->due_at != 0) {
        uint32_t at = hold->due_at - 1, last = holds->due[--holds->due_count];
        if (at < holds->due_count) {
            sift_due(holds, at, last);
        }
    } else if (hold->waits_for != 0) {
        struct hr_hold *blocker = &holds->holds[hold->waits_for - 1];
        *(hold->before == 0 ? &blocker->waiters : &holds->holds[hold->before - 1].behind) = hold->behind;
        if (hold->behind != 0) {
            holds->holds[hold->behind - 1].before = hold->before;
        }
    }
    hold->due_at = hold->waits_for = 0;
}

void hr_hold_make_due(struct hr_holds *holds, struct hr_hold *hold)
{
    if (hold->due_at == 0) {
        hr_hold_stop_waiting(holds, hold);
        sift_due(holds, holds->due_count++, (uint32_t)(hold - holds->holds));
    }
}

void hr_hold_wait(struct hr_holds *holds, struct hr_hold *hold, hr_ns again_at)
{
    hold->again_at = again_at;
    hr_holds_wake_by(holds, again_at);
}

void hr_hold_wait_for(struct hr_holds *holds, struct hr_hold *hold, uint32_t blocker, hr_ns until)
{
    uint32_t *first = &holds->holds[blocker - 1].waiters, number = (uint32_t)(hold - holds->holds) + 1;
    hold->waits_for = blocker;
    hold->before = 0;
    hold->behind = *first;
    if (*first != 0) {
        holds->holds[*first - 1].before = number;
    }
    *first = number;
    hr_hold_wait(holds, hold, until);
    holds->counts.waited++;
}

/* --- conflicts --- */

/* A request may wait for the holds that this counter had at its first denial only if it is older than all of them, so
 * waits form no cycle. *ret_blocker is the number of the newest such hold. */
static enum hr_conflict conflict_on(const struct hr_holds *holds, struct hr_id128 counter, const struct hr_hold *hold,
                                    uint32_t *ret_blocker)
{
    enum hr_conflict conflict = HR_CONFLICT_NONE;
    uint32_t number = hr_undo_log_of(&holds->undo_log, counter);
    for (; number != 0; number = holds->undo_log.all[number].older) {
        uint32_t owner = holds->undo_log.all[number].owner;
        const struct hr_hold *other = &holds->holds[owner];
        if (other->opened > hold->denial.at) {
            continue;
        }
        *ret_blocker = conflict == HR_CONFLICT_NONE ? owner + 1 : *ret_blocker;
        if (!is_older(hold->priority, hold->key.coordinator, other)) {
            return HR_CONFLICT_DIE;
        }
        conflict = HR_CONFLICT_WAIT;
    }
    return conflict;
}

/* Other nodes deny such a bucket's requests without waiting for its holds, and it always has an open hold. */
static bool is_exhausted_bucket(const struct hr_holds *holds, struct hr_id128 counter)
{
    return holds->config.hot != NULL && hr_outstanding_is_exhausted_bucket(holds->config.limiter, counter);
}

bool hr_holds_has(const struct hr_holds *holds, struct hr_id128 counter)
{
    return holds->open_count > 0 && hr_undo_log_of(&holds->undo_log, counter) != 0 &&
           !is_exhausted_bucket(holds, counter);
}

uint64_t hr_holds_units(const struct hr_holds *holds, struct hr_id128 counter)
{
    uint64_t units = 0;
    uint32_t number = hr_undo_log_of(&holds->undo_log, counter);
    for (; number != 0 && units < HR_COST_MAX; number = holds->undo_log.all[number].older) {
        units += holds->undo_log.all[number].taken.cost;
    }
    return units < HR_COST_MAX ? units : HR_COST_MAX;
}

static uint64_t returned_at(const struct hr_holds *holds, struct hr_id128 counter)
{
    return holds->returns[counter.lo % HR_RETURNS_COUNT];
}

bool hr_holds_affect(const struct hr_holds *holds, const struct hr_touches *touches)
{
    for (uint32_t i = 0; holds->open_count > 0 && i < touches->count; i++) {
        if (hr_terms_mode(&touches->at[i].terms, touches->at[i].limit) == HR_ENFORCE &&
            hr_holds_has(holds, touches->at[i].counter)) {
            return true;
        }
    }
    return false;
}

static bool denies(const struct hr_row *row)
{
    return !row->allowed && hr_row_mode(row) == HR_ENFORCE;
}

/* True if the row denies whatever is undone. A strict cap also says "never" while its share has no income, which may
 * change. */
static bool is_above(const struct hr_row *row)
{
    return row->reason != HR_REASON_NONE || (row->retry_after_ms == HR_NEVER_MS && !hr_limit_is_strict(row->limit));
}

bool hr_holds_never_fits(const struct hr_decision *denied)
{
    bool never = true;
    for (uint32_t i = 0; i < denied->row_count; i++) {
        never &= !denies(&denied->rows[i]) || is_above(&denied->rows[i]);
    }
    return never;
}

/* True if the cost would fit after all holds on this counter were aborted. Always true for a strict cap, whose row does
 * not show what remains of this region's share. */
static bool is_held(const struct hr_holds *holds, const struct hr_row *row, uint64_t cost)
{
    if (is_exhausted_bucket(holds, row->counter)) {
        return false;
    }
    cost = cost > 0 ? cost : 1; /* cost 0 is denied in debt */
    uint64_t free = hr_limit_is_strict(row->limit) ? cost : row->remaining;
    uint32_t number = hr_undo_log_of(&holds->undo_log, row->counter);
    for (; number != 0 && free < cost; number = holds->undo_log.all[number].older) {
        free += holds->undo_log.all[number].taken.cost;
    }
    return free >= cost;
}

/* True if every denying counter would still deny after all holds were aborted. */
static bool is_final(const struct hr_holds *holds, const struct hr_decision *denied, const uint64_t *costs)
{
    bool is = true;
    for (uint32_t i = 0; is && i < denied->row_count; i++) {
        const struct hr_row *row = &denied->rows[i];
        is = !denies(row) || is_above(row) || !is_held(holds, row, costs[i]);
    }
    return is;
}

/* Records when the denial began. It was right at that time if the holds of that time commit. The record restarts if a
 * counter has had a charge undone since (the cost may have fitted briefly), or if a further counter denies (perhaps
 * because of a hold that will abort). */
static void note_denial(const struct hr_holds *holds, const struct hr_decision *denied, struct hr_denial *denial)
{
    struct hr_denial now = {.at = holds->events};
    bool is_new = denial->at == 0;
    for (uint32_t i = 0; i < denied->row_count; i++) {
        uint64_t bit = (uint64_t)denies(&denied->rows[i]) << (i % 64);
        now.rows[i / 64] |= bit;
        is_new |= (bit & ~denial->rows[i / 64]) != 0 || returned_at(holds, denied->rows[i].counter) > denial->at;
    }
    *denial = is_new ? now : *denial;
}

/* True if a hold that was open at `at` is still open on the counter. */
static bool was_held(const struct hr_holds *holds, struct hr_id128 counter, uint64_t at)
{
    uint32_t number = hr_undo_log_of(&holds->undo_log, counter);
    while (number != 0 && holds->holds[holds->undo_log.all[number].owner].opened > at) {
        number = holds->undo_log.all[number].older;
    }
    return number != 0;
}

bool hr_holds_may_yet_fit(const struct hr_holds *holds, const struct hr_decision *denied,
                          const struct hr_touches *touches, uint64_t cost, struct hr_denial *denial)
{
    uint64_t costs[HR_TOUCHED_MAX];
    for (uint32_t i = 0; i < denied->row_count; i++) {
        costs[i] = i < touches->count ? hr_terms_cost(&touches->at[i].terms, cost) : cost;
    }
    if (is_final(holds, denied, costs)) {
        return false;
    }
    note_denial(holds, denied, denial);
    for (uint32_t i = 0; i < denied->row_count; i++) {
        if (denies(&denied->rows[i]) && was_held(holds, denied->rows[i].counter, denial->at)) {
            return true;
        }
    }
    return false;
}

enum hr_conflict hr_hold_conflict(const struct hr_holds *holds, struct hr_hold *hold, uint32_t *ret_blocker)
{
    enum hr_conflict conflict = HR_CONFLICT_NONE;
    uint64_t costs[HR_TOUCHED_MAX];
    for (uint32_t i = 0; i < holds->before.row_count; i++) {
        costs[i] = hr_terms_cost(&holds->wire.counters[i].terms, holds->wire.cost);
    }
    if (is_final(holds, &holds->before, costs)) {
        return conflict;
    }
    note_denial(holds, &holds->before, &hold->denial);
    for (uint32_t i = 0; i < holds->before.row_count && conflict != HR_CONFLICT_DIE; i++) {
        const struct hr_row *row = &holds->before.rows[i];
        if (denies(row)) {
            enum hr_conflict one = conflict_on(holds, row->counter, hold, ret_blocker);
            conflict = one > conflict ? one : conflict;
        }
    }
    return conflict;
}
