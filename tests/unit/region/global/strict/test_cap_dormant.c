/* When the ledger entries of a limit that is gone end. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "region/global/strict/keeper/cap_keeper_state.h"
#include "tests/lib/limiter_fixture.h"

#define NOW_S INT64_C(1700000000)

static struct hr_cap_keeper keeper;
static struct fixture fixture;

/* The keeper reads the region's time from its first limiter. */
static int open_limiter(void **state)
{
    (void)state;
    fixture_open_ample(&fixture);
    keeper.config.limiters = &fixture.limiter;
    return 0;
}

static int close_limiter(void **state)
{
    (void)state;
    fixture_close(&fixture);
    return 0;
}

static bool has_ended(int64_t label, int64_t at_s)
{
    const struct hr_cap_entry entry = {.window.label = label};
    keeper.now.wall.ns = at_s * HR_NS_PER_S;
    return hr_cap_dormant_has_ended(&keeper, &entry);
}

static void a_quota_lasts_for_its_period_in_any_zone(void **state)
{
    (void)state;
    for (enum hr_calendar_unit unit = HR_HOUR; unit <= HR_YEAR; unit++) {
        const struct hr_period period = hr_period_at(NULL, unit, NOW_S);
        assert_false(has_ended(period.number, period.begin_s - 14 * 3600));
        assert_false(has_ended(period.number, period.end_s + 12 * 3600));
        assert_true(has_ended(period.number, period.end_s + (unit == HR_WEEK ? 7 : 1) * HR_S_PER_DAY));
    }
}

static void a_long_fixed_window_lasts_until_it_ends(void **state)
{
    (void)state;
    static const int64_t hours[] = {1, 6, 36, 72, 30 * 24};
    for (size_t i = 0; i < sizeof(hours) / sizeof(hours[0]); i++) {
        int64_t length_s = hours[i] * 3600, label = NOW_S / length_s;
        assert_false(has_ended(label, label * length_s));
        assert_false(has_ended(label, (label + 1) * length_s - 1));
        assert_true(has_ended(label, (label + 1) * length_s));
    }
    assert_true(has_ended(NOW_S / 60, NOW_S));
    assert_true(has_ended(0, NOW_S)); /* slots */
}

static void entries_give_way_when_the_ledger_is_nearly_full(void **state)
{
    (void)state;
    int64_t month = hr_period_at(NULL, HR_MONTH, NOW_S).number;
    keeper.ledger.entry_pool = (struct hr_cap_ledger_pool){.max = 100, .used = 75};
    assert_false(has_ended(month, NOW_S));
    keeper.ledger.entry_pool.used++;
    assert_true(has_ended(month, NOW_S));
    assert_int_equal(keeper.dormant.dropped, 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_quota_lasts_for_its_period_in_any_zone),
        cmocka_unit_test(a_long_fixed_window_lasts_until_it_ends),
        cmocka_unit_test(entries_give_way_when_the_ledger_is_nearly_full),
    };
    return cmocka_run_group_tests(tests, open_limiter, close_limiter);
}
