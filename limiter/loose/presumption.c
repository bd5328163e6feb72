/* What the regions across a network partition are presumed to spend (usage.h, docs/internals/caps.md). */
#include "base/defect.h"
#include "base/minmax.h"
#include "limiter/loose/usage.h"

/* A silence is noticed within this time, so a period that ended no longer ago may be the last with reports. */
#define NOTICED_NS (6 * HR_NS_PER_S)

/* Under `observed`, a bucket presumes nothing up to this part of its capacity. */
#define UNPRESUMED_PERCENT 85

static uint64_t scale(uint64_t units, uint64_t part, uint64_t whole)
{
    return whole == 0 ? 0 : hr_u128_saturate(hr_u128_div(hr_u128_mul(units, part), whole), UINT64_MAX);
}

static bool has(uint32_t regions, uint32_t region)
{
    return (regions >> region & 1) != 0;
}

static struct hr_usage_estimate *estimate_of(const struct hr_usage_counter *counter)
{
    return hr_usage_open_estimate(counter->pool, counter->index);
}

/* Lowers the record's presumed units to `left`, and their basis in proportion. The state does not change. */
static void shrink(const struct hr_usage_counter *counter, uint64_t left)
{
    for (uint32_t region = 0; counter->record->has_estimate && region < counter->pool->regions.count; region++) {
        uint64_t *basis = &estimate_of(counter)->regions[region].basis;
        *basis = scale(*basis, left, counter->record->presumed);
    }
    counter->record->presumed = left;
}

/* --- on_partition: observed --- */

/* Divides the part of the usage that belongs to `regions` among them, by their totals. False, and nothing changes, if
 * those of `wanted` have none and no part has been assigned yet. */
static bool divide_parts(const struct hr_usage_counter *counter, uint8_t regions, uint8_t wanted)
{
    uint64_t units[HR_USAGE_REGIONS_MAX] = {0}, sum = 0, of_wanted = 0, rest = HR_USAGE_PARTS;
    uint8_t observed = hr_usage_observed_regions(counter->pool, counter->index);
    for (uint32_t region = 0; region < counter->pool->regions.count; region++) {
        struct hr_usage_totals totals = hr_usage_totals(counter->record, region);
        units[region] = has(regions, region) ? hr_usage_excess(totals.spent, totals.refunded) : 0;
        sum += units[region];
        of_wanted += has(wanted, region) ? units[region] : 0;
        if (has(observed, region)) {
            rest = hr_usage_excess(rest, estimate_of(counter)->regions[region].part);
        }
    }
    if (of_wanted == 0 && observed == 0) {
        return false;
    }
    for (uint32_t region = 0; region < counter->pool->regions.count; region++) {
        if (has(wanted, region)) {
            estimate_of(counter)->regions[region].part = (uint32_t)scale(rest, units[region], sum);
        }
    }
    return true;
}

static bool has_recent_parts(const struct hr_usage_counter *counter)
{
    return counter->kind == HR_USAGE_PERIODIC && counter->record->has_estimate &&
           counter->context->now.steady < estimate_of(counter)->until;
}

/* When a period is closed (memory/previous.h), its record takes along the parts that the next period goes on with. */
static void inherit_parts(const struct hr_usage_counter *counter)
{
    const struct hr_usage_pool *pool = counter->pool;
    uint32_t closed = hr_usage_find(pool, hr_previous_id(counter->record->id));
    uint8_t observed = closed == 0 ? 0 : hr_usage_observed_regions(pool, closed) & pool->side.silent;
    for (uint32_t region = 0; region < pool->regions.count; region++) {
        if (has(observed, region)) {
            estimate_of(counter)->regions[region].part = hr_usage_estimate_at(pool, closed)->regions[region].part;
            estimate_of(counter)->observed = observed;
        }
    }
}

void hr_usage_observe(const struct hr_usage_counter *counter)
{
    if (counter->version->keeps_previous && !counter->record->has_estimate) {
        inherit_parts(counter);
    }
    const struct hr_usage_side *side = &counter->pool->side;
    uint8_t observed = hr_usage_observed_regions(counter->pool, counter->index), unseen = side->silent & ~observed;
    if (unseen == 0 || counter->record->on_partition != HR_PARTITION_OBSERVED) {
        return;
    }
    if ((observed == 0 && has_recent_parts(counter)) || divide_parts(counter, side->regions | unseen, unseen)) {
        estimate_of(counter)->observed |= unseen;
        counter->pool->has_presumed = true;
    }
}

