/* Table of ids: this worker's remembered answers to requests with an idempotency id, as the region's protocols see
 * them. The shard implements it (node/shard/shard_ids.c).
 *
 * Thread: the worker's. Pure. */
#ifndef HR_REGION_FALLBACK_ID_TABLE_H
#define HR_REGION_FALLBACK_ID_TABLE_H

#include "base/err.h"
#include "base/hash.h"
#include "base/span.h"
#include "base/units.h"

struct hr_request_id {
    struct hr_id128 key;    /* in the table */
    struct hr_id128 anchor; /* the counter whose partition the answer moves with; all zero: the request touches none */
    uint16_t ttl_ms;        /* 0: the request has no id */
};

struct hr_id_table {
    /* The answer is valid until the next call. HR_E_PENDING: the request is being decided. HR_E_NOT_FOUND. */
    enum hr_err (*find)(void *user, struct hr_id128 key, hr_ns now, struct hr_span *ret_answer);
    /* Stores an answer. False: the table has the id already, or is full. */
    bool (*add)(void *user, const struct hr_request_id *id, struct hr_span answer, hr_ns now);
    void *user;
};

#endif
