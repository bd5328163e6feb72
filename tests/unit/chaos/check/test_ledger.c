/* One counter of one limit, in a region with right clocks. Calls take no time unless a test says so. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "chaos/check/ledger.h"

#define S HR_NS_PER_S
#define DAY_NS (86400 * S)
#define OWNER 1

#define QUOTA "quota: 20/day, keep_previous: true, durability: periodic"
#define BUCKET "algorithm: token_bucket, rate: 1/s, burst: 20"
#define SLOTS "algorithm: concurrency, slots: 20, ttl: 30s"
#define LOG "algorithm: sliding_log, rate: 20 per 30s"

struct fixture {
    struct hr_limits_file *limits;
    struct hr_key_space *space;
    struct hr_checker *checker;
    struct hr_ledger *ledger;
    struct hr_ledger_marks marks;
    struct hr_sim_touch touch;
    struct hr_shape shape;
    hr_ns at;
    struct hr_incident incident;
    struct hr_ledger_audit audit;
};

/* Time passes. Spending becomes safe only while there is no trouble. */
static void pass(struct fixture *fixture, uint32_t seconds, enum hr_ledger_trouble trouble)
{
    for (uint32_t i = 0; i < seconds; i++) {
        fixture->at += S;
        const struct hr_ledger_condition condition = {trouble, .marks = fixture->marks, .safe_until = fixture->at};
        hr_ledger_update(fixture->ledger, 0, &condition, fixture->at);
    }
}

/* The run begins 30 s before midnight. Tests begin 20 s into it. */
static struct fixture *start_regions(void **state, const char *limit, uint32_t regions)
{
    char text[200];
    struct hr_problem problem;
    struct fixture *fixture = *state = calloc(1, sizeof(*fixture));
    assert_non_null(fixture);
    (void)snprintf(text, sizeof(text), "limits: [{name: jobs, %s}]", limit);
    fixture->limits = hr_limits_file_parse(hr_span_of(text), "limits", &problem);
    assert_non_null(fixture->limits);
    fixture->space = hr_key_space_new(fixture->limits, 1, 1, &problem);
    assert_non_null(fixture->space);
    fixture->checker = hr_checker_new(&(struct hr_checker_config){fixture->space, 1, 0});
    assert_non_null(fixture->checker);
    fixture->ledger = hr_ledger_new(&(struct hr_ledger_config){
        fixture->space,
        fixture->checker,
        regions,
        false,
        20000 * DAY_NS - 30 * S,
        100 * S,
        NULL,
        NULL,
        0,
        3,
    });
    assert_non_null(fixture->ledger);
    fixture->shape = (struct hr_shape){.touch_count = 1, .touches = &fixture->touch};
    pass(fixture, 20, HR_LEDGER_CALM);
    return fixture;
}

static struct fixture *start(void **state, const char *limit)
{
    return start_regions(state, limit, 1);
}

static struct fixture *start_after_midnight(void **state, const char *limit)
{
    struct fixture *fixture = start(state, limit);
    pass(fixture, 20, HR_LEDGER_CALM);
    return fixture;
}

static int tear_down(void **state)
{
    struct fixture *fixture = *state;
    assert_int_equal(hr_ledger_error(fixture->ledger), HR_OK);
    hr_ledger_free(fixture->ledger);
    hr_checker_free(fixture->checker);
    hr_key_space_free(fixture->space);
    hr_limits_file_free(fixture->limits);
    free(fixture);
    return 0;
}

/* --- calls --- */

static struct hr_bounds_query query_of(struct fixture *fixture, uint64_t cost)
{
    fixture->touch.cost = cost;
    fixture->at++;
    return (struct hr_bounds_query){
        .shape = &fixture->shape, .sent = fixture->at, .at = fixture->at, .check = HR_CHECK_HEALS};
}

static const struct hr_response_decision allowed = {.allowed = true};
static const struct hr_response_decision degraded = {.allowed = true, .degraded = true};
static const struct hr_response_decision denied = {.decided_by = {"jobs", 4}};

static uint64_t violations(const struct fixture *fixture)
{
    uint64_t count = 0;
    for (enum hr_check check = 0; check < HR_CHECK_COUNT; check++) {
        count += hr_checker_verdicts(fixture->checker)[check].violated;
    }
    return count;
}

enum judgement { RIGHT, WRONG, SKIPPED };

/* told is NULL for a call without an answer. */
static enum judgement call_as(struct fixture *fixture, struct hr_bounds_query query,
                              const struct hr_response_decision *told)
{
    uint64_t before = violations(fixture);
    (void)hr_ledger_note(fixture->ledger, HR_LOOSE_SENT, &query, &allowed);
    const struct hr_ledger_finding finding =
        hr_ledger_note(fixture->ledger, told != NULL ? HR_LOOSE_DECIDED : HR_LOOSE_LOST, &query, told);
    return violations(fixture) > before ? WRONG : finding.is_judged ? RIGHT : SKIPPED;
}

