#include "chaos/check/spending.h"

#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/minmax.h"
#include "chaos/check/periods.h"

void hr_spending_clear(struct hr_spending *spending)
{
    free(spending->entries);
    *spending = (struct hr_spending){0};
}

/* --- buckets --- */

static struct hr_u128 drained(const struct hr_rule *rule, hr_ns span)
{
    return hr_u128_mul((uint64_t)span, rule->rate);
}

uint64_t hr_rule_refill(const struct hr_rule *rule, int64_t ms)
{
    const struct hr_u128 scaled = hr_u128_mul((uint64_t)hr_max(ms, INT64_C(0)) * HR_NS_PER_MS, rule->rate);
    return hr_algorithm_is_bucket(rule->algorithm) ? hr_u128_saturate(hr_u128_div(scaled, rule->period_ns), HR_COST_MAX)
                                                   : 0;
}

static struct hr_u128 debt_at(const struct hr_spending *spending, const struct hr_rule *rule, hr_ns at)
{
    return at >= spending->at ? hr_u128_sub_floor(spending->debt, drained(rule, at - spending->at))
                              : hr_u128_add(spending->debt, drained(rule, spending->at - at));
}

static void drain(struct hr_spending *spending, const struct hr_rule *rule, hr_ns at)
{
    if (at > spending->at) {
        spending->debt = debt_at(spending, rule, at);
        spending->at = at;
    }
    if (spending->debt.hi == 0 && spending->debt.lo == 0) {
        spending->busy_since = spending->at;
    }
}

/* A bucket drains at the same rate whatever it owes, so a late entry loses only the time in which nothing was owed. */
static void add_debt(struct hr_spending *spending, const struct hr_rule *rule, hr_ns at, uint64_t units)
{
    drain(spending, rule, at);
    const struct hr_u128 lost = drained(rule, hr_max(spending->busy_since - at, (hr_ns)0));
    spending->debt = hr_u128_add(spending->debt, hr_u128_sub_floor(hr_u128_mul(units, rule->period_ns), lost));
}

void hr_spending_owe_at_least(struct hr_spending *spending, const struct hr_rule *rule, hr_ns at, uint64_t units)
{
    const struct hr_u128 debt = hr_u128_mul(units, rule->period_ns);
    hr_assert(hr_algorithm_is_bucket(rule->algorithm));
    drain(spending, rule, at);
    if (hr_u128_le(spending->debt, debt)) {
        spending->debt = debt;
    }
}

void hr_spending_owe_at_most(struct hr_spending *spending, const struct hr_rule *rule, hr_ns at, uint64_t units)
{
    const struct hr_u128 debt = hr_u128_mul(units, rule->period_ns);
    hr_assert(hr_algorithm_is_bucket(rule->algorithm));
    drain(spending, rule, at);
    if (hr_u128_le(debt, spending->debt)) {
        spending->debt = debt;
    }
}

/* --- lists --- */

hr_ns hr_spending_end(const struct hr_rule *rule, hr_ns at)
{
    const hr_ns period_ns = (hr_ns)rule->period_ns;
    hr_assert(!hr_algorithm_is_bucket(rule->algorithm));
    switch ((int)rule->algorithm) {
    case HR_QUOTA:
        return hr_model_period_at(rule, at / HR_NS_PER_S).end_s * HR_NS_PER_S;
    case HR_CONCURRENCY:
        return at + (hr_ns)rule->ttl_ns;
    case HR_SLIDING_LOG:
        return at + period_ns;
    default:
        return hr_model_is_first_use(rule) ? at + period_ns : (at / period_ns + 1) * period_ns;
    }
}

static hr_ns fade_ns(const struct hr_rule *rule)
{
    return rule->algorithm == HR_SLIDING_WINDOW ? (hr_ns)rule->period_ns : 0;
}

