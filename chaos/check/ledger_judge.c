/* Judges answers by the accounts of their counters. */
#include <inttypes.h>

#include "base/minmax.h"
#include "chaos/check/ledger_state.h"
#include "limiter/persist/snapshot.h"
#include "region/global/strict/waterfill.h"
#include "region/hot/hot_wire.h"

/* A region that has started, or whose shares or owners have changed, has its reserve again after this time. */
#define RESERVE_RETURNS_NS (12 * HR_NS_PER_S)

/* A node that denies for an exhausted hot counter learns of its refill this much later. */
#define HOT_LAG_NS (3 * HR_NS_PER_MS)

/* --- bounds --- */

/* The level in a hot block may include a hold for as long as the block lasts. */
uint64_t hr_ledger_held(const struct hr_ledger_entry *entry)
{
    struct hr_account *account = entry->account;
    hr_ns lasts_ns = entry->limit->is_loose ? HR_LEDGER_REPORTED_NS
                     : account->was_hot     ? HR_HOT_LIFETIME_NS
                                            : HR_LEDGER_GIVEN_BACK_NS;
    hr_ns age_ns = entry->query->at - account->held_since;
    if (age_ns > lasts_ns) {
        account->held[1] = age_ns > 2 * lasts_ns ? 0 : account->held[0];
        account->held[0] = 0;
        account->held_since = entry->query->at;
    }
    return account->held[0] + account->held[1];
}

/* Why `least` is no bound of a regional counter now, or NONE. */
static enum hr_excuse excuse_for_least(const struct hr_ledger_entry *entry)
{
    const struct hr_account *account = entry->account;
    const enum hr_excuse loss = hr_outage_excuse_for_loss(entry->ledger, &entry->domain->outage, entry->limit);
    if (loss != HR_EXCUSE_NONE) {
        return loss;
    }
    if (account->window.is_shifted) {
        return HR_EXCUSE_SHIFTED;
    }
    return hr_excuse_if(account->credits > 0 || account->credited_until > entry->query->sent, HR_EXCUSE_CREDIT);
}

static bool has_least(const struct hr_ledger_entry *entry)
{
    return hr_entry_is_regional(entry) && excuse_for_least(entry) == HR_EXCUSE_NONE;
}

/* An undo gives back whole units, so also the part of one that had drained before the bucket's next charge. */
static uint64_t least_spent(const struct hr_ledger_entry *entry)
{
    const struct hr_account *account = entry->account;
    bool may_be_undone = hr_entry_is_bucket(entry) && account->unsettled + account->duplicates > 0;
    return hr_minus(hr_spending_spent(&account->least, entry->rule, entry->times.least_late),
                    hr_checker_widen(entry->ledger->config.checker, HR_EXCUSE_UNDO_ROUNDING, may_be_undone));
}

/* The reserve of a strict quota shrinks with the time left in its period. Its rule lacks one unit for rounding. */
static uint64_t capacity_of(const struct hr_ledger_entry *entry)
{
    const struct hr_rule *rule = entry->rule;
    if (!entry->limit->is_strict || rule->algorithm != HR_QUOTA) {
        return rule->capacity;
    }
    const struct hr_period period = hr_model_period_at(rule, entry->times.most_early / HR_NS_PER_S);
    hr_ns left_ns = hr_max(period.end_s * HR_NS_PER_S - entry->times.most_late, (hr_ns)0);
    int64_t reserve = hr_mul_div((int64_t)rule->capacity + 1, left_ns, (period.end_s - period.begin_s) * HR_NS_PER_S);
    return hr_min(rule->capacity, (uint64_t)reserve);
}

/* A bucket's reserve is empty when the region has started, or its owners or shares have changed. The other algorithms
 * keep their usage through new shares, and may be short for the rest of the period. So is a region that has lost
 * stores, and one that goes on without an owner's store, until the outage ends. */
