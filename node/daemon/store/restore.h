/* Restore: what the store kept of earlier boots goes back into the catalog and the cores, when a node starts.
 *
 * In two steps, for the cores lie between them: a core is made for the limits that there are, and takes only counters
 * of limits that it has. What is damaged is left out, counted and logged; what is not needed any more is deleted when
 * all has been read.
 *
 * Thread: one at a time, before the node serves. Memory: the struct, some 16 KiB. Reads and writes the store. */
#ifndef HR_NODE_DAEMON_STORE_RESTORE_H
#define HR_NODE_DAEMON_STORE_RESTORE_H

#include <stdbool.h>
#include <stdint.h>

#include "base/hash.h"
#include "node/admin/control.h"
#include "node/daemon/store/down_time.h"
#include "node/daemon/store/layout.h"
#include "node/daemon/store/lease_order.h"
#include "node/text/problem.h"
#include "storage/storage.h"

struct hr_restore {
    struct hr_control *control;
    const char *data;
    struct hr_now now;
    struct hr_down_time down;
    bool is_moved; /* the store is laid out for another number of workers */
    struct hr_relayout relayout;
    struct hr_lease_order leases;
    struct hr_store_batch tidy; /* what is put right in the store when all has been read */
    uint8_t memory[16384];      /* of that */
};

/* Both are borrowed: what is restored into, and the path of the data folder, for problems. */
void hr_restore_init(struct hr_restore *restore, struct hr_control *control, const char *data);

/* Requires: the store is open, and the catalog has read the file. Sets the clock by how long the node was away
 * (down_time.h), and puts limits that were changed at run time into the catalog. False: the store cannot be read, or
 * the limits make no set. */
bool hr_restore_limits(struct hr_restore *restore, struct hr_problem *ret_problem);

/* Fills the cores, which have their limits, and stores what tells the next boot of this one. False: the store cannot be
 * read, or be laid out for as many workers as there are. */
bool hr_restore_counters(struct hr_restore *restore, uint64_t boot, const struct hr_hash_key *secret,
                         struct hr_problem *ret_problem);

#endif
