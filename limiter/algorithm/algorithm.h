/* Algorithm: one table of operations and capabilities, so that the limiter treats every limit alike. An algorithm is
 * one file that defines its hr_algorithm_ops, and one row of HR_ALGORITHM_LIST (limit.h).
 *
 * The order of calls on a counter at one instant: advance (time passes: it changes nothing that a caller could see),
 * then fits and the numbers, then take where the whole request is admitted. Thread: the caller's. Pure. Instants in the
 * context lie in [0, HR_TIME_NS_MAX], rules are valid, and costs are at most HR_COST_MAX. */
#ifndef HR_LIMITER_ALGORITHM_ALGORITHM_H
#define HR_LIMITER_ALGORITHM_ALGORITHM_H

#include <stdbool.h>
#include <stdint.h>

#include "base/units.h"
#include "limiter/algorithm/concurrency.h"
#include "limiter/algorithm/gcra.h"
#include "limiter/algorithm/quota.h"
#include "limiter/algorithm/retry_budget.h"
#include "limiter/algorithm/sliding_log.h"
#include "limiter/algorithm/strikes.h"
#include "limiter/policy/limit.h"

/* A bucket, and where its last change was noted (journal.h): in what the larger states leave free. */
struct hr_bucket {
    struct hr_gcra gcra;
    uint32_t place, round;
};

struct hr_fixed_window {
    int64_t index; /* k of the window that `used` belongs to */
    uint64_t used; /* at most HR_COST_MAX */
};

struct hr_sliding_window {
    int64_t index;     /* k of the current fixed window [kP, (k+1)P) */
    uint64_t previous; /* admitted in window k - 1 */
    uint64_t current;  /* admitted in window k */
};

/* What one counter remembers. Zero-filled is untouched, for every algorithm. */
union hr_state {
    struct hr_gcra gcra;
    struct hr_bucket bucket;
    struct hr_fixed_window fixed_window;
    struct hr_sliding_window sliding_window;
    struct hr_sliding_log sliding_log;
    struct hr_quota quota;
    struct hr_concurrency concurrency;
    struct hr_strikes strikes;
    struct hr_retry_budget retry_budget;
};

/* What counters share, and when it is. */
struct hr_context {
    struct hr_now now;
    struct hr_log_pool *logs;
    struct hr_lease_pool *leases;
    struct hr_usage_pool *usage;
    const struct hr_quota_clock *clock; /* of the limit at hand, set to now */
    uint16_t account;                   /* of that limit (table/budget.h) */
    uint32_t booked_prefix;             /* labels a log block that hr_state_book takes (sliding_log.h) */
};

/* What one counter gave: enough to give it back. */
struct hr_taken {
    struct hr_id128 counter, lease; /* lease: where its limit counts slots */
    uint64_t cost;
    struct hr_u128 before; /* buckets: the arrival time without this cost, at the time of the take or later */
    int64_t mark;          /* windows and quotas: the window's number; log, buckets: the time of the take */
    uint16_t version;
    uint16_t slowed_from; /* buckets: the version whose rate this take has replaced; else 0 */
    bool counts_denied;   /* count_denied: it stays taken if another owner denies the request */
    bool is_trial;        /* not counted as admitted before it is kept */
    uint32_t number;      /* of a global cap's allocation (allocation.h); else 0 */
};

/* A snapshot that is being restored. */
struct hr_restoring {
    const struct hr_counter_snapshot *snapshot;
    struct hr_rule rule; /* the numbers it was saved under */
    hr_ns at;            /* when it was saved, by this limiter's steady clock */
    hr_ns old_now;       /* what the steady clock of the process that saved it would show now */
};

/* Which keys of a limit set the numbers: rate and burst; rate; quota and time_zone; slots and ttl. */
enum hr_form { HR_FORM_BUCKET, HR_FORM_WINDOW, HR_FORM_QUOTA, HR_FORM_SLOTS };

/* How a strict global cap is divided among regions (allocation.h). NONE: it cannot be. */
enum hr_allocation_kind { HR_ALLOCATION_NONE, HR_ALLOCATION_SHARE, HR_ALLOCATION_ESCROW, HR_ALLOCATION_GUARD };

struct hr_algorithm_ops {
    enum hr_form form;
    enum hr_allocation_kind allocation;
    bool has_fast_path; /* fast_path.h implements it */
    bool delays;        /* an admitted request waits for reset_ms */
    bool has_log;       /* its state holds blocks of the log pool */
    bool has_leases;    /* each admission is a lease; the leases are saved instead of the counter */
    bool has_twin;      /* a key has two counters (retry_budget.h) */

    /* Required. As the hr_state_ functions below; reset_ms is asked only if something is spent. */
    uint64_t (*spent)(const union hr_state *state, const struct hr_rule *rule, const struct hr_context *context);
    void (*take)(union hr_state *state, const struct hr_rule *rule, uint64_t cost, struct hr_grant grant,
                 const struct hr_context *context);
    int64_t (*reset_ms)(const union hr_state *state, const struct hr_rule *rule, const struct hr_context *context);
    /* Reverts one take, except what has drained or expired since. Returns whether the state changed. */
    bool (*undo)(union hr_state *state, const struct hr_rule *rule, const struct hr_taken *taken,
                 const struct hr_context *context);

