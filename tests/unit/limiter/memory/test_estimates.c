#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

#include "limiter/memory/estimates.h"

#define NOW_S 1700000000

/* Two regions, with one table as if it had been exchanged. */
static struct hr_marks marks;
static struct hr_estimates eu, us;

static struct hr_id128 counter_of(uint32_t partition, uint64_t number)
{
    return (struct hr_id128){(uint64_t)partition << 52 | number, 1};
}

static int64_t marked_until(const struct hr_estimates *region, struct hr_id128 counter, bool is_loose)
{
    return hr_estimates_marked_until(region, counter, is_loose, HR_LOSS_UNFLUSHED);
}

static void pass_s(int64_t seconds)
{
    us.wall.ns = eu.wall.ns += seconds * HR_NS_PER_S;
}

static int set_up(void **state)
{
    struct hr_bump bump = {0};
    hr_marks_init(&marks, &bump);
    *state = calloc(1, bump.taken + 64);
    hr_marks_init(&marks, &(struct hr_bump){.at = (uint8_t *)*state + (64 - (uintptr_t)*state % 64)});
    eu = (struct hr_estimates){.marks = &marks, .region = UINT64_C(0x1234567800)};
    us = (struct hr_estimates){.marks = &marks, .region = UINT64_C(0x8765432100)};
    pass_s(NOW_S);
    return 0;
}

static int tear_down(void **state)
{
    free(*state);
    return 0;
}

static void a_mark_covers_its_counter_and_that_of_a_loose_cap_in_all_regions(void **state)
{
    (void)state;
    hr_estimates_mark_counter(&eu, counter_of(7, 1));
    assert_int_equal(marked_until(&eu, counter_of(7, 1), false), INT64_MAX);
    hr_estimates_commit(&eu);
    pass_s(100);
    assert_int_equal(marked_until(&eu, counter_of(7, 1), false), NOW_S);
    assert_int_equal(marked_until(&us, counter_of(7, 1), true), NOW_S);
    assert_int_equal(marked_until(&us, counter_of(7, 1), false), 0);
    assert_int_equal(marked_until(&eu, counter_of(7, 2), false), 0);
}

static void a_loss_spares_the_counters_that_are_more_durable(void **state)
{
    (void)state;
    hr_estimates_mark_partition(&eu, 7, HR_LOSS_UNFLUSHED);
    hr_estimates_commit(&eu);
    assert_int_equal(hr_estimates_marked_until(&eu, counter_of(7, 1), false, HR_LOSS_MEMORY), NOW_S);
    assert_int_equal(hr_estimates_marked_until(&eu, counter_of(7, 1), false, HR_LOSS_UNFLUSHED), NOW_S);
    assert_int_equal(hr_estimates_marked_until(&eu, counter_of(7, 1), false, HR_LOSS_ANY), 0);
    assert_int_equal(marked_until(&eu, counter_of(8, 1), false), 0);
}

static void failovers_mark_until_they_are_merged_from_the_latest_to_the_first(void **state)
{
    (void)state;
    hr_estimates_open_failover(&eu, 7, 3);
    assert_int_equal(marked_until(&eu, counter_of(7, 1), false), INT64_MAX);
    hr_estimates_close_failover(&eu, 7, HR_LOSS_MEMORY);
    assert_int_equal(marked_until(&eu, counter_of(7, 1), false), 0);
    pass_s(10);
    hr_estimates_open_failover(&eu, 7, 4);
    pass_s(10);
    hr_estimates_open_failover(&eu, 7, 5);
    assert_int_equal(hr_estimates_turn(&eu, 7, 3).step, HR_MERGE_NONE);
    assert_int_equal(hr_estimates_turn(&eu, 7, 4).ahead, 2);
    assert_int_equal(hr_estimates_turn(&eu, 7, 5).step, HR_MERGE_COUNT);
    hr_estimates_note_counted(&eu, 7);
    assert_int_equal(hr_estimates_turn(&eu, 7, 4).ahead, 1);
    assert_int_equal(hr_estimates_turn(&eu, 7, 5).step, HR_MERGE_CHANGE);
    hr_estimates_close_failover(&eu, 7, HR_LOSS_MEMORY);
    assert_int_equal(marked_until(&eu, counter_of(7, 1), false), INT64_MAX);
    assert_int_equal(hr_estimates_turn(&eu, 7, 4).ahead, 0);
    assert_int_equal(hr_estimates_turn(&eu, 7, 4).step, HR_MERGE_ONLY);
    assert_true(hr_estimates_has_failed_over(&eu, counter_of(7, 1), 0));
    hr_estimates_close_failover(&eu, 7, HR_LOSS_MEMORY);
    assert_int_equal(marked_until(&eu, counter_of(7, 1), false), 0);
    pass_s(10);
    hr_estimates_open_failover(&eu, 7, 6);
    pass_s(10);
    hr_estimates_open_failover(&eu, 7, 7);
    assert_int_equal(hr_estimates_turn(&eu, 7, 7).step, HR_MERGE_COUNT);
    hr_estimates_give_up_earlier(&eu, 7);
    assert_int_equal(hr_estimates_turn(&eu, 7, 7).step, HR_MERGE_ONLY);
    hr_estimates_close_failover(&eu, 7, HR_LOSS_MEMORY);
    assert_int_equal(marked_until(&eu, counter_of(7, 1), false), NOW_S + 30);
    assert_true(hr_estimates_has_failed_over(&eu, counter_of(7, 1), 0));
    assert_false(hr_estimates_has_failed_over(&us, counter_of(7, 1), 0));
}

