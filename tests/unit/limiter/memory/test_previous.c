/* The reading of a daily quota with keep_previous, wherever its counter goes. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "limiter/adjust/adjust.h"
#include "limiter/fallback/fallback.h"
#include "limiter/fallback/late_charge.h"
#include "limiter/hot/outstanding.h"
#include "limiter/persist/backup.h"
#include "limiter/persist/merge.h"
#include "limiter/persist/range.h"
#include "limiter/persist/save.h"
#include "tests/lib/arrivals.h"
#include "tests/lib/chosen_defect.h"
#include "tests/lib/reading.h"

#define ANN "user=ann"
#define TO_MIDNIGHT SECONDS(6400) /* from FIXTURE_START_S */

static const struct hr_range everything = {0, UINT64_MAX};
static struct fixture_limit limit;
static struct fixture node, other;

static struct records {
    uint32_t count;
    struct {
        struct hr_counter_snapshot snapshot;
        bool is_forgotten;
        hr_ns forgotten_at;
    } at[64];
} records;

static void open_node(struct fixture *fixture, uint32_t counters_max)
{
    fixture_open(fixture, (struct hr_limiter_sizes){.counters_max = counters_max,
                                                    .leases_max = 8,
                                                    .log_blocks_max = 8,
                                                    .limits_max = 4,
                                                    .reserves_max = 8,
                                                    .saves = true,
                                                    .never_evicts = true});
    fixture_load(fixture, &limit, 1);
}

static int set_up(void **state)
{
    (void)state;
    limit =
        (struct fixture_limit){.name = "l", .key = "user", .rule = quota(1000, HR_DAY, NULL), .keep_previous = true};
    records.count = 0;
    open_node(&node, 16);
    open_node(&other, 16);
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    fixture_close(&node);
    fixture_close(&other);
    return 0;
}

static void pass(int64_t ns)
{
    fixture_pass(&node, ns);
    fixture_pass(&other, ns);
}

static enum hr_err adjust(enum hr_adjust_kind kind, uint64_t cost, int64_t age_ns)
{
    struct fixture_request asked;
    fixture_request(ANN, cost, &asked);
    asked.request.age_ms = (uint64_t)(age_ns / HR_NS_PER_MS);
    return hr_limiter_adjust(node.limiter, &asked.request, (struct hr_adjustment){.kind = kind}, node.now);
}

static struct hr_counter counter_of_ann(void)
{
    struct fixture_request asked;
    static struct hr_touches touches;
    fixture_request(ANN, 1, &asked);
    assert_int_equal(hr_limiter_touches(node.limiter, &asked.request, &touches), HR_OK);
    return hr_touch_counter(&touches.at[0]);
}

/* As the shard writes them: deletions, then raises, then changes. */
static void flush_of(struct fixture *from)
{
    while (hr_limiter_next_forgotten(from->limiter, &records.at[records.count].snapshot.id)) {
        records.at[records.count].forgotten_at = from->now.steady;
        records.at[records.count++].is_forgotten = true;
    }
    while (hr_limiter_next_raise(from->limiter, from->now, &records.at[records.count].snapshot) ||
           hr_limiter_next_changed(from->limiter, from->now, &records.at[records.count].snapshot)) {
        records.at[records.count++].is_forgotten = false;
    }
    hr_limiter_finish_raises(from->limiter, true, from->now.steady);
    assert_true(records.count < COUNT(records.at) / 2);
}

static void flush(void)
{
    flush_of(&node);
}

static void reopen_other(void)
{
    fixture_close(&other);
    open_node(&other, 16);
    other.now = node.now;
}

static void deliver(uint32_t count, bool is_standby)
{
    for (uint32_t i = 0; i < count; i++) {
        const struct hr_counter_snapshot *snapshot = &records.at[i].snapshot;
        if (records.at[i].is_forgotten && is_standby) {
            hr_limiter_apply_forgotten(other.limiter, snapshot->id, other.now);
        } else if (records.at[i].is_forgotten) {
            const struct hr_age age = hr_age_measured(other.now.steady - records.at[i].forgotten_at);
            hr_limiter_restore_forgotten(other.limiter, snapshot->id, age, other.now);
        } else {
            assert_int_equal(
                receive_counter(other.limiter, is_standby ? HR_FROM_FULL_COPY : HR_FROM_STORE, snapshot, 0, other.now),
                HR_OK);
        }
    }
}

/* Starts `other` anew from the first records: as its store, or as the owner's standby that then takes over. */
static void replay(uint32_t count, bool is_standby)
{
    reopen_other();
    deliver(count, is_standby);
    if (is_standby) {
        hr_limiter_range_take_over(other.limiter, everything, other.now.steady);
    }
}

