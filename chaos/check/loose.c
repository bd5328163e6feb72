#include "chaos/check/loose.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/minmax.h"
#include "chaos/check/model.h"
#include "chaos/check/periods.h"
#include "limiter/loose/loose.h"
#include "region/routing/router.h"

/* A slower answer does not show when it was decided, and is not checked. */
#define ANSWER_NS (50 * HR_NS_PER_MS)
#define TICK_NS (100 * HR_NS_PER_MS)
#define DELAY_NS (200 * HR_NS_PER_MS) /* the slowest healthy link, with its jitter */
#define SKEW_NS (15 * HR_NS_PER_S)    /* between clocks that were never stepped */

#define UNPRESUMED_PERCENT 85 /* of a bucket under on_partition: observed */

#define NO_LEASE ((struct hr_id128){0, 0})

/* Usage is IN_TRANSIT until an urgent report must have arrived, and UNREPORTED until a periodic one must have. */
enum age { IN_TRANSIT, UNREPORTED, AGE_COUNT };
static const hr_ns waits_ns[AGE_COUNT] = {TICK_NS, 5 * HR_NS_PER_S + TICK_NS};

struct usage {
    struct usage *next;
    hr_ns at;
    uint32_t counter, region;
    uint64_t certain, possible;
    uint64_t held;  /* by a request that another limit denied: it is given back, but may be reported first */
    bool is_credit; /* a refund or reset; `held` is what it has taken from the possible usage */
};

struct recent {
    uint64_t certain[HR_SIM_REGIONS_MAX], possible, held;
};

/* Usage during the current outage, and what was unreported when it began. */
struct outage {
    uint64_t certain, possible;
    uint64_t unheard;                      /* of `certain`: other regions may neither know nor presume it */
    uint64_t late;                         /* of `possible`: other regions may book it at any time */
    uint64_t observed[HR_SIM_REGIONS_MAX]; /* of `certain`: spent in a noticed cut under on_partition: observed */
    uint64_t on_sides[HR_SIM_REGIONS_MAX]; /* of `possible`: spent since the regions agreed on the present sides */
    uint64_t basis;                        /* the counter's `total` when that cut was noticed */
    bool has_credit;
};

struct counter {
    const struct hr_limit *limit; /* NULL: not loose */
    struct hr_rule certain_rule, possible_rule;
    struct hr_model certain, possible;
    int64_t period;   /* that `certain` counts, for windows and quotas */
    uint64_t pending; /* sent, and not answered yet */
    uint64_t cost_max;
    uint64_t in_blocks;                 /* as of the last query */
    uint32_t used_in;                   /* a bit for each region that was asked */
    bool was_near_limit;                /* a bucket may have been above UNPRESUMED_PERCENT in some region */
    uint64_t total;                     /* all possible usage so far */
    uint64_t heard[HR_SIM_REGIONS_MAX]; /* of a quota: certain usage that every region knows of */
    hr_ns credited_until;               /* a refund or reset may be on its way to some region */
    hr_ns debited_until;                /* a request that was sent before may not have seen the last `charge` */
    hr_ns room_at;                      /* of the last admission before which `certain` had room */
    struct recent recent[AGE_COUNT];
    struct outage outage;
};

struct hr_loose_checker {
    struct hr_checker *checker;
    uint32_t regions, counter_count;
    uint64_t factor; /* how often a region that is alone may count its usage, under any weights of this outage */
    struct hr_loose_condition condition;
    bool was_stepped;
    hr_ns at;
    struct usage *oldest[AGE_COUNT], *newest; /* one list, in the order of time */
    enum hr_err err;
    struct counter counters[];
};

/* --- models --- */

static bool is_bucket(const struct counter *counter)
{
    enum hr_algorithm algorithm = counter->limit->rule.algorithm;
    return algorithm == HR_TOKEN_BUCKET || algorithm == HR_GCRA || algorithm == HR_LEAKY_BUCKET;
}

static bool is_window(const struct counter *counter)
{
    return counter->limit->rule.algorithm == HR_FIXED_WINDOW || counter->limit->rule.algorithm == HR_SLIDING_WINDOW;
}

static bool is_quota(const struct counter *counter)
{
    return counter->limit->rule.algorithm == HR_QUOTA;
}

static bool has_periods(const struct counter *counter)
{
    return is_window(counter) || is_quota(counter);
}

/* A total is a bucket that never drains. Usage that expires is a log, long enough for every clock and a late report. */
static void init_counter(struct counter *counter, const struct hr_limit *limit)
{
    const struct hr_rule *rule = &limit->rule;
    uint64_t lasts_ns = rule->ttl_ns + rule->period_ns * (rule->algorithm == HR_SLIDING_WINDOW ? 2 : 1);
    const struct hr_rule total = {.algorithm = HR_TOKEN_BUCKET, .capacity = rule->capacity, .period_ns = 1};
    const struct hr_rule log = {
        .algorithm = HR_SLIDING_LOG, .capacity = rule->capacity, .period_ns = lasts_ns + SKEW_NS};
    counter->limit = limit;
    counter->certain_rule = has_periods(counter) ? total : *rule;
    counter->possible_rule = is_bucket(counter) ? *rule : is_quota(counter) ? total : log;
}