static void an_absent_node_marks_loose_caps_everywhere_and_its_region_if_it_is_lost(void **state)
{
    (void)state;
    struct hr_absence absence;
    uint32_t cursor = 0;
    hr_estimates_open_absence(&eu, 42, 3);
    assert_int_equal(marked_until(&us, counter_of(7, 1), true), INT64_MAX);
    assert_true(hr_estimates_next_absence(&us, &cursor, &absence));
    assert_true(absence.member == 42 && !absence.is_of_region);
    hr_estimates_close_absence(&us, cursor, true);
    assert_int_equal(marked_until(&eu, counter_of(7, 1), false), NOW_S);
    assert_int_equal(marked_until(&us, counter_of(7, 1), true), NOW_S);
    assert_int_equal(marked_until(&us, counter_of(7, 1), false), 0);
}

/* Takes the unsent entries, as the exchange does, and returns their number. */
static uint32_t send_changes(void)
{
    static uint8_t bytes[4096];
    struct hr_le_writer out = hr_le_writer_of(bytes, sizeof(bytes));
    for (uint32_t i = 0; i < HR_LIVE_SEGMENTS; i++) {
        eu.marks->table.ops->write(&eu.marks->table, i, true, &out);
    }
    return (uint32_t)(out.used / 24);
}

static void the_marks_of_an_absence_are_sent_again_with_its_end(void **state)
{
    (void)state;
    struct hr_absence absence;
    uint32_t cursor = 0;
    hr_estimates_mark_counter(&eu, counter_of(7, 1));
    hr_estimates_commit(&eu);
    const uint32_t of_counter = send_changes();
    pass_s(60);
    hr_estimates_open_absence(&eu, 42, 3);
    hr_estimates_mark_counter(&eu, counter_of(7, 2));
    hr_estimates_commit(&eu);
    (void)send_changes();
    assert_true(hr_estimates_next_absence(&eu, &cursor, &absence));
    hr_estimates_close_absence(&eu, cursor, false);
    assert_int_equal(send_changes(), of_counter + 1);
}

static void only_a_change_from_before_a_reset_marks_the_counter(void **state)
{
    (void)state;
    eu.is_unsettled = true;
    hr_estimates_note_reset(&eu, counter_of(7, 1), HR_ANY_PERIOD, eu.wall);
    hr_estimates_commit(&eu);
    hr_estimates_set_unsettled(&eu, false, 30 * HR_NS_PER_S);
    hr_estimates_set_unsettled(&eu, false, 60 * HR_NS_PER_S);
    pass_s(60);
    hr_estimates_note_late_change(&eu, counter_of(7, 1), HR_ANY_PERIOD, 50 * HR_NS_PER_S);
    hr_estimates_note_late_change(&eu, counter_of(7, 2), HR_ANY_PERIOD, 70 * HR_NS_PER_S);
    assert_false(eu.has_new);
    hr_estimates_note_late_change(&eu, counter_of(7, 1), HR_ANY_PERIOD, 70 * HR_NS_PER_S);
    assert_int_equal(marked_until(&eu, counter_of(7, 1), false), INT64_MAX);
}

