/* Counter: opens the touched counters under their terms, and charges them. Private to the limiter.
 *
 * A counter's state is written under one version's numbers (version.h). An override or a `reduce` step selects a
 * variant of that version; the counter is converted to it, and keeps what it has spent. */
#ifndef HR_LIMITER_DECIDE_COUNTER_H
#define HR_LIMITER_DECIDE_COUNTER_H

#include "limiter/decide/part.h"
#include "limiter/limiter_state.h"

/* Fills limiter->touched. HR_E_NOT_FOUND: a limit, or its override, is not in force here. */
HR_MUST enum hr_err hr_limiter_touch_part(struct hr_limiter *limiter, struct hr_counters part);

/* The same for a key of `throttle`. HR_E_TOO_MANY: too many different rules at a time. */
HR_MUST enum hr_err hr_limiter_touch_key(struct hr_limiter *limiter, const struct hr_limit *limit, struct hr_span key);

/* For each touched counter: sets its cost, mode and version from its terms and penalty, finds its cell and allocation,
 * and advances its state to now. A peek does not convert the counter. Neither does a check that would slow a bucket's
 * refill: the charge calls hr_counter_switch. Errors as for a check. */
HR_MUST enum hr_err hr_counter_open_all(struct hr_limiter *limiter, const struct hr_request *request,
                                        struct hr_context *context);

/* Stores the working copy in the cell. Call it before the state changes. */
static inline void hr_counter_write_back(struct hr_touched *touched)
{
    if (touched->cell != NULL && touched->state == &touched->fresh) {
        touched->cell->state = touched->fresh;
        touched->state = &touched->cell->state;
    }
}

/* Gives each open counter with is_charged a cell, the memory for its cost, and reserved units if it needs them.
 * HR_E_FULL and HR_E_PENDING as for a check. A shadow limit without room loses is_charged. */
HR_MUST enum hr_err hr_counter_prepare_charges(struct hr_limiter *limiter, const struct hr_context *context);

/* Charges a counter, into debt if need be, without waiting for the store. Not for slots, strict caps, or a counter that
 * a peek opened. All touched counters stay open. HR_E_FULL: no memory. */
HR_MUST enum hr_err hr_counter_book(struct hr_limiter *limiter, struct hr_touched *touched, uint64_t units,
                                    struct hr_context *context);

/* Converts an up-to-date cell to another variant of its limit, and selects that in the context. */
void hr_counter_switch(struct hr_limiter *limiter, struct hr_cell *cell, struct hr_version *version,
                       struct hr_context *context);

/* For an anchored month that has spent something: moves the end of an up-to-date cell's period to `day` (quota.h). */
void hr_counter_move_anchor(struct hr_limiter *limiter, struct hr_cell *cell, uint8_t day,
                            const struct hr_context *context);

#endif
