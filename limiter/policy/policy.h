/* Policy: the sections of a limits file other than `limits` (attributes, lists, signals, rules), as plain data.
 *
 * All pointers are borrowed and must outlive the limit set. Names are unique within a section. */
#ifndef HR_LIMITER_POLICY_POLICY_H
#define HR_LIMITER_POLICY_POLICY_H

#include <stdint.h>

#include "base/span.h"
#include "limiter/policy/limit.h"
#include "limiter/policy/list.h"
#include "limiter/policy/status_set.h"

#define HR_DECLARED_ATTRIBUTES_MAX 32
#define HR_LISTS_MAX 256
#define HR_SIGNALS_MAX 64
#define HR_ACCESS_RULES_MAX 1024

/* Bound of a request's attributes, including derived attributes and signals. */
#define HR_STAGED_MAX (HR_ATTRIBUTES_MAX + HR_DECLARED_ATTRIBUTES_MAX + HR_SIGNALS_MAX)

#define HR_SIGNAL_PREFIX "signal."
#define HR_NUMBER_TEXT_BYTES 32

/* One field of a GeoIP database. `look_up` returns false if the address has no value. The value points into the
 * database or into `buffer`, which has HR_NUMBER_TEXT_BYTES. `look_up` is thread-safe and does no I/O. */
struct hr_geoip {
    bool (*look_up)(const void *context, const struct hr_cidr *address, char *buffer, struct hr_span *ret_value);
    const void *context;
};

/* One entry of `attributes`. */
struct hr_declared_attribute {
    struct hr_span name;
    bool is_ip, is_integer, fold_case, trim;
    uint8_t v4_prefix, v6_prefix; /* is_ip: prefix length used in keys; 32 and 128 for the whole address */
    struct hr_span of;            /* derived: the attribute that it is derived from; else empty */
    struct hr_geoip geoip;        /* derived from an address */
    struct hr_span match;         /* derived from a path: a pattern in which {} is the value; else empty */
};

enum hr_signal_kind { HR_SIGNAL_BREAKER, HR_SIGNAL_GAUGE };

struct hr_signal {
    struct hr_span name;      /* "payments" */
    struct hr_span attribute; /* "signal.payments" */
    enum hr_signal_kind kind;
    uint32_t above_ppm;          /* breaker: opens when the fraction of errors exceeds this */
    struct hr_when when;         /* breaker: which reports count */
    struct hr_status_set errors; /* breaker */
    uint64_t min_requests;       /* breaker: at least 1 */
    uint64_t window_ns;          /* breaker */
    uint64_t cool_down_ns;       /* breaker */
    uint64_t ttl_ns;             /* gauge */
};

enum hr_access { HR_ACCESS_ALLOW, HR_ACCESS_DENY, HR_ACCESS_REQUIRE_LIMIT };

/* One entry of `rules`. Its name differs from the names of all limits. */
struct hr_access_rule {
    struct hr_when when;
    struct hr_span name;
    enum hr_access action;
    bool audit; /* log every request that the rule matches */
};

struct hr_policy {
    uint32_t attribute_count, list_count, signal_count, rule_count;
    const struct hr_declared_attribute *attributes;
    const struct hr_list *lists;
    const struct hr_signal *signals;
    const struct hr_access_rule *rules;
};

/* Returns NAME for an attribute called signal.NAME, else an empty span. */
struct hr_span hr_signal_name_in(struct hr_span attribute);

/* Lookups by name; NULL if not found. policy may be NULL. */
const struct hr_declared_attribute *hr_policy_attribute(const struct hr_policy *policy, struct hr_span name);
const struct hr_list *hr_policy_list(const struct hr_policy *policy, struct hr_span name);
const struct hr_signal *hr_policy_signal(const struct hr_policy *policy, struct hr_span name);
const struct hr_access_rule *hr_policy_rule(const struct hr_policy *policy, struct hr_span name);

#endif
