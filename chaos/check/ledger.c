/* Books each call in the accounts of its counters. */
#include <stdlib.h>

#include "base/assert.h"
#include "base/minmax.h"
#include "chaos/check/ledger_state.h"
#include "region/routing/router.h"

/* --- setup --- */

/* Regions weigh the same here. One unit is left out for rounding, and a cap of few units promises nothing. */
static struct hr_rule reserve_rule(const struct hr_limit *limit, uint32_t regions)
{
    struct hr_rule rule = limit->rule;
    rule.capacity = hr_minus(limit->rule.capacity / regions * limit->reserve_ppm / HR_PPM, 1);
    if (hr_algorithm_is_bucket(rule.algorithm)) {
        rule.rate = limit->rule.rate <= UINT32_MAX ? limit->rule.rate * limit->reserve_ppm / HR_PPM : 0;
        rule.period_ns *= regions;
        if (rule.rate == 0) {
            rule.capacity = 0;
        }
    }
    return rule;
}

static struct hr_ledger_limit describe(const struct hr_ledger_config *config, const struct hr_limit *limit)
{
    bool is_shared = config->regions > 1 && !config->is_standalone;
    struct hr_ledger_limit entry = {limit, limit->rule, is_shared && hr_limit_is_loose(limit),
                                    is_shared && hr_limit_is_strict(limit), .period_until = 0};
    if (limit->rule.algorithm == HR_QUOTA && hr_limit_is_modelled(limit)) {
        const struct hr_rule *rule = &limit->rule;
        const struct hr_period last = hr_model_period_at(rule, (config->epoch + config->ends_at) / HR_NS_PER_S);
        entry.period_until = last.end_s * HR_NS_PER_S;
        entry.period_from[HR_BILL_CURRENT] = last.begin_s * HR_NS_PER_S;
        entry.period_from[HR_BILL_PREVIOUS] = hr_model_period_at(rule, last.begin_s - 1).begin_s * HR_NS_PER_S;
    }
    if (entry.is_strict) {
        entry.rule = reserve_rule(limit, config->regions);
    }
    return entry;
}

struct hr_ledger *hr_ledger_new(const struct hr_ledger_config *config)
{
    const struct hr_limits_file *file = config->space->limits;
    struct hr_ledger *ledger = calloc(1, sizeof(*ledger));
    if (ledger == NULL) {
        return NULL;
    }
    ledger->config = *config;
    ledger->limits = calloc(file->limit_count + 1, sizeof(*ledger->limits));
    bool has_memory = ledger->limits != NULL;
    for (uint32_t i = 0; i < file->limit_count && has_memory; i++) {
        ledger->limits[i] = describe(config, &file->limits[i]);
    }
    for (uint32_t i = 0; i <= config->regions && has_memory; i++) {
        ledger->domains[i].accounts = calloc(config->space->counter_count + 1, sizeof(struct hr_account));
        ledger->domains[i].disturbed_at = ledger->domains[i].apart_at = -HR_TIME_NS_MAX;
        has_memory = ledger->domains[i].accounts != NULL;
    }
    if (!has_memory) {
        hr_ledger_free(ledger);
        return NULL;
    }
    return ledger;
}

void hr_ledger_free(struct hr_ledger *ledger)
{
    if (ledger == NULL) {
        return;
    }
    for (uint32_t i = 0; i <= ledger->config.regions; i++) {
        for (struct hr_account *account = ledger->domains[i].first; account != NULL; account = account->next) {
            hr_spending_clear(&account->least);
            hr_spending_clear(&account->most);
            free(account->bill != NULL ? account->bill->sent : NULL);
            free(account->bill);
        }
        free(ledger->domains[i].accounts);
        free(ledger->domains[i].unsafe);
        free(ledger->domains[i].spans);
        free(ledger->domains[i].failovers);
    }
    free(ledger->limits);
    free(ledger);
}

enum hr_err hr_ledger_error(const struct hr_ledger *ledger)
{
    return ledger->err;
}

/* --- charges --- */

