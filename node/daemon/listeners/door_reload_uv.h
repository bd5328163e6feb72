/* Door reload: reads the doors' files anew (door_files.h) after SIGHUP, and when they change: a codec's always, the
 * others if they are watched. That happens on libuv's pool, so that no request waits for a disk. A part that cannot be
 * read stays as it was, and is logged.
 *
 * Thread: the first worker's, whose loop does not end while files are read. Memory: the struct; the heap. */
#ifndef HR_NODE_DAEMON_LISTENERS_DOOR_RELOAD_UV_H
#define HR_NODE_DAEMON_LISTENERS_DOOR_RELOAD_UV_H

#include <uv.h>

#include "node/admin/control.h"
#include "node/config/watch/file_watch.h"
#include "node/daemon/listeners/door_files.h"

struct hr_door_reload {
    /* To be set before; the rest is zero-filled. */
    uv_loop_t *loop;
    struct hr_control *control;
    uint64_t fingerprint;                 /* taken before the files were read */
    struct hr_file_watch *const *watches; /* borrowed: one or NULL for each part; NULL: none */

    bool is_reading, is_asked;
    hr_ns polled_at;
    unsigned failing; /* a bit for each part */
    uv_work_t work;

    /* The pool's while it reads. */
    unsigned wanted, loaded; /* a bit for each part */
    struct hr_doors fresh;
    struct hr_problem problems[HR_DOOR_PARTS];
};

/* Reads all. If that is under way already, it is done once more. */
void hr_door_reload_ask(struct hr_door_reload *reload);

/* In each turn of the loop: looks for changes when that is due. */
void hr_door_reload_turn(struct hr_door_reload *reload, hr_ns now);

#endif
