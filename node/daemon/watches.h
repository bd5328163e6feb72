/* Watches: the files that node.watch makes a node reload by itself. They are those that SIGHUP reloads.
 * Thread: any; each watch then belongs to its reloader. Memory: heap. */
#ifndef HR_NODE_DAEMON_WATCHES_H
#define HR_NODE_DAEMON_WATCHES_H

#include "node/config/node/config_yaml.h"
#include "node/config/watch/file_watch.h"
#include "node/daemon/listeners/door_files.h"

/* The files that node.watch reloads automatically; the same that SIGHUP reloads. Each is NULL without node.watch. */
struct hr_watches {
    struct hr_file_watch *limits;
    uint64_t limits_digest;                     /* at start: see hr_watch_limits */
    struct hr_file_watch *doors[HR_DOOR_PARTS]; /* none for the codecs, which follow their own files */
};

/* Before the files are first read, so that no change is missed. Close it also after a failure. */
HR_MUST bool hr_watches_open(struct hr_watches *watches, const struct hr_node_config *config,
                             struct hr_problem *ret_problem);
void hr_watches_close(struct hr_watches *watches);

#endif