/* Starts `other` from its store with a clock that is ahead. */
static void load_ahead(uint32_t count, int64_t ahead_ns)
{
    reopen_other();
    other.now.wall.ns += ahead_ns;
    hr_limiter_set_common_wall(other.limiter, (struct hr_common_wall){.is_awaited = true});
    deliver(count, false);
    fixture_sweep(&other);
}

static void learn_time(void)
{
    const struct hr_common_wall common = {.is_known = true, .ahead_ns = node.now.wall.ns - node.now.steady};
    hr_limiter_set_common_wall(other.limiter, common);
}

static void start_ahead(uint32_t count, int64_t ahead_ns)
{
    load_ahead(count, ahead_ns);
    learn_time();
}

/* Replaces the records by what `other` saves in a compaction. */
static void compact_other(void)
{
    records.count = 0;
    hr_limiter_begin_refresh(other.limiter);
    while (hr_limiter_is_refreshing(other.limiter)) {
        fixture_sweep(&other);
    }
    flush_of(&other);
}

static struct hr_counter_snapshot export_first(enum hr_range_purpose purpose)
{
    struct hr_range_cursor cursor;
    struct hr_counter_snapshot snapshot;
    struct hr_lease_snapshot lease;
    hr_range_cursor_init(&cursor, everything);
    assert_int_equal(hr_limiter_range_next(node.limiter, &cursor, purpose, node.now, &snapshot, &lease),
                     HR_RANGE_COUNTER);
    return snapshot;
}

static void debt_shows_and_reading_creates_no_counter(void **state)
{
    (void)state;
    assert_usage(&node, ANN, 0, 0);
    assert_int_equal(node.decision.rows[0].reset_after_ms, TO_MIDNIGHT / HR_NS_PER_MS);
    assert_int_equal(fixture_counters(&node), 0);
    assert_int_equal(adjust(HR_ADJUST_CHARGE, 1300, 0), HR_OK);
    assert_usage(&node, ANN, 1300, 0);
    assert_int_equal(hr_row_capacity(&node.decision.rows[0]), 1000);
}

static void a_quota_in_shadow_counts_what_it_would_deny(void **state)
{
    (void)state;
    limit.mode = HR_SHADOW;
    fixture_load(&node, &limit, 1);
    for (int i = 0; i < 13; i++) {
        assert_true(fixture_take(&node, ANN, 100));
    }
    assert_usage(&node, ANN, 1300, 0);
}

static void an_idle_key_has_its_last_period_for_one_period(void **state)
{
    (void)state;
    assert_true(fixture_take(&node, ANN, 700));
    pass(TO_MIDNIGHT);
    assert_usage(&node, ANN, 0, 700);
    fixture_sweep(&node);
    pass(DAYS(1) - 1);
    fixture_sweep(&node);
    assert_usage(&node, ANN, 0, 700);
    pass(1);
    assert_usage(&node, ANN, 0, 0);
    fixture_sweep(&node);
    assert_int_equal(fixture_counters(&node), 0);
}

static void full_memory_loses_no_period(void **state)
{
    (void)state;
    fixture_close(&node);
    open_node(&node, 1);
    assert_true(fixture_take(&node, ANN, 700));
    pass(TO_MIDNIGHT);
    assert_int_equal(fixture_try(&node, ANN, 1), HR_E_FULL);
    assert_usage(&node, ANN, 0, 700);
}

static void a_crash_at_any_record_keeps_the_last_period(void **state)
{
    (void)state;
    for (uint64_t day = 0; day < 3; day++) {
        assert_true(fixture_take(&node, ANN, 700 - day));
        flush();
        uint32_t first = records.count;
        pass(DAYS(1));
        assert_true(fixture_take(&node, ANN, 5));
        flush();
        for (uint32_t count = 2 * first; count <= 2 * records.count + 1; count++) {
            replay(count / 2, count % 2 == 1);
            assert_int_equal(try_reading(&other, ANN), HR_OK);
            assert_int_equal(other.decision.rows[0].previous, 700 - day + (day > 0 ? 5 : 0));
        }
    }
}

static void a_count_that_was_handed_over_is_not_the_last_period_after_a_restart(void **state)
{
    (void)state;
    assert_true(fixture_take(&node, ANN, 700));
    flush();
    assert_true(hr_limiter_range_drop(node.limiter, everything, node.now));
    flush();
    pass(DAYS(1));
    replay(records.count, false);
    assert_usage(&other, ANN, 0, 0);
}