static struct hr_ledger_entry open_entry(struct hr_ledger *ledger, const struct hr_bounds_query *query,
                                         const struct hr_sim_touch *touch)
{
    const struct hr_ledger_limit *limit = &ledger->limits[touch->limit];
    struct hr_ledger_domain *domain = &ledger->domains[limit->is_loose ? ledger->config.regions : query->region];
    struct hr_account *account = &domain->accounts[touch->counter];
    if (!account->is_open) {
        *account = (struct hr_account){.next = domain->first, .limit = touch->limit, .is_open = true};
        domain->first = account;
        if (hr_ledger_has_bill(ledger, limit->limit)) {
            account->bill = calloc(1, sizeof(*account->bill));
            if (account->bill == NULL) {
                ledger->err = HR_E_MEMORY;
            }
        }
    }
    hr_assert(account->limit == touch->limit);
    if (hr_model_is_first_use(&limit->rule)) {
        hr_first_use_follow(ledger, &domain->outage, account, query->at);
    }
    return (struct hr_ledger_entry){
        ledger,       query,  touch,   limit,
        &limit->rule, domain, account, hr_ledger_times(ledger, limit, query->sent, query->at)};
}

static bool may_lack_limit(const struct hr_ledger_entry *entry)
{
    const struct hr_ledger_config *config = &entry->ledger->config;
    return entry->query->has_other_limits && config->may_lack(config->user, entry->query, entry->limit->limit);
}

/* True if a journal may have to mark the call's counter, and with it those that share its mark. It may deliver a
 * degraded call at any later time, to a node that has or had the limit with another key. */
static bool may_miss_limit(const struct hr_ledger_entry *entry, bool is_degraded)
{
    const struct hr_ledger_config *config = &entry->ledger->config;
    const struct hr_bounds_query ever = {.region = entry->query->region, .sent = 1};
    return may_lack_limit(entry) ||
           (is_degraded && config->may_lack != NULL && config->may_lack(config->user, &ever, entry->limit->limit));
}

static bool is_in_outage(const struct hr_ledger_entry *entry)
{
    return entry->domain->outage.trouble != HR_LEDGER_CALM;
}

static void note_unsafe(const struct hr_ledger_entry *entry, uint64_t units, struct hr_id128 lease, bool is_credit)
{
    hr_ledger_note_unsafe(entry->ledger, entry->domain,
                          &(struct hr_unsafe_change){entry->query->at, entry->account, units, lease, is_credit});
}

static void raise_most(const struct hr_ledger_entry *entry, struct hr_id128 lease)
{
    hr_ledger_raise(entry->ledger, entry->account, entry->query->at, entry->touch->cost, lease);
}

/* A message that is held up arrives older than it says, so its units may expire as if they were spent when the outage
 * ends. A quota's units do not expire by age. */
static void raise_most_late(const struct hr_ledger_entry *entry)
{
    if (entry->domain->outage.has_held_messages && entry->rule->algorithm != HR_QUOTA) {
        entry->account->unsettled +=
            hr_checker_widen(entry->ledger->config.checker, HR_EXCUSE_RENEWED, entry->touch->cost);
    } else {
        raise_most(entry, HR_NO_LEASE);
    }
}

/* The call may have been charged, or may be until the outage ends. Units that were reserved for it are charged when
 * its owner restarts. */
static void charge_possibly(const struct hr_ledger_entry *entry, enum hr_excuse excuse)
{
    hr_checker_widen(entry->ledger->config.checker, excuse, entry->touch->cost);
    bool is_late =
        hr_domain_is_disturbed(entry->domain) || (is_in_outage(entry) && hr_ledger_limit_reserves(entry->limit));
    entry->account->unsettled += is_late ? entry->touch->cost : 0;
    if (entry->query->adjusts == HR_ADJUST_CHARGE) {
        entry->account->debited_at = entry->query->at;
    }
    if (!is_late || (entry->query->adjusts == HR_ADJUST_CHARGE && hr_entry_is_bucket(entry))) {
        raise_most(entry, HR_NO_LEASE);
    }
}

/* The call may have been decided twice. If it had an id, or one owner, the second charge is undone unless a counter
 * moves. That is exact only for a quota. */
static void charge_again(const struct hr_ledger_entry *entry, bool is_undone)
{
    hr_checker_widen(entry->ledger->config.checker, entry->query->has_id ? HR_EXCUSE_RETRY : HR_EXCUSE_DECIDED_TWICE,
                     entry->touch->cost);
    if (is_undone && (entry->rule->algorithm == HR_QUOTA || !hr_entry_has_others(entry))) {
        entry->account->duplicates += entry->touch->cost;
    } else {
        raise_most_late(entry);
    }
}