/* The nodes' clocks run at most 1000 ppm fast or slow. */
static struct hr_now fast_clock(hr_ns at)
{
    return (struct hr_now){.steady = at + at / 1000};
}

static struct hr_now slow_clock(hr_ns at)
{
    return (struct hr_now){.steady = at - at / 1000};
}

static int64_t period_at(const struct counter *counter, hr_ns clock)
{
    const struct hr_rule *rule = &counter->limit->rule;
    return is_quota(counter) ? hr_model_period_at(rule, clock / HR_NS_PER_S).number : clock / (hr_ns)rule->period_ns;
}

/* NONE, unless nodes may disagree on the period of a request sent then, or on its order with a refund or reset. */
static enum hr_excuse advance_certain(const struct hr_loose_checker *loose, struct counter *counter, hr_ns sent)
{
    if (sent < counter->credited_until || counter->outage.has_credit) {
        return HR_EXCUSE_CREDIT;
    }
    if (!has_periods(counter)) {
        hr_model_advance(&counter->certain, &counter->certain_rule, fast_clock(loose->at));
        return HR_EXCUSE_NONE;
    }
    int64_t period = period_at(counter, loose->condition.clock_max);
    if (period != counter->period) {
        counter->period = period;
        memset(counter->heard, 0, sizeof(counter->heard));
        hr_model_deinit(&counter->certain, &counter->certain_rule);
    }
    /* Nodes whose clocks differ by more than half a window share windows of different numbers. */
    hr_ns skew = loose->condition.clock_max - loose->condition.clock_min;
    const bool is_agreed = period == period_at(counter, loose->condition.clock_min - (loose->at - sent)) &&
                           (is_quota(counter) || skew < (hr_ns)counter->limit->rule.period_ns / 2);
    return hr_excuse_if(!is_agreed, HR_EXCUSE_PERIOD_EDGE);
}

static bool may_presume(const struct counter *counter)
{
    enum hr_on_partition on_partition = counter->limit->on_partition;
    bool is_of_one_region = (counter->used_in & (counter->used_in - 1)) == 0;
    bool is_exempt = is_of_one_region || (is_bucket(counter) && !counter->was_near_limit);
    return on_partition == HR_PARTITION_SHARE || (on_partition == HR_PARTITION_OBSERVED && !is_exempt);
}

static uint64_t presumption(const struct hr_loose_checker *loose, const struct counter *counter)
{
    return loose->condition.links != HR_LOOSE_CONNECTED && may_presume(counter) ? loose->factor : 1;
}

/* Usage starts to drain from another region's bucket only when it is booked there. */
static void advance_possible(const struct hr_loose_checker *loose, struct counter *counter)
{
    const struct hr_rule *rule = &counter->possible_rule;
    if (is_window(counter) && loose->condition.links != HR_LOOSE_CONNECTED) {
        return; /* see renew_window */
    }
    hr_model_advance(&counter->possible, rule, slow_clock(loose->at));
    if (is_bucket(counter)) {
        uint64_t unbooked = counter->recent[IN_TRANSIT].possible +
                            hr_min(counter->recent[UNREPORTED].possible, rule->capacity / 8) + counter->outage.late;
        hr_model_owe_at_least(&counter->possible, rule, unbooked * presumption(loose, counter));
    }
}

static void keep_error(struct hr_loose_checker *loose, enum hr_err err)
{
    if (loose->err == HR_OK) {
        loose->err = err;
    }
}

static void charge_possible(struct hr_loose_checker *loose, struct counter *counter, uint64_t cost)
{
    advance_possible(loose, counter);
    keep_error(loose,
               hr_model_charge(&counter->possible, &counter->possible_rule, cost, slow_clock(loose->at), NO_LEASE));
}

/* --- recent usage --- */

static hr_ns delay_ns(const struct hr_loose_checker *loose)
{
    return loose->condition.is_relayed ? 2 * DELAY_NS : DELAY_NS;
}

static hr_ns age_ns(const struct hr_loose_checker *loose, enum age age)
{
    return waits_ns[age] + delay_ns(loose) + ANSWER_NS;
}

