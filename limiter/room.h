/* Room: finds the cells of the touched counters, and the memory to charge them. For the limiter's own files. */
#ifndef HR_LIMITER_ROOM_H
#define HR_LIMITER_ROOM_H

#include "limiter/limiter_state.h"

/* Finds the cells, and whether what a charge could draw of any pool is there. */
bool hr_room_find(struct hr_limiter *limiter);

/* Where room is short, sweeps for more. Before any counter is looked at, for the sweep moves cells. */
void hr_room_locate(struct hr_limiter *limiter, struct hr_now now);

/* Gives a cell to every counter that is to be charged. HR_E_FULL: a pool is exhausted, and nothing was taken. */
HR_MUST enum hr_err hr_room_make(struct hr_limiter *limiter, const struct hr_context *context);

#endif
