/* What faults do to the ledger. Each rule names what the product may do, by docs/internals/bounds.md:
 *
 *   a clean move    A snapshot's age is known to within its transit, so `most` drains that much later. A log of many
 *                   entries is saved with some of them joined.
 *   a failover      Changes since the last safe time may be undone. Reserved units and hot blocks count as spent. A
 *                   returning owner brings back what was safe, unless a store was wiped or messages were held up.
 *                   It does not bring back a release or refund that a restarted standby had copied but not stored.
 *                   While one disk refuses writes, what a quota spends is safe once the other copy is stored.
 *   a renewal       Units that had begun to drain count as new: in a snapshot that was held up, in a window that moves
 *                   between different clocks, and in a log or sliding window that a returning owner merges.
 *
 * Until an outage ends the ledger cannot know which of these have happened, so it applies them then. */
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/minmax.h"
#include "chaos/check/ledger_state.h"
#include "limiter/persist/snapshot.h"

#define MOVE_NS HR_NS_PER_S         /* no counter is handed over twice in this time */
#define COPIED_NS (4 * HR_NS_PER_S) /* a move is noticed within this time of the copy that it uses */

/* --- clocks --- */

struct hr_ledger_times hr_ledger_times(const struct hr_ledger *ledger, const struct hr_ledger_limit *limit, hr_ns from,
                                       hr_ns to)
{
    const struct hr_rule *rule = &limit->rule;
    const struct hr_ledger_clocks *clocks = &ledger->clocks;
    hr_ns drifted = ledger->drifted_ns + ((to - ledger->clocks_at) * clocks->drift_ppm + HR_PPM - 1) / HR_PPM;
    hr_ns in_call = drifted > 0 ? (to - from) / 1000 + 1 : 0;
    from += ledger->config.epoch;
    to += ledger->config.epoch;
    if (rule->algorithm == HR_QUOTA || (limit->is_strict && rule->algorithm == HR_FIXED_WINDOW)) {
        hr_ns error = clocks->wall_error + drifted + (clocks->has_steps ? HR_LEDGER_REGION_TIME_NS : 0);
        from += clocks->step_min - error - clocks->lag_ns;
        to += clocks->step_max + error;
    } else if (hr_rule_is_window(rule)) {
        from -= clocks->steady_error + drifted;
        to += clocks->steady_error + drifted;
    } else {
        return (struct hr_ledger_times){from + drifted - in_call, to + drifted, from - drifted, to - drifted + in_call};
    }
    return (struct hr_ledger_times){from, to, from, to};
}

static bool is_in_other_period(const struct hr_ledger *ledger, const struct hr_rule *rule,
                               const struct hr_ledger_clocks *clocks, hr_ns at)
{
    hr_ns now = ledger->config.epoch + at, error = hr_ledger_wall_error(ledger) + HR_LEDGER_REGION_TIME_NS;
    return clocks->step_min != clocks->step_max && hr_spending_end(rule, now + clocks->step_min - error) !=
                                                       hr_spending_end(rule, now + clocks->step_max + error);
}

void hr_ledger_set_clocks(struct hr_ledger *ledger, const struct hr_ledger_clocks *clocks, hr_ns at)
{
    struct hr_ledger_clocks *worst = &ledger->clocks;
    hr_assert(clocks->step_min <= 0 && clocks->step_max >= 0);
    ledger->drifted_ns += ((at - ledger->clocks_at) * worst->drift_ppm + HR_PPM - 1) / HR_PPM;
    ledger->clocks_at = at;
    worst->drift_ppm = clocks->drift_ppm;
    worst->lag_ns = clocks->lag_ns;
    worst->steady_error = hr_max(worst->steady_error, clocks->steady_error);
    worst->wall_error = hr_max(worst->wall_error, clocks->wall_error);
    worst->step_min = hr_min(worst->step_min, clocks->step_min);
    worst->step_max = hr_max(worst->step_max, clocks->step_max);
    worst->has_steps |= clocks->has_steps;
    for (uint32_t i = 0; i < ledger->config.space->limits->limit_count; i++) {
        struct hr_ledger_limit *limit = &ledger->limits[i];
        limit->was_stepped_by_all |=
            limit->rule.algorithm == HR_QUOTA && is_in_other_period(ledger, &limit->rule, worst, at);
    }
}

