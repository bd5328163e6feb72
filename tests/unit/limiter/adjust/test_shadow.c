/* Refunds and settlements under a limit in shadow, which admits what it does not charge. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "limiter/adjust/adjust.h"
#include "tests/lib/reading.h"

#define ANN "user=ann"

static struct fixture node;

static void open_with(enum hr_algorithm algorithm, uint32_t counters_max)
{
    static struct hr_status_set failures;
    hr_status_set_add(&failures, 503);
    const struct fixture_limit limit = {
        .name = "l", .key = "user", .rule = any_rule(algorithm, 100), .mode = HR_SHADOW, .refund_on = &failures};
    fixture_open(&node, (struct hr_limiter_sizes){
                            .counters_max = counters_max, .leases_max = 8, .log_blocks_max = 8, .limits_max = 1});
    fixture_load(&node, &limit, 1);
}

/* True if the limit would have admitted it. */
static bool reserve(const char *attributes, uint64_t estimate)
{
    assert_true(fixture_take(&node, attributes, estimate));
    return node.decision.rows[0].allowed;
}

static bool adjust(enum hr_adjust_kind kind, bool settles, uint64_t cost, uint64_t age_ms)
{
    struct fixture_request asked;
    fixture_request(ANN, cost, &asked);
    asked.request.settles = settles;
    asked.request.age_ms = age_ms;
    return hr_limiter_adjust(node.limiter, &asked.request, (struct hr_adjustment){.kind = kind}, node.now) == HR_OK;
}

static uint64_t used(void)
{
    assert_int_equal(try_reading(&node, ANN), HR_OK);
    return node.decision.rows[0].used;
}

static void only_the_admitted_check_is_settled_in_either_order(void **state)
{
    (void)state;
    for (unsigned i = 0; i < 2 * HR_CONCURRENCY; i++) {
        const enum hr_algorithm algorithm = (enum hr_algorithm)(i / 2);
        const bool is_quota = algorithm == HR_QUOTA; /* which counts what it would deny */
        open_with(algorithm, 1024);
        assert_true(reserve(ANN, 80));
        fixture_pass(&node, MS(10));
        assert_false(reserve(ANN, 70));
        fixture_pass(&node, MS(10));
        assert_true(i % 2 == 0 || adjust(HR_ADJUST_REFUND, true, 30, 20));
        assert_int_equal(adjust(HR_ADJUST_REFUND, true, 40, 10), is_quota);
        assert_true(i % 2 == 1 || adjust(HR_ADJUST_REFUND, true, 30, 20));
        assert_int_equal(used(), is_quota ? 80 : 50);
        fixture_close(&node);
    }
}

static void a_denied_check_is_neither_cancelled_nor_settled_upwards(void **state)
{
    (void)state;
    open_with(HR_TOKEN_BUCKET, 1024);
    assert_true(reserve(ANN, 80));
    assert_false(reserve(ANN, 70));
    assert_false(adjust(HR_ADJUST_REFUND, false, 70, 0));
    assert_false(reserve(ANN, 70));
    assert_false(adjust(HR_ADJUST_CHARGE, true, 5, 0));
    assert_int_equal(used(), 80);
    assert_true(adjust(HR_ADJUST_CHARGE, true, 5, 0));
    assert_int_equal(used(), 85);
    fixture_close(&node);
}

static bool refund_failure(enum hr_adjust_kind kind, uint64_t cost, uint64_t age_ms)
{
    struct fixture_request asked;
    fixture_request(ANN, cost, &asked);
    asked.request.age_ms = age_ms;
    const struct hr_adjustment adjustment = {.kind = kind, .status = 503};
    return hr_limiter_adjust(node.limiter, &asked.request, adjustment, node.now) == HR_OK;
}

