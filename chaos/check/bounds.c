#include "chaos/check/bounds.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/minmax.h"
#include "chaos/check/fallback_bound.h"
#include "chaos/check/model.h"
#include "chaos/check/periods.h"

/* How long after the last fault a region is taken as not well yet: members are found again, voted in, and get theirs.
 */
#define SETTLES_NS (12 * HR_NS_PER_S)

/* How far apart the clocks of two nodes are, by which they tell windows. */
#define SKEW_NS (10 * HR_NS_PER_S)

/* So long after the last fault every message that it held back has come. */
#define LATE_NS (5 * HR_NS_PER_S)

/* An answer takes less than this, where nothing strikes. */
#define LEASE_SPARE_NS (2 * HR_NS_PER_S)

#define NO_LEASE ((struct hr_id128){0, 0})

/* One counter during the present outage. */
struct outage_count {
    uint64_t spent;    /* before it, and known to the standby */
    uint64_t admitted; /* by anybody */
    uint64_t
        degraded; /* of that, in degraded answers without an id: a retry may share its charge with another answer */
    uint64_t by_fallback; /* in degraded answers to requests that touch no other counter */
    uint64_t cost_max;
    uint64_t deferred_refunds; /* units that a journal may deliver until the outage ends */
};

/* From a fault until the region has settled. */
struct outage {
    hr_ns began_at;               /* 0: it is the start of the run */
    struct hr_bounds_marks marks; /* before it */
    uint32_t restarts;
};

struct bound {
    struct outage_count outage;
    struct hr_model low;
    hr_ns span;             /* the longest from sending to answer, since the low model was untouched */
    hr_ns charged_at;       /* when last an answer told of a charge, */
    hr_ns debited_at;       /* ... and of a `charge` */
    uint32_t credits;       /* refunds and resets in flight */
    hr_ns credited_until;   /* the last of them had taken effect by then, if at all */
    uint64_t stray_refunds; /* deferred refunds of a count that is lost: they may lower the new count */
};

/* A charge that may be forgotten. */
struct charge {
    hr_ns at;
    uint32_t counter;
    uint64_t cost;
    struct hr_id128 lease;
};

struct ring {
    void *all;
    uint32_t first, count, room; /* a power of two */
};

struct region {
    struct bound *bounds; /* of each counter */
    struct ring charges;
    bool is_shaky, is_wide;
    struct outage outage;
    uint32_t faults;
    bool has_had_fault;
    hr_ns safe_until;
    hr_ns calm_at;          /* when the last outage ended */
    hr_ns struck_at;        /* when last anything struck or moved */
    hr_ns shifted_at;       /* when last a right moved */
    uint64_t moves, shifts; /* as they were when last looked at */
    uint64_t forgot;        /* the moves that were forgiven last */
    struct hr_wall wall_min, wall_max;
    hr_ns slowest_epoch; /* the Unix time at which the run began, by the clock that is now furthest behind */
};

/* What a node has decided alone of a counter. */
struct alone {
    struct hr_model model;
    hr_ns span; /* as in struct bound */
    /* By how much requests have exceeded a worker's part of the limit, since the model was untouched. */
    uint64_t excess_sum, excess_max;
};

struct hr_bounds {
    struct hr_bounds_config config;
    struct region *regions;
    struct region world; /* all regions as one, for global caps: its low bounds alone */
    struct hr_rule *low; /* of each limit */
    struct alone *alone; /* of each node and counter: what was decided degraded */
};

/* --- rules --- */

static struct hr_rule low_rule(const struct hr_rule *rule)
{
    struct hr_rule low = *rule;
    switch ((int)rule->algorithm) {
    case HR_FIXED_WINDOW:
    case HR_SLIDING_WINDOW:
        low.algorithm = HR_TOKEN_BUCKET;
        low.rate = rule->capacity;
        low.capacity = 2 * rule->capacity + rule->capacity * (uint64_t)SKEW_NS / rule->period_ns + 1;
        break;
    case HR_QUOTA: /* its periods are counted when it is asked */
        low.algorithm = HR_TOKEN_BUCKET;
        low.rate = 0;
        low.period_ns = 1;
        break;
    default:
        break;
    }
    return low;
}

static hr_ns fast(hr_ns at)
{
    return at + at / 1000;
}

static struct hr_now steady(hr_ns at)
{
    return (struct hr_now){at, {at}};
}

static bool is_bucket(const struct hr_rule *rule)
{
    return rule->algorithm < HR_FIXED_WINDOW;
}

static uint64_t drained(const struct hr_rule *rule, hr_ns span)
{
    if (!is_bucket(rule) || rule->rate == 0) {
        return 0;
    }
    struct hr_u128 units = hr_u128_mul((uint64_t)fast(span), rule->rate);
    return hr_u128_saturate(hr_u128_div_ceil(units, rule->period_ns), rule->capacity) + 1;
}

static const struct hr_limit *limit_of(const struct hr_bounds *bounds, uint32_t counter)
{
    return &bounds->config.universe->limits->limits[bounds->config.universe->counter_limits[counter]];
}

static bool is_capped(const struct hr_bounds *bounds, const struct hr_limit *limit)
{
    return hr_limit_is_strict(limit) && bounds->config.regions > 1;
}

/* --- memory --- */

static bool make_room(struct hr_bounds *bounds)
{
    const struct hr_key_space *universe = bounds->config.universe;
    uint32_t limits = universe->limits->limit_count, counters = universe->counter_count + 1;
    uint32_t nodes = bounds->config.regions * bounds->config.nodes;
    bounds->low = calloc(limits + 1, sizeof(*bounds->low));
    bounds->world.bounds = calloc(counters, sizeof(struct bound));
    bounds->regions = calloc(bounds->config.regions, sizeof(*bounds->regions));
    bounds->alone = calloc((size_t)nodes * counters, sizeof(*bounds->alone));
    if (bounds->low == NULL || bounds->world.bounds == NULL || bounds->regions == NULL || bounds->alone == NULL) {
        return false;
    }
    for (uint32_t i = 0; i < limits; i++) {
        bounds->low[i] = low_rule(&universe->limits->limits[i].rule);
    }
    bool is_made = true;
    for (uint32_t i = 0; i < bounds->config.regions; i++) {
        bounds->regions[i] = (struct region){.is_shaky = true, .is_wide = true, .wall_min = {INT64_MAX}};
        bounds->regions[i].bounds = calloc(counters, sizeof(struct bound));
        is_made = is_made && bounds->regions[i].bounds != NULL;
    }
    return is_made;
}