static enum judgement call(struct fixture *fixture, uint64_t cost, const struct hr_response_decision *told)
{
    return call_as(fixture, query_of(fixture, cost), told);
}

static void adjust(struct fixture *fixture, enum hr_adjust_kind kind, uint64_t units,
                   const struct hr_response_decision *told)
{
    struct hr_bounds_query query = query_of(fixture, units);
    query.adjusts = kind;
    (void)call_as(fixture, query, told);
}

/* A peek may say that so many units are left, and no other number. */
static void assert_left(struct fixture *fixture, uint64_t least, uint64_t most)
{
    const struct hr_bounds_query query = query_of(fixture, 1);
    for (uint64_t left = 0; left <= 20; left++) {
        const struct hr_response_decision told = {.row_count = 1, .rows = {{HR_SPAN("jobs"), .remaining = left}}};
        uint64_t before = violations(fixture);
        (void)hr_ledger_note(fixture->ledger, HR_LOOSE_PEEKED, &query, &told);
        if ((violations(fixture) == before) != (left >= least && left <= most)) {
            fail_msg("%d left is judged wrongly, where %d to %d are right", (int)left, (int)least, (int)most);
        }
    }
}

static enum judgement bill_as(struct fixture *fixture, struct hr_ledger_usage usage)
{
    const struct hr_bounds_query query = query_of(fixture, 1);
    const struct hr_verdict *verdict = &hr_checker_verdicts(fixture->checker)[HR_CHECK_USAGE], before = *verdict;
    assert_true(hr_ledger_is_settled(fixture->ledger));
    hr_ledger_judge_usage(fixture->ledger, &query, &fixture->touch, &usage, &fixture->audit);
    return verdict->violated > before.violated ? WRONG : verdict->skipped > before.skipped ? SKIPPED : RIGHT;
}

static enum judgement bill(struct fixture *fixture, uint64_t used, uint64_t previous)
{
    return bill_as(fixture, (struct hr_ledger_usage){used, previous, .has_previous = true});
}

static enum judgement bill_marked(struct fixture *fixture, uint64_t used, enum hr_accuracy accuracy)
{
    return bill_as(fixture, (struct hr_ledger_usage){used, .has_previous = true, .accuracy = accuracy});
}

/* The product lists one crash, between these seconds of the run. */
static enum judgement list_crash(struct fixture *fixture, int64_t from_s, int64_t to_s)
{
    const int64_t epoch_s = 20000 * DAY_NS / S - 30;
    const uint64_t before = violations(fixture);
    fixture->incident =
        (struct hr_incident){HR_CAUSE_CRASH, .start_s = epoch_s + from_s, .end_s = epoch_s + to_s, .count = 1};
    fixture->audit.incidents = (struct hr_ledger_incidents){&fixture->incident, 1};
    hr_ledger_judge_incidents(fixture->ledger, 0, fixture->audit.incidents, fixture->at);
    return violations(fixture) > before ? WRONG : RIGHT;
}

/* A fault of one second, and the calm after it. */
static void suffer(struct fixture *fixture, struct hr_ledger_condition condition)
{
    fixture->at += S;
    hr_ledger_update(fixture->ledger, 0, &condition, fixture->at);
    fixture->marks = condition.marks;
    pass(fixture, 12, HR_LEDGER_CALM);
}

static const struct hr_ledger_condition crash = {HR_LEDGER_LOSSES, .marks = {.failovers = 1, .crashes = 1}};

/* --- answers --- */

static void an_answer_is_judged_to_the_unit(void **state)
{
    struct fixture *fixture = start(state, QUOTA);
    assert_int_equal(call(fixture, 15, &allowed), RIGHT);
    assert_int_equal(call(fixture, 6, &denied), RIGHT);
    assert_int_equal(call(fixture, 5, &denied), WRONG);
    assert_left(fixture, 5, 5);
    assert_int_equal(call(fixture, 6, &allowed), WRONG);
}

static void a_clean_hand_over_is_exact(void **state)
{
    struct fixture *fixture = start_after_midnight(state, QUOTA);
    (void)call(fixture, 7, &allowed);
    fixture->marks.moves++;
    pass(fixture, 1, HR_LEDGER_STOPS);
    assert_left(fixture, 13, 13);
    assert_int_equal(call(fixture, 13, &denied), WRONG);
    pass(fixture, 20, HR_LEDGER_CALM);
    assert_left(fixture, 13, 13);
}

static void a_bucket_that_moves_may_refill_later_only_by_its_transit(void **state)
{
    struct fixture *fixture = start(state, BUCKET);
    (void)call(fixture, 20, &allowed);
    fixture->marks.moves++;
    pass(fixture, 10, HR_LEDGER_STOPS);
    assert_left(fixture, 9, 10);
    fixture->at += 10 * HR_NS_PER_MS;
    assert_left(fixture, 10, 10);
}

