/* The fallback's allowances and late charges, on one limiter. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "limiter/decide/model.h"
#include "limiter/fallback/fallback.h"
#include "limiter/fallback/late_charge.h"
#include "limiter/memory/accounts.h"
#include "limiter/persist/range.h"
#include "tests/lib/arrivals.h"
#include "tests/lib/limiter_fixture.h"

static struct fixture fixture;
static struct hr_counter counter;
static struct hr_fallback_result result;

static const struct hr_fallback_view with_copy = {true, 3, 3, 1}, without_copy = {false, 3, 3, 1};

static void load(struct hr_rule rule)
{
    static struct hr_touches touches;
    struct fixture_request request;
    const struct fixture_limit limit = {.name = "a", .key = "user", .rule = rule};
    fixture_load(&fixture, &limit, 1);
    fixture_request("user=ann", 1, &request);
    assert_int_equal(hr_limiter_touches(fixture.limiter, &request.request, &touches), HR_OK);
    counter = hr_touch_counter(&touches.at[0]);
}

static void open_with(struct hr_rule rule)
{
    fixture_open_ample(&fixture);
    load(rule);
}

static struct hr_rule short_rule(int algorithm, uint64_t n)
{
    return algorithm == HR_QUOTA ? quota(n, HR_HOUR, NULL) : any_rule((enum hr_algorithm)algorithm, n);
}

static bool take(struct hr_fallback_view view, uint64_t cost)
{
    const struct hr_request request = {.cost = cost, .serial = ++fixture.serial};
    assert_int_equal(hr_limiter_take_fallback(fixture.limiter, &request, counter, view, fixture.now, &result), HR_OK);
    return result.row.allowed;
}

static uint32_t take_all(struct hr_fallback_view view)
{
    uint32_t admitted = 0;
    while (admitted < 10000 && take(view, 1)) {
        admitted++;
    }
    return admitted;
}

static uint64_t remaining(void)
{
    return fixture_remaining(&fixture, "user=ann", "a");
}

static void a_copy_gives_half_of_what_is_left(void **state)
{
    (void)state;
    for (int algorithm = 0; algorithm < ALGORITHM_COUNT; algorithm++) {
        for (uint64_t left = 0; left <= 20; left++) {
            open_with(any_rule((enum hr_algorithm)algorithm, 20));
            assert_true(fixture_take(&fixture, "user=ann", 20 - left));
            assert_false(take(with_copy, left + 1));
            assert_int_equal(take_all(with_copy), (left + 1) / 2);
            assert_int_equal(remaining(), left);
            fixture_close(&fixture);
        }
    }
}

static void a_spent_copy_reports_the_real_wait(void **state)
{
    (void)state;
    open_with(quota(20, HR_MONTH, NULL));
    assert_true(fixture_take(&fixture, "user=ann", 20));
    assert_false(fixture_take(&fixture, "user=ann", 1));
    assert_false(take(with_copy, 1));
    assert_int_equal(result.row.retry_after_ms, fixture.decision.retry_after_ms);
    assert_false(take(without_copy, 1)); /* an incomplete copy is enough to deny */
    fixture_close(&fixture);
}

static void a_long_limit_gets_an_advance_and_then_its_average_rate(void **state)
{
    (void)state;
    const struct hr_rule rules[] = {quota(7200, HR_DAY, NULL), bucket(HR_GCRA, 7200, DAYS(1), 7200),
                                    window(HR_FIXED_WINDOW, 7200, DAYS(1)), window(HR_SLIDING_WINDOW, 7200, DAYS(1)),
                                    window(HR_SLIDING_LOG, 7200, DAYS(1))};
    const struct hr_fallback_view cut_off = {.live_nodes = 1, .nodes = 3, .workers = 2};
    for (size_t i = 0; i < COUNT(rules); i++) {
        open_with(rules[i]);
        assert_int_equal(take_all(cut_off), 72 / 6);
        fixture_pass(&fixture, SECONDS(360));
        assert_int_equal(take_all(cut_off), 30 / 6);
        fixture_close(&fixture);
    }
    open_with(quota(5, HR_YEAR, NULL));
    assert_int_equal(take_all(cut_off), 1);
    fixture_close(&fixture);
}

