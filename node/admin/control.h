/* Control: the state that the admin methods, the operator's pages and reloads share.
 *
 * All workers are paused (worker_pool_uv.h) during a method or a reload, so that sums over them are consistent and new
 * limits apply to all at once.
 *
 * Thread: a worker's, off the hot path. Memory: the struct, and the heap for texts. */
#ifndef HR_NODE_ADMIN_CONTROL_H
#define HR_NODE_ADMIN_CONTROL_H

#include <stdint.h>

#include "base/units.h"
#include "limiter/strict/cap_alias.h"
#include "node/admin/limits/catalog.h"
#include "node/admin/limits/refused.h"
#include "node/admin/lists/live_watch.h"
#include "node/admin/log_fd.h"
#include "node/admin/store_watch_uv.h"
#include "node/config/node/config_yaml.h"
#include "node/core/core.h"
#include "node/core/members_map.h"
#include "node/net/doors.h"
#include "node/text/log.h"
#include "node/worker/worker_uv.h"
#include "storage/storage.h"

/* Why other nodes are refused: the TLS faults, another secret, and another cluster. status/refusals.c has them. */
#define HR_REFUSAL_CAUSES (HR_TLS_FAULTS + 2)

struct hr_refusal_cause {
    uint64_t count, logged;
    hr_ns recent_until, quiet_until;
};

struct hr_refusal_watch {
    hr_ns look_at;
    struct hr_refusal_cause causes[HR_REFUSAL_CAUSES];
};

struct hr_control {
    const struct hr_node_config *config;
    const struct hr_log *log;
    const struct hr_log_fd *log_fd; /* where it goes */
    struct hr_clock *clock;
    struct hr_catalog *catalog;
    uint32_t worker_count;                     /* each with a core; none runs while control is asked */
    struct hr_core *cores[HR_WORKERS_MAX];     /* NULL until they are made */
    struct hr_worker *workers[HR_WORKERS_MAX]; /* NULL until they are open */
    struct hr_worker_pool *pool;               /* NULL: there is one worker */
    struct hr_doors doors;
    struct hr_store *store; /* NULL: nothing is kept */
    struct hr_store_watch *watch;
    uint64_t damaged_records, damaged_bytes; /* of the store: found at start, and not believed */
    const struct hr_cluster_view *cluster;   /* NULL: the node is alone */
    uint32_t clients_max;                    /* of each worker */
    uint64_t descriptors_max;                /* the open file limit, if it has lowered clients_max; else 0 */
    struct hr_now started;
    _Atomic bool has_taken_part; /* since it started, or waited for that long enough: see /readyz */
    _Atomic bool is_owner;       /* it answers for some partition: see /ownerz */
    _Atomic bool is_draining;
    bool has_door_fault; /* tokens, certificates or the files of a codec could not be reloaded */
    bool has_reload_fault;
    bool is_file_version_set;       /* since the last reload */
    bool are_limits_saved;          /* since the last reload: see accepted.c */
    struct hr_now reloaded;         /* the last reload that succeeded */
    struct hr_problem reload_fault; /* of the last one, if it failed */
    struct hr_refused *refused;
    struct hr_dashboard *dashboard;
    struct hr_unused_watch *unused;
    struct hr_drift_watch *drift;
    struct hr_audit *audit; /* NULL, as is the next: there is no decision log */
    struct hr_writer *audit_writer;
    struct hr_live_watch live;
    struct hr_refusal_watch refusals;
    struct hr_cap_aliases aliases; /* cap_aliases.c has these three */
    uint64_t aliases_view, aliases_generations;
    uint64_t ticket; /* of control's own commits */
};

/* Logs an event at the current time. Any thread. */
static inline void hr_control_log(const struct hr_control *control, enum hr_log_level level, const char *name,
                                  size_t count, const struct hr_log_field *fields)
{
    hr_log_write(control->log, &(struct hr_log_event){hr_clock_now(control->clock).wall, level, name, count, fields});
}

/* From the thread of that worker: all others stand still in between. */
static inline void hr_control_pause_all(const struct hr_control *control, uint32_t worker)
{
    if (control->pool != NULL) {
        hr_worker_pool_stop(control->pool, worker);
    }
}

static inline void hr_control_resume_all(const struct hr_control *control, uint32_t worker)
{
    if (control->pool != NULL) {
        hr_worker_pool_go(control->pool, worker);
    }
}

#endif
