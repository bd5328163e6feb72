#include "region/commit/conflict.h"

/* A request may wait for the holds that this counter had at its first denial only if it is older than all of them, so
 * waits form no cycle. *ret_blocker is the newest such hold. */
static enum hr_conflict wait_or_die(const struct hr_participant *participant, struct hr_id128 counter,
                                    const struct hr_hold *hold, struct hr_hold **ret_blocker)
{
    enum hr_conflict conflict = HR_CONFLICT_NONE;
    uint32_t number = hr_undo_log_of(&participant->undo_log, counter);
    for (; number != 0; number = participant->undo_log.all[number].older) {
        struct hr_hold *other = &participant->holds.all[participant->undo_log.all[number].owner];
        if (other->opened > hold->denial.at) {
            continue;
        }
        if (conflict == HR_CONFLICT_NONE) {
            *ret_blocker = other;
        }
        if (!hr_hold_is_older(hold, other)) {
            return HR_CONFLICT_DIE;
        }
        conflict = HR_CONFLICT_WAIT;
    }
    return conflict;
}

enum hr_conflict hr_conflict_in_queue(const struct hr_participant *participant, const struct hr_hold *hold,
                                      struct hr_hold **ret_blocker)
{
    const struct hr_undo_log *log = &participant->undo_log;
    enum hr_conflict conflict = HR_CONFLICT_NONE;
    for (uint32_t i = 0; i < participant->wire->counter_count && conflict != HR_CONFLICT_DIE; i++) {
        uint32_t number = hr_undo_log_of(log, participant->wire->counters[i].id);
        while (number != 0 && (log->all[number].taken.options & HR_TERM_QUEUED) == 0) {
            number = log->all[number].older;
        }
        if (number != 0) {
            *ret_blocker = &participant->holds.all[log->all[number].owner];
            conflict = hr_hold_is_older(hold, *ret_blocker) ? HR_CONFLICT_WAIT : HR_CONFLICT_DIE;
        }
    }
    return conflict;
}

/* An exhausted hot bucket always has an open hold, and other nodes deny its requests without waiting for holds. */
static bool is_exhausted_bucket(const struct hr_participant *participant, struct hr_id128 counter)
{
    return participant->context->config.hot != NULL &&
           hr_outstanding_is_exhausted_bucket(participant->context->config.limiter, counter);
}

bool hr_conflict_on_counter(const struct hr_participant *participant, struct hr_id128 counter)
{
    return participant->open_count > 0 && hr_undo_log_of(&participant->undo_log, counter) != 0 &&
           !is_exhausted_bucket(participant, counter);
}

static uint64_t returned_at(const struct hr_participant *participant, struct hr_id128 counter)
{
    return participant->returns[counter.lo % HR_RETURNS_COUNT];
}

