#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

#include "limiter/memory/estimates_table.h"
#include "tests/lib/marks_table.h"

#define NOW_S 1700000000

/* Two regions, with one table as if it had been exchanged. */
static struct hr_marks marks;
static struct hr_estimates eu, us;

static struct hr_id128 counter_of(uint32_t partition, uint64_t number)
{
    return (struct hr_id128){(uint64_t)partition << 52 | number, 1};
}

#define DAY_S 86400

static const struct hr_id128 ann = {UINT64_C(7) << 52 | 1, 1}, bob = {UINT64_C(7) << 52 | 2, 1};

/* Of the period that began a day before NOW_S, and has not ended. */
static enum hr_accuracy accuracy(const struct hr_estimates *region, struct hr_id128 counter, bool is_loose)
{
    return hr_estimates_accuracy(region,
                                 &(struct hr_figure){counter, is_loose, HR_LOSS_UNFLUSHED, NOW_S - DAY_S, INT64_MAX});
}

static enum hr_accuracy accuracy_between(int64_t from_s, int64_t until_s)
{
    return hr_estimates_accuracy(&eu, &(struct hr_figure){ann, false, HR_LOSS_UNFLUSHED, from_s, until_s});
}

/* The regions are settled meanwhile. */
static void pass_s(int64_t seconds)
{
    us.wall.ns = eu.wall.ns += seconds * HR_NS_PER_S;
    us.since_s = eu.since_s = eu.wall.ns / HR_NS_PER_S - 2;
}

static int set_up(void **state)
{
    *state = open_marks(&marks);
    eu = (struct hr_estimates){.marks = &marks, .region = UINT64_C(0x1234567800), .member = UINT64_C(5) << 32};
    us = (struct hr_estimates){.marks = &marks, .region = UINT64_C(0x8765432100)};
    pass_s(NOW_S);
    return 0;
}

static int tear_down(void **state)
{
    free(*state);
    return 0;
}

static void mark(enum hr_cause cause)
{
    if (cause <= HR_CAUSE_FAILOVER) {
        hr_estimates_mark_partition(&eu, HR_ALL_PARTITIONS, cause);
    } else {
        hr_estimates_mark_counter(&eu, ann, cause);
    }
}

static bool find_incident(enum hr_cause cause, struct hr_incident *ret_incident)
{
    return hr_incidents_next(&marks, eu.region, cause, &(uint32_t){0}, ret_incident);
}

static void each_cause_has_its_class_its_counters_and_its_periods(void **state)
{
    for (enum hr_cause cause = 0; cause < HR_CAUSE_CLOCK_STEP; cause++) {
        const bool is_brief = cause <= HR_CAUSE_LATE_CHANGE;
        const enum hr_accuracy want = is_brief ? HR_ACCURACY_BRIEF : HR_ACCURACY_LOSS;
        struct hr_incident incident;
        mark(cause);
        assert_int_equal(accuracy(&eu, ann, false), is_brief ? HR_ACCURACY_PENDING : HR_ACCURACY_LOSS);
        hr_estimates_commit(&eu);
        pass_s(100);
        assert_int_equal(accuracy(&eu, ann, false), want);
        assert_int_equal(accuracy(&us, ann, true), want);
        assert_int_equal(accuracy(&us, ann, false), HR_ACCURACY_EXACT);
        assert_int_equal(accuracy(&eu, bob, false), cause <= HR_CAUSE_FAILOVER ? want : HR_ACCURACY_EXACT);

        assert_int_equal(accuracy_between(NOW_S, INT64_MAX), want);
        assert_int_equal(accuracy_between(NOW_S + 1, INT64_MAX), HR_ACCURACY_EXACT);
        assert_int_equal(accuracy_between(NOW_S - DAY_S, NOW_S - 1), want);
        assert_int_equal(accuracy_between(NOW_S - DAY_S, NOW_S - 2), is_brief ? HR_ACCURACY_EXACT : want);

        assert_true(find_incident(cause, &incident));
        assert_int_equal(incident.start_s, is_brief ? NOW_S - 2 : NOW_S);
        assert_int_equal(incident.end_s, NOW_S);
        assert_int_equal(incident.node, cause == HR_CAUSE_FAILOVER ? 0 : 5);
        (void)tear_down(state);
        (void)set_up(state);
    }
}

