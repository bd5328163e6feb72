/* Fixed windows from first use: what opens one, and that its end survives every move of the counter. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "limiter/adjust/adjust.h"
#include "limiter/fallback/fallback.h"
#include "limiter/fallback/late_charge.h"
#include "limiter/persist/range.h"
#include "limiter/persist/save.h"
#include "tests/lib/arrivals.h"
#include "tests/lib/limiter_fixture.h"

#define ANN "user=ann"
#define HOUR_S INT64_C(3600)

/* The nodes start 800 s into an hour of the clock. */
#define CLOCK_LEFT_S (HOUR_S - FIXTURE_START_S % HOUR_S)

static struct fixture node, other;

static struct fixture_limit hourly(enum hr_window_start starts)
{
    struct fixture_limit limit = {.name = "l", .key = "user", .rule = window(HR_FIXED_WINDOW, 1000, SECONDS(HOUR_S))};
    limit.rule.starts = starts;
    return limit;
}

static void open_node(struct fixture *fixture, struct fixture_limit limit)
{
    fixture_open(fixture, (struct hr_limiter_sizes){.counters_max = 64,
                                                    .leases_max = 4,
                                                    .log_blocks_max = 4,
                                                    .limits_max = 4,
                                                    .reserves_max = 8,
                                                    .saves = true});
    fixture_load(fixture, &limit, 1);
}

static int open_both(void **state)
{
    (void)state;
    open_node(&node, hourly(HR_STARTS_FIRST_USE));
    open_node(&other, hourly(HR_STARTS_FIRST_USE));
    return 0;
}

static int close_both(void **state)
{
    (void)state;
    fixture_close(&node);
    fixture_close(&other);
    return 0;
}

static void load(struct fixture *fixture, struct fixture_limit limit)
{
    fixture_load(fixture, &limit, 1);
}

#define assert_window(fixture, used, left_s)                                          \
    do {                                                                              \
        assert_int_equal(1000 - fixture_remaining(fixture, ANN, "l"), used);          \
        assert_int_equal(fixture_row(fixture, "l")->reset_after_ms, (left_s) * 1000); \
    } while (0)

static enum hr_err adjust(enum hr_adjust_kind kind, uint64_t cost, uint64_t age_ms)
{
    struct fixture_request request;
    fixture_request(ANN, cost, &request);
    request.request.age_ms = age_ms;
    return hr_limiter_adjust(node.limiter, &request.request, (struct hr_adjustment){.kind = kind}, node.now);
}

static struct hr_counter counter_of_ann(void)
{
    static struct hr_touches touches;
    struct fixture_request request;
    fixture_request(ANN, 1, &request);
    assert_int_equal(hr_limiter_touches(node.limiter, &request.request, &touches), HR_OK);
    return hr_touch_counter(&touches.at[0]);
}

static struct hr_counter_snapshot snapshot_of(struct fixture *fixture)
{
    struct hr_range_cursor cursor;
    struct hr_counter_snapshot snapshot;
    struct hr_lease_snapshot lease;
    hr_range_cursor_init(&cursor, (struct hr_range){0, UINT64_MAX});
    assert_int_not_equal(
        hr_limiter_range_next(fixture->limiter, &cursor, HR_RANGE_EXACT, fixture->now, &snapshot, &lease),
        HR_RANGE_END);
    return snapshot;
}

/* --- opening --- */

static void a_window_lasts_one_period_from_its_first_unit(void **state)
{
    (void)state;
    assert_true(fixture_take(&node, ANN, 1));
    fixture_pass(&node, SECONDS(HOUR_S) - 1);
    assert_true(fixture_take(&node, ANN, 999));
    assert_false(fixture_take(&node, ANN, 1));
    assert_int_equal(node.decision.retry_after_ms, 1);
    fixture_pass(&node, 1);
    assert_window(&node, 0, 0);
    fixture_pass(&node, SECONDS(7));
    assert_true(fixture_take(&node, ANN, 1000));
    assert_window(&node, 1000, HOUR_S);
}

static void what_spends_nothing_opens_no_window(void **state)
{
    (void)state;
    const struct fixture_limit limits[] = {
        hourly(HR_STARTS_FIRST_USE), {.name = "small", .key = "team", .rule = window(HR_FIXED_WINDOW, 1, DAYS(1))}};
    fixture_load(&node, limits, COUNT(limits));
    assert_true(fixture_peek(&node, ANN, 1));
    assert_true(fixture_take(&node, ANN, 0));
    assert_false(fixture_take(&node, ANN, 1001));
    assert_false(fixture_take(&node, ANN " team=a", 2));
    assert_window(&node, 0, 0);
    fixture_pass(&node, SECONDS(100));
    assert_int_equal(adjust(HR_ADJUST_CHARGE, 3, 0), HR_OK);
    assert_window(&node, 3, HOUR_S);
}

