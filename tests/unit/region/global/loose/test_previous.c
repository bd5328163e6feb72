/* The last period of a loose daily quota with keep_previous, in three regions. */
#include "limiter/memory/estimates.h"
#include "tests/lib/chosen_defect.h"
#include "tests/lib/marks_table.h"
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
    assert_int_equal(world.regions[A].decision.rows[0].accuracy.used, HR_ACCURACY_PENDING);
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

static void set_scope(enum hr_scope scope)
{
    world.limit.scope = scope;
    world.limit.cap = scope == HR_SCOPE_GLOBAL ? HR_CAP_LOOSE : HR_CAP_STRICT;
    reload();
    run_ms(200);
}

static void spend_as_loose(void)
{
    start_before_midnight(HR_PARTITION_SHARE, SECONDS(60));
    assert_int_equal(take(A, 100) + take(B, 20), 120);
    run_ms(6000);
}

static void a_quota_that_is_regional_for_a_while_counts_each_unit_once(void **state)
{
    (void)state;
    spend_as_loose();
    for (uint64_t round = 1; round <= 2; round++) {
        set_scope(HR_SCOPE_REGION);
        assert_int_equal(take(B, 300), 300);
        assert_true(refund(A, 7));
        assert_usage(&world.regions[A], ANN, 100 - 7 * round, 0);
        assert_usage(&world.regions[B], ANN, 20 + 300 * round, 0);
        assert_usage(&world.regions[C], ANN, 0, 0);
        set_scope(HR_SCOPE_GLOBAL);
        assert_usage_everywhere(120 + 293 * round, 0);
    }
    finish();
}

static void a_period_may_end_while_the_quota_is_regional(void **state)
{
    (void)state;
    spend_as_loose();
    set_scope(HR_SCOPE_REGION);
    assert_int_equal(take(A, 3), 3);
    pass(SECONDS(60));
    assert_int_equal(take(B, 5), 5);
    assert_usage(&world.regions[A], ANN, 0, 103);
    set_scope(HR_SCOPE_GLOBAL);
    assert_usage_everywhere(5, 123);
    finish();
}

static void a_busy_regional_quota_drops_its_record_in_the_next_period(void **state)
{
    (void)state;
    spend_as_loose();
    world.limit.keep_previous = false;
    set_scope(HR_SCOPE_REGION);
    assert_int_equal(take(A, 3), 3);
    world.regions[A].now.steady += SECONDS(60);
    world.regions[A].now.wall.ns += SECONDS(60);
    assert_int_equal(take(A, 5), 5);
    assert_int_equal(pool(A)->used, 1);
    fixture_sweep(&world.regions[A]);
    assert_int_equal(pool(A)->used, 0);
    assert_usage(&world.regions[A], ANN, 5, 0);
    finish();
}

static void a_quota_that_becomes_regional_beside_an_old_node_is_marked(void **state)
{
    (void)state;
    spend_as_loose();
    pool(B)->may_lose_apart = true;
    set_scope(HR_SCOPE_REGION);
    for (uint32_t r = A; r <= B; r++) {
        assert_usage(&world.regions[r], ANN, r == A ? 100 : 20, 0);
        assert_int_equal(new_mark(hr_limiter_estimates(world.regions[r].limiter)),
                         r == B ? HR_ACCURACY_LOSS : HR_ACCURACY_EXACT);
    }
    finish();
}

static void a_reset_of_a_regional_quota_spares_the_other_regions(void **state)
{
    (void)state;
    struct fixture_request asked;
    spend_as_loose();
    set_scope(HR_SCOPE_REGION);
    fixture_request(ANN, 0, &asked);
    assert_int_equal(hr_limiter_adjust(world.regions[A].limiter, &asked.request,
                                       (struct hr_adjustment){.kind = HR_ADJUST_RESET}, world.regions[A].now),
                     HR_OK);
    set_scope(HR_SCOPE_GLOBAL);
    assert_usage_everywhere(20, 0);
    finish();
}

/* No other region changes its file, or sends anything again. */
static void a_next_owner_may_have_another_scope(void **state)
{
    (void)state;
    spend_as_loose();
    for (int is_loose = 0; is_loose < 2; is_loose++) {
        struct fixture next;
        world.limit.scope = is_loose ? HR_SCOPE_GLOBAL : HR_SCOPE_REGION;
        world.limit.cap = is_loose ? HR_CAP_LOOSE : HR_CAP_STRICT;
        open_region(&next, three(A));
        copy_through_segment(&world.regions[A], &next, 0);
        next.now = world.regions[A].now;
        fixture_close(&world.regions[A]);
        world.regions[A] = next;
        assert_int_equal(take(A, 3), 3);
        assert_usage(&world.regions[A], ANN, is_loose ? 126 : 103, 0);
    }
    run_ms(200);
    assert_usage_everywhere(126, 0);
    finish();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_last_moments_count_everywhere_despite_loss_and_clock_skew),
        cmocka_unit_test(a_partition_over_midnight_is_made_up_and_presumed_units_never_show),
        cmocka_unit_test(a_region_that_lost_its_store_gets_the_last_period_back),
        cmocka_unit_test(observed_parts_hold_in_the_next_period),
        cmocka_unit_test(a_quota_that_is_regional_for_a_while_counts_each_unit_once),
        cmocka_unit_test(a_period_may_end_while_the_quota_is_regional),
        cmocka_unit_test(a_busy_regional_quota_drops_its_record_in_the_next_period),
        cmocka_unit_test(a_quota_that_becomes_regional_beside_an_old_node_is_marked),
        cmocka_unit_test(a_reset_of_a_regional_quota_spares_the_other_regions),
        cmocka_unit_test(a_next_owner_may_have_another_scope),
    };
    choose_defect();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
