/* Row: the result of one open counter (counter.h) for the current request. Private to the limiter. */
#ifndef HR_LIMITER_DECIDE_ROW_H
#define HR_LIMITER_DECIDE_ROW_H

#include "limiter/memory/cell.h"
#include "limiter/resolved.h"

/* Before the charge: sets touched->fits, and fills the row except for what hr_row_report fills. Returns the delay that
 * the counter imposes on an admitted request. */
int64_t hr_row_judge(struct hr_limiter *limiter, struct hr_touched *touched, const struct hr_request *request,
                     struct hr_context *context, struct hr_row *ret_row);

/* For a counter that does not fit: the time until it does, with jitter. */
int64_t hr_row_retry_ms(struct hr_limiter *limiter, const struct hr_touched *touched, struct hr_context *context);

/* Fills in remaining and reset_after_ms from the current state. */
void hr_row_report(const struct hr_limiter *limiter, const struct hr_touched *touched, struct hr_context *context,
                   struct hr_row *row);

/* Lengthens a wait other than HR_NEVER_MS by up to the limit's jitter. */
int64_t hr_row_add_jitter(const struct hr_limit *limit, struct hr_id128 counter, const struct hr_tally *tally,
                          int64_t wait_ms, hr_ns now);

/* How many of its limit's warn_levels a counter that has `remaining` of `capacity` reaches with `cost`. 0 if none of
 * those applies (hr_limit_level_applies). */
uint8_t hr_row_level(const struct hr_limit *limit, uint64_t capacity, uint64_t remaining, uint64_t cost);

/* The same without a cost. A nearly full counter that denies for lack of room has reached all levels of warn_at. */
uint8_t hr_row_reached(const struct hr_limit *limit, uint64_t capacity, uint64_t remaining, bool lacks_room);

/* After a `charge`: a row for each counter, with `reached` and its numbers. No rows if none has reached a level. */
void hr_row_measure_all(struct hr_limiter *limiter, const struct hr_resolved *resolved, struct hr_context *context,
                        struct hr_decision *ret_levels);

#endif