static struct hr_taken hold(uint64_t cost)
{
    static struct hr_decision decision;
    const struct hr_counter counter = counter_of_ann();
    struct hr_taken taken;
    uint32_t count;
    assert_int_equal(hr_limiter_take_part(node.limiter, &(struct hr_request){.cost = cost},
                                          (struct hr_counters){&counter, 1}, node.now, &decision, &taken, &count),
                     HR_OK);
    assert_int_equal(count, 1);
    return taken;
}

static void an_aborted_hold_leaves_no_window_and_spares_the_next(void **state)
{
    (void)state;
    struct hr_taken taken = hold(5);
    fixture_pass(&node, SECONDS(1));
    (void)hr_limiter_give_back(node.limiter, &taken, node.now);
    assert_window(&node, 0, 0);
    fixture_pass(&node, SECONDS(1));
    taken = hold(5);
    assert_window(&node, 5, HOUR_S);
    assert_int_equal(adjust(HR_ADJUST_REFUND, 5, 0), HR_OK);
    fixture_pass(&node, SECONDS(1));
    assert_true(fixture_take(&node, ANN, 7));
    (void)hr_limiter_give_back(node.limiter, &taken, node.now);
    assert_window(&node, 7, HOUR_S);
}

static void a_refund_stays_in_the_window_of_its_charge(void **state)
{
    (void)state;
    assert_true(fixture_take(&node, ANN, 10));
    fixture_pass(&node, SECONDS(HOUR_S - 1)); /* in the next hour of the clock */
    assert_int_equal(adjust(HR_ADJUST_REFUND, 4, (HOUR_S - 1) * 1000), HR_OK);
    assert_window(&node, 6, 1);
    fixture_pass(&node, SECONDS(1));
    assert_true(fixture_take(&node, ANN, 10));
    fixture_pass(&node, SECONDS(2) - 1);
    assert_int_equal(adjust(HR_ADJUST_REFUND, 6, 2101), HR_E_NOT_FOUND);
    assert_int_equal(adjust(HR_ADJUST_REFUND, 10, 2099), HR_OK); /* the check took 99 ms to arrive */
    assert_window(&node, 0, 0);
    assert_true(fixture_take(&node, ANN, 1));
    assert_window(&node, 1, HOUR_S);
}

/* --- changes of the limit --- */

static void a_change_of_starts_keeps_what_was_spent(void **state)
{
    (void)state;
    assert_true(fixture_take(&node, ANN, 10));
    const struct hr_counter_snapshot first_use = snapshot_of(&node);
    load(&node, hourly(HR_STARTS_CLOCK));
    assert_window(&node, 10, CLOCK_LEFT_S);
    const struct hr_counter_snapshot by_clock = snapshot_of(&node);
    load(&node, hourly(HR_STARTS_FIRST_USE));
    assert_window(&node, 10, CLOCK_LEFT_S);

    fixture_pass(&other, SECONDS(100));
    assert_int_equal(receive_counter(other.limiter, HR_FROM_STORE, &by_clock, SECONDS(100), other.now), HR_OK);
    assert_window(&other, 10, CLOCK_LEFT_S - 100);
    load(&other, hourly(HR_STARTS_CLOCK));
    fixture_pass(&other, SECONDS(3000 - 100));
    assert_int_equal(receive_counter(other.limiter, HR_FROM_STORE, &first_use, SECONDS(3000), other.now), HR_OK);
    assert_window(&other, 10, CLOCK_LEFT_S + HOUR_S - 3000);
}

static void another_period_keeps_the_start_but_ends_no_window_at_once(void **state)
{
    (void)state;
    static const struct {
        int64_t period_s, left_s;
    } rows[] = {{2 * HOUR_S, 2 * HOUR_S - 1000}, {3000, 2600}, {60, 60}};
    for (size_t i = 0; i < COUNT(rows); i++) {
        struct fixture_limit limit = hourly(HR_STARTS_FIRST_USE);
        load(&node, limit);
        assert_true(fixture_take(&node, ANN, 10));
        fixture_pass(&node, SECONDS(1000));
        limit.rule.period_ns = (uint64_t)SECONDS(rows[i].period_s);
        load(&node, limit);
        assert_window(&node, 10, rows[i].left_s);
        fixture_pass(&node, SECONDS(rows[i].left_s));
    }
}