/* Each check is sent 3 ms before it is decided. */
static void an_outcome_finds_its_check_by_the_time_when_that_was_sent(void **state)
{
    (void)state;
    for (int i = 0; i < 2; i++) {
        const enum hr_adjust_kind kind = i == 0 ? HR_ADJUST_REFUND : HR_ADJUST_REPORT;
        open_with(HR_FIXED_WINDOW, 1024);
        fixture_pass(&node, MS(10)); /* so that the first one is sent within the window */
        assert_true(reserve(ANN, 80));
        fixture_pass(&node, MS(10));
        assert_false(reserve(ANN, 70));
        fixture_pass(&node, MS(10));
        assert_false(refund_failure(kind, 70, 13));
        assert_int_equal(used(), 80);
        assert_true(refund_failure(kind, 80, 23));
        assert_int_equal(used(), 0);
        fixture_close(&node);
    }
}

static void a_denial_that_is_never_settled_takes_no_later_refund(void **state)
{
    (void)state;
    open_with(HR_FIXED_WINDOW, 1024);
    assert_false(reserve(ANN, 101));
    assert_true(reserve(ANN, 60));
    assert_false(reserve("user=bob", 101));
    assert_true(adjust(HR_ADJUST_REFUND, true, 10, 0));
    assert_true(adjust(HR_ADJUST_CHARGE, false, 20, 0));
    assert_true(adjust(HR_ADJUST_REFUND, false, 20, 0));
    assert_int_equal(used(), 50);
    fixture_close(&node);
}

static void a_check_that_another_owner_denies_takes_no_refund(void **state)
{
    (void)state;
    static struct hr_touches touches;
    struct fixture_request asked;
    struct hr_taken taken;
    uint32_t count;
    open_with(HR_TOKEN_BUCKET, 1024);
    assert_true(reserve(ANN, 80));
    fixture_request(ANN, 70, &asked);
    assert_int_equal(hr_limiter_touches(node.limiter, &asked.request, &touches), HR_OK);
    const struct hr_counter counter = hr_touch_counter(&touches.at[0]);
    assert_int_equal(hr_limiter_take_part(node.limiter, &asked.request, (struct hr_counters){&counter, 1}, node.now,
                                          &node.decision, &taken, &count),
                     HR_OK);
    assert_int_equal(count, 1);
    (void)hr_limiter_give_back(node.limiter, &taken, node.now);
    assert_true(adjust(HR_ADJUST_REFUND, true, 30, 0));
    assert_int_equal(used(), 50);
    fixture_close(&node);
}

/* Their ages do not tell them apart, and there are more than a pairing passes over. */
static void a_burst_of_reservations_settles_to_the_admitted_ones(void **state)
{
    (void)state;
    open_with(HR_FIXED_WINDOW, 65536);
    for (int i = 0; i < 4000; i++, fixture_pass(&node, MS(1) / 10)) {
        assert_int_equal(reserve(ANN, 10), i < 10);
    }
    for (int i = 0; i < 4000; i++, fixture_pass(&node, MS(1) / 10)) {
        (void)adjust(HR_ADJUST_REFUND, true, 7, 399);
    }
    assert_int_equal(used(), 30);
    fixture_close(&node);
}

static void a_full_log_forgets_its_oldest_denials(void **state)
{
    (void)state;
    open_with(HR_FIXED_WINDOW, 256);
    assert_true(reserve(ANN, 100));
    for (int i = 0; i < 5000; i++) {
        assert_false(reserve(ANN, 10));
    }
    for (int i = 0; i <= 4096; i++) {
        assert_int_equal(adjust(HR_ADJUST_REFUND, true, 1, 0), i == 4096);
    }
    fixture_close(&node);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_the_admitted_check_is_settled_in_either_order),
        cmocka_unit_test(a_denied_check_is_neither_cancelled_nor_settled_upwards),
        cmocka_unit_test(an_outcome_finds_its_check_by_the_time_when_that_was_sent),
        cmocka_unit_test(a_denial_that_is_never_settled_takes_no_later_refund),
        cmocka_unit_test(a_check_that_another_owner_denies_takes_no_refund),
        cmocka_unit_test(a_burst_of_reservations_settles_to_the_admitted_ones),
        cmocka_unit_test(a_full_log_forgets_its_oldest_denials),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
