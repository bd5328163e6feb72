/* Batch: chooses the reports that one step of the exchange sends (docs/internals/adr/0071).
 *
 * A report that is due goes out at once, unless its receiver's window is full, or reports of its own or a higher class
 * are waiting for that region. Then its counter waits in the queue of its class (limiter/loose/queue.h), and further
 * changes add up. Each tick serves the queues in the order of their classes, after a small share for each.
 *
 * Thread: the exchange's. Pure. Memory: the caller's, zero-filled except for the first four fields. Time: supplied. */
#ifndef HR_REGION_GLOBAL_LOOSE_BATCH_H
#define HR_REGION_GLOBAL_LOOSE_BATCH_H

#include "region/global/loose/peers.h"

/* The link to one other region. */
struct hr_loose_link {
    uint32_t blocked_count; /* so many of the lowest classes must queue, because a window was full */
    uint32_t sent;          /* reports since the queues last had their shares */
    uint32_t waiting;
    hr_ns late_ns[HR_USAGE_CLASSES]; /* how long the oldest report of each class has waited */
};

struct hr_loose_batch {
    struct hr_limiter *const *limiters; /* by worker */
    uint32_t worker_count;
    struct hr_loose_peers *peers;
    const uint8_t *map; /* this node's (peers.h) */

    bool ignores_windows;  /* the last reports of a stopping node cannot wait */
    bool serves_queues;    /* the caller sets it at each tick; it stays set while the queues need further steps */
    bool has_due;          /* the pass over the due counters needs further steps */
    uint32_t next_worker;  /* of that pass */
    uint32_t first_worker; /* its queues are served first */
    struct hr_loose_link links[HR_USAGE_REGIONS_MAX];

    uint32_t work, count;           /* counters exported in this step, and those among them that are to be sent */
    uint16_t added[HR_MEMBERS_MAX]; /* reports for each peer */
    struct hr_usage_export exports[HR_LOOSE_REPORTS_MAX]; /* `regions` are those that get it now */
};

/* Fills `exports`, and brings `links` up to date. The caller sends them all. */
void hr_loose_batch_fill(struct hr_loose_batch *batch, struct hr_now now);

#endif
