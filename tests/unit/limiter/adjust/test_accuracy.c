/* The classes of `used` and `previous` when a fault is near the end of a period. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "limiter/adjust/adjust.h"
#include "limiter/memory/history.h"
#include "tests/lib/marks_table.h"
#include "tests/lib/reading.h"

#define ANN "user=ann"
#define BOB "user=bob"
#define MIDNIGHT_S (FIXTURE_START_S + 6400)

static struct fixture node;
static struct hr_marks marks;
static struct hr_estimates *estimates;

static void tick(void)
{
    estimates->wall = node.now.wall;
    hr_estimates_commit(estimates);
    hr_history_commit(node.limiter, false, node.now);
}

/* Times are seconds after midnight, here and below. */
static void pass_until(int64_t at_s)
{
    fixture_pass(&node, SECONDS(MIDNIGHT_S + at_s) - node.now.wall.ns);
    tick();
}

/* Ann and Bob spend 50 each on the day before. */
static int set_up(void **state)
{
    const struct fixture_limit limit = {
        .name = "l", .key = "user", .rule = quota(100, HR_DAY, NULL), .keep_previous = true};
    *state = open_marks(&marks);
    fixture_open_ample(&node);
    estimates = hr_limiter_estimates(node.limiter);
    estimates->marks = &marks;
    estimates->region = UINT64_C(0xe0000);
    fixture_load(&node, &limit, 1);
    tick();
    return fixture_take(&node, ANN, 50) && fixture_take(&node, BOB, 50) ? 0 : -1;
}

static int tear_down(void **state)
{
    fixture_close(&node);
    free(*state);
    return 0;
}

static struct hr_counter counter_of_ann(void)
{
    static struct hr_touches touches;
    struct fixture_request asked;
    fixture_request(ANN, 1, &asked);
    assert_int_equal(hr_limiter_touches(node.limiter, &asked.request, &touches), HR_OK);
    return hr_touch_counter(&touches.at[0]);
}

/* A cause that is for single counters marks Ann's. */
static void add_incident(enum hr_cause cause, int64_t start_s, int64_t end_s)
{
    pass_until(end_s);
    estimates->since_s = MIDNIGHT_S + start_s;
    if (cause == HR_CAUSE_LOST_REQUEST || cause == HR_CAUSE_LATE_CHANGE) {
        hr_estimates_mark_counter(estimates, counter_of_ann().id, cause);
    } else {
        hr_estimates_mark_partition(estimates, HR_ALL_PARTITIONS, cause);
    }
    tick();
}

#define assert_classes(attributes, of_used, of_previous)                                      \
    do {                                                                                      \
        assert_int_equal(try_reading(&node, attributes), HR_OK);                              \
        assert_false(node.decision.rows[0].lacks_previous);                                   \
        assert_int_equal(node.decision.rows[0].accuracy.used, HR_ACCURACY_##of_used);         \
        assert_int_equal(node.decision.rows[0].accuracy.previous, HR_ACCURACY_##of_previous); \
    } while (0)

static void a_crash_after_the_period_has_closed_leaves_it_exact(void **state)
{
    (void)state;
    add_incident(HR_CAUSE_CRASH, 0, 10);
    assert_usage(&node, ANN, 0, 50);
    assert_classes(ANN, BRIEF, EXACT);
    pass_until(HR_S_PER_DAY);
    assert_classes(ANN, EXACT, BRIEF);
    pass_until(2 * HR_S_PER_DAY);
    assert_classes(ANN, EXACT, EXACT);
}

static void a_crash_before_the_period_closes_marks_only_that_period(void **state)
{
    (void)state;
    add_incident(HR_CAUSE_CRASH, -10, -1);
    pass_until(0);
    assert_usage(&node, ANN, 0, 50);
    assert_classes(ANN, EXACT, BRIEF);
}

static void an_incident_over_midnight_marks_both_periods(void **state)
{
    (void)state;
    add_incident(HR_CAUSE_FAILOVER, -1, 0);
    assert_classes(ANN, BRIEF, BRIEF);
}

static void a_lost_request_marks_one_counter_in_one_period(void **state)
{
    (void)state;
    add_incident(HR_CAUSE_LOST_REQUEST, 5, 10);
    assert_classes(ANN, BRIEF, EXACT);
    assert_classes(BOB, EXACT, EXACT);
}

static void a_loss_marks_the_closed_period_too(void **state)
{
    (void)state;
    add_incident(HR_CAUSE_LOST_STORE, 3600, 3600);
    assert_classes(ANN, LOSS, LOSS);
    pass_until(HR_S_PER_DAY);
    assert_classes(ANN, EXACT, LOSS);
}

static void both_figures_are_pending_while_the_region_is_unsettled(void **state)
{
    (void)state;
    pass_until(3600);
    hr_estimates_set_unsettled(estimates, true, node.now.steady);
    assert_classes(ANN, PENDING, PENDING);
    hr_estimates_set_unsettled(estimates, false, node.now.steady);
    assert_classes(ANN, EXACT, EXACT);
}

static void refund_of_yesterday(int64_t at_s)
{
    struct fixture_request asked;
    pass_until(at_s);
    fixture_request(ANN, 7, &asked);
    asked.request.age_ms = (uint64_t)(at_s + 60) * 1000;
    assert_int_equal(
        hr_limiter_adjust(node.limiter, &asked.request, (struct hr_adjustment){.kind = HR_ADJUST_REFUND}, node.now),
        HR_OK);
    tick();
    assert_usage(&node, ANN, 0, 43);
    assert_classes(ANN, EXACT, EXACT);
}

static void a_late_refund_during_an_incident_marks_the_closed_period(void **state)
{
    (void)state;
    refund_of_yesterday(100);
    add_incident(HR_CAUSE_CRASH, 98, 105);
    assert_classes(ANN, BRIEF, BRIEF);
}

static void a_late_refund_before_an_incident_leaves_the_closed_period_exact(void **state)
{
    (void)state;
    refund_of_yesterday(100);
    add_incident(HR_CAUSE_CRASH, 101, 105);
    assert_classes(ANN, BRIEF, EXACT);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_crash_after_the_period_has_closed_leaves_it_exact),
        TEST(a_crash_before_the_period_closes_marks_only_that_period),
        TEST(an_incident_over_midnight_marks_both_periods),
        TEST(a_lost_request_marks_one_counter_in_one_period),
        TEST(a_loss_marks_the_closed_period_too),
        TEST(both_figures_are_pending_while_the_region_is_unsettled),
        TEST(a_late_refund_during_an_incident_marks_the_closed_period),
        TEST(a_late_refund_before_an_incident_leaves_the_closed_period_exact),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
