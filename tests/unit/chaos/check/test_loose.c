/* The checker of loose caps accepts answers up to each bound, and none beyond it. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "chaos/check/loose.h"

/* Three regions: each may keep 240 / (8 x 3) = 10 unreported. */
static const char text[] =
    "limits: [{name: q, algorithm: quota, quota: 240/day, scope: global, cap: loose, durability: periodic}]";

static struct hr_limits_file *limits;
static struct hr_key_space *space;
static struct hr_checker *checker;
static struct hr_loose_checker *loose;
static hr_ns now;

static void pass(int seconds, enum hr_loose_links links, uint32_t failovers)
{
    now += seconds * HR_NS_PER_S;
    const struct hr_loose_condition condition = {.links = links, .failovers = failovers, .weights = {1, 1, 1}};
    hr_loose_checker_update(loose, &condition, now);
}

static int set_up(void **state)
{
    struct hr_problem problem;
    limits = hr_limits_file_parse(hr_span_of(*state != NULL ? *state : text), "text", &problem);
    assert_non_null(limits);
    space = hr_key_space_of_customers(limits, 1, 1, &problem);
    assert_non_null(space);
    checker = hr_checker_new(&(struct hr_checker_config){.universe = space, .domains = 1});
    loose = hr_loose_checker_new(space, checker, 3);
    pass(1, HR_LOOSE_CONNECTED, 0);
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    hr_loose_checker_free(loose);
    hr_checker_free(checker);
    hr_key_space_free(space);
    hr_limits_file_free(limits);
    return 0;
}

static uint64_t violations(void)
{
    const struct hr_verdict *verdicts = hr_checker_verdicts(checker);
    return verdicts[HR_CHECK_LOOSE_BOUND].violated + verdicts[HR_CHECK_LOOSE_SERVES].violated;
}

static bool accepts(enum hr_loose_event event, uint32_t region, bool allowed, uint64_t remaining)
{
    const struct hr_bounds_query query = {.region = region, .shape = space->shapes, .sent = now, .at = now};
    struct hr_response_decision decision = {.allowed = allowed, .decided_by = HR_SPAN("q"), .row_count = 1};
    uint64_t before = violations();
    decision.rows[0] = (struct hr_response_row){.name = HR_SPAN("q"), .remaining = remaining};
    if (event == HR_LOOSE_DECIDED) {
        assert_int_equal(hr_loose_checker_note(loose, HR_LOOSE_SENT, &query, NULL), HR_OK);
    }
    assert_int_equal(hr_loose_checker_note(loose, event, &query, &decision), HR_OK);
    return violations() == before;
}

static void admit(uint32_t region, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        assert_true(accepts(HR_LOOSE_DECIDED, region, true, 0));
    }
}

/* What a region that admitted nothing may report as remaining. */
static void assert_remaining(uint64_t least, uint64_t most)
{
    for (uint64_t remaining = 0; remaining <= 240; remaining++) {
        assert_int_equal(accepts(HR_LOOSE_PEEKED, 2, true, remaining), remaining >= least && remaining <= most);
    }
}

static void usage_must_be_known_roughly_at_once_and_exactly_after_5_s(void **state)
{
    (void)state;
    admit(0, 50);
    assert_remaining(190, 240);
    pass(1, HR_LOOSE_CONNECTED, 0);
    assert_remaining(190, 200);
    pass(5, HR_LOOSE_CONNECTED, 0);
    assert_remaining(190, 190);
    admit(1, 189);
    assert_false(accepts(HR_LOOSE_DECIDED, 1, false, 0));
    admit(1, 1);
    assert_true(accepts(HR_LOOSE_DECIDED, 1, false, 0));
    assert_false(accepts(HR_LOOSE_DECIDED, 1, true, 0));
}

static void presumed_usage_ends_with_the_outage(void **state)
{
    (void)state;
    pass(1, HR_LOOSE_UNRELIABLE, 0);
    admit(0, 50);
    pass(9, HR_LOOSE_UNRELIABLE, 0);
    assert_remaining(90, 240);
    pass(9, HR_LOOSE_CONNECTED, 0);
    assert_remaining(190, 190);
}

static void a_cut_allows_what_came_before_it_was_noticed_and_a_request_per_region(void **state)
{
    (void)state;
    pass(1, HR_LOOSE_UNRELIABLE, 0);
    admit(0, 5);
    for (uint32_t i = 0; i < 240 + 3; i++) {
        pass(6, HR_LOOSE_CUT, 0);
        admit(i % 3, 1);
    }
    pass(6, HR_LOOSE_CUT, 0);
    assert_false(accepts(HR_LOOSE_DECIDED, 0, true, 0));
}

static void pass_with(hr_ns span, struct hr_loose_condition condition)
{
    now += span;
    condition.weights[0] = condition.weights[1] = condition.weights[2] = 1;
    hr_loose_checker_update(loose, &condition, now);
}

static void a_relay_may_miss_usage_until_it_works_but_nothing_may_be_presumed(void **state)
{
    (void)state;
    pass_with(0, (struct hr_loose_condition){HR_LOOSE_CONNECTED, .is_in_contact = true});
    pass_with(0, (struct hr_loose_condition){HR_LOOSE_UNRELIABLE, .is_in_contact = true});
    admit(0, 50);
    pass_with(2 * HR_NS_PER_S, (struct hr_loose_condition){HR_LOOSE_UNRELIABLE, .is_in_contact = true});
    assert_remaining(190, 240);
    pass_with(HR_NS_PER_S, (struct hr_loose_condition){HR_LOOSE_CONNECTED, .is_relayed = true});
    assert_remaining(190, 200);
}

