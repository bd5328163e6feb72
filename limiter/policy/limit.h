/* One entry of a limits file, as plain data. The parser of a file or message fills it in. The limiter compiles an array
 * of limits into a limit set and never modifies them.
 *
 * All pointers are borrowed and must outlive the limit set. */
#ifndef HR_LIMITER_POLICY_LIMIT_H
#define HR_LIMITER_POLICY_LIMIT_H

#include <stdint.h>

#include "base/err.h"
#include "base/span.h"
#include "base/units.h"
#include "limiter/algorithm/capability.h"
#include "limiter/calendar/calendar.h"
#include "limiter/calendar/zone.h"
#include "limiter/policy/address.h"
#include "limiter/policy/status_set.h"

/* Bounds that docs/reference/limits-file.md specifies. */
#define HR_LIMIT_NAME_BYTES_MAX 64
#define HR_ATTRIBUTES_MAX 32
#define HR_ATTRIBUTE_NAME_BYTES_MAX 64
#define HR_ATTRIBUTE_VALUE_BYTES_MAX 1024
#define HR_LOG_LIMIT_MAX 100000 /* largest capacity of a sliding log */

/* Fractions are in parts per million. */
#define HR_PPM 1000000U
#define HR_RESERVE_PPM_DEFAULT 200000U

/* Implementation bounds. */
#define HR_LIMITS_MAX 16384  /* limits in one set */
#define HR_CONDITIONS_MAX 32 /* attributes in one `when` */
#define HR_PATTERNS_MAX 1024 /* patterns in one condition's list */
#define HR_TOUCHED_MAX 128   /* limits that one request may touch */
#define HR_COSTS_MAX 256     /* entries of one limit's `cost` */
#define HR_COST_FACTORS_MAX 8
#define HR_OVERRIDES_MAX 250
#define HR_PENALTY_STEPS_MAX 8
#define HR_WARN_LEVELS_MAX 7
#define HR_STRIKES_MAX 65535             /* largest `after` of a penalty step */
#define HR_SCALE_PPM_MAX (1000 * HR_PPM) /* largest `scale` of an override */

enum hr_mode { HR_ENFORCE, HR_SHADOW };
enum hr_scope { HR_SCOPE_REGION, HR_SCOPE_GLOBAL };
enum hr_cap_mode { HR_CAP_STRICT, HR_CAP_LOOSE };
enum hr_on_partition { HR_PARTITION_SHARE, HR_PARTITION_WHOLE, HR_PARTITION_OBSERVED };
enum hr_durability { HR_PERIODIC, HR_MEMORY, HR_RESERVED };
enum hr_on_full { HR_FULL_EVICT, HR_FULL_REFUSE };
enum hr_window_start { HR_STARTS_CLOCK, HR_STARTS_FIRST_USE };
enum hr_on_unavailable { HR_UNAVAILABLE_LOCAL, HR_UNAVAILABLE_ALLOW, HR_UNAVAILABLE_DENY };

/* The algorithm and numbers of a limit. Fields that the algorithm does not use are 0. */
struct hr_rule {
    enum hr_algorithm algorithm;
    enum hr_calendar_unit unit; /* quota */
    uint64_t capacity;          /* burst, N of a window, quota or slots; `limit` in answers. 1 to HR_COST_MAX */
    uint64_t rate;              /* N of "N per P": buckets. 1 to HR_COST_MAX */
    union {
        uint64_t period_ns;          /* P: buckets and windows. 1 to HR_PERIOD_NS_MAX */
        uint64_t absent_zone_digest; /* a dormant quota, which has no `zone`; 0 is UTC */
    };
    uint64_t ttl_ns;            /* concurrency. HR_NS_PER_MS to HR_PERIOD_NS_MAX */
    const struct hr_zone *zone; /* quota; NULL is UTC */
    struct hr_span zone_name;   /* quota: as written, for display */
    uint64_t max_hold_ns;       /* concurrency: a lease is not renewed past this age; 0: unbounded */
    uint32_t ratio_ppm;         /* retry budget: retries per first try within period_ns, 0 to HR_PPM */
    union {
        uint32_t min_retries; /* retry budget; `capacity` is the same number, but at least 1 */
        uint32_t anchor_day;  /* a weekly quota, only in the simulator's checkers; the limiter has it in hr_limit */
    };
    enum hr_window_start starts; /* fixed window */
};

