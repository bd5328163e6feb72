/* Limit: one named rule of a limits file, as plain data. Whoever reads a file or a message fills it in; the limiter
 * compiles an array of them into a limit set and never changes them.
 *
 * Everything pointed to is borrowed and outlives the limit set. Integers only, units in names. */
#ifndef HR_LIMITER_POLICY_LIMIT_H
#define HR_LIMITER_POLICY_LIMIT_H

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"
#include "base/span.h"
#include "base/units.h"
#include "limiter/calendar/calendar.h"
#include "limiter/calendar/zone.h"
#include "limiter/policy/address.h"
#include "limiter/policy/status_set.h"

/* Bounds of docs/LIMITS.md. */
#define HR_LIMIT_NAME_BYTES_MAX 64
#define HR_ATTRIBUTES_MAX 32
#define HR_ATTRIBUTE_NAME_BYTES_MAX 64
#define HR_ATTRIBUTE_VALUE_BYTES_MAX 1024
#define HR_LOG_LIMIT_MAX 100000 /* N of a sliding log */

/* Parts of a global cap, in millionths. */
#define HR_PPM 1000000U
#define HR_RESERVE_PPM_DEFAULT 200000U

/* Bounds of our own. */
#define HR_LIMITS_MAX 16384  /* limits in one set */
#define HR_CONDITIONS_MAX 32 /* attributes in one `when` */
#define HR_PATTERNS_MAX 1024 /* patterns in one condition's list */
#define HR_TOUCHED_MAX 128   /* limits that one request may touch */
#define HR_COSTS_MAX 256     /* entries of one limit's `cost` */
#define HR_COST_FACTORS_MAX 8
#define HR_OVERRIDES_MAX 250
#define HR_PENALTY_STEPS_MAX 8
#define HR_STRIKES_MAX 65535             /* `after` of a step */
#define HR_SCALE_PPM_MAX (1000 * HR_PPM) /* of an override */

/* Enum value (stored: append only), name in files and answers, operations (algorithm.h). */
#define HR_ALGORITHM_LIST(X)                                      \
    X(HR_TOKEN_BUCKET, "token_bucket", hr_token_bucket_ops)       \
    X(HR_GCRA, "gcra", hr_token_bucket_ops)                       \
    X(HR_LEAKY_BUCKET, "leaky_bucket", hr_leaky_bucket_ops)       \
    X(HR_FIXED_WINDOW, "fixed_window", hr_fixed_window_ops)       \
    X(HR_SLIDING_WINDOW, "sliding_window", hr_sliding_window_ops) \
    X(HR_SLIDING_LOG, "sliding_log", hr_sliding_log_ops)          \
    X(HR_QUOTA, "quota", hr_quota_ops)                            \
    X(HR_CONCURRENCY, "concurrency", hr_concurrency_ops)          \
    X(HR_RETRY_BUDGET, "retry_budget", hr_retry_budget_ops)

enum hr_algorithm {
#define X(value, name, operations) value,
    HR_ALGORITHM_LIST(X)
#undef X
};

enum hr_mode { HR_ENFORCE, HR_SHADOW };
enum hr_scope { HR_SCOPE_REGION, HR_SCOPE_GLOBAL };
enum hr_cap_mode { HR_CAP_STRICT, HR_CAP_LOOSE };
enum hr_on_partition { HR_PARTITION_SHARE, HR_PARTITION_WHOLE };
enum hr_durability { HR_PERIODIC, HR_MEMORY, HR_RESERVED };
enum hr_on_full { HR_FULL_EVICT, HR_FULL_REFUSE };
enum hr_on_unavailable { HR_UNAVAILABLE_LOCAL, HR_UNAVAILABLE_ALLOW, HR_UNAVAILABLE_DENY };

/* The numbers of a limit. Fields that its algorithm does not have are 0. */
struct hr_rule {
    enum hr_algorithm algorithm;
    enum hr_calendar_unit unit; /* quota */
    uint64_t capacity;          /* b, N of a window, quota or slots: what answers call `limit`. 1 to HR_COST_MAX */
    uint64_t rate;              /* N of "N per P": buckets. 1 to HR_COST_MAX */
    uint64_t period_ns;         /* P: buckets and windows. 1 to HR_PERIOD_NS_MAX */
    uint64_t ttl_ns;            /* concurrency. HR_NS_PER_MS to HR_PERIOD_NS_MAX */
    const struct hr_zone *zone; /* quota; NULL is UTC */
    struct hr_span zone_name;   /* quota: as it was written, for people */
    uint64_t max_hold_ns;       /* concurrency: a lease is not renewed past this age; 0: no bound */
    uint32_t ratio_ppm;         /* retry budget, whose window is period_ns: retries per first try, 0 to HR_PPM */
    uint32_t min_retries;       /* retry budget; its capacity is this, or 1 if this is 0 */
};

