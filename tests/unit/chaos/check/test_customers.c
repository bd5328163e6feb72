#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "chaos/check/customers.h"

#define COUNT 100
#define DRAWS 60000

/* Draws from three regions at one instant. regions: of each customer, a bit for each region that it used. */
static void draw(hr_ns at, unsigned regions[COUNT], unsigned requests[COUNT])
{
    struct hr_rng rng = {.state = 1};
    for (uint32_t i = 0; i < DRAWS; i++) {
        uint32_t customer = hr_customers_draw((struct hr_customers){COUNT, 3}, &rng, i % 3, at);
        assert_in_range(customer, 0, COUNT - 1);
        regions[customer] |= 1U << i % 3;
        requests[customer]++;
    }
}

static void most_stay_at_base_share_some_roam_and_some_use_all_regions(void **state)
{
    unsigned regions[COUNT] = {0}, requests[COUNT] = {0}, by_region_count[4] = {0}, abuse = 0;
    (void)state;
    draw(0, regions, requests);
    draw(10 * HR_NS_PER_S, regions, requests);
    for (uint32_t i = 0; i < COUNT; i++) {
        by_region_count[__builtin_popcount(regions[i])]++;
        abuse += regions[i] == 7 ? requests[i] : 0;
    }
    assert_int_equal(by_region_count[1], 90);
    assert_int_equal(by_region_count[2], 8);
    assert_int_equal(by_region_count[3], 2);
    assert_in_range(abuse * 1000 / (2 * DRAWS), 190, 210);
}

static void activity_follows_zipfs_law(void **state)
{
    unsigned regions[COUNT] = {0}, requests[COUNT] = {0};
    (void)state;
    draw(0, regions, requests);
    for (uint32_t customer = 3; customer <= 9; customer += 3) { /* these share the first one's region */
        assert_in_range(requests[customer] * (customer + 1), requests[0] * 9 / 10, requests[0] * 11 / 10);
    }
}

static void the_smallest_population_reaches_every_region(void **state)
{
    struct hr_rng rng = {.state = 1};
    (void)state;
    for (uint32_t i = 0; i < 8000; i++) {
        const struct hr_customers customers = {HR_CUSTOMERS_MIN, 1 + i % 8};
        assert_in_range(hr_customers_draw(customers, &rng, i / 8 % customers.regions, 0), 0, HR_CUSTOMERS_MIN - 1);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(most_stay_at_base_share_some_roam_and_some_use_all_regions),
        cmocka_unit_test(activity_follows_zipfs_law),
        cmocka_unit_test(the_smallest_population_reaches_every_region),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