/* The index of the first entry that ends after that time. */
static uint32_t first_after(const struct hr_spending *spending, hr_ns at)
{
    uint32_t low = 0, high = spending->count;
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        if (spending->entries[middle].end <= at) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

static bool insert(struct hr_spending *spending, struct hr_spending_entry entry)
{
    uint32_t at = first_after(spending, entry.end);
    if (at > 0 && spending->entries[at - 1].end == entry.end &&
        hr_id128_equal(spending->entries[at - 1].lease, entry.lease)) {
        spending->entries[at - 1].units += entry.units;
        spending->units += entry.units;
        return true;
    }
    if (spending->count == spending->room) {
        uint32_t room = hr_max(2 * spending->room, 4U);
        struct hr_spending_entry *entries = reallocarray(spending->entries, room, sizeof(*entries));
        if (entries == NULL) {
            return false;
        }
        spending->entries = entries;
        spending->room = room;
    }
    memmove(&spending->entries[at + 1], &spending->entries[at], (spending->count++ - at) * sizeof(entry));
    spending->entries[at] = entry;
    spending->units += entry.units;
    return true;
}

static uint64_t remove_entries(struct hr_spending *spending, uint32_t from, uint32_t to)
{
    uint64_t units = 0;
    for (uint32_t i = from; i < to; i++) {
        units += spending->entries[i].units;
    }
    if (to > from) {
        memmove(&spending->entries[from], &spending->entries[to], (spending->count - to) * sizeof(*spending->entries));
    }
    spending->count -= to - from;
    spending->units -= units;
    return units;
}

uint64_t hr_spending_release(struct hr_spending *spending, struct hr_id128 lease)
{
    for (uint32_t i = 0; i < spending->count; i++) {
        if (hr_id128_equal(spending->entries[i].lease, lease)) {
            return remove_entries(spending, i, i + 1);
        }
    }
    return 0;
}

void hr_spending_trim(struct hr_spending *spending, const struct hr_rule *rule, hr_ns at)
{
    (void)remove_entries(spending, 0, first_after(spending, at - fade_ns(rule)));
}

void hr_spending_join(struct hr_spending *spending, hr_ns at, uint32_t count_max)
{
    uint32_t first = first_after(spending, at);
    for (uint32_t i = first; spending->count - first > count_max && i < spending->count; i++) {
        spending->entries[i].end = spending->entries[spending->count - 1].end;
    }
}

bool hr_spending_add_until(struct hr_spending *spending, hr_ns end, uint64_t units)
{
    return units == 0 || insert(spending, (struct hr_spending_entry){.end = end, .units = units});
}

void hr_spending_end_by(struct hr_spending *spending, hr_ns end)
{
    for (uint32_t i = first_after(spending, end); i < spending->count; i++) {
        spending->entries[i].end = end;
    }
}

/* --- both --- */

bool hr_spending_add(struct hr_spending *spending, const struct hr_rule *rule, hr_ns at, uint64_t units,
                     struct hr_id128 lease)
{
    if (hr_algorithm_is_bucket(rule->algorithm)) {
        add_debt(spending, rule, at, units);
        return true;
    }
    return units == 0 || insert(spending, (struct hr_spending_entry){hr_spending_end(rule, at), units, lease});
}

static uint64_t whole_units(struct hr_u128 scaled, uint64_t period_ns)
{
    return hr_u128_saturate(hr_u128_div_ceil(scaled, period_ns), INT64_MAX);
}

uint64_t hr_spending_spent(const struct hr_spending *spending, const struct hr_rule *rule, hr_ns at)
{
    if (hr_algorithm_is_bucket(rule->algorithm)) {
        return whole_units(debt_at(spending, rule, at), rule->period_ns);
    }
    uint64_t units = spending->units;
    for (uint32_t i = 0; i < spending->count && spending->entries[i].end <= at; i++) {
        const struct hr_spending_entry *entry = &spending->entries[i];
        hr_ns fades_ns = entry->end + fade_ns(rule) - at;
        units -= entry->units;
        units += fades_ns > 0 ? whole_units(hr_u128_mul(entry->units, (uint64_t)fades_ns), rule->period_ns) : 0;
    }
    return units;
}

void hr_spending_take(struct hr_spending *spending, const struct hr_rule *rule, hr_ns at, uint64_t units)
{
    if (hr_algorithm_is_bucket(rule->algorithm)) {
        drain(spending, rule, at);
        spending->debt = hr_u128_sub_floor(spending->debt, hr_u128_mul(units, rule->period_ns));
        return;
    }
    uint32_t first = first_after(spending, at - fade_ns(rule)),
             to = hr_model_is_first_use(rule) ? spending->count : first_after(spending, hr_spending_end(rule, at)),
             from = to;
    for (; from > first && spending->entries[from - 1].units <= units; from--) {
        units -= spending->entries[from - 1].units;
    }
    if (from > first) {
        spending->entries[from - 1].units -= units;
        spending->units -= units;
    }
    (void)remove_entries(spending, from, to);
}

void hr_spending_delay(struct hr_spending *spending, const struct hr_rule *rule, hr_ns at, hr_ns by_ns)
{
    if (hr_algorithm_is_bucket(rule->algorithm) && hr_spending_spent(spending, rule, at) > 0) {
        spending->debt = hr_u128_add(spending->debt, drained(rule, by_ns));
    } else if (rule->algorithm == HR_SLIDING_LOG || rule->algorithm == HR_CONCURRENCY || hr_model_is_first_use(rule)) {
        for (uint32_t i = first_after(spending, at); i < spending->count; i++) {
            spending->entries[i].end += by_ns;
        }
    }
}