/* window_end is the earliest end of a first-use window. */
static bool add_least(const struct hr_ledger_entry *entry, struct hr_id128 lease, hr_ns window_end)
{
    struct hr_spending *least = &entry->account->least;
    return hr_model_is_first_use(entry->rule)
               ? hr_spending_add_until(least, window_end, entry->touch->cost)
               : hr_spending_add(least, entry->rule, entry->times.least_early, entry->touch->cost, lease);
}

static void charge_least(const struct hr_ledger_entry *entry, struct hr_id128 lease, hr_ns window_end)
{
    struct hr_account *account = entry->account;
    hr_ns ordered_from = entry->rule->algorithm == HR_QUOTA ? account->emptied_until : account->credited_until;
    account->booked_at = entry->query->at;
    if (entry->query->sent < ordered_from) {
        hr_checker_widen(entry->ledger->config.checker, HR_EXCUSE_CREDIT, entry->touch->cost);
    } else if (!add_least(entry, lease, window_end)) {
        entry->ledger->err = HR_E_MEMORY;
    }
    if (hr_entry_is_bucket(entry)) {
        (void)hr_spending_add(&account->shown, entry->rule, entry->times.least_early, entry->touch->cost, lease);
    }
    if (hr_rule_is_window(entry->rule)) {
        bool is_at_edge = hr_spending_end(entry->rule, entry->times.most_early) !=
                          hr_spending_end(entry->rule, entry->times.most_late);
        bool keeps_number = hr_entry_is_regional(entry) &&
                            entry->times.most_late - entry->times.most_early < (hr_ns)entry->rule->period_ns;
        account->misplaced =
            is_at_edge && !keeps_number && entry->ledger->clocks.steady_error > 0 ? account->most.units : 0;
    }
    note_unsafe(entry, entry->touch->cost, lease, false);
}

/* A node that has given up on an owner may have had the call decided a second time. */
static bool may_have_given_up(const struct hr_ledger_entry *entry, const struct hr_response_decision *told)
{
    bool was_slow = entry->query->at - entry->query->sent >= HR_CALL_DEADLINE_NS - HR_NS_PER_MS;
    return (told->degraded && is_in_outage(entry)) || (was_slow && hr_domain_is_disturbed(entry->domain));
}

static void charge(const struct hr_ledger_entry *entry, const struct hr_response_decision *told)
{
    const struct hr_bounds_query *query = entry->query;
    struct hr_account *account = entry->account;
    const struct hr_id128 lease = hr_decision_lease(told, entry->limit->limit);
    bool is_debit = query->adjusts == HR_ADJUST_CHARGE || query->max_wait_ms > 0 || !told->allowed || told->degraded;
    bool meets_window = hr_model_is_first_use(entry->rule) && !told->degraded && entry->touch->cost > 0;
    hr_ns window_end = meets_window ? hr_first_use_note_answer(entry, told, true) : 0;
    if (told->degraded && entry->rule->algorithm != HR_CONCURRENCY) {
        raise_most_late(entry);
    } else {
        raise_most(entry, lease);
    }
    if (query->max_wait_ms > 0 && told->delay_ms > 0 && hr_entry_is_bucket(entry)) {
        /* The holds before a delayed call give nothing back (region/commit/undo_log.h). */
        hr_ledger_raise(entry->ledger, account, query->at,
                        hr_checker_widen(entry->ledger->config.checker, HR_EXCUSE_HOLD_REFILL,
                                         account->pending + hr_ledger_held(entry)),
                        HR_NO_LEASE);
        account->followed_until = account->waited_until;
        account->waited_until = hr_max(account->waited_until, query->at + told->delay_ms * HR_NS_PER_MS);
    }
    hr_bill_charge(entry->ledger, account, query, entry->touch->cost, true);
    if (is_debit) {
        account->debited_at = query->at;
    }
    if (!told->degraded) {
        charge_least(entry, lease, window_end);
    } else {
        hr_checker_widen(entry->ledger->config.checker, HR_EXCUSE_FALLBACK, entry->touch->cost);
    }
    if (may_have_given_up(entry, told)) {
        charge_again(entry, query->has_id || !hr_entry_has_others(entry));
    } else if (hr_entry_is_bucket(entry) && hr_entry_is_regional(entry) && account->debited_at < query->sent &&
               account->credits == 0 &&
               !hr_domain_is_disturbed(entry->domain)) { /* it had room, so it owes no more than its capacity */
        hr_spending_owe_at_most(&account->most, entry->rule, entry->times.most_late, entry->rule->capacity);
    }
}

