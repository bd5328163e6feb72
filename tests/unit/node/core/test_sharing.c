/* borrow_from and max_wait_ms on every route, with many requests in flight at once. Tests run over several keys or
 * seeds, so that the counters are on every combination of cores. */
#include "node/core/core_state.h"
#include "tests/lib/chosen_defect.h"
#include "tests/unit/node/core/route_cluster.h"

#define CALLS_MAX 8192
#define KEYS 12
#define STEP_US 100

static const char limits_text[] = "limits:\n"
                                  "- {name: backend, when: {t: '*'}, rate: 100/s}\n"
                                  "- {name: tenant, key: [t], rate: 25/s, borrow_from: backend}\n"
                                  "- {name: third, key: [u], quota: 1M/day}\n"
                                  "- {name: pool, key: [p], rate: 1/s, burst: 10}\n"
                                  "- {name: member, key: [p, m], rate: 1/10s, burst: 2, borrow_from: pool}\n"
                                  "- {name: paced, key: [a], rate: 10/s, burst: 2}\n"
                                  "- {name: slow, key: [b], rate: 3/s, burst: 1}\n"
                                  "- {name: smooth, key: [c], algorithm: leaky_bucket, rate: 20/s, burst: 50}\n"
                                  "- {name: wide, key: [w], rate: 1000/s, burst: 100}\n"
                                  "- {name: cap, key: [s], rate: 5/s, scope: global}\n";

struct answer {
    bool is_there, allowed, degraded;
    int64_t delay_ms, retry_after_ms;
    hr_ns at;
};

static struct cluster cluster;
static struct answer answers[CALLS_MAX];
static uint32_t sent, answered;

static void open_route(enum route route, uint64_t seed)
{
    open_cluster(&cluster, route, limits_text, seed);
    memset(answers, 0, sizeof(answers));
    sent = answered = 0;
}

static void add(struct hr_params *params, const char *name, uint64_t key)
{
    params->attributes[params->attribute_count++] =
        (struct hr_attribute){hr_span_of(name), {&"0123456789abcdefghijklmnopqrstuv"[key], 1}};
}

static struct hr_params *params_for(const char *name, uint64_t key, uint64_t max_wait_ms)
{
    static struct hr_params params;
    params = (struct hr_params){.present = BIT(ATTRIBUTES) | BIT(COST), .cost = 1, .max_wait_ms = max_wait_ms};
    params.present |= max_wait_ms > 0 ? BIT(MAX_WAIT_MS) : 0;
    add(&params, name, key);
    return &params;
}

/* --- one request at a time --- */

static void call(uint32_t core, enum hr_method method, const struct hr_params *params)
{
    send_call(&cluster, core % cluster.count, method, params);
    for (uint32_t ms = 0; cluster.answer.wanted == 0; ms++) {
        assert_true(ms < 1000);
        advance(&cluster, 1000);
    }
}

static const struct hr_response_decision *check(uint32_t core, const struct hr_params *params)
{
    call(core, HR_METHOD_CHECK, params);
    return last_decision(&cluster);
}

/* --- many at a time --- */

static void note_answer(struct cluster *from, const struct hr_call *done, struct hr_span frame)
{
    from->answer.wanted = frame.bytes;
    const struct hr_response_decision *got = last_decision(from);
    answers[done->msgid] =
        (struct answer){true, got->allowed, got->degraded, got->delay_ms, got->retry_after_ms, from->now.steady};
    from->answer.wanted = 0;
    answered++;
}

/* Starts a check, and delivers no message yet. Returns its index in `answers`. */
static uint32_t start(uint32_t core, const struct hr_params *params)
{
    assert_true(sent < CALLS_MAX);
    struct hr_call one = {.connection = 1, .msgid = sent, .method = HR_METHOD_CHECK, .params = cluster_encode(params)};
    hr_core_prepare(cluster.cores[core % cluster.count], &one, 1);
    cluster_serve(&cluster, core % cluster.count, &one, note_answer);
    return sent++;
}

/* Gives each core one turn, so that a message takes up to STEP_US. */
static void step(void)
{
    for (uint32_t i = 0; i < cluster.count; i++) {
        (void)cluster_tick(&cluster, i);
        cluster_take_answers(&cluster, i, note_answer);
        (void)cluster_send_packets(&cluster, i);
    }
    cluster_set_time(&cluster, cluster.now.steady + (hr_ns)STEP_US * 1000);
}