/* A range of numbers. The bounds are decimal texts; an empty text means unbounded. */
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
    bool is_unquoted;    /* exact: as written in YAML; only notes use it */
    struct hr_span text; /* the exact value, the glob, the network as written, or the list's name */
    struct hr_cidr cidr;
    const struct hr_list *list; /* points into the policy */
    const struct hr_number_range *range;
};

/* One entry of `when`. It holds if any pattern matches; `negated` inverts the result. An absent attribute matches only
 * negated patterns. */
struct hr_condition {
    struct hr_span attribute;
    bool negated;
    uint32_t pattern_count; /* 1 to HR_PATTERNS_MAX */
    const struct hr_pattern *patterns;
};

/* Conditions that must all hold. An empty list always holds. */
struct hr_when {
    const struct hr_condition *conditions;
    uint32_t count;
};

/* One entry of `cost`: a fixed amount, the product of attributes, or the sum of attributes times their weights. */
struct hr_cost {
    struct hr_when when;
    uint64_t amount; /* without `from`: 0 to HR_COST_MAX */
    const struct hr_span *from;
    const uint64_t *weights; /* of a sum: one for each of `from`; else NULL */
    uint32_t from_count;     /* 0 to HR_COST_FACTORS_MAX */
    bool has_default;
    uint64_t default_value; /* used for each missing attribute */
    uint64_t max;           /* upper bound of the product or sum; 0: unbounded */
};

/* One entry of `overrides`. Its rule has the limit's algorithm. Only a bucket's override may change the period. */
struct hr_override {
    struct hr_when when;
    struct hr_rule rule; /* the limit's rule with the override's numbers, or scaled by hr_rule_scale */
    uint32_t scale_ppm;  /* as written; valid if is_scaled */
    bool is_scaled;
    bool denies_all, is_stretched; /* as in hr_limit */
};

enum hr_penalty_action { HR_PENALTY_REDUCE, HR_PENALTY_CHALLENGE, HR_PENALTY_BLOCK };

