/* Thousands of global counters in one region: how many are looked at. Each look asks the host for the clock once. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/minmax.h"
#include "region/global/strict/caps.h"

#define COUNTERS 8000U
#define LOOKS_MAX 1100U /* in one tick: some milliseconds */
#define LIMIT 2U

struct region {
    struct hr_caps *caps;
    void *memory;
    struct hr_outbox outbox;
    struct hr_escrow escrows[COUNTERS];
    hr_ns now;
    uint32_t looks;
};

static struct hr_id128 id_of(uint64_t i)
{
    return (struct hr_id128){i << 48 | i, i};
}

static struct hr_share *share_of(void *context, struct hr_id128 id, uint32_t limit, hr_ns now)
{
    (void)context;
    (void)id;
    (void)limit;
    (void)now;
    return NULL;
}

static struct hr_escrow *escrow_of(void *context, struct hr_id128 id, uint32_t limit, hr_ns now)
{
    struct region *region = context;
    (void)limit;
    (void)now;
    return &region->escrows[id.lo];
}

static struct hr_cover_when when_of(void *context, struct hr_id128 id, uint32_t limit, hr_ns now)
{
    (void)id;
    (void)limit;
    ((struct region *)context)->looks++;
    return (struct hr_cover_when){.label = 4, .age_ns = now, .length_ns = 100000 * HR_NS_PER_S};
}

static struct hr_cap_limit quota_of(int64_t total)
{
    return (struct hr_cap_limit){
        .number = LIMIT,
        .is_cover = true,
        .cover = {.total = total, .has_windows = true, .has_log = true, .count = 2, .weights = {1, 1}},
    };
}

/* All counters are asked for at one instant. */
static struct region *start(void)
{
    const struct hr_cap_limit limit = quota_of(1000);
    const struct hr_caps_config config = {.region_count = 2,
                                          .counters_max = COUNTERS,
                                          .links_max = 2,
                                          .limits_max = 2,
                                          .tick = 100 * HR_NS_PER_MS,
                                          .lease = 5 * HR_NS_PER_S,
                                          .incarnation = 1};
    struct region *region = calloc(1, sizeof *region);
    struct hr_bump measure = {0}, bump = {0};
    assert_non_null(region);
    const struct hr_caps_host host = {.context = region, .share = share_of, .escrow = escrow_of, .when = when_of};
    region->now = 1000 * HR_NS_PER_S;
    (void)hr_caps_init(&config, &host, &measure, region->now);
    hr_outbox_init(&region->outbox, 1 << 16, &measure);
    bump.at = region->memory = calloc(1, measure.taken);
    assert_non_null(region->memory);
    region->caps = hr_caps_init(&config, &host, &bump, region->now);
    hr_outbox_init(&region->outbox, 1 << 16, &bump);
    for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
        hr_caps_own(region->caps, p, region->now, true, 9);
    }
    assert_int_equal(hr_caps_configure(region->caps, 1, &limit, 1, region->now), HR_OK);
    for (uint64_t i = 0; i < COUNTERS; i++) {
        region->escrows[i].label = INT64_MIN;
        assert_int_equal(hr_caps_touch(region->caps, id_of(i), LIMIT, region->now), HR_OK);
    }
    return region;
}

static void stop(struct region *region)
{
    free(region->memory);
    free(region);
}

/* How many looks there are in so much time; and the most in one tick. */
static uint32_t pass(struct region *region, hr_ns time, uint32_t *ret_most)
{
    uint32_t all = 0;
    *ret_most = 0;
    for (hr_ns end = region->now + time; region->now < end; region->now = hr_caps_deadline(region->caps)) {
        region->looks = 0;
        hr_caps_tick(region->caps, region->now, &region->outbox);
        all += region->looks;
        *ret_most = hr_max(*ret_most, region->looks);
    }
    return all;
}

static void no_tick_looks_at_all_of_many_counters(void **state)
{
    struct region *region = start();
    uint32_t most;
    (void)state;
    assert_in_range(pass(region, HR_NS_PER_S, &most), COUNTERS, 10 * COUNTERS);
    assert_in_range(most, 1, LOOKS_MAX);
    stop(region);
}

static void counters_that_nobody_asks_for_are_hardly_looked_at_and_let_go(void **state)
{
    struct region *region = start();
    uint32_t most;
    (void)state;
    (void)pass(region, 6 * HR_NS_PER_S, &most);
    assert_in_range(pass(region, 10 * HR_NS_PER_S, &most), COUNTERS, 2 * COUNTERS);
    assert_in_range(most, 1, COUNTERS / 32);
    assert_int_equal(hr_caps_hot_count(region->caps), COUNTERS);
    (void)pass(region, 30 * HR_NS_PER_S, &most);
    assert_int_equal(hr_caps_hot_count(region->caps), 0);
    stop(region);
}

static void a_change_of_a_limit_reaches_many_counters_bit_by_bit(void **state)
{
    const struct hr_cap_limit less = quota_of(600);
    struct region *region = start();
    uint32_t most;
    (void)state;
    (void)pass(region, 6 * HR_NS_PER_S, &most);
    region->looks = 0;
    assert_int_equal(hr_caps_configure(region->caps, 2, &less, 1, region->now), HR_OK);
    assert_in_range(region->looks, 0, LOOKS_MAX);
    (void)pass(region, HR_NS_PER_S, &most);
    assert_in_range(most, 1, LOOKS_MAX);
    for (uint64_t i = 0; i < COUNTERS; i++) {
        assert_int_equal(region->escrows[i].permission, 300);
    }
    stop(region);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(no_tick_looks_at_all_of_many_counters),
        cmocka_unit_test(counters_that_nobody_asks_for_are_hardly_looked_at_and_let_go),
        cmocka_unit_test(a_change_of_a_limit_reaches_many_counters_bit_by_bit),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
