/* Adjustments and policies in a region of three whose messages are lost. Each test runs over many keys, so that every
 * node owns some of the counters, alone or with others. */
#include "tests/unit/node/core/route_cluster.h"

#define KEYS 12
#define SILENT 2

static const char limits_text[] =
    "rules: [{name: critical, when: {pay: '1'}, action: require_limit}]\n"
    "limits:\n"
    "- {name: one, key: [a], quota: 1000/month, overrides: [{when: {pro: '1'}, quota: 2000/month}]}\n"
    "- {name: two, key: [a], quota: 1000/month, cost: {from: n, default: 7}}\n"
    "- {name: alone, key: [c], quota: 1000/month}\n"
    "- {name: tries, key: [b], quota: 100/month, count_denied: true}\n"
    "- {name: small, key: [b], quota: 1/month, penalty: {within: 1h, steps: [{after: 2, do: block, for: 1h}]}}\n";

static struct cluster cluster;

static int set_up(void **state)
{
    (void)state;
    open_cluster(&cluster, NODES, limits_text, 1);
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    close_cluster(&cluster);
    return 0;
}

static void pass_ms(uint32_t ms)
{
    for (uint32_t i = 0; i < ms; i++) {
        advance(&cluster, 1000);
    }
}

static struct hr_params *params_for(const char *name, uint32_t key, uint64_t cost)
{
    static struct hr_params params;
    params = (struct hr_params){.present = BIT(ATTRIBUTES) | BIT(COST), .cost = cost, .attribute_count = 1};
    params.attributes[0] = (struct hr_attribute){hr_span_of(name), {&"0123456789abcdef"[key], 1}};
    return &params;
}

static void set_flag(struct hr_params *params, const char *name)
{
    params->attributes[params->attribute_count++] = (struct hr_attribute){hr_span_of(name), HR_SPAN("1")};
}

/* While one node is silent for so long, or until the answer comes. The outage is too short for a failover. */
static void ask_in_outage(bool *outage, uint32_t outage_ms, enum hr_method method, const struct hr_params *params)
{
    *outage = true;
    send_call(&cluster, 0, method, params);
    for (uint32_t ms = 0; cluster.answer.wanted == 0; ms++) {
        assert_true(ms < 600);
        *outage = ms < outage_ms;
        pass_ms(1);
    }
    *outage = false;
}

static void expect_remaining(const char *name, uint32_t key, uint64_t first, uint64_t second)
{
    struct hr_params *peek = params_for(name, key, 0);
    peek->present |= BIT(PEEK);
    peek->peek = true;
    send_call(&cluster, 1, HR_METHOD_CHECK, peek);
    assert_false(last_decision(&cluster)->degraded);
    assert_int_equal(last_decision(&cluster)->rows[0].remaining, first);
    assert_int_equal(last_decision(&cluster)->rows[1].remaining, second);
}

static bool is_unavailable(void)
{
    struct hr_fault fault;
    return hr_unpack_error(cluster_last_answer(&cluster).error, &fault) && fault.code == HR_CODE_UNAVAILABLE;
}

static void charge_in_outage(bool *outage)
{
    uint32_t degraded = 0;
    for (uint32_t key = 0; key < KEYS; key++) {
        struct hr_params *params = params_for("a", key, 300);
        set_flag(params, "pro");
        ask_in_outage(outage, UINT32_MAX, HR_METHOD_CHARGE, params);
        assert_true(last_flag(&cluster, HR_SPAN("charged")));
        degraded += last_flag(&cluster, HR_SPAN("degraded"));
        pass_ms(300);
        expect_remaining("a", key, 700, 993);
    }
    assert_in_range(degraded, 1, KEYS - 1);
}

static void a_charge_that_did_not_arrive_is_booked_later(void **state)
{
    (void)state;
    charge_in_outage(&cluster.is_deaf[SILENT]);
}

static void a_charge_whose_answer_was_lost_is_booked_once(void **state)
{
    (void)state;
    charge_in_outage(&cluster.is_mute[SILENT]);
}

static void a_charge_with_an_id_is_booked_once_however_often_it_is_sent(void **state)
{
    (void)state;
    uint32_t degraded = 0;
    for (uint32_t key = 0; key < KEYS; key++) {
        struct hr_params *params = params_for("a", key, 300);
        params->present |= BIT(ID);
        params->id = params->attributes[0].value;
        ask_in_outage(&cluster.is_mute[SILENT], UINT32_MAX, HR_METHOD_CHARGE, params);
        assert_true(last_flag(&cluster, HR_SPAN("charged")));
        degraded += last_flag(&cluster, HR_SPAN("degraded"));
        pass_ms(300);
        for (uint32_t node = 0; node < CORES_MAX; node++) {
            send_call(&cluster, node, HR_METHOD_CHARGE, params);
            assert_true(last_flag(&cluster, HR_SPAN("charged")));
        }
        pass_ms(300);
        expect_remaining("a", key, 700, 993);
    }
    assert_in_range(degraded, 1, KEYS - 1);
}

static void a_reset_succeeds_only_if_it_has_reached_every_owner(void **state)
{
    (void)state;
    uint32_t refused = 0;
    for (uint32_t key = 0; key < KEYS; key++) {
        struct hr_params *params = params_for("a", key, 300);
        send_call(&cluster, 0, HR_METHOD_CHARGE, params);
        params->present = BIT(ATTRIBUTES) | BIT(LIMITS);
        params->limits[params->limit_count++] = HR_SPAN("one");
        params->limits[params->limit_count++] = HR_SPAN("two");
        ask_in_outage(&cluster.is_deaf[SILENT], UINT32_MAX, HR_METHOD_RESET, params);
        bool is_refused = is_unavailable();
        refused += is_refused;
        pass_ms(300);
        if (is_refused) {
            send_call(&cluster, 0, HR_METHOD_RESET, params);
        }
        expect_remaining("a", key, 1000, 1000);
    }
    assert_in_range(refused, 1, KEYS - 1);
}

