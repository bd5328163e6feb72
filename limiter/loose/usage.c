#include "limiter/loose/usage.h"

#include <string.h>

#include "base/assert.h"
#include "base/defect.h"
#include "base/inline.h"
#include "base/minmax.h"
#include "limiter/loose/report.h"
#include "limiter/loose/urgency.h"
#include "limiter/memory/budget.h"

enum hr_usage_kind hr_usage_kind_of(enum hr_algorithm algorithm)
{
    if (hr_algorithm_has_leases(algorithm)) {
        return HR_USAGE_SLOTS;
    }
    return hr_algorithm_resets_each_period(algorithm) ? HR_USAGE_PERIODIC : HR_USAGE_DECAYING;
}

int64_t hr_usage_period_of(const union hr_state *state, const struct hr_rule *rule)
{
    struct hr_taken taken = {.mark = 0};
    hr_algorithm(rule->algorithm)->mark(state, rule, &taken);
    return taken.mark;
}

/* This region's totals. Totals of decaying usage may restart at any time, and do so here if `units` more would overflow
 * them. */
static struct hr_usage_totals own_totals(const struct hr_usage_counter *counter, uint64_t units)
{
    struct hr_usage *record = counter->record;
    struct hr_usage_totals totals = hr_usage_totals(record, counter->pool->regions.self);
    bool has_room = totals.spent + units <= HR_COST_MAX && totals.refunded + units <= HR_COST_MAX;
    if (counter->kind == HR_USAGE_PERIODIC || (totals.generation != 0 && has_room)) {
        return totals;
    }
    uint64_t random = hr_plain_hash(&counter->context->now.steady, sizeof(hr_ns), record->id.lo + totals.generation);
    record->confirmed = 0;
    record->unreported = 0;
    return (struct hr_usage_totals){.generation = random % HR_USAGE_GENERATION_MAX + 1};
}

void hr_usage_enter_window(const struct hr_usage_counter *counter)
{
    const struct hr_sliding_window *window = &counter->cell->state.sliding_window;
    if (hr_algorithm_weighs_previous(counter->version->rule.algorithm) && counter->record->period != window->index) {
        counter->record->period = window->index;
        counter->record->own = counter->record->unreported;
    }
}

static void add_spent(struct hr_usage_counter *counter, uint64_t units)
{
    struct hr_usage *record = counter->record;
    struct hr_usage_totals totals = own_totals(counter, units);
    hr_usage_enter_window(counter);
    totals.spent = hr_min(totals.spent + units, HR_COST_MAX);
    hr_usage_set_totals(record, counter->pool->regions.self, totals);
    record->unreported = (uint32_t)hr_min(record->unreported + units, UINT32_MAX);
    record->own = (uint32_t)hr_min(record->own + units, UINT32_MAX);
    record->failures = 0;
}

static uint32_t wall_seconds(const struct hr_context *context)
{
    int64_t seconds = context->now.wall.ns / HR_NS_PER_S;
    return seconds < 0 ? 0 : (uint32_t)hr_min((uint64_t)seconds, UINT32_MAX);
}

static bool has_recent_reset(const struct hr_usage *record, const struct hr_context *context)
{
    return record->epoch.is_reset && wall_seconds(context) < (uint64_t)record->epoch.since + HR_USAGE_SKEW_S;
}

/* A quota keeps its count when its calendar changes. Those units become orphans of their generations, so that a region
 * that still has the totals does not add them again. */
static struct hr_usage_totals carried_over(const struct hr_usage_counter *counter)
{
    struct hr_usage_totals carried = {0};
    if (hr_algorithm_has_calendar(counter->version->rule.algorithm)) {
        carried.spent = hr_min(counter->level, hr_usage_net(counter));
    }
    for (uint32_t region = 0; carried.spent > 0 && region <= hr_usage_orphans(counter->pool); region++) {
        carried.generation = hr_max(carried.generation, hr_usage_totals(counter->record, region).generation);
    }
    return carried;
}