struct hr_bounds *hr_bounds_new(const struct hr_bounds_config *config)
{
    struct hr_bounds *bounds = calloc(1, sizeof(*bounds));
    if (bounds == NULL) {
        return NULL;
    }
    bounds->config = *config;
    if (!make_room(bounds)) {
        hr_bounds_free(bounds);
        return NULL;
    }
    return bounds;
}

static struct alone *alone_of(const struct hr_bounds *bounds, uint32_t node, uint32_t counter)
{
    return &bounds->alone[(size_t)node * (bounds->config.universe->counter_count + 1) + counter];
}

static void free_counter(struct hr_bounds *bounds, uint32_t counter)
{
    uint32_t limit = bounds->config.universe->counter_limits[counter];
    if (bounds->world.bounds != NULL) {
        hr_model_deinit(&bounds->world.bounds[counter].low, &bounds->low[limit]);
    }
    for (uint32_t i = 0; i < bounds->config.regions; i++) {
        if (bounds->regions[i].bounds != NULL) {
            hr_model_deinit(&bounds->regions[i].bounds[counter].low, &bounds->low[limit]);
        }
    }
    for (uint32_t i = 0; bounds->alone != NULL && i < bounds->config.regions * bounds->config.nodes; i++) {
        hr_model_deinit(&alone_of(bounds, i, counter)->model, &bounds->low[limit]);
    }
}

void hr_bounds_free(struct hr_bounds *bounds)
{
    if (bounds == NULL) {
        return;
    }
    bool has_rules = bounds->low != NULL && bounds->regions != NULL;
    for (uint32_t i = 0; has_rules && i < bounds->config.universe->counter_count; i++) {
        free_counter(bounds, i);
    }
    for (uint32_t i = 0; bounds->regions != NULL && i < bounds->config.regions; i++) {
        free(bounds->regions[i].bounds);
        free(bounds->regions[i].charges.all);
    }
    free(bounds->world.bounds);
    free(bounds->low);
    free(bounds->regions);
    free(bounds->alone);
    free(bounds);
}

/* Makes room for one more entry behind all others; NULL: no memory. */
static void *push(struct ring *ring, size_t bytes)
{
    if (ring->count == ring->room) {
        uint32_t room = ring->room == 0 ? 1024 : ring->room * 2;
        uint8_t *all = calloc(room, bytes);
        if (all == NULL) {
            return NULL;
        }
        for (uint32_t i = 0; i < ring->count; i++) {
            memcpy(all + i * bytes, (uint8_t *)ring->all + ((ring->first + i) & (ring->room - 1)) * bytes, bytes);
        }
        free(ring->all);
        *ring = (struct ring){all, 0, ring->count, room};
    }
    return (uint8_t *)ring->all + ((ring->first + ring->count++) & (ring->room - 1)) * bytes;
}

static void pop(struct ring *ring)
{
    ring->first = (ring->first + 1) & (ring->room - 1);
    ring->count--;
}

/* --- refunds and resets --- */

static bool is_shared(const struct hr_bounds *bounds, const struct hr_limit *limit)
{
    return hr_limit_is_loose(limit) && bounds->config.regions > 1;
}

/* True if a refund or reset may have removed what was spent since then. */
static bool may_be_credited(const struct bound *bound, hr_ns since)
{
    return bound->credits > 0 || bound->credited_until > since;
}

/* That of a loose cap reaches the other regions at any time, so it never ends here, and loose.h takes over. */
static void begin_credit(struct hr_bounds *bounds, const struct hr_bounds_query *query,
                         const struct hr_sim_touch *touch)
{
    const struct hr_rule *low = &bounds->low[touch->limit];
    const struct hr_now now = steady(fast(query->at));
    bool is_global = is_shared(bounds, limit_of(bounds, touch->counter));
    enum hr_adjust_kind kind = is_global ? HR_ADJUST_RESET : query->adjusts;
    for (uint32_t index = 0; index < bounds->config.regions; index++) {
        struct bound *bound = &bounds->regions[index].bounds[touch->counter];
        if (index != query->region && !is_global) {
            continue;
        }
        bound->credits += is_global ? 2 : 1;
        bound->outage.degraded = 0;
        (void)hr_model_adjust(&bound->low, low, kind, touch->cost, now);
        for (uint32_t node = index * bounds->config.nodes; node < (index + 1) * bounds->config.nodes; node++) {
            (void)hr_model_adjust(&alone_of(bounds, node, touch->counter)->model, low, kind, touch->cost, now);
        }
    }
}

static void end_credit(struct hr_bounds *bounds, const struct hr_bounds_query *query, bool is_done)
{
    struct region *region = &bounds->regions[query->region];
    for (uint32_t i = 0; i < query->shape->touch_count; i++) {
        const struct hr_sim_touch *touch = &query->shape->touches[i];
        struct bound *bound = &region->bounds[touch->counter];
        bound->credits--;
        bound->credited_until = hr_max(bound->credited_until, query->at + (is_done ? 1 : LATE_NS));
        if (!is_done && query->adjusts == HR_ADJUST_REFUND) {
            bound->outage.deferred_refunds += touch->cost;
        }
    }
}

void hr_bounds_ask(struct hr_bounds *bounds, const struct hr_bounds_query *query)
{
    for (uint32_t i = 0; hr_query_is_credit(query) && i < query->shape->touch_count; i++) {
        begin_credit(bounds, query, &query->shape->touches[i]);
    }
}

