/* Notes on the patterns of a condition that no ordinary request matches, such as a regular expression. For
 * limits_notes.c.
 *
 * Thread: any. Memory: the caller's. */
#ifndef HR_NODE_CONFIG_LIMITS_NOTES_PATTERNS_H
#define HR_NODE_CONFIG_LIMITS_NOTES_PATTERNS_H

#include "node/config/limits/limits_notes.h"

/* subject: whose condition it is, such as "the rule banned". */
void hr_notes_add_patterns(struct hr_notes *notes, const struct hr_limits_file *file, const char *subject,
                           const struct hr_condition *condition);

#endif
