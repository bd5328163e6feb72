/* Accepted limits: the data folder holds a copy of the limits file that was last in force. A start is treated as a
 * reload from that copy, so it has the same guards, and a node whose file is refused serves with the copy
 * (docs/internals/adr/0034).
 *
 * Thread: the first worker's. Reads and writes files. */
#ifndef HR_NODE_ADMIN_LIMITS_ACCEPTED_H
#define HR_NODE_ADMIN_LIMITS_ACCEPTED_H

#include "node/admin/control.h"

#define HR_ACCEPTED_LIMITS_NAME "accepted-limits.yaml"

/* How the copy compares with the limits file. Without a usable one, the node asks its region instead
 * (node/core/placement_check.h). */
enum hr_accepted_copy { HR_ACCEPTED_NONE, HR_ACCEPTED_SAME, HR_ACCEPTED_DIFFERS };

/* The first step of a start: makes control->catalog. If the limits file differs from the copy, the catalog holds only
 * the copy's outline (hr_limits_file_parse_alone). */
HR_MUST bool hr_accepted_limits_open(struct hr_control *control, const char *data, enum hr_accepted_copy *ret_copy,
                                     struct hr_problem *ret_problem);

/* Puts the file in the catalog, unless a reload would refuse it. Takes the file, which may be NULL. Reads no file. */
HR_MUST bool hr_accepted_limits_try(struct hr_control *control, struct hr_limits_file *file,
                                    struct hr_problem *ret_problem);

/* The second step after a change, once the catalog has the limits that were put: switches to the limits file. If that
 * is refused and may_fall_back, it switches to the whole copy, and sets control->reload_fault. */
HR_MUST bool hr_accepted_limits_switch(struct hr_control *control, const char *data, bool may_fall_back,
                                       struct hr_problem *ret_problem);

/* Call in each turn. After a start or a reload it replaces the copy with the file in force, and logs a failure or a
 * doubtful list. It waits until the node has been ready, because the version gate may refuse the file until then. */
void hr_accepted_limits_turn(struct hr_control *control, const char *data);

/* For `headroom config check`. False: a node with this data folder would refuse the file, because of its copy. */
HR_MUST bool hr_accepted_limits_allow(const char *data, const struct hr_limits_file *file,
                                      struct hr_problem *ret_problem);

#endif
