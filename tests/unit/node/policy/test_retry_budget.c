/* Retry budgets, from the limits file to the decision. */
#include "limiter/adjust/adjust.h"
#include "limiter/decide/part.h"
#include "tests/lib/policy_fixture.h"

#define BUDGET(more)                                                                                               \
    "limits:\n- {name: retries, key: [service], algorithm: retry_budget, retry_when: {retry: \"1\"}, ratio: 10%, " \
    "window: 10s, " more "}\n"
#define USUAL BUDGET("min_retries: 3")
#define FIRST "service=a"
#define RETRY "service=a retry=1"

static struct policy_node node;

static int admitted(struct policy_node *at, const char *attributes, int times)
{
    int count = 0;
    for (int i = 0; i < times; i++) {
        count += take(at, attributes, 1);
    }
    return count;
}

static void a_hundred_first_tries_allow_thirteen_retries(void **state)
{
    (void)state;
    open_node(&node, USUAL);
    assert_int_equal(admitted(&node, FIRST, 100), 100);
    assert_int_equal(decision.rows[0].remaining, 13);
    assert_int_equal(admitted(&node, RETRY, 20), 13);
    assert_int_equal(hr_row_capacity(&decision.rows[0]), 13);
    assert_int_equal(decision.retry_after_ms, 10000);
    assert_int_equal(admitted(&node, "service=b retry=1", 20), 3);
    assert_int_equal(admitted(&node, FIRST, 9), 9);
    assert_false(take(&node, RETRY, 1));
    assert_true(take(&node, FIRST, 1) && take(&node, RETRY, 1));
    close_node(&node);
}

static void first_tries_count_for_one_window_whenever_it_begins(void **state)
{
    (void)state;
    open_node(&node, USUAL);
    pass(SECONDS(9));
    assert_int_equal(admitted(&node, FIRST, 100), 100);
    pass(SECONDS(10) - 1);
    assert_int_equal(remaining(&node, RETRY), 13);
    pass(1);
    assert_int_equal(admitted(&node, RETRY, 20), 3);
    pass(decision.retry_after_ms * HR_NS_PER_MS);
    assert_int_equal(admitted(&node, RETRY, 20), 3);
    close_node(&node);
}

static void without_a_minimum_a_retry_waits_for_first_tries(void **state)
{
    (void)state;
    open_node(&node, BUDGET("min_retries: 0"));
    assert_false(take(&node, RETRY, 1));
    assert_in_range(decision.retry_after_ms, 1, 10000);
    assert_int_equal(admitted(&node, FIRST, 10), 10);
    assert_int_equal(admitted(&node, RETRY, 5), 1);
    close_node(&node);
}

static void a_denied_first_try_earns_nothing(void **state)
{
    (void)state;
    open_node(&node, USUAL "- {name: calls, key: [user], rate: 20/h}\n");
    assert_int_equal(admitted(&node, FIRST " user=ann", 100), 20);
    assert_int_equal(admitted(&node, RETRY, 20), 5);
    close_node(&node);
}

static void both_counts_survive_restart_hand_over_and_reload(void **state)
{
    (void)state;
    open_node(&node, USUAL);
    assert_int_equal(admitted(&node, FIRST, 100) + admitted(&node, RETRY, 4), 104);
    restart(&node, SECONDS(3));
    assert_int_equal(admitted(&node, RETRY, 4), 4);
    hand_over(&node);
    load(&node, BUDGET("min_retries: 5"));
    assert_int_equal(admitted(&node, RETRY, 20), 7);
    pass(SECONDS(10));
    assert_int_equal(remaining(&node, RETRY), 5);
    close_node(&node);
}

static void a_loose_budget_counts_all_regions(void **state)
{
    (void)state;
    struct policy_node nodes[2];
    open_regions(nodes, BUDGET("min_retries: 3, scope: global, cap: loose"));
    assert_int_equal(admitted(&nodes[0], FIRST, 60) + admitted(&nodes[1], FIRST, 40), 100);
    assert_int_equal(admitted(&nodes[0], RETRY, 4), 4);
    exchange(nodes);
    assert_int_equal(admitted(&nodes[1], RETRY, 20), 9);
    exchange(nodes);
    assert_false(take(&nodes[0], RETRY, 1));
    close_node(&nodes[0]);
    close_node(&nodes[1]);
}

static void an_aborted_hold_gives_back_either_count(void **state)
{
    (void)state;
    static const char *const kinds[] = {FIRST, RETRY};
    open_node(&node, USUAL);
    assert_int_equal(admitted(&node, FIRST, 99), 99);
    for (int i = 0; i < 2; i++) {
        const struct hr_request request = request_of(kinds[i], 1);
        struct hr_touches touches;
        struct hr_taken taken;
        uint32_t taken_count = 0;
        assert_int_equal(hr_limiter_touches(node.limiter, &request, &touches), HR_OK);
        const struct hr_counter counter = hr_touch_counter(&touches.at[0]);
        assert_int_equal(hr_limiter_take_part(node.limiter, &request, (struct hr_counters){&counter, 1}, now, &decision,
                                              &taken, &taken_count),
                         HR_OK);
        assert_int_equal(remaining(&node, RETRY), i == 0 ? 13 : 11);
        pass(SECONDS(3));
        (void)hr_limiter_give_back(node.limiter, &taken, now);
        assert_int_equal(remaining(&node, RETRY), 12);
    }
    close_node(&node);
}

static void reset_clears_both_counts_and_the_penalty(void **state)
{
    (void)state;
    const struct hr_span name = HR_SPAN("retries");
    open_node(&node, BUDGET("min_retries: 3, penalty: {within: 1m, steps: [{after: 2, do: block, for: 1h}]}"));
    assert_int_equal(admitted(&node, FIRST, 100) + admitted(&node, RETRY, 15), 113);
    assert_false(take(&node, FIRST, 1));
    struct hr_request request = request_of(FIRST, 1);
    request.limits = &name;
    request.limit_count = 1;
    assert_int_equal(hr_limiter_adjust(node.limiter, &request, (struct hr_adjustment){.kind = HR_ADJUST_RESET}, now),
                     HR_OK);
    assert_int_equal(admitted(&node, RETRY, 4), 3);
    close_node(&node);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_hundred_first_tries_allow_thirteen_retries),
        cmocka_unit_test(first_tries_count_for_one_window_whenever_it_begins),
        cmocka_unit_test(without_a_minimum_a_retry_waits_for_first_tries),
        cmocka_unit_test(a_denied_first_try_earns_nothing),
        cmocka_unit_test(both_counts_survive_restart_hand_over_and_reload),
        cmocka_unit_test(a_loose_budget_counts_all_regions),
        cmocka_unit_test(an_aborted_hold_gives_back_either_count),
        cmocka_unit_test(reset_clears_both_counts_and_the_penalty),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