static void a_deletion_that_is_loaded_by_a_clock_ahead_ends_no_period(void **state)
{
    (void)state;
    assert_true(fixture_take(&node, ANN, 700));
    flush();
    assert_true(hr_limiter_range_drop(node.limiter, everything, node.now));
    assert_true(fixture_take(&node, "user=bob", 1000));
    flush();
    start_ahead(records.count, DAYS(1));
    assert_false(fixture_take(&other, "user=bob", 1));
    assert_usage(&other, ANN, 0, 0);
    assert_true(fixture_take(&other, ANN, 3));
    pass(TO_MIDNIGHT);
    assert_usage(&other, ANN, 0, 3);
    assert_usage(&other, "user=bob", 0, 1000);
}

static void a_second_start_with_a_clock_ahead_reopens_no_quota(void **state)
{
    for (int compacts = 0; compacts < 2; compacts++) {
        assert_int_equal(tear_down(state) + set_up(state), 0);
        assert_true(fixture_take(&node, ANN, 700));
        flush();
        assert_true(hr_limiter_range_drop(node.limiter, everything, node.now));
        assert_true(fixture_take(&node, "user=bob", 1000));
        flush();
        load_ahead(records.count, DAYS(1));
        if (compacts) {
            compact_other();
        }
        flush_of(&other);
        start_ahead(records.count, DAYS(1));
        assert_false(fixture_take(&other, "user=bob", 1));
        assert_usage(&other, ANN, 0, 0);
    }
}

static void a_reload_with_a_clock_ahead_reopens_no_quota(void **state)
{
    for (int keeps = 0; keeps < 2; keeps++) {
        assert_int_equal(tear_down(state) + set_up(state), 0);
        assert_true(fixture_take(&node, ANN, 700));
        flush();
        assert_true(hr_limiter_range_drop(node.limiter, everything, node.now));
        assert_true(fixture_take(&node, "user=bob", 1000));
        flush();
        load_ahead(records.count, DAYS(1));
        limit.keep_previous = keeps;
        limit.rule = quota(900, HR_DAY, NULL);
        fixture_load(&other, &limit, 1);
        learn_time();
        assert_false(fixture_take(&other, "user=bob", 1));
        assert_true(fixture_take(&other, ANN, 900));
    }
}

static void a_deletion_that_is_read_by_a_clock_ahead_keeps_the_last_period(void **state)
{
    (void)state;
    assert_true(fixture_take(&node, ANN, 700));
    pass(DAYS(1));
    assert_true(fixture_take(&node, ANN, 5));
    flush();
    hr_limiter_apply_forgotten(node.limiter, counter_of_ann().id, node.now);
    flush();
    for (uint64_t used = 0; used < 2; used++) { /* the second time, the counter has returned */
        for (int is_standby = 0; is_standby < 2; is_standby++) {
            load_ahead(0, DAYS(1));
            deliver(records.count, is_standby);
            learn_time();
            assert_usage(&other, ANN, used, 700);
        }
        assert_true(fixture_take(&node, ANN, 1));
        flush();
    }
}

static void a_crash_at_any_record_and_another_before_the_time_is_known_keep_the_last_period(void **state)
{
    (void)state;
    for (uint64_t day = 0; day < 4; day++) {
        assert_true(fixture_take(&node, ANN, day == 3 ? 695 - day : 700 - day));
        flush();
        const uint32_t first = records.count;
        pass(DAYS(1));
        assert_true(fixture_take(&node, ANN, day < 2 ? 0 : 5));
        fixture_sweep(&node);
        flush();
        const struct records all = records;
        for (uint32_t count = first; count <= all.count; count++) {
            load_ahead(count, 0);
            compact_other();
            flush_of(&other);
            start_ahead(records.count, 0);
            assert_int_equal(try_reading(&other, ANN), HR_OK);
            assert_int_equal(other.decision.rows[0].previous, 700 - day);
            records = all;
        }
    }
}

static void a_closing_that_is_loaded_whole_needs_one_cell(void **state)
{
    (void)state;
    for (int day = 0; day < 3; day++) {
        assert_true(fixture_take(&node, ANN, 700));
        flush();
        pass(DAYS(1));
        for (int i = 0; i < 2; i++) {
            fixture_sweep(&node);
            flush();
        }
        load_ahead(0, 0);
        deliver(records.count, false);
        assert_int_equal(hr_limiter_usage(other.limiter).counters, 1);
    }
}

static void an_empty_count_that_is_swept_by_a_clock_ahead_ends_no_period(void **state)
{
    (void)state;
    assert_true(fixture_take(&node, ANN, 700));
    pass(DAYS(1));
    assert_true(fixture_take(&node, "user=bob", 1000));
    assert_true(fixture_take(&node, ANN, 5));
    assert_int_equal(adjust(HR_ADJUST_REFUND, 5, 0), HR_OK);
    hr_limiter_set_common_wall(node.limiter, (struct hr_common_wall){.is_awaited = true});
    node.now.wall.ns += DAYS(1);
    fixture_sweep(&node);
    node.now.wall.ns -= DAYS(1);
    hr_limiter_set_common_wall(node.limiter, (struct hr_common_wall){0});
    assert_false(fixture_take(&node, "user=bob", 1));
    assert_usage(&node, ANN, 0, 700);
}