/* A hold stays charged if its abort is lost. After a stop of the whole region no node knows that there was one. */
static bool may_miss_abort(const struct hr_ledger_entry *entry)
{
    return hr_domain_is_disturbed(entry->domain) || entry->domain->outage.is_stopped;
}

static void note_denied(const struct hr_ledger_entry *entry, const struct hr_response_decision *told)
{
    const struct hr_limit *limit = entry->limit->limit;
    if (limit->count_denied && !told->degraded && limit->penalty == NULL &&
        hr_decision_row(told, limit->name) != NULL) {
        charge(entry, told);
    } else if (limit->count_denied) { /* the answer does not say whether it was counted */
        charge_possibly(entry, HR_EXCUSE_DENIES_EARLY);
        hr_bill_charge(entry->ledger, entry->account, entry->query, entry->touch->cost, false);
    } else if ((told->degraded && is_in_outage(entry)) || (hr_entry_has_others(entry) && may_miss_abort(entry))) {
        charge_possibly(entry, told->degraded ? HR_EXCUSE_DEGRADED_DENIAL : HR_EXCUSE_LOST_ABORT);
    } else if (!hr_span_equal(told->decided_by, limit->name)) {
        (void)hr_ledger_held(entry);
        entry->account->held[0] += entry->touch->cost;
    } else if (hr_model_is_first_use(entry->rule)) {
        (void)hr_first_use_note_answer(entry, told, false);
    }
}

/* A retry finds its first answer, unless a fault has intervened. */
static bool may_be_decided_again(const struct hr_ledger_entry *entry)
{
    return entry->domain->disturbed_at >= entry->query->sent || entry->query->was_degraded;
}

/* An aborted hold gives back only what would not have drained without it, and takes no account of later charges. So a
 * bucket that would have become full during the call may have drained nothing until its end. */
static void note_holds(const struct hr_ledger_entry *entry)
{
    struct hr_account *account = entry->account;
    if (hr_entry_is_bucket(entry) && hr_entry_has_others(entry) && account->low_at >= entry->query->sent) {
        hr_ns since = hr_max(account->most.busy_since, entry->times.most_early);
        hr_checker_widen(entry->ledger->config.checker, HR_EXCUSE_HOLD_REFILL, entry->times.most_late > since);
        hr_spending_delay(&account->most, entry->rule, account->most.at, entry->times.most_late - since);
    }
}

static void end_charge(const struct hr_ledger_entry *entry, enum hr_loose_event event,
                       const struct hr_response_decision *told)
{
    const struct hr_bounds_query *query = entry->query;
    bool is_repeat = event == HR_LOOSE_REPEATED || (event == HR_LOOSE_DECIDED && query->was_admitted);
    entry->account->cost_max = hr_max(entry->account->cost_max, entry->touch->cost);
    if (!is_repeat) {
        note_holds(entry);
    }
    if (event == HR_LOOSE_SHED) {
        return;
    }
    if (query->has_other_limits && hr_entry_is_bucket(entry) && hr_limit_is_strict(entry->limit->limit)) {
        /* It may have been lowered. Then it refills more slowly, and may be empty when its numbers are back. */
        hr_checker_widen(entry->ledger->config.checker, hr_query_limits_excuse(query), entry->rule->capacity);
        entry->account->unsettled = hr_max(entry->account->unsettled, entry->rule->capacity);
    }
    if (event == HR_LOOSE_LOST || may_lack_limit(entry) || (is_repeat && query->has_other_limits)) {
        charge_possibly(entry, event == HR_LOOSE_LOST ? HR_EXCUSE_UNANSWERED : hr_query_limits_excuse(query));
        hr_bill_charge(entry->ledger, entry->account, query, entry->touch->cost, false);
        if (event == HR_LOOSE_DECIDED && told->allowed && may_have_given_up(entry, told)) {
            charge_again(entry, false); /* nothing is undone without the limit */
        } else if (event == HR_LOOSE_LOST && may_have_given_up(entry, &(struct hr_response_decision){0})) {
            charge_again(entry, query->has_id || !hr_entry_has_others(entry));
        }
    } else if (is_repeat) {
        if (may_be_decided_again(entry) && query->was_admitted) {
            hr_bill_repeat(entry->ledger, entry->account, query, entry->touch->cost);
        }
        if (may_be_decided_again(entry)) {
            charge_again(entry,
                         is_in_outage(entry) && (event == HR_LOOSE_REPEATED || entry->rule->algorithm == HR_QUOTA));
        }
    } else if (told->allowed) {
        charge(entry, told);
    } else {
        note_denied(entry, told);
    }
}