/* With one bucket for a reset, about 300 of these counters would be marked. */
static void resets_of_other_counters_mark_hardly_any(void **state)
{
    (void)state;
    struct hr_id128 counter = {1, 1};
    uint32_t marked = 0;
    eu.is_unsettled = true;
    for (uint32_t i = 0; i < 100100; i++) {
        counter.hi = counter.hi * UINT64_C(6364136223846793005) + UINT64_C(1442695040888963407);
        eu.has_new_marks = false;
        if (i < 100) {
            hr_estimates_note_reset(&eu, counter, HR_ANY_PERIOD, eu.wall);
        } else {
            hr_estimates_note_late_change(&eu, counter, HR_ANY_PERIOD, HR_NS_PER_S);
        }
        marked += eu.has_new_marks;
    }
    assert_in_range(marked, 0, 5);
}

static void a_reset_leaves_the_merge_of_an_earlier_period_exact(void **state)
{
    (void)state;
    eu.is_unsettled = true;
    hr_estimates_open_failover(&eu, 7, 1);
    hr_estimates_note_reset(&eu, counter_of(7, 1), 20454, eu.wall);
    hr_estimates_note_reset(&eu, counter_of(7, 2), 20453, eu.wall);
    hr_estimates_note_reset(&eu, counter_of(7, 2), 20454, eu.wall);
    hr_estimates_note_reset(&eu, counter_of(7, 3), HR_ANY_PERIOD, eu.wall);
    for (uint64_t i = 1; i <= 3; i++) {
        eu.has_new_marks = false;
        hr_estimates_note_merge(&eu, counter_of(7, i), 20453);
        assert_int_equal(eu.has_new_marks, i > 1);
    }
}

static void pass_and_jump_s(hr_ns *now, int64_t seconds, int64_t jump_s)
{
    *now += seconds * HR_NS_PER_S;
    pass_s(seconds + jump_s);
    hr_estimates_watch_time(&eu, *now);
}

static bool marks_late_change(struct hr_id128 counter, int64_t age_s)
{
    static struct hr_estimates started; /* a node that knows only the table */
    started = (struct hr_estimates){.marks = &marks, .region = eu.region, .wall = eu.wall};
    hr_estimates_note_late_change(&started, counter, HR_ANY_PERIOD, age_s * HR_NS_PER_S);
    return started.has_new_marks;
}

static void jumps_of_the_time_hide_no_reset_and_no_failover(void **state)
{
    (void)state;
    hr_ns now = 0;
    pass_and_jump_s(&now, 1, 0);
    eu.is_unsettled = eu.may_have_failed = true;
    hr_estimates_note_reset(&eu, counter_of(7, 1), HR_ANY_PERIOD, eu.wall);
    hr_estimates_commit(&eu);
    const uint64_t changes = marks.changes;
    pass_and_jump_s(&now, 1000, 0);
    assert_int_equal(marks.changes, changes);

    hr_estimates_note_reset(&eu, counter_of(7, 2), HR_ANY_PERIOD, eu.wall);
    hr_estimates_commit(&eu);
    hr_estimates_open_failover(&eu, 7, 1);
    pass_and_jump_s(&now, 5, 30);
    pass_and_jump_s(&now, 5, 30);
    assert_true(marks_late_change(counter_of(7, 2), 11));
    assert_true(hr_estimates_has_failed_over(&eu, counter_of(7, 2), 11 * HR_NS_PER_S));
    assert_true(hr_estimates_has_failed(&eu, counter_of(7, 2), 11000));
    assert_false(marks_late_change(counter_of(7, 1), 11));
    assert_false(marks_late_change(counter_of(7, 3), 11));

    pass_and_jump_s(&now, 10, 0);
    assert_false(marks_late_change(counter_of(7, 2), 5));
}

static void only_a_complete_merge_ends_the_doubt_about_ids(void **state)
{
    (void)state;
    eu.may_have_failed = true;
    for (uint32_t p = 7; p <= 9; p++) {
        hr_estimates_open_failover(&eu, p, 1);
    }
    hr_estimates_open_failover(&eu, 9, 2);
    hr_estimates_close_failover(&eu, 7, HR_LOSS_MEMORY);
    hr_estimates_close_failover(&eu, 8, HR_LOSS_UNFLUSHED);
    hr_estimates_close_failover(&eu, 9, HR_LOSS_MEMORY);
    assert_false(hr_estimates_has_failed(&eu, counter_of(7, 1), 60000));
    assert_true(hr_estimates_has_failed(&eu, counter_of(8, 1), 60000));
    assert_true(hr_estimates_has_failed(&eu, counter_of(9, 1), 60000));
}