static void a_denial_that_a_lost_call_may_explain_is_skipped(void **state)
{
    struct fixture *fixture = start(state, QUOTA);
    (void)call(fixture, 10, &allowed);
    (void)call(fixture, 5, NULL);
    assert_left(fixture, 5, 10);
    assert_int_equal(call(fixture, 11, &denied), RIGHT);
    assert_int_equal(call(fixture, 6, &denied), SKIPPED);
    assert_int_equal(call(fixture, 5, &denied), WRONG);
    assert_int_equal(hr_checker_verdicts(fixture->checker)[HR_CHECK_DENIES].checked, 2);
}

static void counted_denials_in_an_outage_may_be_many_bursts(void **state)
{
    struct fixture *fixture = start(state, BUCKET ", durability: reserved, count_denied: true");
    (void)call(fixture, 20, &allowed);
    pass(fixture, 1, HR_LEDGER_STOPS);
    for (int i = 0; i < 10; i++) {
        (void)call(fixture, 10, &denied);
    }
    pass(fixture, 90, HR_LEDGER_CALM);
    assert_left(fixture, 0, 20);
    pass(fixture, 30, HR_LEDGER_CALM);
    assert_left(fixture, 20, 20);
}

static void a_slot_is_held_for_its_ttl_or_until_its_release(void **state)
{
    struct fixture *fixture = start(state, SLOTS);
    (void)call(fixture, 2, &allowed);
    pass(fixture, 29, HR_LEDGER_CALM);
    assert_left(fixture, 18, 18);
    pass(fixture, 1, HR_LEDGER_CALM);
    assert_left(fixture, 20, 20);

    const struct hr_response_decision leased = {
        .allowed = true, .row_count = 1, .rows = {{HR_SPAN("jobs"), .has_lease = true, .lease = {1, 2}}}};
    const struct hr_id128 lease = leased.rows[0].lease;
    (void)call(fixture, 3, &leased);
    const struct hr_bounds_query release = query_of(fixture, 3);
    hr_ledger_release(fixture->ledger, HR_LOOSE_SENT, &release, lease);
    assert_left(fixture, 17, 20);
    hr_ledger_release(fixture->ledger, HR_LOOSE_DECIDED, &release, lease);
    assert_left(fixture, 20, 20);
}

/* The owner stores a release in the first second after it, and the standby in the next. */
static void release_and_fail_over(struct fixture *fixture, uint32_t after_s, bool is_uncopied)
{
    const struct hr_response_decision leased = {
        .allowed = true, .row_count = 1, .rows = {{HR_SPAN("jobs"), .has_lease = true, .lease = {1, 2}}}};
    pass(fixture, 60, HR_LEDGER_CALM);
    (void)call(fixture, 3, &leased);
    const struct hr_bounds_query release = query_of(fixture, 3);
    hr_ledger_release(fixture->ledger, HR_LOOSE_SENT, &release, leased.rows[0].lease);
    hr_ledger_release(fixture->ledger, HR_LOOSE_DECIDED, &release, leased.rows[0].lease);
    pass(fixture, after_s, HR_LEDGER_CALM);
    fixture->marks.failovers++;
    pass(fixture, 1, HR_LEDGER_LOSSES);
    fixture->marks.uncopied += is_uncopied;
    pass(fixture, 1, HR_LEDGER_LOSSES);
}

static void a_restarted_standby_may_lack_only_a_release_that_it_had_not_stored(void **state)
{
    struct fixture *fixture = start(state, SLOTS);
    release_and_fail_over(fixture, 1, false);
    assert_left(fixture, 20, 20);
    release_and_fail_over(fixture, 1, true);
    assert_left(fixture, 17, 20);
    release_and_fail_over(fixture, 2, true);
    assert_left(fixture, 20, 20);
}

static void a_cost_of_0_may_be_denied_only_by_a_counter_in_debt(void **state)
{
    struct fixture *fixture = start(state, LOG);
    (void)call(fixture, 20, &allowed);
    assert_int_equal(call(fixture, 0, &denied), WRONG);
    adjust(fixture, HR_ADJUST_CHARGE, 1, &allowed);
    assert_int_equal(call(fixture, 0, &denied), RIGHT);
}

static void a_wait_must_be_as_long_as_the_refill_takes(void **state)
{
    struct fixture *fixture = start(state, BUCKET);
    (void)call(fixture, 20, &allowed);
    const struct {
        int64_t delay_ms;
        enum judgement judgement;
    } waits[] = {{2000, RIGHT}, {9000, WRONG}, {1000, WRONG}}; /* the right ones are 2 s, 4 s and 6 s */
    for (size_t i = 0; i < 3; i++) {
        struct hr_bounds_query query = query_of(fixture, 2);
        query.max_wait_ms = 10000;
        assert_int_equal(
            call_as(fixture, query, &(struct hr_response_decision){.allowed = true, .delay_ms = waits[i].delay_ms}),
            waits[i].judgement);
    }
}

