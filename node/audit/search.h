/* Search: reads one file of the decision log backwards, a bounded piece at a time, for the entries of a query.
 *
 * Thread: any that may block. Memory: heap. */
#ifndef HR_NODE_AUDIT_SEARCH_H
#define HR_NODE_AUDIT_SEARCH_H

#include "node/audit/query.h"

/* The most that one step reads, and so the most that it finds. */
#define HR_SEARCH_STEP_BYTES (4U << 20)

struct hr_search_step {
    char *memory;
    struct hr_span *lines; /* newest first, without newlines, at most query->count */
    uint32_t count;
    struct hr_span reached;        /* the time of the oldest entry that was looked at; empty: there was none */
    uint64_t offset;               /* where the next step ends; 0: the file is done */
    bool is_too_old;               /* the file was last written before query->since, and so were those before it */
    bool has_met_after;            /* it has come to query->after, so nothing is left */
    struct hr_log_position newest; /* the last whole line that was looked at */
};

/* Reads what lies before `offset`; 0 stands for the file's end. Returns 0, or an errno and nothing to free. */
int hr_search_step(int fd, const struct hr_query *query, uint64_t offset, struct hr_search_step *ret_step);

void hr_search_step_free(struct hr_search_step *step);

#endif
