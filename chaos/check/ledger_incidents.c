/* Incidents: what the list of the product allows a `brief` figure to be off by, and whether the faults of the run
 * explain that list. Without the second, one long incident would excuse any error. */
#include <inttypes.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/minmax.h"
#include "chaos/check/ledger_state.h"

/* An incident may begin this long before its fault, beside a flush interval: a crash is dated 2 s before a time that
 * is stored every 5 s, and both are rounded down. */
#define BEGINS_EARLY_NS (9 * HR_NS_PER_S)

/* It may end this long after the fault, when the node is back and has delivered its journal. */
#define ENDS_LATE_NS (10 * HR_NS_PER_S)

/* A counter that has had no call for this long has no units preallocated or lent (docs/reference/guarantees.md). */
#define IDLE_S 30

#define FIRST_CHUNK_REQUESTS 64
#define FIRST_CHUNK_PART 100
#define BLOCK_REQUESTS 16

/* Room for one more element. NULL: no memory. */
static void *grow(struct hr_ledger *ledger, void *all, uint32_t count, size_t bytes)
{
    const bool is_full = (count & (count - 1)) == 0; /* the room is a power of two */
    void *grown = is_full ? reallocarray(all, hr_max(2 * (size_t)count, (size_t)1), bytes) : all;
    if (grown == NULL) {
        ledger->err = HR_E_MEMORY;
    }
    return grown;
}

/* --- the bound of a brief figure --- */

/* A reset counts as what it may have cleared. */
void hr_bill_note_sent(const struct hr_ledger_entry *entry)
{
    struct hr_bill *bill = entry->account->bill;
    const struct hr_bill_sent sent = {entry->times.most_early / HR_NS_PER_S, entry->times.most_late / HR_NS_PER_S,
                                      entry->query->adjusts == HR_ADJUST_RESET
                                          ? hr_max(bill->most[HR_BILL_CURRENT], entry->account->most.units)
                                          : entry->touch->cost};
    struct hr_bill_sent *last = bill->sent_count > 0 ? &bill->sent[bill->sent_count - 1] : NULL;
    if (last != NULL && last->from_s == sent.from_s && last->to_s == sent.to_s) {
        last->units += sent.units;
        return;
    }
    struct hr_bill_sent *all = grow(entry->ledger, bill->sent, bill->sent_count, sizeof(*all));
    if (all != NULL) {
        bill->sent = all;
        all[bill->sent_count++] = sent;
    }
}

static bool overlaps(const struct hr_bill_sent *sent, int64_t from_s, int64_t to_s)
{
    return sent->from_s <= to_s && from_s <= sent->to_s;
}

/* The ledger already allows for the periods that a step may have moved a call to. */
static bool widens_bound(const struct hr_incident *incident)
{
    return incident->cause != HR_CAUSE_CLOCK_STEP;
}

/* A call counts once, also if several incidents overlap it. */
static uint64_t sent_during(const struct hr_bill *bill, struct hr_ledger_incidents incidents)
{
    uint64_t units = 0;
    for (uint32_t i = 0; i < bill->sent_count; i++) {
        bool is_during = false;
        for (uint32_t k = 0; k < incidents.count && !is_during; k++) {
            is_during = widens_bound(&incidents.all[k]) &&
                        overlaps(&bill->sent[i], incidents.all[k].start_s, incidents.all[k].end_s);
        }
        units += is_during ? bill->sent[i].units : 0;
    }
    return units;
}

/* The allowance for units that are preallocated or lent for a counter at any one time of an incident. Chunks and blocks
 * have a first size, grow with the counter's traffic up to a part of the limit, and are given back when it is idle
 * (limiter/persist/reserve.h, docs/internals/bounds.md#hot-counters). */
static uint64_t preallocated_or_lent(const struct hr_ledger *ledger, const struct hr_account *account,
                                     const struct hr_incident *incident)
{
    const struct hr_ledger_limit *limit = &ledger->limits[account->limit];
    const uint64_t capacity = limit->rule.capacity, cost = account->cost_max;
    uint64_t recent = 0, units = 0;
    bool is_idle = true;
    for (uint32_t i = 0; i < account->bill->sent_count; i++) {
        if (overlaps(&account->bill->sent[i], incident->start_s - IDLE_S, incident->end_s)) {
            recent += account->bill->sent[i].units;
            is_idle = false;
        }
    }
    if (!is_idle && hr_ledger_limit_reserves(limit)) {
        const uint64_t first = hr_min(FIRST_CHUNK_REQUESTS * cost, capacity / FIRST_CHUNK_PART);
        units += hr_min(first + 2 * recent, capacity / HR_LEDGER_RESERVED_PART + 1) + cost;
    }
    if (!is_idle && account->was_hot) {
        const uint64_t first = (uint64_t)ledger->config.workers * BLOCK_REQUESTS * cost;
        units += hr_min(first + 2 * recent, capacity / HR_LEDGER_HOT_PART) + cost;
    }
    return units;
}