static void an_adjustment_must_show_exactly_unless_it_was_degraded(void **state)
{
    struct fixture *fixture = start(state, QUOTA);
    adjust(fixture, HR_ADJUST_CHARGE, 5, &allowed);
    assert_left(fixture, 15, 15);
    adjust(fixture, HR_ADJUST_REFUND, 1, &allowed);
    assert_left(fixture, 16, 16);
    adjust(fixture, HR_ADJUST_REFUND, 1, &degraded);
    pass(fixture, 9, HR_LEDGER_CALM);
    assert_left(fixture, 16, 17);
    adjust(fixture, HR_ADJUST_RESET, 0, &allowed);
    assert_left(fixture, 20, 20);
}

static void a_reset_that_finds_nothing_must_leave_nothing(void **state)
{
    struct fixture *fixture = start(state, QUOTA);
    (void)call(fixture, 5, &allowed);
    adjust(fixture, HR_ADJUST_RESET, 0, &denied);
    assert_left(fixture, 20, 20);
}

static void a_hot_bucket_may_lack_its_unreported_units(void **state)
{
    struct fixture *fixture = start(state, BUCKET);
    const struct hr_bounds_query query = query_of(fixture, 1);
    hr_ledger_note_hot(fixture->ledger, &query, &fixture->touch, (struct hr_ledger_hot){.unreported = 5});
    fixture->at += 10 * HR_NS_PER_MS;
    assert_left(fixture, 15, 20);
    pass(fixture, 6, HR_LEDGER_CALM);
    assert_left(fixture, 20, 20);
}

/* Its reserve is 20 units, less one for rounding. Half of it is left at noon, and none just before midnight. */
static void a_region_must_get_its_reserve_of_a_strict_cap(void **state)
{
    struct fixture *fixture = start_regions(state, "quota: 80/day, scope: global, reserve: 50%", 2);
    assert_int_equal(call(fixture, 1, &denied), RIGHT);
    pass(fixture, 20, HR_LEDGER_CALM);
    (void)call(fixture, 10, &allowed);
    assert_int_equal(call(fixture, 10, &denied), RIGHT);
    assert_int_equal(call(fixture, 9, &denied), WRONG);
    assert_int_equal(hr_checker_first(fixture->checker), HR_CHECK_RESERVE);
    pass(fixture, 36 * 3600 - 60, HR_LEDGER_CALM);
    assert_int_equal(call(fixture, 11, &denied), RIGHT);
    assert_int_equal(call(fixture, 10, &denied), WRONG);
}

/* --- bills --- */

static void usage_must_equal_what_clients_were_told(void **state)
{
    struct fixture *fixture = start(state, QUOTA);
    (void)call(fixture, 7, &allowed);
    pass(fixture, 20, HR_LEDGER_CALM);
    (void)call(fixture, 4, &allowed);
    (void)call(fixture, 17, &denied);
    assert_int_equal(bill(fixture, 4, 7), RIGHT);
    assert_int_equal(bill(fixture, 3, 7), WRONG);
    assert_int_equal(bill(fixture, 5, 7), WRONG);
    assert_int_equal(bill(fixture, 4, 6), WRONG);
    assert_int_equal(bill(fixture, 4, 8), WRONG);
    assert_int_equal(bill_as(fixture, (struct hr_ledger_usage){.used = 4}), WRONG);
}

static bool regions_may_say(struct fixture *fixture, uint64_t first, uint64_t second)
{
    const uint64_t before = violations(fixture);
    struct hr_bounds_query query = query_of(fixture, 1);
    for (query.region = 0; query.region < 2; query.region++) {
        const struct hr_ledger_usage usage = {.used = query.region == 0 ? first : second};
        hr_ledger_judge_usage(fixture->ledger, &query, &fixture->touch, &usage, &fixture->audit);
    }
    return violations(fixture) == before;
}

static void regions_must_agree_on_a_loose_quota_that_was_reset(void **state)
{
    struct fixture *fixture = start_regions(state, "quota: 20/day, scope: global, cap: loose", 2);
    pass(fixture, 20, HR_LEDGER_CALM);
    (void)call(fixture, 5, &allowed);
    adjust(fixture, HR_ADJUST_RESET, 1, &allowed);
    (void)call(fixture, 2, &allowed);
    assert_true(regions_may_say(fixture, 2, 2));
    assert_true(regions_may_say(fixture, 0, 0));
    assert_false(regions_may_say(fixture, 2, 7));
    assert_false(regions_may_say(fixture, 2, 1));
}