struct hr_penalty_step {
    uint32_t after; /* strikes: 1 to HR_STRIKES_MAX, and more than in the previous step */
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

/* A member that a limits file can set has a row in limit_field.h. */
struct hr_limit {
    struct hr_span name;
    uint32_t key_count; /* 0: one counter for all requests */
    uint32_t when_count;
    const struct hr_span *key; /* attribute names, in the file's order, no duplicates */
    const struct hr_condition *when;
    struct hr_rule rule;
    enum hr_mode mode;
    enum hr_scope scope;
    uint32_t reserve_ppm; /* global: the fraction of its share that a region never lends, 0 to HR_PPM; else 0 */
    uint32_t slack_ppm; /* global: the fraction by which all shares together may exceed the cap, 0 to HR_PPM; else 0 */
    enum hr_durability durability;
    enum hr_on_unavailable on_unavailable;
    enum hr_cap_mode cap;              /* loose only with scope global */
    enum hr_on_partition on_partition; /* loose caps only */
    enum hr_on_full on_full;           /* `evict` applies only if hr_limit_can_evict */
    uint8_t anchor_day;                /* a quota's first day: 1 to 31, or 1 (Monday) to 7; 0 means 1 */
    bool denies_all;                   /* the amount is 0, as in `0/s`; the rule has 1 instead */
    bool is_stretched;                 /* the rate was written with a fraction; used only for notes on the file */
    bool count_denied;                 /* a denied request is charged too */
    bool audit;                        /* log every decision that touches the limit */
    bool hidden;                       /* response headers leave it out */
    bool keep_previous;                /* quota: the count of the last period can be read (memory/previous.h) */
    bool implies_durability;           /* a strict cap that does not set it, and so is `reserved` */
    bool implies_on_unavailable;       /* a strict cap that does not set it, and so has `deny` */
    bool has_canary;
    uint32_t canary_ppm; /* if has_canary: the fraction of keys that is enforced, 0 to HR_PPM */
    uint32_t warn_count;
    /* In the order in which a key reaches them. For warn_at, parts of the capacity: 1 to HR_PPM, ascending. For
     * warn_left, units: 0 to HR_COST_MAX, descending. */
    uint64_t warn_levels[HR_WARN_LEVELS_MAX];
    bool has_warn_left;  /* the levels are those of warn_left, not of warn_at */
    bool warn_in_shadow; /* a key in shadow gets notices too */
    uint32_t jitter_ppm; /* 0 to HR_PPM */
    uint16_t cost_count, override_count;
    const struct hr_cost *costs;           /* the first match applies; without one, the request's cost */
    const struct hr_override *overrides;   /* the first match applies */
    const struct hr_penalty *penalty;      /* NULL: none */
    const struct hr_status_set *refund_on; /* the reported statuses that give the cost back; NULL: none */
    struct hr_span anchor_from;            /* the attribute with the anchor day; anchor_day applies if it is absent */
    struct hr_when retry_when;             /* retry budget: which requests are retries */
    struct hr_span shard_by;               /* the attribute that selects the partition (placement.h), or empty */
    struct hr_span shard_with;             /* the limit whose counter for that value gives the partition, or empty */
    struct hr_span description;
    struct hr_span borrow_from; /* the name of the bucket that lends to this one (decide/loan.h), or empty */
    struct hr_span amount_from; /* the attribute with the key's own number, or empty */
    uint64_t amount_max;        /* a larger number counts as this one; 0: unbounded */
};

static inline bool hr_limit_is_loose(const struct hr_limit *limit)
{
    return limit->cap == HR_CAP_LOOSE;
}

static inline bool hr_limit_is_strict(const struct hr_limit *limit)
{
    return limit->scope == HR_SCOPE_GLOBAL && limit->cap == HR_CAP_STRICT;
}

/* False for a level of warn_left that a key with this capacity would have reached before it spends anything. */
static inline bool hr_limit_level_applies(const struct hr_limit *limit, uint32_t index, uint64_t capacity)
{
    return !limit->has_warn_left || limit->warn_levels[index] < capacity;
}

/* A limit that has applied to none of so many requests is noted as unused. */
#define HR_UNUSED_REQUESTS_MIN 100

/* Decision counts of one limit: requests that were charged to it, and requests that it denied (or would have, in shadow
 * mode). Peeks, and requests that only another limit denied, are not counted. */
struct hr_tally {
    uint64_t admitted, denied;
    uint64_t shadow_denied, canary_denied; /* the parts of `denied` that `mode` or `canary` did not enforce */
    uint64_t returned; /* admissions undone since; they offset later ones, because `admitted` never decreases */
};
struct hr_attribute {
    struct hr_span name, value;
};

/* Why a request is resolved. Except in a check, only rules that allow have an effect. */
enum hr_purpose {
    HR_FOR_CHECK,
    HR_FOR_CHARGE, /* or a refund */
    HR_FOR_REPORT, /* the cost is read only for limits that refund it */
    HR_FOR_RESET,  /* no cost is read, and no rule applies */
    HR_FOR_USAGE,  /* likewise, but the other terms are read */
};

/* A number for an attribute: the cost for the limits that have it in their key, or its actual amount (terms_of.h). */
struct hr_key_cost {
    struct hr_span attribute;
    uint64_t cost; /* 0 to HR_COST_MAX */
};

/* The attribute `path` and full_path in the case that the end user wrote, for attributes with `match` (path_key.h).
 * Each is empty if the sender has not changed it. */
struct hr_written_paths {
    struct hr_span path, full_path;
};

/* One request as the limiter sees it. The decoder guarantees that attribute names are unique. */
struct hr_request {
    const struct hr_attribute *attributes;
    uint32_t attribute_count; /* 1 to HR_ATTRIBUTES_MAX */
    bool peek;
    bool only_reserves;           /* charge nothing; only reserve the units in the store (durability reserved) */
    bool is_trial;                /* provisional: only the final decision counts as admitted or denied */
    bool has_waited;              /* an earlier try got HR_E_PENDING, and was counted as demand */
    bool brief;                   /* omit the rows' remaining and reset_after_ms */
    uint64_t cost;                /* 0 to HR_COST_MAX */
    uint64_t serial;              /* unique among this limiter's requests; slot leases are named after it */
    uint64_t names;               /* equal for requests with the same attribute names in the same order; 0: unknown */
    const struct hr_span *limits; /* restricts the request to the limits with these names */
    uint32_t limit_count;         /* 0: all */
    enum hr_purpose purpose;
    const struct hr_key_cost *key_costs; /* NULL: `cost` holds for all limits */
    uint32_t key_cost_count;
    uint16_t status;    /* of a report */
    uint64_t age_ms;    /* refund: time since the charge */
    bool is_denied;     /* another owner has denied the request */
    bool wants_windows; /* fill in the rows' window_ms */
    bool settles;       /* charge or refund: `cost` corrects the estimate of an earlier check (terms_of.h) */
    bool is_refund;
    bool has_max_wait;
    bool may_wait;        /* token buckets delay too, within max_wait_ms (decide/wait.h) */
    uint32_t max_wait_ms; /* if has_max_wait: a limit denies what it would delay for longer; of a refund: see wait.h */
    struct hr_span other_path; /* if not empty: how some servers read the attribute `path` */
    struct hr_span cost_from;  /* if `settles`: the attribute that has the estimate; empty: the check's cost had it */
    struct hr_span full_path;  /* if not empty: the second value of `path` (stage.h) */
    struct hr_span other_full_path; /* likewise, of other_path */
    struct hr_written_paths written;
    const struct hr_key_cost
        *actuals; /* if `settles`: the actual amounts of attributes, in place of cost_from and cost */
    const struct hr_attribute *invalid; /* attributes that the sender could not read, with the reasons (invalid.h) */
    uint32_t actual_count, invalid_count;
};

static inline bool hr_request_selects(const struct hr_request *request, const struct hr_limit *limit)
{
    bool selects = request->limit_count == 0;
    for (uint32_t i = 0; i < request->limit_count; i++) {
        selects |= hr_span_equal(request->limits[i], limit->name);
    }
    return selects;
}

static inline bool hr_limit_refunds_on(const struct hr_limit *limit, uint16_t status)
{
    return limit->refund_on != NULL && status != HR_STATUS_HUNG_UP && hr_status_set_has(limit->refund_on, status);
}

/* True if a report gives its cost back to this limit. A cost of 0 overrules the limit's own cost too. */
static inline bool hr_report_refunds_to(const struct hr_request *report, const struct hr_limit *limit)
{
    return hr_limit_refunds_on(limit, report->status) && (report->cost > 0 || report->key_cost_count > 0) &&
           hr_request_selects(report, limit);
}

/* The fastest path that can decide a limit. The general path (decide/check.c) supports every limit. */
enum hr_path {
    HR_PATH_GENERAL,
    HR_PATH_CROSS_SHARD, /* another worker needs only the counter and the cost (cross_shard.h) */
    HR_PATH_FAST,        /* as above, and decide/fast_path.h supports it too */
};
enum hr_path hr_limit_path(const struct hr_limit *limit);

/* What keeps a limit from HR_PATH_FAST, or its counters from being hot, in the words of a limits file. NULL: nothing
 * does. is_strict: it is a strict cap, and there are other regions. */
const char *hr_limit_why_not_fast(const struct hr_limit *limit);
const char *hr_limit_why_not_hot(const struct hr_limit *limit, bool is_strict);

bool hr_limit_has_in_key(const struct hr_limit *limit, struct hr_span attribute);

/* True for a rate limit whose guarantees allow its counters to be evicted. */
bool hr_limit_can_evict(const struct hr_limit *limit);

const char *hr_algorithm_name(enum hr_algorithm algorithm);

static inline uint64_t hr_rule_capacity_max(const struct hr_rule *rule)
{
    return hr_algorithm_has_log(rule->algorithm) ? HR_LOG_LIMIT_MAX : HR_COST_MAX;
}

/* Validates a rule's numbers. Returns NULL, or an error message for the author of the limit. */
const char *hr_rule_fault(const struct hr_rule *rule);

/* Scales the rule's amounts by ppm / HR_PPM, rounded down but to at least 1. If a bucket's scaled rate is not whole,
 * its period is lengthened to keep the rate exact. ppm is 1 to HR_SCALE_PPM_MAX. Not for a retry budget. */
struct hr_rule hr_rule_scale(const struct hr_rule *rule, uint32_t ppm);

/* Limit and attribute names match [A-Za-z0-9_.-]{1,64}. An attribute value is 0 to 1,024 bytes of UTF-8 (RFC 3629)
 * without NUL. */
bool hr_limit_name_is_valid(struct hr_span name);
bool hr_attribute_name_is_valid(struct hr_span name);
bool hr_attribute_value_is_valid(struct hr_span value);

/* Node and region names match [a-z0-9-]{1,64}. */
bool hr_node_name_is_valid(struct hr_span name);

#endif