static void a_short_rate_is_divided_among_live_nodes_and_stays_spent(void **state)
{
    (void)state;
    static const struct {
        uint32_t nodes, admitted;
    } rows[] = {{4, 5}, {2, 5}, {4, 0}, {1, 10}, {2, 0}, {1, 0}, {4, 0}};
    for (int algorithm = 0; algorithm < ALGORITHM_COUNT; algorithm++) {
        open_with(short_rule(algorithm, 20));
        for (size_t i = 0; i < COUNT(rows); i++) {
            assert_int_equal(take_all((struct hr_fallback_view){false, rows[i].nodes, 4, 1}), rows[i].admitted);
        }
        assert_int_equal(remaining(), 20);
        fixture_close(&fixture);
    }
    open_with(bucket(HR_TOKEN_BUCKET, 30, SECONDS(1), 60));
    assert_int_equal(take_all(without_copy), 20);
    fixture_pass(&fixture, SECONDS(1));
    assert_int_equal(take_all(without_copy), 10);
    fixture_close(&fixture);
}

static void only_a_cost_above_the_whole_limit_never_fits(void **state)
{
    (void)state;
    for (int i = 0; i < 2 * ALGORITHM_COUNT; i++) {
        const struct hr_fallback_view view = i % 2 == 0 ? with_copy : without_copy;
        open_with(any_rule((enum hr_algorithm)(i / 2), 100));
        assert_false(take(view, 101));
        assert_int_equal(result.row.retry_after_ms, HR_NEVER_MS);
        assert_true(take(view, 60));
        assert_false(take(view, 60));
        assert_in_range(result.row.retry_after_ms, 1, HR_FALLBACK_RETRY_MS);
        assert_true(take(view, 0));
        fixture_close(&fixture);
    }
}

/* Each load frees the previous limit set, so the sanitizer sees a rule that still points into it. */
static void an_allowance_stays_spent_when_the_limit_changes(void **state)
{
    (void)state;
    open_with(quota(20, HR_DAY, NULL));
    assert_int_equal(take_all(with_copy), 10);
    load(quota(40, HR_MONTH, NULL));
    fixture_sweep(&fixture);
    assert_int_equal(take_all(with_copy), 10);
    load(quota(20, HR_DAY, NULL));
    assert_int_equal(take_all(with_copy), 0);
    fixture_close(&fixture);
}

static struct hr_late_charge charge_of(uint64_t units)
{
    struct hr_late_charge charge = {0};
    hr_limiter_age_charge(fixture.limiter, counter, &charge, fixture.now);
    charge.units = units;
    return charge;
}

static void book(uint64_t serial, struct hr_late_charge charge)
{
    const struct hr_id128 ticket = {1, serial};
    assert_int_equal(hr_limiter_book_charge(fixture.limiter, counter, ticket, charge, fixture.now), HR_OK);
}

/* Bob's counter is charged at once, and Ann's 50 s late. Both make further requests in between, from the
 * start or only just before the charge arrives. */
static void a_late_charge_expires_when_a_timely_one_would(void **state)
{
    (void)state;
    const enum hr_algorithm algorithms[] = {HR_SLIDING_WINDOW, HR_SLIDING_LOG};
    for (uint32_t round = 0; round < 2 * 2 * 30; round++) {
        const uint32_t requests = round / 4, first = round / 2 % 2 == 0 ? 0 : 50 - requests;
        struct hr_rule rule = any_rule(algorithms[round % 2], 100);
        rule.period_ns = 60 * HR_NS_PER_S;
        open_with(rule);
        fixture_pass(&fixture, (hr_ns)round * HR_NS_PER_S);
        const struct hr_late_charge charge = charge_of(30);
        assert_true(fixture_take(&fixture, "user=bob", 30));
        for (uint32_t second = 0; second < 190; second++) {
            if (second >= first && second < first + requests) {
                assert_true(fixture_take(&fixture, "user=ann", 1) && fixture_take(&fixture, "user=bob", 1));
            }
            if (second == 50) {
                book(0, charge);
            }
            assert_true(second < 50 || remaining() == fixture_remaining(&fixture, "user=bob", "a"));
            fixture_pass(&fixture, HR_NS_PER_S);
        }
        fixture_close(&fixture);
    }
}

static void a_ticket_is_booked_once_and_only_while_it_counts(void **state)
{
    (void)state;
    for (int algorithm = 0; algorithm < HR_CONCURRENCY; algorithm++) {
        open_with(any_rule((enum hr_algorithm)algorithm, 20));
        const struct hr_late_charge charge = charge_of(3);
        for (uint64_t i = 0; i < 6; i++) {
            book(i % 2, charge);
            fixture_sweep(&fixture);
        }
        assert_int_equal(remaining(), 14);
        hr_limiter_drop_receipt(fixture.limiter, counter.id, (struct hr_id128){1, 0}, fixture.now);
        hr_limiter_drop_receipt(fixture.limiter, counter.id, (struct hr_id128){1, 1}, fixture.now);
        assert_int_equal(fixture_counters(&fixture), 1);
        fixture_pass(&fixture, DAYS(1));
        book(2, charge);
        assert_int_equal(remaining(), 20);
        fixture_close(&fixture);
    }
}