static void enter_period(const struct hr_usage_counter *counter)
{
    struct hr_usage *record = counter->record;
    int64_t period = hr_usage_period_of(&counter->cell->state, &counter->version->rule);
    if (record->period != period) {
        const struct hr_usage_totals carried = carried_over(counter);
        hr_usage_end_period(counter);
        record->period = period;
        record->unreported = 0;
        /* A reset ends with its period. But an empty anchored month also changes its number to take an anchor day. */
        if (!hr_unit_is_anchored(counter->version->rule.unit) || !has_recent_reset(record, counter->context)) {
            record->epoch = (struct hr_usage_epoch){0};
            record->pending = record->withheld = record->unsent = record->awaited = 0;
        }
        memset(record->totals, 0, hr_usage_totals_bytes(counter->pool));
        hr_usage_set_totals(record, hr_usage_orphans(counter->pool), carried);
        record->inherited = 0;
    }
}

/* Moves the refill that a full bucket has lost from its state to its record. */
static void collect_overflow(const struct hr_usage_counter *counter)
{
    struct hr_u128 *arrival = &counter->cell->state.gcra.arrival;
    struct hr_u128 now = hr_u128_mul((uint64_t)counter->context->now.steady, counter->version->rule.rate);
    uint64_t *overflow = &counter->record->overflow;
    *overflow += hr_u128_saturate(hr_u128_sub_floor(now, *arrival), UINT64_MAX - *overflow);
    *arrival = now;
}

static void decay(const struct hr_usage_counter *counter)
{
    struct hr_usage *record = counter->record;
    if (record->presumed > 0 || record->has_estimate) {
        hr_usage_decay_presumed(counter);
    }
    record->own = (uint32_t)hr_min(record->own, counter->level - record->presumed);
    if (counter->level == 0 && hr_algorithm_is_bucket(counter->version->rule.algorithm)) {
        collect_overflow(counter);
    }
}

struct hr_usage_counter hr_usage_open(struct hr_cell *cell, const struct hr_version *version,
                                      const struct hr_context *context)
{
    struct hr_usage_pool *pool = context->usage;
    uint32_t found = hr_usage_find(pool, cell->id);
    hr_assert(pool->regions.count > 0);
    hr_assert(found != 0 || (cell->flags & HR_CELL_USAGE) == 0);
    uint32_t index = found != 0 ? found : hr_usage_insert(pool, cell->id);
    struct hr_usage_counter counter = {
        .pool = pool,
        .record = hr_usage_at(pool, index),
        .index = index,
        .kind = hr_usage_kind_of(version->rule.algorithm),
        .cell = cell,
        .version = version,
        .context = context,
        .level = hr_state_spent(&cell->state, &version->rule, context),
    };
    cell->flags |= HR_CELL_USAGE;
    if (version->account != HR_ACCOUNT_THROTTLE) { /* the rules of `throttle` share versions */
        counter.record->on_partition = version->on_partition & 3U;
    }
    if (pool->side.silent != 0) {
        hr_usage_observe(&counter);
    }
    if (counter.kind == HR_USAGE_PERIODIC) {
        enter_period(&counter);
    } else if (counter.kind == HR_USAGE_DECAYING) {
        decay(&counter);
    }
    if (found == 0 && counter.kind == HR_USAGE_DECAYING) {
        counter.record->epoch.since = (uint32_t)hr_usage_excess(wall_seconds(context), HR_USAGE_SKEW_S);
    }
    if (found == 0 && hr_algorithm_has_calendar(version->rule.algorithm)) { /* a failover may be open (merge.h) */
        const struct hr_quota *quota = &cell->state.quota;
        counter.record->inherited = (int64_t)quota->used - quota->recent;
    }
    if (found == 0 && counter.level > 0) {
        if (counter.kind != HR_USAGE_SLOTS) {
            add_spent(&counter, counter.level);
        }
        hr_usage_mark(pool, index, true);
    }
    return counter;
}

struct hr_usage_totals hr_usage_sum(const struct hr_usage_counter *counter)
{
    struct hr_usage_totals sum = {0};
    for (uint32_t region = 0; region <= hr_usage_orphans(counter->pool); region++) {
        struct hr_usage_totals totals = hr_usage_totals(counter->record, region);
        sum.spent += totals.spent;
        sum.refunded += totals.refunded;
    }
    return sum;
}

uint64_t hr_usage_net(const struct hr_usage_counter *counter)
{
    const struct hr_usage_totals sum = hr_usage_sum(counter);
    return hr_usage_excess(sum.spent, sum.refunded);
}