/* --- what is forgotten --- */

/* What all regions have spent of it is less then by what only this one knows. */
static void forget_all(struct hr_bounds *bounds, struct region *region, uint32_t counter, enum hr_excuse excuse)
{
    hr_checker_widen(bounds->config.checker, excuse, 1);
    region->bounds[counter].stray_refunds = region->bounds[counter].outage.deferred_refunds;
    hr_model_deinit(&bounds->world.bounds[counter].low, &bounds->low[bounds->config.universe->counter_limits[counter]]);
    hr_model_deinit(&region->bounds[counter].low, &bounds->low[bounds->config.universe->counter_limits[counter]]);
}

void hr_bounds_forget_memory(struct hr_bounds *bounds, uint32_t region)
{
    for (uint32_t i = 0; i < bounds->config.universe->counter_count; i++) {
        if (limit_of(bounds, i)->durability == HR_MEMORY) {
            forget_all(bounds, &bounds->regions[region], i, HR_EXCUSE_MEMORY_IN_STOP);
        }
    }
}

void hr_bounds_lose_region(struct hr_bounds *bounds, uint32_t region)
{
    for (uint32_t i = 0; i < bounds->config.universe->counter_count; i++) {
        forget_all(bounds, &bounds->regions[region], i, HR_EXCUSE_LOST_REGION);
    }
}

void hr_bounds_restart_counter(struct hr_bounds *bounds, uint32_t counter)
{
    for (uint32_t i = 0; i < bounds->config.regions; i++) {
        bounds->regions[i].bounds[counter].outage = (struct outage_count){0};
        forget_all(bounds, &bounds->regions[i], counter, HR_EXCUSE_DELETED);
    }
}

void hr_bounds_drop_late_charges(struct hr_bounds *bounds, uint32_t region, uint32_t counter)
{
    hr_checker_widen(bounds->config.checker, HR_EXCUSE_DROPPED_CHARGE,
                     bounds->regions[region].bounds[counter].outage.degraded);
    bounds->regions[region].bounds[counter].outage.degraded = 0;
}

static struct hr_bounds_marks marks_of(const struct hr_bounds *bounds, const struct region *region)
{
    return bounds->config.marks(bounds->config.user, (uint32_t)(region - bounds->regions));
}

static bool may_have_lost_both_copies(const struct hr_bounds *bounds, const struct region *region)
{
    return region->is_wide && marks_of(bounds, region).losses != region->outage.marks.losses;
}

static const struct charge *charge_at(const struct region *region, uint32_t index)
{
    return (const struct charge *)region->charges.all + ((region->charges.first + index) & (region->charges.room - 1));
}

static bool is_unsafe(const struct hr_bounds *bounds, const struct region *region, const struct charge *charge)
{
    const struct hr_limit *limit = limit_of(bounds, charge->counter);
    return charge->at >= region->safe_until && (limit->durability == HR_PERIODIC || region->is_wide);
}

/* Rights have moved unasked, or a process died: what was not safe may be gone. */
static void forgive(struct hr_bounds *bounds, struct region *region)
{
    const struct hr_key_space *universe = bounds->config.universe;
    bool is_lost = may_have_lost_both_copies(bounds, region);
    for (uint32_t i = 0; i < universe->counter_count; i++) {
        enum hr_durability durability = limit_of(bounds, i)->durability;
        if (durability == HR_MEMORY || is_lost) {
            forget_all(bounds, region, i, durability == HR_MEMORY ? HR_EXCUSE_MEMORY_IN_CRASH : HR_EXCUSE_BOTH_COPIES);
        }
    }
    for (uint32_t i = 0; i < region->charges.count; i++) {
        const struct charge *charge = charge_at(region, i);
        const struct hr_rule *rule = &bounds->low[universe->counter_limits[charge->counter]];
        if (is_unsafe(bounds, region, charge)) {
            hr_checker_widen(bounds->config.checker, region->is_wide ? HR_EXCUSE_LOST_STANDBY : HR_EXCUSE_CRASH_FORGETS,
                             charge->cost);
            hr_model_forgive(&region->bounds[charge->counter].low, rule, charge->cost, charge->lease);
            hr_model_forgive(&bounds->world.bounds[charge->counter].low, rule, charge->cost, charge->lease);
        }
    }
    region->charges.first = region->charges.count = 0;
}

/* Looks whether anything has moved since it was last forgiven, and forgives it. */
static bool forgive_moved(struct hr_bounds *bounds, uint32_t index)
{
    struct region *region = &bounds->regions[index];
    const struct hr_bounds_marks marks = marks_of(bounds, region);
    uint64_t moves = marks.moves + marks.losses;
    if (moves == region->forgot) {
        return false;
    }
    region->forgot = moves;
    forgive(bounds, region);
    return true;
}

static void trim(struct region *region)
{
    while (region->charges.count > 0 &&
           ((const struct charge *)region->charges.all + region->charges.first)->at < region->safe_until) {
        pop(&region->charges);
    }
}

static void note_walls(struct region *region, const struct hr_bounds_condition *condition, hr_ns at)
{
    region->slowest_epoch = condition->wall_min.ns - at;
    region->wall_min.ns = hr_min(region->wall_min.ns, condition->wall_min.ns);
    region->wall_max.ns = hr_max(region->wall_max.ns, condition->wall_max.ns);
}

/* True if any right has moved since the last call. */
static bool has_shifted(struct hr_bounds *bounds, uint32_t index, hr_ns at)
{
    struct region *region = &bounds->regions[index];
    const struct hr_bounds_marks marks = bounds->config.marks(bounds->config.user, index);
    bool has_shifted = marks.moves != region->moves || marks.shifts != region->shifts;
    region->moves = marks.moves;
    region->shifts = marks.shifts;
    if (has_shifted) {
        region->shifted_at = at;
    }
    return has_shifted;
}