/* --- what an outage may do --- */

/* True if a rate's units can drain sooner or later than they should. A backup ages by the wall clock. A window
 * shifts only if it moves when one node is past its end and another is not. */
bool hr_outage_may_shift(const struct hr_ledger *ledger, const struct hr_outage *outage,
                         const struct hr_ledger_limit *limit)
{
    const struct hr_rule *rule = &limit->rule;
    const struct hr_ledger_clocks *clocks = &ledger->clocks;
    bool have_other_clocks = clocks->steady_error > 0 || hr_ledger_wall_error(ledger) > 0;
    if (outage->was_restored && rule->algorithm != HR_QUOTA && (have_other_clocks || clocks->has_steps)) {
        return true;
    }
    if (!hr_rule_is_window(rule) || !outage->has_moved || (!have_other_clocks && outage->trouble != HR_LEDGER_DELAYS)) {
        return false;
    }
    hr_ns from = outage->trouble == HR_LEDGER_DELAYS ? outage->began_at : outage->moved_from;
    const struct hr_ledger_times times = hr_ledger_times(ledger, limit, from - COPIED_NS, outage->moved_until);
    return hr_spending_end(rule, times.most_early) != hr_spending_end(rule, times.most_late);
}

bool hr_outage_forgets(const struct hr_outage *outage, const struct hr_ledger_limit *limit)
{
    return (outage->has_failed_over || outage->has_lost_memory) && limit->limit->durability == HR_MEMORY;
}

static enum hr_excuse memory_excuse(const struct hr_outage *outage)
{
    return outage->has_failed_over ? HR_EXCUSE_MEMORY_IN_CRASH : HR_EXCUSE_MEMORY_IN_STOP;
}

enum hr_excuse hr_outage_excuse_for_loss(const struct hr_ledger *ledger, const struct hr_outage *outage,
                                         const struct hr_ledger_limit *limit)
{
    if (hr_outage_forgets(outage, limit)) {
        return memory_excuse(outage);
    }
    if (outage->has_failed_over) {
        return HR_EXCUSE_OPEN_OUTAGE;
    }
    return hr_excuse_if(hr_outage_may_shift(ledger, outage, limit), HR_EXCUSE_SHIFTED);
}

bool hr_outage_may_renew(const struct hr_ledger *ledger, const struct hr_outage *outage,
                         const struct hr_ledger_limit *limit)
{
    const struct hr_rule *rule = &limit->rule;
    bool is_merged_as_new = rule->algorithm == HR_SLIDING_LOG || rule->algorithm == HR_SLIDING_WINDOW;
    return rule->algorithm != HR_QUOTA &&
           ((outage->has_moved && outage->trouble == HR_LEDGER_DELAYS) ||
            (outage->has_failed_over && is_merged_as_new) || hr_outage_may_shift(ledger, outage, limit));
}

void hr_ledger_raise(struct hr_ledger *ledger, struct hr_account *account, hr_ns at, uint64_t units,
                     struct hr_id128 lease)
{
    const struct hr_rule *rule = &ledger->limits[account->limit].rule;
    const struct hr_ledger_times times = hr_ledger_times(ledger, &ledger->limits[account->limit], at, at);
    bool is_added = hr_model_is_first_use(rule)
                        ? hr_spending_add_until(&account->most, hr_first_use_latest_end(account, rule, times), units)
                        : hr_spending_add(&account->most, rule, times.most_late, units, lease);
    if (!is_added) {
        ledger->err = HR_E_MEMORY;
    }
    account->outage_units += units;
    account->overlap += account->credits > 0 ? units : 0;
}

/* --- unsafe changes --- */

void hr_ledger_note_unsafe(struct hr_ledger *ledger, struct hr_ledger_domain *domain,
                           const struct hr_unsafe_change *change)
{
    if (domain->unsafe_count == domain->unsafe_room) {
        uint32_t room = hr_max(2 * domain->unsafe_room, 1024U);
        struct hr_unsafe_change *grown = reallocarray(domain->unsafe, room, sizeof(*grown));
        if (grown == NULL) {
            ledger->err = HR_E_MEMORY;
            return;
        }
        domain->unsafe = grown;
        domain->unsafe_room = room;
    }
    domain->unsafe[domain->unsafe_count++] = *change;
}

