/* The last period of a loose daily quota with keep_previous, in three regions. */
#include "tests/lib/chosen_defect.h"
#include "tests/lib/reading.h"
#include "tests/unit/region/global/loose/world.h"

#define TO_MIDNIGHT SECONDS(6400) /* from FIXTURE_START_S */

static void pass(int64_t ns)
{
    for (uint32_t r = 0; r < REGIONS; r++) {
        fixture_pass(&world.regions[r], ns);
    }
}

static void start_before_midnight(enum hr_on_partition on_partition, int64_t before_ns)
{
    start(quota(900, HR_DAY, NULL));
    world.limit.keep_previous = true;
    world.limit.on_partition = on_partition;
    reload();
    pass(TO_MIDNIGHT - before_ns);
}

#define assert_usage_everywhere(used, previous)                  \
    for (uint32_t each = 0; each < REGIONS; each++) {            \
        assert_usage(&world.regions[each], ANN, used, previous); \
    }

/* A's clock is behind, so the others ignore its last reports, and it rejects their first. */
static void the_last_moments_count_everywhere_despite_loss_and_clock_skew(void **state)
{
    (void)state;
    for (uint64_t seed = 0; seed < 20; seed++) {
        start_before_midnight(HR_PARTITION_SHARE, SECONDS(1));
        world.regions[A].now.wall.ns -= SECONDS(5);
        world.rng = (struct hr_rng){seed};
        world.loss_percent = seed % 2 == 0 ? 0 : 30;
        assert_int_equal(take(A, 10) + take(B, 20) + take(C, 3), 33);
        run_ms(1100);
        assert_int_equal(take(A, 200) + take(B, 7), 207);
        run_ms(5000);
        world.loss_percent = 0;
        run_ms(5000);
        assert_usage_everywhere(7, 233);
        pass(DAYS(1));
        run_ms(1000);
        assert_usage_everywhere(0, 7);
        pass(DAYS(1));
        assert_usage_everywhere(0, 0);
        finish();
    }
}

static void a_partition_over_midnight_is_made_up_and_presumed_units_never_show(void **state)
{
    (void)state;
    start_before_midnight(HR_PARTITION_SHARE, SECONDS(1));
    cut();
    assert_int_equal(take(A, 100) + take(B, 50), 150);
    assert_usage(&world.regions[A], ANN, 100, 0);
    assert_true(world.regions[A].decision.rows[0].is_estimate);
    run_ms(6000);
    assert_int_equal(take(A, 4), 4);
    assert_usage(&world.regions[A], ANN, 4, 100);
    assert_usage(&world.regions[C], ANN, 0, 50);
    heal();
    run_ms(5000);
    assert_usage_everywhere(4, 150);
    finish();
}

static void a_region_that_lost_its_store_gets_the_last_period_back(void **state)
{
    (void)state;
    struct fixture empty;
    start_before_midnight(HR_PARTITION_SHARE, SECONDS(1));
    assert_int_equal(take(A, 100) + take(B, 50), 150);
    run_ms(2000);
    open_region(&empty, three(A));
    replace_owner_of_a(&empty);
    assert_usage_everywhere(0, 150);
    finish();
}

static void observed_parts_hold_in_the_next_period(void **state)
{
    (void)state;
    start_before_midnight(HR_PARTITION_OBSERVED, SECONDS(7));
    assert_int_equal(take(A, 100) + take(B, 100), 200);
    run_ms(6000);
    cut();
    assert_int_equal(take(A, 1), 1);
    run_ms(2000);
    assert_int_equal(take(A, 900), 450);
    finish();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_last_moments_count_everywhere_despite_loss_and_clock_skew),
        cmocka_unit_test(a_partition_over_midnight_is_made_up_and_presumed_units_never_show),
        cmocka_unit_test(a_region_that_lost_its_store_gets_the_last_period_back),
        cmocka_unit_test(observed_parts_hold_in_the_next_period),
    };
    choose_defect();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