static void a_bucket_repays_what_has_not_drained(void **state)
{
    (void)state;
    open_with(bucket(HR_TOKEN_BUCKET, 1, SECONDS(1), 20));
    const struct hr_late_charge charge = charge_of(10);
    fixture_pass(&fixture, SECONDS(4));
    assert_true(fixture_take(&fixture, "user=ann", 20));
    book(0, charge);
    assert_false(fixture_take(&fixture, "user=ann", 1));
    assert_int_equal(fixture.decision.retry_after_ms, 7000);
    fixture_close(&fixture);
}

static void a_lease_shows_that_the_fallback_granted_it_and_in_which_region(void **state)
{
    (void)state;
    open_with(any_rule(HR_CONCURRENCY, 20));
    fixture.limiter->usage.regions = (struct hr_usage_regions){.count = 2, .self = 1, .tags = {7, 9}};
    assert_true(take(with_copy, 1));
    const struct hr_id128 lease = result.row.lease;
    assert_true(hr_id128_equal(hr_usage_sign_lease(lease, 9), lease));
    assert_true(hr_limiter_is_unadopted(fixture.limiter, lease));
    const struct hr_late_charge slots = {.units = 1, .since = fixture.now.steady};
    assert_int_equal(hr_limiter_adopt_lease(fixture.limiter, counter, lease, slots, fixture.now), HR_OK);
    assert_false(hr_limiter_is_unadopted(fixture.limiter, lease));
    fixture_close(&fixture);
}

/* --- full memory --- */

#define ROOM 3200

static const char *select_user(uint32_t number)
{
    static struct hr_touches touches;
    static char text[32];
    struct fixture_request request;
    (void)snprintf(text, sizeof(text), "user=%u", number);
    fixture_request(text, 1, &request);
    assert_int_equal(hr_limiter_touches(fixture.limiter, &request.request, &touches), HR_OK);
    counter = hr_touch_counter(&touches.at[0]);
    return text;
}

static void open_pool(enum hr_algorithm algorithm)
{
    fixture_open(&fixture, (struct hr_limiter_sizes){.counters_max = ROOM, .log_blocks_max = ROOM, .limits_max = 1});
    load(any_rule(algorithm, 100));
}

/* Customers who have spent 40 of 100 fill the pool, as far as their limit may. Returns their number. */
static uint32_t open_full(enum hr_algorithm algorithm)
{
    uint32_t count = 0;
    open_pool(algorithm);
    while (count < ROOM && fixture_try(&fixture, select_user(count), 40) == HR_OK) {
        count++;
    }
    assert_in_range(count, ROOM * 99 / 100, ROOM);
    return count;
}

static void expect_all_left(uint32_t count, uint64_t units)
{
    for (uint32_t i = 0; i < count; i++) {
        assert_int_equal(fixture_remaining(&fixture, select_user(i), "a"), units);
    }
}

static void a_full_pool_serves_everybody_and_keeps_what_is_spent(void **state)
{
    (void)state;
    for (enum hr_algorithm algorithm = 0; algorithm < HR_CONCURRENCY; algorithm++) {
        const uint32_t count = open_full(algorithm);
        (void)select_user(0);
        const uint32_t allowance = take_all(without_copy); /* of a quota, a single unit */
        assert_in_range(allowance, 1, 33);
        for (uint32_t i = 1; i < count; i++) {
            (void)select_user(i);
            assert_true(take(with_copy, 2));
        }
        (void)select_user(0);
        assert_false(take(without_copy, 1));
        expect_all_left(count, 60);
        fixture_close(&fixture);
    }
}