static void a_dormant_window_keeps_its_end(void **state)
{
    (void)state;
    assert_true(fixture_take(&node, ANN, 1000));
    fixture_load(&node, NULL, 0);
    fixture_sweep(&node);
    fixture_pass(&node, SECONDS(3000)); /* past the end of the clock's hour */
    fixture_sweep(&node);
    load(&node, hourly(HR_STARTS_FIRST_USE));
    assert_window(&node, 1000, 600);
}

/* --- snapshots --- */

static void the_end_survives_every_source_and_any_clock(void **state)
{
    (void)state;
    static const hr_ns clocks[] = {SECONDS(FIXTURE_START_S + 1), SECONDS(FIXTURE_START_S + 1800),
                                   SECONDS(FIXTURE_START_S) + DAYS(900)};
    assert_true(fixture_take(&node, ANN, 1000));
    fixture_pass(&node, SECONDS(1000));
    const struct hr_counter_snapshot snapshot = snapshot_of(&node);
    for (size_t i = 0; i < HR_SOURCE_COUNT * COUNT(clocks); i++) {
        fixture_close(&other);
        open_node(&other, hourly(HR_STARTS_FIRST_USE));
        other.now.steady = clocks[i % COUNT(clocks)];
        const enum hr_source source = (enum hr_source)(i / COUNT(clocks));
        assert_int_equal(receive_counter(other.limiter, source, &snapshot, SECONDS(2600), other.now), HR_OK);
        assert_window(&other, 0, 0);
        assert_int_equal(receive_counter(other.limiter, source, &snapshot, SECONDS(2000), other.now), HR_OK);
        assert_window(&other, 1000, 600);
        fixture_pass(&other, SECONDS(600));
        assert_window(&other, 0, 0);
    }
}

static void only_a_first_use_snapshot_has_a_third_word(void **state)
{
    (void)state;
    load(&other, hourly(HR_STARTS_CLOCK));
    assert_true(fixture_take(&node, ANN, 10) && fixture_take(&other, ANN, 10));
    struct hr_counter_snapshot snapshot = snapshot_of(&other);
    assert_memory_equal(snapshot.words, ((uint64_t[]){FIXTURE_START_S / HOUR_S, 10, 0}), sizeof(snapshot.words));
    fixture_pass(&node, SECONDS(3000));
    snapshot = snapshot_of(&node);
    assert_memory_equal(snapshot.words, ((uint64_t[]){FIXTURE_START_S / HOUR_S + 1, 10, SECONDS(600)}),
                        sizeof(snapshot.words));
    snapshot.words[2] = SECONDS(HOUR_S) + 1;
    assert_int_equal(receive_counter(node.limiter, HR_FROM_STORE, &snapshot, 0, node.now), HR_E_CORRUPT);
}

static void a_merge_keeps_the_greater_count_and_the_earlier_end(void **state)
{
    (void)state;
    assert_true(fixture_take(&node, ANN, 10));
    fixture_pass(&node, SECONDS(100));
    fixture_pass(&other, SECONDS(777));
    assert_true(fixture_take(&other, ANN, 30));
    const struct hr_counter_snapshot earlier = snapshot_of(&node), later = snapshot_of(&other);
    assert_int_equal(receive_returned(other.limiter, &earlier, 0, true, other.now), HR_OK);
    assert_window(&other, 30, HOUR_S - 100);
    assert_int_equal(receive_returned(node.limiter, &later, 0, true, node.now), HR_OK);
    assert_window(&node, 30, HOUR_S - 100);
}

static void a_reserved_counter_is_written_when_its_window_opens(void **state)
{
    (void)state;
    struct fixture_limit limit = hourly(HR_STARTS_FIRST_USE);
    struct hr_counter_snapshot record;
    limit.durability = HR_RESERVED;
    load(&node, limit);
    load(&other, limit);
    assert_int_equal(fixture_try(&node, ANN, 1), HR_E_PENDING);
    while (hr_limiter_next_raise(node.limiter, node.now, &record)) {
        hr_limiter_finish_raises(node.limiter, true, node.now.steady);
    }
    assert_false(hr_limiter_next_changed(node.limiter, node.now, &record));
    assert_true(fixture_take(&node, ANN, 1));
    assert_true(hr_limiter_next_changed(node.limiter, node.now, &record));
    assert_true(record.reserved_units > 0);
    assert_int_equal(receive_counter(other.limiter, HR_FROM_STORE, &record, SECONDS(500), other.now), HR_OK);
    assert_window(&other, 1 + record.reserved_units, HOUR_S - 500);
    assert_true(fixture_take(&node, ANN, 1));
    assert_false(hr_limiter_next_changed(node.limiter, node.now, &record));
}

/* --- without the owner --- */

