/* Room: finds the cells of the touched counters, and the memory to charge them. Private to the limiter. */
#ifndef HR_LIMITER_MEMORY_ROOM_H
#define HR_LIMITER_MEMORY_ROOM_H

#include "limiter/memory/cell.h"
#include "limiter/resolved.h"

/* Finds the cells and sets draws_room. If memory is short it sweeps, which moves cells: call it before any counter is
 * opened. */
void hr_room_locate(struct hr_limiter *limiter, struct hr_resolved *resolved, struct hr_now now);

/* Makes room for each counter with is_charged, by eviction if need be, and gives it a cell. A shadow limit without room
 * is not charged. HR_E_FULL: an enforced limit has no room, and nothing was charged. */
HR_MUST enum hr_err hr_room_make(struct hr_limiter *limiter, struct hr_resolved *resolved,
                                 const struct hr_context *context);

/* The same for one open counter alone, whether it fits or not. False: there is no room. */
HR_MUST bool hr_room_make_one(struct hr_limiter *limiter, struct hr_resolved *resolved, struct hr_touched *touched,
                              const struct hr_context *context);

/* False if a limit that the request only looks at by its key_costs would refuse the new key. The charge that follows
 * the work would then be lost, and the key unlimited. It takes no room. */
bool hr_room_permits_looks(struct hr_limiter *limiter, const struct hr_resolved *resolved, bool is_peek,
                           const struct hr_context *context);

/* Makes room outside a request, for state from the store or another node. Invalidates pointers to cells. */
HR_MUST bool hr_room_claim(struct hr_limiter *limiter, struct hr_id128 counter, const struct hr_version *version,
                           enum hr_pool pool, uint32_t units);

/* True if a request would get a new counter; and one with a log block. hr_room_claim is more permissive. */
bool hr_room_permits_new_key(struct hr_limiter *limiter, const struct hr_version *version);
bool hr_room_permits_new_log(struct hr_limiter *limiter, const struct hr_version *version);

/* The error for a failed claim: HR_E_FULL, or HR_E_NOT_FOUND for a shadow limit, whose loss changes no answer. */
enum hr_err hr_room_error(const struct hr_limiter *limiter, const struct hr_version *version);

/* Claims and inserts a cell for an id that is not in the table. NULL: no room. */
struct hr_cell *hr_room_insert_cell(struct hr_limiter *limiter, struct hr_id128 id, const struct hr_version *version);

/* True if there is room for another receipt of this limit. Otherwise its charge has to wait until others are dropped.
 */
bool hr_room_permits_receipt(const struct hr_limiter *limiter, const struct hr_version *version);

/* Finds or inserts a receipt, with room to fill it, and evicts no customer for that. NULL: no room. */
struct hr_cell *hr_room_receipt(struct hr_limiter *limiter, struct hr_id128 id, const struct hr_version *version);

/* The same as hr_room_insert_cell for an id that may be in the table: its cell is then returned as it is. */
struct hr_cell *hr_room_cell(struct hr_limiter *limiter, struct hr_id128 id, const struct hr_version *version);

/* Before usage is booked: claims the log block or first lease that it may need. Returns the cell, which may have moved;
 * NULL: no room.
 */
struct hr_cell *hr_room_for_booking(struct hr_limiter *limiter, struct hr_cell *cell, struct hr_context *context);

/* Gives the cell a reserve, if one is free. */
void hr_room_add_reserve(struct hr_limiter *limiter, struct hr_cell *cell);

#endif