static void a_true_closing_holds_when_the_time_is_learned(void **state)
{
    (void)state;
    assert_true(fixture_take(&node, ANN, 700));
    flush();
    pass(TO_MIDNIGHT);
    fixture_sweep(&node);
    flush();
    for (uint32_t count = 1; count <= records.count; count++) {
        start_ahead(count, SECONDS(5));
        assert_usage(&other, ANN, 0, 700);
    }
    node.now.wall.ns -= SECONDS(2); /* the region's time has gone back over midnight */
    start_ahead(records.count, SECONDS(5));
    assert_true(fixture_take(&other, ANN, 3));
    pass(SECONDS(2));
    assert_usage(&other, ANN, 3, 700);
}

/* The copy is outdated: its owner has reset the counter. The node drops it before or after midnight, or gets a full
 * copy without it. The flush comes after midnight, and the counter may be back by then. */
static void an_outdated_copy_is_not_the_last_period_after_a_restart(void **state)
{
    for (int way = 0; way < 6; way++) {
        const bool is_early = way / 2 == 0, is_copied = way / 2 == 1, is_back = way % 2 == 1;
        assert_int_equal(tear_down(state) + set_up(state), 0);
        assert_true(fixture_take(&node, ANN, 700));
        flush();
        pass(TO_MIDNIGHT - SECONDS(is_early ? 1 : 0));
        hr_limiter_range_begin(node.limiter, everything);
        assert_true(is_copied || hr_limiter_range_drop(node.limiter, everything, node.now));
        pass(SECONDS(2));
        if (is_back) {
            assert_true(fixture_take(&other, ANN, 5));
            struct hr_counter_snapshot snapshot;
            assert_true(hr_limiter_next_changed(other.limiter, other.now, &snapshot));
            assert_int_equal(receive_counter(node.limiter, HR_FROM_FULL_COPY, &snapshot, 0, node.now), HR_OK);
        }
        assert_true(!is_copied || hr_limiter_range_end(node.limiter, everything, node.now));
        hr_limiter_range_own(node.limiter, everything);
        for (int i = 0; i < 2; i++) {
            assert_usage(&node, ANN, is_back ? 5 : 0, 0);
            flush();
            replay(records.count, false);
            assert_usage(&other, ANN, is_back ? 5 : 0, 0);
            fixture_sweep(&node);
        }
        assert_int_equal(fixture_counters(&node), is_back ? 1 : 0);
    }
}

/* The standby closes the period before its owner does, and then gets a full copy. Of the owner's closing, only the
 * deletion arrives. */
static void an_emptied_copy_does_not_hide_the_owners_count(void **state)
{
    (void)state;
    assert_true(fixture_take(&node, ANN, 700));
    flush();
    const struct hr_counter_snapshot *open = &records.at[0].snapshot;
    assert_int_equal(receive_counter(other.limiter, HR_FROM_COPY, open, 0, other.now), HR_OK);
    flush_of(&other);
    pass(TO_MIDNIGHT + SECONDS(1));
    fixture_sweep(&other);
    hr_limiter_range_begin(other.limiter, everything);
    assert_int_equal(receive_counter(other.limiter, HR_FROM_FULL_COPY, open, 0, other.now), HR_OK);
    assert_true(hr_limiter_range_end(other.limiter, everything, other.now));
    hr_limiter_range_own(other.limiter, everything);
    hr_limiter_apply_forgotten(other.limiter, open->id, other.now);
    hr_limiter_range_take_over(other.limiter, everything, other.now.steady);
    assert_usage(&other, ANN, 0, 700);
}

/* A standby that is short of memory drops the same range in every round, until it has room. */
static void a_repeated_drop_frees_an_emptied_copy(void **state)
{
    (void)state;
    assert_true(fixture_take(&node, ANN, 700));
    flush();
    pass(TO_MIDNIGHT - SECONDS(60));
    for (int round = 0; round < 2; round++) {
        flush();
        assert_true(hr_limiter_range_drop(node.limiter, everything, node.now));
        fixture_sweep(&node);
    }
    assert_int_equal(fixture_counters(&node), 0);
    pass(SECONDS(61));
    flush();
    replay(records.count, false);
    assert_usage(&other, ANN, 0, 0);
}

