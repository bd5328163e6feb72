/* Penalty: counts a key's strikes, and finds the steps in effect for it. Private to the limiter.
 *
 * The state (algorithm/strikes.h) is a separate counter in the partition of the limit's counter. So both have the same
 * owner, which decides without a message. Under a loose cap the regions share strikes like usage, and each region
 * starts a step when its own count reaches it. */
#ifndef HR_LIMITER_DECIDE_PENALTY_H
#define HR_LIMITER_DECIDE_PENALTY_H

#include "limiter/memory/cell.h"
#include "limiter/resolved.h"

/* The touched limit must have a penalty. */
struct hr_penalty_effect hr_penalty_effect_of(struct hr_limiter *limiter, const struct hr_touched *touched,
                                              struct hr_context *context);

/* False if the limiter never evicts, and a strike on that many counters might be lost for lack of memory. */
bool hr_penalty_has_room(const struct hr_limiter *limiter, uint32_t counters);

/* These take any touched counter, open or not. They may move or evict cells, so no touched counter is open afterwards.
 * False: nothing changed, because the limit has no such penalty, there is no memory, or there is nothing to clear. */
bool hr_penalty_strike(struct hr_limiter *limiter, const struct hr_touched *touched, struct hr_context *context);
bool hr_penalty_report(struct hr_limiter *limiter, const struct hr_touched *touched, uint32_t status,
                       struct hr_context *context);
bool hr_penalty_clear(struct hr_limiter *limiter, const struct hr_touched *touched, struct hr_context *context);

/* Starts the steps that are due after strikes were booked into an up-to-date cell, here or by another region. */
void hr_penalty_escalate(struct hr_limiter *limiter, struct hr_cell *cell, const struct hr_context *context);

#endif