static void finish_all(void)
{
    for (uint32_t steps = 0; answered < sent; steps++) {
        assert_true(steps < 10000);
        step();
    }
    run_until_quiet(&cluster);
}

/* --- borrowing --- */

/* Every 50 ms, the first `greedy` tenants ask 50 times at once and tenant 3 once if is_quiet. The first second, in
 * which the bursts are spent, is not counted. */
static void offer(uint32_t greedy, bool is_quiet, bool has_id, uint32_t ret_admitted[4])
{
    static uint8_t tenants[CALLS_MAX];
    for (uint32_t round = 0; round < 100; round++) {
        hr_ns next = cluster.now.steady + 50 * HR_NS_PER_MS;
        sent = answered = 0;
        for (uint32_t i = 0; i < 50 * greedy + is_quiet; i++) {
            uint32_t id = round << 16 | i;
            tenants[i] = (uint8_t)(i < 50 * greedy ? i % greedy : 3);
            struct hr_params *params = params_for("t", tenants[i], 0);
            params->id = (struct hr_span){(const char *)&id, sizeof(id)};
            params->id_ttl_ms = 1;
            params->present |= has_id ? BIT(ID) | BIT(ID_TTL_MS) : 0;
            (void)start((uint32_t)hr_rng_below(&cluster.rng, CORES_MAX), params);
        }
        finish_all();
        for (uint32_t i = 0; i < sent; i++) {
            assert_false(answers[i].degraded);
            ret_admitted[tenants[i]] += round >= 20 && answers[i].allowed;
        }
        assert_true(cluster.now.steady < next);
        advance(&cluster, (uint64_t)(next - cluster.now.steady) / 1000);
    }
}

static void a_quiet_tenant_is_not_starved(void **state)
{
    (void)state;
    for (enum route route = FAST; route <= NODES; route++) {
        for (int has_id = 0; has_id <= 1; has_id++) {
            uint32_t admitted[4] = {0};
            open_route(route, 1);
            offer(3, true, has_id, admitted);
            assert_int_equal(admitted[3], 4 * 20);
            assert_true(admitted[0] >= 4 * 25 - 1 && admitted[1] >= 4 * 25 - 1 && admitted[2] >= 4 * 25 - 1);
            assert_in_range(admitted[0] + admitted[1] + admitted[2] + admitted[3], 375, 425);
            close_cluster(&cluster);
        }
    }
}

static void a_lone_tenant_gets_all_of_the_lender(void **state)
{
    (void)state;
    for (enum route route = FAST; route <= NODES; route++) {
        uint32_t admitted[4] = {0};
        open_route(route, 1);
        offer(1, false, false, admitted);
        assert_in_range(admitted[0], 398, 402);
        close_cluster(&cluster);
    }
}

static struct hr_params *member(uint32_t pool, uint32_t key)
{
    struct hr_params *params = params_for("p", pool, 0);
    add(params, "m", key);
    add(params, "u", pool);
    return params;
}

static uint64_t tallied(uint32_t limit, bool denied)
{
    uint64_t sum = 0;
    for (uint32_t i = 0; i < cluster.count; i++) {
        const struct hr_tally tally = hr_limiter_tally(cluster.cores[i]->limiter, limit);
        sum += denied ? tally.denied : tally.admitted - tally.returned;
    }
    return sum;
}

static void expect_loans(uint32_t pool)
{
    for (uint32_t i = 0; i < 5; i++) { /* two of its own, and three loans */
        const struct hr_response_decision *got = check(i, member(pool, 0));
        assert_true(got->allowed && got->rows[2].allowed && got->rows[2].retry_after_ms == 0);
        assert_int_equal(got->rows[1].remaining, 9 - i);
        assert_int_equal(got->rows[2].remaining, i == 0);
        assert_int_equal(got->rows[2].reset_after_ms, i == 0 ? 10000 : 20000);
    }
    for (uint32_t core = 0; core < CORES_MAX; core++) {
        const struct hr_response_decision *got = check(core, member(pool, 0));
        assert_true(!got->allowed && hr_span_equal(got->decided_by, HR_SPAN("member")) && got->rows[1].allowed);
        assert_int_equal(got->retry_after_ms, 1000); /* a loan comes before its own token */
        assert_int_equal(got->rows[0].remaining, 1000000 - 5);
        assert_int_equal(got->rows[1].remaining, 5);
    }
    for (uint32_t i = 0; i < 5; i++) {
        assert_true(check(i, member(pool, 1 + i / 2))->allowed);
    }
    const struct hr_response_decision *capped = check(0, member(pool, 4));
    assert_true(!capped->allowed && hr_span_equal(capped->decided_by, HR_SPAN("pool")));
    assert_int_equal(check(1, member(pool, 0))->retry_after_ms, 6000);
}

