/* Call timer: each waiting call is measured once, in whatever order the answers come. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "node/worker/call_timer.h"

#define CALLS (UINT64_C(2) * HR_CALL_TIMER_BUCKETS)

static struct hr_call call_of(uint64_t number)
{
    return (struct hr_call){.connection = 1 + number % 100, .msgid = number / 100};
}

static void each_call_gets_its_own_duration_and_frees_its_entry(void **state)
{
    static struct hr_call_timer timer;
    (void)state;
    for (uint64_t round = 0; round < 3; round++) {
        for (uint64_t i = 0; i < CALLS; i++) {
            const struct hr_call call = call_of(i);
            hr_call_timer_start(&timer, &call, (hr_ns)i);
        }
        for (uint64_t i = 0; i < CALLS; i++) {
            const uint64_t number = i * 7919 % CALLS;
            const struct hr_call call = call_of(number);
            hr_call_timer_stop(&timer, &call, (hr_ns)number + 5);
            assert_int_equal(timer.durations.sum_ns, 5 * (round * CALLS + i + 1));
        }
    }
    assert_int_equal(timer.last_used, CALLS);
}

static void a_reused_msgid_counts_each_time_and_a_notification_never(void **state)
{
    static struct hr_call_timer timer;
    const struct hr_call call = call_of(0), notification = {0};
    (void)state;
    hr_call_timer_start(&timer, &notification, 1);
    hr_call_timer_stop(&timer, &notification, 2);
    hr_call_timer_start(&timer, &call, 10);
    hr_call_timer_start(&timer, &call, 20);
    for (int i = 0; i < 3; i++) {
        hr_call_timer_stop(&timer, &call, 30);
    }
    assert_int_equal(timer.durations.count, 2);
    assert_int_equal(timer.durations.sum_ns, 30);
}

static void a_full_table_measures_the_calls_that_it_has(void **state)
{
    static struct hr_call_timer timer;
    (void)state;
    for (uint64_t i = 0; i < HR_CALL_TIMER_CALLS_MAX + 10; i++) {
        const struct hr_call call = call_of(i);
        hr_call_timer_start(&timer, &call, 1);
    }
    for (uint64_t i = 0; i < HR_CALL_TIMER_CALLS_MAX + 10; i++) {
        const struct hr_call call = call_of(i);
        hr_call_timer_stop(&timer, &call, 2);
    }
    assert_int_equal(timer.durations.count, HR_CALL_TIMER_CALLS_MAX);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_call_gets_its_own_duration_and_frees_its_entry),
        cmocka_unit_test(a_reused_msgid_counts_each_time_and_a_notification_never),
        cmocka_unit_test(a_full_table_measures_the_calls_that_it_has),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