/* --- outages --- */

static uint64_t count_periods_until(const struct region *region, const struct hr_rule *rule, struct hr_wall until)
{
    struct hr_period period = hr_model_period_at(rule, region->wall_min.ns / HR_NS_PER_S - 1);
    int64_t last = hr_model_period_at(rule, until.ns / HR_NS_PER_S).number;
    uint64_t count = 1;
    while (period.number < last && count < 1000) {
        period = hr_model_period_at(rule, period.end_s);
        count++;
    }
    return count;
}

/* How often a quota may have been spent: once in each period that a clock of the region has been in. */
static uint64_t count_periods(const struct region *region, const struct hr_rule *rule)
{
    return count_periods_until(region, rule, (struct hr_wall){region->wall_max.ns + HR_NS_PER_S});
}

/* The units that a quota's low model can take, at that time or later, without a debt. A debt ends with its period, but
 * the model would carry it into the next. So only periods that have certainly begun give room. */
static uint64_t room_without_debt(const struct hr_bounds *bounds, const struct region *region, uint32_t counter,
                                  hr_ns at)
{
    const struct hr_wall earliest = {hr_max(region->slowest_epoch + at - SKEW_NS, region->wall_min.ns)};
    struct hr_rule low = bounds->low[bounds->config.universe->counter_limits[counter]];
    low.capacity *= count_periods_until(region, &limit_of(bounds, counter)->rule, earliest);
    return hr_model_remaining(&region->bounds[counter].low, &low, steady(fast(at)));
}

static uint64_t minus(uint64_t a, uint64_t b)
{
    return a > b ? a - b : 0;
}

static void begin_outage(struct hr_bounds *bounds, struct region *region, hr_ns at)
{
    region->outage.began_at = at;
    for (uint32_t i = 0; i < bounds->config.universe->counter_count; i++) {
        const struct hr_rule *low = &bounds->low[bounds->config.universe->counter_limits[i]];
        struct bound *bound = &region->bounds[i];
        hr_model_advance(&bound->low, low, steady(fast(at)));
        uint64_t spent = low->capacity - hr_model_remaining(&bound->low, low, steady(fast(at)));
        bound->outage = (struct outage_count){.spent = minus(spent, drained(low, bound->span))};
    }
    for (uint32_t i = 0; i < region->charges.count; i++) {
        const struct charge *charge = charge_at(region, i);
        struct outage_count *count = &region->bounds[charge->counter].outage;
        count->spent = minus(count->spent, is_unsafe(bounds, region, charge) ? charge->cost : 0);
    }
}

static bool has_fallback(const struct hr_bounds *bounds, const struct hr_limit *limit)
{
    return limit->on_unavailable == HR_UNAVAILABLE_LOCAL && limit->rule.algorithm != HR_CONCURRENCY &&
           !is_capped(bounds, limit);
}

/* When an outage ends, the journals have delivered their refunds. */
static void settle_refunds(struct hr_bounds *bounds, struct region *region, hr_ns at)
{
    for (uint32_t i = 0; i < bounds->config.universe->counter_count; i++) {
        struct bound *bound = &region->bounds[i];
        if (bound->stray_refunds > 0) {
            const struct hr_rule *low = &bounds->low[bounds->config.universe->counter_limits[i]];
            (void)hr_model_adjust(&bound->low, low, HR_ADJUST_REFUND, bound->stray_refunds, steady(fast(at)));
        }
        bound->stray_refunds = bound->outage.deferred_refunds = 0;
    }
}

/* By now the owners have been charged for what the fallback admitted, unless a ledger or a counter was lost. */
static void end_outage(struct hr_bounds *bounds, struct region *region, hr_ns at)
{
    const struct hr_bounds_marks marks = marks_of(bounds, region);
    bool has_moved = marks.moves != region->outage.marks.moves;
    for (uint32_t i = 0; i < bounds->config.universe->counter_count; i++) {
        const struct hr_limit *limit = limit_of(bounds, i);
        struct bound *bound = &region->bounds[i];
        bool is_kept =
            region->outage.restarts == 0 && (!has_moved || (limit->durability == HR_RESERVED && !region->is_wide));
        if (is_kept && limit->rule.algorithm == HR_QUOTA && count_periods(region, &limit->rule) == 1) {
            const struct hr_rule *low = &bounds->low[bounds->config.universe->counter_limits[i]];
            uint64_t units = hr_min(bound->outage.degraded, room_without_debt(bounds, region, i, at));
            enum hr_err err = hr_model_charge(&bound->low, low, units, steady(fast(at)), NO_LEASE);
            hr_assert(err == HR_OK); /* only lists allocate */
        } else {
            hr_checker_widen(bounds->config.checker, HR_EXCUSE_UNCERTAIN_COUNT, bound->outage.degraded);
        }
    }
}

void hr_bounds_condition(struct hr_bounds *bounds, uint32_t index, const struct hr_bounds_condition *condition,
                         hr_ns at)
{
    struct region *region = &bounds->regions[index];
    const struct hr_bounds_marks marks = marks_of(bounds, region);
    note_walls(region, condition, at);
    bool is_struck = has_shifted(bounds, index, at) || condition->faults > 0 || region->faults > 0;
    region->is_wide |= condition->is_wide || (region->is_shaky && condition->faults > region->faults);
    if (is_struck) {
        region->struck_at = at;
    }
    region->faults = condition->faults;
    region->has_had_fault |= condition->faults > 0 || condition->founders > 1;
    bool is_shaky = is_struck || at - region->struck_at < SETTLES_NS;
    if (region->is_shaky && !is_shaky) {
        /* A start forgets nothing; and what is forgiven in vain would hide later losses of a counter that drains
         * slowly. */
        if (!region->has_had_fault) {
            region->forgot = marks.moves + marks.losses;
        }
        (void)forgive_moved(bounds, index);
        end_outage(bounds, region, at);
        settle_refunds(bounds, region, at);
        region->is_wide = false;
        region->calm_at = at;
    } else if (!region->is_shaky && is_shaky) {
        begin_outage(bounds, region, at);
    }
    region->is_shaky = is_shaky;
    if (!is_shaky) {
        region->outage = (struct outage){.marks = marks};
        region->safe_until = condition->safe_until;
        trim(region);
    }
}

