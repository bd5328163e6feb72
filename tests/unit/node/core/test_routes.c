/* The same requests get the same answers by every route: replay, the fast path, the general path, another worker,
 * another node, and several owners. Messages arrive in no time, so that even the waits in the answers must agree. */
#include <inttypes.h>
#include <sys/mman.h>

#include "cli/replay/replay.h"
#include "tests/unit/node/core/route_cluster.h"

/* A new limit field or algorithm belongs in here. */
static const char limits_text[] =
    "limits:\n"
    "- {name: bucket, key: [a], algorithm: token_bucket, rate: 7/s, burst: 9}\n"
    "- {name: gcra, key: [b], algorithm: gcra, rate: 200/m, burst: 6}\n"
    "- {name: leaky, key: [c], algorithm: leaky_bucket, rate: 3/s, burst: 5}\n"
    "- {name: fixed, key: [d], algorithm: fixed_window, rate: 5/s}\n"
    "- {name: sliding, key: [e], algorithm: sliding_window, rate: 6/s}\n"
    "- {name: log, key: [f], algorithm: sliding_log, rate: 4/s}\n"
    "- {name: quota, key: [g], algorithm: quota, quota: 30/day}\n"
    "- {name: slots, key: [h], algorithm: concurrency, slots: 4, ttl: 900ms}\n"
    "- {name: shadow, key: [a], when: {a: x}, algorithm: token_bucket, rate: 1/s, mode: shadow}\n";

/* Half of the requests for these have max_wait_ms. */
static const char sharing_text[] =
    "limits:\n"
    "- {name: tenant, key: [a], rate: 2/s, burst: 3, borrow_from: backend}\n"
    "- {name: backend, rate: 120/s, burst: 41}\n"
    "- {name: org, key: [b], rate: 9/s, burst: 8}\n"
    "- {name: user, key: [b, c], rate: 1/s, borrow_from: org, warn_at: 50%}\n"
    "- {name: trial, key: [d], rate: 1/s, borrow_from: backend, mode: shadow}\n"
    "- {name: leaky, key: [e], algorithm: leaky_bucket, rate: 9/s, burst: 5}\n"
    "- {name: counted, key: [f], algorithm: fixed_window, rate: 9/s, count_denied: true}\n"
    "- {name: paced, key: [g], rate: 7/s, burst: 3}\n"
    "- {name: slots, key: [h], slots: 4, ttl: 300ms}\n";

/* All of these take the fast path, several at a time. The first is never the anchor of an id beside a key. */
static const char plain_text[] = "limits:\n"
                                 "- {name: some, when: {d: x}, rate: 5/s}\n"
                                 "- {name: bucket, key: [a], rate: 3/s, burst: 9}\n"
                                 "- {name: daily, key: [b], quota: 60/day}\n"
                                 "- {name: monthly, key: [c], quota: 150/month}\n"
                                 "- {name: all, rate: 100/s, burst: 12}\n";

static const char policy_text[] =
    "attributes: {a: {fold_case: true}}\n"
    "rules:\n"
    "- {name: friend, when: {p: free, h: x}, action: allow}\n"
    "- {name: foe, when: {p: pro, h: x}, action: deny}\n"
    "- {name: critical, when: {p: pro, n: '4'}, action: require_limit}\n"
    "limits:\n"
    "- {name: bucket, key: [a], rate: 7/s, burst: 9, warn_at: [30%, 60%, 100%],\n"
    "   overrides: [{when: {p: pro}, rate: 20/s, burst: 15}]}\n"
    "- {name: tokens, key: [b], rate: 20/s, cost: {from: n, default: 2}, count_denied: true, warn_left: [12, 3, 0],\n"
    "   overrides: [{when: {p: free}, rate: 10/s}]}\n"
    "- {name: leaky, key: [c], algorithm: leaky_bucket, rate: 3/s, burst: 5, canary: 50%}\n"
    "- {name: fixed, key: [d], algorithm: fixed_window, rate: 9/s, count_denied: true}\n"
    "- {name: sliding, key: [e], algorithm: sliding_window, rate: 10/s, overrides: [{when: {p: free}, scale: 50%}]}\n"
    "- {name: log, key: [f], algorithm: sliding_log, rate: 4/s, penalty: {within: 2s, on_status: [401], steps: [\n"
    "   {after: 2, do: reduce, to: 50%, for: 1s}, {after: 4, do: challenge, for: 300ms}, {after: 6, do: block, for: "
    "1s}]}}\n"
    "- {name: quota, key: [g], quota: 400/month, anchor_day: {from: day}, cost: [{when: {p: pro}, cost: 0}]}\n"
    "- {name: slots, key: [h], slots: 4, ttl: 900ms, cost: 1}\n"
    "- {name: retries, key: [e], algorithm: retry_budget, retry_when: {p: free}, ratio: 10%, min_retries: 1, window: "
    "2s}\n"
    "- {name: shadow, key: [a], rate: 1/s, mode: shadow, count_denied: true,\n"
    "   penalty: {within: 1s, steps: [{after: 3, do: block, for: 500ms}]}}\n";