uint64_t hr_usage_book(struct hr_usage_counter *counter, uint64_t units)
{
    uint64_t booked = hr_state_book(&counter->cell->state, &counter->version->rule, units, counter->context);
    counter->level += booked;
    return booked;
}

void hr_usage_unbook(struct hr_usage_counter *counter, uint64_t units)
{
    if (units > 0) {
        hr_state_give_back(&counter->cell->state, &counter->version->rule, hr_min(units, HR_COST_MAX),
                           counter->context);
        counter->level = hr_usage_excess(counter->level, units);
    }
}

static bool has_totals(const struct hr_cell *cell, const struct hr_version *version, const struct hr_context *context)
{
    return version->is_loose && hr_usage_is_kept(context->usage, hr_usage_has_record(cell)) &&
           !hr_algorithm_has_leases(version->rule.algorithm);
}

uint64_t hr_usage_new_generation(const struct hr_usage_counter *counter)
{
    uint64_t random = hr_plain_hash(&counter->context->now.steady, sizeof(hr_ns), counter->record->id.lo);
    return (uint64_t)wall_seconds(counter->context) << HR_USAGE_RANDOM_BITS | random >> (64 - HR_USAGE_RANDOM_BITS);
}

/* A generation tells the first units of a period from those that this region may have spent and forgotten. It is
 * later than those of the orphans, whatever the clocks say. */
static void begin_generation(const struct hr_usage_counter *counter)
{
    uint32_t self = counter->pool->regions.self;
    if (counter->kind == HR_USAGE_PERIODIC && hr_usage_totals_are_empty(hr_usage_totals(counter->record, self)) &&
        !hr_defect(GENERATION_NONE)) {
        const uint64_t orphaned = hr_usage_totals(counter->record, hr_usage_orphans(counter->pool)).generation;
        const uint64_t generation =
            hr_max(hr_usage_new_generation(counter), hr_min(orphaned + 1, HR_USAGE_PERIOD_GENERATION_MAX));
        hr_usage_set_totals(counter->record, self, (struct hr_usage_totals){.generation = generation});
    }
}

static void note_spent(struct hr_cell *cell, const struct hr_version *version, uint64_t cost, bool is_new,
                       const struct hr_context *context)
{
    if (!has_totals(cell, version, context)) {
        return;
    }
    struct hr_usage_counter counter = hr_usage_open(cell, version, context);
    if (is_new) {
        begin_generation(&counter);
    }
    counter.record->on_partition = version->on_partition & 3U;
    counter.level += cost;
    add_spent(&counter, cost);
    hr_usage_presume(&counter, cost);
    hr_usage_mark(counter.pool, counter.index, hr_usage_is_significant(&counter));
}

HR_APART HR_FLAT void hr_usage_note_take(struct hr_cell *cell, const struct hr_version *version, uint64_t cost,
                                         const struct hr_context *context)
{
    note_spent(cell, version, cost, true, context);
}

void hr_usage_note_earlier(struct hr_cell *cell, const struct hr_version *version, uint64_t units,
                           const struct hr_context *context)
{
    note_spent(cell, version, units, false, context);
}

void hr_usage_report_refund(const struct hr_usage_counter *counter, uint8_t regions, uint64_t units)
{
    struct hr_usage *record = counter->record;
    hr_usage_report_change(counter, regions, units);
    if (record->awaited == 0) { /* else it is the time of the pending refund, which answers are compared with */
        record->refunded_at_ms = hr_usage_ms(counter->context->now.steady);
    }
}

bool hr_usage_is_refunding(const struct hr_usage *record, const struct hr_version *version,
                           const struct hr_context *context)
{
    if (record->refunded_at_ms == 0 || hr_defect(REFUND_DROPPED)) {
        return false;
    }
    uint64_t age_ms = hr_usage_ms(context->now.steady) - record->refunded_at_ms;
    uint64_t waits_ms =
        (record->unsent | record->awaited) == 0 ? 0 : 2 * hr_rule_window_ms(&version->rule, context->now.wall);
    return age_ms < hr_min(waits_ms + 2 * HR_USAGE_ACK_NS_MAX / HR_NS_PER_MS, INT32_MAX);
}