static void the_worst_class_applies(void **state)
{
    (void)state;
    mark(HR_CAUSE_CRASH);
    hr_estimates_commit(&eu);
    hr_estimates_set_unsettled(&eu, true, 0);
    assert_int_equal(accuracy(&eu, ann, false), HR_ACCURACY_PENDING);
    assert_int_equal(accuracy_between(0, NOW_S - DAY_S), HR_ACCURACY_PENDING);
    mark(HR_CAUSE_FULL_MEMORY);
    hr_estimates_commit(&eu);
    assert_int_equal(accuracy(&eu, ann, false), HR_ACCURACY_LOSS);
    assert_int_equal(accuracy(&eu, bob, false), HR_ACCURACY_PENDING);
}

/* The table as 0.2.0 leaves it: a time for a partition, for the region, or for the bucket of a counter. */
static void marks_of_the_last_release_read_as_loss(void **state)
{
    const uint64_t bucket = (ann.hi ^ eu.region) * UINT64_C(0x9e3779b97f4a7c15) >> 48;
    const struct hr_id128 keys[] = {{eu.region | 12, 7}, {eu.region | 14, 7}, {eu.region | 12, 4096}, {6, bucket}};
    for (size_t i = 0; i < sizeof(keys) / sizeof(*keys); i++) {
        hr_marks_raise(&marks, keys[i], NOW_S);
        assert_int_equal(accuracy(&eu, ann, false), HR_ACCURACY_LOSS);
        assert_int_equal(accuracy_between(0, NOW_S - DAY_S), HR_ACCURACY_LOSS);
        assert_int_equal(accuracy_between(NOW_S + 1, INT64_MAX), HR_ACCURACY_EXACT);
        assert_int_equal(accuracy(&eu, counter_of(8, 1), false), i == 2 ? HR_ACCURACY_LOSS : HR_ACCURACY_EXACT);
        (void)tear_down(state);
        (void)set_up(state);
    }
}

static void a_loss_spares_the_counters_that_are_more_durable(void **state)
{
    (void)state;
    hr_estimates_mark_memory(&eu, 7);
    hr_estimates_commit(&eu);
    assert_int_equal(hr_estimates_accuracy(&eu, &(struct hr_figure){ann, false, HR_LOSS_MEMORY, 0, INT64_MAX}),
                     HR_ACCURACY_LOSS);
    assert_int_equal(accuracy(&eu, ann, false), HR_ACCURACY_EXACT);
    hr_estimates_mark_partition(&eu, 7, HR_CAUSE_UNMERGED);
    hr_estimates_commit(&eu);
    assert_int_equal(hr_estimates_accuracy(&eu, &(struct hr_figure){ann, false, HR_LOSS_ANY, 0, INT64_MAX}),
                     HR_ACCURACY_LOSS);
    assert_int_equal(accuracy(&eu, counter_of(8, 1), false), HR_ACCURACY_EXACT);
}

/* A node of 0.2.0 reads only losses. One in another region looks at this one's marks only for loose caps. */
static void a_brief_fault_is_a_loss_where_a_node_of_the_last_release_looks(void **state)
{
    for (int i = 0; i < 2 * (HR_CAUSE_LATE_CHANGE + 1); i++) {
        const enum hr_cause cause = (enum hr_cause)(i / 2);
        const bool is_here = i % 2 == 1, is_of_region = cause <= HR_CAUSE_FAILOVER;
        struct hr_incident incident;
        eu.has_old_member = true;
        eu.has_old_member_here = is_here;
        mark(cause);
        hr_estimates_commit(&eu);
        assert_int_equal(accuracy(&eu, ann, false), is_of_region && !is_here ? HR_ACCURACY_BRIEF : HR_ACCURACY_LOSS);
        assert_int_equal(accuracy(&us, ann, true), HR_ACCURACY_LOSS);
        assert_int_equal(accuracy(&us, ann, false), HR_ACCURACY_EXACT);
        assert_true(find_incident(cause, &incident) && find_incident(HR_CAUSE_EARLIER_RELEASE, &incident));
        (void)tear_down(state);
        (void)set_up(state);
    }
}