/* A change is saved twice: by its owner, which copies it then, and at the standby's next flush. */
static void drop_safe_changes(struct hr_ledger_domain *domain, hr_ns safe_until, hr_ns at)
{
    uint32_t count = 0;
    while (count < domain->copied_count && domain->unsafe[count].at < safe_until) {
        count++;
    }
    if (count > 0) {
        domain->unsafe_count -= count;
        domain->copied_count -= count;
        memmove(domain->unsafe, domain->unsafe + count, domain->unsafe_count * sizeof(*domain->unsafe));
    }
    while (domain->copied_count < domain->unsafe_count && domain->unsafe[domain->copied_count].at < safe_until) {
        domain->unsafe[domain->copied_count++].at = at;
    }
}

static void undo_credits(struct hr_ledger *ledger, struct hr_ledger_domain *domain, uint32_t from, uint32_t to)
{
    for (uint32_t i = from; i < to; i++) {
        const struct hr_unsafe_change *change = &domain->unsafe[i];
        change->account->unsettled +=
            hr_checker_widen(ledger->config.checker, HR_EXCUSE_CREDIT_UNDONE, change->is_credit ? change->units : 0);
    }
}

/* --- moves and failovers --- */

static void forget(struct hr_ledger *ledger, struct hr_account *account, enum hr_excuse excuse)
{
    hr_checker_widen(ledger->config.checker, excuse, account->is_open);
    hr_spending_clear(&account->least);
    if (account->bill != NULL) {
        account->bill->is_void = true;
        account->bill->lost_by = excuse;
    }
}

void hr_ledger_forget_memory(struct hr_ledger *ledger, uint32_t region, bool is_last)
{
    const uint32_t domains[] = {region, ledger->config.regions};
    for (uint32_t i = 0; i < 2; i++) {
        ledger->domains[domains[i]].outage.has_lost_memory |= !is_last;
        for (struct hr_account *account = ledger->domains[domains[i]].first; account != NULL; account = account->next) {
            if (ledger->limits[account->limit].limit->durability == HR_MEMORY) {
                hr_checker_widen(ledger->config.checker, HR_EXCUSE_MEMORY_IN_STOP, 1);
                hr_spending_clear(&account->least);
                account->window.open_until = 0;
            }
        }
    }
}

void hr_ledger_restart_counter(struct hr_ledger *ledger, uint32_t counter, enum hr_excuse excuse)
{
    for (uint32_t i = 0; i <= ledger->config.regions; i++) {
        forget(ledger, &ledger->domains[i].accounts[counter], excuse);
    }
}

void hr_ledger_lose_region(struct hr_ledger *ledger, uint32_t region)
{
    for (struct hr_account *account = ledger->domains[region].first; account != NULL; account = account->next) {
        forget(ledger, account, HR_EXCUSE_ALL_STORES_LOST);
    }
}

void hr_ledger_forfeit_shares(struct hr_ledger *ledger, uint32_t region)
{
    ledger->domains[region].has_forfeited = true;
}

void hr_ledger_change_shares(struct hr_ledger *ledger, hr_ns at)
{
    ledger->shares_changed_at = at;
}

static void delay_most(struct hr_ledger *ledger, struct hr_ledger_domain *domain, hr_ns at)
{
    for (struct hr_account *account = domain->first; account != NULL; account = account->next) {
        const struct hr_rule *rule = &ledger->limits[account->limit].rule;
        hr_ns since =
            hr_ledger_times(ledger, &ledger->limits[account->limit], at, at).most_early - HR_LEDGER_TRANSIT_NS;
        hr_checker_widen(ledger->config.checker, HR_EXCUSE_MOVE_TRANSIT,
                         rule->algorithm != HR_QUOTA && !hr_rule_is_window(rule));
        hr_spending_delay(&account->most, rule, since, HR_LEDGER_TRANSIT_NS);
        account->window.late += account->window.late > since ? HR_LEDGER_TRANSIT_NS : 0;
    }
    domain->moving_since = 0;
}

