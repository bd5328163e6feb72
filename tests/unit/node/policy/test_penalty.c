/* Strikes and the steps of a penalty, from a limits file to decisions. */
#include "limiter/adjust/adjust.h"
#include "limiter/fallback/fallback.h"
#include "limiter/persist/merge.h"
#include "tests/lib/arrivals.h"
#include "tests/lib/chosen_defect.h"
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

#define LOGIN(more)                                                                                             \
    "limits:\n- {name: login, key: user, algorithm: fixed_window, rate: 10/d" more ", penalty: {within: 10m, "  \
    "on_status: [401], steps: [{after: 2, do: reduce, to: 50%, for: 2h}, {after: 4, do: challenge, for: 10m}, " \
    "{after: 6, do: block, for: 1h}]}}\n"

static void report(struct policy_node *at, const char *attributes, int times)
{
    for (int i = 0; i < times; i++) {
        const struct hr_request request = request_of(attributes, 1);
        assert_int_equal(
            hr_limiter_adjust(at->limiter, &request, (struct hr_adjustment){HR_ADJUST_REPORT, 401, NULL}, now), HR_OK);
    }
}

static void reset(struct policy_node *at, const char *attributes)
{
    struct hr_request request = request_of(attributes, 1);
    request.limits = &HR_SPAN("login");
    request.limit_count = 1;
    assert_int_equal(hr_limiter_adjust(at->limiter, &request, (struct hr_adjustment){.kind = HR_ADJUST_RESET}, now),
                     HR_OK);
}

static enum hr_reason reason(struct policy_node *at)
{
    (void)peek(at, "user=ann");
    return decision.reason;
}

static uint64_t capacity(struct policy_node *at)
{
    (void)peek(at, "user=ann");
    return hr_row_capacity(&decision.rows[0]);
}

static void denials_escalate_from_the_next_request_on(void **state)
{
    (void)state;
    open_node(&node, LOGIN(""));
    assert_true(take(&node, "user=ann", 10));
    for (int strikes = 0; strikes < 8; strikes++) {
        assert_false(take(&node, "user=ann", 1));
        assert_int_equal(hr_row_capacity(&decision.rows[0]), strikes < 2 ? 10 : 5);
        assert_int_equal(decision.reason, strikes < 4   ? HR_REASON_NONE
                                          : strikes < 6 ? HR_REASON_CHALLENGE
                                                        : HR_REASON_BLOCK);
    }
    assert_true(is_decided_by("login") && decision.retry_after_ms == 3600000);
    assert_true(take(&node, "user=bob", 10));
}

static void a_block_ends_when_it_said(void **state)
{
    (void)state;
    open_node(&node, LOGIN(", jitter: 50%"));
    report(&node, "user=ann", 6);
    for (int64_t minute = 0; minute < 60; minute++) {
        report(&node, "user=ann", minute < 30);
        assert_false(take(&node, "user=ann", 0));
        assert_int_equal(decision.retry_after_ms, (60 - minute) * 60000);
        assert_int_equal(decision.rows[0].remaining, 0);
        pass(MINUTES(1));
    }
    assert_true(take(&node, "user=ann", 1));
    assert_int_equal(decision.rows[0].remaining, 4); /* the longer step still holds */
    pass(MINUTES(60));
    assert_int_equal(capacity(&node), 10);
    sweep(&node);
    assert_int_equal(hr_limiter_usage(node.limiter).counters, 1);
    assert_int_equal(hr_limiter_usage(node.limiter).log_blocks, 0);
}

static void strikes_count_in_a_sliding_window(void **state)
{
    (void)state;
    open_node(&node, LOGIN(""));
    report(&node, "user=ann", 1);
    pass(MINUTES(9));
    report(&node, "user=ann", 2);
    pass(MINUTES(1));
    report(&node, "user=ann", 1);
    assert_int_equal(reason(&node), HR_REASON_NONE);
    report(&node, "user=ann", 1);
    assert_int_equal(reason(&node), HR_REASON_CHALLENGE);
}

