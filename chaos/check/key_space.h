/* Key space: the requests that a limits file can be asked, and the counters that they touch. It is made of the file
 * alone: for each attribute that some limit speaks of it knows values that the limits ask for, and for those that only
 * tell counters apart a population whose r-th member comes 1/r as often as the first (Zipf).
 *
 * Everything about a request is worked out once, here: its bytes, and its counters, numbered from 0. So a run of a
 * hundred million requests has nothing left to do but draw a number.
 *
 * A counter has no model where its limit has none (variants.h), or where its requests match different overrides.
 *
 * Thread: one at a time. Memory: heap. */
#ifndef HR_CHAOS_CHECK_KEY_SPACE_H
#define HR_CHAOS_CHECK_KEY_SPACE_H

#include <stdint.h>

#include "base/err.h"
#include "base/rng.h"
#include "chaos/check/variants.h"
#include "limiter/policy/limit_set.h"
#include "node/config/limits/limits_yaml.h"
#include "node/text/problem.h"
#include "rpc/api/params.h"

/* How many different requests the mixed workload draws from. */
#define HR_SHAPES_MAX 4096

struct hr_sim_touch {
    uint32_t limit, counter; /* limit: among the variants */
    uint64_t cost;
};

struct hr_shape {
    uint64_t cost;
    bool holds;        /* a concurrency limit among its own: the answer names leases, which are to be released */
    bool has_penalty;  /* among its own: the answer has rows */
    bool rule_decides; /* no limit is asked */
    bool is_partial;   /* it also touches a counter that has no model, and may be denied by that */
    const struct hr_access_rule *rule; /* the first that matches, or NULL */
    uint32_t touch_count;              /* enforced limits alone */
    uint32_t unmodelled_count;         /* touches of counters without a model, which follow the others */
    struct hr_sim_touch *touches;      /* in the file's order */
    struct hr_span params;             /* packed: a check without an id */
    struct hr_params *unpacked;        /* the same, for an id to be added: large, and seldom looked at */
};

struct hr_key_space {
    const struct hr_limits_file *limits; /* the variants */
    struct hr_variants variants;
    struct hr_limit_set set; /* of the file, which is borrowed */
    void *set_memory;
    uint32_t shape_count, counter_count;
    struct hr_shape *shapes;
    struct hr_params *unpacked;
    uint32_t *counter_limits; /* of each counter, its limit */
    uint32_t *watched;        /* of each limit, the counter that most requests touch; UINT32_MAX: none does */
    char *text;               /* what all spans point into */
};

/* The limits are borrowed until free. NULL: *ret_problem says why. */
struct hr_key_space *hr_key_space_new(const struct hr_limits_file *limits, uint32_t keys, uint64_t seed,
                                      struct hr_problem *ret_problem);

/* The same for the customer workload (customers.h): shape n is the request of customer n, at cost 1. */
struct hr_key_space *hr_key_space_of_customers(const struct hr_limits_file *limits, uint32_t customers, uint64_t seed,
                                               struct hr_problem *ret_problem);

/* The same for given requests: shape n is checks[n], the packed params of a check, which is borrowed. On failure
 * *ret_invalid is the number of the check that the problem is about. */
struct hr_key_space *hr_key_space_of_checks(const struct hr_limits_file *limits, const struct hr_span *checks,
                                            uint32_t count, uint32_t *ret_invalid, struct hr_problem *ret_problem);

void hr_key_space_free(struct hr_key_space *universe);

#endif
