/* Limiter: turns a request into a decision. Its counters live in memory that the caller provides.
 *
 * Thread: one at a time (a shard owns its limiter). No heap, clock or entropy; `now` is a parameter. Everything is
 * bounded by the sizes given at start. */
#ifndef HR_LIMITER_LIMITER_H
#define HR_LIMITER_LIMITER_H

#include <stddef.h>
#include <stdint.h>

#include "base/err.h"
#include "base/hash.h"
#include "base/units.h"
#include "limiter/decision.h"
#include "limiter/loose/pool.h"
#include "limiter/policy/limit.h"
#include "limiter/policy/limit_set.h"

struct hr_limiter;

struct hr_limiter_sizes {
    uint32_t counters_max;      /* live counters */
    uint32_t leases_max;        /* live leases of all concurrency limits */
    uint32_t log_blocks_max;    /* 256-byte blocks of all sliding logs, 20 entries each */
    uint32_t limits_max;        /* limits in a set, 1 to HR_LIMITS_MAX */
    uint32_t reserves_max;      /* live counters with durability reserved; 0 if nothing is saved */
    uint32_t shares_max;        /* counters of strict caps (allocation.h); 0: strict caps act as regional limits */
    bool saves;                 /* the caller drains the changes (save.h); otherwise every durability is `memory` */
    bool never_evicts;          /* a full pool is an error for every limit, so that all answers are exact */
    uint64_t first_id, last_id; /* range of id.hi that holds nearly all counters; 0 and 0: the whole range */
    struct hr_usage_regions regions; /* regions that share loose caps; none: loose caps act as regional limits */
};

/* The memory that hr_limiter_init needs for these sizes. 0: the sizes are out of range. */
size_t hr_limiter_bytes(const struct hr_limiter_sizes *sizes);

/* Creates a limiter at the start of `memory`, which must be zero-filled, 64-byte aligned, and outlive it. NULL: the
 * memory is too small. Until limits are loaded, every request is admitted. */
HR_MUST struct hr_limiter *hr_limiter_init(const struct hr_limiter_sizes *sizes, const struct hr_hash_key *secret,
                                           void *memory, size_t memory_bytes);

/* Puts a limit set in force, atomically. If a limit keeps its name, key and algorithm, its counters keep what they have
 * spent; otherwise they start empty, and the long-lived ones stay dormant (persist/dormant.h). The set is borrowed
 * until the next load has returned. HR_E_TOO_MANY: more limits than limits_max. */
HR_MUST enum hr_err hr_limiter_load(struct hr_limiter *limiter, const struct hr_limit_set *set, struct hr_now now);

/* Signal values and run-time list entries, as conditions read them (signal/live.h). */
struct hr_live *hr_limiter_live(struct hr_limiter *limiter);

/* Which of its counters may be inexact (memory/estimates.h). */
struct hr_estimates *hr_limiter_estimates(struct hr_limiter *limiter);

/* Sets the time, before a call that has no `now`. */
void hr_limiter_advance(struct hr_limiter *limiter, struct hr_now now);

/* After HR_E_INVALID: the error message for the client. Valid until the next request. */
const char *hr_limiter_fault(const struct hr_limiter *limiter);

/* Decides one request, all or nothing over the limits it touches, in O(limits touched). An error consumes nothing.
 * HR_E_INVALID: a cost or anchor day cannot be read from the attributes, or `limits` has an unknown name.
 * HR_E_TOO_MANY: it touches more than HR_TOUCHED_MAX limits.
 * HR_E_FULL: a limit that cannot evict is out of memory (memory/budget.h).
 * HR_E_PENDING: repeat the call once the store has confirmed reserved units (persist/save.h), or other nodes have
 * returned their hot blocks (hot/outstanding.h). */
HR_MUST enum hr_err hr_limiter_check(struct hr_limiter *limiter, const struct hr_request *request, struct hr_now now,
                                     struct hr_decision *ret_decision);

/* The same in three steps, so that the cache misses of a batch overlap: identify the counters, prefetch them, decide.
 *
 *     for each request i of up to about 32:  hr_limiter_prepare(limiter, &requests[i], &prepared[i]);
 *     for each request i:                    hr_limiter_fetch(limiter, &prepared[i]);
 *     for each request i, in order:          hr_limiter_check_prepared(limiter, &requests[i], &prepared[i], now, ...);
 *
 * The decisions equal those of hr_limiter_check, whatever happens between the steps. A prepared request may be dropped,
 * and one that was prepared before a load is resolved again. All steps must get the same request. Signals, lists and
 * run-time overrides are read by the first step (see hr_limiter_advance). A request that matches a rule or has terms
 * (terms.h) is never is_known. A zero-filled hr_prepared is valid for any request. */
#define HR_PREPARED_TOUCHED_MAX 8 /* a request that touches more limits gains nothing */

struct hr_prepared {
    uint32_t generation; /* hr_limiter_generation when it was prepared */
    uint32_t count;
    bool is_known;    /* count and the arrays list the counters that the request touches */
    bool needs_owner; /* the result of hr_limiter_needs_owner, unless is_known */
    uint16_t limits[HR_PREPARED_TOUCHED_MAX];
    struct hr_id128 ids[HR_PREPARED_TOUCHED_MAX];
};