static void a_renamed_region_keeps_its_classes(void **state)
{
    (void)state;
    mark(HR_CAUSE_LOST_REQUEST);
    hr_estimates_commit(&eu);
    hr_estimates_adopt_marks(&us);
    assert_int_equal(accuracy(&us, ann, false), HR_ACCURACY_BRIEF);
    mark(HR_CAUSE_FULL_MEMORY);
    hr_estimates_commit(&eu);
    hr_estimates_adopt_marks(&us);
    assert_int_equal(accuracy(&us, ann, false), HR_ACCURACY_LOSS);
}

static void an_incident_covers_a_step_back_of_the_clock(void **state)
{
    (void)state;
    eu.wall.ns -= 100 * HR_NS_PER_S;
    mark(HR_CAUSE_CRASH);
    hr_estimates_commit(&eu);
    assert_int_equal(accuracy_between(NOW_S - 100, NOW_S - 99), HR_ACCURACY_BRIEF);
    assert_int_equal(accuracy_between(NOW_S - 2, INT64_MAX), HR_ACCURACY_BRIEF);
}

static void a_failover_is_pending_until_it_is_merged_and_then_brief(void **state)
{
    (void)state;
    hr_estimates_open_failover(&eu, 7, 3);
    hr_estimates_commit(&eu);
    assert_false(hr_estimates_failover(&eu, 7).is_mixed);
    assert_int_equal(accuracy(&eu, ann, false), HR_ACCURACY_PENDING);
    hr_estimates_close_failover(&eu, 7);
    assert_int_equal(accuracy(&eu, ann, false), HR_ACCURACY_BRIEF);
    assert_true(hr_estimates_has_failed_over(&eu, ann, 0));
    assert_false(hr_estimates_has_failed_over(&us, ann, 0));
    pass_s(10);
    assert_false(hr_estimates_has_failed_over(&eu, ann, 5 * HR_NS_PER_S));
}

/* 0.2.0 has opened a second failover of epoch 4. Its senders repeat their merges while that is open, or is the latest.
 */
static void mixing_ends_a_nested_failover_of_the_last_release(void **state)
{
    (void)state;
    const struct hr_id128 second = hr_mark_failover_key(eu.region, 7, true);
    hr_estimates_open_failover(&eu, 7, 3);
    hr_marks_raise(&marks, second, (uint64_t)(NOW_S + 5) << 32 | 4 << 1);
    assert_true(hr_estimates_failover(&eu, 7).is_mixed);
    for (int i = 0; i < 2; i++) {
        hr_estimates_mix_failover(&eu, 7);
        assert_int_equal(hr_marks_get(&marks, second), (uint64_t)(NOW_S + 6) << 32 | 3 << 1 | 1);
    }
}

/* All of it happens within one second. */
static void a_failover_is_mixed_only_if_it_meets_another(void **state)
{
    (void)state;
    hr_estimates_mix_failover(&eu, 7);
    hr_estimates_open_failover(&eu, 7, 3);
    assert_false(hr_estimates_failover(&eu, 7).is_mixed);
    for (uint32_t epoch = 4; epoch <= 5; epoch++) {
        hr_estimates_open_failover(&eu, 7, epoch);
        const struct hr_case failover = hr_estimates_failover(&eu, 7);
        assert_true(failover.is_open && failover.is_mixed && failover.version == epoch);
    }
    hr_estimates_close_failover(&eu, 7);
    assert_false(hr_estimates_awaits_merge(&eu, ann));
    hr_estimates_open_failover(&eu, 7, 6);
    assert_false(hr_estimates_failover(&eu, 7).is_mixed);
    hr_estimates_mix_failover(&eu, 7);
    assert_true(hr_estimates_failover(&eu, 7).is_mixed);
    assert_false(hr_estimates_failover(&eu, 8).is_mixed);
}

static void an_absent_node_marks_loose_caps_everywhere_and_its_region_if_it_is_lost(void **state)
{
    (void)state;
    struct hr_absence absence;
    uint32_t cursor = 0;
    hr_estimates_open_absence(&eu, 42, 3);
    assert_int_equal(accuracy(&us, ann, true), HR_ACCURACY_PENDING);
    assert_true(hr_estimates_next_absence(&us, &cursor, &absence));
    assert_true(absence.member == 42 && !absence.is_of_region);
    hr_estimates_close_absence(&us, cursor, true);
    assert_int_equal(accuracy(&eu, ann, false), HR_ACCURACY_LOSS);
    assert_int_equal(accuracy(&us, ann, true), HR_ACCURACY_LOSS);
    assert_int_equal(accuracy(&us, ann, false), HR_ACCURACY_EXACT);
}

