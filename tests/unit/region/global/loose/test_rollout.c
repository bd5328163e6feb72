/* Three regions that get a loose cap at different times, and meanwhile drop each other's reports. */
#include "tests/unit/region/global/loose/world.h"

static const int WITHOUT_LOG[] = {HR_TOKEN_BUCKET, HR_GCRA,           HR_LEAKY_BUCKET,
                                  HR_FIXED_WINDOW, HR_SLIDING_WINDOW, HR_QUOTA};

static void make_regional(uint32_t region)
{
    const struct fixture_limit regional = {.name = "l", .key = "user", .rule = world.limit.rule};
    fixture_load(&world.regions[region], &regional, 1);
}

static void load_limit(uint32_t region)
{
    fixture_load(&world.regions[region], &world.limit, 1);
    scan(region, (struct hr_usage_scan){0});
}

/* What the exchange does for a region that needs a resync. */
static void resync_if_needed(uint32_t region)
{
    for (uint32_t r = 0; r < REGIONS && pool(region)->needs_resync; r++) {
        const uint32_t to = r == region ? hr_usage_other_regions(pool(r)) : 1U << region;
        scan(r, (struct hr_usage_scan){.resync = (uint8_t)to});
    }
    pool(region)->needs_resync = false;
}

/* Loads the limit in each region at a random step, between reports and resyncs in random order. */
static void roll_out(uint64_t seed)
{
    bool has_limit[REGIONS] = {false};
    world.rng = (struct hr_rng){seed};
    while (!has_limit[A] || !has_limit[B] || !has_limit[C] || hr_rng_below(&world.rng, 8) != 0) {
        const uint32_t region = (uint32_t)hr_rng_below(&world.rng, REGIONS);
        if (!has_limit[region]) {
            has_limit[region] = true;
            load_limit(region);
        } else if (hr_rng_below(&world.rng, 2) == 0) {
            resync_if_needed(region);
        } else {
            exchange(region);
        }
    }
    for (uint32_t region = 0; region < REGIONS; region++) {
        resync_if_needed(region);
    }
    run_ms(200);
}

static void regional_usage_adds_up_in_any_order(void **state)
{
    (void)state;
    for (uint64_t seed = 0; seed < 100 * COUNT(WITHOUT_LOG); seed++) {
        start(slow(WITHOUT_LOG[seed % COUNT(WITHOUT_LOG)], 90));
        for (uint32_t region = 0; region < REGIONS; region++) {
            make_regional(region);
        }
        assert_int_equal(take(A, 6) + take(B, 6) + take(C, 8), 20);
        roll_out(seed);
        assert_remaining(70);
        finish();
    }
}

static void a_new_period_counts_shared_usage_once(void **state)
{
    (void)state;
    for (uint64_t seed = 0; seed < 100; seed++) {
        start(slow(HR_SLIDING_WINDOW, 90));
        assert_int_equal(take(A, 6) + take(B, 6) + take(C, 8), 20);
        run_ms(200);
        world.limit.rule.period_ns = DAYS(200);
        roll_out(seed);
        assert_remaining(70);
        finish();
    }
}

/* Only some regions touch the counter under the other calendar, so the rest still have the earlier totals. */
static void a_calendar_that_is_changed_and_changed_back_counts_usage_once(void **state)
{
    (void)state;
    for (uint64_t seed = 0; seed < 160; seed++) {
        start(slow(HR_QUOTA, 90));
        uint64_t spent = take(A, 6) + take(B, 6) + take(C, 8);
        run_ms(200 + (int)seed);
        struct fixture_limit yearly = world.limit;
        yearly.rule.unit = HR_YEAR;
        for (uint32_t region = 0; region < REGIONS; region++) {
            fixture_load(&world.regions[region], &yearly, 1);
            if (seed >> region & 1) {
                scan(region, (struct hr_usage_scan){.resync = hr_usage_other_regions(pool(region))});
            }
        }
        for (uint32_t region = 0; region < REGIONS; region++) {
            load_limit(region);
            pool(region)->needs_resync = true;
            spent += take(region, seed >> REGIONS & 1);
        }
        roll_out(seed);
        assert_remaining(90 - spent);
        finish();
    }
}

static void a_report_that_overtakes_the_resync_loses_nothing(void **state)
{
    (void)state;
    for (size_t i = 0; i < COUNT(WITHOUT_LOG); i++) {
        start(slow(WITHOUT_LOG[i], 90));
        make_regional(A);
        assert_int_equal(take(A, 40) + take(B, 40), 80);
        run_ms(200);
        load_limit(A);
        assert_int_equal(take(B, 10), 10);
        exchange(B);
        resync_if_needed(A);
        run_ms(200);
        assert_remaining(0);
        finish();
    }
}

/* B and C hold the level at 60 of 100, by spending as much as drains. */
static void a_rate_that_two_regions_have_used_for_long_is_not_booked_twice(void **state)
{
    (void)state;
    static const struct {
        struct hr_rule rule;
        uint64_t burst;
    } rows[] = {
        {{.algorithm = HR_SLIDING_LOG, .capacity = 100, .rate = 100, .period_ns = SECONDS(3)}, 0},
        {{.algorithm = HR_TOKEN_BUCKET, .capacity = 100, .rate = 20, .period_ns = SECONDS(1)}, 60},
    };
    for (size_t i = 0; i < COUNT(rows); i++) {
        start(rows[i].rule);
        make_regional(A);
        assert_int_equal(take(B, rows[i].burst), rows[i].burst);
        for (int step = 0; step < 100; step++) {
            assert_int_equal(take(B, 1) + take(C, 1), 2);
            run_ms(100);
        }
        load_limit(A);
        resync_if_needed(A);
        run_ms(100);
        assert_in_range(fixture_remaining(&world.regions[A], ANN, "l"), 35, 45);
        finish();
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(regional_usage_adds_up_in_any_order),
        cmocka_unit_test(a_new_period_counts_shared_usage_once),
        cmocka_unit_test(a_calendar_that_is_changed_and_changed_back_counts_usage_once),
        cmocka_unit_test(a_report_that_overtakes_the_resync_loses_nothing),
        cmocka_unit_test(a_rate_that_two_regions_have_used_for_long_is_not_booked_twice),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
