/* Readings of a daily quota whose settings change. Two nodes share one table of marks, as gossip makes them. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

#include "limiter/fallback/fallback.h"
#include "limiter/fallback/late_charge.h"
#include "limiter/limiter_state.h"
#include "limiter/memory/estimates_table.h"
#include "limiter/memory/history.h"
#include "tests/lib/reading.h"

#define ANN "user=ann"
#define IDLE "user=idle"
#define TO_MIDNIGHT SECONDS(6400) /* from FIXTURE_START_S */
#define HOURS(n) SECONDS((n) * 3600)
#define ABSENT (-1)

static struct fixture node, other;
static struct hr_marks marks;
static void *marks_memory;

static void empty_marks(void)
{
    struct hr_bump bump = {0};
    marks = (struct hr_marks){0};
    hr_marks_init(&marks, &bump);
    free(marks_memory);
    marks_memory = calloc(1, bump.taken + 64);
    bump = (struct hr_bump){.at = (void *)((char *)marks_memory + (-(uintptr_t)marks_memory & 63))};
    hr_marks_init(&marks, &bump);
}

static void tick(struct fixture *fixture)
{
    hr_history_commit(fixture->limiter, false, fixture->now);
}

static void load(struct fixture *fixture, enum hr_calendar_unit unit, bool keeps)
{
    const struct fixture_limit limit = {
        .name = "l", .key = "user", .rule = quota(1000, unit, NULL), .keep_previous = keeps};
    fixture_load(fixture, &limit, 1);
    tick(fixture);
}

static void open_node(struct fixture *fixture)
{
    fixture_open_ample(fixture);
    hr_limiter_estimates(fixture->limiter)->marks = &marks;
}

static int set_up(void **state)
{
    (void)state;
    empty_marks();
    open_node(&node);
    open_node(&other);
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    fixture_close(&node);
    fixture_close(&other);
    free(marks_memory);
    marks_memory = NULL;
    return 0;
}

/* Only `node` runs meanwhile. */
static void pass(int64_t ns)
{
    fixture_pass(&node, ns);
    other.now = node.now;
    tick(&node);
}

#define assert_reading(fixture, attributes, want_used, want_previous, want_estimate)            \
    do {                                                                                        \
        const struct hr_row *row = &(fixture)->decision.rows[0];                                \
        assert_int_equal(try_reading(fixture, attributes), HR_OK);                              \
        assert_int_equal(row->used, want_used);                                                 \
        assert_int_equal(row->lacks_previous ? ABSENT : (int64_t)row->previous, want_previous); \
        assert_int_equal(hr_max(row->accuracy.used, row->accuracy.previous),                    \
                         (want_estimate) ? HR_ACCURACY_LOSS : HR_ACCURACY_EXACT);               \
    } while (0)

/* Ann has spent 700 yesterday. Her counter is not closed yet. */
static void begin_second_day(bool keeps)
{
    load(&node, HR_DAY, keeps);
    assert_true(fixture_take(&node, ANN, 700));
    pass(TO_MIDNIGHT + HOURS(1));
}

static void a_new_quota_has_no_previous_period_until_one_has_ended(void **state)
{
    (void)state;
    begin_second_day(true);
    assert_reading(&node, ANN, 0, 700, false);
    load(&other, HR_DAY, true); /* a node that joins */
    assert_reading(&other, IDLE, 0, 0, false);
    empty_marks();
    load(&other, HR_DAY, true);
    assert_reading(&other, IDLE, 0, ABSENT, false);
}

static void keep_previous_that_comes_late_holds_from_the_next_period(void **state)
{
    (void)state;
    begin_second_day(false);
    assert_true(fixture_take(&node, ANN, 5));
    load(&node, HR_DAY, true);
    assert_reading(&node, ANN, 5, ABSENT, false);
    pass(DAYS(1));
    assert_reading(&node, ANN, 0, 5, false);
    assert_reading(&node, IDLE, 0, 0, false);
}

static void a_rollback_within_the_period_loses_nothing(void **state)
{
    (void)state;
    begin_second_day(true);
    for (enum hr_calendar_unit unit = HR_HOUR; unit <= HR_YEAR; unit++) {
        load(&node, unit, unit != HR_DAY);
        assert_true(fixture_take(&node, ANN, 1));
        fixture_sweep(&node);
        if (unit != HR_DAY) {
            assert_reading(&node, ANN, unit + 1, ABSENT, true);
        }
        pass(SECONDS(60));
        load(&node, HR_DAY, true);
        assert_reading(&node, ANN, unit + 1, 700, false);
        assert_reading(&node, IDLE, 0, 0, false);
    }
}

