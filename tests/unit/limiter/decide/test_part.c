/* Parts of a request: which counters it touches, deciding some of them, and giving back what was taken. Random streams
 * print their seed where they fail. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#include "base/rng.h"
#include "limiter/adjust/adjust.h"
#include "limiter/algorithm/lease.h"
#include "limiter/decide/part.h"
#include "tests/lib/limiter_fixture.h"

static const struct hr_limiter_sizes small = {
    .counters_max = 8, .leases_max = 16, .log_blocks_max = 16, .limits_max = 4};

static struct hr_touches touches;
static struct hr_decision decision;
static struct hr_taken taken[HR_TOUCHED_MAX];

static void look(struct fixture *fixture, const char *attributes)
{
    struct fixture_request request;
    fixture_request(attributes, 1, &request);
    assert_int_equal(hr_limiter_touches(fixture->limiter, &request.request, &touches), HR_OK);
}

/* Takes from the touched counters of the bits in `which`. Returns how many gave; the decision says whether. */
static uint32_t take(struct fixture *fixture, const char *attributes, uint64_t cost, unsigned which)
{
    struct fixture_request request;
    struct hr_counter asked[HR_TOUCHED_MAX];
    uint32_t count = 0, taken_count = 99;
    look(fixture, attributes);
    for (uint32_t i = 0; i < touches.count; i++) {
        if ((which >> i & 1U) != 0) {
            asked[count++] = hr_touch_counter(&touches.at[i]);
        }
    }
    fixture_request(attributes, cost, &request);
    request.request.serial = ++fixture->serial;
    const struct hr_counters part = {asked, count};
    assert_int_equal(
        hr_limiter_take_part(fixture->limiter, &request.request, part, fixture->now, &decision, taken, &taken_count),
        HR_OK);
    assert_int_equal(decision.row_count, count);
    return taken_count;
}

static void give(struct fixture *fixture, const struct hr_taken *what, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        hr_limiter_give_back(fixture->limiter, &what[i], fixture->now);
    }
}

static void only_the_counters_asked_of_are_decided_and_charged(void **state)
{
    (void)state;
    struct fixture fixture;
    const struct fixture_limit limits[] = {
        {.name = "a", .key = "user", .rule = window(HR_FIXED_WINDOW, 3, SECONDS(100))},
        {.name = "b", .key = "user", .rule = window(HR_FIXED_WINDOW, 5, SECONDS(100))},
        {.name = "c", .key = "plan", .rule = window(HR_FIXED_WINDOW, 9, SECONDS(100))},
    };
    fixture_open_ample(&fixture);
    fixture_load(&fixture, limits, COUNT(limits));
    assert_int_equal(take(&fixture, "user=ann plan=pro", 2, 5), 2);
    assert_true(decision.allowed);
    assert_int_equal(fixture_remaining(&fixture, "user=ann plan=pro", "a"), 1);
    assert_int_equal(fixture_remaining(&fixture, "user=ann plan=pro", "b"), 5);
    assert_int_equal(fixture_remaining(&fixture, "user=ann plan=pro", "c"), 7);
    assert_int_equal(take(&fixture, "user=ann plan=pro", 2, 7), 0); /* a denies */
    assert_false(decision.allowed);
    assert_int_equal(fixture_remaining(&fixture, "user=ann plan=pro", "c"), 7);
    assert_int_equal(take(&fixture, "user=ann plan=pro", 2, 6), 2);
    assert_true(decision.allowed);
    fixture_close(&fixture);
}