static void a_count_that_was_refunded_is_not_the_last_period_after_a_restart(void **state)
{
    (void)state;
    assert_true(fixture_take(&node, ANN, 700));
    flush();
    assert_int_equal(adjust(HR_ADJUST_REFUND, 700, 0), HR_OK);
    for (int i = 0; i < 2; i++) {
        fixture_sweep(&node);
        pass(i == 0 ? TO_MIDNIGHT : 0);
        flush();
    }
    assert_int_equal(fixture_counters(&node), 0);
    replay(records.count, false);
    assert_usage(&other, ANN, 0, 0);
}

static void a_refund_that_is_first_saved_after_midnight_holds_after_a_restart(void **state)
{
    (void)state;
    assert_true(fixture_take(&node, ANN, 700));
    flush();
    assert_int_equal(adjust(HR_ADJUST_REFUND, 700, 0), HR_OK);
    pass(TO_MIDNIGHT);
    assert_true(fixture_take(&node, ANN, 5));
    flush();
    for (int is_standby = 0; is_standby < 2; is_standby++) {
        replay(records.count, is_standby);
        assert_usage(&other, ANN, 5, 0);
    }
}

/* Each start reads the closing again. It must not write the deletion again, behind the new period's record. */
static void restarts_of_an_idle_key_keep_both_periods(void **state)
{
    (void)state;
    assert_true(fixture_take(&node, ANN, 700));
    flush();
    pass(DAYS(1));
    assert_true(fixture_take(&node, ANN, 5));
    flush();
    for (int start = 0; start < 3; start++) {
        replay(records.count, false);
        assert_usage(&other, ANN, 5, 700);
        flush_of(&other);
    }
}

static void an_unclosed_period_is_handed_over_merged_and_restored(void **state)
{
    (void)state;
    assert_true(fixture_take(&node, ANN, 700));
    const struct hr_counter_snapshot backup = export_first(HR_RANGE_EXACT);
    pass(TO_MIDNIGHT);
    for (int way = 0; way < 3; way++) {
        replay(0, false);
        const struct hr_counter_snapshot snapshot = export_first(way == 0 ? HR_RANGE_EXACT : HR_RANGE_MERGE);
        assert_int_equal(way == 0 ? receive_counter(other.limiter, HR_FROM_HANDOVER, &snapshot, 0, other.now) : HR_OK,
                         HR_OK);
        assert_true(fixture_take(&other, ANN, 5));
        for (int again = 0; way > 0 && again < 2; again++) {
            assert_int_equal(way == 1 ? receive_returned(other.limiter, &snapshot, 0, true, other.now)
                                      : receive_counter(other.limiter, HR_FROM_BACKUP, &backup, TO_MIDNIGHT, other.now),
                             HR_OK);
        }
        assert_usage(&other, ANN, 5, 700);
    }
    pass(DAYS(1));
    replay(0, false);
    assert_int_equal(receive_counter(other.limiter, HR_FROM_BACKUP, &backup, DAYS(1), other.now), HR_OK);
    assert_usage(&other, ANN, 0, 0);
}

static void a_node_without_keep_previous_closes_a_period_that_was_saved_with_it(void **state)
{
    (void)state;
    assert_true(fixture_take(&node, ANN, 700));
    flush();
    pass(TO_MIDNIGHT);
    for (int is_standby = 0; is_standby < 2; is_standby++) {
        limit.keep_previous = false;
        replay(records.count, is_standby);
        assert_true(fixture_take(&other, ANN, 5));
        fixture_sweep(&other);
        limit.keep_previous = true;
        fixture_load(&other, &limit, 1);
        assert_usage(&other, ANN, 5, 700);
    }
    limit.keep_previous = false; /* the next period is not kept */
    replay(records.count, false);
    assert_true(fixture_take(&other, ANN, 5));
    fixture_sweep(&other);
    fixture_pass(&other, DAYS(1));
    fixture_sweep(&other);
    assert_int_equal(hr_limiter_usage(other.limiter).counters, 0);
}

static void a_refund_or_an_abort_after_midnight_corrects_the_last_period(void **state)
{
    (void)state;
    const struct hr_counter counter = counter_of_ann();
    struct hr_taken taken;
    uint32_t count;
    pass(TO_MIDNIGHT - SECONDS(1));
    assert_true(fixture_take(&node, ANN, 700));
    assert_int_equal(hr_limiter_take_part(node.limiter, &(struct hr_request){.cost = 30},
                                          (struct hr_counters){&counter, 1}, node.now, &node.decision, &taken, &count),
                     HR_OK);
    pass(SECONDS(2));
    assert_true(fixture_take(&node, ANN, 50));
    (void)hr_limiter_give_back(node.limiter, &taken, node.now);
    assert_usage(&node, ANN, 50, 700);
    assert_int_equal(adjust(HR_ADJUST_REFUND, 200, SECONDS(2)), HR_OK);
    assert_int_equal(adjust(HR_ADJUST_REFUND, 10, MS(500)), HR_OK);
    assert_int_equal(adjust(HR_ADJUST_REFUND, 10, DAYS(2)), HR_E_NOT_FOUND);
    assert_usage(&node, ANN, 40, 500);
    assert_int_equal(adjust(HR_ADJUST_RESET, 0, 0), HR_OK);
    assert_usage(&node, ANN, 0, 500);
}

