/* Lease order: leases as they come from the store, by ids that are hashes, in the order in which they run out. So each
 * goes to the end of its counter's list (limiter/algorithm/lease.h), and none looks for its place along all of it.
 *
 * Thread: the caller's. Memory: heap, 88 bytes a lease and as much again. */
#ifndef HR_NODE_DAEMON_STORE_LEASE_ORDER_H
#define HR_NODE_DAEMON_STORE_LEASE_ORDER_H

#include <stddef.h>
#include <stdint.h>

#include "base/err.h"
#include "limiter/persist/snapshot.h"

struct hr_lease_order { /* zero-filled: none */
    struct hr_lease_snapshot *snapshots;
    size_t count, room;
};

/* Adds one, `elapsed_ns` (0 or more) after it was saved: what is left of its time is as of now then, and below 0 where
 * it is over. HR_E_MEMORY: nothing was added. */
HR_MUST enum hr_err hr_lease_order_add(struct hr_lease_order *order, const struct hr_lease_snapshot *snapshot,
                                       int64_t elapsed_ns);

/* Sorts what was added. */
void hr_lease_order_sort(struct hr_lease_order *order);

/* Makes it empty. */
void hr_lease_order_free(struct hr_lease_order *order);

#endif
