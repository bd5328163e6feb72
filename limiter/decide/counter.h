/* Counter: opens the touched counters under their terms, and charges them. Private to the limiter.
 *
 * A counter's state is written under one version's numbers (version.h). An override or a `reduce` step selects a
 * variant of that version; the counter is converted to it, and keeps what it has spent. */
#ifndef HR_LIMITER_DECIDE_COUNTER_H
#define HR_LIMITER_DECIDE_COUNTER_H

#include "limiter/memory/cell.h"
#include "limiter/resolved.h"

/* For each touched counter: sets its cost, mode and version from its terms and penalty, finds its cell and allocation,
 * and advances its state to now. A peek does not convert the counter. Neither does a check that would slow a bucket's
 * refill: hr_counter_adopt_terms does, at the charge. Errors as for a check. */
HR_MUST enum hr_err hr_counter_open_all(struct hr_limiter *limiter, struct hr_resolved *resolved,
                                        const struct hr_request *request, struct hr_context *context);

/* Converts a wait at the request's rate into the real one: a denied request does not slow a bucket's refill. */
int64_t hr_counter_wait_ms(struct hr_limiter *limiter, const struct hr_touched *touched, int64_t wait_ms);

/* The same for the time until the counter is full. */
static inline int64_t hr_counter_reset_ms(const struct hr_limiter *limiter, const struct hr_touched *touched,
                                          int64_t reset_ms)
{
    if (touched->state != &touched->fresh || touched->cell == NULL ||
        !hr_algorithm_is_bucket(touched->version->rule.algorithm)) {
        return reset_ms;
    }
    int64_t kept_ms = hr_gcra_reset_ms(&touched->cell->state.gcra, &hr_cell_version(limiter, touched->cell)->rule,
                                       limiter->now.steady);
    return kept_ms < reset_ms ? kept_ms : reset_ms;
}

/* Stores the working copy in the cell. Call it before the state changes. */
static inline void hr_counter_write_back(struct hr_touched *touched)
{
    if (touched->cell != NULL && touched->state == &touched->fresh) {
        if ((touched->cell->flags & HR_CELL_ASSUMED) != 0 && touched->fresh.quota.used == 0) {
            touched->cell->flags &= (uint16_t)~HR_CELL_ASSUMED;
        }
        touched->cell->state = touched->fresh;
        touched->state = &touched->cell->state;
    }
}

/* Gives each open counter with is_charged a cell, the memory for its cost, and reserved units if it needs them.
 * HR_E_FULL and HR_E_PENDING as for a check. A shadow limit without room loses is_charged. */
HR_MUST enum hr_err hr_counter_prepare_charges(struct hr_limiter *limiter, struct hr_resolved *resolved,
                                               const struct hr_context *context);

/* Before a charge: converts the cell to the request's variant, if it is not yet, and stores the working copy. */
void hr_counter_adopt_terms(struct hr_limiter *limiter, struct hr_touched *touched, struct hr_context *context);

/* Charges a counter, into debt if need be, without waiting for the store. Its model must allow debt. Not for slots, or
 * a counter that a peek opened. All touched counters stay open. HR_E_FULL: no memory. */
HR_MUST enum hr_err hr_counter_book(struct hr_limiter *limiter, struct hr_resolved *resolved,
                                    struct hr_touched *touched, uint64_t units, struct hr_context *context);

#endif