static void a_jump_back_hides_no_reset_from_a_merge(void **state)
{
    (void)state;
    hr_ns now = 0;
    pass_and_jump_s(&now, 1, 0);
    eu.is_unsettled = true;
    hr_estimates_open_failover(&eu, 7, 1);
    pass_and_jump_s(&now, 1, -30);
    hr_estimates_note_reset(&eu, counter_of(7, 1), HR_ANY_PERIOD, eu.wall);
    hr_estimates_commit(&eu);
    hr_estimates_set_unsettled(&eu, false, 30 * HR_NS_PER_S);
    hr_estimates_set_unsettled(&eu, false, 60 * HR_NS_PER_S);
    pass_and_jump_s(&now, 60, 0);
    hr_estimates_note_merge(&eu, counter_of(7, 1), HR_ANY_PERIOD);
    assert_true(eu.has_new_marks);
}

static void a_reset_just_before_a_fault_is_noticed_counts_too(void **state)
{
    (void)state;
    for (uint32_t i = 1; i <= 2; i++) {
        hr_estimates_note_reset(&eu, counter_of(7, i), HR_ANY_PERIOD, eu.wall);
        hr_estimates_set_unsettled(&eu, false, 2 * HR_NS_PER_S * i);
    }
    assert_false(eu.has_new);
    hr_estimates_set_unsettled(&eu, true, 5 * HR_NS_PER_S);
    hr_estimates_commit(&eu);
    hr_estimates_set_unsettled(&eu, false, 6 * HR_NS_PER_S);
    hr_estimates_note_late_change(&eu, counter_of(7, 1), HR_ANY_PERIOD, 5 * HR_NS_PER_S);
    assert_false(eu.has_new);
    hr_estimates_note_late_change(&eu, counter_of(7, 2), HR_ANY_PERIOD, 5 * HR_NS_PER_S);
    assert_int_equal(marked_until(&eu, counter_of(7, 2), false), INT64_MAX);
}

static void a_reset_keeps_its_time_when_the_region_becomes_unsettled_later(void **state)
{
    (void)state;
    hr_estimates_note_reset(&eu, counter_of(7, 1), HR_ANY_PERIOD, eu.wall);
    pass_s(2);
    hr_estimates_note_reset(&eu, counter_of(7, 2), HR_ANY_PERIOD, eu.wall);
    hr_estimates_set_unsettled(&eu, true, 2 * HR_NS_PER_S);
    hr_estimates_commit(&eu);
    hr_estimates_set_unsettled(&eu, true, 4 * HR_NS_PER_S);
    hr_estimates_set_unsettled(&eu, true, 6 * HR_NS_PER_S);
    pass_s(11);
    hr_estimates_note_late_change(&eu, counter_of(7, 1), HR_ANY_PERIOD, 10 * HR_NS_PER_S);
    assert_false(eu.has_new);
    hr_estimates_note_late_change(&eu, counter_of(7, 2), HR_ANY_PERIOD, 10 * HR_NS_PER_S);
    assert_int_equal(marked_until(&eu, counter_of(7, 2), false), INT64_MAX);
    hr_estimates_note_late_change(&eu, counter_of(7, 1), HR_ANY_PERIOD, 11 * HR_NS_PER_S);
    assert_int_equal(marked_until(&eu, counter_of(7, 1), false), INT64_MAX);
}

static uint64_t reset_version(struct hr_id128 counter)
{
    eu.is_in_cluster = true;
    hr_estimates_add_version(&eu, counter, 5, eu.wall);
    assert_true(hr_estimates_awaits_version(&eu, counter, 5));
    hr_estimates_commit(&eu);
    assert_false(hr_estimates_awaits_version(&eu, counter, 5));
    return hr_estimates_version(&eu, counter, 5);
}

