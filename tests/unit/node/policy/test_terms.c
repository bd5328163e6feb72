/* Rules, costs, overrides and the other terms of a limit, from a limits file to decisions. */
#include "base/minmax.h"
#include "limiter/decide/throttle_key.h"
#include "limiter/fallback/fallback.h"
#include "tests/lib/policy_fixture.h"

static struct policy_node node, regions[2];

static int close_one(void **state)
{
    (void)state;
    close_node(&node);
    return 0;
}

static int close_two(void **state)
{
    (void)state;
    close_node(&regions[0]);
    close_node(&regions[1]);
    return 0;
}

/* --- rules --- */

static const char rules[] = "attributes: {ip: {type: ip, v6_prefix: 64}}\n"
                            "lists: {partners: {values: [k7]}}\n"
                            "rules:\n"
                            "- {name: partners, when: {api_key: {in: partners}}, action: allow}\n"
                            "- {name: no-lab, when: {ip: {cidr: 10.0.0.0/8}}, action: deny}\n"
                            "- {name: critical, when: {route: 'payments.*'}, action: require_limit}\n"
                            "limits:\n"
                            "- {name: keys, key: api_key, rate: 2/h}\n"
                            "- {name: ips, key: ip, rate: 2/h, mode: shadow}\n";

static void rules_decide_without_counters(void **state)
{
    (void)state;
    open_node(&node, rules);
    for (int i = 0; i < 3; i++) {
        assert_true(take(&node, "api_key=k7 ip=10.0.0.1", 1));
        assert_true(is_decided_by("partners") && decision.reason == HR_REASON_RULE && decision.row_count == 0);
    }
    assert_false(take(&node, "api_key=k1 ip=10.0.0.1:5001", 1));
    assert_true(is_decided_by("no-lab") && decision.retry_after_ms == HR_NEVER_MS);
    assert_int_equal(hr_limiter_usage(node.limiter).counters, 0);
}

static void a_critical_route_needs_an_enforced_limit(void **state)
{
    (void)state;
    open_node(&node, rules);
    assert_false(take(&node, "route=payments.create ip=192.0.2.1", 1));
    assert_true(is_decided_by("critical"));
    assert_true(take(&node, "route=payments.create api_key=k1", 2));
    assert_true(is_decided_by("") && decision.reason == HR_REASON_NONE);
    assert_false(take(&node, "route=payments.create api_key=k1", 1));
    assert_true(is_decided_by("keys"));
    struct hr_prepared prepared;
    const struct hr_request request = request_of("route=payments.create api_key=k1", 1);
    hr_limiter_prepare(node.limiter, &request, &prepared);
    assert_true(hr_limiter_needs_owner(node.limiter, &prepared));
}

static void no_shortcut_passes_a_rule(void **state)
{
    (void)state;
    struct hr_prepared prepared;
    open_node(&node, rules);
    for (int i = 0; i < 2; i++) { /* the same names twice, the second time for a bucket that exists */
        struct hr_request request = request_of(i == 0 ? "api_key=k1 ip=192.0.2.1" : "api_key=k1 ip=10.0.0.1", 1);
        request.names = 7;
        hr_limiter_prepare(node.limiter, &request, &prepared);
        assert_int_equal(prepared.is_known, i == 0);
        assert_false(hr_limiter_admit_prepared(node.limiter, &prepared, 1, now));
        assert_int_equal(ask(&node, &request), HR_OK);
        assert_int_equal(decision.allowed, i == 0);
    }
}

static void spellings_of_an_address_are_one_key(void **state)
{
    (void)state;
    open_node(&node, rules);
    assert_true(take(&node, "ip=2001:db8::1", 1) && take(&node, "ip=192.0.2.1", 1));
    assert_int_equal(remaining(&node, "ip=2001:DB8:0::2"), 1);
    assert_int_equal(remaining(&node, "ip=192.0.2.1:5001"), 1);
}

/* --- cost --- */