static void a_new_customer_takes_the_room_of_a_fallback_counter(void **state)
{
    (void)state;
    for (enum hr_algorithm algorithm = 0; algorithm < HR_CONCURRENCY; algorithm++) {
        fixture_open(&fixture,
                     (struct hr_limiter_sizes){.counters_max = ROOM, .log_blocks_max = ROOM, .limits_max = 1});
        load(any_rule(algorithm, 100));
        for (uint32_t i = 0; i < 2 * ROOM; i++) {
            (void)select_user(i);
            assert_true(take(with_copy, 1));
        }
        assert_int_equal(hr_limiter_memory_level(fixture.limiter), HR_MEMORY_AMPLE);
        for (uint32_t i = 0; i < ROOM * 9 / 10; i++) {
            assert_true(fixture_take(&fixture, select_user(i), 1));
        }
        expect_all_left(ROOM * 9 / 10, 99);
        fixture_close(&fixture);
    }
}

static void charges_wait_for_room_for_their_receipts(void **state)
{
    (void)state;
    const struct hr_id128 ticket = {1, 1};
    for (enum hr_algorithm algorithm = 0; algorithm < HR_CONCURRENCY; algorithm++) {
        const uint32_t count = open_full(algorithm), at_a_time = hr_pool_margin(ROOM) / 2;
        uint32_t closed = 0;
        for (uint32_t i = 0; i < count; i++) {
            (void)select_user(i);
            assert_true(take(with_copy, 1));
            if (i >= at_a_time) {
                assert_int_equal(hr_limiter_book_charge(fixture.limiter, counter, ticket, charge_of(1), fixture.now),
                                 HR_E_FULL);
                (void)select_user(closed++);
                book(1, charge_of(1)); /* a repeat finds its receipt */
                hr_limiter_drop_receipt(fixture.limiter, counter.id, ticket, fixture.now);
                (void)select_user(i);
            }
            book(1, charge_of(1));
        }
        expect_all_left(count, 59);
        fixture_close(&fixture);
    }
}

static void a_full_pool_of_quotas_fits_again_at_a_start_with_its_receipts(void **state)
{
    (void)state;
    const struct hr_id128 ticket = {1, 1};
    const uint32_t count = open_full(HR_QUOTA), receipts = hr_pool_margin(ROOM) / 2;
    for (uint32_t i = 0; i < receipts; i++) {
        (void)select_user(i);
        book(1, charge_of(1));
    }
    struct fixture before = fixture;
    open_pool(HR_QUOTA);

    struct hr_range_cursor cursor;
    struct hr_counter_snapshot snapshot;
    struct hr_lease_snapshot lease;
    enum hr_range_kind kind;
    uint32_t restored = 0;
    hr_range_cursor_init(&cursor, (struct hr_range){0, UINT64_MAX});
    while ((kind = hr_limiter_range_next(before.limiter, &cursor, HR_RANGE_EXACT, before.now, &snapshot, &lease)) !=
           HR_RANGE_END) {
        if (kind == HR_RANGE_COUNTER) {
            assert_int_equal(receive_counter(fixture.limiter, HR_FROM_STORE, &snapshot, 0, fixture.now), HR_OK);
            restored++;
        }
    }
    assert_int_equal(restored, count + receipts);

    /* Further receipts stop in time to leave fallback counters their room. */
    uint32_t booked = receipts;
    do {
        (void)select_user(booked++);
    } while (hr_limiter_book_charge(fixture.limiter, counter, ticket, charge_of(1), fixture.now) == HR_OK);
    assert_true(count + booked - 1 <= ROOM + receipts);
    assert_true(take(with_copy, 1));
    fixture_close(&before);
    fixture_close(&fixture);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_copy_gives_half_of_what_is_left),
        cmocka_unit_test(a_spent_copy_reports_the_real_wait),
        cmocka_unit_test(a_long_limit_gets_an_advance_and_then_its_average_rate),
        cmocka_unit_test(a_short_rate_is_divided_among_live_nodes_and_stays_spent),
        cmocka_unit_test(only_a_cost_above_the_whole_limit_never_fits),
        cmocka_unit_test(an_allowance_stays_spent_when_the_limit_changes),
        cmocka_unit_test(a_late_charge_expires_when_a_timely_one_would),
        cmocka_unit_test(a_ticket_is_booked_once_and_only_while_it_counts),
        cmocka_unit_test(a_bucket_repays_what_has_not_drained),
        cmocka_unit_test(a_lease_shows_that_the_fallback_granted_it_and_in_which_region),
        cmocka_unit_test(a_full_pool_serves_everybody_and_keeps_what_is_spent),
        cmocka_unit_test(a_new_customer_takes_the_room_of_a_fallback_counter),
        cmocka_unit_test(charges_wait_for_room_for_their_receipts),
        cmocka_unit_test(a_full_pool_of_quotas_fits_again_at_a_start_with_its_receipts),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