void hr_bounds_end_boot(struct hr_bounds *bounds, uint32_t node)
{
    const struct hr_key_space *universe = bounds->config.universe;
    bounds->regions[node / bounds->config.nodes].outage.restarts++;
    for (uint32_t i = 0; i < universe->counter_count; i++) {
        hr_model_deinit(&alone_of(bounds, node, i)->model, &bounds->low[universe->counter_limits[i]]);
    }
}

bool hr_bounds_was_calm(const struct hr_bounds *bounds, uint32_t region, hr_ns since)
{
    return !bounds->regions[region].is_shaky && bounds->regions[region].struck_at + SETTLES_NS <= since;
}

bool hr_bounds_remembers(const struct hr_bounds *bounds, uint32_t index, const struct hr_limit *limit, hr_ns since)
{
    const struct region *region = &bounds->regions[index];
    if (marks_of(bounds, region).moves == region->outage.marks.moves && hr_bounds_was_calm(bounds, index, since)) {
        return true;
    }
    return limit->durability != HR_MEMORY && since < region->safe_until && since > region->calm_at &&
           !may_have_lost_both_copies(bounds, region);
}

/* --- decisions --- */

/* The low rule with its slack. */
static struct hr_rule slackened(const struct hr_bounds *bounds, const struct region *region, uint32_t limit, hr_ns span)
{
    const struct hr_rule *rule = &bounds->config.universe->limits->limits[limit].rule;
    struct hr_rule low = bounds->low[limit];
    if (rule->algorithm == HR_QUOTA) {
        low.capacity *= count_periods(region, rule);
    }
    low.capacity += drained(&low, span);
    return low;
}

static bool is_untouched(const struct hr_model *model, const struct hr_rule *low)
{
    return is_bucket(low) && model->bucket.debt.hi == 0 && model->bucket.debt.lo == 0;
}

static bool fits_low(struct hr_bounds *bounds, const struct hr_bounds_query *query, const struct hr_sim_touch *touch,
                     uint64_t cost)
{
    const struct region *region = &bounds->regions[query->region];
    const struct bound *bound = &region->bounds[touch->counter];
    struct hr_rule low = slackened(bounds, region, touch->limit, bound->span);
    hr_checker_widen(bounds->config.checker, HR_EXCUSE_COARSE_MODEL,
                     low.capacity > limit_of(bounds, touch->counter)->rule.capacity);
    low.capacity += hr_checker_widen(bounds->config.checker, HR_EXCUSE_STRAY_REFUND, bound->stray_refunds);
    if (is_bucket(&limit_of(bounds, touch->counter)->rule) && is_shared(bounds, limit_of(bounds, touch->counter))) {
        /* Another region may return what has refilled here. */
        low.capacity +=
            hr_checker_widen(bounds->config.checker, HR_EXCUSE_HOT_LOOSE, hr_query_in_blocks(query, touch->counter));
    }
    return hr_model_fits(&bound->low, &low, cost, steady(fast(query->at)));
}

static const char *short_name(const struct hr_limit *limit, int *ret_bytes)
{
    *ret_bytes = (int)limit->name.bytes;
    return limit->name.at;
}

static enum hr_check check_of(const struct region *region, const struct hr_limit *limit)
{
    if (limit->rule.algorithm == HR_CONCURRENCY) {
        return HR_CHECK_LEASES;
    }
    return region->is_shaky ? HR_CHECK_DURABLE : HR_CHECK_ADMITS;
}

static void judge_admitted(struct hr_bounds *bounds, const struct hr_bounds_query *query,
                           const struct hr_sim_touch *touch)
{
    struct region *region = &bounds->regions[query->region];
    const struct hr_limit *limit = &bounds->config.universe->limits->limits[touch->limit];
    uint64_t cost = touch->cost;
    if (region->bounds[touch->counter].debited_at >= query->sent) {
        hr_checker_skip(bounds->config.checker, check_of(region, limit), HR_EXCUSE_OVERLAP);
        return;
    }
    bool fits = fits_low(bounds, query, touch, cost);
    if (!fits && marks_of(bounds, region).is_apart) {
        hr_checker_skip(bounds->config.checker, check_of(region, limit), HR_EXCUSE_FOUNDED_TWICE);
        return;
    }
    fits = fits || (forgive_moved(bounds, query->region) && fits_low(bounds, query, touch, cost));
    int bytes;
    const char *name = short_name(limit, &bytes);
    const struct hr_rule low = slackened(bounds, region, touch->limit, region->bounds[touch->counter].span);
    hr_checker_note(bounds->config.checker, check_of(region, limit), fits, query->at,
                    "%.*s, counter %u of region %u: a request of cost %" PRIu64 " was admitted with %" PRIu64
                    " of %" PRIu64 " left (and %" PRIu64 " more for what is late)",
                    bytes, name, touch->counter, query->region, cost,
                    hr_model_remaining(&region->bounds[touch->counter].low, &low, steady(fast(query->at))),
                    limit->rule.capacity, low.capacity - limit->rule.capacity);
}

static struct hr_id128 lease_of(const struct hr_response_decision *told, const struct hr_limit *limit)
{
    for (uint32_t i = 0; limit->rule.algorithm == HR_CONCURRENCY && i < told->row_count; i++) {
        if (told->rows[i].has_lease && hr_span_equal(told->rows[i].name, limit->name)) {
            return told->rows[i].lease;
        }
    }
    return NO_LEASE;
}

