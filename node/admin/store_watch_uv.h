/* Store watch: the results of the store's commits, shared between its thread and the workers. */
#ifndef HR_NODE_ADMIN_STORE_WATCH_UV_H
#define HR_NODE_ADMIN_STORE_WATCH_UV_H

#include <uv.h>

#include "base/histogram.h"
#include "node/core/core.h"
#include "storage/storage.h"

/* What the store has done. Written by its thread, read by the loop. */
struct hr_store_watch {
    uv_mutex_t mutex;
    struct hr_histogram commits;
    uint64_t failures;
    uint64_t disk_bytes;     /* as of the last commit */
    enum hr_err last;        /* of the last commit */
    enum hr_err last_fault;  /* of the last that failed; HR_OK: none has */
    uint64_t control_ticket; /* the last of control's own that was answered, and how */
    enum hr_err control_err;
};

#define HR_CONTROL_TICKETS (UINT64_C(0xffff) << HR_CORE_TICKET_BITS)

/* Commits a batch under one of control's own tickets, HR_CONTROL_TICKETS and above, and waits for what comes of it. */
HR_MUST enum hr_err hr_store_watch_commit(struct hr_store_watch *watch, struct hr_store *store, uint64_t ticket,
                                          const struct hr_store_batch *batch);

/* For the store's done callback. */
void hr_store_watch_result(struct hr_store_watch *watch, const struct hr_store_result *result);

/* What is wrong with the store; HR_OK: nothing. A full disk may still take what is small: so after a failure all is
 * well when what changed is stored again, not with the next commit that succeeds. lag_ns: since the oldest change that
 * is not. */
enum hr_err hr_store_watch_fault(struct hr_store_watch *watch, int64_t lag_ns, uint64_t flush_interval_ns);

#endif