static const char gateway[] = "limits:\n"
                              "- {name: requests, key: org, rate: 60/m}\n"
                              "- {name: tokens, key: org, rate: 10k/m, cost: {from: tokens}}\n"
                              "- {name: calls, key: org, slots: 2, ttl: 30s, cost: 1}\n";

static void each_limit_takes_its_own_cost_or_none_does(void **state)
{
    (void)state;
    open_node(&node, gateway);
    assert_true(take(&node, "org=a tokens=500", 1));
    assert_false(take(&node, "org=a tokens=9501", 1));
    assert_true(is_decided_by("tokens"));
    assert_int_equal(decision.rows[0].remaining, 59);
    assert_int_equal(decision.rows[1].remaining, 9500);
    assert_int_equal(decision.rows[2].remaining, 1);
}

static void a_bad_cost_is_named_and_takes_nothing(void **state)
{
    (void)state;
    static const char *const bad[] = {"org=a",
                                      "org=a tokens=1.5",
                                      "org=a tokens=-1",
                                      "org=a tokens=",
                                      "org=a tokens=1e3",
                                      "org=a tokens=1.",
                                      "org=a tokens=9007199254740992"};
    open_node(&node, gateway);
    for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++) {
        const struct hr_request request = request_of(bad[i], 1);
        assert_int_equal(ask(&node, &request), HR_E_INVALID);
        assert_non_null(strstr(hr_limiter_fault(node.limiter), "attribute tokens"));
    }
    assert_int_equal(remaining(&node, "org=a tokens=2.0"), 60);
}

static void a_shadow_limit_without_its_cost_is_skipped(void **state)
{
    (void)state;
    open_node(&node, "limits:\n- {name: a, rate: 1/s, cost: {from: n}, mode: shadow}\n"
                     "- {name: b, key: k, rate: 1/s, cost: {from: n}, canary: 0%}\n- {name: c, rate: 9/s, cost: 2}");
    assert_true(take(&node, "k=1", 1));
    assert_true(decision.row_count == 1 && decision.rows[0].remaining == 7);
}

static void the_first_matching_cost_holds(void **state)
{
    (void)state;
    open_node(&node, "limits:\n- name: a\n  quota: 100/day\n  cost:\n"
                     "  - {when: {route: 'reports.*'}, cost: 10}\n"
                     "  - {when: {route: batch}, cost: {from: items, max: 8}}\n"
                     "  - {when: {route: graphql}, cost: {from: [fields, depth], default: 1}}\n");
    assert_true(take(&node, "route=reports.pdf", 1) && decision.rows[0].remaining == 90);
    assert_true(take(&node, "route=batch items=99999999999999999999", 1) && decision.rows[0].remaining == 82);
    assert_true(take(&node, "route=graphql fields=4 depth=3", 1) && decision.rows[0].remaining == 70);
    assert_true(take(&node, "route=graphql fields=4", 1) && decision.rows[0].remaining == 66);
    assert_true(take(&node, "route=other", 6) && decision.rows[0].remaining == 60);
}

static void a_request_can_name_its_limits(void **state)
{
    (void)state;
    open_node(&node, gateway);
    struct hr_request request = request_of("org=a", 1);
    request.limits = &HR_SPAN("requests");
    request.limit_count = 1;
    assert_true(ask(&node, &request) == HR_OK && decision.row_count == 1);
    request.limits = &HR_SPAN("reqests");
    assert_int_equal(ask(&node, &request), HR_E_INVALID);
    assert_non_null(strstr(hr_limiter_fault(node.limiter), "reqests"));
}

/* --- overrides --- */

#define PLANS(more) \
    "limits:\n- {name: a, key: org, quota: 100/month, overrides: [{when: {plan: pro}, quota: 1000/month}]" more "}\n"
#define RATES(more) \
    "limits:\n- {name: a, key: org, rate: 10/s, overrides: [{when: {plan: pro}, rate: 100/s, burst: 200}]" more "}\n"