static void draw_request(struct hr_rng *rng, struct hr_params *params)
{
    static const uint64_t costs[] = {1, 1, 1, 1, 1, 2, 3, 0, 7};
    *params = (struct hr_params){.cost = costs[hr_rng_below(rng, COUNT(costs))]};
    params->detail = hr_rng_chance(rng, 1, 2);
    params->peek = hr_rng_chance(rng, 1, 10);
    params->windows = hr_rng_chance(rng, 1, 4);
    params->present = BIT(ATTRIBUTES) | BIT(COST) | BIT(DETAIL) | BIT(PEEK) | BIT(WINDOWS);
    while (params->attribute_count == 0) {
        for (const char *name = "abcdefgh"; *name != '\0'; name++) {
            if (hr_rng_chance(rng, 1, 5)) {
                params->attributes[params->attribute_count++] =
                    (struct hr_attribute){{name, 1}, {&"xyz"[hr_rng_below(rng, 3)], 1}};
            }
        }
    }
}

static void add_attribute(struct hr_params *params, const char *name, const char *value)
{
    params->attributes[params->attribute_count++] = (struct hr_attribute){hr_span_of(name), hr_span_of(value)};
}

/* Turns a check into one with more attributes, or into an adjustment. */
static enum hr_method draw_policy_request(struct hr_rng *rng, const struct hr_limit_set *set, struct hr_params *params)
{
    static const enum hr_method adjustments[] = {HR_METHOD_CHARGE, HR_METHOD_REFUND, HR_METHOD_RESET, HR_METHOD_REPORT};
    static const char *const plans[] = {"free", "pro"}, *const numbers[] = {"1", "4", "15"};
    enum hr_method method =
        hr_rng_chance(rng, 3, 4) ? HR_METHOD_CHECK : adjustments[hr_rng_below(rng, COUNT(adjustments))];
    if (hr_rng_chance(rng, 1, 2)) {
        add_attribute(params, "p", plans[hr_rng_below(rng, COUNT(plans))]);
    }
    if (hr_rng_chance(rng, 1, 2)) {
        add_attribute(params, "n", numbers[hr_rng_below(rng, COUNT(numbers))]);
    }
    add_attribute(params, "day", numbers[hr_rng_below(rng, COUNT(numbers))]);
    bool selects = method == HR_METHOD_RESET || (method != HR_METHOD_REPORT && hr_rng_chance(rng, 1, 4));
    for (uint32_t i = 0; selects && i < set->limit_count; i++) {
        bool applies = false;
        for (uint32_t k = 0; k < params->attribute_count; k++) {
            applies |= hr_span_equal(params->attributes[k].name, set->limits[i].key[0]);
        }
        if (applies && (params->limit_count == 0 || hr_rng_chance(rng, 1, 2))) {
            params->limits[params->limit_count++] = set->limits[i].name;
        }
    }
    params->status = hr_rng_chance(rng, 3, 4) ? 401 : 200;
    params->age_ms = method == HR_METHOD_REFUND && hr_rng_chance(rng, 1, 2) ? hr_rng_below(rng, 1500) : 0;
    params->present |= BIT(STATUS) | BIT(AGE_MS) | (selects ? BIT(LIMITS) : 0);
    params->present &= hr_method_info(method)->required | hr_method_info(method)->optional;
    return method;
}

static bool is_same_row(const struct hr_response_row *a, const struct hr_row *b)
{
    return hr_span_equal(a->name, b->limit->name) && a->allowed == b->allowed && a->has_lease == b->has_lease &&
           a->mode == hr_row_mode(b) && a->limit == hr_row_capacity(b) && a->window_ms == b->window_ms &&
           a->remaining == b->remaining && a->retry_after_ms == b->retry_after_ms &&
           a->reset_after_ms == b->reset_after_ms;
}

