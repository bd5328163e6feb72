#include <stdio.h>

#include "base/minmax.h"
#include "chaos/live/run.h"

#define FORGETS_NS (300 * HR_NS_PER_MS) /* a flush interval, the commit's time, and the standby's */
#define CLOCK_ERROR_PPM 1000            /* between the machines' clocks, and ours (docs/reference/guarantees.md) */
#define STRIKES_NS HR_NS_PER_S          /* between the time noted for a strike and its effect, either way */
#define STARVED_RATIO 2 /* of the time that nodes waited for a processor, to the time that they had one */
#define MILLION UINT64_C(1000000)

/* What was counted in a region, or with region_count in all, in the slots that begin within [from, to). */
static struct hr_run_slot count(const struct hr_run *run, uint32_t region, hr_ns from, hr_ns to)
{
    const struct hr_local_plan *plan = &run->local.plan;
    struct hr_run_slot sum = {0};
    hr_ns first = from > 0 ? (from - 1) / HR_RUN_SLOT_NS + 1 : 0;
    for (uint32_t node = 0; node < plan->node_count; node++) {
        const struct hr_run_slot *slots = hr_run_load_slots(run->load, node);
        if (region < plan->region_count && plan->nodes[node].region != region) {
            continue;
        }
        for (hr_ns i = first; i < hr_run_load_slot_count(run->load) && i * HR_RUN_SLOT_NS < to; i++) {
            sum.offered += slots[i].offered;
            sum.admitted += slots[i].admitted;
            sum.due_admitted += slots[i].due_admitted;
            sum.due_decided += slots[i].due_decided;
            sum.due_served += slots[i].due_served;
            sum.denied += slots[i].denied;
            sum.errors += slots[i].errors;
            sum.degraded += slots[i].degraded;
        }
    }
    return sum;
}

static uint64_t refill(const struct hr_run *run, hr_ns time)
{
    return run->scenario.cap_per_second * (uint64_t)(time / HR_NS_PER_MS) / 1000;
}

/* --- phases --- */

const char *const hr_run_phase_names[HR_PHASE_COUNT] = {"calm", "faults", "after"};

/* Until the last answer. */
static hr_ns end_of_answers(const struct hr_run *run)
{
    hr_ns end = run->scenario.lasts;
    hr_ns all = hr_run_load_slot_count(run->load) * HR_RUN_SLOT_NS;
    for (hr_ns at = end; at < all; at += HR_RUN_SLOT_NS) {
        const struct hr_run_slot slot = count(run, run->local.plan.region_count, at, at + HR_RUN_SLOT_NS);
        if (slot.admitted + slot.denied + slot.errors > 0) {
            end = at + HR_RUN_SLOT_NS;
        }
    }
    return end;
}

static void add_phase(struct hr_run *run, enum hr_phase time, hr_ns from, hr_ns to)
{
    if (to - from < HR_RUN_SLOT_NS) {
        return;
    }
    struct hr_run_phase *phase = &run->phases[run->phase_count++];
    *phase =
        (struct hr_run_phase){.name = hr_run_phase_names[time], .latency = &run->latency[time], .from = from, .to = to};
    for (uint32_t region = 0; region < run->local.plan.region_count; region++) {
        phase->regions[region] = count(run, region, from, to);
        phase->admitted += phase->regions[region].admitted;
    }
    phase->bound = run->scenario.burst + refill(run, to - from);
}

/* To whole slots. */
static hr_ns slotted(hr_ns time)
{
    return time / HR_RUN_SLOT_NS * HR_RUN_SLOT_NS;
}

struct hr_timing hr_run_timing(const struct hr_run *run)
{
    bool has_any = run->strike_count > 0;
    return (struct hr_timing){run->scenario.lasts, has_any ? slotted(run->strikes[0].at) : INT64_MAX,
                              has_any ? slotted(run->strikes[run->strike_count - 1].at) : INT64_MAX};
}

static void find_phases(struct hr_run *run)
{
    const struct hr_timing timing = hr_run_timing(run);
    hr_ns end = end_of_answers(run), from = hr_min(timing.faults_from, end), until = hr_min(timing.healed_from, end);
    add_phase(run, HR_PHASE_CALM, 0, from);
    add_phase(run, HR_PHASE_FAULTS, from, until);
    add_phase(run, HR_PHASE_HEALED, until, end);
}

struct hr_run_slot hr_run_total(const struct hr_run *run)
{
    return count(run, run->local.plan.region_count, 0, INT64_MAX);
}

