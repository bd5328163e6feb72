/* The operations through which the limiter uses every algorithm. An algorithm is one file
 * that defines its hr_algorithm_ops, and one row of HR_ALGORITHM_LIST (capability.h).
 *
 * Order of calls on a counter at one instant: advance, which applies elapsed time and changes no visible result; then
 * fits and the other queries; then take, if the whole request is admitted.
 * Preconditions: times lie in [0, HR_TIME_NS_MAX], rules are valid, and costs are at most HR_COST_MAX.
 * Thread: the caller's. Pure. */
#ifndef HR_LIMITER_ALGORITHM_ALGORITHM_H
#define HR_LIMITER_ALGORITHM_ALGORITHM_H

#include <stdint.h>

#include "base/units.h"
#include "limiter/algorithm/concurrency.h"
#include "limiter/algorithm/gcra.h"
#include "limiter/algorithm/quota.h"
#include "limiter/algorithm/retry_budget.h"
#include "limiter/algorithm/sliding_log.h"
#include "limiter/algorithm/strikes.h"
#include "limiter/policy/limit.h"

/* A bucket and its position in the debt log (persist/debt_log.h), which fits into spare bytes of union hr_state. */
struct hr_bucket {
    struct hr_gcra gcra;
    uint32_t place, round;
};

struct hr_fixed_window {
    int64_t index;   /* k of the window that `used` belongs to; from first use, of the clock window at its start */
    uint64_t used;   /* at most HR_COST_MAX */
    hr_ns opened_at; /* from first use; else 0. It may be negative after a restore */
};

struct hr_sliding_window {
    int64_t index;     /* k of the current fixed window [kP, (k+1)P) */
    uint64_t previous; /* admitted in window k - 1 */
    uint64_t current;  /* admitted in window k */
};

/* The state of one counter. Zero-filled means untouched, for every algorithm. */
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

/* The time, and the pools that counters share. */
struct hr_context {
    struct hr_now now;
    struct hr_log_pool *logs;
    struct hr_lease_pool *leases;
    struct hr_usage_pool *usage;
    const struct hr_quota_clock *clock; /* the current limit's, set to `now` */
    uint16_t account;                   /* the current limit's (memory/budget.h) */
    uint32_t booked_prefix;             /* labels a log block that hr_state_book takes (sliding_log.h) */
};

/* The record of one take, with everything needed to undo it. */
struct hr_taken {
    struct hr_id128 counter, lease; /* lease: concurrency limits only */
    uint64_t cost;
    struct hr_u128 before; /* buckets: the arrival time without this cost, as of the take or later */
    int64_t mark;          /* windows and quotas: the window's number; logs and buckets: the time of the take */
    uint64_t logged;       /* its entry in the shadow log; 0: none. With an entry, the cost may be 0 */
    uint64_t name;         /* of its limit, as in hr_counter: its version may be freed meanwhile */
    uint16_t version;
    uint16_t slowed_from; /* buckets: the version whose rate this take replaced; else 0 */
    bool is_quota;
    bool counts_denied;  /* count_denied: not undone if another owner denies the request */
    bool is_trial;       /* not counted as admitted until it is committed */
    uint8_t options;     /* of its terms (policy/terms.h) */
    bool took_gap;       /* buckets: in the queue (decide/queue.h) */
    uint32_t number;     /* the cap number of a strict allocation (strict/allocation.h); else 0 */
    uint32_t next_reset; /* the number of the limiter's first reset after the take; 0: none is looked for */
};

/* A snapshot that is being restored. */
struct hr_restoring {
    const struct hr_counter_snapshot *snapshot;
    struct hr_rule rule; /* the rule that it was saved under */
    hr_ns at;            /* when it was saved, by this limiter's steady clock */
    hr_ns old_now;       /* the present time on the steady clock of the process that saved it */
};

/* How a strict global cap is divided among regions (strict/allocation.h). NONE: the algorithm cannot be strict. */
enum hr_allocation_kind { HR_ALLOCATION_NONE, HR_ALLOCATION_SHARE, HR_ALLOCATION_ESCROW, HR_ALLOCATION_GUARD };

struct hr_algorithm_ops {
    enum hr_allocation_kind allocation;

    /* Required. See the hr_state_ functions below. reset_ms is called only if something is spent. */
    uint64_t (*spent)(const union hr_state *state, const struct hr_rule *rule, const struct hr_context *context);
    void (*take)(union hr_state *state, const struct hr_rule *rule, uint64_t cost, struct hr_grant grant,
                 const struct hr_context *context);
    int64_t (*reset_ms)(const union hr_state *state, const struct hr_rule *rule, const struct hr_context *context);
    /* Reverts one take, except what has drained or expired since. Returns whether the state changed. */
    bool (*undo)(union hr_state *state, const struct hr_rule *rule, const struct hr_taken *taken,
                 const struct hr_context *context);

    /* Required without HR_HAS_LEASES. is_valid checks a snapshot from a disk or a peer before restore reads it. */
    void (*give_back)(union hr_state *state, const struct hr_rule *rule, uint64_t cost,
                      const struct hr_context *context);
    void (*save)(const union hr_state *state, const struct hr_rule *rule, const struct hr_context *context,
                 struct hr_counter_snapshot *snapshot);
    bool (*is_valid)(const struct hr_counter_snapshot *snapshot);
    void (*restore)(union hr_state *state, const struct hr_rule *rule, const struct hr_restoring *saved,
                    const struct hr_context *context);

