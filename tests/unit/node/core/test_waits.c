/* Requests that would wait: for a leaky bucket beyond max_delay_ms, or for other requests' holds beyond their deadline.
 * Each test runs over many keys, so that the counters are on every combination of cores. */
#include "node/core/core_state.h"
#include "tests/unit/node/core/route_cluster.h"

#define KEYS 16
#define SILENT 2

static const char limits_text[] = "limits:\n"
                                  "- {name: smooth, key: [a], algorithm: leaky_bucket, rate: 1/m, burst: 200}\n"
                                  "- {name: beside, key: [a], quota: 1000/month, hidden: true}\n"
                                  "- {name: last, key: [b], quota: 1/month}\n"
                                  "- {name: roomy, key: [c], quota: 1000/month}\n"
                                  "- {name: alone, key: [d], algorithm: leaky_bucket, rate: 1/s, burst: 200}\n"
                                  "- {name: bucket, key: [e], rate: 5/h, hidden: true}\n";

static struct cluster cluster;

static void add(struct hr_params *params, const char *name, uint32_t key)
{
    params->attributes[params->attribute_count++] =
        (struct hr_attribute){hr_span_of(name), {&"0123456789abcdef"[key], 1}};
}

static struct hr_params *params_for(const char *name, uint32_t key, uint64_t max_delay_ms)
{
    static struct hr_params params;
    params = (struct hr_params){.present = BIT(ATTRIBUTES) | BIT(COST) | BIT(MAX_DELAY_MS) | BIT(WINDOWS),
                                .cost = 1,
                                .max_delay_ms = max_delay_ms,
                                .windows = true};
    add(&params, name, key);
    return &params;
}

static const struct hr_response_decision *check(uint32_t core, const struct hr_params *params)
{
    send_call(&cluster, core % cluster.count, HR_METHOD_CHECK, params);
    for (uint32_t ms = 0; cluster.answer.wanted == 0; ms++) {
        assert_true(ms < 250);
        advance(&cluster, 1000);
    }
    return last_decision(&cluster);
}

static void expect_queue_of_three(uint32_t key)
{
    struct hr_params *params = params_for("a", key, 120000);
    for (int64_t i = 0; i < 3; i++) {
        assert_int_equal(check(key, params)->delay_ms, i * 60000);
    }
    for (uint32_t core = 0; core < CORES_MAX; core++) {
        const struct hr_response_decision *denied = check(core, params);
        assert_true(!denied->allowed && hr_span_equal(denied->decided_by, HR_SPAN("smooth")));
        assert_int_equal(denied->retry_after_ms, 60000);
        assert_int_equal(denied->rows[0].remaining, 0);
        assert_int_equal(denied->rows[1].remaining, 997);
    }
    params->cost = 0;
    assert_int_equal(check(key, params)->delay_ms, 120000);
    params->cost = 1;
    params->present &= ~BIT(MAX_DELAY_MS);
    assert_int_equal(check(key, params)->delay_ms, 180000);
}

static void a_longer_delay_is_denied_and_charges_nothing(void **state)
{
    (void)state;
    for (enum route route = FAST; route <= NODES; route++) {
        open_cluster(&cluster, route, limits_text, 1);
        for (uint32_t key = 0; key < KEYS; key++) {
            expect_queue_of_three(key);
        }
        assert_true(check(0, params_for("d", 0, 0))->allowed);
        assert_int_equal(check(1, params_for("d", 0, 0))->retry_after_ms, 1000);
        advance(&cluster, 999000);
        assert_int_equal(check(2, params_for("d", 0, 0))->retry_after_ms, 1);
        advance(&cluster, 1000);
        assert_true(check(0, params_for("d", 0, 0))->allowed);
        close_cluster(&cluster);
    }
}

static void the_fallback_denies_a_longer_delay(void **state)
{
    (void)state;
    uint32_t degraded = 0;
    open_cluster(&cluster, NODES, limits_text, 1);
    for (uint32_t key = 0; key < KEYS; key++) {
        cluster.misses_requests[SILENT] = true;
        assert_true(check(0, params_for("d", key, 100))->allowed);
        assert_false(check(0, params_for("d", key, 100))->allowed);
        degraded += last_decision(&cluster)->degraded;
        cluster.misses_requests[SILENT] = false;
        for (uint32_t i = 0; i < 100; i++) {
            advance(&cluster, 10000);
        }
    }
    assert_in_range(degraded, 1, KEYS - 1);
    close_cluster(&cluster);
}

static void rows_say_what_is_hidden_and_what_refills(void **state)
{
    (void)state;
    for (enum route route = FAST; route <= NODES; route++) {
        open_cluster(&cluster, route, limits_text, 1);
        for (uint32_t key = 0; key < KEYS; key++) {
            struct hr_params *params = params_for("e", key, 0);
            add(params, "c", key);
            const struct hr_response_row *rows = check(0, params)->rows;
            assert_true(!rows[0].hidden && !rows[0].refills && rows[1].hidden && rows[1].refills);
        }
        close_cluster(&cluster);
    }
}

