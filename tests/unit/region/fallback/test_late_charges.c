#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

#include "limiter/adjust/adjust.h"
#include "region/fallback/late_charges.h"
#include "tests/lib/limiter_fixture.h"

static struct hr_place without_owner(const void *context, uint32_t partition, hr_ns now)
{
    (void)context;
    (void)partition;
    (void)now;
    return (struct hr_place){.kind = HR_PLACE_NOBODY};
}

static void an_unanswered_charge_of_nothing_does_not_outlive_its_account(void **state)
{
    (void)state;
    static struct fixture fixture;
    static struct hr_touches touches;
    const struct fixture_limit limit = {.name = "all", .rule = bucket(HR_TOKEN_BUCKET, 10, SECONDS(1), 10)};
    fixture_open_ample(&fixture);
    fixture_load(&fixture, &limit, 1);
    assert_int_equal(hr_limiter_touches_for(fixture.limiter, &(struct hr_request){.cost = 1},
                                            (struct hr_adjustment){.kind = HR_ADJUST_CHARGE}, &touches),
                     HR_OK);
    assert_int_equal(touches.count, 1);

    const struct hr_late_charges_config config = {
        .entries_max = 8, .calls_max = 8, .self = 1, .limiter = fixture.limiter, .places = {.of = without_owner}};
    struct hr_bump bump = {0};
    assert_null(hr_late_charges_init(&config, &bump));
    void *memory = aligned_alloc(64, (bump.taken + 63) / 64 * 64);
    assert_non_null(memory);
    memset(memory, 0, bump.taken);
    struct hr_late_charges *charges = hr_late_charges_init(&config, &(struct hr_bump){.at = memory});

    const struct hr_counter counter = hr_touch_counter(&touches.at[0]);
    hr_late_charges_add(charges, counter, 1, (struct hr_unanswered){0}, fixture.now);
    hr_late_charges_add(charges, counter, 0, (struct hr_unanswered){.member = 2, .origin = 1, .id = 7}, fixture.now);
    for (int pass = 0; pass < 2; pass++) { /* the unit drains before the first */
        fixture_pass(&fixture, SECONDS(1));
        assert_false(hr_late_charges_tick(charges, fixture.now));
    }
    assert_int_equal(hr_late_charges_counts(charges).entries, 0);
    free(memory);
    fixture_close(&fixture);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(an_unanswered_charge_of_nothing_does_not_outlive_its_account)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