static void only_a_step_that_a_region_may_have_followed_excuses_a_new_period(void **state)
{
    struct fixture *fixture = start_after_midnight(state, QUOTA);
    assert_int_equal(call(fixture, 20, &allowed), RIGHT);
    hr_ledger_set_clocks(fixture->ledger, &(struct hr_ledger_clocks){.has_steps = true}, fixture->at);
    assert_left(fixture, 0, 0);
    hr_ledger_set_clocks(fixture->ledger, &(struct hr_ledger_clocks){.step_max = DAY_NS, .has_steps = true},
                         fixture->at);
    assert_left(fixture, 0, 20);
}

static void rolling_restarts_excuse_no_mark(void **state)
{
    struct fixture *fixture = start_after_midnight(state, QUOTA);
    (void)call(fixture, 4, &allowed);
    for (int restarts = 0; restarts < 2; restarts++) {
        assert_int_equal(list_crash(fixture, 40, 41), WRONG);
        assert_int_equal(bill_marked(fixture, 4, HR_ACCURACY_BRIEF), WRONG);
        assert_int_equal(bill_marked(fixture, 4, HR_ACCURACY_PENDING), WRONG);
        assert_int_equal(bill_marked(fixture, 4, HR_ACCURACY_LOSS), WRONG);
        suffer(fixture, (struct hr_ledger_condition){.trouble = HR_LEDGER_STOPS});
    }
    suffer(fixture, (struct hr_ledger_condition){HR_LEDGER_STOPS, .is_stopped = true});
    assert_int_equal(list_crash(fixture, 65, 68), RIGHT);
    assert_int_equal(bill_marked(fixture, 4, HR_ACCURACY_BRIEF), RIGHT);
    assert_int_equal(bill_marked(fixture, 4, HR_ACCURACY_LOSS), WRONG);
}

static void a_brief_figure_is_off_by_at_most_what_was_sent_during_the_incidents(void **state)
{
    struct fixture *fixture = start_after_midnight(state, QUOTA);
    (void)call(fixture, 10, &allowed);
    pass(fixture, 10, HR_LEDGER_CALM);
    (void)call(fixture, 2, &allowed);
    (void)call(fixture, 1, &denied);
    suffer(fixture, crash);
    (void)call(fixture, 5, &allowed);
    assert_int_equal(bill_marked(fixture, 17, HR_ACCURACY_BRIEF), WRONG); /* no incident is listed */
    assert_int_equal(list_crash(fixture, 48, 53), RIGHT);
    assert_int_equal(bill_marked(fixture, 13, HR_ACCURACY_BRIEF), WRONG);
    assert_int_equal(bill_marked(fixture, 14, HR_ACCURACY_BRIEF), RIGHT);
    assert_int_equal(bill_marked(fixture, 20, HR_ACCURACY_BRIEF), RIGHT);
    assert_int_equal(bill_marked(fixture, 21, HR_ACCURACY_BRIEF), WRONG);
    assert_int_equal(list_crash(fixture, 51, 53), RIGHT); /* it begins too late to cover the calls */
    assert_int_equal(bill_marked(fixture, 16, HR_ACCURACY_BRIEF), WRONG);
}

static void a_reset_during_an_incident_counts_as_what_it_cleared(void **state)
{
    struct fixture *fixture = start_after_midnight(state, QUOTA);
    (void)call(fixture, 10, &allowed);
    pass(fixture, 10, HR_LEDGER_CALM);
    adjust(fixture, HR_ADJUST_RESET, 0, &allowed);
    suffer(fixture, crash);
    assert_int_equal(list_crash(fixture, 48, 53), RIGHT);
    assert_int_equal(bill_marked(fixture, 10, HR_ACCURACY_BRIEF), RIGHT);
    assert_int_equal(bill_marked(fixture, 11, HR_ACCURACY_BRIEF), WRONG);
}

static void each_period_is_judged_by_its_own_class(void **state)
{
    struct fixture *fixture = start(state, QUOTA);
    (void)call(fixture, 7, &allowed);
    pass(fixture, 30, HR_LEDGER_CALM);
    (void)call(fixture, 2, &allowed);
    suffer(fixture, crash);
    assert_int_equal(list_crash(fixture, 48, 53), RIGHT);
    assert_int_equal(bill_as(fixture, (struct hr_ledger_usage){0, 7, true, HR_ACCURACY_BRIEF, HR_ACCURACY_EXACT}),
                     RIGHT);
    assert_int_equal(bill_as(fixture, (struct hr_ledger_usage){2, 6, true, HR_ACCURACY_BRIEF, HR_ACCURACY_EXACT}),
                     WRONG);
    assert_int_equal(bill_as(fixture, (struct hr_ledger_usage){2, 7, true, HR_ACCURACY_EXACT, HR_ACCURACY_LOSS}),
                     WRONG);

    const struct hr_bill_tally_class *classes = hr_ledger_tally(fixture->ledger)->classes;
    const struct hr_bill_tally_class exact = {3, 16, 1}, brief = {2, 4, 2}, loss = {1, 7, 0};
    assert_memory_equal(&classes[HR_ACCURACY_EXACT], &exact, sizeof(exact));
    assert_memory_equal(&classes[HR_ACCURACY_BRIEF], &brief, sizeof(brief));
    assert_memory_equal(&classes[HR_ACCURACY_LOSS], &loss, sizeof(loss));
}

