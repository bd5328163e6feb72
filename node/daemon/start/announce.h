/* Announce: a node's output when it begins to serve: warnings about its file, the log line `ready`, and with --dev its
 * addresses on standard output. Thread: the daemon's, before the workers run. */
#ifndef HR_NODE_DAEMON_START_ANNOUNCE_H
#define HR_NODE_DAEMON_START_ANNOUNCE_H

#include "node/admin/control.h"

/* Logs a warning about the configuration, unless `doubt` is NULL. */
void hr_announce_doubt(const struct hr_control *control, const char *doubt);

/* dev_data: the data folder with --dev, else NULL. */
void hr_announce_ready(const struct hr_control *control, const char *dev_data);

#endif