/* The parts of a recent period stay while the reports of one of its regions are missing. */
void hr_usage_end_period(const struct hr_usage_counter *counter)
{
    bool keeps = counter->record->on_partition != HR_PARTITION_OBSERVED || counter->pool->side.silent != 0 ||
                 hr_usage_observed_regions(counter->pool, counter->index) != 0;
    for (uint32_t region = 0; has_recent_parts(counter) && region < counter->pool->regions.count; region++) {
        keeps |= estimate_of(counter)->regions[region].part > 0 && hr_usage_totals(counter->record, region).spent == 0;
    }
    if (!keeps && divide_parts(counter, UINT8_MAX, hr_usage_other_regions(counter->pool))) {
        estimate_of(counter)->until = counter->context->now.steady + NOTICED_NS;
    }
    shrink(counter, 0);
}

bool hr_usage_keeps_parts(const struct hr_usage_pool *pool, uint32_t index, const struct hr_rule *rule, hr_ns now)
{
    const struct hr_usage *record = hr_usage_at(pool, index);
    const struct hr_usage_estimate *estimate = hr_usage_estimate_at(pool, index);
    if (record->on_partition != HR_PARTITION_OBSERVED) {
        return false;
    }
    if (record->has_estimate && (estimate->observed != 0 || now < estimate->until)) {
        return true;
    }
    bool is_shared = false;
    for (uint32_t region = 0; region < pool->regions.count; region++) {
        is_shared |= region != pool->regions.self && hr_usage_totals(record, region).spent > 0;
    }
    return is_shared && rule->algorithm == HR_FIXED_WINDOW &&
           record->period >= (now - NOTICED_NS) / (hr_ns)rule->period_ns;
}

/* For each `own` units of this side, the silent regions are presumed to spend `silent`. */
struct ratio {
    uint64_t silent, own;
};

static struct ratio ratio_of(const struct hr_usage_counter *counter)
{
    const struct hr_usage_side *side = &counter->pool->side;
    const struct ratio by_weight = {side->silent_weight, side->weight};
    if (counter->record->on_partition == HR_PARTITION_SHARE ||
        (hr_defect(OBSERVED_SHARES) && counter->record->on_partition == HR_PARTITION_OBSERVED)) {
        return by_weight;
    }
    uint8_t observed = hr_usage_observed_regions(counter->pool, counter->index) & side->silent;
    if (counter->record->on_partition == HR_PARTITION_WHOLE || observed == 0 || hr_defect(OBSERVED_WHOLE)) {
        return (struct ratio){0, 1};
    }
    uint64_t silent = 0;
    for (uint32_t region = 0; region < counter->pool->regions.count; region++) {
        silent += has(observed, region) ? estimate_of(counter)->regions[region].part : 0;
    }
    const struct ratio by_usage = {silent, hr_usage_excess(HR_USAGE_PARTS, silent)};
    bool is_less = hr_u128_le(hr_u128_mul(by_usage.silent, by_weight.own), hr_u128_mul(by_weight.silent, by_usage.own));
    return is_less ? by_usage : by_weight;
}

/* Earlier usage cannot foresee that a customer moves to this side. One who keeps to the rate stays at a low level.
 * `level` includes presumed units. */
static bool is_exempt(const struct hr_usage_counter *counter, uint64_t level)
{
    const struct hr_rule *rule = &counter->version->rule;
    return counter->record->on_partition == HR_PARTITION_OBSERVED && hr_algorithm_is_bucket(rule->algorithm) &&
           level <= scale(rule->capacity, UNPRESUMED_PERCENT, 100) && !hr_defect(OBSERVED_EARLY);
}

/* --- booking --- */

/* The difference of two rounded products, so that fractions add up over many requests. */
uint64_t hr_usage_presumption(const struct hr_usage_counter *counter, uint64_t from, uint64_t units)
{
    const struct ratio ratio = ratio_of(counter);
    if (ratio.silent == 0 || units == 0) {
        return 0;
    }
    if (ratio.own == 0) {
        return counter->version->rule.capacity;
    }
    struct hr_u128 before = hr_u128_div(hr_u128_mul(from, ratio.silent), ratio.own);
    struct hr_u128 after = hr_u128_div(hr_u128_mul(from + units, ratio.silent), ratio.own);
    return hr_u128_saturate(hr_u128_sub_floor(after, before), HR_COST_MAX);
}