/* By a node of that region or of another. */
static void write_off(struct hr_estimates *by)
{
    struct hr_absence absence;
    uint32_t cursor = 0;
    assert_true(hr_estimates_next_absence(by, &cursor, &absence));
    hr_estimates_write_off_absence(by, cursor);
}

static void a_bounded_absence_is_written_off_as_one_incident(void **state)
{
    (void)state;
    struct hr_incident incident;
    hr_estimates_bound_absence(&eu, 42, 3);
    hr_estimates_open_absence(&eu, 42, 3);
    pass_s(100);
    write_off(&us);
    hr_estimates_open_forgotten(&us, eu.region, 42, true);
    assert_int_equal(accuracy(&eu, ann, false), HR_ACCURACY_BRIEF);
    assert_int_equal(accuracy(&us, ann, true), HR_ACCURACY_BRIEF);
    assert_int_equal(accuracy(&us, ann, false), HR_ACCURACY_EXACT);
    assert_int_equal(accuracy_between(0, NOW_S - DAY_S), HR_ACCURACY_EXACT);
    assert_false(find_incident(HR_CAUSE_LOST_STORE, &incident));
    assert_true(find_incident(HR_CAUSE_FAILOVER, &incident));
    assert_true(incident.start_s == NOW_S && incident.end_s == NOW_S + 100);
}

/* An earlier release records no bound. */
static void an_absence_without_its_own_bound_is_written_off_as_a_loss(void **state)
{
    for (int has_earlier_bound = 0; has_earlier_bound < 2; has_earlier_bound++) {
        if (has_earlier_bound) {
            hr_estimates_bound_absence(&eu, 42, 2);
        }
        hr_estimates_open_absence(&eu, 42, 3);
        write_off(&eu);
        assert_int_equal(accuracy(&eu, ann, false), HR_ACCURACY_LOSS);
        (void)tear_down(state);
        (void)set_up(state);
    }
}

static enum hr_accuracy judged(uint32_t partition)
{
    hr_estimates_judge_failover(&eu, partition);
    hr_estimates_commit(&eu);
    return accuracy(&eu, counter_of(partition, 1), false);
}

/* Partition 1 had a copy, 2 had none, 3 had one only for the first of two failovers, and 4 was merged. */
static void a_write_off_is_a_loss_for_the_partitions_that_lacked_a_copy(void **state)
{
    (void)state;
    for (uint32_t p = 1; p <= 4; p++) {
        hr_estimates_open_failover(&eu, p, 1);
    }
    hr_estimates_note_copy(&eu, 1);
    hr_estimates_note_copy(&eu, 3);
    hr_estimates_open_failover(&eu, 3, 2);
    hr_estimates_close_failover(&eu, 4);
    assert_int_equal(judged(2), HR_ACCURACY_PENDING);
    hr_estimates_bound_absence(&eu, 42, 3);
    hr_estimates_open_absence(&eu, 42, 3);
    pass_s(DAY_S);
    write_off(&eu);
    for (uint32_t p = 0; p <= 4; p++) {
        assert_int_equal(judged(p) == HR_ACCURACY_LOSS, p == 2 || p == 3);
    }

    pass_s(1);
    hr_estimates_open_failover(&eu, 8, 3);
    assert_int_equal(judged(8), HR_ACCURACY_LOSS);
    pass_s(DAY_S);
    hr_estimates_open_failover(&eu, 9, 4);
    assert_int_equal(judged(9), HR_ACCURACY_PENDING);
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
    hr_estimates_mark_counter(&eu, ann, HR_CAUSE_LOST_REQUEST);
    hr_estimates_commit(&eu);
    pass_s(60);
    hr_estimates_open_absence(&eu, 42, 3);
    hr_estimates_mark_counter(&eu, bob, HR_CAUSE_LOST_REQUEST);
    hr_estimates_commit(&eu);
    (void)send_changes();
    assert_true(hr_estimates_next_absence(&eu, &cursor, &absence));
    hr_estimates_close_absence(&eu, cursor, false);
    assert_int_equal(send_changes(), 3); /* the absence, and bob's marks as a regional and as a loose counter */
}