static void a_late_charge_is_booked_once_in_its_period(void **state)
{
    (void)state;
    const struct hr_counter counter = counter_of_ann();
    struct hr_late_charge charge = {0};
    pass(TO_MIDNIGHT - SECONDS(1));
    hr_limiter_age_charge(node.limiter, counter, &charge, node.now);
    charge.units = 30;
    assert_int_equal(hr_limiter_book_charge(node.limiter, counter, (struct hr_id128){1, 1}, charge, node.now), HR_OK);
    pass(SECONDS(2));
    for (uint64_t ticket = 2; ticket < 6; ticket++) {
        assert_int_equal(
            hr_limiter_book_charge(node.limiter, counter, (struct hr_id128){1, ticket / 2}, charge, node.now), HR_OK);
    }
    assert_usage(&node, ANN, 0, 60);
}

static void a_late_charge_waits_for_a_period_that_its_sender_has_entered(void **state)
{
    (void)state;
    const struct hr_counter counter = counter_of_ann();
    const struct hr_id128 ticket = {1, 1};
    struct hr_late_charge charge = {0};
    pass(TO_MIDNIGHT - MS(10));
    fixture_pass(&other, MS(15));
    hr_limiter_age_charge(other.limiter, counter, &charge, other.now);
    charge = (struct hr_late_charge){30, node.now.steady, charge.period};
    assert_int_equal(hr_limiter_book_charge(node.limiter, counter, ticket, charge, node.now), HR_E_NOT_FOUND);
    pass(MS(20));
    assert_int_equal(hr_limiter_book_charge(node.limiter, counter, ticket, charge, node.now), HR_OK);
    assert_usage(&node, ANN, 30, 0);
}

static void end_period_with_a_block(bool is_renewed)
{
    static alignas(64) uint64_t memory[1024];
    static struct hr_outstanding_pool pool;
    struct hr_bump bump = {.at = (void *)memory};
    struct hr_outstanding_view view;
    memset(memory, 0, sizeof(memory));
    hr_outstanding_pool_init(&pool, 4, &bump);
    hr_limiter_attach_outstanding(node.limiter, &pool);
    struct hr_outstanding *record =
        hr_outstanding_open(node.limiter, counter_of_ann(), hr_hot_digest(&hr_limiter_limit(node.limiter, 0)->rule));
    assert_true(hr_outstanding_view(node.limiter, record, 0, node.now, &view));
    assert_true(hr_outstanding_grant(node.limiter, record, 200, node.now));
    assert_int_equal(try_reading(&node, ANN), HR_E_PENDING);
    pass(TO_MIDNIGHT);
    assert_false(is_renewed && hr_outstanding_view(node.limiter, record, 0, node.now, &view));
    assert_true(fixture_take(&node, ANN, 5));
    assert_int_equal(try_reading(&node, ANN), HR_E_PENDING);
    hr_outstanding_release(node.limiter, record, 200, node.now);
    hr_outstanding_give_back(node.limiter, record, &(struct hr_unspent){150, view.window, node.now.steady}, node.now);
    hr_outstanding_close(node.limiter, record);
    assert_usage(&node, ANN, 5, 50);
}

static void units_of_a_hot_block_are_recalled_first(void **state)
{
    (void)state;
    end_period_with_a_block(false);
}

static void a_renewal_that_closes_the_period_loses_no_units(void **state)
{
    (void)state;
    end_period_with_a_block(true);
}

static void take_reserved(uint64_t cost)
{
    while (fixture_try(&node, ANN, cost) == HR_E_PENDING) {
        flush();
    }
    assert_true(node.decision.allowed);
    flush();
}

static void reserved_units_show_only_after_a_crash_and_as_an_estimate(void **state)
{
    (void)state;
    limit.durability = HR_RESERVED;
    fixture_load(&node, &limit, 1);
    for (uint64_t day = 0; day < 3; day++, pass(DAYS(1))) {
        take_reserved(300);
        take_reserved(1);
        assert_usage(&node, ANN, 301, day == 0 ? 0 : 301);
        assert_false(hr_row_is_estimate(&node.decision.rows[0]));
        replay(records.count, day == 1);
        assert_int_equal(try_reading(&other, ANN), HR_OK);
        assert_in_range(other.decision.rows[0].used, 301, 301 + 300);
        assert_int_equal(other.decision.rows[0].previous, day == 0 ? 0 : 301);
        assert_int_equal(other.decision.rows[0].accuracy.used, HR_ACCURACY_BRIEF);
        assert_int_equal(other.decision.rows[0].accuracy.previous, HR_ACCURACY_EXACT);
    }
}

