/* Signals: SIGHUP reloads the limits and the doors' files; SIGTERM and SIGINT stop the node.
 * Thread: the first worker's. */
#ifndef HR_NODE_DAEMON_SIGNALS_UV_H
#define HR_NODE_DAEMON_SIGNALS_UV_H

#include <uv.h>

#include "node/admin/control.h"
#include "node/admin/limits/reload_uv.h"
#include "node/daemon/listeners/door_reload_uv.h"
#include "node/daemon/shutdown_uv.h"

struct hr_signals {
    struct hr_control *control; /* the caller sets these three */
    struct hr_reload reload;
    struct hr_door_reload door_reload;
    struct hr_shutdown shutdown;
    uv_signal_t handles[3];
    bool is_open;
};

/* SIGHUP is held while nobody listens to it: at the start (headroomd_main.c), at the end, and on all other threads. */
void hr_signals_block_reloads(bool holds);

/* Before the first port opens: a SIGTERM or SIGINT from now on is acted on after hr_signals_open. */
void hr_signals_defer_stops(void);

bool hr_signals_open(struct hr_signals *signals);
void hr_signals_close(struct hr_signals *signals);

#endif