static void preallocated_units_may_only_raise_a_counter_that_was_in_use(void **state)
{
    struct fixture *fixture = start_after_midnight(state, "quota: 1M/day, durability: reserved");
    (void)call(fixture, 7, &allowed);
    pass(fixture, 30, HR_LEDGER_CALM);
    suffer(fixture, crash);
    assert_int_equal(list_crash(fixture, 69, 73), RIGHT);
    assert_int_equal(bill_marked(fixture, 455, HR_ACCURACY_BRIEF), RIGHT);
    assert_int_equal(bill_marked(fixture, 500, HR_ACCURACY_BRIEF), WRONG);
    assert_int_equal(bill_marked(fixture, 6, HR_ACCURACY_BRIEF), WRONG);
    assert_int_equal(list_crash(fixture, 71, 73), RIGHT);
    assert_int_equal(bill_marked(fixture, 8, HR_ACCURACY_BRIEF), WRONG);
    assert_int_equal(bill_marked(fixture, 7, HR_ACCURACY_BRIEF), RIGHT);
}

static void lent_units_may_raise_only_a_hot_counter(void **state)
{
    struct fixture *fixture = start_after_midnight(state, "quota: 1M/day, durability: periodic");
    const struct hr_bounds_query query = query_of(fixture, 1);
    (void)call(fixture, 1, &allowed);
    suffer(fixture, crash);
    assert_int_equal(list_crash(fixture, 38, 43), RIGHT);
    assert_int_equal(bill_marked(fixture, 49, HR_ACCURACY_BRIEF), WRONG);
    hr_ledger_note_hot(fixture->ledger, &query, &fixture->touch, (struct hr_ledger_hot){0});
    assert_int_equal(bill_marked(fixture, 49, HR_ACCURACY_BRIEF), RIGHT);
    assert_int_equal(bill_marked(fixture, 60, HR_ACCURACY_BRIEF), WRONG);
}

static void pending_needs_an_absent_node_and_loss_a_cause(void **state)
{
    struct fixture *fixture = start_after_midnight(state, QUOTA);
    (void)call(fixture, 4, &allowed);
    suffer(fixture, crash);
    assert_int_equal(bill_marked(fixture, 4, HR_ACCURACY_PENDING), WRONG);
    fixture->audit.has_absent_node = true;
    assert_int_equal(bill_marked(fixture, 0, HR_ACCURACY_PENDING), SKIPPED);
    assert_int_equal(bill_marked(fixture, 4, HR_ACCURACY_LOSS), WRONG);
    suffer(fixture, (struct hr_ledger_condition){HR_LEDGER_LOSSES, .marks = {.wipes = 1}});
    assert_int_equal(bill_marked(fixture, 0, HR_ACCURACY_LOSS), SKIPPED);
}

static void an_incident_must_not_be_much_longer_than_its_fault(void **state)
{
    struct fixture *fixture = start_after_midnight(state, QUOTA);
    suffer(fixture, crash);
    pass(fixture, 40, HR_LEDGER_CALM);
    suffer(fixture, crash);
    assert_int_equal(list_crash(fixture, 34, 48), RIGHT);
    assert_int_equal(list_crash(fixture, 87, 100), RIGHT);
    assert_int_equal(list_crash(fixture, 25, 42), WRONG);
    assert_int_equal(list_crash(fixture, 40, 60), WRONG);
    assert_int_equal(list_crash(fixture, 40, 95), WRONG);
}

static void a_call_without_an_answer_may_be_billed_or_not(void **state)
{
    struct fixture *fixture = start_after_midnight(state, QUOTA);
    (void)call(fixture, 4, &allowed);
    (void)call(fixture, 2, NULL);
    assert_int_equal(bill(fixture, 3, 0), WRONG);
    assert_int_equal(bill(fixture, 4, 0), RIGHT);
    assert_int_equal(bill(fixture, 6, 0), RIGHT);
    assert_int_equal(bill(fixture, 7, 0), WRONG);
}

static void a_crash_excuses_no_figure_without_a_mark(void **state)
{
    struct fixture *fixture = start_after_midnight(state, QUOTA);
    (void)call(fixture, 4, &allowed);
    pass(fixture, 1, HR_LEDGER_CALM);
    (void)call(fixture, 2, &allowed);
    fixture->marks.failovers++;
    pass(fixture, 1, HR_LEDGER_LOSSES);
    pass(fixture, 10, HR_LEDGER_CALM);
    assert_int_equal(bill(fixture, 4, 0), WRONG);
    assert_int_equal(bill(fixture, 6, 0), RIGHT);
    assert_int_equal(bill(fixture, 7, 0), WRONG);
}

