/* Exhausted: the invariant `spent-stays-spent` in an overload. While all nodes run and hear each other, a quota or a
 * bucket that is spent admits nothing, however late the nodes answer. The bound of the fallback is no excuse.
 *
 * A counter is spent for a request if the admissions that were answered a while before it leave no room for it, even
 * with all that a bucket has refilled since the run began. Degraded admissions do not count towards that, since their
 * charges may still wait in a journal. Counters that were refunded or reset are skipped. Limits without copies, limits
 * that several regions share, and those with `on_unavailable: allow` are not covered.
 *
 * Thread: one at a time. Memory: heap. Time: since the run began. */
#ifndef HR_CHAOS_CHECK_EXHAUSTED_H
#define HR_CHAOS_CHECK_EXHAUSTED_H

#include "chaos/check/bounds.h"

struct hr_exhausted_config {
    const struct hr_key_space *space; /* borrowed, as is the checker */
    struct hr_checker *checker;
    uint32_t regions;
    hr_ns epoch;     /* the Unix time at which the run began */
    hr_ns copied_ns; /* an admission is in the standby's copy after this long */
};

struct hr_exhausted_checker;

/* NULL: no memory. */
struct hr_exhausted_checker *hr_exhausted_new(const struct hr_exhausted_config *config);
void hr_exhausted_free(struct hr_exhausted_checker *exhausted);

/* A check was decided. The region's time is right to within clock_error. */
void hr_exhausted_answer(struct hr_exhausted_checker *exhausted, const struct hr_bounds_query *query,
                         const struct hr_response_decision *told, hr_ns clock_error);

/* An adjustment is sent. */
void hr_exhausted_adjust(struct hr_exhausted_checker *exhausted, const struct hr_bounds_query *query);

/* A node may have seemed dead, so all answers are skipped from now on. */
void hr_exhausted_excuse(struct hr_exhausted_checker *exhausted);

#endif
