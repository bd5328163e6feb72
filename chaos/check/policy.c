#include "chaos/check/policy.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/minmax.h"

/* A block is taken to end this much early: nodes hand it to each other by their wall clocks, which differ. */
#define BLOCK_SLACK_NS (3 * HR_NS_PER_S)

/* A reset without an answer has taken effect within this time, or never will. */
#define RESET_LATE_NS (5 * HR_NS_PER_S)

struct block {
    hr_ns seen_at, until;
};

/* The requests and resets of one counter, in all domains. */
struct history {
    uint64_t asked, answered;
    uint32_t resets;   /* in flight */
    hr_ns reset_until; /* the last one had taken effect by then, if at all */
    bool is_cleared;   /* it has, in this domain: */
    uint32_t domain;
    hr_ns cleared_from;
    uint64_t cleared_requests, reports; /* answered before it; answered after it */
};

struct hr_policy_checker {
    struct hr_policy_checker_config config;
    struct history *histories;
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
    policy->histories = calloc(counters, sizeof(*policy->histories));
    policy->blocks = calloc(counters * config->domains, sizeof(*policy->blocks));
    if (policy->histories == NULL || policy->blocks == NULL) {
        hr_policy_checker_free(policy);
        return NULL;
    }
    return policy;
}

void hr_policy_checker_free(struct hr_policy_checker *policy)
{
    if (policy != NULL) {
        free(policy->histories);
        free(policy->blocks);
        free(policy);
    }
}