    /* Optional; the default does nothing. After a take, mark records what undo needs besides the time and the cost. */
    void (*advance)(union hr_state *state, const struct hr_rule *rule, const struct hr_context *context);
    void (*mark)(const union hr_state *state, const struct hr_rule *rule, struct hr_taken *taken);
    void (*clear)(union hr_state *state, const struct hr_context *context);
    void (*backdate)(union hr_state *state, const struct hr_rule *rule, uint64_t cost, hr_ns at,
                     const struct hr_context *context);

    /* Optional. By default retry_ms is reset_ms, adopt is advance, and the others are derived from spent. */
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

/* Accepts any value. */
bool hr_algorithm_is_known(enum hr_algorithm algorithm);

/* True if a strict global cap can divide it among regions. */
static inline bool hr_algorithm_can_be_strict(enum hr_algorithm algorithm)
{
    return hr_algorithm(algorithm)->allocation != HR_ALLOCATION_NONE;
}

/* The time span that the rule's capacity covers, rounded up; 0 for slots. */
uint64_t hr_rule_window_ms(const struct hr_rule *rule, struct hr_wall wall);

/* The amount by which undo moves a bucket's arrival time back. */
struct hr_u128 hr_bucket_owed(const struct hr_rule *rule, const struct hr_taken *taken, hr_ns now);

/* Makes a bucket count a cost that it has just taken as if it were taken delay_ns from now. */
void hr_bucket_postpone(union hr_state *state, const struct hr_rule *rule, uint64_t cost, hr_ns delay_ns,
                        const struct hr_context *context);

void hr_state_advance(union hr_state *state, const struct hr_rule *rule, const struct hr_context *context);

/* Cost 0 always fits. */
bool hr_state_fits(const union hr_state *state, const struct hr_rule *rule, uint64_t cost,
                   const struct hr_context *context);

/* Takes a cost of at least 1 that fits. The pools must have what hr_state_needs_room returned. */
void hr_state_take(union hr_state *state, const struct hr_rule *rule, uint64_t cost, struct hr_grant grant,
                   const struct hr_context *context);

/* Charges a cost that was admitted elsewhere, even beyond the capacity. Returns the units charged: fewer if the state
 * saturates, and 0 for slots or for a log that cannot get a block. */
uint64_t hr_state_book(union hr_state *state, const struct hr_rule *rule, uint64_t cost,
                       const struct hr_context *context);

/* Makes the cost of the latest take expire as if it had been taken at `at`, which is less than a period ago. Only
 * sliding windows and logs date their units, and a first-use window those that open it; otherwise it does nothing.
 * A log needs the room for one more entry than it had before that take. */
void hr_state_backdate(union hr_state *state, const struct hr_rule *rule, uint64_t cost, hr_ns at,
                       const struct hr_context *context);

/* Units that count against the limit now, rounded up. May exceed the capacity. */
uint64_t hr_state_spent(const union hr_state *state, const struct hr_rule *rule, const struct hr_context *context);

/* Refunds a cost, at most down to untouched. Does nothing for slots, which are freed by ending their lease. */
void hr_state_give_back(union hr_state *state, const struct hr_rule *rule, uint64_t cost,
                        const struct hr_context *context);

/* What a take at this instant would draw from the pools. */
struct hr_room {
    uint32_t log_blocks, leases;
};
struct hr_room hr_state_needs_room(const union hr_state *state, const struct hr_rule *rule,
                                   const struct hr_context *context);

uint64_t hr_state_remaining(const union hr_state *state, const struct hr_rule *rule, const struct hr_context *context);

/* The wait until a cost that does not fit would fit; HR_NEVER_MS if it exceeds the rule's capacity. */
int64_t hr_state_retry_ms(const union hr_state *state, const struct hr_rule *rule, uint64_t cost,
                          const struct hr_context *context);
int64_t hr_state_reset_ms(const union hr_state *state, const struct hr_rule *rule, const struct hr_context *context);

/* The delay that a leaky bucket imposes on a request admitted now; 0 for other algorithms. Call it before take. */
int64_t hr_state_delay_ms(const union hr_state *state, const struct hr_rule *rule, const struct hr_context *context);

/* True if the counter can be dropped without loss. Call it after advance. */
bool hr_state_is_untouched(const union hr_state *state, const struct hr_rule *rule, const struct hr_context *context);

/* Returns the counter's log blocks and leases to the pools, and makes it untouched. */
void hr_state_clear(union hr_state *state, const struct hr_rule *rule, const struct hr_context *context);

/* True if both algorithms have the same kind of state, so that a counter can be converted between them. */
bool hr_algorithm_is_same(enum hr_algorithm a, enum hr_algorithm b);

/* Converts a counter from rule `from` to rule `to`, which has the same kind of state, at the context's time. The
 * context has the clock of `from`. A quota's count moves to to_period, or stays in its period with HR_PERIOD_SAME. */
void hr_state_adopt(union hr_state *state, const struct hr_rule *from, const struct hr_rule *to, int64_t to_period,
                    const struct hr_context *context);

#endif
