#include "limiter/limiter.h"

#include "base/bump.h"
#include "limiter/decide/resolve.h"
#include "limiter/hot/outstanding.h"
#include "limiter/limiter_state.h"
#include "limiter/loose/discards.h"
#include "limiter/memory/accounts.h"
#include "limiter/memory/previous.h"
#include "limiter/persist/dormant.h"
#include "limiter/persist/save.h"

static bool sizes_are_valid(const struct hr_limiter_sizes *sizes)
{
    return sizes->counters_max >= 1 && sizes->counters_max < UINT32_MAX / 2 && sizes->leases_max < UINT32_MAX / 2 &&
           sizes->log_blocks_max < UINT32_MAX / 2 && sizes->reserves_max < UINT32_MAX / 2 &&
           sizes->shares_max < UINT32_MAX / 4 && sizes->limits_max >= 1 && sizes->limits_max <= HR_LIMITS_MAX;
}

/* Each pool has one extra element, since index 0 means "none". */
static struct hr_limiter *lay_out(const struct hr_limiter_sizes *sizes, struct hr_limiter *parts, struct hr_bump *bump)
{
    struct hr_limiter *limiter = hr_bump_take(bump, 1, sizeof(*limiter), 64);
    parts->resolver = hr_resolver_init(bump);
    uint32_t lease_count = sizes->leases_max + 1;
    uint32_t block_count =
        sizes->log_blocks_max + 1 + (sizes->never_evicts ? 0 : hr_pool_margin(sizes->log_blocks_max));
    struct hr_lease *leases = hr_bump_take(bump, lease_count, sizeof(*leases), 64);
    uint32_t *buckets = hr_bump_take(bump, hr_lease_bucket_count(lease_count), sizeof(*buckets), 64);
    struct hr_log_block *blocks = hr_bump_take(bump, block_count, sizeof(*blocks), 64);
    hr_lease_pool_init(&parts->leases, leases, lease_count, buckets);
    hr_log_pool_init(&parts->logs, blocks, block_count);
    uint32_t reserve_count = sizes->reserves_max + 1;
    struct hr_reserve *reserves = hr_bump_take(bump, reserve_count, sizeof(*reserves), 64);
    hr_reserve_pool_init(&parts->reserves, reserves, reserve_count);
    hr_allocation_pool_init(&parts->allocations, sizes->shares_max, bump);
    parts->versions.has_allocations = sizes->shares_max > 0;
    parts->changes.forgotten.ids = hr_bump_take(bump, sizes->saves ? HR_FORGOTTEN_MAX : 0, sizeof(struct hr_id128), 64);
    hr_budget_init(&parts->budget, sizes->limits_max, bump);
    parts->stats.by_account = hr_bump_take(bump, parts->budget.account_count_max, sizeof(struct hr_limit_stats), 64);
    parts->logs.held = parts->budget.held[HR_POOL_LOG_BLOCKS];
    parts->leases.held = parts->budget.held[HR_POOL_LEASES];
    parts->reserves.held = parts->budget.held[HR_POOL_RESERVES];
    hr_versions_init(&parts->versions, sizes->limits_max, bump);
    const struct hr_table_range ids = {sizes->first_id, sizes->last_id > 0 ? sizes->last_id : UINT64_MAX};
    hr_table_init(&parts->table, sizes->counters_max, ids, bump);
    hr_table_add_margin(&parts->table, hr_pool_margin(sizes->counters_max));
    hr_shadow_log_init(&parts->shadow_log, sizes->counters_max, bump);
    hr_usage_pool_init(&parts->usage, parts->table.count_max, &sizes->regions, bump);
    hr_debt_log_init(&parts->changes.debt_log, sizes->saves ? sizes->counters_max : 0, bump);
    return limiter;
}

size_t hr_limiter_bytes(const struct hr_limiter_sizes *sizes)
{
    if (!sizes_are_valid(sizes)) {
        return 0;
    }
    struct hr_limiter parts;
    struct hr_bump bump = {0};
    (void)lay_out(sizes, &parts, &bump); /* without memory, this only measures */
    return bump.taken;
}

struct hr_limiter *hr_limiter_init(const struct hr_limiter_sizes *sizes, const struct hr_hash_key *secret, void *memory,
                                   size_t memory_bytes)
{
    size_t needed = hr_limiter_bytes(sizes);
    if (needed == 0 || memory_bytes < needed) {
        return NULL;
    }
    struct hr_limiter parts = {.sizes = *sizes};
    struct hr_bump bump = {.at = memory};
    struct hr_limiter *limiter = lay_out(sizes, &parts, &bump);
    *limiter = parts;
    limiter->counter_secret = hr_hash_subkey(secret, "counter", 7);
    limiter->lease_secret = hr_hash_subkey(secret, "lease", 5);
    limiter->inline_key = hr_hash_subkey(secret, "on the spot", 11);
    return limiter;
}

