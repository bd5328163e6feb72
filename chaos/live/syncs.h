/* Syncs: slow disks for real processes, without root, and without their knowing.
 *
 * The kernel asks a thread of ours before it carries out an fsync or an fdatasync of any process that we start
 * (seccomp_unotify(2), Linux 5.5). That thread lets the call go on at once, or as much later as was set for the folder
 * that the file lies in.
 *
 * Thread: the one that opens it, and starts the processes. Memory: the struct, zero-filled. A filter cannot be taken
 * back: so there is no close, and the struct stays until the process ends. */
#ifndef HR_CHAOS_LIVE_SYNCS_H
#define HR_CHAOS_LIVE_SYNCS_H

#include <stdint.h>

#include "base/err.h"
#include "base/units.h"
#include "cli/local/local_run.h"

/* Calls that wait at a time: a node has one thread that syncs. More go on at once. */
#define HR_SYNCS_HELD_MAX (2 * HR_LOCAL_NODES_MAX)

struct hr_syncs {
    const struct hr_local *local;
    _Atomic hr_ns delays[HR_LOCAL_NODES_MAX]; /* by node: to be set at any time, also for calls that wait */
    int listener;
    uint32_t held_count;
    struct hr_held_sync {
        uint64_t id;
        uint32_t node; /* node_count: of none */
        hr_ns since;
    } held[HR_SYNCS_HELD_MAX];
};

/* For the data folders of these nodes, whose plan and folder stay as they are. False: errno says why. */
HR_MUST bool hr_syncs_open(struct hr_syncs *syncs, const struct hr_local *local);

#endif