    /* Required unless has_leases. is_valid bounds what came from a disk or a peer before restore sees it. */
    void (*give_back)(union hr_state *state, const struct hr_rule *rule, uint64_t cost,
                      const struct hr_context *context);
    void (*save)(const union hr_state *state, const struct hr_rule *rule, const struct hr_context *context,
                 struct hr_counter_snapshot *snapshot);
    bool (*is_valid)(const struct hr_counter_snapshot *snapshot);
    void (*restore)(union hr_state *state, const struct hr_rule *rule, const struct hr_restoring *saved,
                    const struct hr_context *context);

    /* Optional: by default nothing happens. mark records after a take what undo needs beyond its time and cost. */
    void (*advance)(union hr_state *state, const struct hr_rule *rule, const struct hr_context *context);
    void (*mark)(const union hr_state *state, const struct hr_rule *rule, struct hr_taken *taken);
    void (*clear)(union hr_state *state, const struct hr_context *context);

    /* Optional: by default retry_ms is reset_ms, adopt is advance, and the rest follows from spent. */
    int64_t (*retry_ms)(const union hr_state *state, const struct hr_rule *rule, uint64_t cost,
                        const struct hr_context *context);
    void (*adopt)(union hr_state *state, const struct hr_rule *from, const struct hr_rule *to, int64_t to_period,
                  const struct hr_context *context);
    bool (*fits)(const union hr_state *state, const struct hr_rule *rule, uint64_t cost,
                 const struct hr_context *context);
    uint64_t (*remaining)(const union hr_state *state, const struct hr_rule *rule, const struct hr_context *context);
    bool (*is_untouched)(const union hr_state *state, const struct hr_rule *rule, const struct hr_context *context);
};

extern const struct hr_algorithm_ops *const hr_algorithms[];

static inline const struct hr_algorithm_ops *hr_algorithm(enum hr_algorithm algorithm)
{
    return hr_algorithms[algorithm];
}

/* Is `bucket` the state of these counters? */
static inline bool hr_algorithm_is_bucket(enum hr_algorithm algorithm)
{
    return hr_algorithm(algorithm)->form == HR_FORM_BUCKET;
}

/* For numbers from outside: is there such an algorithm, and is it defined by a rate, as `throttle` needs? */
bool hr_algorithm_is_known(enum hr_algorithm algorithm);
bool hr_algorithm_has_rate(enum hr_algorithm algorithm);

/* The time that a rule's capacity is for, rounded up; 0 for slots. */
uint64_t hr_rule_window_ms(const struct hr_rule *rule, struct hr_wall wall);

/* By how much undo moves a bucket's arrival time. */
struct hr_u128 hr_bucket_owed(const struct hr_rule *rule, const struct hr_taken *taken, hr_ns now);

void hr_state_advance(union hr_state *state, const struct hr_rule *rule, const struct hr_context *context);

/* Cost 0 always fits. */
bool hr_state_fits(const union hr_state *state, const struct hr_rule *rule, uint64_t cost,
                   const struct hr_context *context);

/* Requires: cost is 1 or more and fits, and what hr_state_needs_room asked for is there. */
void hr_state_take(union hr_state *state, const struct hr_rule *rule, uint64_t cost, struct hr_grant grant,
                   const struct hr_context *context);

/* Charges a cost that was admitted elsewhere, beyond the capacity if need be. Returns what was charged: less at the
 * most that a state can hold, and 0 for slots or for a log that gets no block. */
uint64_t hr_state_book(union hr_state *state, const struct hr_rule *rule, uint64_t cost,
                       const struct hr_context *context);

/* Units that count against the limit now, rounded up. May exceed the capacity. */
uint64_t hr_state_spent(const union hr_state *state, const struct hr_rule *rule, const struct hr_context *context);

/* Gives back what an admitted request of that cost took; never above untouched. Slots end with their lease instead. */
void hr_state_give_back(union hr_state *state, const struct hr_rule *rule, uint64_t cost,
                        const struct hr_context *context);

/* What a take at this instant would draw from the pools. */
struct hr_room {
    uint32_t log_blocks, leases;
};
struct hr_room hr_state_needs_room(const union hr_state *state, const struct hr_rule *rule,
                                   const struct hr_context *context);

uint64_t hr_state_remaining(const union hr_state *state, const struct hr_rule *rule, const struct hr_context *context);

/* The wait after which a cost that does not fit would; HR_NEVER_MS where it exceeds the rule's capacity. */
int64_t hr_state_retry_ms(const union hr_state *state, const struct hr_rule *rule, uint64_t cost,
                          const struct hr_context *context);
int64_t hr_state_reset_ms(const union hr_state *state, const struct hr_rule *rule, const struct hr_context *context);

/* How long a request that is admitted now must wait: leaky buckets only, else 0. Asked before take. */
int64_t hr_state_delay_ms(const union hr_state *state, const struct hr_rule *rule, const struct hr_context *context);

/* May it be forgotten without loss? After advance. */
bool hr_state_is_untouched(const union hr_state *state, const struct hr_rule *rule, const struct hr_context *context);

/* Gives back what it holds of the pools; it is untouched then. */
void hr_state_clear(union hr_state *state, const struct hr_rule *rule, const struct hr_context *context);

/* Do the two keep one kind of state, so that what was spent under the one can be restated under the other? */
bool hr_algorithm_is_same(enum hr_algorithm a, enum hr_algorithm b);

/* Restates a counter of rule `from` under `to` (the same kind) at the context's instant, with its clock being from's;
 * a quota's count moves to the period to_period, or stays in its own (HR_PERIOD_SAME). */
void hr_state_adopt(union hr_state *state, const struct hr_rule *from, const struct hr_rule *to, int64_t to_period,
                    const struct hr_context *context);

#endif
