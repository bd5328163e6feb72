/* Hot counters: the owner of a counter that many requests share grants small blocks of its units to other nodes, which
 * spend them without a message (docs/internals/adr/0024-hot-counters.md). Each worker is both a grantor (grantor.h) and
 * a holder (holder.h); this file combines the two for the core. region/routing/router_hot.c and
 * region/commit/promises.h use the blocks.
 *
 * Thread: the worker's. Pure. Memory: handed in. Time: supplied. */
#ifndef HR_REGION_HOT_HOT_H
#define HR_REGION_HOT_HOT_H

#include "gossip/swim/member.h"
#include "region/hot/grantor.h"
#include "region/hot/holder.h"

struct hr_hot_config {
    uint32_t blocks_max;              /* as a holder; the grantor gets twice as many */
    struct hr_grantor_config grantor; /* except blocks_max and batches */
    struct hr_outbox *outbox;
};

struct hr_hot {
    struct hr_holder holder;
    struct hr_grantor grantor;
    hr_ns tick_at;
    hr_ns stopped_at; /* 0: running */
    struct hr_hot_batches batches;
};

struct hr_hot_counts {
    uint32_t counters; /* of this worker, with blocks at other nodes */
    uint32_t blocks;   /* of other nodes' counters, held here */
    struct hr_grantor_counts grantor;
};

/* Takes zero-filled memory from the bump. Returns NULL while the bump only measures. */
struct hr_hot *hr_hot_init(const struct hr_hot_config *config, struct hr_bump *bump);

/* True if blocks may be requested. */
bool hr_hot_is_on(const struct hr_hot *hot);

/* Handle a HOT message, and the timers. True: a recall is complete, so retry the requests that got HR_E_PENDING. */
bool hr_hot_receive(struct hr_hot *hot, uint64_t from, struct hr_span body, struct hr_now now);
bool hr_hot_tick(struct hr_hot *hot, struct hr_now now);
hr_ns hr_hot_deadline(const struct hr_hot *hot);

/* Messages are batched until hr_hot_flush moves them to the outbox. */
static inline bool hr_hot_has_messages(const struct hr_hot *hot)
{
    return hot->batches.count > 0;
}
void hr_hot_flush(struct hr_hot *hot);

/* True if a partition's hand-over must wait for blocks. More partitions will follow, so this recalls all blocks and
 * grants none for a second. */
bool hr_hot_delays_handover(struct hr_hot *hot, uint32_t partition, hr_ns now);

/* Returns and recalls all blocks for a clean stop. True: that is done, or has timed out. */
bool hr_hot_stop(struct hr_hot *hot, hr_ns now);

struct hr_hot_counts hr_hot_counts(const struct hr_hot *hot);

#endif