struct hr_live *hr_limiter_live(struct hr_limiter *limiter)
{
    return &limiter->live;
}

struct hr_estimates *hr_limiter_estimates(struct hr_limiter *limiter)
{
    return &limiter->estimates;
}

static enum hr_err load_versions(struct hr_limiter *limiter, const struct hr_limit_set *set, struct hr_now now,
                                 bool *ret_has_leaving)
{
    hr_limiter_spill_notes(limiter); /* their versions may retire */
    *ret_has_leaving = hr_dormant_prepare_load(limiter, set, now);
    if (limiter->versions.ends_keeping && !limiter->common_wall.is_awaited) {
        hr_previous_close_all(limiter);
    }
    return hr_versions_load(&limiter->versions, set, &limiter->counter_secret, now, limiter->sweep.pass);
}

enum hr_err hr_limiter_load(struct hr_limiter *limiter, const struct hr_limit_set *set, struct hr_now now)
{
    if (set->limit_count > limiter->sizes.limits_max) {
        return HR_E_TOO_MANY;
    }
    now = hr_limiter_set_time(limiter, now);
    bool has_leaving;
    enum hr_err err = load_versions(limiter, set, now, &has_leaving);
    if (err == HR_E_FULL) { /* loads have outrun the sweep: run two full passes to free retired versions */
        hr_sweep_cells(limiter, 3 * (hr_table_cell_count(&limiter->table) + limiter->table.count), now);
        err = load_versions(limiter, set, now, &has_leaving); /* counters that woke may have made new variants */
    }
    if (err == HR_OK) {
        limiter->set = set;
        limiter->history = (struct hr_history){(uint64_t)(now.wall.ns / HR_NS_PER_S), .is_load_new = true};
        hr_limiter_open_accounts(limiter);
        hr_resolver_forget(limiter->resolver);
        hr_signals_load(&limiter->live.signals, set->policy);
        hr_dormant_finish_load(limiter, has_leaving);
        hr_usage_review_discards(limiter);
    }
    if (err == HR_OK && hr_limiter_has_outstanding(limiter)) {
        hr_outstanding_reload(limiter);
    }
    return err;
}

void hr_limiter_count_denied(struct hr_limiter *limiter, const struct hr_decision *denied)
{
    for (uint32_t i = 0; i < denied->row_count; i++) {
        uint32_t limit = (uint32_t)(denied->rows[i].limit - limiter->set->limits);
        hr_limiter_version(limiter, limit)->tally.denied += !denied->rows[i].allowed;
    }
}

struct hr_tally hr_limiter_tally(const struct hr_limiter *limiter, uint32_t limit)
{
    return hr_limiter_version(limiter, limit)->tally;
}

uint32_t hr_limiter_last_applied(const struct hr_limiter *limiter, uint32_t limit)
{
    return hr_limiter_version(limiter, limit)->last_applied;
}

struct hr_limiter_usage hr_limiter_usage(const struct hr_limiter *limiter)
{
    return (struct hr_limiter_usage){
        .counters = hr_limiter_pool_use(limiter, HR_POOL_COUNTERS).used,
        .counters_max = limiter->sizes.counters_max,
        .leases = limiter->sizes.leases_max - hr_lease_pool_available(&limiter->leases),
        .leases_max = limiter->sizes.leases_max,
        .log_blocks = hr_limiter_pool_use(limiter, HR_POOL_LOG_BLOCKS).used,
        .log_blocks_max = limiter->sizes.log_blocks_max,
        .shares = limiter->allocations.used,
        .shares_max = limiter->sizes.shares_max,
    };
}

bool hr_limiter_is_table_changing(const struct hr_limiter *limiter)
{
    return limiter->table.is_changing;
}

uint64_t hr_limiter_cell_count_max(const struct hr_limiter *limiter)
{
    return hr_table_cells_for(limiter->table.homes_max);
}

struct hr_span hr_limiter_table_memory(const struct hr_limiter *limiter)
{
    size_t bytes = hr_limiter_cell_count_max(limiter) * sizeof(struct hr_cell);
    return (struct hr_span){(const char *)limiter->table.cells, bytes};
}

uint64_t hr_limiter_cell_count(const struct hr_limiter *limiter)
{
    return hr_table_cell_count(&limiter->table);
}