static void load_reserved(bool keeps_previous)
{
    limit.durability = HR_RESERVED;
    limit.keep_previous = keeps_previous;
    fixture_load(&node, &limit, 1);
}

static void reserved_units_are_charged_to_no_later_period(void **state)
{
    (void)state;
    for (int keeps = 0; keeps < 2; keeps++) {
        load_reserved(keeps);
        take_reserved(1000);
        for (int day = 0; day < 2; day++) {
            pass(DAYS(1));
            for (int is_standby = 0; is_standby < 2; is_standby++) {
                replay(records.count, is_standby);
                assert_int_equal(try_reading(&other, ANN), HR_OK);
                assert_int_equal(other.decision.rows[0].used, 0);
                assert_in_range(other.decision.rows[0].previous, keeps && day == 0 ? 1000 : 0,
                                keeps && day == 0 ? 1010 : 0);
                assert_int_equal(other.decision.rows[0].accuracy.used, HR_ACCURACY_EXACT);
                assert_int_equal(other.decision.rows[0].accuracy.previous,
                                 keeps && day == 0 ? HR_ACCURACY_BRIEF : HR_ACCURACY_EXACT);
            }
        }
    }
}

static void the_fallback_ignores_units_that_were_reserved_yesterday(void **state)
{
    (void)state;
    load_reserved(false);
    take_reserved(1000);
    assert_int_equal(receive_counter(other.limiter, HR_FROM_COPY, &records.at[0].snapshot, 0, other.now), HR_OK);
    assert_true(hr_limiter_is_known_spent(other.limiter, counter_of_ann(), 1, other.now));
    pass(TO_MIDNIGHT);
    assert_false(hr_limiter_is_known_spent(other.limiter, counter_of_ann(), 1, other.now));
}

static void a_new_period_waits_for_its_own_reserve_and_forgets_nothing(void **state)
{
    (void)state;
    load_reserved(false);
    take_reserved(1);
    pass(TO_MIDNIGHT);
    assert_int_equal(fixture_try(&node, ANN, 1), HR_E_PENDING);
    take_reserved(1);
    assert_true(fixture_take(&node, ANN, 1));
    for (int is_standby = 0; is_standby < 2; is_standby++) {
        replay(records.count, is_standby);
        assert_int_equal(try_reading(&other, ANN), HR_OK);
        assert_in_range(other.decision.rows[0].used, 2, 2 + 1000 / 8);
    }
}

/* An owner below protocol level 4 spends its units in any period. */
static void reserved_units_without_a_period_are_charged_today(void **state)
{
    (void)state;
    load_reserved(false);
    take_reserved(1);
    records.at[0].snapshot.entry_count = 0;
    pass(TO_MIDNIGHT);
    for (int is_standby = 0; is_standby < 2; is_standby++) {
        replay(1, is_standby);
        assert_usage(&other, ANN, records.at[0].snapshot.reserved_units, 0);
    }
}

static void the_mark_of_an_estimate_is_stored_and_ends_with_its_period(void **state)
{
    (void)state;
    assert_true(fixture_take(&node, ANN, 700));
    flush();
    records.at[0].snapshot.reserved_units = 10;
    assert_int_equal(receive_counter(node.limiter, HR_FROM_STORE, &records.at[0].snapshot, 0, node.now), HR_OK);
    records.at[0].snapshot = export_first(HR_RANGE_EXACT);
    replay(1, false);
    for (uint64_t day = 0; day < 3; day++, pass(DAYS(1))) {
        assert_true(fixture_take(&other, ANN, 1));
        assert_usage(&other, ANN, day == 0 ? 711 : 1, day == 0 ? 0 : day == 1 ? 711 : 1);
        assert_int_equal(hr_row_is_estimate(&other.decision.rows[0]), day < 2);
    }
}

static void load_with_name(const char *name)
{
    limit.name = name;
    fixture_load(&node, &limit, 1);
    fixture_sweep(&node);
}

static void a_period_that_ends_under_a_wrong_file_is_kept(void **state)
{
    (void)state;
    assert_true(fixture_take(&node, ANN, 700));
    load_with_name("typo");
    pass(TO_MIDNIGHT);
    fixture_sweep(&node);
    flush();
    load_with_name("l");
    assert_usage(&node, ANN, 0, 700);

    limit.name = "typo"; /* a restart with the wrong file */
    replay(records.count, false);
    fixture_sweep(&other);
    limit.name = "l";
    fixture_load(&other, &limit, 1);
    assert_usage(&other, ANN, 0, 700);

    assert_true(fixture_take(&node, ANN, 5));
    pass(DAYS(1));
    load_with_name("typo"); /* before the period is closed */
    load_with_name("l");
    assert_usage(&node, ANN, 0, 5);
    load_with_name("typo");
    pass(DAYS(2));
    fixture_sweep(&node);
    assert_int_equal(fixture_counters(&node), 0);
}

