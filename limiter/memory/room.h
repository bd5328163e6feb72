/* Room: finds the cells of the touched counters, and the memory to charge them. For the limiter's own files. */
#ifndef HR_LIMITER_MEMORY_ROOM_H
#define HR_LIMITER_MEMORY_ROOM_H

#include "limiter/limiter_state.h"

/* Finds the cells, and notes whether a charge could draw on any pool. */
void hr_room_find(struct hr_limiter *limiter);

/* The same, after sweeping where room is short. Call it before any counter is looked at: the sweep moves cells. */
void hr_room_locate(struct hr_limiter *limiter, struct hr_now now);

/* Makes room for all that is to be charged, by eviction if need be, and gives each such counter a cell. A shadow limit
 * without room is not charged. HR_E_FULL: an enforced one has none, and nothing was taken. */
HR_MUST enum hr_err hr_room_make(struct hr_limiter *limiter, const struct hr_context *context);

/* The same for one open counter alone, whether it fits or not. False: there is no room. */
HR_MUST bool hr_room_make_one(struct hr_limiter *limiter, struct hr_touched *touched, const struct hr_context *context);

/* Makes room outside a request, for state from the store or another node. Pointers to cells end. */
HR_MUST bool hr_room_claim(struct hr_limiter *limiter, struct hr_id128 counter, const struct hr_version *version,
                           enum hr_pool pool, uint32_t units);

/* A claim may take more of a pool than a request may. Would a request get a new counter with a log block? */
bool hr_room_permits_new_log(struct hr_limiter *limiter, const struct hr_version *version);

/* The error for a failed claim: HR_E_FULL, or HR_E_NOT_FOUND for a shadow limit, whose loss changes no answer. */
enum hr_err hr_room_error(const struct hr_limiter *limiter, const struct hr_version *version);

/* Claims and inserts a cell for an id that is not in the table. NULL: no room. */
struct hr_cell *hr_limiter_insert_cell(struct hr_limiter *limiter, struct hr_id128 id,
                                       const struct hr_version *version);

/* Before usage is booked: claims the log block or first lease that it may need. Returns the cell, which may have moved;
 * NULL: no room.
 */
struct hr_cell *hr_room_for_booking(struct hr_limiter *limiter, struct hr_cell *cell, struct hr_context *context);

/* Gives the cell a reserve, if one is free. */
void hr_room_add_reserve(struct hr_limiter *limiter, struct hr_cell *cell);

/* Does the sweeping that recent insertions call for. Pointers to cells end. */
void hr_room_sweep_due(struct hr_limiter *limiter, struct hr_now now);

#endif