/* --- refunds and resets --- */

static void lower_least(const struct hr_ledger_entry *entry, uint64_t units)
{
    struct hr_account *account = entry->account;
    const struct hr_ledger_times *times = &entry->times;
    if (hr_spending_spent(&account->least, entry->rule, times->least_late) < units) {
        account->emptied_until = hr_max(account->emptied_until, account->credited_until);
    }
    hr_spending_take(&account->least, entry->rule, times->least_late, units);
    hr_spending_take(&account->shown, entry->rule, times->least_late, units);
    if (hr_rule_is_window(entry->rule) || entry->rule->algorithm == HR_QUOTA) {
        if (hr_spending_end(entry->rule, times->least_early) != hr_spending_end(entry->rule, times->least_late)) {
            hr_spending_take(&account->least, entry->rule, times->least_early, units);
        }
    }
}

/* Charges that overlap the credit may have come after it, and then it has not touched them. Returns what it took. */
static uint64_t lower_most(const struct hr_ledger_entry *entry, uint64_t units)
{
    struct hr_account *account = entry->account;
    const struct hr_ledger_times *times = &entry->times;
    bool has_ends = hr_rule_is_window(entry->rule) || entry->rule->algorithm == HR_QUOTA;
    bool has_order = !hr_entry_is_bucket(entry) && entry->rule->algorithm != HR_QUOTA;
    if ((has_order && account->overlap > 0) ||
        (has_ends && hr_spending_end(entry->rule, times->most_early - entry->query->age_ns) !=
                         hr_spending_end(entry->rule, times->most_late))) {
        return 0;
    }
    uint64_t spent = hr_entry_is_bucket(entry) ? hr_spending_spent(&account->most, entry->rule, times->most_late)
                                               : account->most.units;
    if (account->overlap > 0) {
        spent = hr_minus(hr_spending_spent(&account->most, entry->rule, times->most_late),
                         account->overlap + hr_entry_is_bucket(entry));
    }
    units = hr_min(units, spent);
    hr_spending_take(&account->most, entry->rule, times->most_late, units);
    account->freed_until = entry->query->at + 1 + (entry->limit->is_loose ? HR_LEDGER_REPORTED_NS : 0);
    return units;
}

static void end_credit(const struct hr_ledger_entry *entry, enum hr_loose_event event,
                       const struct hr_response_decision *told)
{
    const struct hr_bounds_query *query = entry->query;
    struct hr_account *account = entry->account;
    bool is_reset = query->adjusts == HR_ADJUST_RESET;
    bool is_answered = event == HR_LOOSE_DECIDED && !may_lack_limit(entry);
    /* A result of false says that a regional counter was empty, unless the call names an earlier period. */
    bool is_told =
        is_answered && (told->allowed || (hr_entry_is_regional(entry) && !told->degraded && query->age_ns == 0));
    bool is_done = is_told && !told->degraded;
    uint64_t units = is_reset ? HR_LEDGER_UNKNOWN : entry->touch->cost;
    if (event == HR_LOOSE_REPEATED && !may_be_decided_again(entry) && !query->has_other_limits) {
        return;
    }
    /* In an outage a refund may wait in a journal, for its owner or for the charge that it exceeds. */
    bool is_excess = hr_spending_spent(&account->least, entry->rule, entry->times.least_late) < units;
    bool may_wait = !is_reset && is_in_outage(entry) && (!is_done || (is_excess && entry->rule->algorithm == HR_QUOTA));
    account->credited_until = hr_max(
        account->credited_until, may_wait ? HR_LEDGER_OUTAGE_END : query->at + (is_done ? 1 : HR_LEDGER_SETTLES_NS));
    lower_least(entry, units);
    if (event == HR_LOOSE_REPEATED) {
        return;
    }
    hr_bill_credit(entry->ledger, account, query, units, is_told);
    /* A bucket gives back no turn that another call waits behind, and this refund does not say whose it is. */
    bool may_cancel =
        !is_reset && query->sent < (account->pending > 0 ? account->waited_until : account->followed_until);
    if (is_done && !may_cancel && !hr_domain_is_disturbed(entry->domain) && !(is_reset && entry->limit->is_loose)) {
        note_unsafe(entry, lower_most(entry, units), HR_NO_LEASE, true);
    } else {
        hr_checker_widen(entry->ledger->config.checker, HR_EXCUSE_CREDIT, units);
    }
}