static void a_counter_of_a_limit_that_is_not_in_force_is_not_found(void **state)
{
    (void)state;
    struct fixture fixture;
    struct fixture_request request;
    const struct fixture_limit limit = {.name = "a", .key = "user", .rule = window(HR_FIXED_WINDOW, 3, SECONDS(100))};
    const struct hr_counter strange = {.id = {1, 2}, .name = 3};
    uint32_t taken_count = 99;
    fixture_open_ample(&fixture);
    fixture_load(&fixture, &limit, 1);
    fixture_request("user=ann", 1, &request);
    const struct hr_counters part = {&strange, 1};
    assert_int_equal(
        hr_limiter_take_part(fixture.limiter, &request.request, part, fixture.now, &decision, taken, &taken_count),
        HR_E_NOT_FOUND);
    assert_int_equal(taken_count, 0);
    assert_int_equal(hr_limiter_adjust_part(fixture.limiter, &request.request,
                                            (struct hr_adjustment){.kind = HR_ADJUST_REFUND}, part, fixture.now),
                     HR_E_NOT_FOUND);
    fixture_close(&fixture);
}

static void a_refund_of_a_part_leaves_the_rest_charged(void **state)
{
    (void)state;
    struct fixture fixture;
    struct fixture_request request;
    const struct fixture_limit limits[] = {
        {.name = "a", .key = "user", .rule = window(HR_FIXED_WINDOW, 9, SECONDS(100))},
        {.name = "b", .key = "user", .rule = window(HR_FIXED_WINDOW, 9, SECONDS(100))},
    };
    fixture_open_ample(&fixture);
    fixture_load(&fixture, limits, COUNT(limits));
    assert_true(fixture_take(&fixture, "user=ann", 4));
    look(&fixture, "user=ann");
    fixture_request("user=ann", 3, &request);
    const struct hr_counter second = hr_touch_counter(&touches.at[1]);
    const struct hr_counters part = {&second, 1};
    assert_int_equal(hr_limiter_adjust_part(fixture.limiter, &request.request,
                                            (struct hr_adjustment){.kind = HR_ADJUST_REFUND}, part, fixture.now),
                     HR_OK);
    assert_int_equal(fixture_remaining(&fixture, "user=ann", "a"), 5);
    assert_int_equal(fixture_remaining(&fixture, "user=ann", "b"), 8);
    fixture_close(&fixture);
}

/* Every algorithm, and a pause of any length between take and give: as if nothing had been taken. */
static void what_is_given_back_leaves_no_trace(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 4000; seed++) {
        struct hr_rng rng = {seed};
        const struct fixture_limit limit = {
            .name = "a", .key = "user", .rule = any_rule((enum hr_algorithm)(seed % ALGORITHM_COUNT), 20)};
        struct fixture with, without;
        fixture_open(&with, small);
        fixture_open(&without, small);
        fixture_load(&with, &limit, 1);
        fixture_load(&without, &limit, 1);
        uint64_t before = hr_rng_below(&rng, 12);
        if (before > 0) {
            assert_true(fixture_take(&with, "user=ann", before) && fixture_take(&without, "user=ann", before));
        }
        int64_t pause = (int64_t)hr_rng_below(&rng, (uint64_t)SECONDS(80));
        fixture_pass(&with, pause);
        fixture_pass(&without, pause);
        assert_int_equal(take(&with, "user=ann", 1 + hr_rng_below(&rng, 8), 1), 1);
        bool is_long = hr_rng_chance(&rng, 1, 3);
        pause = (int64_t)hr_rng_below(&rng, (uint64_t)(is_long ? SECONDS(300) : MS(100)));
        fixture_pass(&with, pause);
        fixture_pass(&without, pause);
        give(&with, taken, 1);
        for (uint32_t i = 0; i < 4; i++) {
            uint64_t left = fixture_remaining(&with, "user=ann", "a");
            uint64_t expected = fixture_remaining(&without, "user=ann", "a");
            if (left != expected) {
                fail_msg("seed %llu, look %u: %llu left, not %llu", (unsigned long long)seed, i,
                         (unsigned long long)left, (unsigned long long)expected);
            }
            pause = (int64_t)hr_rng_below(&rng, (uint64_t)SECONDS(40));
            fixture_pass(&with, pause);
            fixture_pass(&without, pause);
        }
        fixture_close(&with);
        fixture_close(&without);
    }
}

/* With others in between that both admit: never fuller than if nothing had been taken, and where no time passes,
 * exactly as full. */