static void peeks_and_other_denials_and_statuses_are_no_strikes(void **state)
{
    (void)state;
    open_node(&node, LOGIN("") "- {name: other, when: {x: y}, rate: 0/s}");
    for (int i = 0; i < 10; i++) {
        assert_false(take(&node, "user=ann x=y", 1));
        const struct hr_request request = request_of("user=ann", 1);
        assert_int_equal(
            hr_limiter_adjust(node.limiter, &request, (struct hr_adjustment){HR_ADJUST_REPORT, 500, NULL}, now),
            HR_E_NOT_FOUND);
    }
    assert_true(take(&node, "user=ann", 10));
    for (int i = 0; i < 10; i++) {
        assert_int_equal(capacity(&node), 10);
    }
}

static void the_wait_ends_with_a_reduction(void **state)
{
    (void)state;
    open_node(&node, LOGIN(""));
    report(&node, "user=ann", 2);
    assert_true(take(&node, "user=ann", 5));
    assert_false(take(&node, "user=ann", 1));
    assert_int_equal(decision.retry_after_ms, 2 * 3600000);
    pass(MINUTES(120));
    assert_true(take(&node, "user=ann", 5));
}

static void a_shadow_limit_shows_its_penalty_and_admits(void **state)
{
    (void)state;
    open_node(&node, LOGIN(", mode: shadow"));
    for (int i = 0; i < 17; i++) {
        assert_true(take(&node, "user=ann", 1));
    }
    assert_true(decision.reason == HR_REASON_NONE && decision.rows[0].reason == HR_REASON_BLOCK);
}

static void a_block_is_named_before_a_plain_denial(void **state)
{
    (void)state;
    open_node(&node, "limits:\n- {name: first, rate: 1/s}\n- {name: login, key: user, rate: 9/s, penalty: "
                     "{within: 1m, on_status: [401], steps: [{after: 1, do: block, for: 1m}]}}");
    assert_true(take(&node, "user=ann", 1));
    report(&node, "user=ann", 1);
    assert_true(reason(&node) == HR_REASON_BLOCK && is_decided_by("login"));
}

static void a_block_survives_restart_hand_over_and_reload(void **state)
{
    (void)state;
    open_node(&node, LOGIN(", durability: memory"));
    report(&node, "user=ann", 6);
    assert_true(hr_limiter_wants_flush(node.limiter));
    restart(&node, MINUTES(20));
    hand_over(&node);
    load(&node, "limits:\n- {name: login, key: user, rate: 1/s, penalty: {within: 1m, steps: "
                "[{after: 3, do: challenge, for: 1m}]}}");
    sweep(&node);
    assert_int_equal(reason(&node), HR_REASON_BLOCK);
    assert_int_equal(decision.retry_after_ms, 40 * 60000);
    load(&node, "limits:\n- {name: login, key: user, rate: 1/s}");
    assert_true(take(&node, "user=ann", 1));
    load(&node, LOGIN(""));
    report(&node, "user=ann", 1);
    assert_true(take(&node, "user=ann", 10));
}

/* The reduced limit is a variant, and so is kept under numbers of its own. */
static void a_block_and_a_reduced_count_outlive_their_limit(void **state)
{
    (void)state;
    open_node(&node, LOGIN(""));
    report(&node, "user=ann", 2);
    assert_true(take(&node, "user=ann", 3));
    report(&node, "user=ann", 4);
    load(&node, "limits: []");
    sweep(&node);
    restart(&node, MINUTES(20));
    hand_over(&node);
    load(&node, LOGIN(""));
    assert_int_equal(reason(&node), HR_REASON_BLOCK);
    assert_int_equal(decision.retry_after_ms, 40 * 60000);
    pass(MINUTES(41));
    assert_int_equal(remaining(&node, "user=ann"), 2);
}