static void a_loan_leaves_half_and_the_lender_is_a_hard_cap(void **state)
{
    (void)state;
    for (enum route route = FAST; route <= NODES; route++) {
        open_route(route, 1);
        for (uint32_t pool = 0; pool < 2 * KEYS; pool++) {
            expect_loans(pool);
        }
        assert_int_equal(tallied(4, false), 2 * KEYS * 10);
        assert_int_equal(tallied(4, true), 2 * KEYS * 4);
        close_cluster(&cluster);
    }
}

static void charges_stop_at_a_borrower_in_debt(void **state)
{
    (void)state;
    for (enum route route = FAST; route <= NODES; route++) {
        open_route(route, 1);
        for (uint32_t pool = 0; pool < KEYS; pool++) {
            struct hr_params *params = member(pool, 0);
            for (uint32_t i = 0; i < 5; i++) {
                call(i, HR_METHOD_CHARGE, params);
            }
            params->cost = 0;
            const struct hr_response_decision *got = check(0, params);
            assert_true(got->allowed && got->rows[1].remaining == 5);
            assert_int_equal(got->rows[2].reset_after_ms, 30000);
        }
        close_cluster(&cluster);
    }
}

/* Whichever owner is silent, a tenant keeps a part of its rate, and gets no more than a loan would have given it. */
static void the_fallback_keeps_a_borrower_within_bounds(void **state)
{
    (void)state;
    uint32_t degraded_loans = 0, degraded_refusals = 0;
    open_route(NODES, 1);
    for (uint32_t pool = 0; pool < 2 * KEYS; pool++) {
        uint32_t admitted = 0;
        bool is_degraded = false;
        cluster.is_deaf[2] = true;
        for (uint32_t i = 0; i < 8; i++) {
            struct hr_params *params = params_for("p", pool, 0);
            add(params, "m", 0);
            const struct hr_response_decision *got = check(0, params);
            admitted += got->allowed;
            is_degraded |= got->degraded;
        }
        assert_in_range(admitted, 1, 5);
        degraded_loans += is_degraded && admitted == 5;
        degraded_refusals += is_degraded && admitted <= 2;
        cluster.is_deaf[2] = false;
        for (uint32_t i = 0; i < 100; i++) {
            advance(&cluster, 10000);
        }
    }
    assert_true(degraded_loans > 0 && degraded_refusals > 0);
    close_cluster(&cluster);
}

/* --- waiting --- */

static void expect_five_calls(enum hr_method method, const struct hr_params *params)
{
    static const int64_t delays_ms[] = {0, 0, 100, 200};
    for (uint32_t i = 0; i < COUNT(delays_ms); i++) {
        call(i, method, params);
        assert_int_equal(last_decision(&cluster)->action, i < 2 ? HR_ALLOW : HR_DELAY);
        assert_int_equal(last_decision(&cluster)->delay_ms, delays_ms[i]);
    }
    for (uint32_t core = 0; core < CORES_MAX; core++) {
        call(core, method, params);
        assert_false(last_decision(&cluster)->allowed);
        assert_int_equal(last_decision(&cluster)->retry_after_ms, 50);
    }
}

static void five_calls_at_once_get_four_turns(void **state)
{
    (void)state;
    for (enum route route = FAST; route <= NODES; route++) {
        open_route(route, 1);
        for (uint32_t key = 0; key < KEYS; key++) {
            struct hr_params *params = params_for("a", key, 250);
            add(params, "u", key);
            expect_five_calls(HR_METHOD_CHECK, params);
            assert_int_equal(last_decision(&cluster)->rows[0].remaining, 1000000 - 4);
            params->key = params->attributes[0].value;
            params->rate = HR_SPAN("10/s");
            params->burst = 2;
            params->present = BIT(KEY) | BIT(RATE) | BIT(BURST) | BIT(MAX_WAIT_MS);
            expect_five_calls(HR_METHOD_THROTTLE, params);
        }
        close_cluster(&cluster);
    }
}

