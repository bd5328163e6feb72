/* Windows from first use. Such a window ends one period after the admission that opened it, so an account keeps the
 * earliest and the latest end of the last window that it knows. A call that is certainly after that window is in one
 * that was opened by a call which may have been admitted since. Units count in `least` until the earliest end of their
 * window, and in `most` until the latest.
 *
 * Each call at a window's edge moves the two ends apart. An answer that tells the time to the end is judged by them,
 * and then narrows them.
 *
 * A failover must keep the end of a window that was safe before the outage and outlasts it. Any other window may be
 * opened again, so its units count as new. If the failover undoes a reset, the window that it closed is back. What the
 * fallback admitted may open a window as of that time, also if it arrives after its own window has ended. If the node
 * had a copy, that window ends with the copy's, which is late by the copy's transit (docs/internals/bounds.md). */
#include <inttypes.h>

#include "base/minmax.h"
#include "chaos/check/ledger_state.h"

/* A window is on both disks within this time and two flush intervals. */
#define SAFE_NS HR_NS_PER_S

/* The most by which an owner overestimates the age of a late charge that was held up (region/fallback/journal.c). */
#define OVERAGED_NS (500 * HR_NS_PER_MS)

/* The earliest on the clock of `least`, the latest on that of `most`. */
struct ends {
    hr_ns early, late;
};

static hr_ns period_of(const struct hr_ledger_entry *entry)
{
    return (hr_ns)entry->rule->period_ns;
}

static hr_ns lag_of(const struct hr_ledger_entry *entry)
{
    return entry->domain->moving_since != 0 ? HR_LEDGER_TRANSIT_NS : 0;
}

/* True if what happened at the true time `at` is on both disks by the time `by`. */
static bool is_safe_by(const struct hr_ledger *ledger, hr_ns at, hr_ns by)
{
    return at + SAFE_NS + 2 * ledger->config.flush_interval_ns < by;
}

static bool has_unsafe_credit(const struct hr_ledger *ledger, const struct hr_first_use *window, hr_ns by)
{
    return window->credited_at != 0 && !is_safe_by(ledger, window->credited_at, by);
}

/* --- calls that may open a window --- */

/* A hold opens the window for an admission that comes while it lasts. */
void hr_first_use_note_sent(const struct hr_ledger_entry *entry)
{
    struct hr_first_use *window = &entry->account->window;
    if (entry->account->pending == 0 && entry->query->sent > window->answered_at + HR_LEDGER_GIVEN_BACK_NS) {
        window->busy_since = entry->times.least_early;
    }
}

/* The earliest end of a window that the call opens through a journal. A copy that was held up in the outage shows a
 * window as open after its end, and may show it so for only a moment longer. */
static hr_ns earliest_late_end(const struct hr_ledger_entry *entry)
{
    const struct hr_outage *outage = &entry->domain->outage;
    const hr_ns began = hr_ledger_times(entry->ledger, entry->limit, outage->began_at, outage->began_at).most_early;
    if (outage->has_held_messages && entry->account->window.late > began) {
        return entry->times.least_early;
    }
    return entry->times.least_early + period_of(entry);
}

void hr_first_use_note_end(const struct hr_ledger_entry *entry, bool may_be_charged, bool may_be_degraded)
{
    struct hr_first_use *window = &entry->account->window;
    window->answered_at = entry->query->at;
    if (may_be_charged && may_be_degraded) {
        hr_ns end = earliest_late_end(entry);
        window->journal_early =
            window->journal_late > entry->times.least_early ? hr_min(window->journal_early, end) : end;
        window->journal_late = entry->times.least_late + period_of(entry);
    }
    if (may_be_charged && entry->times.least_late >= window->open_until) {
        window->next_from = window->has_next ? hr_min(window->next_from, window->busy_since) : window->busy_since;
        window->has_next = true;
    }
}

