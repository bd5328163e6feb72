#include "chaos/check/policy.h"

#include <inttypes.h>
#include <stdlib.h>

/* A block is taken to end this much early: nodes hand it to each other by their wall clocks, which differ. */
#define BLOCK_SLACK_NS (3 * HR_NS_PER_S)

struct block {
    hr_ns seen_at, until;
};

struct hr_policy_checker {
    struct hr_policy_checker_config config;
    uint64_t *asked;      /* of each counter */
    struct block *blocks; /* of each domain and counter */
};

struct hr_policy_checker *hr_policy_checker_new(const struct hr_policy_checker_config *config)
{
    struct hr_policy_checker *policy = calloc(1, sizeof(*policy));
    if (policy == NULL) {
        return NULL;
    }
    size_t counters = (size_t)config->universe->counter_count + 1;
    policy->config = *config;
    policy->asked = calloc(counters, sizeof(*policy->asked));
    policy->blocks = calloc(counters * config->domains, sizeof(*policy->blocks));
    if (policy->asked == NULL || policy->blocks == NULL) {
        hr_policy_checker_free(policy);
        return NULL;
    }
    return policy;
}

void hr_policy_checker_free(struct hr_policy_checker *policy)
{
    if (policy != NULL) {
        free(policy->asked);
        free(policy->blocks);
        free(policy);
    }
}

void hr_policy_checker_ask(struct hr_policy_checker *policy, const struct hr_shape *shape)
{
    for (uint32_t i = 0; i < shape->touch_count; i++) {
        policy->asked[shape->touches[i].counter]++;
    }
}

static bool has_reason(const struct hr_response_decision *told, enum hr_reason reason)
{
    return hr_span_equal(told->reason, hr_span_of(hr_reason_name(reason)));
}

static bool follows_rules(const struct hr_shape *shape, const struct hr_response_decision *told)
{
    bool is_by_rule = has_reason(told, HR_REASON_RULE);
    if (shape->rule == NULL) {
        return !is_by_rule;
    }
    bool is_by_own = is_by_rule && hr_span_equal(told->decided_by, shape->rule->name);
    if (shape->rule_decides) {
        return is_by_own && told->allowed == (shape->rule->action == HR_ACCESS_ALLOW);
    }
    return told->degraded ? !told->allowed : !is_by_rule;
}

/* UINT64_MAX: it never blocks. */
static uint64_t strikes_to_block(const struct hr_limit *limit)
{
    for (uint32_t i = 0; limit->penalty != NULL && i < limit->penalty->step_count; i++) {
        if (limit->penalty->steps[i].action == HR_PENALTY_BLOCK) {
            return limit->penalty->steps[i].after;
        }
    }
    return UINT64_MAX;
}

static void judge_touch(struct hr_policy_checker *policy, const struct hr_policy_query *query,
                        const struct hr_sim_touch *touch, const struct hr_response_decision *told)
{
    const struct hr_policy_checker_config *config = &policy->config;
    const struct hr_limit *limit = &config->universe->limits->limits[touch->limit];
    struct block *block = &policy->blocks[(size_t)query->domain * config->universe->counter_count + touch->counter];
    bool was_blocked = query->sent > block->seen_at && query->at < block->until &&
                       config->remembers(config->user, query->domain, limit, block->seen_at);
    if (was_blocked) {
        hr_checker_note(config->checker, HR_CHECK_POLICY, !told->allowed, query->at,
                        "%.*s, counter %u of domain %u: admitted %" PRId64 " ms before the end of its block",
                        (int)limit->name.bytes, limit->name.at, touch->counter, query->domain,
                        (block->until - query->at) / HR_NS_PER_MS);
    }
    if (!has_reason(told, HR_REASON_BLOCK) || !hr_span_equal(told->decided_by, limit->name)) {
        return;
    }
    hr_checker_note(config->checker, HR_CHECK_POLICY, policy->asked[touch->counter] > strikes_to_block(limit),
                    query->at, "%.*s, counter %u of domain %u: blocked after only %" PRIu64 " requests",
                    (int)limit->name.bytes, limit->name.at, touch->counter, query->domain,
                    policy->asked[touch->counter]);
    const struct hr_response_row *row = hr_decision_row(told, limit->name);
    if (!was_blocked && row != NULL && row->retry_after_ms > 0) {
        *block = (struct block){query->at, query->sent + row->retry_after_ms * HR_NS_PER_MS - BLOCK_SLACK_NS};
    }
}

void hr_policy_checker_answer(struct hr_policy_checker *policy, const struct hr_policy_query *query,
                              const struct hr_response_decision *told)
{
    const struct hr_shape *shape = query->shape;
    struct hr_span rule = shape->rule != NULL ? shape->rule->name : HR_SPAN("none");
    hr_checker_note(policy->config.checker, HR_CHECK_POLICY, follows_rules(shape, told), query->at,
                    "domain %u: a request whose rule is %.*s was %s by \"%.*s\"%s", query->domain, (int)rule.bytes,
                    rule.at, told->allowed ? "allowed" : "denied", (int)told->decided_by.bytes, told->decided_by.at,
                    told->degraded ? ", degraded" : "");
    for (uint32_t i = 0; shape->has_penalty && !told->degraded && i < shape->touch_count; i++) {
        judge_touch(policy, query, &shape->touches[i], told);
    }
}
