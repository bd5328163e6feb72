#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

#include "limiter/adjust/adjust.h"
#include "region/fallback/late_charges.h"
#include "region/fallback/late_charges_state.h"
#include "region/fallback/late_charges_wire.h"
#include "tests/lib/reading.h"

static enum hr_place_kind owner;

static struct hr_place place_of(const void *context, uint32_t partition, hr_ns now)
{
    (void)context;
    (void)partition;
    (void)now;
    return (struct hr_place){.kind = owner};
}

static struct hr_heard heard_of(const void *context, uint64_t member, hr_ns now)
{
    (void)context;
    (void)member;
    return (struct hr_heard){now, now};
}

/* No counter has an owner at first. No other member is known, so nothing is sent. */
static struct hr_late_charges *new_charges(const struct fixture *fixture, void **ret_memory)
{
    static struct hr_members members;
    const struct hr_late_charges_config config = {.entries_max = 8,
                                                  .calls_max = 8,
                                                  .self = 1,
                                                  .limiter = fixture->limiter,
                                                  .members = &members,
                                                  .places = {.of = place_of, .heard = heard_of}};
    struct hr_bump bump = {0};
    owner = HR_PLACE_NOBODY;
    assert_null(hr_late_charges_init(&config, &bump));
    *ret_memory = aligned_alloc(64, (bump.taken + 63) / 64 * 64);
    assert_non_null(*ret_memory);
    memset(*ret_memory, 0, bump.taken);
    return hr_late_charges_init(&config, &(struct hr_bump){.at = *ret_memory});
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

    void *memory;
    struct hr_late_charges *charges = new_charges(&fixture, &memory);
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

static void an_outage_over_midnight_is_charged_to_both_days(void **state)
{
    (void)state;
    static struct fixture fixture;
    static struct hr_touches touches;
    const struct fixture_limit limit = {.name = "all", .rule = quota(100, HR_DAY, NULL), .keep_previous = true};
    fixture_open_ample(&fixture);
    fixture_load(&fixture, &limit, 1);
    assert_int_equal(hr_limiter_touches(fixture.limiter, &(struct hr_request){.cost = 1}, &touches), HR_OK);
    void *memory;
    struct hr_late_charges *charges = new_charges(&fixture, &memory);
    fixture_pass(&fixture, SECONDS(6399));
    hr_late_charges_add(charges, hr_touch_counter(&touches.at[0]), 30, (struct hr_unanswered){0}, fixture.now);
    fixture_pass(&fixture, SECONDS(2));
    hr_late_charges_add(charges, hr_touch_counter(&touches.at[0]), 4, (struct hr_unanswered){0}, fixture.now);
    owner = HR_PLACE_HERE;
    fixture_pass(&fixture, SECONDS(1));
    assert_true(hr_late_charges_tick(charges, fixture.now));
    assert_usage(&fixture, "user=ann", 4, 30);
    assert_int_equal(hr_late_charges_counts(charges).entries, 0);
    assert_int_equal(fixture_counters(&fixture), 2);
    free(memory);
    fixture_close(&fixture);
}

/* The units were a second old when they were sent, and their message took 400 ms. They count for a minute in all. The
 * owner allows for drift, which adds 0.8 ms to their age. */
static void assert_transit_counts(struct hr_rule rule, enum hr_late_charges_verb verb)
{
    static struct fixture fixture;
    static struct hr_touches touches;
    const struct fixture_limit limit = {.name = "all", .rule = rule};
    fixture_open_ample(&fixture);
    fixture_load(&fixture, &limit, 1);
    assert_int_equal(hr_limiter_touches(fixture.limiter, &(struct hr_request){.cost = 1}, &touches), HR_OK);
    void *memory;
    struct hr_late_charges *charges = new_charges(&fixture, &memory);
    owner = HR_PLACE_HERE;
    fixture_pass(&fixture, SECONDS(2));

    const struct hr_counter counter = hr_touch_counter(&touches.at[0]);
    const struct hr_late_charges_item item = {
        .verb = verb, .counter = counter, .ticket = {counter.id.hi, 1}, .units = 1, .age_ns = SECONDS(1)};
    uint8_t message[256];
    struct hr_le_writer out = hr_le_writer_of(message, sizeof(message));
    hr_wire_begin_calls(&out, (struct hr_wire_age){.stamp = fixture.now.steady});
    hr_wire_put_late_charges_item(&out, &item);
    fixture_pass(&fixture, 400 * HR_NS_PER_MS);
    hr_late_charges_receive(charges, 2, (struct hr_span){(const char *)message, out.used}, fixture.now);

    fixture_pass(&fixture, 58599 * HR_NS_PER_MS);
    assert_int_equal(fixture_remaining(&fixture, "user=ann", "all"), rule.capacity - 1);
    fixture_pass(&fixture, HR_NS_PER_MS);
    assert_int_equal(fixture_remaining(&fixture, "user=ann", "all"), rule.capacity);
    free(memory);
    fixture_close(&fixture);
}

static void a_slow_message_does_not_prolong_an_adopted_lease(void **state)
{
    (void)state;
    struct hr_rule rule = any_rule(HR_CONCURRENCY, 10);
    rule.ttl_ns = SECONDS(60);
    assert_transit_counts(rule, HR_LATE_CHARGES_ADOPT);
}

static void a_slow_message_does_not_prolong_a_late_charge(void **state)
{
    (void)state;
    struct hr_rule rule = any_rule(HR_SLIDING_LOG, 10);
    rule.period_ns = SECONDS(60);
    assert_transit_counts(rule, HR_LATE_CHARGES_CHARGE);
}

/* A check with an id is charged only when its claim has been answered, here after 40 s. */
static void a_charge_that_waited_for_its_claim_keeps_its_age(void **state)
{
    (void)state;
    static struct fixture fixture;
    static struct hr_touches touches;
    struct fixture_limit limit = {.name = "all", .rule = any_rule(HR_SLIDING_LOG, 10)};
    limit.rule.period_ns = SECONDS(60);
    fixture_open_ample(&fixture);
    fixture_load(&fixture, &limit, 1);
    assert_int_equal(hr_limiter_touches(fixture.limiter, &(struct hr_request){.cost = 1}, &touches), HR_OK);
    void *memory;
    struct hr_late_charges *charges = new_charges(&fixture, &memory);
    const struct hr_counter counter = hr_touch_counter(&touches.at[0]);
    struct hr_late_charge charge = {0};
    hr_limiter_age_charge(fixture.limiter, counter, &charge, fixture.now);
    charge.units = 7;
    fixture_pass(&fixture, SECONDS(40));
    hr_late_add(charges, counter, charge, (struct hr_unanswered){0}, fixture.now);
    owner = HR_PLACE_HERE;
    fixture_pass(&fixture, SECONDS(1));
    assert_true(hr_late_charges_tick(charges, fixture.now));
    fixture_pass(&fixture, SECONDS(19) - 1);
    assert_int_equal(fixture_remaining(&fixture, "user=ann", "all"), 3);
    fixture_pass(&fixture, 1);
    assert_int_equal(fixture_remaining(&fixture, "user=ann", "all"), 10);
    free(memory);
    fixture_close(&fixture);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_unanswered_charge_of_nothing_does_not_outlive_its_account),
        cmocka_unit_test(an_outage_over_midnight_is_charged_to_both_days),
        cmocka_unit_test(a_slow_message_does_not_prolong_an_adopted_lease),
        cmocka_unit_test(a_slow_message_does_not_prolong_a_late_charge),
        cmocka_unit_test(a_charge_that_waited_for_its_claim_keeps_its_age),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