/* `other` drops the change, and `node` owns the counter. */
static void drop_a_late_change(bool is_refund)
{
    static struct hr_touches touches;
    struct fixture_request asked;
    struct hr_late_charge change = {0};
    load(&other, HR_DAY, true);
    fixture_request(ANN, 1, &asked);
    assert_int_equal(hr_limiter_touches(other.limiter, &asked.request, &touches), HR_OK);
    const struct hr_counter counter = hr_touch_counter(&touches.at[0]);
    hr_limiter_age_charge(other.limiter, counter, &change, other.now);
    change.units = 20;
    begin_second_day(true);
    load(&node, HR_DAY, false);
    load(&other, HR_DAY, false);
    if (is_refund) {
        hr_limiter_check_refund(other.limiter, counter, other.now.steady - change.since, other.now);
    } else {
        hr_limiter_age_charge(other.limiter, counter, &change, other.now);
    }
    tick(&other);
    assert_false(try_reading(&node, ANN) != HR_OK || hr_row_is_estimate(&node.decision.rows[0]));
    load(&node, HR_DAY, true);
    assert_reading(&node, ANN, 0, 700, true);
    assert_reading(&node, IDLE, 0, ABSENT, false);
    pass(DAYS(1));
    assert_reading(&node, ANN, 0, 0, false);
}

/* The region's time may have shifted by seconds since the charge, so the refund may go to the wrong day. */
static void a_late_refund_of_a_charge_near_midnight_marks_its_counter(void **state)
{
    static struct hr_touches touches;
    static const struct {
        int64_t after_midnight_s;
        bool is_marked;
    } charges[] = {{-7, false}, {-4, true}, {0, true}, {2, true}, {4, true}, {7, false}};
    (void)state;
    for (size_t i = 0; i < sizeof(charges) / sizeof(charges[0]); i++) {
        struct fixture_request asked;
        fixture_close(&node);
        open_node(&node);
        begin_second_day(true);
        fixture_request(ANN, 1, &asked);
        assert_int_equal(hr_limiter_touches(node.limiter, &asked.request, &touches), HR_OK);
        const hr_ns age_ns = HOURS(1) - SECONDS(charges[i].after_midnight_s);
        hr_limiter_check_refund(node.limiter, hr_touch_counter(&touches.at[0]), age_ns, node.now);
        assert_int_equal(hr_limiter_estimates(node.limiter)->new_brief.has_any, charges[i].is_marked);
    }
}

static void a_late_charge_without_keep_previous_makes_an_estimate(void **state)
{
    (void)state;
    drop_a_late_change(false);
}

static void a_late_refund_without_keep_previous_makes_an_estimate(void **state)
{
    (void)state;
    drop_a_late_change(true);
}

static void a_period_that_ends_under_the_wrong_calendar_makes_an_estimate(void **state)
{
    (void)state;
    begin_second_day(true);
    assert_true(fixture_take(&node, ANN, 5));
    load(&node, HR_HOUR, true);
    pass(HOURS(1));
    assert_true(fixture_take(&node, ANN, 1));
    load(&node, HR_DAY, true);
    assert_reading(&node, ANN, 1, ABSENT, true);
    pass(DAYS(1));
    assert_reading(&node, ANN, 0, 1, true);
    assert_reading(&node, IDLE, 0, ABSENT, false);
    pass(DAYS(1));
    assert_reading(&node, ANN, 0, 0, false);
}

static void a_period_that_should_have_ended_makes_an_estimate(void **state)
{
    (void)state;
    begin_second_day(true);
    assert_true(fixture_take(&node, ANN, 5));
    load(&node, HR_MONTH, true);
    pass(DAYS(1));
    load(&node, HR_DAY, true);
    assert_reading(&node, ANN, 5, ABSENT, true);
}

static void a_period_that_ends_while_no_node_runs_is_judged_at_the_start(void **state)
{
    (void)state;
    load(&node, HR_DAY, true);
    fixture_pass(&other, TO_MIDNIGHT);
    load(&other, HR_DAY, true);
    assert_reading(&other, IDLE, 0, 0, false);
    fixture_close(&node);
    open_node(&node);
    fixture_pass(&node, DAYS(1) + TO_MIDNIGHT);
    load(&node, HR_DAY, false);
    load(&node, HR_DAY, true);
    assert_reading(&node, IDLE, 0, ABSENT, false);
}

