/* Part: decides some of a request's counters, when other nodes own the rest.
 *
 * hr_limiter_touches lists a request's counters without deciding. Each owner then checks and charges its own, and
 * records the charges. A charge is later kept or undone. An undo returns only what still counts: not units that have
 * drained or expired, or whose window or period is over. So a charge and its undo never leave a counter with more than
 * it would have had without them.
 *
 * Thread: the limiter's. Pure. Memory: the caller's. */
#ifndef HR_LIMITER_DECIDE_PART_H
#define HR_LIMITER_DECIDE_PART_H

#include <stdint.h>

#include "base/err.h"
#include "base/hash.h"
#include "base/u128.h"
#include "limiter/algorithm/algorithm.h"
#include "limiter/limiter.h"
#include "limiter/policy/terms.h"

/* One limit in force that a request touches, and its counter. */
struct hr_touch {
    const struct hr_limit *limit;
    struct hr_id128 counter;
    uint64_t name; /* the limit's, as in hr_counter */
    struct hr_terms terms;
};

struct hr_touches {
    uint32_t count;             /* also 0 if a rule decides: hr_limiter_check then answers on any node */
    struct hr_span required_by; /* the name of a require_limit rule, which denies instead of degrading; else empty */
    struct hr_touch at[HR_TOUCHED_MAX]; /* in the file's order */
};

/* A counter as nodes name it to each other. The receiver needs no attributes of the request. */
struct hr_counter {
    struct hr_id128 id;
    uint64_t name; /* a keyed hash of its limit's name */
    struct hr_terms terms;
};

static inline struct hr_counter hr_touch_counter(const struct hr_touch *touch)
{
    return (struct hr_counter){touch->counter, touch->name, touch->terms};
}

/* Distinct counters of one request, at most HR_TOUCHED_MAX. */
struct hr_counters {
    const struct hr_counter *at;
    uint32_t count;
};

/* Nothing is decided or consumed. Signals and lists are read as of the limiter's latest time: see hr_limiter_advance.
 * HR_E_TOO_MANY, HR_E_INVALID: as for hr_limiter_check. */
HR_MUST enum hr_err hr_limiter_touches(struct hr_limiter *limiter, const struct hr_request *request,
                                       struct hr_touches *ret_touches);

/* The same for a prepared request (limiter.h), without its attributes. False: it is not is_known, or the limits have
 * changed since. */
HR_MUST bool hr_limiter_touches_prepared(const struct hr_limiter *limiter, const struct hr_prepared *prepared,
                                         struct hr_touches *ret_touches);

/* Converts between hr_prepared and hr_counter. The first returns one counter of a prepared request, under the
 * limits in force. The second prepares a request for at most HR_PREPARED_TOUCHED_MAX counters; is_known
 * is false if one of their limits is not in force. */
struct hr_counter hr_limiter_prepared_counter(const struct hr_limiter *limiter, const struct hr_prepared *prepared,
                                              uint32_t number);
void hr_limiter_prepare_counters(const struct hr_limiter *limiter, struct hr_counters counters,
                                 struct hr_prepared *ret_prepared);

/* The id of a `throttle` key. */
struct hr_id128 hr_limiter_inline_counter(const struct hr_limiter *limiter, struct hr_span key);

/* Decides by these counters alone, all or nothing; the rows are in their order. The request's attributes are ignored.
 * The charges are recorded in ret_taken, which has room for part.count entries. After an error, a denial or a peek,
 * *ret_taken_count is 0. HR_E_NOT_FOUND: a counter's limit is not in force here. Other errors as for
 * hr_limiter_check. */
HR_MUST enum hr_err hr_limiter_take_part(struct hr_limiter *limiter, const struct hr_request *request,
                                         struct hr_counters part, struct hr_now now, struct hr_decision *ret_decision,
                                         struct hr_taken *ret_taken, uint32_t *ret_taken_count);

/* Commits a charge. A trial (limit.h) is counted as admitted here; other requests were counted when charged. */
void hr_limiter_keep(struct hr_limiter *limiter, const struct hr_taken *taken);

/* Books a bucket's charge with HR_TERM_WAITS in its queue (wait.h), for the end of the whole request's delay, which
 * begins now and is at most UINT32_MAX ms. A part is not booked when taken, since only its own delay is known then. */
void hr_limiter_postpone(struct hr_limiter *limiter, const struct hr_taken *taken, int64_t delay_ms, struct hr_now now);

/* Tallies a row whose owner could not know the verdict: it asked for a loan (loan.h), or the fallback decided it. */
void hr_limiter_count_row(struct hr_limiter *limiter, const struct hr_touch *touch, bool allows, bool is_admitted);

/* Another owner has denied the request, and the cost stays taken (count_denied). A bucket gets its rate back. */
void hr_limiter_keep_denied(struct hr_limiter *limiter, const struct hr_taken *taken, struct hr_now now);

/* Undoes the part of a charge that still counts. A rate whose rule has changed since keeps the charge.
 * Nothing counts after a reset, if that is among the limiter's last 64.
 *
 * Returns how much earlier a bucket's arrival time has become; otherwise 0. Later charges to that bucket drain sooner
 * by the same amount. The caller must subtract at least that from their `before`, or undoing them would free units that
 * other requests have spent. */
struct hr_u128 hr_limiter_give_back(struct hr_limiter *limiter, const struct hr_taken *taken, struct hr_now now);

/* --- internal to the limiter --- */

struct hr_resolved;

/* hr_limiter_touches and hr_limiter_take_part for a request that is resolved already. */
void hr_part_list(const struct hr_resolved *resolved, struct hr_touches *ret_touches);
HR_MUST enum hr_err hr_part_take(struct hr_limiter *limiter, struct hr_resolved *resolved,
                                 const struct hr_request *request, struct hr_decision *ret_decision,
                                 struct hr_taken *ret_taken, uint32_t *ret_taken_count);

#endif
