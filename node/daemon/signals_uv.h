/* Signals: SIGHUP reloads the limits file; SIGTERM and SIGINT drain the node. Thread: the first worker's. */
#ifndef HR_NODE_DAEMON_SIGNALS_UV_H
#define HR_NODE_DAEMON_SIGNALS_UV_H

#include <uv.h>

#include "node/admin/control.h"
#include "node/admin/reload_uv.h"

struct hr_signals {
    struct hr_control *control; /* the caller sets these two */
    struct hr_reload reload;
    uv_signal_t handles[3];
    bool is_open;
};

/* SIGHUP is held while nobody listens to it: at the start (headroomd_main.c), at the end, and on all other threads. */
void hr_signals_block_reloads(bool holds);

bool hr_signals_open(struct hr_signals *signals);
void hr_signals_close(struct hr_signals *signals);

#endif
