/* List files: one entry on each line, which is a text, an address or a network.
 *
 * White space around an entry and empty lines are ignored. A comment begins with "#" at the start of a line or after
 * white space; after an address or a network also with ";", as in public block lists.
 *
 * Thread: any. Memory: none. */
#ifndef HR_NODE_CONFIG_LIMITS_LIST_FILE_H
#define HR_NODE_CONFIG_LIMITS_LIST_FILE_H

#include <stdbool.h>

#include "base/span.h"
#include "limiter/policy/list.h"
#include "node/config/limits/list_entry.h"

#define HR_LIST_FILE_BYTES_MAX ((size_t)1 << 30)

/* Checks every line, and adds the entries to *size and *report. False: *ret_problem says what is wrong, at
 * PATH:LINE:COLUMN. */
bool hr_list_file_measure(struct hr_span text, const char *path, struct hr_list_size *size,
                          struct hr_list_report *report, struct hr_problem *ret_problem);

/* Adds the entries of a text that was measured. */
void hr_list_file_add(struct hr_span text, struct hr_list *list);

#endif
