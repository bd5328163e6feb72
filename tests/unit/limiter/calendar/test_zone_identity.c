/* A saved quota stays in its period when its zone's file changes. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "limiter/algorithm/algorithm.h"
#include "tests/lib/limiter_fixture.h"

#define YESTERDAY 20000
#define TODAY 20001

static int64_t period_after_restore(const char *zone_name, bool is_of_level_0)
{
    static struct hr_zone before = {.digest = 1}, after = {.digest = 2};
    hr_zone_set_name(&before, HR_SPAN("America/Sao_Paulo"));
    hr_zone_set_name(&after, hr_span_of(zone_name));
    const struct hr_rule from = quota(100, HR_DAY, &before), to = quota(100, HR_DAY, &after);
    const struct hr_quota_clock clock = {.current.number = TODAY};
    const struct hr_context context = {.clock = &clock};
    union hr_state spent = {.quota = {.period = YESTERDAY, .used = 100}}, restored = {0};
    struct hr_counter_snapshot snapshot = {0};
    hr_algorithm(HR_QUOTA)->save(&spent, &from, &context, &snapshot);
    assert_int_equal(snapshot.period_ns, before.digest); /* what level 0 compares */
    if (is_of_level_0) {
        snapshot.words[2] = 0;
    }
    hr_algorithm(HR_QUOTA)->restore(&restored, &to, &(struct hr_restoring){.snapshot = &snapshot}, &context);
    return restored.quota.period;
}

static void only_another_zone_moves_spending_to_the_current_period(void **state)
{
    (void)state;
    assert_int_equal(period_after_restore("America/Sao_Paulo", false), YESTERDAY);
    assert_int_equal(period_after_restore("America/Sao_Paulo", true), YESTERDAY);
    assert_int_equal(period_after_restore("Asia/Tokyo", false), TODAY);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(only_another_zone_moves_spending_to_the_current_period)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