static void a_quota_that_was_missing_for_a_whole_period_has_no_previous_one(void **state)
{
    (void)state;
    begin_second_day(true);
    fixture_load(&node, &(struct fixture_limit){.name = "typo", .rule = quota(1, HR_DAY, NULL)}, 1);
    pass(DAYS(2));
    load(&node, HR_DAY, true);
    assert_reading(&node, IDLE, 0, ABSENT, false);
}

static void nodes_with_different_calendars_say_estimate_until_they_agree(void **state)
{
    (void)state;
    begin_second_day(true);
    load(&other, HR_DAY, true);
    load(&other, HR_WEEK, true);
    pass(SECONDS(60));
    tick(&other);
    assert_reading(&node, ANN, 0, ABSENT, true);
    assert_reading(&other, IDLE, 0, ABSENT, true);
    load(&other, HR_DAY, true);
    assert_reading(&node, ANN, 0, 700, false);
}

static void regions_may_give_a_regional_quota_different_calendars(void **state)
{
    (void)state;
    begin_second_day(true);
    hr_limiter_estimates(other.limiter)->region = 0x100;
    load(&other, HR_WEEK, true);
    assert_reading(&node, ANN, 0, 700, false);
    assert_reading(&other, IDLE, 0, ABSENT, false);
}

static void after_an_upgrade_a_closed_counter_proves_that_the_period_was_kept(void **state)
{
    (void)state;
    begin_second_day(true);
    empty_marks();
    load(&node, HR_DAY, true);
    assert_reading(&node, ANN, 0, 700, false);
    fixture_sweep(&node);
    pass(SECONDS(60));
    load(&other, HR_DAY, true);
    assert_reading(&other, IDLE, 0, 0, false);
}

/* --- changes of durability --- */

static void load_durability(enum hr_durability durability)
{
    const struct fixture_limit limit = {
        .name = "l", .key = "user", .rule = quota(1000, HR_DAY, NULL), .durability = durability};
    fixture_load(&node, &limit, 1);
    tick(&node);
}

static void begin_with(enum hr_durability durability)
{
    fixture_close(&node);
    fixture_open(&node, (struct hr_limiter_sizes){.counters_max = 16,
                                                  .leases_max = 8,
                                                  .log_blocks_max = 8,
                                                  .limits_max = 4,
                                                  .reserves_max = 8,
                                                  .saves = true});
    empty_marks();
    hr_limiter_estimates(node.limiter)->marks = &marks;
    hr_limiter_estimates(node.limiter)->region = UINT64_C(0xe0000);
    load_durability(durability);
    pass(SECONDS(60));
}

/* 0.2.0 records until when a crash could take units of the quota without flagging its counter. */
static void note_unreserved(void)
{
    static struct hr_touches touches;
    struct fixture_request asked;
    fixture_request(ANN, 1, &asked);
    assert_int_equal(hr_limiter_touches(node.limiter, &asked.request, &touches), HR_OK);
    const struct hr_version *version = hr_limiter_fallback_version(node.limiter, touches.at[0].name);
    hr_marks_raise(&marks, (struct hr_id128){UINT64_C(0xe0080), version->limit_id.lo ^ version->key_shape.lo},
                   FIXTURE_START_S + TO_MIDNIGHT / HR_NS_PER_S);
}

/* A clean restart is an HR_LOSS_MEMORY, and a crash under 0.2.0 an HR_LOSS_UNFLUSHED. */
static void lose(enum hr_loss loss)
{
    struct hr_estimates *estimates = hr_limiter_estimates(node.limiter);
    estimates->wall = node.now.wall;
    hr_mark_loss(&marks, estimates->region, HR_ALL_PARTITIONS, loss, hr_mark_now_s(estimates));
    pass(SECONDS(1));
}

static bool is_marked(void)
{
    assert_int_equal(try_reading(&node, ANN), HR_OK);
    return hr_row_is_estimate(&node.decision.rows[0]);
}

static void a_stronger_durability_keeps_the_marks_of_the_period(void **state)
{
    (void)state;
    for (int i = 0; i < 6; i++) {
        const bool is_restart_with_it = i % 2 == 1;
        begin_with(i < 2 ? HR_PERIODIC : HR_MEMORY);
        note_unreserved();
        lose(is_restart_with_it ? HR_LOSS_NONE : i < 2 ? HR_LOSS_UNFLUSHED : HR_LOSS_MEMORY);
        load_durability(i < 4 ? HR_RESERVED : HR_PERIODIC);
        lose(!is_restart_with_it ? HR_LOSS_NONE : i < 2 ? HR_LOSS_UNFLUSHED : HR_LOSS_MEMORY);
        assert_true(is_marked());
        pass(SECONDS(60));
        lose(HR_LOSS_MEMORY);
        assert_true(is_marked());
        pass(DAYS(1));
        lose(i < 4 ? HR_LOSS_UNFLUSHED : HR_LOSS_MEMORY);
        assert_false(is_marked());
    }
}