/* A strict quota or window that is in use may have preallocated two requests (docs/internals/caps.md). */
static uint64_t strict_preallocated(const struct hr_ledger_limit *limit, const struct hr_account *account)
{
    bool preallocates = limit->is_strict && hr_algorithm_resets_each_period(limit->rule.algorithm);
    return preallocates && account->most.units > 0 ? 2 * account->cost_max : 0;
}

static void note_failover(struct hr_ledger *ledger, struct hr_ledger_domain *domain)
{
    if (!domain->outage.has_failed_over) {
        undo_credits(ledger, domain, domain->copied_count, domain->unsafe_count);
    }
    domain->outage.has_failed_over = true;
    for (struct hr_account *account = domain->first; account != NULL; account = account->next) {
        const struct hr_limit *limit = ledger->limits[account->limit].limit;
        uint64_t units = hr_ledger_limit_reserves(&ledger->limits[account->limit])
                             ? limit->rule.capacity / HR_LEDGER_RESERVED_PART + account->cost_max
                         : account->was_hot ? limit->rule.capacity / HR_LEDGER_HOT_PART + account->cost_max
                                            : 0;
        const bool is_by_blocks = account->was_hot && !hr_ledger_limit_reserves(&ledger->limits[account->limit]);
        account->unsettled +=
            hr_checker_widen(ledger->config.checker, is_by_blocks ? HR_EXCUSE_HOT_LOST : HR_EXCUSE_PREALLOCATED,
                             hr_max(units, strict_preallocated(&ledger->limits[account->limit], account)));
        if (account->misplaced > 0) {
            account->unsettled += hr_checker_widen(ledger->config.checker, HR_EXCUSE_SHIFTED, account->misplaced);
            account->misplaced = 0;
            hr_spending_clear(&account->least);
        }
    }
}

/* --- outages --- */

static void begin_outage(struct hr_ledger *ledger, struct hr_ledger_domain *domain, hr_ns at)
{
    domain->outage.began_at = at;
    for (struct hr_account *account = domain->first; account != NULL; account = account->next) {
        const struct hr_rule *rule = &ledger->limits[account->limit].rule;
        hr_ns since = hr_ledger_times(ledger, &ledger->limits[account->limit], at - MOVE_NS, at).most_early;
        hr_spending_trim(&account->most, rule, since - HR_LEDGER_SETTLES_NS);
        account->outage_units = hr_algorithm_is_bucket(rule->algorithm) ? hr_spending_spent(&account->most, rule, since)
                                                                        : account->most.units;
    }
}

static void undo_unsafe_changes(struct hr_ledger *ledger, struct hr_ledger_domain *domain, hr_ns at)
{
    for (uint32_t i = domain->copied_count; i < domain->unsafe_count; i++) {
        const struct hr_unsafe_change *change = &domain->unsafe[i];
        struct hr_account *account = change->account;
        const struct hr_rule *rule = &ledger->limits[account->limit].rule;
        if (change->is_credit || (rule->algorithm == HR_QUOTA && change->at < domain->outage.copied_until)) {
            continue;
        }
        hr_checker_widen(ledger->config.checker,
                         domain->outage.is_wide ? HR_EXCUSE_LOST_STANDBY : HR_EXCUSE_CRASH_FORGETS, change->units);
        if (rule->algorithm == HR_CONCURRENCY) {
            (void)hr_spending_release(&account->least, change->lease);
        } else {
            hr_spending_take(&account->least, rule,
                             hr_ledger_times(ledger, &ledger->limits[account->limit], at, at).least_late,
                             change->units);
        }
    }
    domain->unsafe_count = domain->copied_count = 0;
}

/* A merge compares whole units, so it may lose or add a part of one. */
static bool is_fractional(const struct hr_rule *rule)
{
    return hr_algorithm_is_bucket(rule->algorithm) || rule->algorithm == HR_SLIDING_WINDOW;
}