static void add_to_outage(const struct hr_loose_checker *loose, struct counter *counter, const struct usage *usage)
{
    bool is_presumed = loose->condition.links == HR_LOOSE_CUT && counter->limit->on_partition == HR_PARTITION_SHARE;
    bool is_observed = loose->condition.links == HR_LOOSE_CUT && counter->limit->on_partition == HR_PARTITION_OBSERVED;
    counter->outage.has_credit |= usage->is_credit;
    counter->outage.certain += usage->certain;
    counter->outage.possible += usage->possible;
    counter->outage.observed[usage->region] += is_observed ? usage->certain : 0;
    counter->outage.on_sides[usage->region] += loose->condition.has_sides ? usage->possible : 0;
    counter->outage.unheard += is_presumed || is_observed ? 0 : usage->certain;
    counter->outage.late += is_presumed ? 0 : usage->possible;
}

static void add_usage(struct hr_loose_checker *loose, const struct usage *usage)
{
    struct counter *counter = &loose->counters[usage->counter];
    struct usage *added = malloc(sizeof(*added));
    if (added == NULL) {
        keep_error(loose, HR_E_MEMORY);
        return;
    }
    *added = *usage;
    added->at = loose->at;
    counter->total += usage->possible;
    hr_checker_widen(loose->checker, HR_EXCUSE_PRESUMED, usage->possible * (presumption(loose, counter) - 1));
    charge_possible(loose, counter, usage->possible * presumption(loose, counter));
    if (loose->condition.links != HR_LOOSE_CONNECTED) {
        add_to_outage(loose, counter, usage);
    }
    if (loose->oldest[UNREPORTED] != NULL) {
        loose->newest->next = added;
    }
    loose->newest = added;
    for (enum age age = 0; age < AGE_COUNT; age++) {
        if (loose->oldest[age] == NULL) {
            loose->oldest[age] = added;
        }
        counter->recent[age].certain[usage->region] += usage->certain;
        counter->recent[age].possible += usage->possible;
        counter->recent[age].held += usage->held;
    }
}

static void expire(struct hr_loose_checker *loose, enum age age)
{
    while (loose->oldest[age] != NULL && loose->oldest[age]->at + age_ns(loose, age) < loose->at) {
        struct usage *usage = loose->oldest[age];
        struct counter *counter = &loose->counters[usage->counter];
        advance_possible(loose, counter);
        counter->recent[age].certain[usage->region] -= usage->certain;
        counter->recent[age].possible -= usage->possible;
        counter->recent[age].held -= usage->held;
        loose->oldest[age] = usage->next;
        if (age == UNREPORTED) {
            bool is_heard =
                is_quota(counter) && loose->condition.links == HR_LOOSE_CONNECTED && counter->credited_until == 0 &&
                period_at(counter, loose->condition.clock_min - (loose->at - usage->at) - ANSWER_NS) == counter->period;
            counter->heard[usage->region] += is_heard ? usage->certain : 0;
            free(usage);
        }
    }
}

/* --- outages --- */

/* Why all of the counter's usage may be forgotten, or NONE. */
static enum hr_excuse excuse_for_loss(const struct hr_loose_checker *loose, const struct counter *counter)
{
    const bool is_in_memory = loose->condition.failovers > 0 && counter->limit->durability == HR_MEMORY;
    return is_in_memory ? HR_EXCUSE_MEMORY_IN_CRASH
                        : hr_excuse_if(loose->condition.may_lose_all, HR_EXCUSE_BOTH_COPIES);
}

static void begin_outage(struct hr_loose_checker *loose)
{
    for (const struct usage *usage = loose->oldest[UNREPORTED]; usage != NULL; usage = usage->next) {
        struct counter *counter = &loose->counters[usage->counter];
        charge_possible(loose, counter, usage->possible * (presumption(loose, counter) - 1));
        charge_possible(loose, counter,
                        hr_checker_widen(loose->checker, HR_EXCUSE_CREDIT_UNDONE, usage->is_credit ? usage->held : 0));
        add_to_outage(loose, counter, usage);
    }
}

/* A window that is handed over shortly before its end begins anew if the next owner's clock is past that end. So what
 * was in a window during an outage may count from the end of the outage. */
static void renew_window(struct hr_loose_checker *loose, struct counter *counter)
{
    uint64_t units = hr_checker_widen(loose->checker, HR_EXCUSE_RENEWED, counter->possible.list.held);
    hr_model_deinit(&counter->possible, &counter->possible_rule);
    charge_possible(loose, counter, units);
}