static void book_presumed(struct hr_usage_counter *counter, uint64_t units)
{
    bool is_log = hr_usage_is_log(counter->version->rule.algorithm);
    if (is_log && counter->record->presumed == 0) {
        counter->record->presumed_at = counter->context->now.steady;
        estimate_of(counter)->backdated = 0;
    }
    hr_usage_enter_window(counter);
    uint64_t level_max = is_log ? HR_LOG_LIMIT_MAX : HR_COST_MAX;
    counter->record->presumed += hr_usage_book(counter, hr_min(units, hr_usage_excess(level_max, counter->level)));
}

static void add_basis(const struct hr_usage_counter *counter, uint32_t regions, uint64_t units)
{
    struct hr_usage_estimate *estimate = estimate_of(counter);
    for (uint32_t region = 0; region < counter->pool->regions.count; region++) {
        uint64_t *basis = &estimate->regions[region].basis;
        *basis = hr_min(*basis + (has(regions, region) ? units * HR_USAGE_BASIS_UNIT : 0), HR_USAGE_BASIS_MAX);
    }
    counter->pool->has_presumed = true;
}

void hr_usage_presume(struct hr_usage_counter *counter, uint64_t units)
{
    if (counter->pool->side.silent_weight > 0 && ratio_of(counter).silent > 0 && !is_exempt(counter, counter->level)) {
        add_basis(counter, counter->pool->side.silent, units);
        book_presumed(counter, hr_usage_presumption(counter, hr_usage_excess(hr_usage_net(counter), units), units));
    }
}

void hr_usage_note_backdated(const struct hr_cell *cell, const struct hr_context *context)
{
    struct hr_usage_pool *pool = context->usage;
    uint32_t index = (cell->flags & HR_CELL_USAGE) != 0 ? hr_usage_find(pool, cell->id) : 0;
    if (index != 0 && hr_usage_at(pool, index)->presumed > 0) {
        struct hr_usage_estimate *estimate = hr_usage_open_estimate(pool, index);
        estimate->backdated += estimate->backdated < UINT32_MAX;
    }
}

uint64_t hr_usage_replace_presumed(const struct hr_usage_counter *counter, uint32_t region, uint64_t units)
{
    if (counter->record->has_estimate) {
        add_basis(counter, counter->pool->side.silent & ~(1U << region), units);
    }
    uint64_t replaced = hr_min(units, counter->record->presumed);
    counter->record->presumed -= replaced;
    return replaced;
}

/* --- giving back --- */

void hr_usage_unpresume(struct hr_usage_counter *counter, struct hr_usage_refund refund)
{
    if (is_exempt(counter, refund.level)) {
        return;
    }
    uint64_t units =
        hr_min(hr_usage_presumption(counter, hr_usage_net(counter), refund.units), counter->record->presumed);
    if (units > 0) {
        shrink(counter, counter->record->presumed - units);
        hr_usage_unbook(counter, units);
    }
}

/* A bucket drains known usage first, presumed usage last. Once presumed units of a window or log begin to expire, they
 * cannot be told from real ones in the state, and are left to expire. */
void hr_usage_decay_presumed(const struct hr_usage_counter *counter)
{
    struct hr_usage *record = counter->record;
    const struct hr_rule *rule = &counter->version->rule;
    hr_ns period_ns = (hr_ns)rule->period_ns, now = counter->context->now.steady;
    bool is_window = hr_algorithm_weighs_previous(rule->algorithm);
    bool is_expiring = is_window ? record->period != counter->cell->state.sliding_window.index
                                 : hr_usage_is_log(rule->algorithm) && record->presumed_at <= now - period_ns;
    if (is_expiring && record->presumed > 0) {
        bool is_previous = is_window && record->period == now / period_ns - 1;
        hr_ns since = is_previous ? record->period * period_ns : is_window ? 0 : record->presumed_at;
        estimate_of(counter)->expiring = record->presumed;
        estimate_of(counter)->until = since + 2 * period_ns;
    }
    if (is_expiring || counter->level == 0) {
        shrink(counter, 0);
    } else if (record->presumed > counter->level) {
        shrink(counter, counter->level);
    }
    if (record->has_estimate && estimate_of(counter)->expiring > 0 &&
        estimate_of(counter)->until == 0) { /* it was restored */
        estimate_of(counter)->until = is_window ? (now / period_ns + 1) * period_ns : now + period_ns;
    }
}

