/* Explain: what a policy makes of one request, and why.
 *
 * Thread: any, but the method runs while all workers are paused (node/admin/control.h). */
#ifndef HR_NODE_ADMIN_EXPLAIN_EXPLAIN_H
#define HR_NODE_ADMIN_EXPLAIN_EXPLAIN_H

#include <stdio.h>

#include "limiter/override/overrides.h"
#include "limiter/policy/stage.h"
#include "limiter/policy/terms_of.h"
#include "node/admin/control.h"
#include "rpc/msgpack/pack_msgpack.h"

/* --- explain.c ---
 * It touches no counter. A node answers the method `explain` with it, and `headroom explain --limits` does the same
 * from a file. Memory: the caller's. */

struct hr_explain {
    const struct hr_policy *policy; /* NULL: none */
    const struct hr_limit *limits;
    uint32_t limit_count;
    const struct hr_request *request;
    const struct hr_staged *staged; /* the request after hr_stage_run */
    struct hr_limiter *limiter;     /* a node's, for its run-time overrides; or NULL */
};

/* What one limit makes of the request. */
struct hr_explained_limit {
    bool is_touched;
    bool is_invalid; /* it is touched, and refuses the request: see `fault` */
    struct hr_terms terms;
    const struct hr_override_entry *run_time; /* the key's override, touched or not, or NULL; it goes before `terms` */
    struct hr_request_fault fault;
};

void hr_explain_limit(const struct hr_explain *explain, const struct hr_limit *limit,
                      struct hr_explained_limit *ret_limit);

/* The terms that a check gets: those of the file, with the run-time override. */
struct hr_terms hr_explained_terms(const struct hr_explained_limit *explained);

/* True if a check is refused because a rule or a limit uses an invalid attribute (limiter/policy/invalid.h). */
bool hr_explain_is_refused(const struct hr_explain *explain, struct hr_request_fault *ret_fault);

/* True if a rule decides the request, so that no limit applies to it. */
bool hr_explain_skips_limits(const struct hr_explain *explain);

const char *hr_access_name(enum hr_access action);
const char *hr_penalty_action_name(enum hr_penalty_action action);

/* For people (explain_text.c). */
void hr_explain_print(const struct hr_explain *explain, FILE *out);

/* For scripts, as one map (explain_map.c). `text` goes in as one more key, unless it is empty. */
void hr_explain_pack(const struct hr_explain *explain, struct hr_span text, struct hr_packer *out);

/* --- explain_api.c ---
 * The method `explain`, by the node's limits, lists and signals as they are now. */

void hr_explain_api(struct hr_control *control, const struct hr_params *params, uint64_t msgid, struct hr_now now,
                    struct hr_packer *out);

#endif