static void end_outage(struct hr_loose_checker *loose, struct counter *counter)
{
    const enum hr_excuse loss = excuse_for_loss(loose, counter);
    if (!has_periods(counter) || loss != HR_EXCUSE_NONE) {
        hr_checker_widen(loose->checker, loss != HR_EXCUSE_NONE ? loss : HR_EXCUSE_UNCERTAIN_COUNT, 1);
        hr_model_deinit(&counter->certain, &counter->certain_rule);
    } else if (loose->condition.failovers > 0 && counter->limit->durability == HR_PERIODIC) {
        hr_model_forgive(&counter->certain, &counter->certain_rule,
                         hr_checker_widen(loose->checker, HR_EXCUSE_CRASH_FORGETS, counter->outage.certain), NO_LEASE);
    }
    if (is_quota(counter)) {
        uint64_t presumed = counter->outage.possible * (presumption(loose, counter) - 1);
        hr_model_forgive(&counter->possible, &counter->possible_rule, presumed, NO_LEASE);
    } else if (is_window(counter)) {
        renew_window(loose, counter);
    } else if (!is_bucket(counter)) {
        charge_possible(loose, counter,
                        hr_checker_widen(loose->checker, HR_EXCUSE_LOOSE_LATE, counter->outage.possible));
    }
    counter->outage = (struct outage){0};
}

static void change_condition(struct hr_loose_checker *loose, uint32_t index, const struct hr_loose_condition *next)
{
    struct counter *counter = &loose->counters[index];
    advance_possible(loose, counter);
    if (next->links == HR_LOOSE_CONNECTED) {
        end_outage(loose, counter);
        return;
    }
    if (loose->condition.links == HR_LOOSE_CUT) {
        counter->outage.unheard = counter->outage.certain;
        memset(counter->outage.observed, 0, sizeof(counter->outage.observed));
        memset(counter->outage.on_sides, 0, sizeof(counter->outage.on_sides));
    }
    counter->outage.basis = counter->total + counter->pending + counter->recent[UNREPORTED].held;
    if (next->failovers > 0 || next->may_lose_all) {
        memset(counter->heard, 0, sizeof(counter->heard));
    }
    if (next->failovers > loose->condition.failovers && counter->limit->durability == HR_RESERVED) {
        uint64_t chunk = counter->limit->rule.capacity / 8 + counter->cost_max; /* reserved ahead, and now charged */
        hr_checker_widen(loose->checker, HR_EXCUSE_PREALLOCATED, chunk);
        add_usage(loose, &(struct usage){.counter = index,
                                         .possible = chunk * (next->failovers - loose->condition.failovers)});
    }
}

static uint64_t total_weight(const struct hr_loose_checker *loose)
{
    uint64_t sum = 0;
    for (uint32_t i = 0; i < loose->regions; i++) {
        sum += loose->condition.weights[i];
    }
    return sum;
}

/* New weights may also apply to the usage of the outage so far. */
static void follow_weights(struct hr_loose_checker *loose)
{
    uint64_t factor = loose->condition.links == HR_LOOSE_CONNECTED ? 1 : loose->factor;
    for (uint32_t i = 0; i < loose->regions && !loose->condition.is_in_contact; i++) {
        uint32_t weight = loose->condition.weights[i];
        if (weight > 0) {
            factor = hr_max(factor, (total_weight(loose) + weight - 1) / weight);
        }
    }
    for (uint32_t i = 0; factor > loose->factor && i < loose->counter_count; i++) {
        struct counter *counter = &loose->counters[i];
        if (counter->outage.possible > 0 && may_presume(counter)) {
            charge_possible(loose, counter, counter->outage.possible * (factor - loose->factor));
        }
    }
    loose->factor = factor;
}

void hr_loose_checker_update(struct hr_loose_checker *loose, const struct hr_loose_condition *condition, hr_ns at)
{
    bool was_connected = loose->condition.links == HR_LOOSE_CONNECTED;
    bool has_changed = condition->links != loose->condition.links || condition->failovers != loose->condition.failovers;
    loose->at = at;
    expire(loose, IN_TRANSIT);
    expire(loose, UNREPORTED);
    for (uint32_t i = 0; has_changed && i < loose->counter_count; i++) {
        if (loose->counters[i].cost_max > 0) {
            change_condition(loose, i, condition);
        }
    }
    loose->condition = *condition;
    follow_weights(loose);
    loose->was_stepped |= condition->clock_max - condition->clock_min > SKEW_NS;
    if (was_connected && condition->links != HR_LOOSE_CONNECTED) {
        begin_outage(loose);
    }
}

/* --- the invariants --- */

static uint64_t refill(const struct counter *counter, hr_ns span)
{
    const struct hr_rule *rule = &counter->limit->rule;
    return is_bucket(counter)
               ? hr_u128_saturate(hr_u128_div_ceil(hr_u128_mul((uint64_t)span, rule->rate), rule->period_ns),
                                  HR_COST_MAX)
               : 0;
}

/* With `observed`, a side admits S / W times as much as with `share`. Its fraction F is at most what the usage that it
 * has heard from the other regions leaves. Returns the least part of a region's usage that is within its side's share,
 * whichever regions are on that side. Only quotas have `heard`, so a bucket may have the whole rate on each side. */