static void book(struct fixture *owner, uint64_t ticket, uint64_t units, hr_ns age_ns)
{
    const struct hr_late_charge charge = {.units = units, .since = owner->now.steady - age_ns};
    assert_int_equal(
        hr_limiter_book_charge(owner->limiter, counter_of_ann(), (struct hr_id128){1, ticket}, charge, owner->now),
        HR_OK);
}

static void a_late_charge_opens_its_window_in_the_past_and_moves_no_other(void **state)
{
    (void)state;
    book(&node, 1, 5, SECONDS(HOUR_S));
    assert_window(&node, 0, 0);
    book(&node, 2, 5, SECONDS(1000)); /* from the clock's last hour */
    book(&node, 2, 5, SECONDS(1000));
    assert_window(&node, 5, HOUR_S - 1000);
    book(&node, 3, 2, SECONDS(3000));
    assert_window(&node, 7, HOUR_S - 1000);
}

static void the_fallback_goes_by_the_window_of_its_copy(void **state)
{
    (void)state;
    const struct hr_counter counter = counter_of_ann();
    struct hr_fallback_result result;
    assert_true(fixture_take(&node, ANN, 10));
    fixture_pass(&node, SECONDS(HOUR_S - 2));
    assert_int_equal(hr_limiter_take_fallback(node.limiter, &(struct hr_request){.cost = 5}, counter,
                                              (struct hr_fallback_view){true, 3, 3, 1}, node.now, &result),
                     HR_OK);
    assert_true(result.row.allowed);
    assert_int_equal(result.row.reset_after_ms, 2000);
    struct hr_late_charge charge = {.units = 5, .since = node.now.steady};
    hr_limiter_date_charge(node.limiter, counter, &charge, node.now);
    fixture_pass(&node, SECONDS(2) - 1);
    hr_limiter_age_charge(node.limiter, counter, &charge, node.now);
    assert_int_equal(charge.units, 5);
    fixture_pass(&node, 1);
    hr_limiter_age_charge(node.limiter, counter, &charge, node.now);
    assert_int_equal(charge.units, 0);
}

/* --- throttle --- */

static const struct hr_row *throttle(struct fixture *fixture, enum hr_window_start starts, uint64_t cost)
{
    static struct hr_limit limit;
    limit = (struct hr_limit){.rule = hourly(starts).rule};
    assert_int_equal(hr_limiter_throttle_key(fixture->limiter, &limit, (struct hr_throttle_key){HR_SPAN("ann"), false},
                                             &(struct hr_request){.cost = cost}, fixture->now, &fixture->decision),
                     HR_OK);
    return &fixture->decision.rows[0];
}

static void a_throttle_has_its_own_counter_which_is_restored_and_reset(void **state)
{
    (void)state;
    assert_int_equal(throttle(&node, HR_STARTS_FIRST_USE, 10)->reset_after_ms, HOUR_S * 1000);
    const struct hr_counter_snapshot snapshot = snapshot_of(&node);
    assert_int_equal(receive_counter(other.limiter, HR_FROM_STORE, &snapshot, SECONDS(100), other.now), HR_OK);
    assert_int_equal(throttle(&other, HR_STARTS_CLOCK, 1)->remaining, 999);
    assert_int_equal(throttle(&other, HR_STARTS_FIRST_USE, 1)->remaining, 989);
    assert_int_equal(other.decision.rows[0].reset_after_ms, (HOUR_S - 100) * 1000);
    assert_int_equal(hr_limiter_reset_key(other.limiter, HR_SPAN("ann"), other.now), HR_OK);
    assert_int_equal(throttle(&other, HR_STARTS_CLOCK, 0)->remaining, 1000);
    assert_int_equal(throttle(&other, HR_STARTS_FIRST_USE, 0)->remaining, 1000);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, open_both, close_both)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_window_lasts_one_period_from_its_first_unit),
        TEST(what_spends_nothing_opens_no_window),
        TEST(an_aborted_hold_leaves_no_window_and_spares_the_next),
        TEST(a_refund_stays_in_the_window_of_its_charge),
        TEST(a_change_of_starts_keeps_what_was_spent),
        TEST(another_period_keeps_the_start_but_ends_no_window_at_once),
        TEST(a_dormant_window_keeps_its_end),
        TEST(the_end_survives_every_source_and_any_clock),
        TEST(only_a_first_use_snapshot_has_a_third_word),
        TEST(a_merge_keeps_the_greater_count_and_the_earlier_end),
        TEST(a_reserved_counter_is_written_when_its_window_opens),
        TEST(a_late_charge_opens_its_window_in_the_past_and_moves_no_other),
        TEST(the_fallback_goes_by_the_window_of_its_copy),
        TEST(a_throttle_has_its_own_counter_which_is_restored_and_reset),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