static void a_version_dates_its_reset_only_if_the_clocks_allow(void **state)
{
    (void)state;
    const uint64_t first = reset_version(counter_of(7, 1));
    assert_int_equal(hr_estimates_version(&eu, counter_of(7, 1), 6), 0);
    assert_int_equal(hr_estimates_version(&us, counter_of(7, 1), 5), 0);
    assert_int_equal(hr_estimates_reset_within(&eu, first, HR_ESTIMATE_PRECEDES_NS), NOW_S);
    assert_int_equal(hr_estimates_reset_within(&eu, first, HR_ESTIMATE_PRECEDES_NS - HR_NS_PER_MS), 0);
    hr_estimates_watch_time(&eu, 0);
    pass_s(-10);
    hr_estimates_watch_time(&eu, 0);
    assert_int_equal(hr_estimates_reset_within(&eu, first, 0), 0);
    const uint64_t second = reset_version(counter_of(7, 1));
    assert_true(second > first);
    assert_int_equal(hr_estimates_reset_within(&eu, second, 100 * HR_NS_PER_S), 0);
}

static void a_reset_without_room_for_its_version_voids_the_last_one(void **state)
{
    (void)state;
    assert_int_not_equal(reset_version(counter_of(7, 1)), 0);
    pass_s(1);
    for (uint32_t i = 0; i < HR_ESTIMATE_NEW_VERSIONS; i++) {
        hr_estimates_add_version(&eu, counter_of(8, i), 5, eu.wall);
    }
    assert_int_equal(reset_version(counter_of(7, 1)), 0);
}

static void a_node_that_is_cut_off_marks_its_last_resets(void **state)
{
    (void)state;
    hr_estimates_note_reset(&eu, counter_of(7, 1), HR_ANY_PERIOD, eu.wall);
    hr_estimates_mark_recent_resets(&eu);
    hr_estimates_commit(&eu);
    assert_true(marked_until(&eu, counter_of(7, 1), false) > 0);
    assert_int_equal(marked_until(&eu, counter_of(7, 2), false), 0);
}

static void the_next_owner_marks_late_changes_where_there_was_a_reset(void **state)
{
    (void)state;
    static struct hr_estimates next;
    next = eu;
    hr_estimates_note_reset(&eu, counter_of(7, 1), HR_ANY_PERIOD, eu.wall);
    assert_false(hr_estimates_give_resets(&eu, 8));
    assert_true(hr_estimates_give_resets(&eu, 7));
    hr_estimates_inherit_resets(&next, 7);
    hr_estimates_note_late_change(&next, counter_of(8, 1), HR_ANY_PERIOD, HR_NS_PER_S);
    assert_false(next.has_new);
    hr_estimates_note_late_change(&next, counter_of(7, 2), HR_ANY_PERIOD, HR_NS_PER_S);
    assert_int_equal(marked_until(&next, counter_of(7, 2), false), INT64_MAX);

    hr_estimates_commit(&eu); /* from now on the table names the counter */
    hr_estimates_set_unsettled(&next, false, 2 * HR_NS_PER_S);
    hr_estimates_set_unsettled(&next, false, 4 * HR_NS_PER_S);
    hr_estimates_note_late_change(&next, counter_of(7, 1), HR_ANY_PERIOD, 5 * HR_NS_PER_S);
    hr_estimates_note_late_change(&next, counter_of(7, 3), HR_ANY_PERIOD, 5 * HR_NS_PER_S);
    assert_int_equal(marked_until(&next, counter_of(7, 1), false), INT64_MAX);
    assert_int_equal(marked_until(&next, counter_of(7, 3), false), 0);
}

static void a_merge_marks_only_a_counter_that_was_reset_since_the_failover(void **state)
{
    (void)state;
    eu.is_unsettled = true;
    hr_estimates_note_reset(&eu, counter_of(7, 1), HR_ANY_PERIOD, eu.wall);
    hr_estimates_commit(&eu);
    pass_s(10);
    hr_estimates_open_failover(&eu, 7, 1);
    hr_estimates_note_reset(&eu, counter_of(7, 2), HR_ANY_PERIOD, eu.wall);
    hr_estimates_commit(&eu);
    hr_estimates_set_unsettled(&eu, false, 30 * HR_NS_PER_S);
    hr_estimates_set_unsettled(&eu, false, 60 * HR_NS_PER_S);
    pass_s(60);
    hr_estimates_note_merge(&eu, counter_of(7, 1), HR_ANY_PERIOD);
    hr_estimates_note_merge(&eu, counter_of(7, 2), HR_ANY_PERIOD);
    hr_estimates_close_failover(&eu, 7, HR_LOSS_NONE);
    assert_int_equal(marked_until(&eu, counter_of(7, 1), false), 0);
    assert_int_equal(marked_until(&eu, counter_of(7, 2), false), INT64_MAX);
}