static void debt_is_kept_through_retries_and_refunds(void **state)
{
    (void)state;
    for (enum route route = FAST; route <= NODES; route++) {
        open_route(route, 1);
        for (uint32_t key = 0; key < KEYS; key++) {
            struct hr_params *params = params_for("a", key, 1000);
            add(params, "u", key);
            for (uint32_t i = 0; i < 4; i++) {
                (void)check(i, params);
            }
            params->id = params->attributes[0].value;
            params->present |= BIT(ID);
            for (uint32_t core = 0; core < CORES_MAX; core++) {
                assert_int_equal(check(core, params)->delay_ms, 300);
            }
            params->present = BIT(ATTRIBUTES) | BIT(COST);
            call(key, HR_METHOD_REFUND, params); /* it may cancel any of the three that wait */
            assert_int_equal(check(key, params)->retry_after_ms, 400);
            params->settle = true;
            params->present |= BIT(SETTLE);
            call(key, HR_METHOD_REFUND, params);
            params->present &= ~BIT(SETTLE);
            assert_int_equal(check(key, params)->retry_after_ms, 300);
            params->max_delay_ms = 5000; /* as a gateway asks */
            params->present |= BIT(MAX_DELAY_MS);
            assert_int_equal(check(key, params)->retry_after_ms, 300);
        }
        close_cluster(&cluster);
    }
}

static struct hr_params *slow_and(const char *shared, uint32_t slow_key, uint32_t shared_key, uint64_t max_wait_ms)
{
    struct hr_params *params = params_for("b", slow_key, max_wait_ms);
    add(params, shared, shared_key);
    return params;
}

/* One key books 3 calls a second for 3 s ahead, on a bucket of 10 or 20 a second. */
static void expect_no_harm(const char *limit, const char *shared, uint32_t key)
{
    const hr_ns began = cluster.now.steady;
    for (uint32_t i = 0; i < 10; i++) {
        const struct hr_response_decision *got = check(i, slow_and(shared, key, key, 5000));
        assert_true(got->allowed && (i < 9 || got->delay_ms >= 1900));
        advance(&cluster, (uint64_t)(began + (i + 1) * 100 * HR_NS_PER_MS - cluster.now.steady) / 1000);
    }
    struct hr_params *beside = params_for(shared, key, 0); /* a booked call is made now */
    beside->peek = true;
    beside->present |= BIT(PEEK);
    assert_in_range(check(key, beside)->delay_ms, shared[0] == 'c' ? 45 : 0, shared[0] == 'c' ? 55 : 0);
    advance(&cluster, shared[0] == 'c' ? 55000 : 0); /* a leaky bucket makes one call at a time */
    static const uint64_t waits_ms[] = {0, 250, 5000};
    for (size_t i = 0; i < COUNT(waits_ms); i++) {
        assert_int_equal(check(key, params_for(shared, key, waits_ms[i]))->action, HR_ALLOW);
        advance(&cluster, 100000);
    }
    advance(&cluster, (uint64_t)(began + 1510 * HR_NS_PER_MS - cluster.now.steady) / 1000); /* past a booked call */
    /* Another key that must wait gets a turn only after those calls, but need not wait for them to be admitted. */
    assert_true(check(0, params_for("b", KEYS + key, 0))->allowed);
    const struct hr_response_decision *late = check(1, slow_and(shared, KEYS + key, key, 400));
    assert_true(!late->allowed && late->retry_after_ms == 400);
    advance(&cluster, 400000);
    assert_int_equal(check(2, slow_and(shared, KEYS + key, key, 400))->action, HR_ALLOW);

    struct hr_params *reset = params_for(shared, key, 0);
    reset->present = BIT(ATTRIBUTES) | BIT(LIMITS);
    reset->limits[reset->limit_count++] = hr_span_of(limit);
    call(key, HR_METHOD_RESET, reset);
    assert_int_equal(check(0, slow_and(shared, KEYS + key, key, 400))->delay_ms, 334);
    for (uint32_t i = 0; i < 500; i++) { /* in steps, or the nodes would seem silent */
        advance(&cluster, 10000);
    }
}