static void a_change_of_durability_between_clean_restarts_sets_no_mark(void **state)
{
    (void)state;
    begin_with(HR_PERIODIC);
    lose(HR_LOSS_MEMORY);
    const enum hr_durability steps[] = {HR_RESERVED, HR_MEMORY, HR_PERIODIC, HR_MEMORY, HR_RESERVED};
    for (size_t i = 0; i < COUNT(steps); i++) {
        load_durability(steps[i]);
        pass(SECONDS(60));
        lose(steps[i] == HR_MEMORY ? HR_LOSS_NONE : HR_LOSS_MEMORY);
        assert_false(is_marked());
    }
}

static void a_change_of_scope_keeps_the_mark_of_a_restart(void **state)
{
    (void)state;
    struct fixture_limit limit = {
        .name = "l", .key = "user", .rule = quota(1000, HR_DAY, NULL), .durability = HR_MEMORY};
    begin_with(HR_MEMORY);
    lose(HR_LOSS_MEMORY);
    for (int is_loose = 1; is_loose >= 0; is_loose--) {
        pass(SECONDS(60));
        limit.scope = is_loose ? HR_SCOPE_GLOBAL : HR_SCOPE_REGION;
        limit.cap = is_loose ? HR_CAP_LOOSE : HR_CAP_STRICT;
        fixture_load(&node, &limit, 1);
        tick(&node);
        assert_true(is_marked());
    }
}

static void full_memory_marks_only_its_own_period(void **state)
{
    (void)state;
    const struct fixture_limit limit = {
        .name = "l", .key = "user", .rule = quota(1000, HR_DAY, NULL), .keep_previous = true, .mode = HR_SHADOW};
    fixture_close(&node);
    fixture_open(&node, (struct hr_limiter_sizes){.counters_max = 1, .limits_max = 4, .never_evicts = true});
    hr_limiter_estimates(node.limiter)->marks = &marks;
    fixture_load(&node, &limit, 1);
    tick(&node);
    assert_true(fixture_take(&node, ANN, 700));
    assert_true(fixture_take(&node, IDLE, 1));
    assert_reading(&node, IDLE, 0, ABSENT, true);
    pass(SECONDS(10));
    pass(TO_MIDNIGHT);
    assert_reading(&node, IDLE, 0, 0, true);
    assert_int_equal(node.decision.rows[0].accuracy.used, HR_ACCURACY_EXACT);
    pass(HOURS(24));
    assert_reading(&node, IDLE, 0, 0, false);

    struct hr_incident incident;
    uint32_t cursor = 0;
    assert_true(hr_incidents_next(&marks, 0, HR_CAUSE_FULL_MEMORY, &cursor, &incident));
    assert_false(hr_incidents_next(&marks, 0, HR_CAUSE_FULL_MEMORY, &cursor, &incident));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_new_quota_has_no_previous_period_until_one_has_ended),
        TEST(keep_previous_that_comes_late_holds_from_the_next_period),
        TEST(a_rollback_within_the_period_loses_nothing),
        TEST(a_late_refund_of_a_charge_near_midnight_marks_its_counter),
        TEST(a_late_charge_without_keep_previous_makes_an_estimate),
        TEST(a_late_refund_without_keep_previous_makes_an_estimate),
        TEST(a_period_that_ends_under_the_wrong_calendar_makes_an_estimate),
        TEST(a_period_that_should_have_ended_makes_an_estimate),
        TEST(a_period_that_ends_while_no_node_runs_is_judged_at_the_start),
        TEST(a_quota_that_was_missing_for_a_whole_period_has_no_previous_one),
        TEST(nodes_with_different_calendars_say_estimate_until_they_agree),
        TEST(regions_may_give_a_regional_quota_different_calendars),
        TEST(after_an_upgrade_a_closed_counter_proves_that_the_period_was_kept),
        TEST(full_memory_marks_only_its_own_period),
        TEST(a_stronger_durability_keeps_the_marks_of_the_period),
        TEST(a_change_of_scope_keeps_the_mark_of_a_restart),
        TEST(a_change_of_durability_between_clean_restarts_sets_no_mark),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