static uint64_t within_share(const struct hr_loose_checker *loose, const struct counter *counter, uint32_t region)
{
    uint64_t units = counter->outage.observed[region], least = units;
    uint64_t all = counter->outage.basis + counter->in_blocks + 1;
    bool is_heard = !loose->was_stepped && counter->credited_until == 0;
    for (uint32_t others = 0; units > 0 && others < 1U << loose->regions; others++) {
        uint64_t weight = 0, own = all;
        for (uint32_t each = 0; each < loose->regions; each++) {
            bool is_on_side = each == region || (others >> each & 1) != 0;
            weight += is_on_side ? loose->condition.weights[each] : 0;
            own -= is_on_side || !is_heard ? 0 : hr_min(counter->heard[each], own - 1);
        }
        least = hr_u128_saturate(hr_u128_div(hr_u128_mul(units * weight, all), total_weight(loose) * own), least);
    }
    return least;
}

/* The stated bound: how much of the certain usage this region may not have counted. */
static uint64_t overshoot_max(const struct hr_loose_checker *loose, const struct counter *counter, uint32_t region)
{
    bool is_cut = loose->condition.links == HR_LOOSE_CUT;
    uint64_t threshold = counter->limit->rule.capacity / 8 / loose->regions;
    uint64_t sum = counter->outage.unheard + refill(counter, TICK_NS + 2 * delay_ns(loose));
    for (uint32_t other = 0; other < loose->regions; other++) {
        uint64_t in_transit = counter->recent[IN_TRANSIT].certain[other];
        uint64_t unreported = counter->recent[UNREPORTED].certain[other] - in_transit;
        sum += counter->outage.observed[other] - within_share(loose, counter, other);
        if (other != region || is_cut) {
            sum += in_transit + (is_bucket(counter) ? threshold : hr_min(unreported, threshold));
        }
    }
    return sum + (is_cut ? loose->regions * counter->cost_max : 0);
}

/* The region has admitted `cost`. */
static void check_prompt(struct hr_loose_checker *loose, const struct hr_bounds_query *query, struct counter *counter,
                         uint64_t cost)
{
    const struct hr_limit *limit = counter->limit;
    if (loose->condition.urgent_ns == 0 || !is_quota(counter) || cost == 0) {
        return;
    }
    if (hr_model_fits(&counter->certain, &counter->certain_rule, 1, fast_clock(query->at))) {
        counter->room_at = query->at;
        return;
    }
    hr_ns spent_ns = query->sent - counter->room_at;
    hr_checker_note(loose->checker, HR_CHECK_LOOSE_BOUND, spent_ns <= loose->condition.urgent_ns, query->at,
                    "%.*s, counter %td: region %u admitted a request %" PRId64 " ms after the quota was spent",
                    (int)limit->name.bytes, limit->name.at, counter - loose->counters, query->region,
                    spent_ns / HR_NS_PER_MS);
}

/* The region had room for `units`. */
static void check_bounded(struct hr_loose_checker *loose, const struct hr_bounds_query *query, struct counter *counter,
                          uint64_t units)
{
    const enum hr_excuse excuse = query->at - query->sent > ANSWER_NS    ? HR_EXCUSE_SLOW_ANSWER
                                  : query->sent < counter->debited_until ? HR_EXCUSE_OVERLAP
                                                                         : advance_certain(loose, counter, query->sent);
    if (hr_checker_skip(loose->checker, HR_CHECK_LOOSE_BOUND,
                        excuse != HR_EXCUSE_NONE ? excuse : excuse_for_loss(loose, counter))) {
        return;
    }
    const struct hr_limit *limit = counter->limit;
    const struct hr_now now = fast_clock(query->at);
    struct hr_rule rule = counter->certain_rule;
    rule.capacity +=
        hr_checker_widen(loose->checker, HR_EXCUSE_LOOSE_UNHEARD, overshoot_max(loose, counter, query->region));
    hr_checker_note(
        loose->checker, HR_CHECK_LOOSE_BOUND, hr_model_fits(&counter->certain, &rule, units, now), query->at,
        "%.*s, counter %td: region %u had room for %" PRIu64 ", but at most %" PRIu64 " of %" PRIu64
        " were left, including %" PRIu64 " of allowed overshoot",
        (int)limit->name.bytes, limit->name.at, counter - loose->counters, query->region, units,
        hr_model_remaining(&counter->certain, &rule, now), limit->rule.capacity, rule.capacity - limit->rule.capacity);
}

/* `possible` counts the usage of an outage as if each region were alone. Returns by how much that exceeds what this
 * region may count of a quota, given its side. */
static uint64_t excess_over_side(const struct hr_loose_checker *loose, const struct counter *counter, uint32_t region)
{
    uint64_t own = 0, others = 0, weight = 0;
    if (!is_quota(counter) || !loose->condition.has_sides || !may_presume(counter)) {
        return 0;
    }
    for (uint32_t each = 0; each < loose->regions; each++) {
        if ((loose->condition.sides[region] >> each & 1) != 0) {
            own += counter->outage.on_sides[each];
            weight += loose->condition.weights[each];
        } else {
            others += counter->outage.on_sides[each];
        }
    }
    if (weight == 0) {
        return 0;
    }
    const uint64_t counted = (own * total_weight(loose) + weight - 1) / weight + others;
    return (own + others) * loose->factor - counted;
}