static void a_waiting_key_does_not_hold_up_the_others(void **state)
{
    (void)state;
    for (enum route route = FAST; route <= NODES; route++) {
        open_route(route, 1);
        for (uint32_t key = 0; key < KEYS; key++) {
            expect_no_harm(key % 2 == 0 ? "paced" : "smooth", key % 2 == 0 ? "a" : "c", key);
        }
        close_cluster(&cluster);
    }
}

static void a_call_does_not_go_beside_a_run_of_delayed_ones(void **state)
{
    (void)state;
    for (enum route route = FAST; route <= NODES; route++) {
        open_route(route, 1);
        for (uint32_t key = 0; key < 4; key++) {
            assert_true(check(key, params_for("b", key, 0))->allowed);
            assert_true(check(key, params_for("b", key, 1000))->allowed);
        }
        for (uint32_t key = 0; key < 4; key++) {
            assert_int_equal(check(key, slow_and("a", key, 0, 1000))->delay_ms, key < 2 ? 667 : 567 + 100 * key);
        }
        advance(&cluster, 700000);
        assert_in_range(check(0, params_for("a", 0, 1000))->delay_ms, 266, 267);
        close_cluster(&cluster);
    }
}

/* A gap cannot grow at a small bucket, so each call of the slow key leaves one. Others use them all. */
static void a_long_queue_keeps_its_gaps(void **state)
{
    (void)state;
    for (enum route route = FAST; route <= NODES; route++) {
        open_route(route, 1);
        const hr_ns began = cluster.now.steady;
        for (uint32_t i = 0; i < 450; i++) {
            assert_true(check(i, slow_and("a", 0, 0, 200000))->allowed);
            advance(&cluster, 100000);
        }
        for (int64_t turn = 140; turn < 450; turn++) {
            const hr_ns at = began + turn * HR_NS_PER_S / 3 + 10 * HR_NS_PER_MS;
            while (cluster.now.steady < at - 1000) {
                advance(&cluster, (uint64_t)hr_min(at - cluster.now.steady, 50 * HR_NS_PER_MS) / 1000);
            }
            assert_int_equal(check(0, params_for("a", 0, 0))->action, HR_ALLOW);
            assert_false(check(1, params_for("a", 0, 0))->allowed); /* the booked call had the other token */
        }
        close_cluster(&cluster);
    }
}

/* Other calls get the rest of the rate, also beside a flood of requests that hold the bucket and are then denied. */
static void a_large_bucket_keeps_its_rate_beside_many_delayed_calls(void **state)
{
    (void)state;
    for (enum route route = FAST; route <= NODES; route++) {
        uint32_t admitted = 0;
        open_route(route, 1);
        for (uint32_t i = 0; i < 100; i++) { /* 50 ms apart */
            struct hr_params *params = params_for("c", i / 50, 5000);
            add(params, "w", 0);
            admitted += check(i, params)->allowed;
        }
        assert_int_equal(admitted, 100);
        admitted = 0;
        for (uint32_t ms = 0; ms < 1000; ms += 10) {
            const hr_ns next = cluster.now.steady + 10 * HR_NS_PER_MS;
            sent = answered = 0;
            for (uint32_t i = 0; i < 24; i++) {
                (void)start(i, i < 12 ? slow_and("w", i % 4, 0, 0) : params_for("w", 0, 0));
            }
            finish_all();
            for (uint32_t i = 0; i < sent; i++) {
                admitted += answers[i].allowed;
            }
            advance(&cluster, (uint64_t)(next - cluster.now.steady) / 1000);
        }
        assert_in_range(admitted, 940, 1060);
        close_cluster(&cluster);
    }
}

/* Each call is settled at five times its estimate. A second's rate is 100, and the own rate of a tenant 25. */
static uint32_t offer_and_settle(uint32_t tenants, uint32_t *ret_quiet_denied)
{
    uint32_t spent = 0;
    for (uint32_t round = 0; round < 200; round++) {
        bool is_admitted[16];
        for (uint32_t i = 0; i < 16; i++) {
            is_admitted[i] = check(i, params_for("t", i % tenants, 0))->allowed;
        }
        for (uint32_t i = 0; i < 16; i++) {
            struct hr_params *params = params_for("t", i % tenants, 0);
            params->cost = 4;
            if (is_admitted[i]) {
                call(i, HR_METHOD_CHARGE, params);
                spent += round >= 100 ? 5 : 0;
            }
        }
        *ret_quiet_denied += !check(round, params_for("t", 31, 0))->allowed;
        advance(&cluster, 50000);
    }
    return spent;
}

