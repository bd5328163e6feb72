#include "limiter/memory/accounts.h"

#include "base/minmax.h"
#include "limiter/limiter_state.h"

#define REPORT_EVERY_NS (60 * HR_NS_PER_S)

/* A limit in shadow gives way to the others, unless its counts go on a bill. */
static bool gives_way(const struct hr_limit *limit)
{
    return limit->mode == HR_SHADOW && !limit->keep_previous;
}

static enum hr_retention retention_of(const struct hr_limit *limit, const struct hr_version *version)
{
    if (hr_version_is_strict(version)) { /* other regions rely on what a strict global counter has spent */
        return HR_RETAIN_ALWAYS;
    }
    if (gives_way(limit)) {
        return HR_RETAIN_SPARE;
    }
    return hr_limit_can_evict(limit) && limit->on_full == HR_FULL_EVICT ? HR_RETAIN_HEAVY : HR_RETAIN_ALWAYS;
}

static void count_user(struct hr_budget *budget, const struct hr_limit *limit)
{
    const enum hr_algorithm algorithm = limit->rule.algorithm;
    budget->users[HR_POOL_COUNTERS] += limit->keep_previous ? 2 : 1;
    budget->users[HR_POOL_LOG_BLOCKS] += hr_algorithm_has_log(algorithm) || limit->penalty != NULL;
    budget->users[HR_POOL_LEASES] += hr_algorithm_has_leases(algorithm);
    budget->users[HR_POOL_RESERVES] += limit->durability == HR_RESERVED && !hr_algorithm_has_leases(algorithm);
}

void hr_limiter_open_accounts(struct hr_limiter *limiter)
{
    struct hr_budget *budget = &limiter->budget;
    hr_budget_close_all(budget);
    for (uint32_t i = 0; i < limiter->set->limit_count; i++) {
        budget->accounts[hr_limiter_version(limiter, i)->account].is_open = true;
    }
    for (uint32_t i = 0, from = 0; i < limiter->set->limit_count; i++) {
        const struct hr_limit *limit = &limiter->set->limits[i];
        struct hr_version *version = hr_limiter_version(limiter, i);
        if (version->account == 0) {
            version->account = hr_budget_open(budget, &from);
            hr_stats_open(&limiter->stats, version->account);
        }
        if (version->account != 0) {
            budget->accounts[version->account].retention = retention_of(limit, version);
        }
        if (!gives_way(limit)) {
            count_user(budget, limit);
        }
    }
}

static struct hr_pool_use without_bookkeeping(const uint32_t *held, uint32_t used, uint32_t max)
{
    used -= held[HR_ACCOUNT_FALLBACK] + hr_min(held[HR_ACCOUNT_RECEIPTS], hr_pool_margin(max) / 2);
    return (struct hr_pool_use){hr_min(used, max), max};
}

struct hr_pool_use hr_limiter_pool_use(const struct hr_limiter *limiter, enum hr_pool pool)
{
    const struct hr_limiter_sizes *sizes = &limiter->sizes;
    switch (pool) {
    case HR_POOL_LOG_BLOCKS:
        return without_bookkeeping(limiter->budget.held[pool],
                                   limiter->logs.block_count - 1 - hr_log_pool_available(&limiter->logs),
                                   sizes->log_blocks_max);
    case HR_POOL_LEASES:
        return (struct hr_pool_use){sizes->leases_max - hr_lease_pool_available(&limiter->leases), sizes->leases_max};
    case HR_POOL_RESERVES:
        return (struct hr_pool_use){limiter->reserves.used, sizes->reserves_max};
    case HR_POOL_COUNTERS:
    case HR_POOLS:
        break;
    }
    return without_bookkeeping(limiter->budget.held[HR_POOL_COUNTERS], limiter->table.count, sizes->counters_max);
}