/* --- checks --- */

static struct hr_run_check *add_check(struct hr_run *run, const char *name, bool is_held)
{
    struct hr_run_check *check = &run->checks[run->check_count++];
    *check = (struct hr_run_check){.name = name, .is_held = is_held};
    return check;
}

/* The region of the node that a strike has hit; region_count: it is no beginning, or hit no node. */
static uint32_t region_struck(const struct hr_run *run, const struct hr_strike_plan *strike)
{
    const struct hr_local_plan *plan = &run->local.plan;
    uint32_t node = run->struck[strike->strike].node;
    bool has_hit = !strike->is_over && strike->drifted_ms == 0 && node < plan->node_count;
    return has_hit ? plan->nodes[node].region : plan->region_count;
}

/* What the faults that struck before a time may add to the cap. */
static uint64_t allowance(const struct hr_run *run, hr_ns before)
{
    uint64_t sum = 0;
    for (uint32_t i = 0; i < run->strike_count; i++) {
        const struct hr_strike_plan *strike = &run->strikes[i];
        const struct hr_fault_plan *fault = &run->scenario.faults[strike->fault];
        uint32_t region = region_struck(run, strike);
        hr_ns at = run->struck[strike->strike].at;
        if (region == run->local.plan.region_count || at >= before) {
            continue;
        }
        if (fault->deed == HR_LIVE_FAULT_KILL || fault->deed == HR_LIVE_FAULT_MOVE) {
            sum += count(run, region, at - FORGETS_NS, at + HR_RUN_SLOT_NS).admitted;
        } else if (fault->deed == HR_LIVE_FAULT_CLOCK && fault->steady_ms > 0) {
            uint64_t jump = refill(run, fault->steady_ms * HR_NS_PER_MS);
            sum += hr_min(jump, run->scenario.burst);
        }
    }
    return sum;
}

/* By the fastest clock. */
static uint64_t minted(const struct hr_run *run, hr_ns time)
{
    return refill(run, time) + refill(run, time) * CLOCK_ERROR_PPM / MILLION;
}

static void check_cap(struct hr_run *run)
{
    hr_ns end = end_of_answers(run);
    uint64_t added = allowance(run, INT64_MAX);
    uint64_t bound = run->scenario.burst + minted(run, end) + 1 + added;
    uint64_t admitted = count(run, run->local.plan.region_count, 0, end).admitted;
    struct hr_run_check *check = add_check(run, "cap", admitted <= bound);
    if (added > 0) {
        (void)snprintf(check->bound, sizeof(check->bound), "%llu, of which %llu for the faults",
                       (unsigned long long)bound, (unsigned long long)added);
    } else {
        (void)snprintf(check->bound, sizeof(check->bound), "%llu", (unsigned long long)bound);
    }
    (void)snprintf(check->measured, sizeof(check->measured), "%llu, overshoot %llu", (unsigned long long)admitted,
                   (unsigned long long)(admitted > bound ? admitted - bound : 0));
}

/* The most that any interval admitted beyond its refill and its faults. A request was decided between when it was due
 * and its answer: so of those answered before an interval's end, all but those due before its beginning lie within. */
static int64_t greatest_burst(const struct hr_run *run)
{
    int64_t due = 0, answered = 0, lowest = 0, greatest = 0;
    hr_ns end = end_of_answers(run);
    for (hr_ns from = 0, to = HR_RUN_SLOT_NS; from < end; from = to, to += HR_RUN_SLOT_NS) {
        const struct hr_run_slot slot = count(run, run->local.plan.region_count, from, to);
        int64_t ahead = due - (int64_t)(minted(run, from) + allowance(run, from - STRIKES_NS));
        lowest = hr_min(ahead, lowest);
        due += slot.due_admitted;
        answered += slot.admitted;
        ahead = answered - (int64_t)(minted(run, to) + allowance(run, to + STRIKES_NS));
        greatest = hr_max(greatest, ahead - lowest);
    }
    return greatest;
}

/* What an outage has left unused makes up for nothing that is admitted later. */
static void check_burst(struct hr_run *run)
{
    int64_t burst = greatest_burst(run), bound = (int64_t)run->scenario.burst + 2; /* minted rounds down twice */
    struct hr_run_check *check = add_check(run, "burst", burst <= bound);
    (void)snprintf(check->bound, sizeof(check->bound), "%lld in any interval", (long long)bound);
    (void)snprintf(check->measured, sizeof(check->measured), "%lld", (long long)burst);
}