static void what_is_given_back_and_taken_again_was_admitted_once(void **state)
{
    (void)state;
    struct fixture fixture;
    struct hr_taken kept;
    const struct fixture_limit limit = {.name = "a", .key = "user", .rule = window(HR_FIXED_WINDOW, 9, SECONDS(100))};
    fixture_open_ample(&fixture);
    fixture_load(&fixture, &limit, 1);
    static const uint64_t told[] = {1, 1, 2, 3}; /* the first is given back, and what is told never goes down */
    for (uint32_t i = 0; i < COUNT(told); i++) {
        assert_int_equal(take(&fixture, "user=ann", 1, 1), 1);
        assert_int_equal(hr_limiter_tally(fixture.limiter, 0).admitted, told[i]);
        kept = taken[0];
        give(&fixture, &kept, i == 0 ? 1 : 0);
        assert_int_equal(hr_limiter_tally(fixture.limiter, 0).admitted, told[i]);
    }
    fixture_close(&fixture);
}

static void what_is_given_back_is_never_more_than_what_was_taken(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 4000; seed++) {
        struct hr_rng rng = {seed};
        const struct fixture_limit limit = {
            .name = "a", .key = "user", .rule = any_rule((enum hr_algorithm)(seed % ALGORITHM_COUNT), 60)};
        struct fixture with, without;
        fixture_open(&with, small);
        fixture_open(&without, small);
        fixture_load(&with, &limit, 1);
        fixture_load(&without, &limit, 1);
        bool is_still = hr_rng_chance(&rng, 1, 2);
        assert_int_equal(take(&with, "user=ann", 1 + hr_rng_below(&rng, 20), 1), 1);
        struct hr_taken first = taken[0];
        for (uint32_t i = 0; i < 6; i++) {
            int64_t pause = is_still ? 0 : (int64_t)hr_rng_below(&rng, (uint64_t)SECONDS(40));
            fixture_pass(&with, pause);
            fixture_pass(&without, pause);
            uint64_t cost = 1 + hr_rng_below(&rng, 5);
            if (fixture_peek(&with, "user=ann", cost)) {
                assert_true(fixture_take(&with, "user=ann", cost) && fixture_take(&without, "user=ann", cost));
            }
        }
        give(&with, &first, 1);
        for (uint32_t i = 0; i < 6; i++) {
            uint64_t left = fixture_remaining(&with, "user=ann", "a");
            uint64_t expected = fixture_remaining(&without, "user=ann", "a");
            if (left > expected || (is_still && left != expected)) {
                fail_msg("seed %llu: %llu left, not %llu", (unsigned long long)seed, (unsigned long long)left,
                         (unsigned long long)expected);
            }
            int64_t pause = (int64_t)hr_rng_below(&rng, (uint64_t)SECONDS(40));
            fixture_pass(&with, pause);
            fixture_pass(&without, pause);
        }
        fixture_close(&with);
        fixture_close(&without);
    }
}

static void a_counter_whose_rule_has_changed_keeps_the_charge(void **state)
{
    (void)state;
    struct fixture fixture;
    struct fixture_limit limit = {.name = "a", .key = "user", .rule = bucket(HR_TOKEN_BUCKET, 1, SECONDS(100), 10)};
    fixture_open_ample(&fixture);
    fixture_load(&fixture, &limit, 1);
    assert_int_equal(take(&fixture, "user=ann", 4, 1), 1);
    limit.rule.capacity = 20;
    fixture_load(&fixture, &limit, 1);
    give(&fixture, taken, 1);
    assert_int_equal(fixture_remaining(&fixture, "user=ann", "a"), 16);
    fixture_close(&fixture);
}