/* Units that have not been reported yet need no report of their refund. They are subtracted from the total instead,
 * except in a quota: its standby may have that total, and merges by maximum. */
static void add_refunded(struct hr_usage_counter *counter, struct hr_usage_refund refund)
{
    const uint64_t units = refund.units;
    struct hr_usage *record = counter->record;
    begin_generation(counter);
    struct hr_usage_totals totals = own_totals(counter, units);
    uint32_t cancelled = (uint32_t)hr_min(units, record->unreported);
    hr_assert(cancelled <= totals.spent);
    record->unreported -= cancelled;
    uint64_t subtracted = hr_algorithm_has_calendar(counter->version->rule.algorithm) ? 0 : cancelled;
    totals.spent -= subtracted;
    totals.refunded = hr_min(totals.refunded + units - subtracted, HR_COST_MAX);
    hr_usage_set_totals(record, counter->pool->regions.self, totals);
    hr_usage_unpresume(counter, refund);
    if (units > cancelled) {
        hr_usage_report_refund(counter, hr_usage_other_regions(counter->pool), units - cancelled);
    }
}

void hr_usage_note_refund(struct hr_cell *cell, const struct hr_version *version, uint64_t cost,
                          const struct hr_context *context)
{
    if (has_totals(cell, version, context)) {
        struct hr_usage_counter counter = hr_usage_open(cell, version, context);
        add_refunded(&counter, (struct hr_usage_refund){hr_min(cost, hr_usage_known(&counter)), counter.level});
        counter.record->presumed = hr_min(counter.record->presumed, hr_usage_excess(counter.level, cost));
    }
}

void hr_usage_note_previous_refund(struct hr_cell *cell, const struct hr_version *version, uint64_t units,
                                   const struct hr_context *context)
{
    if (units > 0 && has_totals(cell, version, context)) {
        struct hr_usage_counter counter = hr_usage_open(cell, version, context);
        struct hr_usage_totals totals = own_totals(&counter, units);
        totals.refunded += units;
        hr_usage_set_totals(counter.record, counter.pool->regions.self, totals);
        hr_usage_report_refund(&counter, hr_usage_other_regions(counter.pool), units);
    }
}

void hr_usage_note_undo(struct hr_cell *cell, const struct hr_version *version, uint64_t cost,
                        const struct hr_context *context)
{
    if ((has_totals(cell, version, context) || version->is_dormant) && (cell->flags & HR_CELL_USAGE) != 0) {
        struct hr_usage_counter counter = hr_usage_open(cell, version, context);
        if (counter.kind == HR_USAGE_PERIODIC && counter.level == 0) { /* a refund may have taken some of the units */
            cost = hr_min(cost, hr_usage_net(&counter));
        }
        add_refunded(&counter, (struct hr_usage_refund){cost, counter.level + cost});
    }
}

void hr_usage_enter_epoch(struct hr_usage_counter *counter, struct hr_usage_epoch epoch)
{
    struct hr_usage *record = counter->record;
    record->epoch = epoch;
    record->pending = record->awaited = 0;
    record->presumed = record->unreported = record->own = 0;
    record->has_estimate = false;
    memset(record->totals, 0, hr_usage_totals_bytes(counter->pool));
    record->inherited = 0;
    counter->level = 0;
}

void hr_usage_note_reset(struct hr_cell *cell, const struct hr_version *version, const struct hr_context *context)
{
    hr_assert(hr_usage_is_kept(context->usage, hr_usage_has_record(cell)));
    hr_assert(!hr_algorithm_has_leases(version->rule.algorithm));
    hr_state_advance(&cell->state, &version->rule, context);
    struct hr_usage_counter counter = hr_usage_open(cell, version, context);
    uint32_t now = wall_seconds(context), last = counter.record->epoch.since;
    uint32_t since = now > last ? now : (uint32_t)hr_min((uint64_t)last + 1, UINT32_MAX);
    if (hr_defect(RESET_ONCE) && counter.record->epoch.is_reset) {
        return;
    }
    hr_usage_enter_epoch(&counter, (struct hr_usage_epoch){since, true});
    hr_usage_report_change(&counter, hr_usage_other_regions(counter.pool), HR_USAGE_UNITS_URGENT);
}