void hr_policy_checker_ask(struct hr_policy_checker *policy, const struct hr_shape *shape)
{
    for (uint32_t i = 0; i < shape->touch_count; i++) {
        policy->histories[shape->touches[i].counter].asked++;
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

const struct hr_penalty_step *hr_block_step(const struct hr_limit *limit)
{
    for (uint32_t i = 0; limit->penalty != NULL && i < limit->penalty->step_count; i++) {
        if (limit->penalty->steps[i].action == HR_PENALTY_BLOCK) {
            return &limit->penalty->steps[i];
        }
    }
    return NULL;
}

static struct block *block_of(const struct hr_policy_checker *policy, uint32_t domain, uint32_t counter)
{
    return &policy->blocks[(size_t)domain * policy->config.universe->counter_count + counter];
}

static bool remembers(const struct hr_policy_checker *policy, uint32_t domain, const struct hr_limit *limit,
                      hr_ns since)
{
    const struct hr_policy_checker_config *config = &policy->config;
    return !hr_checker_waive(
        config->checker, hr_excuse_if(!config->remembers(config->user, domain, limit, since), HR_EXCUSE_DURING_FAULTS));
}

/* --- resets and reports --- */

void hr_policy_checker_begin_reset(struct hr_policy_checker *policy, const struct hr_shape *shape)
{
    for (uint32_t i = 0; i < shape->touch_count; i++) {
        struct history *history = &policy->histories[shape->touches[i].counter];
        history->is_cleared = false;
        if (history->resets++ == 0) {
            history->cleared_requests = history->answered;
        }
        for (uint32_t domain = 0; domain < policy->config.domains; domain++) {
            *block_of(policy, domain, shape->touches[i].counter) = (struct block){0};
        }
    }
}

/* The reset of a loose cap reaches the other regions at any time, so it never ends here. */
void hr_policy_checker_end_reset(struct hr_policy_checker *policy, const struct hr_policy_query *query, bool is_done)
{
    for (uint32_t i = 0; i < query->shape->touch_count; i++) {
        struct history *history = &policy->histories[query->shape->touches[i].counter];
        history->resets -= !hr_limit_is_loose(&policy->config.universe->limits->limits[query->shape->touches[i].limit]);
        history->reset_until = hr_max(history->reset_until, query->at + (is_done ? 1 : RESET_LATE_NS));
        history->is_cleared = is_done;
        history->domain = query->domain;
        history->cleared_from = query->sent;
        history->reports = 0;
    }
}

static bool is_after_resets(const struct history *history, hr_ns sent)
{
    return history->resets == 0 && sent >= history->reset_until;
}

static bool was_cleared(const struct hr_policy_checker *policy, const struct hr_policy_query *query,
                        const struct hr_sim_touch *touch)
{
    const struct history *history = &policy->histories[touch->counter];
    return history->is_cleared && history->domain == query->domain && is_after_resets(history, query->sent) &&
           remembers(policy, query->domain, &policy->config.universe->limits->limits[touch->limit],
                     history->cleared_from);
}

void hr_policy_checker_report(struct hr_policy_checker *policy, const struct hr_policy_query *query, uint32_t status)
{
    for (uint32_t i = 0; i < query->shape->touch_count; i++) {
        const struct hr_sim_touch *touch = &query->shape->touches[i];
        const struct hr_limit *limit = &policy->config.universe->limits->limits[touch->limit];
        const struct hr_penalty_step *step = hr_block_step(limit);
        struct history *history = &policy->histories[touch->counter];
        history->answered++;
        bool counts = step != NULL && hr_status_set_has(&limit->penalty->on_status, status) &&
                      query->at - history->cleared_from < (hr_ns)limit->penalty->within_ns - BLOCK_SLACK_NS &&
                      was_cleared(policy, query, touch) && remembers(policy, query->domain, limit, query->sent);
        if (counts && ++history->reports == step->after) {
            *block_of(policy, query->domain, touch->counter) =
                (struct block){query->at, history->cleared_from + (hr_ns)step->for_ns - BLOCK_SLACK_NS};
        }
    }
}

/* --- answers --- */

static void judge_touch(struct hr_policy_checker *policy, const struct hr_policy_query *query,
                        const struct hr_sim_touch *touch, const struct hr_response_decision *told)
{
    const struct hr_policy_checker_config *config = &policy->config;
    const struct hr_limit *limit = &config->universe->limits->limits[touch->limit];
    struct block *block = block_of(policy, query->domain, touch->counter);
    struct history *history = &policy->histories[touch->counter];
    history->answered++;
    const bool is_in_block =
        query->sent > block->seen_at && query->at < block->until + BLOCK_SLACK_NS && block->until != 0;
    const bool was_blocked =
        is_in_block &&
        !hr_checker_waive(config->checker, hr_excuse_if(query->at >= block->until, HR_EXCUSE_BLOCK_ENDS_EARLY)) &&
        remembers(policy, query->domain, limit, block->seen_at);
    if (was_blocked) {
        hr_checker_note(config->checker, HR_CHECK_POLICY, !told->allowed, query->at,
                        "%.*s, counter %u of domain %u: admitted %" PRId64 " ms before the end of its block",
                        (int)limit->name.bytes, limit->name.at, touch->counter, query->domain,
                        (block->until - query->at) / HR_NS_PER_MS);
    }
    if (!has_reason(told, HR_REASON_BLOCK) || !hr_span_equal(told->decided_by, limit->name)) {
        return;
    }
    uint64_t asked = history->asked - (was_cleared(policy, query, touch) ? history->cleared_requests : 0);
    const struct hr_penalty_step *step = hr_block_step(limit);
    hr_checker_note(config->checker, HR_CHECK_POLICY, step != NULL && asked > step->after, query->at,
                    "%.*s, counter %u of domain %u: blocked after only %" PRIu64 " requests", (int)limit->name.bytes,
                    limit->name.at, touch->counter, query->domain, asked);
    const struct hr_response_row *row = hr_decision_row(told, limit->name);
    if (!was_blocked && is_after_resets(history, query->sent) && row != NULL && row->retry_after_ms > 0) {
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
    if (!shape->has_penalty ||
        hr_checker_waive(policy->config.checker, hr_excuse_if(told->degraded, HR_EXCUSE_FALLBACK))) {
        return;
    }
    for (uint32_t i = 0; i < shape->touch_count; i++) {
        judge_touch(policy, query, &shape->touches[i], told);
    }
}