#define LOOSE ", scope: global, cap: loose"

static void a_change_of_plan_keeps_what_was_spent(void **state)
{
    (void)state;
    open_node(&node, PLANS(""));
    assert_true(take(&node, "org=a plan=free", 100));
    assert_true(take(&node, "org=a plan=pro", 400));
    assert_true(hr_row_capacity(&decision.rows[0]) == 1000 && decision.rows[0].remaining == 500);
    assert_false(take(&node, "org=a plan=free", 1));
    assert_int_equal(hr_row_capacity(&decision.rows[0]), 100);
    restart(&node, MINUTES(5));
    assert_true(take(&node, "org=a plan=pro", 100));
    hand_over(&node);
    load(&node, PLANS(", warn_at: 90%"));
    sweep(&node);
    assert_int_equal(remaining(&node, "org=a plan=pro"), 400);
    assert_int_equal(hr_limiter_usage(node.limiter).counters, 1);
    go_to(2026, 2, 1);
    assert_int_equal(remaining(&node, "org=a plan=pro"), 1000);
}

static void every_algorithm_keeps_its_count_under_an_override(void **state)
{
    (void)state;
    static const char *const numbers[] = {"algorithm: leaky_bucket, rate: 4/h",
                                          "algorithm: fixed_window, rate: 4/h",
                                          "algorithm: sliding_window, rate: 4/h",
                                          "algorithm: sliding_log, rate: 4/h",
                                          "slots: 4, ttl: 1h",
                                          "rate: 4/h"};
    char text[256];
    for (size_t i = 0; i < sizeof(numbers) / sizeof(numbers[0]); i++) {
        (void)snprintf(text, sizeof(text), "limits:\n- {name: a, %s, overrides: [{when: {plan: pro}, scale: 200%%}]}",
                       numbers[i]);
        open_node(&node, text);
        assert_true(take(&node, "plan=free", 3) && take(&node, "plan=pro", 3));
        hand_over(&node);
        assert_false(take(&node, "plan=free", 1));
        assert_true(take(&node, "plan=pro", 2));
        assert_false(take(&node, "plan=pro", 1));
        assert_int_equal(hr_limiter_tally(node.limiter, 0).denied, 2);
        close_node(&node);
    }
}

static void a_bucket_refills_at_its_overrides_rate_whatever_happens(void **state)
{
    (void)state;
    open_node(&node, RATES(""));
    assert_true(take(&node, "org=a plan=pro", 200));
    assert_int_equal(remaining(&node, "org=a plan=free"), 0); /* a peek changes nothing */
    restart(&node, SECONDS(1) / 2);
    load(&node, "limits:\n- {name: a, key: org, rate: 5/s, overrides: [{when: {plan: pro}, rate: 100/s, burst: 200}]}");
    sweep(&node);
    pass(SECONDS(1) / 2);
    assert_int_equal(remaining(&node, "org=a plan=pro"), 100);
    load(&node, "limits:\n- {name: a, key: org, rate: 10/s, burst: 200}");
    pass(SECONDS(1));
    assert_int_equal(remaining(&node, "org=a plan=pro"), 110);
}

static void the_variants_of_a_removed_quota_last_until_they_expire(void **state)
{
    (void)state;
    open_node(&node, PLANS(", time_zone: Europe/Berlin"));
    assert_true(take(&node, "org=a plan=pro", 400) && take(&node, "org=b plan=pro", 400));
    load(&node, PLANS(", time_zone: Europe/Berlin"));
    sweep(&node);
    load(&node, PLANS(", time_zone: Asia/Tokyo"));
    assert_int_equal(remaining(&node, "org=a plan=pro"), 600);
    load(&node, "limits: []");
    load(&node, PLANS(""));
    assert_int_equal(remaining(&node, "org=a plan=pro"), 600);
    load(&node, "limits: []");
    pass(SECONDS(32 * HR_S_PER_DAY));
    sweep(&node);
    assert_int_equal(hr_limiter_usage(node.limiter).counters, 0);
}

