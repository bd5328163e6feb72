/* Daemon: one node, put together: its files, its store, its shard, its listeners and its signals; from start to clean
 * stop.
 *
 * Thread: the one that runs the loop, which is the caller's; the store has its own. Memory: heap, and what the shard is
 * given. */
#ifndef HR_NODE_DAEMON_DAEMON_UV_H
#define HR_NODE_DAEMON_DAEMON_UV_H

#include <stdbool.h>

#include "node/config/node/config_yaml.h"
#include "node/text/problem.h"

struct hr_daemon_options {
    const struct hr_node_config *config; /* borrowed */
    bool is_dev; /* prints for a person where it listens and where its data is; a data folder that it made itself is
                    removed */
};

enum hr_daemon_end {
    HR_DAEMON_STOPPED, /* as it was told to */
    HR_DAEMON_FAILED,
    HR_DAEMON_USURPED, /* another node took its name: started again it would take it back, and so on without end */
};

/* Runs the node until it stops. *ret_problem says why, where it was not told to. */
HR_MUST enum hr_daemon_end hr_daemon_run(const struct hr_daemon_options *options, struct hr_problem *ret_problem);

#endif