static void a_shadow_is_charged_and_given_back_and_never_denies(void **state)
{
    (void)state;
    struct fixture fixture;
    const struct fixture_limit limits[] = {
        {.name = "a", .key = "user", .rule = window(HR_FIXED_WINDOW, 9, SECONDS(100))},
        {.name = "b", .key = "user", .rule = window(HR_FIXED_WINDOW, 2, SECONDS(100)), .mode = HR_SHADOW},
    };
    fixture_open_ample(&fixture);
    fixture_load(&fixture, limits, COUNT(limits));
    assert_int_equal(take(&fixture, "user=ann", 2, 3), 2);
    give(&fixture, taken, 2);
    assert_int_equal(fixture_remaining(&fixture, "user=ann", "b"), 2);
    assert_int_equal(take(&fixture, "user=ann", 3, 3), 2);
    assert_int_equal(taken[1].cost, 0); /* only its entry in the shadow log is to be undone */
    assert_true(decision.allowed);
    assert_false(decision.rows[1].allowed);
    fixture_close(&fixture);
}

static void a_lease_tells_its_counter(void **state)
{
    (void)state;
    struct fixture fixture;
    const struct fixture_limit limit = {.name = "a", .key = "user", .rule = slots(3, SECONDS(60))};
    fixture_open_ample(&fixture);
    fixture_load(&fixture, &limit, 1);
    for (int i = 0; i < 3; i++) {
        assert_int_equal(take(&fixture, "user=ann", 1, 1), 1);
        assert_true(decision.rows[0].has_lease);
        assert_int_equal(decision.rows[0].lease.hi >> (64 - HR_LEASE_COUNTER_BITS),
                         decision.rows[0].counter.hi >> (64 - HR_LEASE_COUNTER_BITS));
    }
    struct hr_id128 lease = decision.rows[0].lease;
    give(&fixture, taken, 1);
    assert_false(hr_limiter_release(fixture.limiter, lease, fixture.now));
    assert_int_equal(fixture_remaining(&fixture, "user=ann", "a"), 1);
    fixture_close(&fixture);
}

static void a_charge_from_before_a_reset_is_not_taken_from_the_new_count(void **state)
{
    (void)state;
    for (int algorithm = 0; algorithm < HR_CONCURRENCY; algorithm++) {
        struct fixture fixture;
        struct fixture_request request;
        const struct fixture_limit limit = {
            .name = "a", .key = "user", .rule = any_rule((enum hr_algorithm)algorithm, 10)};
        fixture_open_ample(&fixture);
        fixture_load(&fixture, &limit, 1);
        assert_int_equal(take(&fixture, "user=bob", 2, 1), 1);
        const struct hr_taken of_bob = taken[0];
        assert_int_equal(take(&fixture, "user=ann", 2, 1), 1);
        const struct hr_taken before = taken[0];
        fixture_request("user=ann", 1, &request);
        const struct hr_adjustment reset = {.kind = HR_ADJUST_RESET};
        assert_int_equal(hr_limiter_adjust(fixture.limiter, &request.request, reset, fixture.now), HR_OK);
        assert_int_equal(take(&fixture, "user=ann", 3, 1), 1);
        give(&fixture, &before, 1);
        give(&fixture, &of_bob, 1);
        assert_int_equal(fixture_remaining(&fixture, "user=ann", "a"), 7);
        assert_int_equal(fixture_remaining(&fixture, "user=bob", "a"), 10);
        give(&fixture, taken, 1);
        assert_int_equal(fixture_remaining(&fixture, "user=ann", "a"), 10);
        fixture_close(&fixture);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_the_counters_asked_of_are_decided_and_charged),
        cmocka_unit_test(a_counter_of_a_limit_that_is_not_in_force_is_not_found),
        cmocka_unit_test(a_refund_of_a_part_leaves_the_rest_charged),
        cmocka_unit_test(what_is_given_back_leaves_no_trace),
        cmocka_unit_test(what_is_given_back_and_taken_again_was_admitted_once),
        cmocka_unit_test(what_is_given_back_is_never_more_than_what_was_taken),
        cmocka_unit_test(a_counter_whose_rule_has_changed_keeps_the_charge),
        cmocka_unit_test(a_charge_from_before_a_reset_is_not_taken_from_the_new_count),
        cmocka_unit_test(a_shadow_is_charged_and_given_back_and_never_denies),
        cmocka_unit_test(a_lease_tells_its_counter),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