bool hr_conflict_on_request(const struct hr_participant *participant, const struct hr_touches *touches)
{
    for (uint32_t i = 0; participant->open_count > 0 && i < touches->count; i++) {
        if (hr_terms_mode(&touches->at[i].terms, touches->at[i].limit) == HR_ENFORCE &&
            hr_conflict_on_counter(participant, touches->at[i].counter)) {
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
 * change, and a lifetime quota while holds have its last units. */
static bool never_fits(const struct hr_row *row)
{
    return row->reason != HR_REASON_NONE || (row->retry_after_ms == HR_NEVER_MS && !hr_limit_is_strict(row->limit) &&
                                             row->limit->rule.unit != HR_LIFETIME);
}

bool hr_holds_never_fits(const struct hr_decision *denied)
{
    bool never = true;
    for (uint32_t i = 0; i < denied->row_count; i++) {
        never &= !denies(&denied->rows[i]) || never_fits(&denied->rows[i]);
    }
    return never;
}

/* True if the cost would fit after all holds on this counter were aborted. Always true for a strict cap, whose row does
 * not show what remains of this region's share. */
static bool fits_without_holds(const struct hr_participant *participant, const struct hr_row *row, uint64_t cost)
{
    if (is_exhausted_bucket(participant, row->counter)) {
        return false;
    }
    if (cost == 0) {
        cost = 1; /* cost 0 is denied in debt */
    }
    uint64_t free = hr_limit_is_strict(row->limit) ? cost : row->remaining;
    uint32_t number = hr_undo_log_of(&participant->undo_log, row->counter);
    for (; number != 0 && free < cost; number = participant->undo_log.all[number].older) {
        free += participant->undo_log.all[number].taken.cost;
    }
    return free >= cost;
}

/* True if every denying counter would still deny after all holds were aborted. */
static bool is_final(const struct hr_participant *participant, const struct hr_decision *denied, const uint64_t *costs)
{
    bool is = true;
    for (uint32_t i = 0; is && i < denied->row_count; i++) {
        const struct hr_row *row = &denied->rows[i];
        is = !denies(row) || never_fits(row) || !fits_without_holds(participant, row, costs[i]);
    }
    return is;
}

/* Records when the denial began: it stands if the holds that were open then commit. The record restarts if a counter
 * has had a charge undone since (the cost may have fitted briefly), or if a further counter denies (perhaps because of
 * a hold that will abort). */
static void note_denial(const struct hr_participant *participant, const struct hr_decision *denied,
                        struct hr_denial *denial)
{
    struct hr_denial now = {.at = participant->events};
    bool is_new = denial->at == 0;
    for (uint32_t i = 0; i < denied->row_count; i++) {
        uint64_t bit = (uint64_t)denies(&denied->rows[i]) << (i % 64);
        now.rows[i / 64] |= bit;
        is_new |= (bit & ~denial->rows[i / 64]) != 0 || returned_at(participant, denied->rows[i].counter) > denial->at;
    }
    if (is_new) {
        *denial = now;
    }
}

/* True if a hold that was open at `at` is still open on the counter. */
static bool was_held(const struct hr_participant *participant, struct hr_id128 counter, uint64_t at)
{
    uint32_t number = hr_undo_log_of(&participant->undo_log, counter);
    while (number != 0 && participant->holds.all[participant->undo_log.all[number].owner].opened > at) {
        number = participant->undo_log.all[number].older;
    }
    return number != 0;
}

bool hr_conflict_may_clear(const struct hr_participant *participant, const struct hr_decision *denied,
                           const struct hr_touches *touches, uint64_t cost, struct hr_denial *denial)
{
    uint64_t costs[HR_TOUCHED_MAX];
    for (uint32_t i = 0; i < denied->row_count; i++) {
        costs[i] = i < touches->count ? hr_terms_cost(&touches->at[i].terms, cost) : cost;
    }
    if (is_final(participant, denied, costs)) {
        return false;
    }
    note_denial(participant, denied, denial);
    for (uint32_t i = 0; i < denied->row_count; i++) {
        if (denies(&denied->rows[i]) && was_held(participant, denied->rows[i].counter, denial->at)) {
            return true;
        }
    }
    return false;
}

enum hr_conflict hr_conflict_of(const struct hr_participant *participant, struct hr_hold *hold,
                                struct hr_hold **ret_blocker)
{
    enum hr_conflict conflict = HR_CONFLICT_NONE;
    uint64_t costs[HR_TOUCHED_MAX];
    for (uint32_t i = 0; i < participant->before.row_count; i++) {
        costs[i] = hr_terms_cost(&participant->wire->counters[i].terms, participant->wire->cost);
    }
    if (is_final(participant, &participant->before, costs)) {
        return conflict;
    }
    note_denial(participant, &participant->before, &hold->denial);
    for (uint32_t i = 0; i < participant->before.row_count && conflict != HR_CONFLICT_DIE; i++) {
        const struct hr_row *row = &participant->before.rows[i];
        if (denies(row)) {
            enum hr_conflict one = wait_or_die(participant, row->counter, hold, ret_blocker);
            conflict = hr_max(one, conflict);
        }
    }
    return conflict;
}