/* --- lifetimes, anchored weeks and first use --- */

#define FIRST_USE "algorithm: fixed_window, starts: first_use, rate: 20 per 60s"

static enum judgement deny_for(struct fixture *fixture, uint64_t cost, int64_t wait_ms)
{
    return call(fixture, cost,
                &(struct hr_response_decision){.decided_by = HR_SPAN("jobs"), .retry_after_ms = wait_ms});
}

static void a_lifetime_quota_stays_spent_and_names_no_wait(void **state)
{
    struct fixture *fixture = start(state, "quota: 20/lifetime");
    (void)call(fixture, 15, &allowed);
    pass(fixture, 20, HR_LEDGER_CALM);
    assert_int_equal(bill(fixture, 15, 0), RIGHT);
    assert_int_equal(bill(fixture, 0, 0), WRONG);
    fixture->at += 800 * DAY_NS;
    assert_left(fixture, 5, 5);
    assert_int_equal(deny_for(fixture, 6, -1), RIGHT);
    assert_int_equal(deny_for(fixture, 6, 1000), WRONG);
    assert_int_equal(deny_for(fixture, 5, -1), WRONG);
}

/* Day 20,000 was a Friday. */
static void a_week_begins_on_its_anchor_day(void **state)
{
    struct fixture *fixture = start(state, "quota: 20/week, anchor_day: friday");
    (void)call(fixture, 15, &allowed);
    assert_left(fixture, 5, 5);
    pass(fixture, 20, HR_LEDGER_CALM);
    assert_left(fixture, 20, 20);
    (void)call(fixture, 3, &allowed);
    fixture->at += 7 * DAY_NS - 11 * S;
    assert_left(fixture, 17, 17);
    fixture->at += 2 * S;
    assert_left(fixture, 20, 20);
}

static void a_window_lasts_one_period_from_its_first_admission(void **state)
{
    struct fixture *fixture = start(state, FIRST_USE);
    for (int i = 0; i < 3; i++) {
        assert_int_equal(call(fixture, 5, &allowed), RIGHT);
        pass(fixture, 59, HR_LEDGER_CALM);
        assert_int_equal(call(fixture, 10, &allowed), RIGHT);
        assert_left(fixture, 5, 5);
        pass(fixture, 2, HR_LEDGER_CALM);
        assert_left(fixture, 20, 20);
        (void)call(fixture, 21, &denied);
        pass(fixture, 7, HR_LEDGER_CALM);
    }
}

static void a_wait_must_end_with_the_window(void **state)
{
    struct fixture *fixture = start(state, FIRST_USE);
    (void)call(fixture, 20, &allowed);
    pass(fixture, 15, HR_LEDGER_CALM);
    assert_int_equal(deny_for(fixture, 1, 44999), WRONG);
    assert_int_equal(deny_for(fixture, 1, 45001), WRONG);
    assert_int_equal(deny_for(fixture, 1, 45000), RIGHT);
}

static void a_wait_shows_whether_a_lost_call_has_opened_the_window(void **state)
{
    struct fixture *fixture = start(state, FIRST_USE);
    (void)call(fixture, 1, NULL);
    pass(fixture, 10, HR_LEDGER_CALM);
    (void)call(fixture, 19, &allowed);
    assert_int_equal(deny_for(fixture, 2, 49000), WRONG);
    assert_int_equal(deny_for(fixture, 2, 50000), RIGHT);
    assert_int_equal(deny_for(fixture, 2, 60000), WRONG);
    pass(fixture, 51, HR_LEDGER_CALM);
    assert_left(fixture, 20, 20);
}

static void a_failover_keeps_the_end_of_a_safe_window(void **state)
{
    struct fixture *fixture = start(state, FIRST_USE ", durability: periodic");
    (void)call(fixture, 20, &allowed);
    pass(fixture, 10, HR_LEDGER_CALM);
    suffer(fixture, crash);
    assert_left(fixture, 0, 0);
    assert_int_equal(deny_for(fixture, 1, 38000), WRONG);
    assert_int_equal(deny_for(fixture, 1, 37000), RIGHT);
    pass(fixture, 38, HR_LEDGER_CALM);
    assert_left(fixture, 20, 20);
}

static void a_failover_may_open_a_new_window_again(void **state)
{
    struct fixture *fixture = start(state, FIRST_USE ", durability: periodic");
    (void)call(fixture, 20, &allowed);
    suffer(fixture, crash);
    assert_left(fixture, 0, 20);
    assert_int_not_equal(deny_for(fixture, 1, 50000), WRONG);
    pass(fixture, 51, HR_LEDGER_CALM);
    assert_left(fixture, 20, 20);
}

