/* Lease order: sorts the slot leases from the store, where they are in hash order, by expiry. Each can then be appended
 * to its counter's list (limiter/algorithm/lease.h) without a search.
 *
 * Thread: the caller's. Memory: heap, 88 bytes per lease and up to as much again. */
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

/* Adds a lease that was saved `elapsed_ns` (0 or more) ago, and subtracts that from its remaining time, which may
 * become negative. HR_E_MEMORY: nothing was added. */
HR_MUST enum hr_err hr_lease_order_add(struct hr_lease_order *order, const struct hr_lease_snapshot *snapshot,
                                       int64_t elapsed_ns);

void hr_lease_order_sort(struct hr_lease_order *order);

/* Frees the leases and leaves `order` empty. */
void hr_lease_order_free(struct hr_lease_order *order);

#endif
