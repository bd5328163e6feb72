/* Drift watch: feeds drift.h with what is in force on this node, and carries its messages.
 *
 * Thread: the first worker's, or any while that is paused. Memory: heap. */
#ifndef HR_NODE_ADMIN_DRIFT_DRIFT_WATCH_H
#define HR_NODE_ADMIN_DRIFT_DRIFT_WATCH_H

#include "base/hash.h"
#include "node/admin/control.h"
#include "node/admin/drift/drift.h"

/* When the cores are made, and before the workers run. NULL: no memory. Free accepts NULL. */
struct hr_drift_watch *hr_drift_watch_new(const struct hr_control *control, const struct hr_hash_key *secret);
void hr_drift_watch_free(struct hr_drift_watch *watch);

/* In each turn of the first worker. */
void hr_drift_watch_turn(struct hr_drift_watch *watch, hr_ns now);

/* NULL: the node is alone, or `watch` is NULL. */
const struct hr_drift *hr_drift_watch_state(const struct hr_drift_watch *watch);

#endif