/* Bounds of a number, as decimal texts; an empty one is no bound. */
struct hr_number_range {
    struct hr_span low, high;
    bool includes_low, includes_high; /* at_least and at_most, rather than above and below */
};

struct hr_list;

/* One alternative of a condition. */
struct hr_pattern {
    enum { HR_MATCH_EXACT, HR_MATCH_GLOB, HR_MATCH_CIDR, HR_MATCH_LIST, HR_MATCH_RANGE } kind;
    bool negated;        /* {not: X} as an entry of a list */
    bool ignores_case;   /* list: the attribute has fold_case */
    bool ignores_space;  /* list: the attribute has trim */
    struct hr_span text; /* exact and glob; as written for cidr; the name of a list */
    struct hr_cidr cidr;
    const struct hr_list *list; /* one of the policy's */
    const struct hr_number_range *range;
};

/* One entry of `when`: holds where any pattern matches; negated turns the whole around. An absent attribute matches
 * no pattern but a negated one. */
struct hr_condition {
    struct hr_span attribute;
    bool negated;
    uint32_t pattern_count; /* 1 to HR_PATTERNS_MAX */
    const struct hr_pattern *patterns;
};

/* Conditions that must all hold; none always do. */
struct hr_when {
    const struct hr_condition *conditions;
    uint32_t count;
};

/* One entry of `cost`: a fixed amount, or the product of attributes. */
struct hr_cost {
    struct hr_when when;
    uint64_t amount; /* without `from`: 0 to HR_COST_MAX */
    const struct hr_span *from;
    uint32_t from_count; /* 0 to HR_COST_FACTORS_MAX */
    bool has_default;
    uint64_t default_value; /* stands for each attribute that is missing */
    uint64_t max;           /* a larger product costs this much; 0: no bound */
};

/* One entry of `overrides`. Its rule has the limit's algorithm and, but for a bucket, the limit's period. */
struct hr_override {
    struct hr_when when;
    struct hr_rule rule; /* complete: the limit's with the override's numbers, or scaled by hr_rule_scale */
    uint32_t scale_ppm;  /* as written, where is_scaled */
    bool is_scaled;
    bool denies_all, is_stretched; /* as in hr_limit */
};

enum hr_penalty_action { HR_PENALTY_REDUCE, HR_PENALTY_CHALLENGE, HR_PENALTY_BLOCK };

struct hr_penalty_step {
    uint32_t after; /* strikes: 1 to HR_STRIKES_MAX, and more than the step before */
    enum hr_penalty_action action;
    uint32_t to_ppm; /* reduce: above 0 and below HR_PPM */
    uint64_t for_ns;
};

struct hr_penalty {
    uint64_t within_ns;
    struct hr_status_set on_status;
    uint32_t step_count; /* 1 to HR_PENALTY_STEPS_MAX */
    struct hr_penalty_step steps[HR_PENALTY_STEPS_MAX];
};

struct hr_limit {
    struct hr_span name;
    uint32_t key_count; /* 0: one counter for all requests */
    uint32_t when_count;
    const struct hr_span *key; /* attribute names, in the file's order, no duplicates */
    const struct hr_condition *when;
    struct hr_rule rule;
    enum hr_mode mode;
    enum hr_scope scope;
    uint32_t reserve_ppm; /* global: the part of its share that a region never lends, 0 to HR_PPM; else 0 */
    uint32_t slack_ppm;   /* global: how much above the cap all regions together may hold, 0 to HR_PPM; else 0 */
    enum hr_durability durability;
    enum hr_on_unavailable on_unavailable;
    enum hr_cap_mode cap;              /* loose only with scope global */
    enum hr_on_partition on_partition; /* of a loose cap */
    enum hr_on_full on_full;           /* evict holds only where hr_limit_can_evict */
    uint8_t anchor_day;                /* monthly quota: its period begins on this day, 1 to 31; 0: the first */
    bool denies_all;                   /* the amount is 0, as in `0/s`; the rule then has 1 in its place */
    bool is_stretched;                 /* the rate was written with a fraction; only for notes */
    bool count_denied;                 /* a denied request is charged too */
    bool audit;                        /* the decision log has every decision that touches it */
    bool has_canary;
    uint32_t canary_ppm; /* has_canary: the part of the keys that is enforced, 0 to HR_PPM */
    uint32_t warn_ppm;   /* 0: never */
    uint32_t jitter_ppm; /* 0 to HR_PPM */
    uint16_t cost_count, override_count;
    const struct hr_cost *costs;         /* the first that matches holds; if none does, the request's cost */
    const struct hr_override *overrides; /* the first that matches holds */
    const struct hr_penalty *penalty;    /* NULL: none */
    struct hr_span anchor_from;          /* the attribute with the anchor day; where it is absent, anchor_day holds */
    struct hr_when retry_when;           /* retry budget: which requests are retries */
    struct hr_span shard_by;             /* the attribute whose value places its counters (placement.h); or empty */
    struct hr_span shard_with;           /* they go where the limit of this name has that value's counter; or empty */
    struct hr_span description;
};