bool hr_usage_has_refunds(const struct hr_usage_pool *pool, const struct hr_usage *record)
{
    uint64_t refunded = 0;
    for (uint32_t region = 0; region <= hr_usage_orphans(pool); region++) {
        refunded |= hr_usage_totals(record, region).refunded;
    }
    return refunded != 0;
}

/* --- changes of scope --- */

static uint64_t own_net(const struct hr_usage_pool *pool, const struct hr_usage *record)
{
    const struct hr_usage_totals own = hr_usage_totals(record, pool->regions.self);
    return hr_usage_excess(own.spent, own.refunded);
}

uint64_t hr_usage_foreign(const struct hr_usage_pool *pool, const struct hr_usage *record)
{
    uint64_t spent = 0, refunded = 0;
    for (uint32_t region = 0; region <= hr_usage_orphans(pool); region++) {
        spent += hr_usage_totals(record, region).spent;
        refunded += hr_usage_totals(record, region).refunded;
    }
    return hr_min(hr_usage_excess(spent, refunded + own_net(pool, record)) + record->presumed, HR_COST_MAX);
}

/* False if some usage belongs to no region, or one region has refunded what another has spent. */
static bool is_divisible(const struct hr_usage_pool *pool, const struct hr_usage *record)
{
    bool is = record->pending == 0 && hr_usage_totals_are_empty(hr_usage_totals(record, hr_usage_orphans(pool)));
    for (uint32_t region = 0; region < pool->regions.count; region++) {
        is &= hr_usage_totals(record, region).refunded <= hr_usage_totals(record, region).spent;
    }
    return is;
}

/* The count in the state's own period, which may be over and still wait to be closed (memory/previous.h). */
static uint64_t *count_of(const struct hr_usage_counter *counter)
{
    union hr_state *state = &counter->cell->state;
    return hr_algorithm_has_calendar(counter->version->rule.algorithm) ? &state->quota.used : &state->fixed_window.used;
}

static void set_count(const struct hr_usage_counter *counter, uint64_t units)
{
    units = hr_min(units, HR_COST_MAX);
    if (hr_algorithm_has_calendar(counter->version->rule.algorithm)) {
        counter->cell->state.quota.recent += (int64_t)units - (int64_t)*count_of(counter);
    }
    *count_of(counter) = units;
}

/* A count that differs from its record has been regional already, on a node that does not know is_apart. */
static bool set_apart(const struct hr_usage_counter *counter)
{
    struct hr_usage *record = counter->record;
    const uint64_t count = *count_of(counter);
    const bool is_current = record->period == hr_usage_period_of(&counter->cell->state, &counter->version->rule);
    if (is_current && count > 0 && hr_usage_totals_are_empty(hr_usage_sum(counter))) {
        return true; /* a late charge's receipt, whose units are never reported */
    }
    enter_period(counter);
    const uint64_t foreign = hr_usage_foreign(counter->pool, record);
    const bool is_exact = is_divisible(counter->pool, record) && count == own_net(counter->pool, record) + foreign &&
                          !counter->pool->may_lose_apart;
    set_count(counter, hr_usage_excess(count, foreign));
    record->presumed = 0;
    record->has_estimate = false;
    record->is_apart = true;
    return is_current ? is_exact : count == 0;
}

static void rejoin(const struct hr_usage_counter *counter)
{
    struct hr_usage *record = counter->record;
    enter_period(counter);
    const uint64_t count = *count_of(counter), known = own_net(counter->pool, record);
    struct hr_usage_totals totals = hr_usage_totals(record, counter->pool->regions.self);
    totals.spent = hr_min(totals.spent + hr_usage_excess(count, known), HR_COST_MAX);
    totals.refunded = hr_min(totals.refunded + hr_usage_excess(known, count), HR_COST_MAX);
    hr_usage_set_totals(record, counter->pool->regions.self, totals);
    set_count(counter, hr_usage_net(counter));
    record->is_apart = false;
    record->unsent = record->resync = hr_usage_other_regions(counter->pool);
    record->failures = 0;
    hr_usage_mark(counter->pool, counter->index, true);
}