/* A returning owner does not merge slots, but a backup restores them. */
static void settle_least(struct hr_ledger *ledger, const struct hr_outage *outage, struct hr_account *account, hr_ns at)
{
    const struct hr_ledger_limit *limit = &ledger->limits[account->limit];
    bool is_returned = !outage->was_wiped && (outage->was_restored ? outage->trouble == HR_LEDGER_STOPS
                                                                   : outage->trouble != HR_LEDGER_DELAYS &&
                                                                         limit->rule.algorithm != HR_CONCURRENCY);
    /* An undo may give back a part of a unit too much (least_spent in ledger_judge.c). */
    bool may_be_undone = hr_algorithm_is_bucket(limit->rule.algorithm) && account->unsettled + account->duplicates > 0;
    const enum hr_excuse loss =
        hr_outage_forgets(outage, limit) ? memory_excuse(outage)
        : outage->was_uncopied && !is_returned
            ? HR_EXCUSE_BOTH_COPIES
            : hr_excuse_if(account->window.is_shifted || hr_outage_may_shift(ledger, outage, limit), HR_EXCUSE_SHIFTED);
    if (loss != HR_EXCUSE_NONE) {
        hr_checker_widen(ledger->config.checker, loss, 1);
        hr_spending_clear(&account->least);
    } else if (may_be_undone || (outage->was_uncopied && is_fractional(&limit->rule))) {
        hr_spending_take(&account->least, &limit->rule, hr_ledger_times(ledger, limit, at, at).least_late,
                         hr_checker_widen(ledger->config.checker, HR_EXCUSE_UNDO_ROUNDING, 1));
    }
}

/* Without count_denied, checks do not take a bucket beyond its capacity, and neither does what the fallback admits
 * beyond that again. A second charge that is undone leaves in a bucket what would have refilled meanwhile. */
static void settle_most(struct hr_ledger *ledger, const struct hr_outage *outage, struct hr_account *account, hr_ns at)
{
    const struct hr_rule *rule = &ledger->limits[account->limit].rule;
    bool is_renewed =
        account->window.is_renewed || hr_outage_may_renew(ledger, outage, &ledger->limits[account->limit]);
    uint64_t duplicates = outage->has_moved || outage->may_have_overflowed ? account->duplicates : 0;
    uint64_t units =
        account->unsettled + hr_checker_widen(ledger->config.checker, HR_EXCUSE_BOTH_CHARGES, duplicates) +
        hr_checker_widen(ledger->config.checker, HR_EXCUSE_RENEWED, is_renewed ? account->outage_units : 0);
    if (hr_algorithm_is_bucket(rule->algorithm)) {
        uint64_t refilled = hr_rule_refill(rule, (at - outage->began_at) / HR_NS_PER_MS) + 1;
        units += hr_checker_widen(ledger->config.checker, HR_EXCUSE_DECIDED_TWICE,
                                  hr_min(account->duplicates - duplicates, refilled));
        if (!ledger->limits[account->limit].limit->count_denied) {
            units = hr_min(units, 2 * rule->capacity);
        }
    } else if (is_renewed) {
        hr_spending_clear(&account->most);
    } else if (outage->has_moved && rule->algorithm == HR_SLIDING_LOG) {
        hr_checker_widen(ledger->config.checker, HR_EXCUSE_RENEWED, account->most.count > HR_SNAPSHOT_ENTRIES_MAX);
        hr_spending_join(&account->most, 0, HR_SNAPSHOT_ENTRIES_MAX);
    }
    account->unsettled = account->duplicates = 0;
    hr_ledger_raise(ledger, account, at, units, HR_NO_LEASE);
}

static void end_outage(struct hr_ledger *ledger, struct hr_ledger_domain *domain, hr_ns at)
{
    if (domain->outage.has_failed_over) {
        undo_unsafe_changes(ledger, domain, at);
    }
    for (struct hr_account *account = domain->first; account != NULL; account = account->next) {
        if (domain->outage.has_failed_over) {
            hr_spending_clear(&account->shown);
        }
        if (account->credited_until == HR_LEDGER_OUTAGE_END) {
            account->credited_until = at;
        }
        if (account->emptied_until == HR_LEDGER_OUTAGE_END) {
            account->emptied_until = at;
        }
        bool is_first_use = hr_model_is_first_use(&ledger->limits[account->limit].rule);
        if (is_first_use) {
            hr_first_use_follow(ledger, &domain->outage, account, at);
        }
        settle_least(ledger, &domain->outage, account, at);
        settle_most(ledger, &domain->outage, account, at);
        if (is_first_use) {
            hr_first_use_settle(ledger, domain, account, at);
        }
    }
    domain->outage = (struct hr_outage){0};
}

