/* Part: decides only some of the counters that a request touches, for the others are another node's to decide.
 *
 * Which counters a request touches is known without deciding (hr_limiter_touches). Their owner is then asked for its
 * own: it looks whether they have room, and takes what the request costs, noting what it took. What was taken stays, or
 * is given back exactly: what of it has drained, run out or belongs to a window or period that is over is not given
 * back a second time, for it is free already. So give and take never leave a counter fuller than if nothing had been
 * taken.
 *
 * Thread: the limiter's. Pure. Memory: the caller's. */
#ifndef HR_LIMITER_DECIDE_PART_H
#define HR_LIMITER_DECIDE_PART_H

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"
#include "base/hash.h"
#include "base/u128.h"
#include "limiter/algorithm/algorithm.h"
#include "limiter/limiter.h"
#include "limiter/policy/terms.h"

/* One limit that a request touches: where it stands in the set in force, and which counter of it. */
struct hr_touch {
    const struct hr_limit *limit;
    struct hr_id128 counter;
    uint64_t name; /* the limit's, as in hr_counter */
    struct hr_terms terms;
};

struct hr_touches {
    uint32_t count;             /* 0 also where a rule decides: hr_limiter_check then answers on any node */
    struct hr_span required_by; /* the name of a require_limit rule, which denies instead of degrading; else empty */
    struct hr_touch at[HR_TOUCHED_MAX]; /* in the file's order */
};

/* A counter as nodes name it to each other: whoever is told of it need not know the request. */
struct hr_counter {
    struct hr_id128 id;
    uint64_t name; /* a keyed hash of its limit's name */
    struct hr_terms terms;
};

static inline struct hr_counter hr_touch_counter(const struct hr_touch *touch)
{
    return (struct hr_counter){touch->counter, touch->name, touch->terms};
}

/* Some counters of those that a request touches, each once, at most HR_TOUCHED_MAX. */
struct hr_counters {
    const struct hr_counter *at;
    uint32_t count;
};

/* Nothing is decided or consumed. Signals and lists are read as of the limiter's latest time: see hr_limiter_advance.
 * HR_E_TOO_MANY, HR_E_INVALID: as for hr_limiter_check. */
HR_MUST enum hr_err hr_limiter_touches(struct hr_limiter *limiter, const struct hr_request *request,
                                       struct hr_touches *ret_touches);

/* The same of a request that was prepared (limiter.h), without a look at it. False: the limits have changed since. */
HR_MUST bool hr_limiter_touches_prepared(const struct hr_limiter *limiter, const struct hr_prepared *prepared,
                                         struct hr_touches *ret_touches);

/* One of the counters that a prepared request touches, as nodes name it. Requires: the limits have not changed since.
 * And back: what is prepared for a request that touches these counters alone, at most HR_PREPARED_TOUCHED_MAX; not
 * known where one of their limits is not in force. */
struct hr_counter hr_limiter_prepared_counter(const struct hr_limiter *limiter, const struct hr_prepared *prepared,
                                              uint32_t number);
void hr_limiter_prepare_counters(const struct hr_limiter *limiter, struct hr_counters counters,
                                 struct hr_prepared *ret_prepared);

/* The counter of a limit given on the spot. */
struct hr_id128 hr_limiter_inline_counter(const struct hr_limiter *limiter, struct hr_span key);

/* Decides by these counters alone, all or nothing over them; rows in their order. The request's attributes are not
 * looked at. Unless it is a peek, what was taken is noted: *ret_taken has room for as many as there are counters. On
 * error, and where the decision is no, nothing was taken, and *ret_taken_count is 0. HR_E_NOT_FOUND: a counter's limit
 * is not in force here. Else as hr_limiter_check. */
HR_MUST enum hr_err hr_limiter_take_part(struct hr_limiter *limiter, const struct hr_request *request,
                                         struct hr_counters part, struct hr_now now, struct hr_decision *ret_decision,
                                         struct hr_taken *ret_taken, uint32_t *ret_taken_count);

/* The same request and counters once more, with another cost or no longer as a peek: requires that nothing of the
 * limiter was called since take_part, which succeeded. They are not looked for again. */
HR_MUST enum hr_err hr_limiter_take_part_again(struct hr_limiter *limiter, const struct hr_request *request,
                                               struct hr_now now, struct hr_decision *ret_decision,
                                               struct hr_taken *ret_taken, uint32_t *ret_taken_count);

/* What a trial (limit.h) took stays taken: only now does it count as admitted. Of others that was counted before. */
void hr_limiter_keep(struct hr_limiter *limiter, const struct hr_taken *taken);

/* Another owner has denied the request, and the cost stays taken (count_denied). A bucket gets its rate back. */
void hr_limiter_keep_denied(struct hr_limiter *limiter, const struct hr_taken *taken, struct hr_now now);

/* Gives back what was taken and is not free yet. A counter whose rule has changed since keeps the charge.
 *
 * Returns by how much a bucket's arrival time has moved up, else 0. What was taken from it later drains as much sooner:
 * the caller takes at least that off its `before`, or giving it back would free what others have spent. */
struct hr_u128 hr_limiter_give_back(struct hr_limiter *limiter, const struct hr_taken *taken, struct hr_now now);

/* As hr_limiter_refund, for these counters alone; HR_E_NOT_FOUND also as for take_part. */
HR_MUST enum hr_err hr_limiter_refund_part(struct hr_limiter *limiter, const struct hr_request *request,
                                           struct hr_counters part, struct hr_now now);

#endif