static enum hr_err charge_low(struct hr_bounds *bounds, const struct hr_bounds_query *query,
                              const struct hr_sim_touch *touch, struct hr_id128 lease)
{
    struct region *region = &bounds->regions[query->region];
    const struct hr_limit *limit = &bounds->config.universe->limits->limits[touch->limit];
    const struct hr_rule *low = &bounds->low[touch->limit];
    hr_ns at = is_bucket(low) ? query->at : query->sent;
    region->bounds[touch->counter].charged_at = query->at;
    if (may_be_credited(&region->bounds[touch->counter], query->sent)) {
        hr_checker_widen(bounds->config.checker, HR_EXCUSE_CREDIT, touch->cost);
        return HR_OK;
    }
    enum hr_err err = hr_model_charge(&region->bounds[touch->counter].low, low, touch->cost, steady(fast(at)), lease);
    bool may_be_forgotten = limit->durability != HR_MEMORY && touch->cost > 0;
    if (err != HR_OK || !may_be_forgotten) {
        return err;
    }
    struct charge *charge = push(&region->charges, sizeof(*charge));
    if (charge == NULL) {
        return HR_E_MEMORY;
    }
    *charge = (struct charge){query->at, touch->counter, touch->cost, lease};
    return HR_OK;
}

static bool forgive_moved_anywhere(struct hr_bounds *bounds)
{
    bool has_moved = false;
    for (uint32_t i = 0; i < bounds->config.regions; i++) {
        has_moved |= forgive_moved(bounds, i);
        if (bounds->regions[i].wall_min.ns < bounds->world.wall_min.ns || i == 0) {
            bounds->world.wall_min.ns = bounds->regions[i].wall_min.ns;
        }
        bounds->world.wall_max.ns = hr_max(bounds->world.wall_max.ns, bounds->regions[i].wall_max.ns);
    }
    return has_moved;
}

/* All regions together are held to a global cap as one region is to its limit: whatever a region's owner admits, it has
 * a share for. */
static enum hr_err admitted_of_cap(struct hr_bounds *bounds, const struct hr_bounds_query *query,
                                   const struct hr_sim_touch *touch)
{
    const struct hr_limit *limit = &bounds->config.universe->limits->limits[touch->limit];
    const struct hr_rule *rule = &bounds->low[touch->limit];
    struct bound *bound = &bounds->world.bounds[touch->counter];
    const struct hr_now now = steady(fast(query->at));
    hr_ns span = query->at - query->sent;
    hr_model_advance(&bound->low, rule, now);
    if (is_untouched(&bound->low, rule) || span > bound->span) {
        bound->span = span;
    }
    struct hr_rule low = slackened(bounds, &bounds->world, touch->limit, bound->span);
    hr_checker_widen(bounds->config.checker, HR_EXCUSE_COARSE_MODEL, low.capacity > limit->rule.capacity);
    low.capacity += hr_checker_widen(bounds->config.checker, HR_EXCUSE_STRICT_SLACK,
                                     limit->rule.capacity * limit->slack_ppm / HR_PPM);
    bool fits = hr_model_fits(&bound->low, &low, touch->cost, now);
    if (!fits && (forgive_moved_anywhere(bounds) || rule->algorithm == HR_QUOTA)) {
        low.capacity = slackened(bounds, &bounds->world, touch->limit, bound->span).capacity +
                       limit->rule.capacity * limit->slack_ppm / HR_PPM;
        fits = hr_model_fits(&bound->low, &low, touch->cost, now);
    }
    int bytes;
    const char *name = short_name(limit, &bytes);
    hr_checker_note(bounds->config.checker, HR_CHECK_CAP, fits, query->at,
                    "%.*s, counter %u: region %u admitted a request of cost %" PRIu64 " with %" PRIu64 " of %" PRIu64
                    " left for all regions together",
                    bytes, name, touch->counter, query->region, touch->cost, hr_model_remaining(&bound->low, &low, now),
                    limit->rule.capacity);
    return hr_model_charge(&bound->low, rule, touch->cost, now, NO_LEASE);
}

/* The debt of a window or quota ends with its period, of which the low model knows nothing. */
static bool keeps_charge(struct hr_bounds *bounds, const struct hr_bounds_query *query,
                         const struct hr_sim_touch *touch)
{
    enum hr_algorithm algorithm = limit_of(bounds, touch->counter)->rule.algorithm;
    if (algorithm == HR_QUOTA) {
        return touch->cost <= room_without_debt(bounds, &bounds->regions[query->region], touch->counter, query->sent);
    }
    return algorithm != HR_FIXED_WINDOW && algorithm != HR_SLIDING_WINDOW;
}

static enum hr_err admitted(struct hr_bounds *bounds, const struct hr_bounds_query *query,
                            const struct hr_sim_touch *touch, struct hr_id128 lease)
{
    struct bound *bound = &bounds->regions[query->region].bounds[touch->counter];
    const struct hr_rule *low = &bounds->low[touch->limit];
    hr_model_advance(&bound->low, low, steady(fast(query->at)));
    hr_ns span = query->at - query->sent;
    if (is_untouched(&bound->low, low) || span > bound->span) {
        bound->span = span;
    }
    const struct hr_limit *limit = &bounds->config.universe->limits->limits[touch->limit];
    if (query->adjusts == HR_ADJUST_CHARGE) {
        bound->debited_at = query->at;
        const bool is_left_out =
            hr_checker_widen(bounds->config.checker, HR_EXCUSE_COARSE_MODEL, !keeps_charge(bounds, query, touch));
        return is_left_out ? HR_OK : charge_low(bounds, query, touch, lease);
    }
    judge_admitted(bounds, query, touch);
    bool has_world = is_capped(bounds, limit) && limit->rule.algorithm != HR_CONCURRENCY;
    enum hr_err err = has_world ? admitted_of_cap(bounds, query, touch) : HR_OK;
    return err != HR_OK ? err : charge_low(bounds, query, touch, lease);
}

/* Each worker's allowance admits one request that costs more than the worker's part of the limit. Notes this request,
 * and returns the most that such requests can have added to the node's part. */
