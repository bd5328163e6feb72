/* Policy checker: holds answers against the rules and penalties of the limits file (`policy-holds`).
 *
 *   - A request that a rule decides gets that rule's verdict at every node, and no other request does. A require_limit
 *     rule never lets a degraded answer admit.
 *   - No key is blocked before as many requests and reports were sent for it, since its last reset, as its block needs
 *     strikes. It is blocked once that many reports have been answered after a reset.
 *   - A key that was seen blocked is admitted nothing until the block ends, unless its domain may have forgotten.
 *
 * Thread: one at a time. Memory: heap. Time: since the run began. */
#ifndef HR_CHAOS_CHECK_POLICY_H
#define HR_CHAOS_CHECK_POLICY_H

#include "chaos/check/check.h"

struct hr_policy_checker_config {
    const struct hr_key_space *universe; /* borrowed, as is the checker */
    struct hr_checker *checker;
    uint32_t domains;
    /* True if the domain must still know what a counter of this limit was at that time. */
    bool (*remembers)(void *user, uint32_t domain, const struct hr_limit *limit, hr_ns since);
    void *user;
};

struct hr_policy_checker;

/* NULL: no memory. */
struct hr_policy_checker *hr_policy_checker_new(const struct hr_policy_checker_config *config);
void hr_policy_checker_free(struct hr_policy_checker *policy);

struct hr_policy_query {
    uint32_t domain;
    const struct hr_shape *shape;
    hr_ns sent, at;
};

/* The strikes after which the limit blocks a key, and for how long. NULL: it never does. */
const struct hr_penalty_step *hr_block_step(const struct hr_limit *limit);

/* A check or a report is sent. */
void hr_policy_checker_ask(struct hr_policy_checker *policy, const struct hr_shape *shape);

/* A reset is sent, and ends. is_done: it was answered, and not degraded. */
void hr_policy_checker_begin_reset(struct hr_policy_checker *policy, const struct hr_shape *shape);
void hr_policy_checker_end_reset(struct hr_policy_checker *policy, const struct hr_policy_query *query, bool is_done);

/* A report is answered, and not degraded. */
void hr_policy_checker_report(struct hr_policy_checker *policy, const struct hr_policy_query *query, uint32_t status);

/* The first answer to a request. */
void hr_policy_checker_answer(struct hr_policy_checker *policy, const struct hr_policy_query *query,
                              const struct hr_response_decision *told);

#endif