static void a_late_charge_may_open_a_window_as_of_its_admission(void **state)
{
    struct fixture *fixture = start(state, FIRST_USE);
    (void)call(fixture, 1, &allowed);
    pass(fixture, 50, HR_LEDGER_CALM);
    pass(fixture, 1, HR_LEDGER_LOSSES);
    (void)call(fixture, 1, &degraded);
    pass(fixture, 14, HR_LEDGER_LOSSES);
    (void)call(fixture, 19, &allowed);
    assert_int_equal(deny_for(fixture, 2, 45000), WRONG);
    assert_int_equal(deny_for(fixture, 2, 46000), RIGHT);
}

/* Opens a window, and 20 s later resets the counter and opens another. */
static struct fixture *start_second_window(void **state, enum hr_ledger_trouble trouble)
{
    struct fixture *fixture = start(state, FIRST_USE ", durability: periodic");
    (void)call(fixture, 20, &allowed);
    pass(fixture, 19, HR_LEDGER_CALM);
    pass(fixture, 1, trouble);
    adjust(fixture, HR_ADJUST_RESET, 1, &allowed);
    (void)call(fixture, 20, &allowed);
    assert_int_not_equal(deny_for(fixture, 1, 60000), WRONG);
    return fixture;
}

static void a_failover_that_undoes_a_reset_brings_its_window_back(void **state)
{
    struct fixture *fixture = start_second_window(state, HR_LEDGER_LOSSES); /* the disks refuse writes */
    suffer(fixture, crash);
    assert_int_equal(deny_for(fixture, 1, 26000), WRONG);
    assert_int_not_equal(deny_for(fixture, 1, 27000), WRONG);
}

static void a_failover_keeps_a_safe_reset(void **state)
{
    struct fixture *fixture = start_second_window(state, HR_LEDGER_CALM);
    pass(fixture, 5, HR_LEDGER_CALM);
    suffer(fixture, crash);
    assert_int_equal(deny_for(fixture, 1, 22000), WRONG);
    assert_int_equal(deny_for(fixture, 1, 42000), RIGHT);
}

#define TEST(name) cmocka_unit_test_teardown(name, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(an_answer_is_judged_to_the_unit),
        TEST(a_clean_hand_over_is_exact),
        TEST(a_bucket_that_moves_may_refill_later_only_by_its_transit),
        TEST(a_denial_that_a_lost_call_may_explain_is_skipped),
        TEST(counted_denials_in_an_outage_may_be_many_bursts),
        TEST(a_slot_is_held_for_its_ttl_or_until_its_release),
        TEST(a_restarted_standby_may_lack_only_a_release_that_it_had_not_stored),
        TEST(a_cost_of_0_may_be_denied_only_by_a_counter_in_debt),
        TEST(a_wait_must_be_as_long_as_the_refill_takes),
        TEST(an_adjustment_must_show_exactly_unless_it_was_degraded),
        TEST(a_reset_that_finds_nothing_must_leave_nothing),
        TEST(a_hot_bucket_may_lack_its_unreported_units),
        TEST(a_region_must_get_its_reserve_of_a_strict_cap),
        TEST(usage_must_equal_what_clients_were_told),
        TEST(regions_must_agree_on_a_loose_quota_that_was_reset),
        TEST(only_a_step_that_a_region_may_have_followed_excuses_a_new_period),
        TEST(rolling_restarts_excuse_no_mark),
        TEST(a_brief_figure_is_off_by_at_most_what_was_sent_during_the_incidents),
        TEST(a_reset_during_an_incident_counts_as_what_it_cleared),
        TEST(each_period_is_judged_by_its_own_class),
        TEST(preallocated_units_may_only_raise_a_counter_that_was_in_use),
        TEST(lent_units_may_raise_only_a_hot_counter),
        TEST(pending_needs_an_absent_node_and_loss_a_cause),
        TEST(an_incident_must_not_be_much_longer_than_its_fault),
        TEST(a_call_without_an_answer_may_be_billed_or_not),
        TEST(a_crash_excuses_no_figure_without_a_mark),
        TEST(a_lifetime_quota_stays_spent_and_names_no_wait),
        TEST(a_week_begins_on_its_anchor_day),
        TEST(a_window_lasts_one_period_from_its_first_admission),
        TEST(a_wait_must_end_with_the_window),
        TEST(a_wait_shows_whether_a_lost_call_has_opened_the_window),
        TEST(a_failover_keeps_the_end_of_a_safe_window),
        TEST(a_failover_may_open_a_new_window_again),
        TEST(a_late_charge_may_open_a_window_as_of_its_admission),
        TEST(a_failover_that_undoes_a_reset_brings_its_window_back),
        TEST(a_failover_keeps_a_safe_reset),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