static void a_relay_takes_twice_the_delay(void **state)
{
    const struct hr_loose_condition relayed = {HR_LOOSE_CONNECTED, .is_relayed = true};
    (void)state;
    pass_with(0, relayed);
    admit(0, 50);
    pass_with(550 * HR_NS_PER_MS, relayed);
    assert_remaining(190, 240);
    pass_with(1, relayed);
    assert_remaining(190, 200);
}

/* Region 2 counts the 20 units of its side as 30, and the 10 of region 0 at most once. */
static void a_side_counts_its_usage_by_its_share(void **state)
{
    (void)state;
    pass(1, HR_LOOSE_UNRELIABLE, 0);
    pass_with(HR_NS_PER_S, (struct hr_loose_condition){HR_LOOSE_CUT, .has_sides = true, .sides = {1, 6, 6}});
    admit(0, 10);
    admit(1, 20);
    assert_remaining(200, 240);
    pass(1, HR_LOOSE_UNRELIABLE, 0);
    assert_remaining(150, 240);
}

static void a_crash_may_lose_recent_usage_only(void **state)
{
    (void)state;
    admit(0, 50);
    pass(9, HR_LOOSE_CONNECTED, 0);
    admit(0, 7);
    pass(0, HR_LOOSE_UNRELIABLE, 1);
    pass(20, HR_LOOSE_CONNECTED, 0);
    assert_remaining(183, 190);
}

static void adjust(uint32_t region, enum hr_adjust_kind kind)
{
    const struct hr_bounds_query query = {
        .region = region, .shape = space->shapes, .sent = now, .at = now, .adjusts = kind};
    const struct hr_response_decision decision = {.allowed = true};
    assert_int_equal(hr_loose_checker_note(loose, HR_LOOSE_SENT, &query, NULL), HR_OK);
    assert_int_equal(hr_loose_checker_note(loose, HR_LOOSE_DECIDED, &query, &decision), HR_OK);
    pass(6, HR_LOOSE_CONNECTED, 0);
}

static void charges_refunds_and_resets_must_show_in_every_region(void **state)
{
    (void)state;
    admit(0, 50);
    adjust(0, HR_ADJUST_CHARGE);
    assert_remaining(189, 189);
    adjust(1, HR_ADJUST_REFUND);
    assert_remaining(190, 190);
    adjust(1, HR_ADJUST_RESET);
    assert_remaining(240, 240);
}

static void a_cost_of_0_may_be_denied_only_in_debt(void **state)
{
    (void)state;
    admit(0, 240);
    space->shapes[0].touches[0].cost = 0;
    assert_false(accepts(HR_LOOSE_DECIDED, 0, false, 0));
    space->shapes[0].touches[0].cost = 1;
    adjust(0, HR_ADJUST_CHARGE);
    space->shapes[0].touches[0].cost = 0;
    assert_true(accepts(HR_LOOSE_DECIDED, 0, false, 0));
}

static char window_text[] = "limits: [{name: q, algorithm: fixed_window, rate: 240/m, scope: global, cap: loose}]";

static void a_window_that_may_have_been_handed_over_counts_for_one_more(void **state)
{
    (void)state;
    admit(0, 1);
    pass(50, HR_LOOSE_UNRELIABLE, 0);
    pass(30, HR_LOOSE_CONNECTED, 0);
    pass(30, HR_LOOSE_CONNECTED, 0);
    assert_true(accepts(HR_LOOSE_PEEKED, 2, true, 239));
    pass(50, HR_LOOSE_CONNECTED, 0);
    assert_false(accepts(HR_LOOSE_PEEKED, 2, true, 239));
}

static void pass_congested(hr_ns span)
{
    now += span;
    const struct hr_loose_condition condition = {.urgent_ns = HR_NS_PER_S, .weights = {1, 1, 1}};
    hr_loose_checker_update(loose, &condition, now);
}

static void a_spent_quota_is_denied_within_the_promised_time(void **state)
{
    (void)state;
    pass_congested(0);
    admit(0, 239);
    pass_congested(10 * HR_NS_PER_S);
    admit(0, 1);
    pass_congested(HR_NS_PER_S);
    admit(1, 1);
    pass_congested(1);
    assert_false(accepts(HR_LOOSE_DECIDED, 1, true, 0));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_prestate_setup_teardown(a_window_that_may_have_been_handed_over_counts_for_one_more, set_up,
                                                 tear_down, window_text),
        cmocka_unit_test_setup_teardown(charges_refunds_and_resets_must_show_in_every_region, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_cost_of_0_may_be_denied_only_in_debt, set_up, tear_down),
        cmocka_unit_test_setup_teardown(usage_must_be_known_roughly_at_once_and_exactly_after_5_s, set_up, tear_down),
        cmocka_unit_test_setup_teardown(presumed_usage_ends_with_the_outage, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_cut_allows_what_came_before_it_was_noticed_and_a_request_per_region, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(a_spent_quota_is_denied_within_the_promised_time, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_relay_may_miss_usage_until_it_works_but_nothing_may_be_presumed, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(a_relay_takes_twice_the_delay, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_side_counts_its_usage_by_its_share, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_crash_may_lose_recent_usage_only, set_up, tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
