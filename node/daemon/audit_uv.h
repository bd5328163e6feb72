/* Audit: a node's decision log as a whole (node/audit/): a recorder for each worker, the entries of changes, and the
 * writer behind both.
 *
 * Thread: as each function says. All take NULL for a node without a log. Memory: heap. */
#ifndef HR_NODE_DAEMON_AUDIT_UV_H
#define HR_NODE_DAEMON_AUDIT_UV_H

#include "node/admin/control.h"
#include "node/daemon/store/data_folder.h"

/* When the cores have their limits, and before the workers run. Sets control->audit, unless the log is off. */
HR_MUST bool hr_audit_open(struct hr_control *control, const struct hr_data_folder *data,
                           struct hr_problem *ret_problem);

/* When the workers have stopped. */
void hr_audit_close(struct hr_audit *audit);

/* In each turn of that worker. */
void hr_audit_turn(struct hr_audit *audit, uint32_t worker, hr_ns now);

/* On a worker's thread. section: what was read again, such as "limits". */
void hr_audit_note_reload(struct hr_audit *audit, const char *section, bool is_loaded);

/* hr_attribute_hash_key. Requires: there is a log. */
struct hr_hash_key hr_audit_key(const struct hr_audit *audit);

#endif