static uint64_t note_excess(struct alone *alone, uint64_t cost, uint64_t capacity, uint32_t workers)
{
    uint64_t excess = minus(cost, capacity / workers);
    alone->excess_sum += excess;
    alone->excess_max = hr_max(alone->excess_max, excess);
    return hr_min(alone->excess_sum, workers * alone->excess_max);
}

/* By a node alone, in part at least. */
static enum hr_err admitted_alone(struct hr_bounds *bounds, const struct hr_bounds_query *query,
                                  const struct hr_sim_touch *touch)
{
    const struct hr_limit *limit = &bounds->config.universe->limits->limits[touch->limit];
    struct alone *alone = alone_of(bounds, query->node, touch->counter);
    struct hr_model *model = &alone->model;
    const struct hr_now now = steady(fast(query->at));
    hr_ns span = query->at - query->sent;
    if (limit->on_unavailable != HR_UNAVAILABLE_LOCAL || limit->rule.algorithm == HR_CONCURRENCY ||
        query->adjusts == HR_ADJUST_CHARGE ||
        hr_checker_waive(
            bounds->config.checker,
            hr_excuse_if(may_be_credited(&bounds->regions[query->region].bounds[touch->counter], query->sent),
                         HR_EXCUSE_CREDIT))) {
        return HR_OK;
    }
    struct hr_rule low = bounds->low[touch->limit];
    low.rate *= 2;
    hr_model_advance(model, &low, now);
    if (is_untouched(model, &low) || span > alone->span) {
        alone->span = span;
    }
    if (hr_model_remaining(model, &low, now) == low.capacity) {
        alone->excess_sum = alone->excess_max = 0;
    }
    uint64_t excess = note_excess(alone, touch->cost, limit->rule.capacity, bounds->config.workers);
    low.capacity = 2 * slackened(bounds, &bounds->regions[query->region], touch->limit, alone->span).capacity + excess;
    hr_checker_widen(bounds->config.checker, HR_EXCUSE_FALLBACK, low.capacity - limit->rule.capacity);
    int bytes;
    const char *name = short_name(limit, &bytes);
    hr_checker_note(bounds->config.checker, HR_CHECK_DEGRADED, hr_model_fits(model, &low, touch->cost, now), query->at,
                    "%.*s, counter %u: node %u, alone, admitted a request of cost %" PRIu64 " with %" PRIu64
                    " of twice %" PRIu64 " left (and %" PRIu64 " more for large requests)",
                    bytes, name, touch->counter, query->node, touch->cost, hr_model_remaining(model, &low, now),
                    limit->rule.capacity, excess);
    hr_ns at = is_bucket(&low) ? query->at : query->sent; /* as early as can be, where that says when it is over */
    return hr_model_charge(model, &low, touch->cost, steady(fast(at)), NO_LEASE);
}

static struct hr_outage_terms terms_of(const struct hr_bounds *bounds, const struct region *region, uint32_t counter,
                                       hr_ns at)
{
    const struct hr_bounds_marks marks = marks_of(bounds, region);
    const struct outage *outage = &region->outage;
    const struct outage_count *count = &region->bounds[counter].outage;
    const struct hr_limit *limit = limit_of(bounds, counter);
    /* The standby, and an owner whose lease has run out; after rights have moved, anybody. */
    uint32_t copies = marks.shifts != outage->marks.shifts ? bounds->config.nodes + outage->restarts
                                                           : 1U + (marks.lapses != outage->marks.lapses);
    return (struct hr_outage_terms){
        .left = minus(limit->rule.capacity, may_have_lost_both_copies(bounds, region) ? 0 : count->spent),
        .cost_max = count->cost_max,
        .periods = limit->rule.algorithm == HR_QUOTA ? count_periods(region, &limit->rule) : 1,
        .lasted_ns = fast(at - outage->began_at),
        .copies = limit->durability == HR_MEMORY ? 0 : copies,
        .restarts = outage->restarts + (outage->began_at == 0 ? bounds->config.nodes : 0),
        .nodes = bounds->config.nodes,
        .workers = bounds->config.workers,
    };
}

/* A degraded answer over several counters does not say which of them the fallback decided. Such requests are judged
 * together with what the owner admitted, as long as that has forgotten nothing. */
static void admitted_in_outage(struct hr_bounds *bounds, const struct hr_bounds_query *query,
                               const struct hr_sim_touch *touch, bool is_degraded)
{
    uint32_t counter = touch->counter;
    struct region *region = &bounds->regions[query->region];
    struct outage_count *count = &region->bounds[counter].outage;
    const struct hr_limit *limit = limit_of(bounds, counter);
    uint64_t cost = touch->cost;
    if (may_be_credited(&region->bounds[counter], region->outage.began_at)) {
        hr_checker_waive(bounds->config.checker, hr_excuse_if(is_degraded, HR_EXCUSE_CREDIT));
        return;
    }
    if (query->adjusts == HR_ADJUST_CHARGE) {
        count->degraded += is_degraded && !query->has_id ? cost : 0;
        return;
    }
    count->admitted += cost;
    if (!is_degraded || !has_fallback(bounds, limit)) {
        return;
    }
    count->degraded += query->has_id ? 0 : cost;
    count->by_fallback += query->shape->touch_count == 1 && !query->shape->is_partial ? cost : 0;
    count->cost_max = hr_max(count->cost_max, cost);
    const struct hr_outage_terms terms = terms_of(bounds, region, counter, query->at);
    uint64_t most = hr_fallback_bound(&limit->rule, &terms);
    bool may_have_forgotten = marks_of(bounds, region).moves != region->outage.marks.moves || terms.restarts > 0;
    bool holds = count->by_fallback <= most &&
                 (hr_checker_waive(bounds->config.checker, hr_excuse_if(may_have_forgotten, HR_EXCUSE_OPEN_OUTAGE)) ||
                  count->admitted <= most + terms.left + hr_outage_refill(&limit->rule, &terms));
    hr_checker_note(bounds->config.checker, HR_CHECK_DEGRADED, holds, query->at,
                    "%.*s, counter %u of region %u: an outage that began with %" PRIu64 " left admitted %" PRIu64
                    ", at least %" PRIu64 " by the fallback, whose bound is %" PRIu64,
                    (int)limit->name.bytes, limit->name.at, counter, query->region, terms.left, count->admitted,
                    count->by_fallback, most);
}