static enum hr_excuse excuse_for_reserve(const struct hr_ledger_entry *entry)
{
    const struct hr_ledger *ledger = entry->ledger;
    struct hr_account *account = entry->account;
    hr_ns at = entry->query->at,
          back_at = hr_max(entry->domain->moved_at, ledger->shares_changed_at) + RESERVE_RETURNS_NS;
    if (hr_entry_is_bucket(entry) && account->refilled_at <= back_at) {
        hr_ns now = hr_ledger_times(ledger, entry->limit, at, at).most_late;
        hr_spending_owe_at_least(&account->most, entry->rule, now - hr_max(at - back_at, (hr_ns)0),
                                 entry->rule->capacity + 1);
        account->refilled_at = at;
    }
    if (capacity_of(entry) == 0) {
        return HR_EXCUSE_STRICT_LOAN;
    }
    if (entry->query->sent <= back_at || (!hr_entry_is_bucket(entry) && ledger->shares_changed_at != 0)) {
        return HR_EXCUSE_RESERVE_RETURNS;
    }
    const bool may_have_forfeited = entry->domain->has_forfeited || entry->domain->outage.was_uncopied;
    return hr_excuse_if(!hr_entry_is_bucket(entry) && may_have_forfeited, HR_EXCUSE_FORFEIT);
}

/* Why `most` is no bound now, or NONE. */
static enum hr_excuse excuse_for_most(const struct hr_ledger_entry *entry)
{
    const struct hr_bounds_query *query = entry->query;
    if (query->at - query->sent > HR_LEDGER_SETTLES_NS) {
        return HR_EXCUSE_SLOW_ANSWER;
    }
    if (entry->account->freed_until > query->sent) {
        return HR_EXCUSE_CREDIT;
    }
    if (entry->limit->limit->penalty != NULL) {
        return HR_EXCUSE_DENIES_EARLY;
    }
    if (query->has_other_limits) {
        return hr_query_limits_excuse(query);
    }
    if (entry->limit->is_loose) {
        hr_ns presumed_ns = HR_LEDGER_SETTLES_NS + (hr_ns)(hr_rule_is_window(entry->rule) ? entry->rule->period_ns : 0);
        if (entry->rule->algorithm != HR_FIXED_WINDOW && entry->rule->algorithm != HR_QUOTA) {
            return HR_EXCUSE_LOOSE_LATE;
        }
        if (hr_domain_is_disturbed(entry->domain)) {
            return HR_EXCUSE_OPEN_OUTAGE;
        }
        return hr_excuse_if(query->sent <= entry->domain->apart_at + presumed_ns, HR_EXCUSE_PRESUMED);
    }
    return entry->limit->is_strict ? excuse_for_reserve(entry) : HR_EXCUSE_NONE;
}

/* The most that the counter can have counted at any time of the call, apart from the call itself. ret_excuse is NULL
 * unless an answer is judged by that. It is set to the reason for HR_LEDGER_UNKNOWN, or to NONE. */