static void an_overdraft_is_repaid_by_those_who_borrow(void **state)
{
    (void)state;
    for (enum route route = FAST; route <= NODES; route++) {
        uint32_t denied = 0;
        open_route(route, 1);
        assert_in_range(offer_and_settle(1, &denied), 5 * 80 - 80, 5 * 80 + 80);
        assert_int_equal(denied, 0);
        close_cluster(&cluster);
        open_route(route, 1); /* 16 tenants, whose own rates add up to four times the lender's */
        uint32_t spent = offer_and_settle(16, &denied);
        assert_in_range(spent, 5 * 80 - 80, 5 * 100 + 100);
        close_cluster(&cluster);
    }
}

static void an_overdraft_does_not_lengthen_the_wait_at_a_kept_rate(void **state)
{
    (void)state;
    open_cluster(&cluster, FAST,
                 "limits:\n"
                 "- {name: pool, key: o, rate: 10/m, overrides: [{when: {plan: a}, rate: 100/m, burst: 10}]}\n"
                 "- {name: tenant, key: u, rate: 1000/s, borrow_from: pool}\n",
                 1);
    struct hr_params *params = params_for("o", 0, 0);
    add(params, "u", 0);
    add(params, "plan", 10);
    params->cost = 60;
    call(0, HR_METHOD_CHARGE, params);
    params->cost = 5;
    assert_true(check(0, params)->allowed);

    params->attribute_count--; /* the slower plan */
    params->cost = 3;
    const int64_t wait_ms = check(0, params)->retry_after_ms;
    assert_in_range(wait_ms, 1700, 1800); /* three tokens at 100/m */
    advance(&cluster, (uint32_t)wait_ms * 1000);
    assert_true(check(0, params)->allowed);
    close_cluster(&cluster);
}

static void a_strict_cap_refuses_waiting(void **state)
{
    (void)state;
    struct hr_fault fault;
    for (enum route route = FAST; route <= NODES; route++) {
        open_route(route, 1);
        struct hr_params *params = params_for("a", 0, 1000);
        add(params, "s", 0);
        call(0, HR_METHOD_CHECK, params);
        assert_true(hr_unpack_error(cluster_last_answer(&cluster).error, &fault) &&
                    fault.code == HR_CODE_INVALID_ARGUMENT);
        assert_int_equal(check(1, params_for("a", 0, 0))->rows[0].remaining, 1);
        close_cluster(&cluster);
    }
}

static void the_fallback_lets_requests_wait_in_turn(void **state)
{
    (void)state;
    uint32_t degraded = 0;
    open_route(NODES, 1);
    for (uint32_t key = 0; key < KEYS; key++) {
        hr_ns last = 0;
        cluster.misses_requests[2] = true;
        for (uint32_t i = 0; i < 4; i++) {
            const struct hr_response_decision *got = check(0, params_for("b", key, 5000));
            hr_ns at = cluster.now.steady + got->delay_ms * HR_NS_PER_MS;
            assert_true(got->allowed && at - last >= 332 * HR_NS_PER_MS);
            degraded += got->degraded;
            last = at;
        }
        cluster.misses_requests[2] = false;
        for (uint32_t i = 0; i < 100; i++) {
            advance(&cluster, 10000);
        }
    }
    assert_true(degraded > 0);
    close_cluster(&cluster);
}

static const struct {
    const char *attribute;
    int64_t rate, burst; /* the burst of a leaky bucket is its queue: its calls are one by one */
} buckets[] = {{"a", 10, 2}, {"b", 3, 1}, {"c", 20, 1}};

static int8_t keys_of[CALLS_MAX][COUNT(buckets)]; /* -1: the call does not have the attribute */

static int compare_times(const void *a, const void *b)
{
    return (*(const hr_ns *)a > *(const hr_ns *)b) - (*(const hr_ns *)a < *(const hr_ns *)b);
}

/* No interval has more calls, delayed or not, than the burst and its refill, if it is lengthened by the
 * rounding of a delay and the trip of an answer. */