static void regions_share_a_quota_under_any_plan(void **state)
{
    (void)state;
    open_regions(regions, PLANS(LOOSE));
    assert_true(take(&regions[0], "org=a plan=free", 100));
    exchange(regions);
    assert_true(take(&regions[1], "org=a plan=pro", 400));
    exchange(regions);
    assert_int_equal(remaining(&regions[0], "org=a plan=pro"), 500);
}

static void a_bucket_refills_as_fast_in_the_other_region(void **state)
{
    (void)state;
    open_regions(regions, RATES(LOOSE));
    for (int i = 0; i < 10; i++) {
        assert_true(take(&regions[0], "org=a plan=pro", 100));
        exchange(regions);
        assert_int_equal(remaining(&regions[1], "org=a plan=pro"), 100);
        pass(SECONDS(1));
    }
}

static void the_fallback_goes_by_the_terms(void **state)
{
    (void)state;
    static struct hr_touches touches;
    struct hr_fallback_result result;
    open_node(&node, PLANS(", cost: {from: n}"));
    assert_true(take(&node, "org=a plan=pro n=400", 1));
    const struct hr_request request = request_of("org=a plan=pro n=100", 1);
    assert_int_equal(hr_limiter_touches(node.limiter, &request, &touches), HR_OK);
    for (int i = 0; i < 4; i++) { /* half of the 600 that are left */
        assert_int_equal(hr_limiter_take_fallback(node.limiter, &request, hr_touch_counter(&touches.at[0]),
                                                  (struct hr_fallback_view){true, 3, 3, 1}, now, &result),
                         HR_OK);
        assert_int_equal(result.row.allowed, i < 3);
        assert_int_equal(hr_row_capacity(&result.row), 1000);
    }
}

/* --- anchor_day --- */

#define BILLING(day) "limits:\n- {name: a, key: org, quota: 10/month, anchor_day: " day "}\n"

static void a_billing_month_ends_on_its_day(void **state)
{
    (void)state;
    open_node(&node, BILLING("{from: day}"));
    assert_true(take(&node, "org=a day=15", 10) && take(&node, "org=b day=31", 10));
    restart(&node, 0);
    assert_false(take(&node, "org=a day=15", 1));
    assert_int_equal(decision.retry_after_ms, 26 * DAY_MS);
    go_to(2026, 2, 1);
    sweep(&node);
    assert_true(take(&node, "org=b day=31", 10));
    assert_int_equal(decision.rows[0].reset_after_ms, 27 * DAY_MS); /* 28 February */
    go_to(2026, 2, 15);
    pass(-1);
    assert_false(take(&node, "org=a", 1));
    pass(1);
    assert_true(take(&node, "org=a day=15", 10));
    go_to(2026, 2, 28);
    assert_true(take(&node, "org=b day=31", 1));
    assert_int_equal(decision.rows[0].reset_after_ms, 31 * DAY_MS);
    const struct hr_request request = request_of("org=a day=32", 1);
    assert_int_equal(ask(&node, &request), HR_E_INVALID);
}

static void a_billing_month_begins_where_the_one_before_ends(void **state)
{
    (void)state;
    for (uint8_t anchor = 1; anchor <= 31; anchor++) {
        int64_t day = hr_civil_month_begin(2023, 12);
        struct hr_period month = hr_period_numbered(NULL, HR_ANCHORED_MONTH, hr_anchored_month(day, anchor));
        for (int i = 0; i < 30; i++) {
            int64_t end_s = month.end_s;
            month = hr_period_numbered(NULL, HR_ANCHORED_MONTH, hr_anchored_month(end_s / HR_S_PER_DAY, anchor));
            assert_int_equal(month.begin_s, end_s);
        }
    }
}

