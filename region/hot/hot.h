/* Hot counters: the owner of a counter that many requests share advances small blocks of its units to the nodes that
 * ask, which spend them without a message (docs/adr/0024-hot-counters.md). Each worker is both a grantor (grantor.h)
 * and a holder (holder.h); this puts the two together for the core. routing/router_hot.c and routing/coordinator_hot.c
 * use the blocks.
 *
 * Thread: the worker's. Pure. Memory: handed in. Time: supplied. */
#ifndef HR_REGION_HOT_HOT_H
#define HR_REGION_HOT_HOT_H

#include "gossip/swim/member.h"
#include "region/hot/grantor.h"
#include "region/hot/holder.h"

#define HR_HOT_LEVEL 2 /* the protocol level that every member of the region needs */

struct hr_hot_config {
    uint32_t blocks_max;              /* that it holds; it advances twice as many */
    struct hr_grantor_config grantor; /* but for advances_max and batches */
    const struct hr_members *members;
    struct hr_outbox *outbox;
};

struct hr_hot {
    struct hr_holder holder;
    struct hr_grantor grantor;
    const struct hr_members *members;
    uint64_t view; /* of the members, plus 1, when is_supported was found */
    bool is_supported;
    hr_ns tick_at;
    hr_ns stopped_at; /* 0: it runs */
    struct hr_hot_batches batches;
};

struct hr_hot_counts {
    uint32_t counters; /* of this worker, with blocks at other nodes */
    uint32_t blocks;   /* of other nodes' counters, held here */
    struct hr_grantor_counts grantor;
};

/* Takes its memory, zero-filled, from the bump; while that only measures, it returns NULL. */
struct hr_hot *hr_hot_init(const struct hr_hot_config *config, struct hr_bump *bump);

/* May blocks be asked for? */
bool hr_hot_is_on(struct hr_hot *hot);

/* A message of kind HR_PEER_MESSAGE_HOT, and the passing of time. True: counters have changed or a recall is complete,
 * so requests that got HR_E_PENDING are to be tried again. */
bool hr_hot_receive(struct hr_hot *hot, uint64_t from, struct hr_span body, struct hr_now now);
bool hr_hot_tick(struct hr_hot *hot, struct hr_now now);
hr_ns hr_hot_deadline(const struct hr_hot *hot);

/* Its messages are batched until they are flushed into the outbox. */
static inline bool hr_hot_has_messages(const struct hr_hot *hot)
{
    return hot->batches.count > 0;
}
void hr_hot_flush(struct hr_hot *hot);

/* Must the hand-over of a partition wait for blocks? More partitions will follow, so all blocks are recalled, and none
 * are granted for a second. */
bool hr_hot_delays_handover(struct hr_hot *hot, uint32_t partition, hr_ns now);

/* A clean stop returns and recalls all blocks. True: that is done, or the other nodes do not answer. */
bool hr_hot_stop(struct hr_hot *hot, hr_ns now);

struct hr_hot_counts hr_hot_counts(const struct hr_hot *hot);

#endif
