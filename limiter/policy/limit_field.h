/* The table of the fields of a limit. The parser, limits.get and the choice of the fast path all read it. A unit test
 * holds docs/limits.schema.json against it.
 *
 * Thread: any. Pure. */
#ifndef HR_LIMITER_POLICY_LIMIT_FIELD_H
#define HR_LIMITER_POLICY_LIMIT_FIELD_H

#include <stddef.h>
#include <stdint.h>

#include "limiter/policy/limit.h"

/* Append only: error messages list the keys in this order. Columns:
 *   1. the enum value
 *   2. the key in a limits file
 *   3. an expression that is true if `limit` has the field, with a value other than its default
 *   4. its type: BOOL, PERCENT, DURATION or CHOICE of a member of struct hr_limit, which is then read and written
 *      without further code; or CUSTOM. A choice lists its names in the order of the member's enum.
 * Optional members of struct hr_limit_field_spec follow. */
/* clang-format off */
#define HR_LIMIT_FIELD_LIST(X)                                                                                         \
    X(HR_FIELD_NAME, "name", true, CUSTOM, .is_fast = true)                                                            \
    X(HR_FIELD_DESCRIPTION, "description", limit->description.bytes > 0, CUSTOM, .is_fast = true)                      \
    X(HR_FIELD_KEY, "key", limit->key_count > 0, CUSTOM, .is_fast = true)                                              \
    X(HR_FIELD_WHEN, "when", limit->when_count > 0, CUSTOM, .is_fast = true)                                           \
    X(HR_FIELD_ALGORITHM, "algorithm", true, CUSTOM, .is_fast = true)                                                  \
    X(HR_FIELD_RATE, "rate", hr_algorithm_has_rate(limit->rule.algorithm), CUSTOM,                                     \
      .parameter_of = HR_HAS_RATE, .is_fast = true)                                                                    \
    X(HR_FIELD_BURST, "burst", hr_algorithm_is_bucket(limit->rule.algorithm) && !limit->denies_all, CUSTOM,            \
      .parameter_of = HR_IS_BUCKET, .is_fast = true)                                                                   \
    X(HR_FIELD_QUOTA, "quota", hr_algorithm_has_calendar(limit->rule.algorithm), CUSTOM,                               \
      .parameter_of = HR_HAS_CALENDAR, .is_fast = true)                                                                \
    X(HR_FIELD_TIME_ZONE, "time_zone", limit->rule.zone != NULL, CUSTOM,                                               \
      .parameter_of = HR_HAS_CALENDAR, .is_fast = true)                                                                \
    X(HR_FIELD_ANCHOR_DAY, "anchor_day", limit->anchor_day > 0 || limit->anchor_from.bytes > 0, CUSTOM,                \
      .parameter_of = HR_HAS_CALENDAR, .is_hot = true,                                                                 \
      .not_strict = "the regions' shares and loans last for a calendar month")                                         \
    X(HR_FIELD_SLOTS, "slots", hr_algorithm_has_leases(limit->rule.algorithm), CUSTOM,                                 \
      .parameter_of = HR_HAS_LEASES)                                                                                   \
    X(HR_FIELD_TTL, "ttl", limit->rule.ttl_ns > 0, DURATION(rule.ttl_ns), .parameter_of = HR_HAS_LEASES)               \
    X(HR_FIELD_MAX_HOLD, "max_hold", limit->rule.max_hold_ns > 0, DURATION(rule.max_hold_ns),                          \
      .parameter_of = HR_HAS_LEASES)                                                                                   \
    X(HR_FIELD_RETRY_WHEN, "retry_when", limit->retry_when.count > 0, CUSTOM, .parameter_of = HR_HAS_TWIN)             \
    X(HR_FIELD_RATIO, "ratio", limit->retry_when.count > 0, PERCENT(rule.ratio_ppm), .parameter_of = HR_HAS_TWIN)      \
    X(HR_FIELD_MIN_RETRIES, "min_retries", limit->retry_when.count > 0, CUSTOM, .parameter_of = HR_HAS_TWIN)           \
    X(HR_FIELD_WINDOW, "window", limit->retry_when.count > 0, DURATION(rule.period_ns),                                \
      .parameter_of = HR_HAS_TWIN)                                                                                     \
    X(HR_FIELD_COST, "cost", limit->cost_count > 0, CUSTOM, .is_hot = true)                                            \
    X(HR_FIELD_OVERRIDES, "overrides", limit->override_count > 0, CUSTOM, .is_hot = true,                              \
      .not_strict = "its amount is divided among the regions in advance, and cannot depend on the request")            \
    X(HR_FIELD_WARN_AT, "warn_at", limit->warn_count > 0 && !limit->has_warn_left, CUSTOM, .is_hot = true)             \
    X(HR_FIELD_JITTER, "jitter", limit->jitter_ppm > 0, PERCENT(jitter_ppm), .is_hot = true)                           \
    X(HR_FIELD_CANARY, "canary", limit->has_canary, PERCENT(canary_ppm))                                               \
    X(HR_FIELD_PENALTY, "penalty", limit->penalty != NULL, CUSTOM)                                                     \
    X(HR_FIELD_COUNT_DENIED, "count_denied", limit->count_denied, BOOL(count_denied),                                  \
      .not_strict = "a region cannot spend more than its share")                                                       \
    X(HR_FIELD_SCOPE, "scope", limit->scope != HR_SCOPE_REGION, CHOICE(scope, "region", "global"), .is_fast = true)    \
    X(HR_FIELD_RESERVE, "reserve", hr_limit_is_strict(limit) && limit->reserve_ppm != HR_RESERVE_PPM_DEFAULT,          \
      PERCENT(reserve_ppm), .is_fast = true)                                                                           \
    X(HR_FIELD_SLACK, "slack", limit->slack_ppm > 0, PERCENT(slack_ppm), .is_fast = true)                              \
    X(HR_FIELD_MODE, "mode", limit->mode != HR_ENFORCE, CHOICE(mode, "enforce", "shadow"), .is_hot = true)             \
    X(HR_FIELD_DURABILITY, "durability",                                                                               \
      hr_limit_is_strict(limit) ? !limit->implies_durability : limit->durability != HR_PERIODIC,                       \
      CHOICE(durability, "periodic", "memory", "reserved"), .is_fast = true)                                           \
    X(HR_FIELD_ON_UNAVAILABLE, "on_unavailable",                                                                       \
      hr_limit_is_strict(limit) ? !limit->implies_on_unavailable : limit->on_unavailable != HR_UNAVAILABLE_LOCAL,      \
      CHOICE(on_unavailable, "local", "allow", "deny"), .is_fast = true)                                               \
    X(HR_FIELD_SHARD_BY, "shard_by", limit->shard_by.bytes > 0, CUSTOM, .is_fast = true)                               \
    X(HR_FIELD_AUDIT, "audit", limit->audit, BOOL(audit), .is_hot = true)                                              \
    X(HR_FIELD_CAP, "cap", limit->cap != HR_CAP_STRICT, CHOICE(cap, "strict", "loose"), .is_fast = true)               \
    X(HR_FIELD_ON_PARTITION, "on_partition", limit->on_partition != HR_PARTITION_SHARE,                                \
      CHOICE(on_partition, "share", "whole", "observed"), .is_fast = true)                                             \
    X(HR_FIELD_ON_FULL, "on_full", limit->on_full != HR_FULL_EVICT, CHOICE(on_full, "evict", "refuse"),                \
      .is_fast = true)                                                                                                 \
    X(HR_FIELD_HIDDEN, "hidden", limit->hidden, BOOL(hidden), .is_fast = true)                                         \
    X(HR_FIELD_AMOUNT, "amount", limit->amount_from.bytes > 0, CUSTOM,                                                 \
      .not_strict = "its amount is divided among the regions in advance, and cannot depend on the request")            \
    X(HR_FIELD_BORROW_FROM, "borrow_from", limit->borrow_from.bytes > 0, CUSTOM,                                       \
      .not_strict = "a key that borrows gets more than the cap")                                                       \
    X(HR_FIELD_KEEP_PREVIOUS, "keep_previous", limit->keep_previous, BOOL(keep_previous),                              \
      .parameter_of = HR_HAS_CALENDAR, .is_fast = true,                                                                \
      .not_strict = "no region knows what all regions together have spent")                                            \
    X(HR_FIELD_STARTS, "starts", limit->rule.starts != HR_STARTS_CLOCK, CHOICE(rule.starts, "clock", "first_use"))     \
    X(HR_FIELD_REFUND_ON, "refund_on", limit->refund_on != NULL, CUSTOM)                                               \
    X(HR_FIELD_WARN_LEFT, "warn_left", limit->has_warn_left, CUSTOM, .is_hot = true)                                   \
    X(HR_FIELD_WARN_IN_SHADOW, "warn_in_shadow", limit->warn_in_shadow, BOOL(warn_in_shadow), .is_hot = true)