/* Makes a check of one sliding limit, alone or beside a counter that may have another owner. */
static const struct hr_response_row *sliding_row(const char *name, uint32_t key, uint64_t cost)
{
    struct hr_params *params = params_for(name, key, 0);
    params->cost = cost;
    if (key % 2 == 1) {
        add(params, "c", key);
    }
    return &check(0, params)->rows[0];
}

/* Answers between nodes take some milliseconds. */
static void a_sliding_limit_tells_when_it_has_more(void **state)
{
    static const char limits[] = "limits:\n"
                                 "- {name: log, key: [a], algorithm: sliding_log, rate: 5/10s}\n"
                                 "- {name: window, key: [b], algorithm: sliding_window, rate: 5/10s}\n"
                                 "- {name: roomy, key: [c], quota: 1000/month}\n";
    (void)state;
    for (enum route route = FAST; route <= NODES; route++) {
        open_cluster(&cluster, route, limits, 1);
        for (uint32_t key = 0; key < KEYS; key++) {
            assert_int_equal(sliding_row("a", key, 0)->more_after_ms, 0);
            assert_int_equal(sliding_row("a", key, 1)->remaining, 4);
        }
        for (uint32_t i = 0; i < 800; i++) {
            advance(&cluster, 10000);
        }
        for (uint32_t key = 0; key < KEYS; key++) {
            const struct hr_response_row *row = sliding_row("a", key, 4);
            assert_true(row->allowed && row->remaining == 0 && row->reset_after_ms == 10000);
            assert_in_range(row->more_after_ms, 1500, 2000);
            row = sliding_row("b", key, 5); /* a fifth of the next window frees one of five units */
            assert_true(row->allowed && row->remaining == 0);
            assert_int_equal(row->more_after_ms, row->reset_after_ms - 8000);
            row = sliding_row("b", key, 1);
            assert_true(!row->allowed && row->more_after_ms == 0);
        }
        close_cluster(&cluster);
    }
}

struct held {
    struct hr_holds *holds;
    uint32_t number;
};

/* Holds one unit of a counter at its owner, as an undecided request does. */
static struct held hold(const char *name, uint32_t key)
{
    const struct hr_request request = hr_params_request(params_for(name, key, 0), 0);
    for (uint32_t i = 0; i < cluster.count; i++) {
        struct hr_core *core = cluster.cores[i];
        struct hr_prepared prepared;
        const struct hr_decision *decision;
        hr_limiter_prepare(core->limiter, &request, &prepared);
        if (hr_core_are_own(core, &prepared, cluster.now)) {
            const struct hr_counter counter = hr_limiter_prepared_counter(core->limiter, &prepared, 0);
            const struct hr_counters part = {&counter, 1};
            return (struct held){core->holds, hr_holds_take(core->holds, part, 1, true, cluster.now, &decision)};
        }
    }
    fail();
    return (struct held){0};
}

static void expect_denial_while_held(uint32_t key)
{
    const struct held last = hold("b", key), roomy = hold("c", key);
    assert_true(check(key, params_for("c", key, 0))->allowed);
    struct hr_params *params = params_for("b", key, 0);
    if (key % 2 == 0) {
        add(params, "c", key);
    }
    const struct hr_response_decision *denied = check(key, params);
    assert_true(!denied->allowed && denied->degraded && hr_span_equal(denied->decided_by, HR_SPAN("last")));
    assert_int_equal(denied->retry_after_ms, 1000);
    hr_holds_finish(last.holds, last.number, false, cluster.now);
    hr_holds_finish(roomy.holds, roomy.number, false, cluster.now);
    assert_true(check(key, params)->allowed);
    assert_int_equal(check(key, params_for("c", key, 0))->rows[0].remaining, key % 2 == 0 ? 997 : 998);
}

static void a_request_whose_units_stay_held_is_denied_in_time(void **state)
{
    (void)state;
    open_cluster(&cluster, NODES, limits_text, 1);
    for (uint32_t key = 0; key < KEYS; key++) {
        expect_denial_while_held(key);
    }
    uint64_t degraded = 0;
    for (uint32_t i = 0; i < cluster.count; i++) {
        degraded += hr_holds_counts(cluster.cores[i]->holds).degraded;
    }
    assert_int_equal(degraded, KEYS);
    close_cluster(&cluster);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_longer_delay_is_denied_and_charges_nothing),
        cmocka_unit_test(the_fallback_denies_a_longer_delay),
        cmocka_unit_test(rows_say_what_is_hidden_and_what_refills),
        cmocka_unit_test(a_sliding_limit_tells_when_it_has_more),
        cmocka_unit_test(a_request_whose_units_stay_held_is_denied_in_time),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
