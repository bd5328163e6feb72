/* Reload: reads the limits file anew on a thread of libuv's pool, so that no request waits for its disk, or for the
 * YAML in it. However often that is asked for while it goes on, it is done once more. With a watch, a change of the
 * files asks for it too; if that changes which limits exist, the file then waits for the region
 * (gossip/sync/reload_barrier.h).
 *
 * Thread: the loop's, which does not end while a file is read. Memory: the struct; the heap for what is read. */
#ifndef HR_NODE_ADMIN_LIMITS_RELOAD_UV_H
#define HR_NODE_ADMIN_LIMITS_RELOAD_UV_H

#include <uv.h>

#include "node/admin/control.h"
#include "node/admin/limits/catalog.h"
#include "node/config/watch/watch.h"

/* Takes the file. NULL: *problem says why there is none. */
typedef void hr_reload_done(void *user, struct hr_limits_file *file, const struct hr_problem *problem);

struct hr_reload {
    /* To be set before; the rest is zero-filled. */
    uv_loop_t *loop;
    const struct hr_catalog *catalog;
    hr_reload_done *done;
    void *user;
    struct hr_file_watch *watch; /* borrowed; NULL: the files are not watched */
    const char *path;            /* of the limits file; this and the next two are needed with a watch */
    const struct hr_control *control;
    uint64_t digest; /* of the limits in force */

    bool is_reading, is_due_again;
    hr_ns polled_at;
    uv_work_t first, work;
    struct hr_limits_file *held; /* waits for the region; or NULL */
    uint64_t held_digest;
    bool is_hold_logged;

    /* The pool's while it reads. */
    bool is_asked, has_result;
    struct hr_limits_file *file;
    uint64_t file_digest;
    struct hr_problem problem;
};

/* Has libuv make its pool, which it does at the first use, and aborts where it gets no threads: better before a node
 * serves. They hold the signals that this thread holds now. */
void hr_reload_start(struct hr_reload *reload);

void hr_reload_ask(struct hr_reload *reload);

/* In each turn of the loop: polls the watch when that is due, and hands over a file whose wait is over. */
void hr_reload_turn(struct hr_reload *reload, hr_ns now);

/* After the loop has ended. */
void hr_reload_close(struct hr_reload *reload);

#endif