/* What a periodic limit of a region may have forgotten: all that was admitted just before one of its nodes was lost;
 * or, once a disk there has failed it, since then. A clean stop loses nothing but that. */
static uint64_t forgettable(const struct hr_run *run, uint32_t region)
{
    hr_ns disk_failed = INT64_MAX, counted_to = 0;
    uint64_t sum = 0;
    for (uint32_t i = 0; i < run->strike_count; i++) {
        if (region_struck(run, &run->strikes[i]) != region) {
            continue;
        }
        enum hr_live_fault_kind deed = run->scenario.faults[run->strikes[i].fault].deed;
        hr_ns at = run->struck[run->strikes[i].strike].at, since = hr_min(disk_failed, at);
        if (deed == HR_LIVE_FAULT_FILL || deed == HR_LIVE_FAULT_SLOW) {
            disk_failed = since;
        } else if (deed == HR_LIVE_FAULT_KILL || deed == HR_LIVE_FAULT_MOVE || deed == HR_LIVE_FAULT_PAUSE ||
                   deed == HR_LIVE_FAULT_ABORT || (deed == HR_LIVE_FAULT_STOP && disk_failed <= at)) {
            hr_ns from = since - FORGETS_NS > counted_to ? since - FORGETS_NS : counted_to;
            counted_to = at + HR_RUN_SLOT_NS;
            sum += count(run, region, from, counted_to).admitted;
        }
    }
    return sum;
}

/* Each region by itself: what one has counted too much makes up for no other's. */
static void check_ledger(struct hr_run *run)
{
    uint64_t admitted = 0, forgotten = 0, bound = 0;
    bool is_held = true;
    for (uint32_t region = 0; region < run->local.plan.region_count; region++) {
        uint64_t own = count(run, region, 0, INT64_MAX).admitted;
        uint64_t missing = own > run->ledgers[region] ? own - run->ledgers[region] : 0;
        uint64_t most = run->scenario.ledger == HR_SCENARIO_LEDGER_PERIODIC ? forgettable(run, region) : 0;
        is_held = is_held && missing <= most;
        admitted += own;
        forgotten += missing;
        bound += most;
    }
    struct hr_run_check *check = add_check(run, "ledger", is_held);
    (void)snprintf(check->bound, sizeof(check->bound), "forgets at most %llu", (unsigned long long)bound);
    (void)snprintf(check->measured, sizeof(check->measured), "%llu of %llu", (unsigned long long)forgotten,
                   (unsigned long long)admitted);
}

static void print_percent(char *text, size_t room, const char *before, uint64_t ppm)
{
    (void)snprintf(text, room, "%s%llu.%02llu %%", before, (unsigned long long)(ppm / 10000),
                   (unsigned long long)(ppm % 10000 / 100));
}

/* How much of its reserve, or of what it asked for where that is less, a region had, in the phase that was worst. */
static uint64_t worst_part_ppm(const struct hr_run *run)
{
    const struct hr_scenario *scenario = &run->scenario;
    uint64_t worst = UINT64_MAX;
    for (uint32_t i = 0; i < run->phase_count; i++) {
        const struct hr_run_phase *phase = &run->phases[i];
        uint64_t reserve =
            refill(run, phase->to - phase->from) * scenario->reserve_ppm / MILLION / run->local.plan.region_count;
        for (uint32_t region = 0; region < run->local.plan.region_count; region++) {
            const struct hr_run_slot *slot = &phase->regions[region];
            uint64_t wanted = hr_min(slot->offered, reserve);
            uint64_t part = wanted > 0 ? slot->admitted * MILLION / wanted : MILLION;
            worst = hr_min(part, worst);
        }
    }
    return worst;
}

static void check_reserve(struct hr_run *run)
{
    uint64_t part = worst_part_ppm(run);
    struct hr_run_check *check = add_check(run, "reserve", part >= run->scenario.reserve_part_ppm);
    print_percent(check->bound, sizeof(check->bound), "at least ", run->scenario.reserve_part_ppm);
    print_percent(check->measured, sizeof(check->measured), "", part);
}

static void check_answers(struct hr_run *run)
{
    const struct hr_run_slot all = hr_run_total(run);
    uint64_t answered = (uint64_t)all.admitted + all.denied;
    uint64_t ppm = all.offered > 0 ? answered * MILLION / all.offered : 0;
    struct hr_run_check *check = add_check(run, "answers", ppm >= run->scenario.answers_ppm);
    print_percent(check->bound, sizeof(check->bound), "at least ", run->scenario.answers_ppm);
    print_percent(check->measured, sizeof(check->measured), "", ppm);
}

