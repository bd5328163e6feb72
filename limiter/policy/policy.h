/* Policy: the sections of a limits file that come before its limits (attributes, lists, signals, rules), as plain data.
 *
 * Everything pointed to is borrowed and outlives the limit set. Names are unique within a section. */
#ifndef HR_LIMITER_POLICY_POLICY_H
#define HR_LIMITER_POLICY_POLICY_H

#include <stdbool.h>
#include <stdint.h>

#include "base/span.h"
#include "limiter/policy/limit.h"
#include "limiter/policy/list.h"
#include "limiter/policy/status_set.h"

#define HR_DECLARED_ATTRIBUTES_MAX 32
#define HR_LISTS_MAX 256
#define HR_SIGNALS_MAX 64
#define HR_ACCESS_RULES_MAX 1024

/* A request's attributes with the derived ones and the signals. */
#define HR_STAGED_MAX (HR_ATTRIBUTES_MAX + HR_DECLARED_ATTRIBUTES_MAX + HR_SIGNALS_MAX)

#define HR_SIGNAL_PREFIX "signal."
#define HR_NUMBER_TEXT_BYTES 32

/* One field of a GeoIP database. `look_up` is false where the address has none. The value is in the database's memory
 * or in `buffer`, which has HR_NUMBER_TEXT_BYTES. It may be called on any thread, and does no I/O. */
struct hr_geoip {
    bool (*look_up)(const void *context, const struct hr_cidr *address, char *buffer, struct hr_span *ret_value);
    const void *context;
};

/* One entry of `attributes`. */
struct hr_declared_attribute {
    struct hr_span name;
    bool is_ip, fold_case, trim;
    uint8_t v4_prefix, v6_prefix; /* is_ip: the bits that make a key; 32 and 128 for the whole address */
    struct hr_span of;            /* derived: the attribute with the address; else empty */
    struct hr_geoip geoip;        /* derived */
};

enum hr_signal_kind { HR_SIGNAL_BREAKER, HR_SIGNAL_GAUGE };

struct hr_signal {
    struct hr_span name;      /* "payments" */
    struct hr_span attribute; /* "signal.payments" */
    enum hr_signal_kind kind;
    uint32_t above_ppm;          /* breaker: opens when more than this part of the reports are errors */
    struct hr_when when;         /* breaker: which reports count */
    struct hr_status_set errors; /* breaker */
    uint64_t min_requests;       /* breaker: at least 1 */
    uint64_t window_ns;          /* breaker */
    uint64_t cool_down_ns;       /* breaker */
    uint64_t ttl_ns;             /* gauge */
};

enum hr_access { HR_ACCESS_ALLOW, HR_ACCESS_DENY, HR_ACCESS_REQUIRE_LIMIT };

/* One entry of `rules`. No limit of the set has its name. */
struct hr_access_rule {
    struct hr_span name;
    struct hr_when when;
    enum hr_access action;
    bool audit; /* the decision log has every request that it matches */
};

struct hr_policy {
    uint32_t attribute_count, list_count, signal_count, rule_count;
    const struct hr_declared_attribute *attributes;
    const struct hr_list *lists;
    const struct hr_signal *signals;
    const struct hr_access_rule *rules;
};

/* NAME of an attribute called signal.NAME; else empty. */
struct hr_span hr_signal_name_in(struct hr_span attribute);

/* Each is NULL where there is none of that name. policy may be NULL. */
const struct hr_declared_attribute *hr_policy_attribute(const struct hr_policy *policy, struct hr_span name);
const struct hr_list *hr_policy_list(const struct hr_policy *policy, struct hr_span name);
const struct hr_signal *hr_policy_signal(const struct hr_policy *policy, struct hr_span name);
const struct hr_access_rule *hr_policy_rule(const struct hr_policy *policy, struct hr_span name);

#endif
