/* The ids of threshold entries, and the memory of them. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/rng.h"
#include "node/audit/thresholds.h"

#define MINUTE_MS INT64_C(60000)
#define HOUR_MS (60 * MINUTE_MS)
#define DAY_MS (24 * HOUR_MS)
#define START_MS (20000 * DAY_MS)

/* A counter as one node sees it, at a time after START_MS. */
struct view {
    int64_t at_ms, reset_after_ms;
    uint64_t amount;
};

static struct hr_id128 id_of(struct hr_rule rule, struct view view)
{
    const struct hr_limit limit = {.rule = rule};
    const struct hr_row row = {.limit = &limit,
                               .counter = {1, 2},
                               .has_capacity = true,
                               .capacity = view.amount,
                               .reset_after_ms = view.reset_after_ms};
    const int64_t ns = (START_MS + view.at_ms) * HR_NS_PER_MS;
    return hr_threshold_id(&row, 800000, (struct hr_now){.steady = ns, .wall = {ns}});
}

static void an_id_lasts_for_one_period(void **state)
{
    const struct hr_rule daily = {.algorithm = HR_QUOTA, .unit = HR_DAY};
    const struct hr_rule lifetime = {.algorithm = HR_QUOTA, .unit = HR_LIFETIME};
    const struct hr_rule window = {.algorithm = HR_FIXED_WINDOW, .period_ns = 5 * HOUR_MS * HR_NS_PER_MS};
    const struct hr_rule short_window = {.algorithm = HR_FIXED_WINDOW, .period_ns = HR_NS_PER_S};
    const struct hr_rule sliding = {.algorithm = HR_SLIDING_WINDOW, .period_ns = DAY_MS * HR_NS_PER_MS};
    const struct hr_rule bucket = {.algorithm = HR_TOKEN_BUCKET, .period_ns = HR_NS_PER_S};
    const struct {
        struct hr_rule rule;
        struct view first, second;
        bool is_same;
    } cases[] = {
        {daily, {0, DAY_MS, 9}, {DAY_MS - 1, 1, 9}, true},
        {daily, {0, DAY_MS, 9}, {DAY_MS + 50, 1, 9}, true},         /* the row arrives after the period's end */
        {daily, {0, DAY_MS, 9}, {-5 * MINUTE_MS, DAY_MS, 9}, true}, /* this node's clock is behind */
        {daily, {DAY_MS - 1, 1, 9}, {DAY_MS, DAY_MS, 9}, false},
        {daily, {0, DAY_MS, 9}, {0, DAY_MS, 10}, false},
        {lifetime, {0, -1, 9}, {999 * DAY_MS, 0, 9}, true},
        {lifetime, {0, -1, 9}, {0, -1, 19}, false},
        {window, {12345, 5 * HOUR_MS, 9}, {5 * HOUR_MS, 12400, 9}, true}, /* it began with its first use */
        {window, {5 * HOUR_MS, 12345, 9}, {5 * HOUR_MS + 12345, 5 * HOUR_MS, 9}, false},
        {short_window, {0, 1000, 9}, {HOUR_MS - 1, 1, 9}, true},
        {sliding, {0, DAY_MS, 9}, {DAY_MS - 1, 5, 9}, true},
        {sliding, {DAY_MS - 1, 5, 9}, {DAY_MS, 4, 9}, false},
        {bucket, {0, 900, 9}, {HOUR_MS - 1, 800, 5}, true},
        {bucket, {HOUR_MS - 1, 900, 9}, {HOUR_MS, 900, 9}, false},
        {{.algorithm = HR_CONCURRENCY}, {0, 900, 9}, {HOUR_MS - 1, 0, 9}, true},
    };
    (void)state;
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        if (hr_id128_equal(id_of(cases[i].rule, cases[i].first), id_of(cases[i].rule, cases[i].second)) !=
            cases[i].is_same) {
            fail_msg("case %zu", i);
        }
    }
}

/* Receivers store ids, and nodes of two releases must agree on them. */
static void an_id_never_changes(void **state)
{
    const struct hr_id128 id = id_of((struct hr_rule){.algorithm = HR_QUOTA}, (struct view){0, HOUR_MS, 1000});
    (void)state;
    assert_int_equal(id.hi, UINT64_C(0xa4bf65dd904fda6c));
    assert_int_equal(id.lo, UINT64_C(0xb05b473c7f77c47c));
}

static void a_level_of_warn_left_has_an_id_of_its_own(void **state)
{
    struct hr_limit limit = {.rule = {.algorithm = HR_QUOTA, .unit = HR_LIFETIME, .capacity = 1000000}};
    const struct hr_row row = {.limit = &limit, .counter = {1, 2}};
    const struct hr_id128 of_warn_at = hr_threshold_id(&row, 800000, (struct hr_now){0});
    (void)state;
    limit.has_warn_left = true;
    const struct hr_id128 id = hr_threshold_id(&row, 800000, (struct hr_now){0});
    assert_false(hr_id128_equal(id, of_warn_at));
    assert_int_equal(id.hi, UINT64_C(0x2fe4f57a83f2e718));
    assert_int_equal(id.lo, UINT64_C(0x66159f60ac8d9658));
}

static struct hr_id128 next_id(struct hr_rng *rng)
{
    const uint64_t hi = hr_rng_next(rng);
    return (struct hr_id128){hi, hr_rng_next(rng)};
}

static void the_memory_claims_only_what_it_was_told(void **state)
{
    static struct hr_thresholds logged;
    struct hr_rng rng = {1}, again = {1};
    struct hr_id128 id = {0, 0};
    uint32_t forgotten = 0;
    (void)state;
    assert_false(hr_thresholds_has(&logged, id));
    for (uint32_t i = 0; i < 1000000; i++) {
        id = next_id(&rng);
        assert_false(hr_thresholds_has(&logged, id));
        hr_thresholds_add(&logged, id);
        assert_true(hr_thresholds_has(&logged, id));
    }
    for (uint32_t i = 0; i < 1000000; i++) { /* of the newest 50,000 */
        const bool has = hr_thresholds_has(&logged, next_id(&again));
        forgotten += i >= 950000 && !has;
    }
    assert_in_range(forgotten, 0, 10);
    hr_thresholds_clear(&logged);
    assert_false(hr_thresholds_has(&logged, id));
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(an_id_lasts_for_one_period),
                                       cmocka_unit_test(an_id_never_changes),
                                       cmocka_unit_test(a_level_of_warn_left_has_an_id_of_its_own),
                                       cmocka_unit_test(the_memory_claims_only_what_it_was_told)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