/* clang-format on */

enum hr_limit_field {
#define X(value, ...) value,
    HR_LIMIT_FIELD_LIST(X)
#undef X
        HR_LIMIT_FIELDS
};

enum hr_field_type { HR_TYPE_CUSTOM, HR_TYPE_BOOL, HR_TYPE_PERCENT, HR_TYPE_DURATION, HR_TYPE_CHOICE };

struct hr_limit_field_spec {
    const char *name;
    enum hr_field_type type;
    size_t offset; /* of its member in struct hr_limit, unless it is CUSTOM */
    const char *const *choices;
    uint32_t choice_count;

    /* Only algorithms with this capability take the field; 0: all do. An algorithm's first parameter is required. */
    unsigned parameter_of;

    /* The paths other than the general one (enum hr_path) decide a limit that has the field correctly. */
    bool is_fast;

    /* A hot block (limiter/hot/block.h) decides a limit that has the field correctly. is_fast implies it. */
    bool is_hot;

    /* The reason why a strict cap refuses the field; NULL: it is allowed. */
    const char *not_strict;
};

extern const struct hr_limit_field_spec hr_limit_fields[HR_LIMIT_FIELDS];

/* A set of fields has the bit 1 << field for each. */
static inline bool hr_field_is_in(enum hr_limit_field field, uint64_t fields)
{
    return (fields >> field & 1) != 0;
}

/* The set of the fields that a limit has, by column 3. */
uint64_t hr_limit_fields_of(const struct hr_limit *limit);

/* The key of the limit's first field that is not is_fast, or not is_hot either. NULL: it has none. */
const char *hr_limit_field_not_fast(const struct hr_limit *limit);
const char *hr_limit_field_not_hot(const struct hr_limit *limit);

/* The value of a field that is not CUSTOM: 0 or 1, millionths, nanoseconds, or the index of a choice. */
uint64_t hr_limit_field_value(const struct hr_limit *limit, enum hr_limit_field field);

#endif