static void a_former_owners_block_is_merged(void **state)
{
    (void)state;
    struct hr_counter_snapshot snapshot;
    open_regions(regions, LOGIN(""));
    report(&regions[0], "user=ann", 6);
    report(&regions[1], "user=ann", 1);
    assert_true(hr_limiter_next_changed(regions[0].limiter, now, &snapshot));
    assert_int_equal(receive_returned(regions[1].limiter, &snapshot, 0, true, now), HR_OK);
    assert_int_equal(reason(&regions[1]), HR_REASON_BLOCK);
    snapshot.words[1] = UINT64_MAX;
    assert_int_equal(receive_returned(regions[1].limiter, &snapshot, 0, true, now), HR_E_CORRUPT);
}

static void a_reset_clears_strikes_and_steps(void **state)
{
    (void)state;
    open_node(&node, LOGIN(""));
    report(&node, "user=ann", 5);
    report(&node, "user=bob", 5);
    reset(&node, "user=ann");
    report(&node, "user=ann", 1);
    assert_true(take(&node, "user=ann", 10));
    assert_false(take(&node, "user=bob", 1));
}

static void the_fallback_upholds_a_block(void **state)
{
    (void)state;
    static struct hr_touches touches;
    struct hr_fallback_result result;
    open_node(&node, LOGIN(""));
    report(&node, "user=ann", 6);
    const struct hr_request request = request_of("user=ann", 1);
    assert_int_equal(hr_limiter_touches(node.limiter, &request, &touches), HR_OK);
    assert_int_equal(hr_limiter_take_fallback(node.limiter, &request, hr_touch_counter(&touches.at[0]),
                                              (struct hr_fallback_view){true, 3, 3, 1}, now, &result),
                     HR_OK);
    assert_true(!result.row.allowed && result.row.reason == HR_REASON_BLOCK);
}

static void regions_add_up_strikes_and_share_a_reset(void **state)
{
    (void)state;
    open_regions(regions, LOGIN(", scope: global, cap: loose"));
    for (int i = 0; i < 6; i++) {
        assert_int_not_equal(reason(&regions[i % 2]), HR_REASON_BLOCK);
        report(&regions[i % 2], "user=ann", 1);
        exchange(regions);
    }
    pass(MINUTES(30)); /* the strikes are over, the block is not */
    for (int i = 0; i < 2; i++) {
        sweep(&regions[i]);
        assert_true(reason(&regions[i]) == HR_REASON_BLOCK && decision.retry_after_ms == 30 * 60000);
    }
    reset(&regions[1], "user=ann");
    exchange(regions);
    assert_true(take(&regions[0], "user=ann", 10));
}

/* Reports failures in a region that is cut off. */
static void report_in_partition(uint32_t region, int times)
{
    struct hr_usage_export export;
    report(&regions[region], "user=ann", times);
    assert_true(hr_usage_export(regions[region].limiter, now, &export));
    hr_usage_note_outcome(hr_usage_pool_of(regions[region].limiter),
                          (struct hr_usage_receipt){.index = export.index, .region = (uint8_t)(1 - region)},
                          HR_USAGE_UNREACHABLE);
    assert_false(hr_usage_export(regions[region].limiter, now, &export));
}

static void strikes_of_a_partition_add_up_when_it_heals(void **state)
{
    (void)state;
    open_regions(regions, LOGIN(", scope: global, cap: loose"));
    report_in_partition(0, 3);
    report_in_partition(1, 3);
    pass(MINUTES(1));
    exchange_after(regions, MINUTES(1));
    assert_true(reason(&regions[0]) == HR_REASON_BLOCK && reason(&regions[1]) == HR_REASON_BLOCK);
}

static void a_block_from_a_partition_ends_at_the_same_time_everywhere(void **state)
{
    for (int minutes = 5; minutes <= 25; minutes += 20) { /* within the strikes' time, and after it */
        open_regions(regions, LOGIN(", scope: global, cap: loose"));
        report_in_partition(0, 6);
        pass(MINUTES(minutes));
        exchange_after(regions, MINUTES(minutes));
        assert_int_equal(reason(&regions[1]), HR_REASON_BLOCK);
        assert_int_equal(decision.retry_after_ms, (60 - minutes) * 60000);
        (void)close_two(state);
    }
}

