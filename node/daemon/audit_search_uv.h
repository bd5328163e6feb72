/* Audit search: answers the method audit.search. Each call is one step through the node's own files
 * (node/audit/search.h), on a thread of libuv's pool, so that no worker waits for the disk.
 *
 * Thread: one worker's. Memory: heap, for at most HR_SEARCHES_MAX at a time. */
#ifndef HR_NODE_DAEMON_AUDIT_SEARCH_UV_H
#define HR_NODE_DAEMON_AUDIT_SEARCH_UV_H

#include "node/admin/control.h"

#define HR_SEARCHES_MAX 8

struct hr_search;

/* Zero-filled at first. */
struct hr_searches {
    uint32_t count; /* running or done */
    struct hr_search *done;
};

/* HR_SERVED_WAITING: hr_searches_turn will answer. Otherwise the answer has been packed. */
enum hr_served hr_searches_begin(struct hr_searches *searches, const struct hr_control *control, uv_loop_t *loop,
                                 const struct hr_call *call, struct hr_packer *out);

/* Call in each turn of the worker. After its loop has ended, call it with a NULL worker to free the remaining
 * searches. */
void hr_searches_turn(struct hr_searches *searches, struct hr_worker *worker);

#endif
