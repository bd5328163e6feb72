/* Copy: a cluster of `headroom init`, to be run on loopback.
 *
 * A copy holds only names, numbers and the path of the limits file, and its node files are written from those. So no
 * address, secret or other path of the original can reach a node, whatever keys the node file gains.
 *
 * Thread: the main one. Memory: one struct, the caller's. Functions return an exit status, and have printed why. */
#ifndef HR_CHAOS_REHEARSE_COPY_H
#define HR_CHAOS_REHEARSE_COPY_H

#include <limits.h>

#include "cli/local/local_run.h"
#include "node/config/limits/limits.h"

/* As in struct hr_node_config. */
struct hr_copy_node {
    uint32_t workers, weight;
    uint64_t host; /* a hash of node.host; 0: it has none */
    enum hr_layout layout;
    uint64_t call_deadline_ns; /* 0: the default */
    uint64_t flush_interval_ns;
    uint32_t counters_max, leases_max, log_blocks_max, reserves_max, replies_max, global_max, in_flight_max;
};

struct hr_copy {
    uint32_t listed_count; /* regions that the node files list */
    uint32_t region_count; /* the first of them, which have nodes */
    struct hr_region_config regions[HR_REGIONS_MAX];
    uint32_t sizes[HR_REGIONS_MAX];
    uint32_t node_count;
    struct hr_copy_node nodes[HR_LOCAL_NODES_MAX]; /* region by region */
    char limits[PATH_MAX];
};

/* (copy_read.c) Reads the folder into a zero-filled copy that fits so many processors. Adds a note for all that it
 * scales down. */
HR_MUST int hr_copy_read(struct hr_copy *copy, const char *folder, uint32_t processors, struct hr_notes *notes);

/* (copy_write.c) Writes the node files. It is a run's `configure`. */
HR_MUST int hr_copy_write(const void *copy, const struct hr_local *local);

#endif