void hr_ledger_note_failover(struct hr_ledger *ledger, struct hr_ledger_domain *domain, hr_ns at)
{
    if (domain->failover_count > 0 && at - domain->failovers[domain->failover_count - 1] < HR_NS_PER_S) {
        return;
    }
    hr_ns *all = grow(ledger, domain->failovers, domain->failover_count, sizeof(*all));
    if (all != NULL) {
        domain->failovers = all;
        all[domain->failover_count++] = at;
    }
}

/* One incident may span several crashes and failovers, each of which charges what is preallocated by then. */
static uint64_t times_charged(const struct hr_ledger *ledger, const struct hr_ledger_domain *domain,
                              const struct hr_incident *incident)
{
    const hr_ns error = hr_ledger_wall_error(ledger);
    uint64_t times = 0;
    for (uint32_t i = 0; i < domain->failover_count; i++) {
        const hr_ns at = ledger->config.epoch + domain->failovers[i];
        times += (at + error) / HR_NS_PER_S >= incident->start_s && (at - error) / HR_NS_PER_S <= incident->end_s;
    }
    return hr_max(times, (uint64_t)incident->count);
}

struct hr_bill_bound hr_bill_bound(const struct hr_ledger *ledger, const struct hr_ledger_domain *domain,
                                   const struct hr_account *account, struct hr_ledger_incidents incidents)
{
    if (account->bill == NULL) {
        return (struct hr_bill_bound){0};
    }
    const uint64_t sent = sent_during(account->bill, incidents);
    struct hr_bill_bound bound = {sent, sent};
    for (uint32_t i = 0; i < incidents.count; i++) {
        if (!widens_bound(&incidents.all[i])) {
            continue;
        }
        bound.above +=
            times_charged(ledger, domain, &incidents.all[i]) * preallocated_or_lent(ledger, account, &incidents.all[i]);
    }
    return bound;
}

/* --- the length of incidents --- */

/* Faults that are close together may have one incident. */
void hr_ledger_note_trouble(struct hr_ledger *ledger, struct hr_ledger_domain *domain, hr_ns at)
{
    const struct hr_trouble_span span = {at - BEGINS_EARLY_NS - ledger->config.flush_interval_ns, at + ENDS_LATE_NS};
    struct hr_trouble_span *last = domain->span_count > 0 ? &domain->spans[domain->span_count - 1] : NULL;
    if (last != NULL && span.from <= last->until) {
        last->until = hr_max(last->until, span.until);
        return;
    }
    struct hr_trouble_span *all = grow(ledger, domain->spans, domain->span_count, sizeof(*all));
    if (all != NULL) {
        domain->spans = all;
        all[domain->span_count++] = span;
    }
}

/* A sum reaches across the calm times between its incidents, so only their total length is known. Each node may
 * have had its own. */
static bool is_explained(const struct hr_ledger *ledger, const struct hr_ledger_domain *domain,
                         const struct hr_incident *incident)
{
    if (incident->cause == HR_CAUSE_CLOCK_STEP) {
        return hr_ledger_may_have_followed_step(ledger);
    }

    const struct hr_ledger_clocks *clocks = &ledger->clocks;
    const hr_ns error = hr_ledger_wall_error(ledger) + HR_LEDGER_REGION_TIME_NS;
    const hr_ns early = ledger->config.epoch - error + clocks->step_min;
    const hr_ns late = ledger->config.epoch + error + clocks->step_max;
    int64_t total_s = 0;
    bool is_within = false;
    for (uint32_t i = 0; i < domain->span_count; i++) {
        const int64_t from_s = (early + domain->spans[i].from) / HR_NS_PER_S;
        const int64_t to_s = (late + domain->spans[i].until) / HR_NS_PER_S;
        is_within |= from_s <= incident->start_s && incident->end_s <= to_s;
        total_s += to_s - from_s;
    }
    return incident->is_sum ? incident->length_s <= total_s * ledger->config.workers : is_within;
}

void hr_ledger_judge_incidents(struct hr_ledger *ledger, uint32_t region, struct hr_ledger_incidents incidents,
                               hr_ns at)
{
    const int64_t epoch_s = ledger->config.epoch / HR_NS_PER_S;
    for (uint32_t i = 0; i < incidents.count; i++) {
        const struct hr_incident *incident = &incidents.all[i];
        hr_assert(hr_cause_class(incident->cause) == HR_ACCURACY_BRIEF);
        const bool may_be = hr_ledger_may_be_brief(ledger);
        hr_checker_note(
            ledger->config.checker, HR_CHECK_USAGE, may_be && is_explained(ledger, &ledger->domains[region], incident),
            at, "region %s lists an incident %s from %" PRId64 " s to %" PRId64 " s, %s", hr_sim_region_name(region),
            hr_cause_name(incident->cause), incident->start_s - epoch_s, incident->end_s - epoch_s,
            may_be ? "which is far beyond its faults" : "after nothing but rolling restarts");
    }
}
