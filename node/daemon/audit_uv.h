/* Audit: assembles a node's decision log (node/audit/): a recorder for each worker, the entries for changes, and the
 * writer that both use.
 *
 * Thread: as each function says. `audit` is NULL on a node without a log. Memory: heap. */
#ifndef HR_NODE_DAEMON_AUDIT_UV_H
#define HR_NODE_DAEMON_AUDIT_UV_H

#include "node/admin/control.h"
#include "node/daemon/store/data_folder.h"

/* Call after the cores have their limits and before the workers run. Sets control->audit, unless the log is off. */
HR_MUST bool hr_audit_open(struct hr_control *control, const struct hr_data_folder *data,
                           struct hr_problem *ret_problem);

/* Call after the workers have stopped. */
void hr_audit_close(struct hr_audit *audit);

/* Call in each turn of that worker. */
void hr_audit_turn(struct hr_audit *audit, uint32_t worker, hr_ns now);

/* Call on a worker's thread. section: the part that was reloaded, such as "limits". */
void hr_audit_note_reload(struct hr_audit *audit, const char *section, bool is_loaded);

/* The log's hr_attribute_hash_key. `audit` must not be NULL. */
struct hr_hash_key hr_audit_key(const struct hr_audit *audit);

#endif