/* A counter that is emptied may lose its window. */
void hr_first_use_note_credit(const struct hr_ledger_entry *entry)
{
    struct hr_first_use *window = &entry->account->window;
    const struct hr_outage *outage = &entry->domain->outage;
    if (!has_unsafe_credit(entry->ledger, window,
                           outage->trouble == HR_LEDGER_CALM ? entry->query->sent : outage->began_at)) {
        window->closed_early = window->early;
    }
    window->credited_at = entry->query->sent;
    window->open_until = hr_min(window->open_until, entry->times.least_early);
}

/* --- the window of a call --- */

static bool is_after_window(const struct hr_ledger_entry *entry)
{
    return entry->times.most_early - lag_of(entry) >= entry->account->window.late;
}

hr_ns hr_first_use_latest_end(const struct hr_account *account, const struct hr_rule *rule,
                              struct hr_ledger_times times)
{
    return times.least_late < account->window.open_until ? account->window.late
                                                         : times.most_late + (hr_ns)rule->period_ns;
}

static struct ends ends_of(const struct hr_ledger_entry *entry)
{
    const struct hr_first_use *window = &entry->account->window;
    struct ends ends = {entry->times.least_early, hr_first_use_latest_end(entry->account, entry->rule, entry->times)};
    if (is_after_window(entry)) {
        hr_ns asked_from = window->has_next ? hr_min(window->next_from, window->busy_since) : window->busy_since;
        if (hr_domain_is_disturbed(entry->domain)) {
            asked_from = 0; /* a charge may come late */
        }
        ends.early = hr_max(ends.early, hr_max(window->open_until, asked_from) + period_of(entry));
    } else if (entry->times.most_early >= window->known_from) {
        ends.early = hr_max(ends.early, window->early);
    }
    if (entry->times.least_late >= window->open_until && entry->times.least_early < window->journal_late) {
        hr_ns early = window->journal_early - (window->is_journal_delayed ? OVERAGED_NS : HR_LEDGER_TRANSIT_NS);
        hr_checker_widen(entry->ledger->config.checker, HR_EXCUSE_LATE_WINDOW, early < ends.early);
        ends.early = hr_min(ends.early, hr_max(early, entry->times.least_early));
    }
    return ends;
}

/* The time to the end of the call's window, rounded up; 0 if the answer does not tell it. */
static int64_t told_ms(const struct hr_ledger_entry *entry, const struct hr_response_decision *told)
{
    const struct hr_limit *limit = entry->limit->limit;
    const struct hr_response_row *row = hr_decision_row(told, limit->name);
    if (told->degraded || limit->penalty != NULL || limit->denies_all) {
        return 0;
    }
    if (row != NULL) {
        return row->remaining < row->limit ? row->reset_after_ms : 0;
    }
    bool is_its_wait = !told->allowed && !hr_entry_has_others(entry) && limit->jitter_ppm == 0 &&
                       hr_span_equal(told->decided_by, limit->name);
    return is_its_wait ? hr_max(told->retry_after_ms, INT64_C(0)) : 0;
}

/* False: the wait is wrong. */
static bool narrow(const struct hr_ledger_entry *entry, int64_t wait_ms, struct ends *ends)
{
    const struct hr_ledger_times *times = &entry->times;
    hr_ns wait_ns = hr_min(wait_ms, HR_TIME_NS_MAX / HR_NS_PER_MS) * HR_NS_PER_MS;
    hr_ns least_ns = ends->early - times->least_late, most_ns = ends->late + lag_of(entry) - times->most_early;
    bool holds = wait_ns >= least_ns && wait_ns - HR_NS_PER_MS < most_ns;
    hr_checker_note(entry->ledger->config.checker, HR_CHECK_DENIES, holds, entry->query->at,
                    HR_ENTRY_FORMAT "its window is said to end in %" PRId64 " ms, but ends in %" PRId64 " to %" PRId64,
                    HR_ENTRY_VALUES(entry), wait_ms, least_ns / HR_NS_PER_MS, most_ns / HR_NS_PER_MS + 1);
    if (holds) {
        ends->early = hr_max(ends->early, times->least_early + wait_ns - HR_NS_PER_MS);
        ends->late = hr_min(ends->late, times->most_late + wait_ns);
    }
    return holds;
}

