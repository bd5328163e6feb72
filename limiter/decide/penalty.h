/* Penalty: counts a key's strikes, and tells which steps hold for it. For the limiter's own files.
 *
 * The state (algorithm/strikes.h) is a counter of its own, in the partition of the limit's counter. So the owner of the
 * one owns the other, and needs no message to decide. Under a loose cap the regions share strikes as they share usage,
 * and each starts the steps when the count reaches it. */
#ifndef HR_LIMITER_DECIDE_PENALTY_H
#define HR_LIMITER_DECIDE_PENALTY_H

#include "limiter/limiter_state.h"

/* The touched limit must have a penalty. */
struct hr_penalty_effect hr_penalty_standing(struct hr_limiter *limiter, const struct hr_touched *touched,
                                             struct hr_context *context);

/* False: a strike might be lost for want of memory, in a limiter whose answers must be exact. */
bool hr_penalty_has_room(const struct hr_limiter *limiter);

/* These take any touched counter, open or not. They may move or evict cells, so no touched counter is open afterwards.
 * False: nothing changed, for the limit has no such penalty, there is no room, or there is nothing to clear. */
bool hr_penalty_strike(struct hr_limiter *limiter, const struct hr_touched *touched, struct hr_context *context);
bool hr_penalty_report(struct hr_limiter *limiter, const struct hr_touched *touched, uint32_t status,
                       struct hr_context *context);
bool hr_penalty_clear(struct hr_limiter *limiter, const struct hr_touched *touched, struct hr_context *context);

/* Starts the steps that are due after strikes were booked into an up-to-date cell, here or by another region. */
void hr_penalty_escalate(struct hr_limiter *limiter, struct hr_cell *cell, const struct hr_context *context);

#endif