/* --- calls --- */

static void note_credit(const struct hr_ledger_entry *entry, enum hr_loose_event event,
                        const struct hr_response_decision *told)
{
    struct hr_account *account = entry->account;
    if (event == HR_LOOSE_SENT) {
        if (hr_model_is_first_use(entry->rule)) {
            hr_first_use_note_credit(entry);
        }
        if (account->credits++ == 0) {
            account->overlap = 0;
        }
        return;
    }
    hr_assert(account->credits > 0);
    end_credit(entry, event, told);
    account->credits--;
}

/* True if a limit of the call, other than the named one, may lack room. The call itself is among the pending ones. */
static bool may_others_deny(struct hr_ledger *ledger, const struct hr_bounds_query *query, struct hr_span name)
{
    bool may = query->shape->is_partial;
    for (uint32_t i = 0; i < query->shape->touch_count && !may; i++) {
        const struct hr_ledger_entry entry = open_entry(ledger, query, &query->shape->touches[i]);
        may = !hr_span_equal(name, entry.limit->limit->name) && hr_ledger_may_deny(&entry);
    }
    return may;
}

static void note_sent(const struct hr_ledger_entry *entry)
{
    struct hr_account *account = entry->account;
    hr_ns since = hr_entry_has_others(entry) ? entry->query->sent : INT64_MAX;
    account->holding_since = account->pending == 0 ? since : hr_min(account->holding_since, since);
    if (hr_model_is_first_use(entry->rule)) {
        hr_first_use_note_sent(entry);
    }
    account->pending += entry->touch->cost;
    hr_spending_trim(&account->least, entry->rule, entry->times.least_early - HR_LEDGER_SETTLES_NS);
    hr_spending_trim(&account->most, entry->rule,
                     entry->times.most_early - HR_LEDGER_SETTLES_NS - hr_entry_pairing_ns(entry));
    if (hr_entry_is_bucket(entry) &&
        hr_spending_spent(&account->least, entry->rule, entry->times.least_late + HR_CALL_DEADLINE_NS) == 0) {
        account->low_at = entry->query->sent;
    }
}

static void note_peek(const struct hr_ledger_entry *entry, const struct hr_response_decision *told)
{
    hr_ledger_judge_peek(entry, told);
    if (hr_model_is_first_use(entry->rule)) {
        (void)hr_first_use_note_answer(entry, told, false);
    }
}

static uint64_t possible_units(const struct hr_account *account)
{
    return account->most.units + account->unsettled + account->duplicates;
}

static void end_call(const struct hr_ledger_entry *entry, enum hr_loose_event event,
                     const struct hr_response_decision *told)
{
    uint64_t before = possible_units(entry->account);
    end_charge(entry, event, told);
    if (hr_model_is_first_use(entry->rule)) {
        hr_first_use_note_end(entry, possible_units(entry->account) > before,
                              event != HR_LOOSE_DECIDED || told->degraded);
    }
}

static void note_billed(const struct hr_ledger_entry *entry, enum hr_loose_event event,
                        const struct hr_response_decision *told)
{
    struct hr_ledger *ledger = entry->ledger;
    if (may_miss_limit(entry, event == HR_LOOSE_DECIDED && told->degraded)) {
        ledger->had_fault = true;
        hr_ledger_note_trouble(ledger, &ledger->domains[entry->query->region], entry->query->at);
    }
    if (event != HR_LOOSE_SENT) {
        hr_bill_note_sent(entry);
    }
}