static uint64_t most_spent(const struct hr_ledger_entry *entry, bool counts_holds, enum hr_excuse *ret_excuse)
{
    const struct hr_account *account = entry->account;
    const struct hr_outage *outage = &entry->domain->outage;
    struct hr_checker *checker = ret_excuse != NULL ? entry->ledger->config.checker : NULL;
    const enum hr_excuse excuse = excuse_for_most(entry);
    if (ret_excuse != NULL) {
        *ret_excuse = excuse;
    }
    if (excuse != HR_EXCUSE_NONE) {
        return HR_LEDGER_UNKNOWN;
    }
    hr_checker_widen(checker, HR_EXCUSE_MOVE_TRANSIT,
                     entry->domain->moving_since != 0 && entry->rule->algorithm != HR_QUOTA);
    hr_checker_widen(checker, HR_EXCUSE_HOT_EXHAUSTED, account->was_hot);
    hr_ns lag_ns = (entry->domain->moving_since != 0 ? HR_LEDGER_TRANSIT_NS : 0) + (account->was_hot ? HOT_LAG_NS : 0) +
                   hr_entry_pairing_ns(entry);
    uint64_t units = hr_spending_spent(&account->most, entry->rule, entry->times.most_early - lag_ns);
    /* A call in flight may have aborted a hold and taken another. The first leaves at most its cost, and at most what
     * has drained since (note_holds). */
    if (hr_entry_is_bucket(entry) && account->pending > 0 && account->low_at >= account->holding_since) {
        hr_checker_widen(checker, HR_EXCUSE_HOLD_REFILL, 1);
        lag_ns += hr_max(entry->query->sent - account->holding_since, (hr_ns)0);
        units = hr_min(units + account->pending,
                       hr_spending_spent(&account->most, entry->rule, entry->times.most_early - lag_ns));
    }
    bool may_be_joined = outage->has_moved && entry->rule->algorithm == HR_SLIDING_LOG &&
                         account->outage_units > HR_SNAPSHOT_ENTRIES_MAX;
    if (may_be_joined || account->window.is_renewed || hr_outage_may_renew(entry->ledger, outage, entry->limit)) {
        units += hr_checker_widen(checker, HR_EXCUSE_RENEWED, hr_minus(account->outage_units, units));
    }
    units += hr_checker_widen(checker, HR_EXCUSE_HOT_LOOSE,
                              entry->limit->is_loose ? hr_query_in_blocks(entry->query, entry->touch->counter) : 0);
    units +=
        hr_checker_widen(checker, HR_EXCUSE_HOLDS,
                         counts_holds || account->was_hot || !hr_entry_is_regional(entry) ? hr_ledger_held(entry) : 0);
    return units + hr_checker_widen(checker, HR_EXCUSE_OVERLAP, account->pending) +
           hr_checker_widen(checker, HR_EXCUSE_OPEN_OUTAGE, account->unsettled + account->duplicates);
}

bool hr_ledger_may_deny(const struct hr_ledger_entry *entry)
{
    return entry->account->was_hot || most_spent(entry, true, NULL) + entry->touch->cost > capacity_of(entry);
}

/* The central limiter follows only admissions, so it may have counted other denials. It sees each call later than the
 * cluster, so their first-use windows agree only until the first one ends. */
static bool is_exact(const struct hr_ledger_entry *entry)
{
    const struct hr_account *account = entry->account;
    bool has_same_window = !hr_model_is_first_use(entry->rule) ||
                           (account->window.is_first && entry->times.least_late < account->window.open_until);
    return has_same_window && has_least(entry) && account->booked_at < entry->query->sent &&
           !entry->limit->limit->denies_all && !entry->limit->limit->count_denied &&
           hr_spending_spent(&account->least, entry->rule, entry->times.least_late) == most_spent(entry, true, NULL);
}

/* --- judging --- */

void hr_ledger_judge_misconfigured(const struct hr_ledger_entry *entry)
{
    uint64_t least = least_spent(entry);
    if (has_least(entry) && entry->account->debited_at < entry->query->sent && entry->touch->cost > 0 &&
        least + entry->touch->cost > entry->rule->capacity) {
        hr_checker_note(entry->ledger->config.checker, HR_CHECK_ADMITS, false, entry->query->at,
                        HR_ENTRY_FORMAT "a request was admitted with at least %" PRIu64 " of %" PRIu64 " spent",
                        HR_ENTRY_VALUES(entry), least, entry->rule->capacity);
    }
}

/* Wrong if most + cost <= room. Right if least + cost > room. Between the two it is judged only if the bounds differ by
 * at most one unit. A check waits for the outcome of holds and for the recall of hot blocks, unless another limit
 * denies it anyway. Returns why it is not judged, or NONE. */