static void note_move(struct hr_ledger_domain *domain, hr_ns at)
{
    struct hr_outage *outage = &domain->outage;
    if (!outage->has_moved) {
        outage->moved_from = at;
    }
    outage->has_moved = true;
    outage->moved_until = domain->moved_at = at;
    if (domain->moving_since == 0) {
        domain->moving_since = at + 1;
    }
}

void hr_ledger_update(struct hr_ledger *ledger, uint32_t index, const struct hr_ledger_condition *condition, hr_ns at)
{
    struct hr_ledger_domain *domain = &ledger->domains[index];
    struct hr_outage *outage = &domain->outage;
    const struct hr_ledger_marks *marks = &condition->marks;
    bool is_wiped = outage->was_wiped || marks->wipes != domain->marks.wipes;
    bool is_uncopied = marks->uncopied != domain->marks.uncopied ||
                       (is_wiped && (outage->is_wide || condition->is_wide) && !outage->was_uncopied);
    bool has_failed_over = is_uncopied || marks->failovers != domain->marks.failovers;
    bool has_moved = has_failed_over || marks->moves != domain->marks.moves;
    enum hr_ledger_trouble trouble =
        condition->trouble == HR_LEDGER_CALM && has_moved ? HR_LEDGER_STOPS : condition->trouble;
    if (trouble != HR_LEDGER_CALM && outage->trouble == HR_LEDGER_CALM) {
        begin_outage(ledger, domain, at);
    }
    if (is_uncopied && !outage->was_uncopied) {
        undo_credits(ledger, domain, 0, domain->copied_count);
    }
    if (trouble > outage->trouble) {
        outage->trouble = trouble;
    }
    outage->was_uncopied |= is_uncopied;
    outage->was_wiped = is_wiped;
    outage->is_stopped = condition->is_stopped;
    outage->is_wide |= condition->is_wide;
    outage->may_have_overflowed |= condition->may_overflow && outage->trouble != HR_LEDGER_CALM;
    outage->has_held_messages |= condition->holds_messages;
    outage->was_restored |= marks->restores != domain->marks.restores;
    ledger->had_fault |= condition->trouble > HR_LEDGER_STOPS || is_wiped || outage->was_restored || marks->crashes > 0;
    ledger->had_stopped_region |= condition->is_stopped;
    ledger->had_loss_cause |= condition->has_loss_cause || is_wiped || outage->was_restored;
    if (condition->trouble != HR_LEDGER_CALM) {
        ledger->had_trouble = true;
        hr_ledger_note_trouble(ledger, domain, at);
    }
    domain->has_forfeited |= outage->was_uncopied && (outage->was_wiped || outage->was_restored);
    domain->marks = *marks;
    if (trouble != HR_LEDGER_CALM) {
        domain->troubled_at = at;
    }
    if (condition->may_be_apart || hr_domain_is_disturbed(domain)) {
        domain->apart_at = at;
    }
    if (domain->moving_since != 0 && at - domain->moving_since >= MOVE_NS) {
        delay_most(ledger, domain, at);
    }
    if (has_moved) {
        note_move(domain, at);
    }
    if (has_failed_over) {
        note_failover(ledger, domain);
        hr_ledger_note_failover(ledger, domain, at);
    }
    if (outage->trouble == HR_LEDGER_LOSSES && !outage->has_failed_over) {
        outage->copied_until = hr_max(outage->copied_until, condition->copied_until);
    }
    if (hr_domain_is_disturbed(domain)) {
        domain->disturbed_at = at;
    } else {
        drop_safe_changes(domain, condition->safe_until, at);
    }
    if (outage->trouble != HR_LEDGER_CALM && at - domain->troubled_at >= HR_LEDGER_SETTLES_NS) {
        end_outage(ledger, domain, at);
    }
}

bool hr_ledger_is_settled(const struct hr_ledger *ledger)
{
    bool is_settled = true;
    for (uint32_t i = 0; i <= ledger->config.regions; i++) {
        is_settled &= ledger->domains[i].outage.trouble == HR_LEDGER_CALM;
    }
    return is_settled;
}