/* Why an answer is not judged, unless one of its counters has a reason of its own. */
static enum hr_excuse excuse_for_call(const struct hr_bounds_query *query, const struct hr_response_decision *told)
{
    if (query->has_other_limits) {
        return hr_query_limits_excuse(query);
    }
    if (query->was_admitted) {
        return HR_EXCUSE_RETRY;
    }
    if (query->shape->is_partial) {
        return HR_EXCUSE_NO_MODEL;
    }
    return hr_excuse_if(!told->allowed, told->degraded ? HR_EXCUSE_FALLBACK : HR_EXCUSE_UNCERTAIN_COUNT);
}

struct hr_ledger_finding hr_ledger_note(struct hr_ledger *ledger, enum hr_loose_event event,
                                        const struct hr_bounds_query *query, const struct hr_response_decision *told)
{
    bool is_judged = event == HR_LOOSE_DECIDED && query->adjusts == HR_ADJUST_NONE && !query->has_other_limits &&
                     !query->was_admitted;
    struct hr_ledger_finding finding = {is_judged && told->allowed && !query->shape->is_partial,
                                        is_judged && !told->degraded && !query->shape->is_partial,
                                        event == HR_LOOSE_DECIDED ? excuse_for_call(query, told) : HR_EXCUSE_NONE};
    bool may_other_deny = is_judged && !told->allowed && may_others_deny(ledger, query, told->decided_by);
    for (uint32_t i = 0; i < query->shape->touch_count; i++) {
        const struct hr_ledger_entry entry = open_entry(ledger, query, &query->shape->touches[i]);
        struct hr_account *account = entry.account;
        if (account->bill != NULL && event != HR_LOOSE_PEEKED) {
            note_billed(&entry, event, told);
        }
        if (event == HR_LOOSE_PEEKED) {
            note_peek(&entry, told);
        } else if (hr_query_is_credit(query)) {
            note_credit(&entry, event, told);
        } else if (event == HR_LOOSE_SENT) {
            note_sent(&entry);
        } else {
            hr_assert(account->pending >= entry.touch->cost);
            account->pending -= entry.touch->cost;
            if (is_judged) {
                hr_ledger_judge(&entry, told, may_other_deny, &finding);
            } else if (event == HR_LOOSE_DECIDED && query->is_misconfigured && query->adjusts == HR_ADJUST_NONE &&
                       query->max_wait_ms == 0 && told->allowed && !told->degraded && !query->was_admitted) {
                hr_ledger_judge_misconfigured(&entry);
            }
            end_call(&entry, event, told);
        }
    }
    return finding;
}

void hr_ledger_release(struct hr_ledger *ledger, enum hr_loose_event event, const struct hr_bounds_query *query,
                       struct hr_id128 lease)
{
    for (uint32_t i = 0; i < query->shape->touch_count; i++) {
        const struct hr_ledger_entry entry = open_entry(ledger, query, &query->shape->touches[i]);
        if (entry.rule->algorithm != HR_CONCURRENCY) {
            continue;
        }
        if (event == HR_LOOSE_SENT) {
            (void)hr_spending_release(&entry.account->least, lease);
        } else if (!hr_domain_is_disturbed(entry.domain)) {
            entry.account->freed_until = query->at + 1;
            note_unsafe(&entry, hr_spending_release(&entry.account->most, lease), lease, true);
        } else {
            hr_checker_widen(ledger->config.checker, HR_EXCUSE_CREDIT_UNDONE, 1);
        }
    }
}

void hr_ledger_note_hot(struct hr_ledger *ledger, const struct hr_bounds_query *query, const struct hr_sim_touch *touch,
                        struct hr_ledger_hot hot)
{
    const struct hr_ledger_entry entry = open_entry(ledger, query, touch);
    entry.account->was_hot = true;
    hr_ledger_raise(ledger, entry.account, query->at,
                    hr_checker_widen(ledger->config.checker, HR_EXCUSE_HOT_LOST, hot.expired), HR_NO_LEASE);
    if (hr_entry_is_bucket(&entry)) {
        hr_spending_owe_at_least(&entry.account->most, entry.rule, entry.times.most_late,
                                 hr_checker_widen(ledger->config.checker, HR_EXCUSE_HOT_UNREPORTED, hot.unreported));
    }
}
