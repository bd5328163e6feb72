/* Signals: SIGHUP reloads the limits and the doors' files; SIGTERM and SIGINT stop the node.
 *
 * A stop lets clients go elsewhere before the workers drain (worker_uv.h), so that a restart causes them no error:
 *
 *   1. /readyz fails for node.shutdown_delay while the node still serves, so that load balancers notice.
 *   2. The API, gRPC and Redis doors stop accepting and ask their clients to leave, for HR_DOOR_GRACE_NS at most.
 *   3. The workers drain.
 *
 * Thread: the first worker's. */
#ifndef HR_NODE_DAEMON_SIGNALS_UV_H
#define HR_NODE_DAEMON_SIGNALS_UV_H

#include <uv.h>

#include "node/admin/control.h"
#include "node/admin/limits/reload_uv.h"
#include "node/daemon/daemon.h"
#include "node/daemon/listeners/door_reload_uv.h"

struct hr_signals {
    struct hr_control *control; /* the caller sets these four */
    struct hr_reload reload;
    struct hr_door_reload door_reload;
    struct hr_reload_calls calls;
    hr_ns doors_close_at; /* by hr_clock_steady */
    uv_timer_t shutdown_timer;
    uv_signal_t handles[3];
    bool is_open;
};

/* SIGHUP is blocked while it has no handler: at start (headroomd_main.c), at the end, and on all other threads. */
void hr_signals_block_reloads(bool is_blocked);

/* Call before the first port opens. A later SIGTERM or SIGINT takes effect after hr_signals_open. */
void hr_signals_defer_stops(void);

bool hr_signals_open(struct hr_signals *signals);
void hr_signals_close(struct hr_signals *signals);

#endif