static enum hr_excuse judge_denial(const struct hr_ledger_entry *entry, const struct hr_response_decision *told,
                                   bool may_other_deny)
{
    uint64_t room = capacity_of(entry) + hr_rule_refill(entry->rule, (int64_t)entry->query->max_wait_ms - 1);
    uint64_t least =
        hr_spending_spent(&entry->account->least, entry->rule, entry->times.least_early) + entry->account->pending;
    enum hr_excuse excuse = HR_EXCUSE_FALLBACK;
    uint64_t most = told->degraded ? HR_LEDGER_UNKNOWN : most_spent(entry, may_other_deny, &excuse);
    uint64_t cost = entry->touch->cost;
    if (may_other_deny && entry->account->was_hot && most + cost <= room) {
        most = HR_LEDGER_UNKNOWN;
        excuse = HR_EXCUSE_OTHER_DENIER;
    }
    if (entry->limit->limit->denies_all || cost > entry->limit->limit->rule.capacity) {
        least = most = HR_LEDGER_UNKNOWN;
    }
    if (hr_entry_is_bucket(entry) && hr_entry_is_regional(entry) && most < HR_LEDGER_UNKNOWN) {
        struct hr_spending *shown = &entry->account->shown;
        least =
            hr_max(least, hr_spending_spent(shown, entry->rule, entry->times.least_early) + entry->account->pending);
        hr_spending_owe_at_least(shown, entry->rule, entry->times.least_late,
                                 hr_minus(room, cost + entry->account->pending));
    }
    if (least + cost <= room && most + cost > room && most > least + 1) {
        return excuse != HR_EXCUSE_NONE ? excuse : HR_EXCUSE_UNCERTAIN_COUNT;
    }
    hr_checker_widen(entry->ledger->config.checker, HR_EXCUSE_STRICT_LOAN,
                     entry->limit->is_strict); /* see reserve_rule */
    hr_checker_note(entry->ledger->config.checker, entry->limit->is_strict ? HR_CHECK_RESERVE : HR_CHECK_DENIES,
                    most + cost > room, entry->query->at,
                    HR_ENTRY_FORMAT "a cost of %" PRIu64 " was denied with at most %" PRIu64 " of %" PRIu64 " spent",
                    HR_ENTRY_VALUES(entry), cost, most, room);
    return HR_EXCUSE_NONE;
}

static bool judge_admission(const struct hr_ledger_entry *entry, const struct hr_response_decision *told)
{
    struct hr_checker *checker = entry->ledger->config.checker;
    enum hr_check check = entry->rule->algorithm == HR_CONCURRENCY ? HR_CHECK_LEASES : HR_CHECK_ADMITS;
    uint64_t cost = entry->touch->cost, capacity = entry->rule->capacity;
    bool waits = entry->query->max_wait_ms > 0 && told->delay_ms > 0;
    if (hr_checker_skip(checker, check, told->degraded ? HR_EXCUSE_FALLBACK : excuse_for_least(entry)) ||
        hr_checker_skip(checker, check,
                        hr_excuse_if(entry->account->debited_at >= entry->query->sent, HR_EXCUSE_OVERLAP))) {
        return false;
    }
    uint64_t least = least_spent(entry);
    uint64_t room = capacity + (waits ? hr_rule_refill(entry->rule, told->delay_ms) + 1 : 0);
    hr_checker_note(checker, check, cost == 0 || least + cost <= room, entry->query->at,
                    HR_ENTRY_FORMAT "a cost of %" PRIu64 " was admitted with at least %" PRIu64 " of %" PRIu64 " spent",
                    HR_ENTRY_VALUES(entry), cost, least, room);
    if (waits) {
        enum hr_excuse excuse;
        bool is_needed =
            most_spent(entry, true, &excuse) + cost > capacity + hr_rule_refill(entry->rule, told->delay_ms - 1);
        hr_checker_waive(checker, excuse);
        hr_checker_note(checker, HR_CHECK_DENIES, is_needed && told->delay_ms <= entry->query->max_wait_ms,
                        entry->query->at,
                        HR_ENTRY_FORMAT "a cost of %" PRIu64 " must wait for %" PRId64 " ms, which is too long",
                        HR_ENTRY_VALUES(entry), cost, told->delay_ms);
    }
    return true;
}

/* No wait helps against a spent lifetime quota. A loose cap that presumes usage has a short one (loose.h). */
static void judge_endless_wait(const struct hr_ledger_entry *entry, const struct hr_response_decision *told)
{
    const struct hr_limit *limit = entry->limit->limit;
    const struct hr_response_row *row = hr_decision_row(told, limit->name);
    if (told->degraded || limit->penalty != NULL) {
        hr_checker_skip(entry->ledger->config.checker, HR_CHECK_DENIES,
                        told->degraded ? HR_EXCUSE_FALLBACK : HR_EXCUSE_DENIES_EARLY);
        return;
    }
    int64_t wait_ms = row != NULL && told->retry_after_ms == -1 ? row->retry_after_ms : told->retry_after_ms;
    hr_checker_note(entry->ledger->config.checker, HR_CHECK_DENIES, wait_ms == -1, entry->query->at,
                    HR_ENTRY_FORMAT "a spent lifetime quota is said to admit in %" PRId64 " ms", HR_ENTRY_VALUES(entry),
                    wait_ms);
}