static void require_limit_denies_instead_of_degrading(void **state)
{
    (void)state;
    uint32_t denied = 0;
    for (uint32_t key = 0; key < KEYS; key++) {
        struct hr_params *params = params_for("a", key, 1);
        set_flag(params, "pay");
        ask_in_outage(&cluster.is_deaf[SILENT], UINT32_MAX, HR_METHOD_CHECK, params);
        const struct hr_response_decision *decision = last_decision(&cluster);
        bool allowed = decision->allowed;
        assert_int_equal(allowed, !decision->degraded);
        assert_true(allowed || (hr_span_equal(decision->decided_by, HR_SPAN("critical")) &&
                                hr_span_equal(decision->reason, HR_SPAN("rule")) && decision->retry_after_ms > 0));
        denied += !allowed;
        pass_ms(300);
        expect_remaining("a", key, allowed ? 999 : 1000, allowed ? 993 : 1000);
    }
    assert_in_range(denied, 1, KEYS - 1);
}

static void the_fallback_charges_each_limit_its_own_cost(void **state)
{
    (void)state;
    for (uint32_t key = 0; key < KEYS; key++) {
        struct hr_params *params = params_for("a", key, 2);
        set_flag(params, "pro");
        set_flag(params, "n");
        ask_in_outage(&cluster.misses_requests[SILENT], UINT32_MAX, HR_METHOD_CHECK, params);
        assert_true(last_decision(&cluster)->allowed);
        assert_int_equal(last_decision(&cluster)->rows[0].limit, 2000);
        pass_ms(300);
        expect_remaining("a", key, 998, 999);
    }
}

/* The owner's first answer is lost, so it is asked again. */
static void a_denial_is_booked_once(void **state)
{
    (void)state;
    uint32_t repeated = 0;
    for (uint32_t key = 0; key < KEYS; key++) {
        send_call(&cluster, 0, HR_METHOD_CHECK, params_for("b", key, 1));
        hr_ns before = cluster.now.steady;
        ask_in_outage(&cluster.is_mute[SILENT], 2, HR_METHOD_CHECK, params_for("b", key, 1));
        if (last_decision(&cluster)->degraded) { /* a forwarded call is not repeated */
            continue;
        }
        repeated += cluster.now.steady > before;
        send_call(&cluster, 1, HR_METHOD_CHECK, params_for("b", key, 1));
        assert_int_equal(last_decision(&cluster)->reason.bytes, 0);
        assert_int_equal(last_decision(&cluster)->rows[0].remaining, 97);
    }
    assert_true(repeated > 0);
}

static uint64_t silent_calls(void)
{
    return hr_router_counts(hr_core_router(cluster.cores[0])).silent;
}

/* One check follows the other while a node leaves, so one of them finds the old and the new owner silent. */
static void a_check_counts_once_or_is_marked_if_it_moves_between_silent_owners(void **state)
{
    uint32_t asked_twice = 0;
    for (uint32_t round = 0; round < 2 * KEYS && asked_twice < 2; round++) {
        const hr_ns end = cluster.now.steady + 500 * HR_NS_PER_MS;
        cluster.loses_answers = true;
        assert_false(hr_core_leave(cluster.cores[1 + round % 2], cluster.now));
        pass_ms(7); /* so that the heartbeat which names the new owner arrives during a call */
        uint64_t admitted = 0;
        while (cluster.now.steady < end) {
            uint64_t before = silent_calls();
            send_call(&cluster, 0, HR_METHOD_CHECK, params_for("c", round / 2, 1));
            do {
                assert_true(cluster.now.steady < end + HR_NS_PER_S);
                pass_ms(1);
            } while (cluster.answer.wanted == 0);
            assert_false(hr_unpack_error(cluster_last_answer(&cluster).error, &(struct hr_fault){0}));
            admitted += last_decision(&cluster)->allowed;
            asked_twice += silent_calls() == before + 2;
        }
        cluster.loses_answers = false;
        pass_ms(1500);
        struct hr_params *usage = params_for("c", round / 2, 0);
        usage->present = BIT(ATTRIBUTES);
        send_call(&cluster, 0, HR_METHOD_USAGE, usage);
        const struct hr_span result = cluster_last_answer(&cluster).result;
        bool is_marked = memmem(result.at, result.bytes, "estimate", 8) != NULL;
        send_call(&cluster, 0, HR_METHOD_CHECK, params_for("c", round / 2, 1));
        assert_true(is_marked || last_decision(&cluster)->rows[0].remaining == 1000 - admitted - 1);
        tear_down(state);
        set_up(state);
    }
    assert_int_equal(asked_twice, 2);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_charge_that_did_not_arrive_is_booked_later),
        TEST(a_charge_whose_answer_was_lost_is_booked_once),
        TEST(a_charge_with_an_id_is_booked_once_however_often_it_is_sent),
        TEST(a_reset_succeeds_only_if_it_has_reached_every_owner),
        TEST(require_limit_denies_instead_of_degrading),
        TEST(the_fallback_charges_each_limit_its_own_cost),
        TEST(a_denial_is_booked_once),
        TEST(a_check_counts_once_or_is_marked_if_it_moves_between_silent_owners),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