/* NULL: they agree. Else what differs. */
static const char *difference(const struct hr_response_decision *got, const struct hr_decision *expected, bool detail)
{
    const char *reason = hr_reason_name(expected->reason);
    bool is_same = !got->degraded && got->allowed == expected->allowed && got->action == expected->action &&
                   hr_span_equal(got->decided_by, hr_decision_decider(expected)) &&
                   hr_span_equal(got->reason, hr_span_of(reason == NULL ? "" : reason)) &&
                   got->warning == expected->warning && got->warning_percent == expected->warning_percent &&
                   got->retry_after_ms == expected->retry_after_ms && got->delay_ms == expected->delay_ms &&
                   (!detail || got->row_count == expected->row_count);
    for (uint32_t i = 0; detail && i < got->row_count && i < expected->row_count; i++) {
        if (!is_same_row(&got->rows[i], &expected->rows[i])) {
            return expected->rows[i].limit->name.at;
        }
    }
    return is_same ? NULL : "the verdict";
}

static void expect_decision(const struct cluster *cluster, const struct hr_decision *expected, bool detail,
                            uint32_t number)
{
    const char *what = difference(last_decision(cluster), expected, detail);
    if (what != NULL) {
        const struct hr_response_decision *got = last_decision(cluster);
        for (uint32_t i = 0; i < got->row_count && i < expected->row_count; i++) {
            print_message("%.8s: %" PRIu64 " left, reset in %" PRId64 " ms; expected %" PRIu64 " and %" PRId64 "\n",
                          expected->rows[i].limit->name.at, got->rows[i].remaining, got->rows[i].reset_after_ms,
                          expected->rows[i].remaining, expected->rows[i].reset_after_ms);
        }
        fail_msg("request %u differs in %.12s", number, what);
    }
}

static void ask_any(struct cluster *cluster, enum hr_method method, const struct hr_params *params)
{
    send_call(cluster, (uint32_t)hr_rng_below(&cluster->rng, cluster->count), method, params);
}

/* Half of the checks have an id. Half of those are sent again, to any core, and must get the same bytes. */
static void ask_with_retry(struct cluster *cluster, struct hr_params *params, uint32_t number)
{
    static char first[HR_FRAME_BYTES_MAX];
    static uint32_t id;
    id = number;
    if (hr_rng_chance(&cluster->rng, 1, 2)) {
        params->present |= BIT(ID) | BIT(ID_TTL_MS);
        params->id = (struct hr_span){(const char *)&id, sizeof(id)};
        params->id_ttl_ms = 100;
    }
    ask_any(cluster, HR_METHOD_CHECK, params);
    size_t bytes = cluster->answer.wanted;
    memcpy(first, cluster->frame, bytes);
    if (params->id.bytes > 0 && hr_rng_chance(&cluster->rng, 1, 2)) {
        ask_any(cluster, HR_METHOD_CHECK, params);
        assert_int_equal(cluster->answer.wanted, bytes);
        assert_memory_equal(cluster->frame, first, bytes);
    }
}

/* A limit with a queue leaves the fast path, so only the requests before first_wait are sure to take it. */
static void compare_with_replay(struct cluster *cluster, enum route route, uint64_t seed, bool has_delays,
                                uint32_t first_wait)
{
    static struct hr_params params;
    struct hr_problem problem;
    struct hr_rng rng = {seed};
    struct hr_replay *replay = hr_replay_open(cluster->user, 4096, &problem);
    assert_non_null(replay);
    uint32_t actions[HR_DENY + 1] = {0}, skipped = 0;
    for (uint32_t i = 1; i <= 2000; i++) {
        advance(cluster, hr_rng_below(&rng, 20000));
        draw_request(&rng, &params);
        if (i >= first_wait && hr_rng_chance(&rng, 1, 2)) {
            params.present |= BIT(MAX_WAIT_MS);
            params.max_wait_ms = hr_rng_below(&rng, 400);
        }
        const struct hr_op op = {
            .kind = HR_OP_CHECK, .at_us = cluster->now.steady / 1000, .request = hr_params_request(&params, i)};
        struct hr_replay_outcome outcome;
        assert_int_equal(hr_replay_run(replay, &op, &outcome, &problem), HR_OK);
        const struct hr_decision *expected = outcome.decision;
        ask_with_retry(cluster, &params, i);
        /* An owner that would delay a request has it queued before the others are asked. If one of those then denies
         * it, a queue may deny it too, which one limiter does not look at. */
        const struct hr_response_decision *got = last_decision(cluster);
        if (cluster->count > 1 && params.max_wait_ms > 0 && !expected->allowed && !got->allowed &&
            difference(got, expected, params.detail) != NULL) {
            print_message("skipped the rows of request %u\n", i);
            skipped++;
        } else {
            expect_decision(cluster, expected, params.detail, i);
        }
        actions[expected->action]++;
    }
    assert_in_range(skipped, 0, 1);
    assert_true(actions[HR_ALLOW] > 100 && (actions[HR_DELAY] > 10) == has_delays && actions[HR_DENY] > 100);
    assert_true(route == GENERAL ? cluster->fast == 0 : cluster->fast > 0 || first_wait == 1);
    assert_int_equal(cluster->waited > 0, cluster->count > 1);
    hr_replay_close(replay);
}

