/* Reply: the results that callers get (docs/reference/rpc.md). rpc/api/response.h reads them back.
 *
 * What every decision of a node ends in, where it was made, is packed once, at start.
 *
 * Thread: any. Pure. Memory: the packer's. */
#ifndef HR_RPC_API_REPLY_H
#define HR_RPC_API_REPLY_H

#include <stdint.h>

#include "base/err.h"
#include "base/span.h"
#include "limiter/limiter.h"
#include "rpc/api/method.h"
#include "rpc/msgpack/pack_msgpack.h"

#define HR_NODE_NAME_BYTES_MAX 64 /* of a node or a region */

/* Room for one row and for any decision. */
#define HR_ROW_BYTES_MAX 272
#define HR_DECISION_BYTES_MAX ((size_t)HR_TOUCHED_MAX * HR_ROW_BYTES_MAX + 512)

/* Where a decision was made, packed: `node` and `region`. */
struct hr_origin {
    uint32_t remember_ms_max; /* for how long this node lets clients remember a denial (remember.h); at first 0 */
    uint32_t bytes;
    char packed[2 * HR_NODE_NAME_BYTES_MAX + 32];
};

/* HR_E_RANGE: a name is longer than HR_NODE_NAME_BYTES_MAX. */
HR_MUST enum hr_err hr_origin_init(struct hr_origin *origin, struct hr_span node, struct hr_span region);

/* What most decisions begin with, behind the map's head. */
#define HR_REPLY_ADMITTED    \
    "\xa7"                   \
    "allowed\xc3\xa6"        \
    "action\xa5"             \
    "allow\xaa"              \
    "decided_by\xc0\xae"     \
    "retry_after_ms\x00\xa8" \
    "delay_ms\x00"

/* And the others: up to the name of the limit. */
#define HR_REPLY_DENIED \
    "\xa7"              \
    "allowed\xc2\xa6"   \
    "action\xa4"        \
    "deny\xaa"          \
    "decided_by"

struct hr_decision_form {
    const struct hr_origin *origin;
    bool detail;   /* with `limits` */
    bool degraded; /* with `degraded: true`: a counter's owner could not be asked */
};

/* A decision, a value: the result of check and throttle, or one of check_many's array. */
void hr_pack_decision(struct hr_packer *packer, const struct hr_decision *decision,
                      const struct hr_decision_form *form);

/* The same, with a `remember_ms` that the deciding node has computed. */
void hr_pack_decision_as(struct hr_packer *packer, const struct hr_decision *decision,
                         const struct hr_decision_form *form, uint32_t remember_ms);

/* The result of a throttle key's refund: the decision, with `refunded` as one more key. */
void hr_pack_refunded_decision(struct hr_packer *packer, const struct hr_decision *decision,
                               const struct hr_decision_form *form, bool refunded);

/* Whole answers. ttl_ms is 0 where there was nothing to renew. */
void hr_pack_released(struct hr_packer *packer, uint64_t msgid, bool released);
void hr_pack_renewed(struct hr_packer *packer, uint64_t msgid, bool renewed, int64_t ttl_ms);

/* The answer to an adjustment of counters (limiter/adjust/adjust.h), such as {"charged": true}: whether any was
 * changed. */
void hr_pack_adjusted(struct hr_packer *packer, uint64_t msgid, enum hr_method method, bool is_changed);

/* Its result alone. degraded: the owner of a counter was not reached. */
void hr_pack_adjustment(struct hr_packer *packer, enum hr_method method, bool is_changed, bool degraded);

/* That answer's key: "refunded", "charged", "reset" or "reported". */
struct hr_span hr_adjusted_key(enum hr_method method);

#endif