bool hr_usage_follow_scope(struct hr_cell *cell, const struct hr_version *version, const struct hr_context *context)
{
    hr_assert((cell->flags & HR_CELL_USAGE) != 0);
    const bool is_lone = context->usage->regions.count == 1;
    if (is_lone && version->strict_number != 0 && !version->is_loose && !version->is_dormant) {
        hr_usage_forget(context->usage, cell); /* the cell now counts for the strict cap (strict/lone.h) */
        return true;
    }
    const bool is_regional = (version->shape & HR_SHAPE_REGIONAL) != 0;
    if (version->is_dormant || hr_usage_kind_of(version->rule.algorithm) != HR_USAGE_PERIODIC ||
        is_regional == hr_usage_is_apart(context->usage, cell)) {
        return true;
    }
    if (is_lone && is_regional) { /* no other region would keep its own part */
        hr_usage_forget(context->usage, cell);
        return true;
    }
    const uint32_t index = hr_usage_find(context->usage, cell->id);
    const struct hr_usage_counter counter = {.pool = context->usage,
                                             .record = hr_usage_at(context->usage, index),
                                             .index = index,
                                             .kind = HR_USAGE_PERIODIC,
                                             .cell = cell,
                                             .version = version,
                                             .context = context};
    if (is_regional) {
        return set_apart(&counter);
    }
    rejoin(&counter);
    return true;
}

bool hr_usage_is_apart(const struct hr_usage_pool *pool, const struct hr_cell *cell)
{
    return (cell->flags & HR_CELL_USAGE) != 0 && hr_usage_at(pool, hr_usage_find(pool, cell->id))->is_apart;
}

bool hr_usage_has_expired(const struct hr_usage_pool *pool, const struct hr_cell *cell, const struct hr_rule *rule)
{
    return hr_usage_is_apart(pool, cell) &&
           hr_usage_at(pool, hr_usage_find(pool, cell->id))->period != hr_usage_period_of(&cell->state, rule);
}

/* --- keeping and dropping --- */

/* A reset ends with its period. That of a lifetime ends after a while, once every region has it. */
static bool keeps_reset(const struct hr_usage *record, const struct hr_rule *rule, const struct hr_context *context)
{
    return record->epoch.is_reset &&
           (rule->unit != HR_LIFETIME || record->unsent != 0 || context->usage->side.silent != 0 ||
            wall_seconds(context) < (uint64_t)record->epoch.since + HR_USAGE_RESET_KEPT_S);
}

bool hr_usage_is_needed(const struct hr_cell *cell, const struct hr_version *version, const struct hr_context *context)
{
    const struct hr_usage_pool *pool = context->usage;
    if ((cell->flags & HR_CELL_USAGE) == 0 || !hr_usage_is_kept(pool, true)) {
        return false;
    }
    uint32_t index = hr_usage_find(pool, cell->id);
    hr_assert(index != 0);
    const struct hr_usage *record = hr_usage_at(pool, index);
    const struct hr_rule *rule = &version->rule;
    enum hr_usage_kind kind = hr_usage_kind_of(rule->algorithm);
    if (hr_usage_keeps_parts(pool, index, rule, context->now.steady)) {
        return true;
    }
    if (hr_usage_is_refunding(record, version, context)) {
        return true;
    }
    if (kind == HR_USAGE_PERIODIC) { /* other regions would ignore totals that started again within the period */
        union hr_state state = cell->state;
        hr_state_advance(&state, rule, context);
        return record->period == hr_usage_period_of(&state, rule) &&
               (keeps_reset(record, rule, context) || record->is_apart || hr_usage_has_refunds(pool, record));
    }
    if (has_recent_reset(record, context) || (record->epoch.is_reset && record->unsent != 0)) {
        return true;
    }
    /* The report of a release may have to be sent again, until the slots have expired in the other region. */
    hr_ns kept_ns = 2 * HR_USAGE_ACK_NS_MAX + (record->unsent != 0 ? (hr_ns)rule->ttl_ns : 0);
    return hr_usage_is_due(pool, index) ||
           (kind == HR_USAGE_SLOTS && record->reported_at > context->now.steady - kept_ns);
}

void hr_usage_forget(struct hr_usage_pool *pool, struct hr_cell *cell)
{
    if (pool->used > 0) {
        hr_usage_erase(pool, cell->id);
        cell->flags &= (uint16_t)~HR_CELL_USAGE;
    }
}