static void a_reset_marks_its_counter_only_in_an_unsettled_region_or_just_before(void **state)
{
    (void)state;
    for (uint32_t i = 1; i <= 2; i++) {
        hr_estimates_note_reset(&eu, counter_of(7, i));
        hr_estimates_set_unsettled(&eu, false, 2 * HR_NS_PER_S * i);
    }
    assert_false(eu.has_new);
    hr_estimates_set_unsettled(&eu, true, 5 * HR_NS_PER_S);
    hr_estimates_note_reset(&eu, counter_of(7, 3));
    hr_estimates_commit(&eu);
    hr_estimates_set_unsettled(&eu, false, 6 * HR_NS_PER_S);
    for (uint32_t i = 1; i <= 4; i++) {
        assert_int_equal(accuracy(&eu, counter_of(7, i), false),
                         i == 2 || i == 3 ? HR_ACCURACY_BRIEF : HR_ACCURACY_EXACT);
    }
}

/* 100 resets take 200 of the 65,536 buckets, so about 30 of 10,000 other counters share one. */
static void resets_of_other_counters_mark_few(void **state)
{
    (void)state;
    struct hr_id128 counter = {1, 1};
    uint32_t marked = 0;
    for (uint32_t i = 0; i < 10100; i++) {
        counter.hi = counter.hi * UINT64_C(6364136223846793005) + UINT64_C(1442695040888963407);
        eu.is_unsettled = i < 100;
        if (i < 100) {
            hr_estimates_note_reset(&eu, counter);
            hr_estimates_commit(&eu);
        } else {
            marked += accuracy(&eu, counter, false) != HR_ACCURACY_EXACT;
        }
    }
    assert_in_range(marked, 0, 60);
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

static void a_clock_step_marks_the_periods_that_begin_or_end_in_it(void **state)
{
    (void)state;
    const int64_t end_s = NOW_S - DAY_S;
    hr_estimates_add_clock_step(&eu, (struct hr_wall){(end_s - 60) * HR_NS_PER_S},
                                (struct hr_wall){end_s * HR_NS_PER_S});
    assert_int_equal(accuracy_between(end_s - DAY_S, end_s), HR_ACCURACY_BRIEF);
    assert_int_equal(accuracy_between(end_s, INT64_MAX), HR_ACCURACY_BRIEF);
    assert_int_equal(accuracy_between(end_s - 60, end_s + 1), HR_ACCURACY_EXACT);
    assert_int_equal(accuracy(&us, ann, true), HR_ACCURACY_BRIEF);
    assert_int_equal(accuracy(&us, ann, false), HR_ACCURACY_EXACT);
    hr_estimates_adopt_marks(&us);
    assert_int_equal(accuracy(&us, ann, false), HR_ACCURACY_BRIEF);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(each_cause_has_its_class_its_counters_and_its_periods),
        TEST(the_worst_class_applies),
        TEST(marks_of_the_last_release_read_as_loss),
        TEST(a_loss_spares_the_counters_that_are_more_durable),
        TEST(a_brief_fault_is_a_loss_where_a_node_of_the_last_release_looks),
        TEST(a_renamed_region_keeps_its_classes),
        TEST(an_incident_covers_a_step_back_of_the_clock),
        TEST(a_failover_is_pending_until_it_is_merged_and_then_brief),
        TEST(mixing_ends_a_nested_failover_of_the_last_release),
        TEST(a_failover_is_mixed_only_if_it_meets_another),
        TEST(an_absent_node_marks_loose_caps_everywhere_and_its_region_if_it_is_lost),
        TEST(a_bounded_absence_is_written_off_as_one_incident),
        TEST(an_absence_without_its_own_bound_is_written_off_as_a_loss),
        TEST(a_write_off_is_a_loss_for_the_partitions_that_lacked_a_copy),
        TEST(the_marks_of_an_absence_are_sent_again_with_its_end),
        TEST(a_reset_marks_its_counter_only_in_an_unsettled_region_or_just_before),
        TEST(resets_of_other_counters_mark_few),
        TEST(a_run_from_an_outdated_table_learns_of_the_runs_that_it_missed),
        cmocka_unit_test_setup_teardown(a_clock_step_marks_the_periods_that_begin_or_end_in_it, set_up, tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
