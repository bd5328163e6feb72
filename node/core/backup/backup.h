/* Backup: a node's part in `headroom backup` and `headroom restore` (docs/internals/adr/0038).
 *
 * The command keeps track of what is done, and repeats what is not. A node carries a step (step.h) out if it owns the
 * first of its parts that has an owner, and otherwise passes it to that owner. Settings are read and restored on the
 * node that is asked, and spread from there like any change.
 *
 * Thread: any worker's, while the others are paused. Pure. Memory: handed in, zero-filled. */
#ifndef HR_NODE_CORE_BACKUP_BACKUP_H
#define HR_NODE_CORE_BACKUP_BACKUP_H

#include "node/core/backup/step.h"
#include "node/core/core.h"

/* Call after hr_core_init, with hr_core_backup_bytes() of memory. Without it the node ignores the steps of others, and
 * the functions below must not be called. */
size_t hr_core_backup_bytes(void);
void hr_core_attach_backup(struct hr_core *first, const struct hr_core_config *config, void *memory, struct hr_now now);

/* The HR_BACKUP_ORIGIN record of this node's backups. */
struct hr_backup_record hr_core_backup_origin(const struct hr_core *first, struct hr_now now);

/* Carries a request out, and returns its encoded answer, which is valid until the next call on the core. The answer is
 * empty while another node has the request: poll for it. HR_E_INVALID: the bytes are no request. HR_E_NOT_FOUND: its
 * origin is not this node's. */
HR_MUST enum hr_err hr_core_backup_step(struct hr_core *first, struct hr_span request, struct hr_now now,
                                        struct hr_span *ret_answer);

/* For a core that was filled from a stopped node's store: passes `put` the records of the partitions that it has as
 * owner or standby, and of its settings, a few at a time. Returns the number of those partitions. */
typedef void hr_backup_sink(void *user, struct hr_span records);
uint32_t hr_core_backup_stored(struct hr_core *first, bool is_damaged, struct hr_now now, hr_backup_sink *put,
                               void *user);

#endif