uint64_t hr_usage_presumed(const struct hr_usage_counter *counter)
{
    const struct hr_rule *rule = &counter->version->rule;
    if (!counter->record->has_estimate || counter->context->now.steady >= estimate_of(counter)->until) {
        return counter->record->presumed;
    }
    uint64_t expiring = estimate_of(counter)->expiring;
    uint64_t left_ns = (uint64_t)(estimate_of(counter)->until - counter->context->now.steady);
    if (expiring > 0 && hr_algorithm_weighs_previous(rule->algorithm)) {
        expiring -= scale(expiring, hr_usage_excess(rule->period_ns, left_ns), rule->period_ns);
    }
    return counter->record->presumed + expiring;
}

/* In a log, presumed units share their entries with the real ones that caused them. The oldest are taken, so that
 * no real unit expires early. Thinning leaves a unit in each entry, also in one whose real units were backdated. Those
 * units are taken from the oldest end of the log instead, and so is whatever else thinning could not take. */
static void unbook_from_log(struct hr_usage_counter *counter)
{
    const struct hr_usage *record = counter->record;
    struct hr_sliding_log *log = &counter->cell->state.sliding_log;
    uint64_t backdated = record->has_estimate ? estimate_of(counter)->backdated : 0;
    uint64_t kept = hr_usage_excess(log->used, record->presumed);
    (void)hr_sliding_log_thin(log, counter->context->logs, record->presumed_at,
                              hr_usage_excess(record->presumed, backdated));
    hr_sliding_log_keep_newest(log, counter->context->logs, (uint32_t)kept);
    counter->level = hr_usage_excess(counter->level, record->presumed);
    if (backdated > 0) {
        estimate_of(counter)->backdated = 0;
    }
}

static void unbook_presumed(struct hr_usage_counter *counter)
{
    struct hr_usage *record = counter->record;
    if (hr_usage_is_log(counter->version->rule.algorithm)) {
        unbook_from_log(counter);
    } else {
        hr_usage_unbook(counter, record->presumed);
    }
    record->presumed = 0;
}

/* Presumes again, for the regions that are still silent. The basis may include reported units that have drained, so
 * the presumption grows only as far as known usage warrants. Like real usage after a partition, it causes no debt. */
static void presume_anew(struct hr_usage_counter *counter, uint64_t basis)
{
    uint64_t before = counter->record->presumed;
    const bool may_grow = !is_exempt(counter, counter->level);
    unbook_presumed(counter);
    uint64_t units = hr_usage_presumption(counter, 0, (basis + HR_USAGE_BASIS_UNIT / 2) / HR_USAGE_BASIS_UNIT);
    units = hr_min(units, may_grow ? hr_max(before, hr_usage_presumption(counter, 0, counter->level)) : before);
    units = hr_min(units, hr_usage_excess(counter->version->rule.capacity, counter->level));
    if (units > 0 && !hr_usage_is_log(counter->version->rule.algorithm)) {
        book_presumed(counter, units);
    } else if (units > 0 && counter->level > 0) { /* unbook_presumed could not remove an entry of their own */
        counter->record->presumed_at =
            hr_sliding_log_add_to_newest(&counter->cell->state.sliding_log, counter->context->logs, units);
        counter->record->presumed = units;
        counter->level += units;
    }
}

bool hr_usage_end_presumption(struct hr_usage_counter *counter)
{
    uint8_t silent = counter->pool->side.silent;
    uint64_t basis = 0;
    bool has_returned = silent == 0 && counter->record->presumed > 0;
    bool was_observed = (hr_usage_observed_regions(counter->pool, counter->index) & ~silent) != 0;
    for (uint32_t region = 0; counter->record->has_estimate && region < counter->pool->regions.count; region++) {
        struct hr_usage_estimate *estimate = estimate_of(counter);
        if (!has(silent, region)) {
            has_returned |= estimate->regions[region].basis > 0 && !hr_defect(RETURN_UNSETTLED);
            estimate->regions[region].basis = 0;
        }
        basis = hr_max(basis, estimate->regions[region].basis);
        estimate->observed &= silent;
    }
    if (has_returned) {
        presume_anew(counter, basis);
    }
    return has_returned || was_observed;
}
