/* Limiter state, private to limiter/ and its tests.
 *
 * Calls point down these layers:
 *
 *   limiter.c, adjust/, fallback/, persist/, hot/grant.c, loose/import.c   entry points
 *   decide/                                                               one request (resolved.h)
 *   regional/, loose/loose.h, strict/strict.h                             consistency models (decide/model.h)
 *   memory/                                                               room, sweep, eviction; then cell.h
 *   algorithm/, policy/, the table and the pools                          no access to this struct */
#ifndef HR_LIMITER_LIMITER_STATE_H
#define HR_LIMITER_LIMITER_STATE_H

#include "base/rng.h"
#include "limiter/algorithm/algorithm.h"
#include "limiter/decide/shadow_log.h"
#include "limiter/limiter.h"
#include "limiter/memory/budget.h"
#include "limiter/memory/estimates.h"
#include "limiter/memory/history.h"
#include "limiter/memory/sweep.h"
#include "limiter/memory/table.h"
#include "limiter/persist/changes.h"
#include "limiter/persist/reserve.h"
#include "limiter/policy/version.h"
#include "limiter/signal/live.h"
#include "limiter/stats.h"
#include "limiter/strict/allocation.h"

/* The counters that were reset last, so that undoing an earlier charge does not take from the new count. */
#define HR_RECENT_RESETS 64U
struct hr_recent_resets {
    uint32_t count; /* ever; reset n is at n % HR_RECENT_RESETS */
    struct hr_id128 ids[HR_RECENT_RESETS];
    hr_ns times[HR_RECENT_RESETS];
};

struct hr_limiter {
    struct hr_limiter_sizes sizes;
    struct hr_hash_key counter_secret, lease_secret, inline_key;
    struct hr_now now; /* the latest result of hr_limiter_set_time */
    struct hr_common_wall common_wall;
    struct hr_closing {
        bool has_any;  /* some version is_closing (memory/previous.h) */
        uint32_t pass; /* of the sweep, when the last of them began */
    } closing;
    bool has_uncharged; /* see hr_limiter_set_common_wall */
    bool has_deleted;   /* a cell may have HR_CELL_DELETED */

    /* Policy. */
    const struct hr_limit_set *set; /* NULL: none yet */
    struct hr_history history;
    struct hr_versions versions;
    struct hr_live live;
    struct hr_resolver *resolver;

    /* Counters. */
    struct hr_table table;
    struct hr_log_pool logs;
    struct hr_lease_pool leases;
    struct hr_reserve_pool reserves;
    struct hr_allocation_pool allocations;
    struct hr_usage_pool usage;
    struct hr_shadow_log shadow_log;
    struct hr_outstanding_pool *outstanding; /* NULL: this limiter grants no hot blocks */

    /* Upkeep. */
    struct hr_budget budget;
    struct hr_rng rng; /* for eviction */
    struct hr_sweep sweep;
    struct hr_changes changes;
    struct hr_stats stats;
    struct hr_recent_resets resets;
    struct hr_estimates estimates;
};

/* Sets the limiter's clocks and returns them: clamped, the steady one monotonic, the wall one as by hr_limiter_wall. */
struct hr_now hr_limiter_set_time(struct hr_limiter *limiter, struct hr_now now);

static inline struct hr_context hr_limiter_context(struct hr_limiter *limiter, struct hr_now now)
{
    return (struct hr_context){
        .now = now, .logs = &limiter->logs, .leases = &limiter->leases, .usage = &limiter->usage};
}

/* Selects a version in the context: its calendar clock and its account. */
static inline void hr_context_select(struct hr_context *context, struct hr_version *version)
{
    if (hr_algorithm_has_calendar(version->rule.algorithm)) {
        hr_quota_clock_set(&version->clock, &version->rule, context->now.wall);
    }
    context->clock = &version->clock;
    context->account = version->account;
}

/* The version of a limit in force, by its index in the set. */
static inline struct hr_version *hr_limiter_version(const struct hr_limiter *limiter, uint32_t limit)
{
    return &limiter->versions.versions[limiter->versions.of_limit[limit]];
}

static inline uint16_t hr_limiter_version_number(const struct hr_limiter *limiter, const struct hr_version *version)
{
    return (uint16_t)(version - limiter->versions.versions);
}

/* The base version of a variant, which holds the tally. Any other version is its own base. */
static inline struct hr_version *hr_limiter_base(const struct hr_limiter *limiter, struct hr_version *version)
{
    return version->base != 0 ? &limiter->versions.versions[version->base] : version;
}

/* True if `found`, which may be NULL, is `version` or another variant of the same counters. Both are in force. */
static inline bool hr_limiter_is_of_limit(const struct hr_limiter *limiter, const struct hr_version *found,
                                          const struct hr_version *version)
{
    if (found == NULL || (found->rule.algorithm == HR_STRIKES) != (version->rule.algorithm == HR_STRIKES)) {
        return false;
    }
    return (found->base != 0 ? found->base : hr_limiter_version_number(limiter, found)) ==
           (version->base != 0 ? version->base : hr_limiter_version_number(limiter, version));
}

/* The effective durability of a version's counters. */
static inline enum hr_durability hr_limiter_durability(const struct hr_limiter *limiter,
                                                       const struct hr_version *version)
{
    return limiter->sizes.saves ? version->durability : HR_MEMORY;
}

/* True if enforced counters of this version may spend only reserved units. Concurrency limits are exempt: their leases
 * are stored as separate records. */
static inline bool hr_limiter_is_reserved(const struct hr_limiter *limiter, const struct hr_version *version)
{
    return hr_limiter_durability(limiter, version) == HR_RESERVED && !hr_algorithm_has_leases(version->rule.algorithm);
}

#endif
