/* Door reload: reloads the doors' files (door_files.c) after SIGHUP. It also reloads a codec's files when they change,
 * and the other files if they are watched. It reads on libuv's thread pool, so that no request waits for the disk. A
 * part that cannot be read keeps its old contents, and the error is logged.
 *
 * Thread: the first worker's, whose loop does not end during a read. Memory: the struct and the heap. */
#ifndef HR_NODE_DAEMON_LISTENERS_DOOR_RELOAD_UV_H
#define HR_NODE_DAEMON_LISTENERS_DOOR_RELOAD_UV_H

#include <uv.h>

#include "gossip/transport/tls_nng.h"
#include "node/admin/control.h"
#include "node/config/watch/watch.h"
#include "node/daemon/listeners/listeners.h"

struct hr_door_reload {
    /* The caller sets these; the rest is zero-filled. */
    uv_loop_t *loop;
    struct hr_control *control;
    uint64_t fingerprint;                 /* taken before the files were read */
    struct hr_file_watch *const *watches; /* borrowed: one or NULL for each part; NULL: none */

    bool is_reading, is_asked;
    hr_ns polled_at, warn_after;
    unsigned failing;                        /* a bit for each part */
    struct hr_problem faults[HR_DOOR_PARTS]; /* of those; both change only while all workers are paused */
    uv_work_t work;

    /* Owned by the thread pool during a read. */
    unsigned wanted, loaded; /* a bit for each part */
    struct hr_doors fresh;
    struct hr_gossip_tls gossip_tls; /* belongs to the part TLS; all zero without cluster.tls */
    struct hr_problem problems[HR_DOOR_PARTS];
};

/* Reloads all parts. If a read is in progress, another follows it. */
void hr_door_reload_ask(struct hr_door_reload *reload);

/* Why the part's last reload failed. NULL: it did not. */
static inline const struct hr_problem *hr_door_reload_fault(const struct hr_door_reload *reload, enum hr_door_part part)
{
    return (reload->failing >> part & 1) != 0 ? &reload->faults[part] : NULL;
}

/* Call in each turn of the loop. Polls for changes, and for unknown domains of Envoy, once a second. */
void hr_door_reload_turn(struct hr_door_reload *reload, hr_ns now);

#endif