static void a_new_anchor_day_moves_the_end_and_keeps_the_count(void **state)
{
    (void)state;
    open_node(&node, BILLING("{from: day}"));
    assert_true(take(&node, "org=a day=15", 10));
    assert_false(take(&node, "org=a day=25", 1));
    assert_int_equal(decision.retry_after_ms, 5 * DAY_MS);
    go_to(2026, 1, 25);
    assert_true(take(&node, "org=a day=25", 10));
}

static void a_reload_that_adds_an_anchor_day_keeps_the_count_until_then(void **state)
{
    (void)state;
    open_node(&node, BILLING("1"));
    assert_true(take(&node, "org=a", 10) && take(&node, "org=b", 10));
    load(&node, BILLING("{from: day}"));
    go_to(2026, 2, 2);
    sweep(&node);
    assert_false(take(&node, "org=a day=15", 1));
    assert_int_equal(decision.retry_after_ms, 13 * DAY_MS);
    assert_true(take(&node, "org=b day=25", 1));
    load(&node, BILLING("10"));
    assert_false(take(&node, "org=a", 1));
    assert_int_equal(decision.retry_after_ms, 8 * DAY_MS);
}

static void regions_share_a_billing_month(void **state)
{
    (void)state;
    open_regions(regions, BILLING("{from: day}" LOOSE));
    assert_true(take(&regions[0], "org=a day=15", 4));
    exchange(regions);
    assert_true(take(&regions[1], "org=a day=10", 3));
    exchange(regions);
    go_to(2026, 2, 9);
    assert_true(take(&regions[0], "org=a", 2));
    exchange(regions);
    assert_int_equal(remaining(&regions[1], "org=a"), 1);
    assert_int_equal(decision.rows[0].reset_after_ms, DAY_MS);
}

/* --- the rest --- */

static void a_warning_begins_at_its_part(void **state)
{
    (void)state;
    open_node(&node, "limits:\n- {name: a, rate: 10/h, warn_at: 80%}");
    for (int i = 1; i <= 11; i++) {
        assert_int_equal(take(&node, "x=1", 1), i <= 10);
        assert_int_equal(decision.warning, i >= 8 && i <= 10);
    }
}

static void jitter_only_adds_and_repeats(void **state)
{
    (void)state;
    int64_t waits[2][100], least = INT64_MAX, most = 0;
    for (int run = 0; run < 2; run++) {
        open_node(&node, "limits:\n- {name: a, rate: 1/10s, jitter: 20%}");
        assert_true(take(&node, "x=1", 1));
        for (int i = 0; i < 100; i++) {
            assert_false(take(&node, "x=1", 1));
            waits[run][i] = decision.retry_after_ms;
            least = hr_min(least, waits[run][i]);
            most = hr_max(most, waits[run][i]);
        }
        close_node(&node);
    }
    assert_memory_equal(waits[0], waits[1], sizeof(waits[0]));
    assert_in_range(least, 10000, 10200);
    assert_in_range(most, 11800, 12000);
}

static void a_larger_canary_only_adds_keys(void **state)
{
    (void)state;
    bool was_enforced[1000] = {false};
    char key[32];
    open_node(&node, "limits:\n- {name: a, key: k, rate: 0/s, canary: 10%}");
    for (int percent = 10; percent <= 50; percent += 40) {
        int enforced = 0;
        for (int i = 0; i < 1000; i++) {
            (void)snprintf(key, sizeof(key), "k=%d", i);
            bool is_enforced = !take(&node, key, 1);
            assert_int_equal(hr_row_mode(&decision.rows[0]), is_enforced ? HR_ENFORCE : HR_SHADOW);
            assert_true(is_enforced || !was_enforced[i]);
            was_enforced[i] = is_enforced;
            enforced += is_enforced;
        }
        assert_in_range(enforced, percent * 10 - 40, percent * 10 + 40);
        load(&node, "limits:\n- {name: a, key: k, rate: 0/s, canary: 50%}");
    }
}

