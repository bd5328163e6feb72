/* Daemon state, private to the files that implement daemon_uv.h.
 *
 * daemon_uv.c creates the daemon, runs its workers and frees it. Before they run, prepare_uv.c loads the files and
 * builds the store and the cores. While they run, they call callbacks_uv.c for all work beyond their cores. */
#ifndef HR_NODE_DAEMON_DAEMON_STATE_UV_H
#define HR_NODE_DAEMON_DAEMON_STATE_UV_H

#include <uv.h>

#include "node/admin/admin.h"
#include "node/admin/control.h"
#include "node/admin/limits/limits.h"
#include "node/admin/log_fd.h"
#include "node/admin/status/status.h"
#include "node/daemon/daemon.h"
#include "node/daemon/signals_uv.h"
#include "node/daemon/start/start.h"
#include "node/daemon/store/store.h"

/* The files that node.watch reloads automatically; the same that SIGHUP reloads. Each is NULL without node.watch. */
struct hr_watches {
    struct hr_file_watch *limits;
    struct hr_file_watch *doors[HR_DOOR_PARTS]; /* none for the codecs, which follow their own files */
};

/* One worker and its resources. The first runs on the daemon's own thread. */
struct hr_worker_thread {
    struct hr_daemon *daemon;
    uint16_t number;
    bool has_loop;
    uv_loop_t loop;
    uv_thread_t id;
    void *core_memory; /* a mapping; the core is control.cores[number] */
    size_t core_bytes;
    struct hr_memory_log memory_log;
    struct hr_page_buffer page;
    struct hr_searches searches;
    struct hr_clock_calls clock_calls;
    struct hr_worker *_Atomic worker; /* read by the store's thread */
};

struct hr_daemon {
    const struct hr_node_config *config; /* as in the node file */
    struct hr_node_config in_force;      /* with the kept regions (store.h); control.config points here */
    bool is_dev;
    const char *notify_socket; /* NULL: there is none, or readiness was reported */
    struct hr_data_folder data;
    struct hr_clock clock;
    struct hr_log log;
    struct hr_log_fd log_fd;
    struct hr_store_watch watch;
    bool is_store_failing; /* as logged; watch.mutex guards this and the next */
    hr_ns store_failed;    /* time of the last failure */
    hr_ns stall_look_at;   /* when the first worker next looks for a write that hangs */
    struct hr_core_draft draft;
    uint64_t boot;
    uint32_t thread_count;
    struct hr_worker_thread threads[HR_WORKERS_MAX];
    struct hr_cluster_view view;
    struct hr_cluster_log cluster_log;
    struct hr_limits_compare limits_compare;
    bool is_displaced; /* it stops because another process has its name */
    bool is_usurped;   /* that process took the name from this one */
    struct hr_control control;
    struct hr_signals signals;
    struct hr_watches watches;
    struct hr_readiness_log readiness_log;
    struct hr_version_gate gate;
    bool has_saved_region;
};

/* Loads the limits, opens the store and restores the cores: all that must exist before a request can be answered.
 * hr_daemon_unprepare frees them, also after a failure, once the store is closed and the workers are freed. */
HR_MUST bool hr_daemon_prepare(struct hr_daemon *daemon, struct hr_problem *ret_problem);

/* The same for a stopped node's store, up to the filled cores. Nothing is written. */
bool hr_daemon_prepare_to_read(struct hr_daemon *daemon, struct hr_problem *ret_problem);
void hr_daemon_unprepare(struct hr_daemon *daemon);

/* Logs when the store begins to fail, and when it has recovered. `fault` is NULL after a write that succeeded. Any
 * thread. */
void hr_daemon_log_store(struct hr_daemon *daemon, const char *fault);

/* Sets the callbacks of a worker's config, and their user. */
void hr_daemon_set_callbacks(struct hr_worker_thread *thread, struct hr_worker_config *config);

/* The `done` callback of hr_reload; `user` is the daemon. */
void hr_daemon_take_limits(void *user, struct hr_limits_file *file, const struct hr_problem *problem);

#endif