static void check_spent(struct hr_run *run)
{
    const struct hr_flood_counts *counts = &run->floods.counts;
    struct hr_run_check *check =
        add_check(run, "spent", counts->spent_answers > 0 && counts->spent_admitted <= run->floods.refilled);
    (void)snprintf(check->bound, sizeof(check->bound), "spent keys admit at most %llu",
                   (unsigned long long)run->floods.refilled);
    (void)snprintf(check->measured, sizeof(check->measured), "%llu in %llu answers",
                   (unsigned long long)counts->spent_admitted, (unsigned long long)counts->spent_answers);
}

/* A flood of many keys is left out: no node can tell it from the run's own requests. */
static void check_served(struct hr_run *run)
{
    const struct hr_local_plan *plan = &run->local.plan;
    uint64_t offered = 0, served = 0;
    for (const struct hr_strike_plan *end = run->strikes; end < run->strikes + run->strike_count; end++) {
        const struct hr_fault_plan *fault = &run->scenario.faults[end->fault];
        if (end->is_over && fault->deed == HR_LIVE_FAULT_FLOOD && !fault->has_many_keys) {
            uint32_t region = hr_run_find_region(plan, hr_span_of(fault->subject));
            const struct hr_run_slot sum = count(run, region, run->struck[end->strike].at, end->at);
            offered += sum.offered;
            served += sum.due_served;
        }
    }
    uint64_t ppm = offered > 0 ? served * MILLION / offered : 0;
    bool is_held = ppm >= run->scenario.served_ppm;

    /* Starved nodes miss their deadlines even without a flood, so a miss would say nothing about it. */
    run->floods.is_served_skipped = !is_held && run->floods.cpu.waiting_ns > STARVED_RATIO * run->floods.cpu.running_ns;
    if (run->floods.is_served_skipped) {
        return;
    }
    struct hr_run_check *check = add_check(run, "served", is_held);
    print_percent(check->bound, sizeof(check->bound), "at least ", run->scenario.served_ppm);
    print_percent(check->measured, sizeof(check->measured), "", ppm);
}

static void check_tolerance(struct hr_run *run, const char *name, struct hr_scenario_tolerance tolerance,
                            uint64_t wrong, uint64_t of)
{
    if (tolerance.is_set) {
        struct hr_run_check *check = add_check(run, name, wrong * MILLION <= of * tolerance.ppm);
        print_percent(check->bound, sizeof(check->bound), "at most ", tolerance.ppm);
        print_percent(check->measured, sizeof(check->measured), "", of > 0 ? wrong * MILLION / of : 0);
    }
}

static void check_comparison(struct hr_run *run)
{
    const struct hr_scenario *scenario = &run->scenario;
    const struct hr_comparison total = hr_comparison_total(run->central.results.all);
    if (!scenario->is_masked && run->traffic == NULL && scenario->customers.count > 0 &&
        !scenario->customers.is_strict) {
        const bool is_observed = scenario->customers.is_observed;
        uint64_t denied = is_observed ? total.denied_under_85 : run->central.results.all[HR_PHASE_CALM].denied_under_85;
        struct hr_run_check *check = add_check(run, "denied_under_85", denied == 0);
        (void)snprintf(check->bound, sizeof(check->bound), "%s", is_observed ? "none" : "none before the first fault");
        (void)snprintf(check->measured, sizeof(check->measured), "%llu", (unsigned long long)denied);
    }
    check_tolerance(run, "wrongly_admitted", scenario->wrongly_admitted, total.wrongly_admitted,
                    total.central_admitted);
    check_tolerance(run, "wrongly_denied", scenario->wrongly_denied, total.wrongly_denied, total.central_admitted);
}

static void check_counted(struct hr_run *run)
{
    const struct hr_counted_result *result = &run->masked.counted;
    struct hr_run_check *check = add_check(run, "counted", result->misses == 0 && result->judged > 0);
    (void)snprintf(check->bound, sizeof(check->bound), "no region misses usage");
    (void)snprintf(check->measured, sizeof(check->measured), "%llu in %llu answers", (unsigned long long)result->misses,
                   (unsigned long long)result->judged);
    (void)snprintf(check->example, sizeof(check->example), "%s",
                   result->judged > 0 ? result->example : "every answer was too slow or degraded");
}