static void denied_cost_is_booked_where_asked(void **state)
{
    (void)state;
    open_node(&node, "limits:\n- {name: a, algorithm: fixed_window, rate: 5/h, count_denied: true}\n"
                     "- {name: b, key: user, rate: 1/h}");
    assert_true(take(&node, "user=ann", 1));
    assert_false(take(&node, "user=ann", 1));
    assert_true(is_decided_by("b") && decision.rows[0].remaining == 3);
    assert_int_equal(remaining(&node, "x=1"), 3);
    assert_false(take(&node, "x=1", 4));
    assert_false(take(&node, "x=1", 0)); /* in debt */
    assert_int_equal(decision.retry_after_ms, 3600000);
}

static void a_throttle_can_count_denied_cost(void **state)
{
    (void)state;
    const struct hr_limit limit = {
        .rule = {.algorithm = HR_TOKEN_BUCKET, .capacity = 1, .rate = 1, .period_ns = SECONDS(1)},
        .count_denied = true};
    const struct hr_request request = {.cost = 1};
    open_node(&node, "limits: []");
    for (int i = 0; i < 3; i++) {
        assert_int_equal(hr_limiter_throttle_key(node.limiter, &limit, (struct hr_throttle_key){.text = HR_SPAN("k")},
                                                 &request, now, &decision),
                         HR_OK);
        assert_int_equal(decision.retry_after_ms, i == 0 ? 0 : 1000 * (i + 1));
    }
}

static void a_rate_of_zero_denies_all(void **state)
{
    (void)state;
    open_node(&node, "limits:\n- {name: a, rate: 0/s, overrides: [{when: {plan: pro}, rate: 5/s}]}");
    for (uint64_t cost = 0; cost < 2; cost++) {
        assert_true(take(&node, "plan=pro", cost));
        assert_false(take(&node, "plan=free", cost));
        assert_true(decision.retry_after_ms == HR_NEVER_MS && decision.rows[0].remaining == 0);
        assert_int_equal(hr_row_capacity(&decision.rows[0]), 0);
    }
}

static void terms_survive_the_wire(void **state)
{
    (void)state;
    const struct hr_terms terms = {HR_COST_MAX,     250,        31,         true, true, true, true, true,
                                   HR_TERM_OPTIONS, UINT32_MAX, HR_COST_MAX};
    uint8_t bytes[HR_TERMS_BYTES_MAX];
    struct hr_le_writer out = hr_le_writer_of(bytes, sizeof(bytes));
    hr_terms_write(&out, &terms);
    struct hr_le_reader in = hr_le_reader_of((struct hr_span){(const char *)bytes, out.used});
    const struct hr_terms read = hr_terms_read(&in);
    assert_true(hr_le_is_at_end(&in) && read.cost == terms.cost && read.override == 250 && read.anchor_day == 31);
    assert_true(read.has_cost && read.is_retry && read.is_shadow && read.options == HR_TERM_OPTIONS);
    assert_true(read.has_max_wait && read.max_wait_ms == UINT32_MAX && read.has_amount && read.amount == HR_COST_MAX);
    bytes[sizeof(bytes) - 2 - sizeof(uint32_t) - sizeof(uint64_t)] = 32; /* the anchor day */
    in = hr_le_reader_of((struct hr_span){(const char *)bytes, out.used});
    (void)hr_terms_read(&in);
    assert_true(in.failed);
}

#define LOWERED(algorithm)                                                                                      \
    "limits: [{name: a, key: org, algorithm: " algorithm ", rate: 60/m, overrides: [{when: {plan: pro}, rate: " \
    "60k/m}]}]"

