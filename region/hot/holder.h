/* Holder: the spending side of hot counters. It asks owners for blocks, renews them while they are used, and returns
 * them.
 *
 *     OPENING --(OPENED)--> OPEN --(recalled, refused, expired or idle)--> RETURNING --(CLOSED, or 10 s)--> gone
 *
 * A block is renewed every 100 ms, and when half of it is spent. It is sized for twice the demand of that time. A grant
 * counts from when its report was sent, by this node's clock less the drift, so it ends here before it does at the
 * owner.
 *
 * Thread: the worker's. Pure. Memory: handed in. Time: supplied. */
#ifndef HR_REGION_HOT_HOLDER_H
#define HR_REGION_HOT_HOLDER_H

#include "base/id_index.h"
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
    struct hr_id_index index; /* of those that are OPENING or OPEN */
    uint32_t count, open_count, fresh, first_free;
    hr_ns request_at, concurrent_at;
};

/* Takes its memory, zero-filled, from the bump. */
void hr_holder_init(struct hr_holder *holder, const struct hr_holder_config *config, struct hr_bump *bump);

/* Blocks are returned when the worker has had only one request at a time for half a second, so that a sequential caller
 * gets exact answers again. Requests are concurrent if they are in flight together, or come at one instant. */
static inline void hr_holder_note_concurrency(struct hr_holder *holder, hr_ns now)
{
    holder->concurrent_at = now;
}

static inline void hr_holder_note_request(struct hr_holder *holder, bool has_others_in_flight, hr_ns now)
{
    if (has_others_in_flight || now == holder->request_at) {
        hr_holder_note_concurrency(holder, now);
    }
    holder->request_at = now;
}

/* Asks for a block of a counter that is hot by its demand, unless that is under way or there is no room. */
void hr_holder_open(struct hr_holder *holder, const struct hr_touch *touch, uint64_t cost, hr_ns now);

/* The counter's block if it has a valid grant, else NULL. One that runs low is renewed. It is good until the next
 * receive, tick or return_all. */
struct hr_hot_block *hr_holder_find(struct hr_holder *holder, struct hr_id128 counter, hr_ns now);

/* The same for all counters, for checks. *cursor starts at 0. NULL: there are no more. */
const struct hr_hot_block *hr_holder_next_valid(const struct hr_holder *holder, uint32_t *cursor, hr_ns now);

/* An OPENED, GRANT, RECALL, REFUSE or CLOSED. */
void hr_holder_receive(struct hr_holder *holder, uint64_t from, const struct hr_hot_entry *entry, hr_ns now);

/* Renews and returns what is due. O(blocks). */
void hr_holder_tick(struct hr_holder *holder, hr_ns now);

/* Blocks name their limits by index, so this must follow each load. */
void hr_holder_return_all(struct hr_holder *holder, hr_ns now);

#endif
