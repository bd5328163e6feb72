/* The table of algorithms and their capabilities. Code outside this folder asks for a capability instead of comparing
 * with a named algorithm, unless it implements something for exactly one.
 *
 * The predicates accept any value, also one from a disk or a peer, and compile to the comparisons that they replace.
 * Thread: any. Pure. */
#ifndef HR_LIMITER_ALGORITHM_CAPABILITY_H
#define HR_LIMITER_ALGORITHM_CAPABILITY_H

#include "base/inline.h"

enum hr_capability {
    HR_HAS_RATE = 1 << 0,           /* N per period defines it: `throttle` can use it, and it can be evicted */
    HR_IS_BUCKET = 1 << 1,          /* refills continuously, and has a burst; its state is `bucket` */
    HR_HAS_CALENDAR = 1 << 2,       /* counts in calendar periods of the wall clock; its state is `quota` */
    HR_HAS_LEASES = 1 << 3,         /* each admission is a slot lease, saved in place of the state `concurrency` */
    HR_HAS_LOG = 1 << 4,            /* remembers each admission in log blocks; its state begins with `sliding_log` */
    HR_HAS_TWIN = 1 << 5,           /* has no fixed capacity: a second counter of the key sets it (retry_budget.h) */
    HR_RESETS_EACH_PERIOD = 1 << 6, /* all that was spent expires at once, at the end of the period */
    HR_WEIGHS_PREVIOUS = 1 << 7,    /* a part of the previous window counts too; its state is `sliding_window` */
    HR_DELAYS = 1 << 8,             /* an admitted request must wait for its turn */
    HR_CAN_BE_HOT = 1 << 9,         /* its units can be granted as hot blocks (hot/block.h) */
    HR_HAS_FAST_PATH = 1 << 10,     /* decide/fast_path.h implements it */
};

#define HR_TOKEN_BUCKET_CAPABILITIES (HR_HAS_RATE | HR_IS_BUCKET | HR_CAN_BE_HOT | HR_HAS_FAST_PATH)

/* Columns: enum value (stored, so append only), name in files and answers, operations (algorithm.h),
 * capabilities. */
#define HR_ALGORITHM_LIST(X)                                                                                        \
    X(HR_TOKEN_BUCKET, "token_bucket", hr_bucket_ops, HR_TOKEN_BUCKET_CAPABILITIES)                                 \
    X(HR_GCRA, "gcra", hr_bucket_ops, HR_TOKEN_BUCKET_CAPABILITIES)                                                 \
    X(HR_LEAKY_BUCKET, "leaky_bucket", hr_bucket_ops, HR_HAS_RATE | HR_IS_BUCKET | HR_DELAYS)                       \
    X(HR_FIXED_WINDOW, "fixed_window", hr_fixed_window_ops, HR_HAS_RATE | HR_RESETS_EACH_PERIOD | HR_CAN_BE_HOT)    \
    X(HR_SLIDING_WINDOW, "sliding_window", hr_sliding_window_ops, HR_HAS_RATE | HR_WEIGHS_PREVIOUS | HR_CAN_BE_HOT) \
    X(HR_SLIDING_LOG, "sliding_log", hr_sliding_log_ops, HR_HAS_RATE | HR_HAS_LOG)                                  \
    X(HR_QUOTA, "quota", hr_quota_ops, HR_HAS_CALENDAR | HR_RESETS_EACH_PERIOD | HR_CAN_BE_HOT | HR_HAS_FAST_PATH)  \
    X(HR_CONCURRENCY, "concurrency", hr_concurrency_ops, HR_HAS_LEASES)                                             \
    X(HR_RETRY_BUDGET, "retry_budget", hr_retry_budget_ops, HR_HAS_TWIN)

enum hr_algorithm {
#define X(value, ...) value,
    HR_ALGORITHM_LIST(X)
#undef X
};

/* A penalty's strikes are a counter too (strikes.h), but no limit can select their algorithm. The value is stored. */
#define HR_STRIKES ((enum hr_algorithm)15)
#define HR_COUNTER_ALGORITHM_LIST(X) HR_ALGORITHM_LIST(X) X(HR_STRIKES, "strikes", hr_strikes_ops, HR_HAS_LOG)

/* True if the algorithm has at least one of the capabilities. */
HR_FOLDED static inline bool hr_algorithm_has(enum hr_algorithm algorithm, unsigned capabilities)
{
#define X(value, name, operations, own) || ((capabilities & (own)) != 0 && algorithm == (value))
    return false HR_COUNTER_ALGORITHM_LIST(X);
#undef X
}

#define HR_PREDICATE(name, capabilities)                  \
    static inline bool name(enum hr_algorithm algorithm)  \
    {                                                     \
        return hr_algorithm_has(algorithm, capabilities); \
    }

HR_PREDICATE(hr_algorithm_has_rate, HR_HAS_RATE)
HR_PREDICATE(hr_algorithm_is_bucket, HR_IS_BUCKET)
HR_PREDICATE(hr_algorithm_has_calendar, HR_HAS_CALENDAR)
HR_PREDICATE(hr_algorithm_has_leases, HR_HAS_LEASES)
HR_PREDICATE(hr_algorithm_has_log, HR_HAS_LOG)
HR_PREDICATE(hr_algorithm_has_twin, HR_HAS_TWIN)
HR_PREDICATE(hr_algorithm_resets_each_period, HR_RESETS_EACH_PERIOD)
HR_PREDICATE(hr_algorithm_weighs_previous, HR_WEIGHS_PREVIOUS)
HR_PREDICATE(hr_algorithm_delays, HR_DELAYS)
HR_PREDICATE(hr_algorithm_can_be_hot, HR_CAN_BE_HOT)
HR_PREDICATE(hr_algorithm_has_fast_path, HR_HAS_FAST_PATH)

/* A rate or a quota can be charged beyond its capacity, as `charge` and count_denied do. */
HR_PREDICATE(hr_algorithm_can_owe, HR_HAS_RATE | HR_HAS_CALENDAR)

#undef HR_PREDICATE

/* True for token_bucket and gcra. */
static inline bool hr_algorithm_is_token_bucket(enum hr_algorithm algorithm)
{
    return hr_algorithm_is_bucket(algorithm) && !hr_algorithm_delays(algorithm);
}

/* Maps an algorithm that is only another name to the one that identifies its counters. */
static inline enum hr_algorithm hr_algorithm_canonical(enum hr_algorithm algorithm)
{
    return algorithm == HR_GCRA ? HR_TOKEN_BUCKET : algorithm;
}

#endif