/* The region had no room for `units`. */
static void check_serves(struct hr_loose_checker *loose, const struct hr_bounds_query *query, struct counter *counter,
                         uint64_t units)
{
    const enum hr_excuse excuse = query->at - query->sent > ANSWER_NS ? HR_EXCUSE_SLOW_ANSWER
                                  : loose->was_stepped && is_window(counter)
                                      ? HR_EXCUSE_CLOCK_ERROR
                                      : hr_excuse_if(hr_limit_denies_early(counter->limit), HR_EXCUSE_DENIES_EARLY);
    if (hr_checker_skip(loose->checker, HR_CHECK_LOOSE_SERVES, excuse)) {
        return;
    }
    const struct hr_limit *limit = counter->limit;
    uint64_t booked_late = is_bucket(counter) || has_periods(counter) ? 0 : counter->outage.possible;
    hr_checker_widen(loose->checker, HR_EXCUSE_LOOSE_LATE,
                     is_bucket(counter) ? counter->recent[UNREPORTED].possible
                                        : booked_late); /* see advance_possible */
    uint64_t unsure =
        (counter->pending + hr_checker_widen(loose->checker, HR_EXCUSE_HOLDS, counter->recent[UNREPORTED].held) +
         booked_late + hr_checker_widen(loose->checker, HR_EXCUSE_HOT_LOOSE, counter->in_blocks)) *
            presumption(loose, counter) +
        refill(counter, ANSWER_NS);
    advance_possible(loose, counter);
    struct hr_rule rule = counter->possible_rule;
    rule.capacity += excess_over_side(loose, counter, query->region);
    uint64_t left = hr_model_remaining(&counter->possible, &rule, slow_clock(query->at));
    bool had_room = hr_model_has_room(&counter->possible, &rule, units + unsure, slow_clock(query->at));
    hr_checker_note(loose->checker, HR_CHECK_LOOSE_SERVES, !had_room, query->at,
                    "%.*s, counter %td: region %u had no room for %" PRIu64 ", but at least %" PRIu64 " of %" PRIu64
                    " were left",
                    (int)limit->name.bytes, limit->name.at, counter - loose->counters, query->region, units,
                    left - unsure, limit->rule.capacity);
}

/* A denial without the mark must hold for known usage alone, which the model of a quota can tell. */
static void check_known(struct hr_loose_checker *loose, const struct hr_bounds_query *query, struct counter *counter,
                        uint64_t units)
{
    const struct hr_limit *limit = counter->limit;
    const enum hr_excuse excuse = loose->condition.failovers > 0 ? HR_EXCUSE_OPEN_OUTAGE
                                  : query->at - query->sent > ANSWER_NS
                                      ? HR_EXCUSE_SLOW_ANSWER
                                      : hr_excuse_if(hr_limit_denies_early(limit), HR_EXCUSE_DENIES_EARLY);
    if (!is_quota(counter) || loose->condition.links != HR_LOOSE_CUT || hr_checker_waive(loose->checker, excuse)) {
        return;
    }
    uint64_t known = counter->total + counter->pending + counter->recent[UNREPORTED].held + counter->in_blocks;
    hr_checker_note(loose->checker, HR_CHECK_LOOSE_SERVES, known + units > limit->rule.capacity, query->at,
                    "%.*s, counter %td: region %u denied %" PRIu64 " without `degraded`, but at most %" PRIu64
                    " of %" PRIu64 " were spent",
                    (int)limit->name.bytes, limit->name.at, counter - loose->counters, query->region, units, known,
                    limit->rule.capacity);
}

/* A denial by presumed usage has a short wait, which jitter may double. */
static void check_presumed(struct hr_loose_checker *loose, const struct hr_bounds_query *query, struct counter *counter,
                           const struct hr_response_row *row)
{
    bool is_short = row->retry_after_ms > 0 && row->retry_after_ms <= 2 * HR_LOOSE_RETRY_MS;
    hr_checker_note(loose->checker, HR_CHECK_LOOSE_SERVES, is_short && may_presume(counter), query->at,
                    "%.*s, counter %td: region %u denied for presumed usage, with a wait of %" PRId64 " ms",
                    (int)row->name.bytes, row->name.at, counter - loose->counters, query->region, row->retry_after_ms);
}

/* --- events --- */

/* True if a limit that denies for presumed usage explains why the answer is degraded. */
static bool is_presumed(const struct hr_response_decision *decision)
{
    const struct hr_response_row *row = hr_decision_row(decision, decision->decided_by);
    return decision->degraded && row != NULL && row->wants_share && !row->is_shared;
}