/* Copies take reserves only while those are plentiful, so that pool is left out. */
enum hr_memory_level hr_limiter_memory_level(struct hr_limiter *limiter)
{
    enum hr_memory_level level = HR_MEMORY_AMPLE;
    for (enum hr_pool pool = 0; pool < HR_POOL_RESERVES; pool++) {
        enum hr_memory_level own = hr_budget_level(&limiter->budget, pool, hr_limiter_pool_use(limiter, pool));
        if (own > level) {
            level = own;
        }
    }
    return level;
}

bool hr_limiter_would_fit(const struct hr_limiter *limiter, uint32_t part, uint32_t whole)
{
    bool fits = true;
    for (enum hr_pool pool = 0; pool < HR_POOL_RESERVES; pool++) {
        const struct hr_pool_use use = hr_limiter_pool_use(limiter, pool);
        fits &= (uint64_t)use.used * whole * 100 <= (uint64_t)use.max * part * HR_HIGH_PERCENT;
    }
    return fits;
}

struct hr_pool_use hr_limiter_throttle_rates(const struct hr_limiter *limiter)
{
    return (struct hr_pool_use){hr_versions_inline_count(&limiter->versions),
                                hr_versions_inline_count_max(&limiter->versions)};
}

static uint16_t account_of(const struct hr_limiter *limiter, uint32_t limit)
{
    return limit < limiter->versions.limit_count ? hr_limiter_version(limiter, limit)->account : HR_ACCOUNT_THROTTLE;
}

static struct hr_account_report report_of(const struct hr_limiter *limiter, uint16_t number, struct hr_span name)
{
    const struct hr_budget_account *account = &limiter->budget.accounts[number];
    return (struct hr_account_report){
        .name = name,
        .counters = limiter->budget.held[HR_POOL_COUNTERS][number],
        .evicted = account->evicted,
        .refused = account->refused,
        .short_of = account->short_of,
    };
}

struct hr_account_report hr_limiter_account(const struct hr_limiter *limiter, uint32_t limit)
{
    uint16_t number = account_of(limiter, limit);
    return report_of(limiter, number,
                     number == HR_ACCOUNT_THROTTLE ? HR_SPAN("(throttle)") : limiter->set->limits[limit].name);
}

struct hr_account_report hr_limiter_dormant(const struct hr_limiter *limiter)
{
    return report_of(limiter, HR_ACCOUNT_DORMANT, HR_SPAN(""));
}

void hr_limiter_set_is_own(struct hr_limiter *limiter, hr_stats_is_own *is_own, const void *user)
{
    limiter->stats.is_own = is_own;
    limiter->stats.user = user;
}

struct hr_limit_stats *hr_limiter_stats(struct hr_limiter *limiter, uint32_t limit)
{
    return &limiter->stats.by_account[account_of(limiter, limit)];
}

void hr_limiter_count_slots(struct hr_limiter *limiter, struct hr_now now)
{
    const struct hr_context context = hr_limiter_context(limiter, now);
    hr_stats_count_slots(&limiter->stats, &context);
}

bool hr_limiter_next_overflow(struct hr_limiter *limiter, hr_ns now, uint32_t *cursor,
                              struct hr_account_report *ret_report)
{
    for (; *cursor <= limiter->versions.limit_count + 1; ++*cursor) {
        const bool is_fallback = *cursor > limiter->versions.limit_count;
        struct hr_budget_account *account =
            &limiter->budget.accounts[is_fallback ? HR_ACCOUNT_FALLBACK : account_of(limiter, *cursor)];
        if (account->reported != account->evicted + account->refused && now >= account->quiet_until) {
            account->reported = account->evicted + account->refused;
            account->quiet_until = now + REPORT_EVERY_NS;
            *ret_report = is_fallback ? report_of(limiter, HR_ACCOUNT_FALLBACK, HR_SPAN("(fallback)"))
                                      : hr_limiter_account(limiter, *cursor);
            return true;
        }
    }
    return false;
}