static void the_wait_after_a_lowered_rate_is_the_real_one(void **state)
{
    (void)state;
    static const char *const files[] = {LOWERED("token_bucket"), LOWERED("leaky_bucket")};
    for (size_t i = 0; i < sizeof(files) / sizeof(files[0]); i++) {
        open_node(&node, files[i]);
        assert_true(take(&node, "org=a plan=pro", 50059));
        assert_false(take(&node, "org=a", 1));
        assert_int_equal(decision.retry_after_ms, 50000);
        pass(SECONDS(49));
        assert_false(take(&node, "org=a", 1));
        assert_int_equal(decision.retry_after_ms, 1000);
        pass(SECONDS(1));
        assert_true(take(&node, "org=a", 1));
        close_node(&node);
    }
}

/* The ratio of the two rates is no whole number, so a wait that is scaled from one to the other is rounded twice. */
static void the_wait_after_a_lowered_rate_is_rounded_once(void **state)
{
    (void)state;
    open_node(&node, "limits: [{name: a, key: org, rate: 3/s, overrides: [{when: {plan: pro}, rate: 5/s}]}]");
    assert_true(take(&node, "org=a plan=pro", 5));
    for (int64_t left_ms = 600; left_ms > 0; left_ms--) { /* three tokens refill at 5/s */
        assert_false(take(&node, "org=a", 1));
        assert_int_equal(decision.retry_after_ms, left_ms);
        pass(HR_NS_PER_MS);
    }
    assert_true(take(&node, "org=a", 1));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(rules_decide_without_counters, close_one),
        cmocka_unit_test_teardown(a_critical_route_needs_an_enforced_limit, close_one),
        cmocka_unit_test(the_wait_after_a_lowered_rate_is_the_real_one),
        cmocka_unit_test_teardown(the_wait_after_a_lowered_rate_is_rounded_once, close_one),
        cmocka_unit_test_teardown(no_shortcut_passes_a_rule, close_one),
        cmocka_unit_test_teardown(spellings_of_an_address_are_one_key, close_one),
        cmocka_unit_test_teardown(each_limit_takes_its_own_cost_or_none_does, close_one),
        cmocka_unit_test_teardown(a_bad_cost_is_named_and_takes_nothing, close_one),
        cmocka_unit_test_teardown(a_shadow_limit_without_its_cost_is_skipped, close_one),
        cmocka_unit_test_teardown(the_first_matching_cost_holds, close_one),
        cmocka_unit_test_teardown(a_request_can_name_its_limits, close_one),
        cmocka_unit_test_teardown(a_change_of_plan_keeps_what_was_spent, close_one),
        cmocka_unit_test(every_algorithm_keeps_its_count_under_an_override),
        cmocka_unit_test_teardown(a_bucket_refills_at_its_overrides_rate_whatever_happens, close_one),
        cmocka_unit_test_teardown(the_variants_of_a_removed_quota_last_until_they_expire, close_one),
        cmocka_unit_test_teardown(regions_share_a_quota_under_any_plan, close_two),
        cmocka_unit_test_teardown(a_bucket_refills_as_fast_in_the_other_region, close_two),
        cmocka_unit_test_teardown(the_fallback_goes_by_the_terms, close_one),
        cmocka_unit_test_teardown(a_billing_month_ends_on_its_day, close_one),
        cmocka_unit_test(a_billing_month_begins_where_the_one_before_ends),
        cmocka_unit_test_teardown(a_new_anchor_day_moves_the_end_and_keeps_the_count, close_one),
        cmocka_unit_test_teardown(a_reload_that_adds_an_anchor_day_keeps_the_count_until_then, close_one),
        cmocka_unit_test_teardown(regions_share_a_billing_month, close_two),
        cmocka_unit_test_teardown(a_warning_begins_at_its_part, close_one),
        cmocka_unit_test(jitter_only_adds_and_repeats),
        cmocka_unit_test_teardown(a_larger_canary_only_adds_keys, close_one),
        cmocka_unit_test_teardown(denied_cost_is_booked_where_asked, close_one),
        cmocka_unit_test_teardown(a_throttle_can_count_denied_cost, close_one),
        cmocka_unit_test_teardown(a_rate_of_zero_denies_all, close_one),
        cmocka_unit_test(terms_survive_the_wire),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