/* The call's window becomes the one that the account knows. */
static void adopt(const struct hr_ledger_entry *entry, struct ends ends)
{
    struct hr_account *account = entry->account;
    struct hr_first_use *window = &account->window;
    if (entry->times.least_late >= window->open_until) {
        window->is_first = window->late == 0;
        window->known_from = is_after_window(entry) ? window->late + lag_of(entry) : ends.late - period_of(entry);
        window->opened_by = entry->query->at + (ends.late - entry->times.most_late) - period_of(entry);
    }
    window->early = window->open_until = ends.early;
    window->late = ends.late;
    window->has_next = false;
    hr_spending_end_by(&account->most, ends.late);
}

hr_ns hr_first_use_note_answer(const struct hr_ledger_entry *entry, const struct hr_response_decision *told,
                               bool is_charged)
{
    const struct hr_account *account = entry->account;
    bool may_be_only_held = !is_charged && account->pending + hr_ledger_held(entry) > 0 &&
                            entry->times.least_late >= account->window.open_until;
    int64_t wait_ms = told_ms(entry, told);
    struct ends ends = ends_of(entry);
    bool is_told =
        wait_ms > 0 &&
        !hr_checker_waive(entry->ledger->config.checker, hr_excuse_if(may_be_only_held, HR_EXCUSE_OVERLAP)) &&
        narrow(entry, wait_ms, &ends);
    bool is_credited = account->credits > 0 || account->credited_until > entry->query->sent;
    if ((is_told || (is_charged && is_after_window(entry))) && ends.early > entry->times.least_late && !is_credited &&
        !account->window.is_renewed) {
        adopt(entry, ends);
    }
    return ends.early;
}

/* --- outages --- */

void hr_first_use_follow(const struct hr_ledger *ledger, const struct hr_outage *outage, struct hr_account *account,
                         hr_ns at)
{
    const struct hr_ledger_limit *limit = &ledger->limits[account->limit];
    const struct hr_ledger_times times = hr_ledger_times(ledger, limit, at, at);
    struct hr_first_use *window = &account->window;
    bool is_safe = is_safe_by(ledger, window->opened_by, outage->began_at);
    bool may_be_delayed = outage->was_restored || (outage->has_moved && outage->trouble == HR_LEDGER_DELAYS);
    bool may_be_lost = outage->was_uncopied || hr_outage_forgets(outage, limit) ||
                       (outage->has_failed_over && !(is_safe && times.least_late < window->open_until));
    window->is_journal_delayed =
        outage->trouble == HR_LEDGER_DELAYS || (window->is_journal_delayed && times.least_early < window->journal_late);
    if (may_be_delayed || may_be_lost) {
        hr_checker_widen(ledger->config.checker, HR_EXCUSE_RENEWED, !window->is_renewed);
        window->is_renewed = true;
        window->open_until = 0;
        window->late = times.most_late + (hr_ns)limit->rule.period_ns;
    }
    if (outage->has_failed_over && has_unsafe_credit(ledger, window, outage->began_at)) {
        hr_checker_widen(ledger->config.checker, HR_EXCUSE_CREDIT_UNDONE, window->closed_early < window->early);
        window->early = hr_min(window->early, window->closed_early);
    }
    if (hr_outage_may_shift(ledger, outage, limit) ||
        (may_be_delayed && !(is_safe && times.least_late < window->early))) {
        window->is_shifted = true;
        window->early = 0;
    }
}

void hr_first_use_settle(const struct hr_ledger *ledger, const struct hr_ledger_domain *domain,
                         struct hr_account *account, hr_ns at)
{
    struct hr_first_use *window = &account->window;
    const struct hr_ledger_times times =
        hr_ledger_times(ledger, &ledger->limits[account->limit], domain->outage.began_at, at);
    if ((window->is_renewed || hr_domain_is_disturbed(domain)) && times.least_late >= window->open_until) {
        window->next_from = window->has_next ? hr_min(window->next_from, times.least_early) : times.least_early;
        window->has_next = true;
    }
    window->is_renewed = window->is_shifted = false;
}