/* True if a node may have given up on an owner, and had the call decided a second time. */
static bool is_slow(const struct hr_bounds_query *query)
{
    return query->at - query->sent >= HR_CALL_DEADLINE_NS - HR_NS_PER_MS;
}

/* Where owners may be silent, the fallback may have decided the other limits of such an answer. */
static bool may_have_fallen_back(const struct hr_loose_checker *loose, const struct hr_response_decision *decision)
{
    return decision->degraded && (!is_presumed(decision) || loose->condition.links == HR_LOOSE_UNRELIABLE);
}

/* A request without an answer yet may have been charged twice. */
static bool may_be_near_limit(const struct hr_loose_checker *loose, struct counter *counter)
{
    const struct hr_rule *rule = &counter->possible_rule;
    const uint64_t unsure =
        2 * counter->pending + counter->recent[UNREPORTED].held + counter->in_blocks + refill(counter, ANSWER_NS);
    const uint64_t margin = rule->capacity - rule->capacity * UNPRESUMED_PERCENT / 100;
    advance_possible(loose, counter);
    return hr_model_remaining(&counter->possible, rule, slow_clock(loose->at)) < margin + unsure;
}

/* Usage of the outage that was not presumed so far may be from now on. */
static void note_request(struct hr_loose_checker *loose, struct counter *counter, uint32_t asked_regions)
{
    uint64_t before = presumption(loose, counter);
    counter->used_in |= asked_regions;
    if (is_bucket(counter) && counter->limit->on_partition == HR_PARTITION_OBSERVED) {
        counter->was_near_limit |= may_be_near_limit(loose, counter);
    }
    if (presumption(loose, counter) > before) {
        charge_possible(loose, counter, counter->outage.possible * (presumption(loose, counter) - before));
    }
}

/* A peek may have overtaken requests of its own region. In a cut, `remaining` says nothing about the other side. */
static void note_peek(struct hr_loose_checker *loose, const struct hr_bounds_query *query, struct counter *counter,
                      const struct hr_response_decision *decision)
{
    const struct hr_response_row *row = hr_decision_row(decision, counter->limit->name);
    if (row == NULL ||
        hr_checker_waive(loose->checker, hr_excuse_if(may_have_fallen_back(loose, decision), HR_EXCUSE_FALLBACK))) {
        return;
    }
    check_serves(loose, query, counter, row->remaining + 1);
    if (!hr_checker_waive(loose->checker,
                          hr_excuse_if(loose->condition.links == HR_LOOSE_CUT, HR_EXCUSE_LOOSE_UNHEARD))) {
        check_bounded(loose, query, counter,
                      row->remaining - hr_min(row->remaining, counter->recent[IN_TRANSIT].certain[query->region]));
    }
}

/* A request that lost contact with an owner may be charged by that owner and again by whoever decided instead. */
static void note_decision(struct hr_loose_checker *loose, const struct hr_bounds_query *query,
                          const struct hr_sim_touch *touch, const struct hr_response_decision *decision)
{
    uint32_t index = touch->counter;
    struct counter *counter = &loose->counters[index];
    uint64_t cost = touch->cost;
    bool has_fallen_back = decision->degraded && !is_presumed(decision);
    bool was_retried = may_have_fallen_back(loose, decision) || is_slow(query);
    struct usage usage = {.counter = index, .region = query->region, .possible = was_retried ? cost : 0};
    hr_checker_widen(loose->checker, hr_query_silence_excuse(query, decision), usage.possible);
    if (!decision->allowed && !has_fallen_back && hr_span_equal(decision->decided_by, counter->limit->name)) {
        check_serves(loose, query, counter, cost);
        if (decision->degraded) {
            check_presumed(loose, query, counter, hr_decision_row(decision, counter->limit->name));
        } else {
            check_known(loose, query, counter, cost);
        }
    } else if (decision->allowed || loose->condition.links == HR_LOOSE_UNRELIABLE) {
        usage.possible += decision->allowed ? cost : hr_checker_widen(loose->checker, HR_EXCUSE_LOST_ABORT, cost);
    } else {
        usage.held = cost;
    }
    if (query->adjusts == HR_ADJUST_CHARGE) {
        counter->debited_until = query->at + 1;
    }
    if (decision->allowed &&
        !hr_checker_skip(loose->checker, HR_CHECK_LOOSE_BOUND,
                         decision->degraded ? HR_EXCUSE_FALLBACK : advance_certain(loose, counter, query->sent))) {
        check_prompt(loose, query, counter, cost);
        check_bounded(loose, query, counter, cost);
        usage.certain = cost;
        keep_error(loose, hr_model_charge(&counter->certain, &counter->certain_rule, cost, fast_clock(query->sent),
                                          hr_decision_lease(decision, counter->limit)));
    }
    add_usage(loose, &usage);
}

