#include "limiter/strict/lone_copies.h"

#include "base/u128.h"
#include "limiter/memory/cell.h"
#include "limiter/memory/estimates_table.h"
#include "limiter/resolved.h"

/* A standby may pass its copy on to another node, which opens the failover when that has arrived. */
#define MOVE_S_MAX 300

#define IDS_PER_PARTITION (UINT64_MAX / HR_ESTIMATE_PARTITIONS + 1)

bool hr_lone_is_in_use(const struct hr_limiter *limiter)
{
    for (uint32_t i = 0; i < limiter->versions.limit_count; i++) {
        if (hr_version_is_lone(hr_limiter_version(limiter, i))) {
            return true;
        }
    }
    return false;
}

bool hr_lone_is_in_range(const struct hr_limiter *limiter, struct hr_range range)
{
    struct hr_table_walk walk;
    struct hr_cell *cell = hr_table_walk(&limiter->table, (struct hr_table_range){range.first, range.last}, &walk);
    while (cell != NULL && !hr_version_is_lone(hr_cell_version(limiter, cell))) {
        cell = hr_table_walk_on(&limiter->table, &walk, cell + 1);
    }
    return cell != NULL;
}

bool hr_lone_is_arrival(const struct hr_limiter *limiter, const struct hr_arrival *arrival)
{
    const struct hr_versions *versions = &limiter->versions;
    const struct hr_counter_snapshot *counter = arrival->counter;
    uint16_t number = 0;
    if (arrival->lease != NULL) {
        number = hr_versions_in_force(versions, arrival->lease->limit);
    } else if (counter->algorithm != HR_STRIKES) {
        number =
            hr_versions_matching(versions, counter->limit.lo, (enum hr_algorithm)counter->algorithm, counter->shape);
    }
    return number != 0 && hr_version_is_lone(&versions->versions[number]);
}

/* --- a failover without the copies --- */

static struct hr_id128 mark_key(const struct hr_estimates *estimates, uint32_t partition)
{
    return hr_mark_key(estimates->region, HR_MARK_LONE_UNCOPIED, partition);
}

/* The mark is encoded like a case: its Unix second in the high half, and a low bit that the end of the failover sets.
 */
void hr_lone_mark_uncopied(struct hr_limiter *limiter, uint32_t partition)
{
    const struct hr_estimates *estimates = &limiter->estimates;
    if (estimates->marks != NULL) {
        const struct hr_id128 key = mark_key(estimates, partition);
        const uint64_t last_s = hr_marks_get(estimates->marks, key) >> 32;
        const uint64_t at_s = hr_max((uint64_t)hr_mark_now_s(estimates), last_s + 1);
        hr_marks_raise(estimates->marks, key, hr_min(at_s, (uint64_t)UINT32_MAX) << 32);
    }
}

/* The Unix second at which the counter's partition lost lone counters; 0 if it has not, or they have returned. A mixed
 * failover has replaced earlier ones that were still open. An earlier release closes a failover, but not this mark. */
static int64_t uncopied_at(const struct hr_estimates *estimates, struct hr_id128 counter)
{
    if (estimates->marks == NULL) {
        return 0;
    }
    const uint32_t partition = (uint32_t)(counter.hi / IDS_PER_PARTITION);
    const uint64_t mark = hr_marks_get(estimates->marks, mark_key(estimates, partition));
    if (mark == 0 || (mark & 1) != 0) {
        return 0;
    }
    const int64_t at_s = (int64_t)(mark >> 32);
    const struct hr_case failover = hr_estimates_failover(estimates, partition);
    return failover.is_open && (failover.is_mixed || failover.at_s <= at_s + MOVE_S_MAX) ? at_s : 0;
}

/* True if what was admitted until that Unix second may still count. */
static bool still_counts(const struct hr_rule *rule, int64_t until_s, struct hr_wall now)
{
    const int64_t now_s = now.ns / HR_NS_PER_S;
    if (hr_algorithm_has_calendar(rule->algorithm) && hr_unit_is_anchored(rule->unit)) {
        /* The counter's anchor day may be lost with it. A further day allows for daylight saving time. */
        const int64_t days_max = rule->unit == HR_ANCHORED_WEEK ? 7 : 31;
        return now_s - until_s < (days_max + 1) * HR_S_PER_DAY;
    }
    if (hr_algorithm_has_calendar(rule->algorithm)) {
        return hr_period_at(rule->zone, rule->unit, now_s).begin_s <= until_s;
    }
    const uint64_t elapsed_ns = (uint64_t)hr_max(now_s - until_s, (int64_t)0) * HR_NS_PER_S;
    if (hr_algorithm_has_leases(rule->algorithm)) {
        return elapsed_ns < rule->ttl_ns;
    }
    if (hr_algorithm_is_bucket(rule->algorithm)) {
        return !hr_u128_le(hr_u128_mul(rule->capacity, rule->period_ns), hr_u128_mul(elapsed_ns, rule->rate));
    }
    return elapsed_ns / 2 < rule->period_ns; /* a sliding window also counts the window before */
}

bool hr_lone_is_uncopied(const struct hr_limiter *limiter, const struct hr_version *version, struct hr_id128 counter)
{
    const int64_t at_s = hr_version_is_lone(version) ? uncopied_at(&limiter->estimates, counter) : 0;
    return at_s != 0 && still_counts(&version->rule, at_s + HR_MARK_SKEW_S, limiter->now.wall);
}

bool hr_lone_has_uncopied(const struct hr_limiter *limiter)
{
    for (uint64_t partition = 0; partition < HR_ESTIMATE_PARTITIONS; partition++) {
        if (uncopied_at(&limiter->estimates, (struct hr_id128){.hi = partition * IDS_PER_PARTITION}) != 0) {
            return hr_lone_is_in_use(limiter);
        }
    }
    return false;
}

bool hr_lone_permits_admission(struct hr_limiter *limiter, const struct hr_resolved *resolved)
{
    for (uint32_t i = 0; i < resolved->count; i++) {
        const struct hr_touched *touched = &resolved->at[i];
        const struct hr_version *version = touched->version;
        if (touched->is_charged && touched->mode == HR_ENFORCE && hr_lone_is_uncopied(limiter, version, touched->id)) {
            struct hr_budget_account *account = &limiter->budget.accounts[version->account];
            account->refused++;
            account->short_of = hr_algorithm_has_leases(version->rule.algorithm) ? HR_POOL_LEASES : HR_POOL_COUNTERS;
            return false;
        }
    }
    return true;
}