static bool conforms(size_t bucket, int8_t key)
{
    static hr_ns times[CALLS_MAX];
    int64_t count = 0;
    for (uint32_t i = 0; i < sent; i++) {
        if (answers[i].allowed && keys_of[i][bucket] == key) {
            times[count++] = answers[i].at + answers[i].delay_ms * HR_NS_PER_MS;
        }
    }
    qsort(times, (size_t)count, sizeof(times[0]), compare_times);
    for (int64_t first = 0; first < count; first++) {
        for (int64_t last = first; last < count; last++) {
            hr_ns span = times[last] - times[first] + 3 * HR_NS_PER_MS;
            if ((last - first + 1 - buckets[bucket].burst) * HR_NS_PER_S > span * buckets[bucket].rate) {
                return false;
            }
        }
    }
    return true;
}

static void start_any(struct hr_rng *rng)
{
    struct hr_params *params = params_for("u", hr_rng_below(rng, KEYS), 1 + hr_rng_below(rng, 3000));
    for (size_t i = 0; i < COUNT(buckets); i++) {
        keys_of[sent][i] = hr_rng_chance(rng, 2, 3) ? (int8_t)hr_rng_below(rng, i == 1 ? 6 : 2) : -1;
        if (keys_of[sent][i] >= 0) {
            add(params, buckets[i].attribute, (uint64_t)keys_of[sent][i]);
        }
    }
    params->attributes[0] = params->attributes[params->attribute_count - 1]; /* mostly without the quota */
    params->attribute_count -= params->attribute_count > 1;
    (void)start((uint32_t)hr_rng_below(rng, CORES_MAX), params);
}

static bool delayed_calls_conform(enum route route, uint64_t seed)
{
    struct hr_rng rng = {seed};
    uint32_t delayed = 0, denied = 0;
    open_route(route, seed);
    for (uint32_t round = 0; round < 60; round++) {
        for (uint64_t left = 1 + hr_rng_below(&rng, 16); left > 0; left--) {
            start_any(&rng);
            if (hr_rng_chance(&rng, 1, 3)) {
                step();
            }
        }
        finish_all();
        for (uint64_t left = hr_rng_below(&rng, 80); left > 0; left--) {
            advance(&cluster, 10000);
        }
    }
    for (uint32_t i = 0; i < sent; i++) {
        assert_false(answers[i].degraded);
        delayed += answers[i].delay_ms > 0;
        denied += !answers[i].allowed;
    }
    assert_true(delayed > 100 && denied > 10);
    bool do_all = true;
    for (size_t bucket = 0; bucket < COUNT(buckets); bucket++) {
        for (int8_t key = 0; key < 6; key++) {
            do_all &= conforms(bucket, key);
        }
    }
    close_cluster(&cluster);
    return do_all;
}

static void delayed_calls_conform_to_every_bucket(void **state)
{
    (void)state;
    for (enum route route = FAST; route <= NODES; route++) {
        for (uint64_t seed = 1; seed <= 6; seed++) {
            if (!delayed_calls_conform(route, seed)) {
                fail_msg("route %d, seed %d", (int)route, (int)seed);
            }
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_quiet_tenant_is_not_starved),
        cmocka_unit_test(a_lone_tenant_gets_all_of_the_lender),
        cmocka_unit_test(a_loan_leaves_half_and_the_lender_is_a_hard_cap),
        cmocka_unit_test(charges_stop_at_a_borrower_in_debt),
        cmocka_unit_test(the_fallback_keeps_a_borrower_within_bounds),
        cmocka_unit_test(five_calls_at_once_get_four_turns),
        cmocka_unit_test(debt_is_kept_through_retries_and_refunds),
        cmocka_unit_test(a_waiting_key_does_not_hold_up_the_others),
        cmocka_unit_test(a_call_does_not_go_beside_a_run_of_delayed_ones),
        cmocka_unit_test(a_long_queue_keeps_its_gaps),
        cmocka_unit_test(a_large_bucket_keeps_its_rate_beside_many_delayed_calls),
        cmocka_unit_test(an_overdraft_is_repaid_by_those_who_borrow),
        cmocka_unit_test(an_overdraft_does_not_lengthen_the_wait_at_a_kept_rate),
        cmocka_unit_test(a_strict_cap_refuses_waiting),
        cmocka_unit_test(the_fallback_lets_requests_wait_in_turn),
        cmocka_unit_test(delayed_calls_conform_to_every_bucket),
    };
    choose_defect();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
