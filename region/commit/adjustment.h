/* Adjustment: a refund, charge, reset or report over several owners (limiter/adjust/adjust.h).
 *
 * It travels as a HOLD (holds.h), but nothing is held: each owner carries out its part at once and for good. So an
 * owner that is done is not asked again, and what matters in the end is the counters that were not reached:
 *
 *   refund   they keep their charge. It is an error only if no other counter was refunded
 *   charge   their cost goes into the ledger (ledger.h), which books it once when they have an owner again
 *   reset    an error: a reset may be repeated
 *   report   their strike is lost
 *
 * Only the files of holds.h include this. Thread: the worker's. Pure. */
#ifndef HR_REGION_COMMIT_ADJUSTMENT_H
#define HR_REGION_COMMIT_ADJUSTMENT_H

#include "region/commit/holds_state.h"

/* As an owner: carries out the HOLD in holds->wire. Errors as in adjust.h. */
HR_MUST enum hr_err hr_adjustment_carry_out(struct hr_holds *holds, uint64_t coordinator, struct hr_now now);

/* As the coordinator: notes the counters whose owners are done, before an attempt ends. */
void hr_adjustment_note_done(struct hr_coordinator *coordinator);

/* Deals with the counters that were not reached, and returns the outcome that the caller gets instead of `outcome`. */
enum hr_coordinator_outcome hr_adjustment_finish(struct hr_holds *holds, struct hr_coordinator *coordinator,
                                                 enum hr_coordinator_outcome outcome, struct hr_now now);

#endif