void hr_limiter_prepare(struct hr_limiter *limiter, const struct hr_request *request, struct hr_prepared *ret_prepared);

void hr_limiter_fetch(const struct hr_limiter *limiter, const struct hr_prepared *prepared);

/* Identifies the limit set in force; changes with each load. */
uint32_t hr_limiter_generation(const struct hr_limiter *limiter);

/* That set; NULL until one is loaded. */
const struct hr_limit_set *hr_limiter_set(const struct hr_limiter *limiter);

/* The key of the hash that selects the partition: of a limit's tenants or else of its keys, and of a throttle's key. */
struct hr_hash_key hr_limiter_partition_key(const struct hr_limiter *limiter, uint32_t limit);
struct hr_hash_key hr_limiter_throttle_partition_key(const struct hr_limiter *limiter);

/* Optional step after the counters have been fetched: prefetches their reserves and usage records. */
void hr_limiter_prepare_reserves(const struct hr_limiter *limiter, const struct hr_prepared *prepared);

HR_MUST enum hr_err hr_limiter_check_prepared(struct hr_limiter *limiter, const struct hr_request *request,
                                              const struct hr_prepared *prepared, struct hr_now now,
                                              struct hr_decision *ret_decision);

/* Shortcut for the common case: charges `cost` if the fast path (decide/fast_path.h) can admit it on every counter, and
 * builds no decision. False: nothing was charged; call hr_limiter_check_prepared. */
bool hr_limiter_admit_prepared(struct hr_limiter *limiter, const struct hr_prepared *prepared, uint64_t cost,
                               struct hr_now now);

/* True if only enforced limits without a strict cap apply, and they can only admit or deny. That excludes leaky
 * buckets, which may delay, and concurrency limits, which grant slot leases. */
bool hr_limiter_is_plain(const struct hr_limiter *limiter, const struct hr_prepared *prepared);

/* True if the request has no fallback and is denied while an owner is unreachable: it touches a strict cap, or matches
 * a require_limit rule. */
bool hr_limiter_needs_owner(const struct hr_limiter *limiter, const struct hr_prepared *prepared);

/* Ends a slot lease early, or restarts its ttl. False: the lease is unknown or has ended. */
bool hr_limiter_release(struct hr_limiter *limiter, struct hr_id128 lease, struct hr_now now);
bool hr_limiter_renew(struct hr_limiter *limiter, struct hr_id128 lease, struct hr_now now, int64_t *ret_ttl_ms);

/* Ends all slot leases of the request with this serial. False: it holds none. */
bool hr_limiter_release_serial(struct hr_limiter *limiter, uint64_t serial, struct hr_now now);

/* Renews those leases. False: it holds none that can be renewed. */
bool hr_limiter_renew_serial(struct hr_limiter *limiter, uint64_t serial, struct hr_now now);

/* The wall time that the region's nodes agree on, as an offset from the steady clock. If it is known, calendar periods
 * use it, or the local wall clock while that is within HR_WALLS_APART_NS of it. While it is awaited, a quota counter
 * whose period seems to be over is kept, and the reserved units of its record stay uncharged, like those of a copy. */
#define HR_WALLS_APART_NS (20 * HR_NS_PER_MS)
struct hr_common_wall {
    bool is_known, is_awaited;
    int64_t ahead_ns;
};

/* True: the wait has ended, and there are such units. The owner must charge them with hr_limiter_range_accept. */
bool hr_limiter_set_common_wall(struct hr_limiter *limiter, struct hr_common_wall wall);

bool hr_limiter_awaits_wall(const struct hr_limiter *limiter);

/* The wall time that calendar periods use. */
struct hr_wall hr_limiter_wall(const struct hr_limiter *limiter, struct hr_now now);

/* Visits the next `cells` cells of the table: drops untouched counters, and converts those of changed limits. Call it
 * regularly; a full pass every few seconds keeps memory proportional to the live counters. */
void hr_limiter_sweep(struct hr_limiter *limiter, uint32_t cells, struct hr_now now);

/* Adds a denied trial (limit.h), which the check did not count, to the tally of each limit that denied it. */
void hr_limiter_count_denied(struct hr_limiter *limiter, const struct hr_decision *denied);

/* The decisions of a limit in force since it was first loaded. */
struct hr_tally hr_limiter_tally(const struct hr_limiter *limiter, uint32_t limit);

/* The last generation in which a request met the key and conditions of a limit in force, whoever owns its counter.
 * Resets and readings do not count. 0: none. */
uint32_t hr_limiter_last_applied(const struct hr_limiter *limiter, uint32_t limit);

/* For status and tests. */
struct hr_limiter_usage {
    uint32_t counters, counters_max;
    uint32_t leases, leases_max;
    uint32_t log_blocks, log_blocks_max;
    uint32_t shares, shares_max;
};
uint64_t hr_limiter_cell_count(const struct hr_limiter *limiter); /* the cells of one full sweep pass */
uint64_t hr_limiter_cell_count_max(const struct hr_limiter *limiter);
bool hr_limiter_is_table_changing(const struct hr_limiter *limiter); /* it grows, or adapts to new limits */
struct hr_limiter_usage hr_limiter_usage(const struct hr_limiter *limiter);

/* Where the counter table lies at its full size. It grows from the front. */
struct hr_span hr_limiter_table_memory(const struct hr_limiter *limiter);

#endif
