/* Fallback: decides a counter whose owner is unreachable (on_unavailable: local).
 *
 * Admissions are counted on a separate fallback counter. It is not saved, not moved with a range (range.h), and not
 * reset when an outage ends. It may spend up to an allowance:
 *
 *                                   allowance                   refill
 *   with a copy of the counter      half of what is left there  half the limit's rate
 *   no copy, period up to an hour   limit / live workers        rate / live workers
 *   no copy, longer period          1 % of the limit / workers  average rate / workers
 *
 * A fallback counter that has spent nothing admits one request even if its cost exceeds the allowance. A request is
 * denied if the local state of the real counter or of its penalty denies it. The counter's terms apply throughout.
 *
 * Fallback counters evict no customer. When memory is full they evict each other, the least spent first (adr/0069).
 *
 * Thread: the limiter's. Pure. Memory: the caller's. */
#ifndef HR_LIMITER_FALLBACK_FALLBACK_H
#define HR_LIMITER_FALLBACK_FALLBACK_H

#include "limiter/decide/part.h"

/* The longest wait reported when only the allowance is exhausted: by then the counter may have an owner again. */
#define HR_FALLBACK_RETRY_MS 1000

/* What the deciding worker knows. All counts are 1 or more. */
struct hr_fallback_view {
    bool has_copy;       /* its table holds a complete copy of the counter's partition */
    uint32_t live_nodes; /* of the region */
    uint32_t nodes;      /* including those that seem dead, because they may only be cut off */
    uint32_t workers;    /* of this node */
};

struct hr_fallback_result {
    struct hr_row row; /* remaining: of the allowance */
    int64_t delay_ms;
    bool is_taken;
    struct hr_taken taken; /* for hr_limiter_give_back, if is_taken */
};

/* True if the period is longer than an hour. */
bool hr_rule_is_long(const struct hr_rule *rule);

/* True if standbys keep a current copy of this limit's counters, which the fallback can use. */
bool hr_limiter_is_replicated(const struct hr_limiter *limiter, uint64_t name);

/* True for a limit in force whose counters can be charged and refunded later: all but strict caps over several regions.
 * It is billed if it is also a quota. */
bool hr_limiter_takes_late_changes(const struct hr_limiter *limiter, uint64_t name);
bool hr_limiter_is_billed(const struct hr_limiter *limiter, uint64_t name);

/* True if the local state of the real counter denies this cost. That state may be outdated or missing. */
bool hr_limiter_is_known_spent(struct hr_limiter *limiter, struct hr_counter counter, uint64_t cost, struct hr_now now);

/* HR_E_NOT_FOUND: the limit is not in force, or is a strict global cap, which only the owner may spend. HR_E_TOO_MANY:
 * too many different rules at a time. Otherwise as hr_limiter_take_part. */
HR_MUST enum hr_err hr_limiter_take_fallback(struct hr_limiter *limiter, const struct hr_request *request,
                                             struct hr_counter counter, struct hr_fallback_view view, struct hr_now now,
                                             struct hr_fallback_result *ret_result);

/* The ttl of a limit's slot leases. 0: it has none, or is not in force. */
hr_ns hr_limiter_lease_ttl_ns(const struct hr_limiter *limiter, uint64_t name);

/* The limit in force with that name, as in hr_counter, or NULL. */
const struct hr_limit *hr_limiter_limit_by_name(const struct hr_limiter *limiter, uint64_t name);

/* --- for late_charge.c --- */

/* The version in force of a limit that the fallback may decide, or NULL. */
struct hr_version *hr_limiter_fallback_version(const struct hr_limiter *limiter, uint64_t name);

/* An id derived from a counter's and a salt, in the same partition. All nodes derive the same one. */
struct hr_id128 hr_limiter_sibling_id(const struct hr_limiter *limiter, struct hr_id128 counter, struct hr_id128 salt);

#endif
