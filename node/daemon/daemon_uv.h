/* Daemon: assembles one node from its files, store, cores, listeners and signals, and runs it until it stops.
 *
 * Thread: the caller's, which also runs the first worker. The other workers and the store have their own. Memory: heap,
 * and one mapping per core. */
#ifndef HR_NODE_DAEMON_DAEMON_UV_H
#define HR_NODE_DAEMON_DAEMON_UV_H

#include "node/config/node/config_yaml.h"
#include "node/core/core.h"
#include "node/text/problem.h"

struct hr_daemon_options {
    const struct hr_node_config *config; /* borrowed */
    bool is_dev; /* print the addresses and the data folder; remove a temporary data folder at exit */
};

enum hr_daemon_end {
    HR_DAEMON_STOPPED, /* on request */
    HR_DAEMON_FAILED,
    HR_DAEMON_USURPED, /* another node took its name; after a restart the two would take it from each other forever */
};

/* Runs the node until it stops. Unless it stopped on request, *ret_problem says why. */
HR_MUST enum hr_daemon_end hr_daemon_run(const struct hr_daemon_options *options, struct hr_problem *ret_problem);

/* Loads the store of a stopped node, and calls `read` with its first core. It changes no file and opens no port.
 * `is_damaged`: records were skipped, and logged. False: `read` was not called, and *ret_problem says why. */
typedef void hr_daemon_reader(void *user, struct hr_core *first, bool is_damaged, struct hr_now now);
HR_MUST bool hr_daemon_read(const struct hr_node_config *config, hr_daemon_reader *read, void *user,
                            struct hr_problem *ret_problem);

#endif