static enum hr_err allowed(struct hr_bounds *bounds, const struct hr_bounds_query *query,
                           const struct hr_response_decision *told)
{
    struct region *region = &bounds->regions[query->region];
    enum hr_err err = HR_OK;
    for (uint32_t i = 0; i < query->shape->touch_count && err == HR_OK; i++) {
        const struct hr_sim_touch *touch = &query->shape->touches[i];
        struct hr_id128 lease = lease_of(told, &bounds->config.universe->limits->limits[touch->limit]);
        if (region->is_shaky) {
            admitted_in_outage(bounds, query, touch, told->degraded);
        }
        err = told->degraded ? admitted_alone(bounds, query, touch) : admitted(bounds, query, touch, lease);
    }
    return err;
}

enum hr_err hr_bounds_answer(struct hr_bounds *bounds, const struct hr_bounds_query *query,
                             const struct hr_response_decision *told)
{
    if (hr_query_is_credit(query)) {
        end_credit(bounds, query, !told->degraded);
        return HR_OK;
    }
    return told->allowed ? allowed(bounds, query, told) : HR_OK;
}

void hr_bounds_lose(struct hr_bounds *bounds, const struct hr_bounds_query *query)
{
    if (hr_query_is_credit(query)) {
        end_credit(bounds, query, false);
    }
}

/* --- looks --- */

static void look_at(struct hr_bounds *bounds, const struct hr_bounds_query *query, const struct hr_sim_touch *touch,
                    const struct hr_response_row *row)
{
    struct bound *bound = &bounds->regions[query->region].bounds[touch->counter];
    const struct hr_limit *limit = &bounds->config.universe->limits->limits[touch->limit];
    hr_model_advance(&bound->low, &bounds->low[touch->limit], steady(fast(query->at)));
    if (bound->charged_at >= query->sent) {
        hr_checker_skip(bounds->config.checker, query->check, HR_EXCUSE_OVERLAP);
        return;
    }
    uint64_t sure = row->is_shared ? row->region_remaining : row->remaining; /* the rest is an estimate */
    bool fits = fits_low(bounds, query, touch, sure);
    if (!fits && marks_of(bounds, &bounds->regions[query->region]).is_apart) {
        hr_checker_skip(bounds->config.checker, query->check, HR_EXCUSE_FOUNDED_TWICE);
        return;
    }
    fits = fits || (forgive_moved(bounds, query->region) && fits_low(bounds, query, touch, sure));
    hr_checker_note(bounds->config.checker, query->check, fits, query->at,
                    "%.*s, counter %u of region %u: %" PRIu64 " of %" PRIu64 " are said to be left, which is too many",
                    (int)limit->name.bytes, limit->name.at, touch->counter, query->region, row->remaining,
                    limit->rule.capacity);
}

void hr_bounds_look(struct hr_bounds *bounds, const struct hr_bounds_query *query,
                    const struct hr_response_decision *told)
{
    if (hr_checker_waive(bounds->config.checker, hr_excuse_if(told->degraded, HR_EXCUSE_FALLBACK))) {
        return;
    }
    for (uint32_t i = 0; i < query->shape->touch_count; i++) {
        const struct hr_sim_touch *touch = &query->shape->touches[i];
        const struct hr_response_row *row = hr_decision_row(told, limit_of(bounds, touch->counter)->name);
        if (row != NULL) {
            look_at(bounds, query, touch, row);
        }
    }
}

/* --- leases --- */

static const struct hr_sim_touch *lease_touch(const struct hr_bounds *bounds, const struct hr_shape *shape,
                                              uint32_t *at)
{
    for (; *at < shape->touch_count; (*at)++) {
        const struct hr_sim_touch *touch = &shape->touches[*at];
        if (bounds->config.universe->limits->limits[touch->limit].rule.algorithm == HR_CONCURRENCY) {
            (*at)++;
            return touch;
        }
    }
    return NULL;
}

bool hr_bounds_release(struct hr_bounds *bounds, const struct hr_bounds_query *query, struct hr_id128 lease)
{
    struct region *region = &bounds->regions[query->region];
    const struct hr_sim_touch *touch;
    for (uint32_t at = 0; (touch = lease_touch(bounds, query->shape, &at)) != NULL;) {
        struct hr_model *low = &region->bounds[touch->counter].low;
        hr_model_advance(low, &bounds->low[touch->limit], steady(fast(query->at + LEASE_SPARE_NS)));
        if (hr_model_release(low, lease)) {
            return query->at - region->shifted_at > SETTLES_NS + fast((hr_ns)bounds->low[touch->limit].ttl_ns);
        }
    }
    return false;
}

void hr_bounds_released(struct hr_bounds *bounds, const struct hr_bounds_query *query, bool is_surely_there,
                        bool was_there)
{
    const enum hr_excuse excuse = bounds->regions[query->region].is_shaky        ? HR_EXCUSE_DURING_FAULTS
                                  : !is_surely_there                             ? HR_EXCUSE_UNCERTAIN_COUNT
                                  : query->at - query->sent > LEASE_SPARE_NS / 2 ? HR_EXCUSE_SLOW_ANSWER
                                                                                 : HR_EXCUSE_NONE;
    if (hr_checker_skip(bounds->config.checker, HR_CHECK_LEASES, excuse)) {
        return;
    }
    hr_checker_note(bounds->config.checker, HR_CHECK_LEASES, was_there, query->at,
                    "region %u: a lease that was held was gone when it was given back", query->region);
}