static void a_dormant_period_that_is_over_is_not_charged_to_another_calendar(void **state)
{
    (void)state;
    assert_true(fixture_take(&node, ANN, 700));
    load_with_name("typo");
    pass(TO_MIDNIGHT);
    limit.rule = quota(1000, HR_HOUR, NULL);
    load_with_name("l");
    assert_usage(&node, ANN, 0, 0);
}

static void a_flood_of_another_limit_takes_no_bill_from_a_quota_in_shadow(void **state)
{
    (void)state;
    limit.mode = HR_SHADOW;
    const struct fixture_limit limits[] = {limit,
                                           {.name = "flooded", .key = "ip", .rule = any_rule(HR_TOKEN_BUCKET, 10)}};
    fixture_close(&node);
    fixture_open(&node,
                 (struct hr_limiter_sizes){.counters_max = 200, .leases_max = 8, .log_blocks_max = 8, .limits_max = 4});
    fixture_load(&node, limits, COUNT(limits));
    assert_true(fixture_take(&node, ANN, 1300));
    for (int i = 0; i < 1000; i++) {
        char ip[32];
        (void)snprintf(ip, sizeof(ip), "ip=%d", i);
        assert_true(fixture_take(&node, ip, 1));
    }
    assert_true(fixture_take(&node, "user=bob", 7));
    assert_usage(&node, ANN, 1300, 0);
    assert_usage(&node, "user=bob", 7, 0);
    assert_false(hr_row_is_estimate(&node.decision.rows[0]));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(debt_shows_and_reading_creates_no_counter),
        TEST(a_quota_in_shadow_counts_what_it_would_deny),
        TEST(an_idle_key_has_its_last_period_for_one_period),
        TEST(full_memory_loses_no_period),
        TEST(a_crash_at_any_record_keeps_the_last_period),
        TEST(a_count_that_was_handed_over_is_not_the_last_period_after_a_restart),
        TEST(a_deletion_that_is_loaded_by_a_clock_ahead_ends_no_period),
        TEST(a_second_start_with_a_clock_ahead_reopens_no_quota),
        TEST(a_reload_with_a_clock_ahead_reopens_no_quota),
        TEST(a_deletion_that_is_read_by_a_clock_ahead_keeps_the_last_period),
        TEST(a_crash_at_any_record_and_another_before_the_time_is_known_keep_the_last_period),
        TEST(a_closing_that_is_loaded_whole_needs_one_cell),
        TEST(an_empty_count_that_is_swept_by_a_clock_ahead_ends_no_period),
        TEST(a_true_closing_holds_when_the_time_is_learned),
        TEST(an_outdated_copy_is_not_the_last_period_after_a_restart),
        TEST(an_emptied_copy_does_not_hide_the_owners_count),
        TEST(a_repeated_drop_frees_an_emptied_copy),
        TEST(a_count_that_was_refunded_is_not_the_last_period_after_a_restart),
        TEST(a_refund_that_is_first_saved_after_midnight_holds_after_a_restart),
        TEST(restarts_of_an_idle_key_keep_both_periods),
        TEST(an_unclosed_period_is_handed_over_merged_and_restored),
        TEST(a_node_without_keep_previous_closes_a_period_that_was_saved_with_it),
        TEST(a_refund_or_an_abort_after_midnight_corrects_the_last_period),
        TEST(a_late_charge_is_booked_once_in_its_period),
        TEST(a_late_charge_waits_for_a_period_that_its_sender_has_entered),
        TEST(units_of_a_hot_block_are_recalled_first),
        TEST(a_renewal_that_closes_the_period_loses_no_units),
        TEST(reserved_units_show_only_after_a_crash_and_as_an_estimate),
        TEST(reserved_units_are_charged_to_no_later_period),
        TEST(the_fallback_ignores_units_that_were_reserved_yesterday),
        TEST(a_new_period_waits_for_its_own_reserve_and_forgets_nothing),
        TEST(reserved_units_without_a_period_are_charged_today),
        TEST(the_mark_of_an_estimate_is_stored_and_ends_with_its_period),
        TEST(a_period_that_ends_under_a_wrong_file_is_kept),
        TEST(a_dormant_period_that_is_over_is_not_charged_to_another_calendar),
        TEST(a_flood_of_another_limit_takes_no_bill_from_a_quota_in_shadow),
    };
    choose_defect();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