static void a_lost_witness_marks_the_region_only_if_both_nodes_were_down_together(void **state)
{
    (void)state;
    const struct hr_wall earlier = eu.wall;
    pass_s(10);
    for (uint64_t member = 1; member <= 3; member++) {
        hr_estimates_open_lost_witness(&eu, member);
    }
    hr_estimates_close_lost_witness(&eu, 1, (struct hr_wall){0});
    hr_estimates_close_lost_witness(&eu, 2, earlier);
    pass_s(10);
    hr_estimates_close_lost_witness(&eu, 1, eu.wall); /* it has crashed since it closed its case */
    assert_int_equal(marked_until(&eu, counter_of(7, 1), false), 0);

    hr_estimates_close_lost_witness(&eu, 3, eu.wall);
    assert_int_equal(hr_estimates_marked_until(&eu, counter_of(7, 1), false, HR_LOSS_ANY), NOW_S + 20);
    assert_int_equal(marked_until(&us, counter_of(7, 1), false), 0);
}

static struct hr_mark *only_mark(void)
{
    size_t segment = 0;
    assert_int_equal(marks.table.count, 1);
    while (marks.table.segments[segment].count == 0) {
        segment++;
    }
    return &marks.all[segment * HR_MARKS_SEGMENT_MAX];
}

static void a_run_from_an_outdated_table_learns_of_the_runs_that_it_missed(void **state)
{
    (void)state;
    assert_int_equal(hr_estimates_last_boot(&eu, 1), 0);
    hr_estimates_note_boot(&eu, 1, NOW_S);
    const struct hr_mark first = *only_mark();
    hr_estimates_note_boot(&eu, 1, NOW_S + 10);
    const struct hr_mark missed = *only_mark();

    only_mark()->value = first.value;
    hr_estimates_note_boot(&eu, 1, NOW_S + 20);
    assert_int_equal(hr_estimates_last_boot(&eu, 1), NOW_S + 20);
    hr_marks_raise(&marks, missed.key, missed.value);
    assert_int_equal(hr_estimates_last_boot(&eu, 1), NOW_S + 10);
    hr_estimates_note_boot(&eu, 1, NOW_S + 20);
    assert_int_equal(hr_estimates_last_boot(&eu, 1), NOW_S + 20);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_mark_covers_its_counter_and_that_of_a_loose_cap_in_all_regions),
        TEST(a_loss_spares_the_counters_that_are_more_durable),
        TEST(failovers_mark_until_they_are_merged_from_the_latest_to_the_first),
        TEST(an_absent_node_marks_loose_caps_everywhere_and_its_region_if_it_is_lost),
        TEST(a_reset_just_before_a_fault_is_noticed_counts_too),
        TEST(a_reset_keeps_its_time_when_the_region_becomes_unsettled_later),
        TEST(a_version_dates_its_reset_only_if_the_clocks_allow),
        TEST(a_reset_without_room_for_its_version_voids_the_last_one),
        TEST(a_node_that_is_cut_off_marks_its_last_resets),
        TEST(the_next_owner_marks_late_changes_where_there_was_a_reset),
        TEST(the_marks_of_an_absence_are_sent_again_with_its_end),
        TEST(only_a_change_from_before_a_reset_marks_the_counter),
        TEST(resets_of_other_counters_mark_hardly_any),
        TEST(a_reset_leaves_the_merge_of_an_earlier_period_exact),
        TEST(jumps_of_the_time_hide_no_reset_and_no_failover),
        TEST(only_a_complete_merge_ends_the_doubt_about_ids),
        TEST(a_jump_back_hides_no_reset_from_a_merge),
        TEST(a_merge_marks_only_a_counter_that_was_reset_since_the_failover),
        TEST(a_lost_witness_marks_the_region_only_if_both_nodes_were_down_together),
        TEST(a_run_from_an_outdated_table_learns_of_the_runs_that_it_missed),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
