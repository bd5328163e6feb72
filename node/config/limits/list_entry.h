/* List entries as people write them. Besides the plain form, an address or a network may be in quotes, end with a comma
 * or a semicolon, follow nginx's `deny`, have a port, or end in wildcards as 203.0.113.* does.
 *
 * Thread: any. Memory: none. */
#ifndef HR_NODE_CONFIG_LIMITS_LIST_ENTRY_H
#define HR_NODE_CONFIG_LIMITS_LIST_ENTRY_H

#include "base/span.h"
#include "limiter/policy/list.h"
#include "node/text/problem.h"

/* What the sources of a list hold, with repeated entries counted each time. */
struct hr_list_report {
    uint32_t addresses, texts;
    uint32_t misread;      /* texts that contain an address */
    uint32_t misread_line; /* of the first of those in the file; 0: none is there */
    bool has_empty_file, has_html;
};

/* The reason for false is in ret_problem->what. A mistyped network is not taken for a text. */
bool hr_list_entry_read(struct hr_span text, struct hr_list_entry *ret_entry, struct hr_problem *ret_problem);

/* True for an address or a network in any spelling. */
bool hr_list_entry_is_network(struct hr_span text);

/* The two passes over an entry of a limits file or a list file. The second takes only what the first has accepted. An
 * address with a port is also kept as a text, which a `host` can equal. */
bool hr_list_entry_measure(struct hr_span text, struct hr_list_size *size, struct hr_list_report *report,
                           struct hr_problem *ret_problem);
void hr_list_entry_add(struct hr_span text, struct hr_list *list);

#endif
