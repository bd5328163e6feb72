#include "limiter/stats.h"

#include "limiter/loose/usage.h"

void hr_stats_open(struct hr_stats *stats, uint16_t account)
{
    stats->by_account[account] = (struct hr_limit_stats){0};
    if (account >= stats->account_count) {
        stats->account_count = account + 1U;
    }
}

static bool is_own(const struct hr_stats *stats, struct hr_id128 counter, struct hr_now now)
{
    return stats->is_own == NULL || stats->is_own(stats->user, counter, now);
}

static uint64_t plus(uint64_t a, uint64_t b)
{
    return a > UINT64_MAX - b ? UINT64_MAX : a + b;
}

/* --- concurrency --- */

/* A loose counter also has proxy leases for other regions. So this region's slots are read from the usage record, once,
 * at the counter's first lease. */
static uint64_t own_slots(const struct hr_usage_pool *usage, const struct hr_lease *lease, hr_ns now)
{
    uint32_t record = hr_usage_is_on(usage) ? hr_usage_find(usage, lease->counter) : 0;
    if (record == 0) {
        return lease->expires_at > now ? lease->slots : 0;
    }
    return lease->previous == 0 ? hr_usage_totals(hr_usage_at(usage, record), usage->regions.self).spent : 0;
}

void hr_stats_count_slots(struct hr_stats *stats, const struct hr_context *context)
{
    struct hr_limit_stats *all = stats->by_account;
    for (uint32_t account = 0; account < stats->account_count; account++) {
        all[account].slots = 0;
    }
    for (uint32_t i = 1; i < context->leases->fresh; i++) {
        const struct hr_lease *lease = &context->leases->leases[i];
        if (lease->account != 0 && !lease->is_ended && is_own(stats, lease->counter, context->now)) {
            all[lease->account].slots =
                plus(all[lease->account].slots, own_slots(context->usage, lease, context->now.steady));
        }
    }
}

/* --- quotas --- */

static void add_census(struct hr_quota_census *sum, struct hr_quota_census one)
{
    *sum = (struct hr_quota_census){sum->keys + one.keys, sum->exhausted + one.exhausted, plus(sum->used, one.used),
                                    plus(sum->remaining, one.remaining)};
}

void hr_stats_count_quota(struct hr_stats *stats, const struct hr_cell *cell, const struct hr_version *version,
                          const struct hr_context *context)
{
    uint64_t used = hr_state_spent(&cell->state, &version->rule, context);
    if (used == 0 || version->is_share || hr_id_is_previous(cell->id) || !is_own(stats, cell->id, context->now)) {
        return;
    }
    uint64_t remaining = hr_usage_excess(version->rule.capacity, used);
    add_census(&stats->by_account[version->account].next, (struct hr_quota_census){1, remaining == 0, used, remaining});
}

void hr_stats_end_pass(struct hr_stats *stats)
{
    for (uint32_t account = 0; account < stats->account_count; account++) {
        struct hr_limit_stats *of = &stats->by_account[account];
        of->quota = of->next;
        of->next = (struct hr_quota_census){0};
    }
}

/* --- sums --- */

static void add_distribution(struct hr_distribution *sum, const struct hr_distribution *one)
{
    sum->count += one->count;
    sum->sum += one->sum;
    for (uint32_t i = 0; i < HR_DISTRIBUTION_BOUNDS_MAX; i++) {
        sum->between[i] += one->between[i];
    }
}

void hr_stats_add(struct hr_limit_stats *sum, const struct hr_limit_stats *one)
{
    sum->denials += one->denials;
    sum->exhausted += one->exhausted;
    sum->near_misses += one->near_misses;
    add_distribution(&sum->retry_after, &one->retry_after);
    add_distribution(&sum->level, &one->level);
    sum->overshoot += one->overshoot;
    sum->slots = plus(sum->slots, one->slots);
    add_census(&sum->quota, one->quota);
}