static bool has_honest_customers(const struct hr_run *run)
{
    for (uint32_t i = 0; i < run->central.results.limit_count; i++) {
        if (hr_serves_honest_customers(run->masked.excuses, &run->limits->limits[i]) &&
            hr_comparison_total(run->central.results.limits[i].phases).decided > 0) {
            return true;
        }
    }
    return false;
}

static void check_honest_denials(struct hr_run *run)
{
    struct hr_run_check *check = add_check(run, "denied_under_85", run->masked.honest_denials == 0);
    (void)snprintf(check->bound, sizeof(check->bound), "none, except by strict caps");
    (void)snprintf(check->measured, sizeof(check->measured), "%llu", (unsigned long long)run->masked.honest_denials);
    (void)snprintf(check->example, sizeof(check->example), "%s", run->masked.first_denial);
}

static void check_reported(struct hr_run *run)
{
    const struct hr_run_masked *masked = &run->masked;
    struct hr_run_check *check = add_check(run, "reported", masked->reported == masked->looked_for);
    (void)snprintf(check->bound, sizeof(check->bound), "status names each fault");
    (void)snprintf(check->measured, sizeof(check->measured), "%u of %u", masked->reported, masked->looked_for);
    if (masked->missing != NULL) {
        (void)snprintf(check->example, sizeof(check->example), "no node had the problem %s", masked->missing);
    }
}

/* A check that applies to no limit or fault is left out. */
static void check_masked(struct hr_run *run)
{
    if (run->masked.counted.judged + run->masked.counted.skipped > 0) {
        check_counted(run);
    }
    if (has_honest_customers(run)) {
        check_honest_denials(run);
    }
    if (run->masked.looked_for > 0) {
        check_reported(run);
    }
}

static void check_bounds(struct hr_run *run)
{
    const struct hr_run_bounds *bounds = &run->bounds;
    struct hr_run_check *check = add_check(run, "bounds", bounds->violated == 0);
    (void)snprintf(check->bound, sizeof(check->bound), "each limit keeps its guarantee");
    (void)snprintf(check->measured, sizeof(check->measured), "%u of %u", bounds->judged - bounds->violated,
                   bounds->judged);
    (void)snprintf(check->example, sizeof(check->example), "%s", bounds->example);
}

static void check_healed(struct hr_run *run)
{
    hr_ns healed = run->healed;
    struct hr_run_check *check = add_check(run, "heals", healed >= 0 && healed <= run->scenario.heals);
    (void)snprintf(check->bound, sizeof(check->bound), "within %lld.%03lld s",
                   (long long)(run->scenario.heals / HR_NS_PER_S),
                   (long long)(run->scenario.heals % HR_NS_PER_S / HR_NS_PER_MS));
    if (healed < 0) {
        (void)snprintf(check->measured, sizeof(check->measured), "never");
        return;
    }
    (void)snprintf(check->measured, sizeof(check->measured), "%lld.%03lld s", (long long)(healed / HR_NS_PER_S),
                   (long long)(healed % HR_NS_PER_S / HR_NS_PER_MS));
}

static void check_processes(struct hr_run *run)
{
    struct hr_run_check *check = add_check(run, "processes", !run->local.has_failed);
    (void)snprintf(check->bound, sizeof(check->bound), "no unexpected exit");
    (void)snprintf(check->measured, sizeof(check->measured), run->local.has_failed ? "a node exited" : "none");
}

void hr_run_judge(struct hr_run *run)
{
    run->phase_count = run->check_count = 0;
    find_phases(run);
    if (hr_run_has_cap(run)) {
        check_cap(run);
        check_burst(run);
    }
    if (run->scenario.is_masked) {
        check_masked(run);
    }
    if (run->bounds.judged > 0) {
        check_bounds(run);
    }
    check_comparison(run);
    if (run->scenario.ledger != HR_SCENARIO_LEDGER_NONE) {
        check_ledger(run);
    }
    if (run->scenario.reserve_part_ppm > 0 && hr_run_has_cap(run)) {
        check_reserve(run);
    }
    if (run->floods.spent_keys > 0) {
        check_spent(run);
    }
    if (run->scenario.served_ppm > 0) {
        check_served(run);
    }
    if (run->scenario.answers_ppm > 0) {
        check_answers(run);
    }
    if (run->scenario.heals > 0) {
        check_healed(run);
    }
    check_processes(run);
}
