/* Holder: the spending side of hot counters. It requests hot blocks from owners, renews them while they are used, and
 * returns them.
 *
 *     OPENING --(OPENED)--> OPEN --(recalled, refused, expired or idle)--> RETURNING --(CLOSED, or 10 s)--> gone
 *
 * A block is renewed every 100 ms, and when half of it is spent. It is sized for twice the demand of that interval. A
 * grant's validity counts from when the report was sent, less the clock drift, so it ends here before it ends at the
 * owner. A shared block that expires while it is in use is opened again, once the owner has its units back.
 *
 * Thread: the worker's. Pure. Memory: handed in. Time: supplied. */
#ifndef HR_REGION_HOT_HOLDER_H
#define HR_REGION_HOT_HOLDER_H

#include "base/id_index.h"
#include "base/slots.h"
#include "limiter/decide/part.h"
#include "region/hot/demand.h"
#include "region/hot/hot_wire.h"
#include "region/place.h"

struct hr_holder_config {
    uint32_t blocks_max;
    struct hr_limiter *limiter;
    struct hr_places places;
    struct hr_hot_batches *batches;
};

struct hr_held_block;

struct hr_holder {
    struct hr_holder_config config;
    struct hr_demand demand;
    struct hr_held_block *blocks;
    struct hr_id_index index; /* of the OPENING and OPEN blocks */
    struct hr_slots slots;
    uint32_t open_count;
    hr_ns request_at, concurrent_at;
    uint64_t connection; /* of the last request */
    hr_ns other_connection_at;
    hr_ns due_at; /* no block needs a tick before this */
};

/* Takes zero-filled memory from the bump. */
void hr_holder_init(struct hr_holder *holder, const struct hr_holder_config *config, struct hr_bump *bump);

/* Blocks are returned when the worker has had only one request at a time for half a second, so that a sequential caller
 * gets exact answers again. Requests are concurrent if they are in flight together or arrive at one instant. */
static inline void hr_holder_note_job(struct hr_holder *holder, bool has_others_in_flight, hr_ns now)
{
    if (has_others_in_flight) {
        holder->concurrent_at = now;
    }
    hr_demand_count_routed(&holder->demand, now);
}

static inline void hr_holder_note_request(struct hr_holder *holder, bool has_others_in_flight, hr_ns now)
{
    if (has_others_in_flight || now == holder->request_at) {
        holder->concurrent_at = now;
    }
    holder->request_at = now;
}

/* The requests that a block serves are too short to overlap. So callers on several connections keep the blocks that
 * concurrent requests have earned. */
static inline void hr_holder_note_caller(struct hr_holder *holder, uint64_t connection, hr_ns now)
{
    if (connection != holder->connection) {
        holder->other_connection_at = now;
    }
    holder->connection = connection;
}

/* Requests a block of a hot counter, unless there is one already or there is no room. For a shared counter the request
 * waits for the next tick, so that it takes no packet of its own. */
void hr_holder_open(struct hr_holder *holder, const struct hr_touch *touch, uint64_t cost, hr_ns now);
void hr_holder_open_shared(struct hr_holder *holder, const struct hr_touch *touch, uint64_t cost, hr_ns now);

/* The counter's block if it has a valid grant, else NULL. Renews a block that runs low. The pointer is valid until the
 * next receive, tick or return_all. */
struct hr_hot_block *hr_holder_find(struct hr_holder *holder, struct hr_id128 counter, hr_ns now);

/* Iterates over the valid blocks, for the simulator's checks. *cursor starts at 0. NULL: there are no more. */
const struct hr_hot_block *hr_holder_next_valid(const struct hr_holder *holder, uint32_t *cursor, hr_ns now);

/* Handles an OPENED, GRANT, RECALL, REFUSE or CLOSED. */
void hr_holder_receive(struct hr_holder *holder, uint64_t from, const struct hr_hot_entry *entry, hr_ns now);

/* Renews and returns the blocks that are due. O(blocks). */
void hr_holder_tick(struct hr_holder *holder, hr_ns now);

/* Blocks refer to their limits by index, so this must follow each load. */
void hr_holder_return_all(struct hr_holder *holder, hr_ns now);

#endif