/* A reset is ordered by the wall clock, so recent usage may survive it. */
static void note_credit(struct hr_loose_checker *loose, enum hr_loose_event event, const struct hr_bounds_query *query,
                        const struct hr_sim_touch *touch, const struct hr_response_decision *decision)
{
    struct counter *counter = &loose->counters[touch->counter];
    struct usage usage = {.counter = touch->counter, .is_credit = true};
    counter->credited_until = query->at + age_ns(loose, UNREPORTED);
    if (event == HR_LOOSE_SENT) {
        (void)hr_model_adjust(&counter->certain, &counter->certain_rule, query->adjusts, touch->cost,
                              fast_clock(query->at));
    } else if (event == HR_LOOSE_DECIDED && !decision->degraded && is_quota(counter) && !loose->was_stepped &&
               loose->condition.links == HR_LOOSE_CONNECTED) {
        uint64_t spent = counter->possible.bucket.debt.lo;
        usage.held = query->adjusts == HR_ADJUST_REFUND ? hr_min(touch->cost, spent)
                                                        : spent - hr_min(counter->recent[UNREPORTED].possible, spent);
        hr_model_forgive(&counter->possible, &counter->possible_rule, usage.held, NO_LEASE);
    }
    add_usage(loose, &usage);
}

enum hr_err hr_loose_checker_note(struct hr_loose_checker *loose, enum hr_loose_event event,
                                  const struct hr_bounds_query *query, const struct hr_response_decision *decision)
{
    for (uint32_t i = 0; i < query->shape->touch_count; i++) {
        uint64_t cost = query->shape->touches[i].cost;
        uint32_t index = query->shape->touches[i].counter;
        struct counter *counter = &loose->counters[index];
        if (counter->limit == NULL) {
            continue;
        }
        counter->in_blocks = hr_query_in_blocks(query, index);
        note_request(loose, counter, event == HR_LOOSE_SENT ? 1U << query->region : 0);
        if (hr_query_is_credit(query)) {
            note_credit(loose, event, query, &query->shape->touches[i], decision);
            continue;
        }
        switch (event) {
        case HR_LOOSE_SENT:
            counter->pending += cost;
            counter->cost_max = hr_max(cost, counter->cost_max);
            break;
        case HR_LOOSE_DECIDED:
            counter->pending -= cost;
            note_decision(loose, query, &query->shape->touches[i], decision);
            break;
        case HR_LOOSE_REPEATED:
        case HR_LOOSE_SHED:
            counter->pending -= cost;
            break;
        case HR_LOOSE_LOST:
            counter->pending -= cost;
            cost *= is_slow(query) ? 2 : 1; /* as for a call with an answer */
            hr_checker_widen(loose->checker, HR_EXCUSE_UNANSWERED, cost);
            add_usage(loose, &(struct usage){.counter = index, .region = query->region, .possible = cost});
            break;
        case HR_LOOSE_PEEKED:
            note_peek(loose, query, counter, decision);
            break;
        }
    }
    return loose->err;
}

void hr_loose_checker_release(struct hr_loose_checker *loose, const struct hr_shape *shape, struct hr_id128 lease)
{
    for (uint32_t i = 0; i < shape->touch_count; i++) {
        struct counter *counter = &loose->counters[shape->touches[i].counter];
        if (counter->certain_rule.algorithm == HR_CONCURRENCY) {
            (void)hr_model_release(&counter->certain, lease);
        }
    }
}

/* --- setup --- */

struct hr_loose_checker *hr_loose_checker_new(const struct hr_key_space *space, struct hr_checker *checker,
                                              uint32_t regions)
{
    struct hr_loose_checker *loose = calloc(1, sizeof(*loose) + space->counter_count * sizeof(struct counter));
    if (loose == NULL) {
        return NULL;
    }
    loose->checker = checker;
    loose->factor = loose->regions = regions;
    loose->counter_count = space->counter_count;
    for (uint32_t i = 0; i < space->counter_count; i++) {
        const struct hr_limit *limit = &space->limits->limits[space->counter_limits[i]];
        if (hr_limit_is_loose(limit)) {
            init_counter(&loose->counters[i], limit);
        }
    }
    return loose;
}

void hr_loose_checker_free(struct hr_loose_checker *loose)
{
    if (loose == NULL) {
        return;
    }
    while (loose->oldest[UNREPORTED] != NULL) {
        struct usage *usage = loose->oldest[UNREPORTED];
        loose->oldest[UNREPORTED] = usage->next;
        free(usage);
    }
    for (uint32_t i = 0; i < loose->counter_count; i++) {
        hr_model_deinit(&loose->counters[i].certain, &loose->counters[i].certain_rule);
        hr_model_deinit(&loose->counters[i].possible, &loose->counters[i].possible_rule);
    }
    free(loose);
}
