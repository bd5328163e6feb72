/* Counter: opens the touched counters under their terms, and books into them. For the limiter's own files.
 *
 * A counter's state is written under one version's numbers (version.h). A request under an override or a `reduce` step
 * brings a variant of that version, and the counter is restated under it with what it has spent. */
#ifndef HR_LIMITER_DECIDE_COUNTER_H
#define HR_LIMITER_DECIDE_COUNTER_H

#include "limiter/decide/part.h"
#include "limiter/limiter_state.h"

/* Fills limiter->touched. HR_E_NOT_FOUND: a limit, or its override, is not in force here. */
HR_MUST enum hr_err hr_limiter_touch_part(struct hr_limiter *limiter, struct hr_counters part);

/* The same for a key of `throttle`. HR_E_TOO_MANY: too many different rules at a time. */
HR_MUST enum hr_err hr_limiter_touch_key(struct hr_limiter *limiter, const struct hr_limit *limit, struct hr_span key);

/* For each touched counter: sets its cost, mode and version by its terms and penalty, finds its cell and allocation,
 * and brings its state to now. A peek leaves the counter under the numbers that it has. So does a check that would slow
 * a bucket's refill: whoever admits it calls hr_counter_switch. Errors as for a check. */
HR_MUST enum hr_err hr_counter_open_all(struct hr_limiter *limiter, const struct hr_request *request,
                                        struct hr_context *context);

/* Makes the state that was looked at the counter's own, before it changes. */
static inline void hr_counter_write_back(struct hr_touched *touched)
{
    if (touched->cell != NULL && touched->state == &touched->fresh) {
        touched->cell->state = touched->fresh;
        touched->state = &touched->cell->state;
    }
}

/* Gives each open counter with is_charged a cell and the room for its cost, and sees that the store knows what it must.
 * HR_E_FULL and HR_E_PENDING as for a check. A shadow limit without room loses is_charged. */
HR_MUST enum hr_err hr_counter_prepare_charges(struct hr_limiter *limiter, const struct hr_context *context);

/* Charges a counter that was opened by no peek, whatever it has left, without waiting for the store. Not for slots or
 * strict caps. All touched counters stay open. HR_E_FULL: there is no room for it. */
HR_MUST enum hr_err hr_counter_book(struct hr_limiter *limiter, struct hr_touched *touched, uint64_t units,
                                    struct hr_context *context);

/* Restates an up-to-date cell under another variant of its limit, and turns the context to that. */
void hr_counter_switch(struct hr_limiter *limiter, struct hr_cell *cell, struct hr_version *version,
                       struct hr_context *context);

/* Moves the end of an up-to-date cell's period to an anchor day (quota.h), if it has one and has spent in it. */
void hr_counter_move_anchor(struct hr_limiter *limiter, struct hr_cell *cell, uint8_t day,
                            const struct hr_context *context);

#endif