/* Why a peek has no lower bound, or NONE. */
static enum hr_excuse excuse_for_lower(const struct hr_ledger_entry *entry)
{
    if (!hr_entry_is_regional(entry)) {
        return entry->limit->is_loose ? HR_EXCUSE_LOOSE_UNHEARD : HR_EXCUSE_STRICT_LOAN;
    }
    const enum hr_excuse excuse = excuse_for_least(entry);
    return excuse != HR_EXCUSE_NONE ? excuse
                                    : hr_excuse_if(entry->account->booked_at >= entry->query->sent, HR_EXCUSE_OVERLAP);
}

void hr_ledger_judge_peek(const struct hr_ledger_entry *entry, const struct hr_response_decision *told)
{
    struct hr_checker *checker = entry->ledger->config.checker;
    const struct hr_response_row *row = hr_decision_row(told, entry->limit->limit->name);
    if (row == NULL || told->degraded || entry->limit->limit->denies_all) {
        hr_checker_skip(checker, entry->query->check,
                        told->degraded ? HR_EXCUSE_FALLBACK
                        : row == NULL  ? HR_EXCUSE_MISSING_ROW
                                       : HR_EXCUSE_DENIES_EARLY);
        return;
    }
    const enum hr_excuse no_lower = excuse_for_lower(entry);
    const bool has_lower = no_lower == HR_EXCUSE_NONE;
    uint64_t least = has_lower ? least_spent(entry) : 0;
    enum hr_excuse no_upper;
    uint64_t most = most_spent(entry, true, &no_upper), capacity = capacity_of(entry);
    if (!has_lower && most >= capacity) {
        hr_checker_skip(checker, entry->query->check, no_lower);
        return;
    }
    hr_checker_waive(checker, has_lower ? no_upper : no_lower); /* one half is still checked */
    uint64_t left = row->is_shared ? row->region_remaining : row->remaining;
    bool holds = left >= hr_minus(capacity, most) && (!has_lower || left <= hr_minus(capacity, least));
    enum hr_check check = entry->rule->algorithm == HR_QUOTA && entry->query->check == HR_CHECK_DENIES
                              ? HR_CHECK_ONCE
                              : entry->query->check;
    hr_checker_note(checker, check, holds, entry->query->at,
                    HR_ENTRY_FORMAT "%" PRIu64 " of %" PRIu64 " are said to be left, after %" PRIu64 " to %" PRIu64
                                    " were spent",
                    HR_ENTRY_VALUES(entry), left, capacity, least, hr_min(most, hr_max(capacity, least)));
}

void hr_ledger_judge(const struct hr_ledger_entry *entry, const struct hr_response_decision *told, bool may_other_deny,
                     struct hr_ledger_finding *finding)
{
    const struct hr_ledger_clocks *clocks = &entry->ledger->clocks;
    hr_checker_widen(entry->ledger->config.checker, HR_EXCUSE_CLOCK_ERROR,
                     clocks->steady_error > 0 || hr_ledger_wall_error(entry->ledger) > 0 || clocks->lag_ns > 0 ||
                         clocks->has_steps); /* see hr_ledger_times */
    finding->is_exact = finding->is_exact && is_exact(entry);
    if (told->allowed && hr_entry_is_regional(entry)) {
        finding->is_judged &= judge_admission(entry, told);
    } else if (!told->allowed && hr_span_equal(told->decided_by, entry->limit->limit->name)) {
        const enum hr_excuse excuse = judge_denial(entry, told, may_other_deny);
        finding->is_judged = excuse == HR_EXCUSE_NONE;
        if (!finding->is_judged) {
            finding->excuse = excuse;
        }
        if (hr_model_is_lifetime(entry->rule)) {
            judge_endless_wait(entry, told);
        }
    }
}