static void a_reset_clears_strikes_that_its_region_has_not_heard_of(void **state)
{
    (void)state;
    open_regions(regions, LOGIN(", scope: global, cap: loose"));
    report(&regions[0], "user=ann", 6);
    reset(&regions[1], "user=ann");
    exchange(regions);
    report(&regions[0], "user=ann", 1);
    exchange(regions);
    assert_true(capacity(&regions[0]) == 10 && capacity(&regions[1]) == 10 && decision.allowed);
    report(&regions[1], "user=ann", 5);
    exchange(regions);
    assert_int_equal(reason(&regions[0]), HR_REASON_BLOCK);
}

static void one_key_holds_few_strikes_and_a_flood_evicts_no_block(void **state)
{
    (void)state;
    char key[32];
    open_node(&node, LOGIN(""));
    for (int i = 0; i < 1000; i++) {
        report(&node, "user=ann", 1);
        pass(1000);
    }
    assert_in_range(hr_limiter_usage(node.limiter).log_blocks, 1, 2);
    for (int i = 0; i < 5000; i++) {
        (void)snprintf(key, sizeof(key), "user=%d", i);
        assert_false(take(&node, key, 11));
    }
    assert_int_equal(reason(&node), HR_REASON_BLOCK);
    report(&node, "user=bob", 6);
    assert_false(take(&node, "user=bob", 1));
}

static void a_flood_of_strikes_leaves_room_for_other_limits(void **state)
{
    (void)state;
    char key[32];
    open_node(&node,
              LOGIN(", on_full: refuse") "- {name: log, key: ip, algorithm: sliding_log, rate: 5/h, on_full: refuse}");
    for (int i = 0; i < 1000; i++) {
        (void)snprintf(key, sizeof(key), "user=%d", i);
        assert_false(take(&node, key, 11));
    }
    for (int i = 0; i < 5; i++) {
        (void)snprintf(key, sizeof(key), "ip=%d", i);
        assert_true(take(&node, key, 1));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(denials_escalate_from_the_next_request_on, close_one),
        cmocka_unit_test_teardown(a_block_ends_when_it_said, close_one),
        cmocka_unit_test_teardown(strikes_count_in_a_sliding_window, close_one),
        cmocka_unit_test_teardown(peeks_and_other_denials_and_statuses_are_no_strikes, close_one),
        cmocka_unit_test_teardown(the_wait_ends_with_a_reduction, close_one),
        cmocka_unit_test_teardown(a_shadow_limit_shows_its_penalty_and_admits, close_one),
        cmocka_unit_test_teardown(a_block_is_named_before_a_plain_denial, close_one),
        cmocka_unit_test_teardown(a_block_survives_restart_hand_over_and_reload, close_one),
        cmocka_unit_test_teardown(a_block_and_a_reduced_count_outlive_their_limit, close_one),
        cmocka_unit_test_teardown(a_former_owners_block_is_merged, close_two),
        cmocka_unit_test_teardown(a_reset_clears_strikes_and_steps, close_one),
        cmocka_unit_test_teardown(the_fallback_upholds_a_block, close_one),
        cmocka_unit_test_teardown(regions_add_up_strikes_and_share_a_reset, close_two),
        cmocka_unit_test_teardown(strikes_of_a_partition_add_up_when_it_heals, close_two),
        cmocka_unit_test(a_block_from_a_partition_ends_at_the_same_time_everywhere),
        cmocka_unit_test_teardown(a_reset_clears_strikes_that_its_region_has_not_heard_of, close_two),
        cmocka_unit_test_teardown(one_key_holds_few_strikes_and_a_flood_evicts_no_block, close_one),
        cmocka_unit_test_teardown(a_flood_of_strikes_leaves_room_for_other_limits, close_one),
    };
    choose_defect();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