static inline bool hr_limit_is_loose(const struct hr_limit *limit)
{
    return limit->cap == HR_CAP_LOOSE;
}

static inline bool hr_limit_is_strict(const struct hr_limit *limit)
{
    return limit->scope == HR_SCOPE_GLOBAL && limit->cap == HR_CAP_STRICT;
}

/* What one limit has decided: requests that it was charged for, and requests that it denied (in
 * shadow: would have). One that it had room for and another limit denied is neither; peeks are not counted. */
struct hr_tally {
    uint64_t admitted, denied;
    uint64_t shadow_denied, canary_denied; /* of `denied`, those that changed no answer: by `mode`, and by `canary` */
    uint64_t returned; /* of those admitted, given back since; for what is counted never goes down, the next are not */
};
struct hr_attribute {
    struct hr_span name, value;
};

/* What a request is resolved for. But for a check, only a rule that allows has any effect. */
enum hr_purpose {
    HR_FOR_CHECK,
    HR_FOR_CHARGE, /* or a refund */
    HR_FOR_REPORT, /* no cost is read */
    HR_FOR_RESET,  /* no cost is read, and no rule applies */
};

/* One request as the limiter sees it. Names are unique among its attributes: the decoder's duty. */
struct hr_request {
    const struct hr_attribute *attributes;
    uint32_t attribute_count; /* 1 to HR_ATTRIBUTES_MAX */
    bool peek;
    bool is_ahead;   /* nothing is charged: only what it would spend is asked of the store (durability reserved) */
    bool is_trial;   /* a denial is not counted, nor a part that is taken: that is for whoever has the last word */
    bool brief;      /* leave the rows' remaining and reset_after_ms out: nobody asks for them */
    uint64_t cost;   /* 0 to HR_COST_MAX */
    uint64_t serial; /* unique among this limiter's requests: leases are named by it */
    uint64_t names;  /* requests that share a number have the same names in the same order; 0: it is not known */
    const struct hr_span *limits; /* the names of the only limits that it may touch */
    uint32_t limit_count;         /* 0: all */
    enum hr_purpose purpose;
    uint64_t age_ms;    /* of a refund: how long ago the charge was */
    bool is_denied;     /* another owner has denied it */
    bool wants_windows; /* the rows' window_ms is asked for */
};

/* The shortest way by which a limit may be decided. The general path (check.c) implements everything. */
enum hr_path {
    HR_PATH_GENERAL,
    HR_PATH_YES_OR_NO, /* another worker needs only the counter and the request's cost (cross_shard.h) */
    HR_PATH_FAST,      /* that, and fast_path.h */
};
enum hr_path hr_limit_path(const struct hr_limit *limit);

/* Is it a rate that promises nothing which eviction would break? */
bool hr_limit_can_evict(const struct hr_limit *limit);

const char *hr_algorithm_name(enum hr_algorithm algorithm);

/* What is wrong with a rule's numbers: NULL where nothing is, else what was expected, in words for the person who wrote
 * it. */
const char *hr_rule_fault(const struct hr_rule *rule);

/* The rule with its amounts times ppm / HR_PPM, rounded down but at least 1. A bucket whose rate does not divide gets a
 * longer period instead, so that it stays exact. ppm is 1 to HR_SCALE_PPM_MAX. Not for a retry budget. */
struct hr_rule hr_rule_scale(const struct hr_rule *rule, uint32_t ppm);

/* The valid shapes: a limit's name [A-Za-z0-9_.-]{1,64}, an attribute's name the same, and an attribute's
 * value: 0 to 1,024 bytes of UTF-8 (RFC 3629) without NUL. */
bool hr_limit_name_is_valid(struct hr_span name);
bool hr_attribute_name_is_valid(struct hr_span name);
bool hr_attribute_value_is_valid(struct hr_span value);

/* Of a node or a region: [a-z0-9-]{1,64}. */
bool hr_node_name_is_valid(struct hr_span name);

#endif
