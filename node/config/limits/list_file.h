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
#include "node/text/problem.h"

#define HR_LIST_FILE_BYTES_MAX ((size_t)1 << 30)

/* hr_list_entry_parse, with the reason in ret_problem->what. A mistyped network is not taken for a text. */
bool hr_list_entry_read(struct hr_span text, struct hr_list_entry *ret_entry, struct hr_problem *ret_problem);

/* Checks every line, and adds the entries to *size. False: *ret_problem says what is wrong, at PATH:LINE:COLUMN. */
bool hr_list_file_measure(struct hr_span text, const char *path, struct hr_list_size *size,
                          struct hr_problem *ret_problem);

/* Adds the entries of a text that was measured. */
void hr_list_file_add(struct hr_span text, struct hr_list *list);

#endif