/* A canary depends on the cluster's secret, so the reference is one limiter that has it. */
static void compare_with_one_limiter(struct cluster *cluster, uint64_t seed)
{
    static struct hr_params params;
    static struct hr_decision expected;
    struct hr_rng rng = {seed};
    size_t bytes = hr_limiter_bytes(&sizes);
    void *memory = mmap(NULL, bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    struct hr_limiter *limiter = hr_limiter_init(&sizes, &(struct hr_hash_key){{1}}, memory, bytes);
    assert_int_equal(hr_limiter_load(limiter, &cluster->set, cluster->now), HR_OK);
    uint32_t reasons[HR_REASON_BLOCK + 1] = {0}, warnings = 0, changes = 0;
    for (uint32_t i = 1; i <= 3000; i++) {
        advance(cluster, hr_rng_below(&rng, 20000));
        draw_request(&rng, &params);
        enum hr_method method = draw_policy_request(&rng, &cluster->set, &params);
        const struct hr_request request = hr_params_request(&params, i);
        if (method == HR_METHOD_CHECK) {
            ask_with_retry(cluster, &params, i);
            assert_int_equal(hr_limiter_check(limiter, &request, cluster->now, &expected), HR_OK);
            expect_decision(cluster, &expected, params.detail, i);
            reasons[expected.reason]++;
            warnings += expected.warning;
            continue;
        }
        ask_any(cluster, method, &params);
        enum hr_err err =
            hr_limiter_adjust(limiter, &request, hr_method_adjustment(method, params.status), cluster->now);
        assert_int_equal(last_flag(cluster, hr_adjusted_key(method)), err == HR_OK || method == HR_METHOD_REPORT);
        changes += err == HR_OK;
    }
    assert_true(reasons[HR_REASON_RULE] > 0 && reasons[HR_REASON_CHALLENGE] > 0 && reasons[HR_REASON_BLOCK] > 0);
    assert_true(warnings > 10 && changes > 200);
    (void)munmap(memory, bytes);
}

static void run_route(enum route route)
{
    static struct cluster cluster;
    for (uint64_t seed = 1; seed <= 4; seed++) {
        print_message("seed %u\n", (unsigned)seed);
        open_cluster(&cluster, route, limits_text, seed);
        compare_with_replay(&cluster, route, seed, true, UINT32_MAX);
        close_cluster(&cluster);
        for (uint32_t first_wait = 1; first_wait <= 301; first_wait += 300) {
            open_cluster(&cluster, route, sharing_text, seed);
            compare_with_replay(&cluster, route, seed, true, first_wait);
            close_cluster(&cluster);
        }
        open_cluster(&cluster, route, plain_text, seed);
        compare_with_replay(&cluster, route, seed, false, UINT32_MAX);
        close_cluster(&cluster);
        open_cluster(&cluster, route, policy_text, seed);
        compare_with_one_limiter(&cluster, seed);
        close_cluster(&cluster);
    }
}

static void the_fast_path_answers_as_replay_does(void **state)
{
    (void)state;
    run_route(FAST);
}

static void the_general_path_answers_as_replay_does(void **state)
{
    (void)state;
    run_route(GENERAL);
}

static void three_workers_answer_as_replay_does(void **state)
{
    (void)state;
    run_route(WORKERS);
}

static void three_nodes_answer_as_replay_does(void **state)
{
    (void)state;
    run_route(NODES);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_fast_path_answers_as_replay_does),
        cmocka_unit_test(the_general_path_answers_as_replay_does),
        cmocka_unit_test(three_workers_answer_as_replay_does),
        cmocka_unit_test(three_nodes_answer_as_replay_does),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
