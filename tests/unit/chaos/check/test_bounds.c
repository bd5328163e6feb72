#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "chaos/check/bounds.h"

#define S HR_NS_PER_S

static const char slots_text[] =
    "limits:\n  - {name: jobs, key: [tenant], algorithm: concurrency, slots: 20, ttl: 30s}\n";
static const char bucket_text[] =
    "limits:\n  - {name: jobs, key: [tenant], algorithm: token_bucket, rate: 1/s, burst: 20}\n";
static const char cap_text[] =
    "limits:\n  - {name: jobs, key: [tenant], algorithm: token_bucket, rate: 2/s, burst: 40,\n"
    "     scope: global, reserve: 100%}\n";
#define LOG_ENTRIES 10
static const char log_text[] = "limits:\n  - {name: jobs, key: [tenant], algorithm: sliding_log, rate: 10 per 30s}\n";

struct fixture {
    struct hr_limits_file *limits;
    struct hr_key_space *universe;
    struct hr_checker *checker;
    struct hr_bounds *bounds;
    const struct hr_shape *shape; /* a request of cost 1 */
    struct hr_bounds_marks marks;
};

static struct hr_bounds_marks marks_of(void *user, uint32_t region)
{
    const struct fixture *fixture = user;
    (void)region;
    return fixture->marks;
}

static const struct hr_shape *find_shape(const struct hr_key_space *universe)
{
    for (uint32_t i = 0; i < universe->shape_count; i++) {
        if (universe->shapes[i].cost == 1 && universe->shapes[i].touch_count == 1) {
            return &universe->shapes[i];
        }
    }
    return NULL;
}

static int set_up_with(void **state, const char *text, uint32_t regions, uint32_t workers)
{
    struct fixture *fixture = calloc(1, sizeof(*fixture));
    struct hr_problem problem = {{0}, {0}};
    assert_non_null(fixture);
    fixture->marks = (struct hr_bounds_marks){.moves = 1, .shifts = 1};
    fixture->limits = hr_limits_file_parse(hr_span_of(text), "here", &problem);
    assert_non_null(fixture->limits);
    fixture->universe = hr_key_space_new(fixture->limits, 10, 1, &problem);
    assert_non_null(fixture->universe);
    const struct hr_checker_config checker = {fixture->universe, 3, 100 * HR_NS_PER_MS};
    fixture->checker = hr_checker_new(&checker);
    assert_non_null(fixture->checker);
    const struct hr_bounds_config bounds = {fixture->universe, fixture->checker, regions, 3,
                                            marks_of,          fixture,          workers};
    fixture->bounds = hr_bounds_new(&bounds);
    fixture->shape = find_shape(fixture->universe);
    assert_non_null(fixture->bounds);
    assert_non_null(fixture->shape);
    *state = fixture;
    return 0;
}

static int set_up(void **state)
{
    return set_up_with(state, slots_text, 1, 1);
}

static int set_up_bucket(void **state)
{
    return set_up_with(state, bucket_text, 1, 1);
}

static int set_up_bucket_and_four_workers(void **state)
{
    return set_up_with(state, bucket_text, 1, 4);
}

static int set_up_cap(void **state)
{
    return set_up_with(state, cap_text, 2, 1);
}

static int set_up_log(void **state)
{
    return set_up_with(state, log_text, 1, 1);
}

static int set_up_quota(void **state)
{
    return set_up_with(state, "limits:\n  - {name: jobs, algorithm: quota, quota: 200/month, durability: reserved}\n",
                       1, 1);
}

static int tear_down(void **state)
{
    struct fixture *fixture = *state;
    hr_bounds_free(fixture->bounds);
    hr_checker_free(fixture->checker);
    hr_key_space_free(fixture->universe);
    hr_limits_file_free(fixture->limits);
    free(fixture);
    return 0;
}

/* Once a second, as the simulator does. */
static void pass(struct fixture *fixture, hr_ns from, hr_ns until, uint32_t faults)
{
    struct hr_bounds_condition condition = {.faults = faults, .is_wide = faults > 1, .wall_min = {S}, .wall_max = {S}};
    for (hr_ns at = from; at <= until; at += S) {
        condition.safe_until = at;
        hr_bounds_condition(fixture->bounds, 0, &condition, at);
    }
}

static struct hr_bounds_query query(const struct fixture *fixture, hr_ns at)
{
    return (struct hr_bounds_query){.shape = fixture->shape, .sent = at - HR_NS_PER_MS, .at = at};
}

static struct hr_response_decision told(bool degraded, uint64_t remaining)
{
    struct hr_response_decision told = {.allowed = true, .degraded = degraded, .row_count = 1};
    told.rows[0] = (struct hr_response_row){.name = HR_SPAN("jobs"), .allowed = true, .remaining = remaining};
    return told;
}

static void answer(struct fixture *fixture, hr_ns at, bool degraded)
{
    const struct hr_bounds_query asked = query(fixture, at);
    const struct hr_response_decision decision = told(degraded, 19);
    hr_bounds_ask(fixture->bounds, &asked);
    assert_int_equal(hr_bounds_answer(fixture->bounds, &asked, &decision), HR_OK);
}

static uint64_t violations_of_slow_look(struct fixture *fixture, hr_ns sent, hr_ns at, uint64_t remaining)
{
    const struct hr_bounds_query looked = {.shape = fixture->shape, .sent = sent, .at = at};
    const struct hr_response_decision decision = told(false, remaining);
    const struct hr_verdict *verdict = &hr_checker_verdicts(fixture->checker)[HR_CHECK_HEALS];
    uint64_t before = verdict->violated;
    hr_bounds_look(fixture->bounds, &looked, &decision, HR_CHECK_HEALS);
    return verdict->violated - before;
}

static uint64_t violations_of_look(struct fixture *fixture, hr_ns at, uint64_t remaining)
{
    return violations_of_slow_look(fixture, at - HR_NS_PER_MS, at, remaining);
}

static void a_slot_is_held_for_its_ttl_and_no_longer(void **state)
{
    struct fixture *fixture = *state;
    pass(fixture, S, 60 * S, 0);
    answer(fixture, 60 * S, false);
    assert_int_equal(violations_of_look(fixture, 61 * S, 19), 0);
    assert_int_equal(violations_of_look(fixture, 61 * S, 18), 1);
    pass(fixture, 61 * S, 92 * S, 0);
    assert_int_equal(violations_of_look(fixture, 92 * S, 19), 1);
    assert_int_equal(violations_of_look(fixture, 92 * S, 20), 0);
}

/* The owner's answer may have been lost; but it took nothing after the node that was asked had decided alone. */
static void an_owner_may_have_taken_a_slot_that_another_node_decided_but_takes_none_later(void **state)
{
    struct fixture *fixture = *state;
    pass(fixture, S, 60 * S, 0);
    pass(fixture, 60 * S, 80 * S, 1);
    answer(fixture, 70 * S, true);
    assert_int_equal(violations_of_look(fixture, 71 * S, 19), 0);
    assert_int_equal(violations_of_look(fixture, 71 * S, 18), 1);
    pass(fixture, 81 * S, 90 * S, 0);
    answer(fixture, 90 * S, false);
    assert_int_equal(violations_of_look(fixture, 110 * S, 19), 0);
    assert_int_equal(violations_of_look(fixture, 110 * S, 18), 1);
    assert_int_equal(violations_of_look(fixture, 121 * S, 19), 1);
    assert_int_equal(violations_of_look(fixture, 121 * S, 20), 0);
}

static void a_look_that_was_sent_before_a_charge_was_told_of_need_not_show_it(void **state)
{
    struct fixture *fixture = *state;
    pass(fixture, S, 60 * S, 0);
    answer(fixture, 60 * S, false);
    assert_int_equal(violations_of_slow_look(fixture, 60 * S - 1, 60 * S + 1, 20), 0);
    assert_int_equal(violations_of_slow_look(fixture, 60 * S + 1, 60 * S + 2, 20), 1);
}

static void a_look_that_was_sent_before_a_slot_was_given_back_may_show_it_as_held(void **state)
{
    struct fixture *fixture = *state;
    const struct hr_bounds_query asked = query(fixture, 61 * S);
    pass(fixture, S, 60 * S, 0);
    answer(fixture, 60 * S, false);
    assert_true(hr_bounds_release(fixture->bounds, &asked, (struct hr_id128){0, 0}));
    hr_bounds_released(fixture->bounds, &asked, (struct hr_id128){0, 0}, true, true);
    assert_int_equal(violations_of_slow_look(fixture, 61 * S - 1, 61 * S + 1, 19), 0);
    assert_int_equal(violations_of_slow_look(fixture, 61 * S + 1, 61 * S + 2, 19), 1);
}

/* What a crash has cost a bucket, it owes until it has been untouched once, however long that takes. */
static void a_bucket_that_is_never_untouched_may_owe_more_since_a_right_moved(void **state)
{
    struct fixture *fixture = *state;
    pass(fixture, S, 60 * S, 0);
    for (int i = 0; i < 5; i++) {
        answer(fixture, 60 * S, false);
    }
    fixture->marks = (struct hr_bounds_marks){.moves = 2, .shifts = 2};
    for (hr_ns at = 61 * S; at < 120 * S; at += S) {
        pass(fixture, at, at, 0);
        answer(fixture, at, false);
    }
    assert_int_equal(violations_of_look(fixture, 120 * S, 10), 0);
    pass(fixture, 120 * S, 141 * S, 0);
    assert_int_equal(violations_of_look(fixture, 141 * S, 20), 0);
    answer(fixture, 142 * S, false);
    assert_int_equal(violations_of_look(fixture, 142 * S + 2 * HR_NS_PER_MS, 15), 1);
}

/* A region that starts, or whose owner changes, begins with an empty bucket. What it is asked for as fast as its
 * reserve comes in keeps it from ever catching up. */
static void a_reserve_that_is_never_untouched_may_be_less_since_a_right_moved(void **state)
{
    struct fixture *fixture = *state;
    fixture->marks = (struct hr_bounds_marks){.moves = 2, .shifts = 2};
    for (hr_ns at = S; at < 120 * S; at += S) {
        pass(fixture, at, at, 0);
        answer(fixture, at, false);
    }
    assert_int_equal(violations_of_look(fixture, 120 * S, 10), 0);
    pass(fixture, 120 * S, 141 * S, 0);
    assert_int_equal(violations_of_look(fixture, 141 * S, 10), 1);
}

/* A bucket that is asked for all that it has is full again and again, whatever it owed before. */
static void a_bucket_that_has_been_full_owes_no_more_than_that(void **state)
{
    struct fixture *fixture = *state;
    pass(fixture, S, 60 * S, 0);
    fixture->marks = (struct hr_bounds_marks){.moves = 2, .shifts = 2};
    for (hr_ns at = 61 * S; at < 120 * S; at += S) {
        pass(fixture, at, at, 0);
        answer(fixture, at, false);
        answer(fixture, at, false);
    }
    assert_int_equal(violations_of_look(fixture, 125 * S, 1), 1);
}

/* The answer may come long after the decision, and the entry ends with the decision's period. */
static void what_a_node_decided_alone_is_over_a_period_after_it_was_asked(void **state)
{
    struct fixture *fixture = *state;
    const struct hr_verdict *verdict = &hr_checker_verdicts(fixture->checker)[HR_CHECK_DEGRADED];
    pass(fixture, S, 60 * S, 0);
    pass(fixture, 60 * S, 95 * S, 1);
    for (hr_ns sent = 60 * S; sent <= 91 * S; sent += 31 * S) {
        for (uint32_t i = 0; i < 2 * LOG_ENTRIES; i++) {
            const struct hr_bounds_query asked = {
                .shape = fixture->shape, .sent = sent, .at = sent == 60 * S ? 62 * S : sent + 1};
            const struct hr_response_decision decision = told(true, 0);
            hr_bounds_ask(fixture->bounds, &asked);
            assert_int_equal(hr_bounds_answer(fixture->bounds, &asked, &decision), HR_OK);
        }
        assert_int_equal(verdict->violated, 0);
    }
    answer(fixture, 94 * S, true);
    assert_int_equal(verdict->violated, 1);
}

static uint64_t violations(const struct fixture *fixture, enum hr_check check)
{
    return hr_checker_verdicts(fixture->checker)[check].violated;
}

/* How many degraded admissions of that cost pass at one instant. The first that fails is charged too. */
static uint32_t count_admitted_alone(struct fixture *fixture, hr_ns at, uint64_t cost, uint32_t most)
{
    struct hr_sim_touch touch = fixture->shape->touches[0];
    touch.cost = cost;
    const struct hr_shape shape = {.cost = cost, .touch_count = 1, .touches = &touch};
    const struct hr_bounds_query asked = {.shape = &shape, .sent = at, .at = at};
    const struct hr_response_decision decision = told(true, 0);
    uint64_t before = violations(fixture, HR_CHECK_DEGRADED);
    for (uint32_t count = 0; count < most; count++) {
        hr_bounds_ask(fixture->bounds, &asked);
        assert_int_equal(hr_bounds_answer(fixture->bounds, &asked, &decision), HR_OK);
        if (violations(fixture, HR_CHECK_DEGRADED) > before) {
            return count;
        }
    }
    return most;
}

/* The burst is 20, so a worker's part is 5. Without large requests a node may admit twice 21, with the rounding. */
static void each_worker_may_admit_one_request_beyond_its_part(void **state)
{
    struct fixture *fixture = *state;
    pass(fixture, S, 60 * S, 0);
    pass(fixture, 60 * S, 300 * S, 1);
    assert_int_equal(count_admitted_alone(fixture, 100 * S, 20, 100), 4 + 1); /* the owner may have decided one */
    assert_int_equal(count_admitted_alone(fixture, 200 * S, 5, 100), 42 / 5);
    assert_int_equal(count_admitted_alone(fixture, 300 * S, 20, 1), 1);
    assert_int_equal(count_admitted_alone(fixture, 300 * S, 1, 100), 42 - 5);
}

/* Spends 180 of the 200; several faults begin at 70 s. */
static void spend_before_an_outage(struct fixture *fixture)
{
    pass(fixture, S, 60 * S, 0);
    for (int i = 0; i < 180; i++) {
        answer(fixture, 60 * S, false);
    }
    pass(fixture, 61 * S, 69 * S, 0);
    pass(fixture, 70 * S, 70 * S, 2);
}

static void the_fallback_is_held_to_its_bound_and_charged_once(void **state)
{
    struct fixture *fixture = *state;
    spend_before_an_outage(fixture);
    for (int i = 0; i <= 10 + 2 + 1 + 3; i++) { /* half of what is left, 1 %, the rate, one request per node */
        assert_int_equal(violations(fixture, HR_CHECK_DEGRADED), 0);
        answer(fixture, 71 * S, true);
    }
    assert_int_equal(violations(fixture, HR_CHECK_DEGRADED), 1);
    pass(fixture, 72 * S, 90 * S, 0);
    assert_int_equal(violations_of_look(fixture, 90 * S, 3), 0);
    assert_int_equal(violations_of_look(fixture, 90 * S, 4), 1);
    assert_int_equal(violations(fixture, HR_CHECK_ONCE), 0);
    (void)violations_of_look(fixture, 90 * S, 2);
    assert_int_equal(violations(fixture, HR_CHECK_ONCE), 1);
}

static void several_faults_forgive_earlier_spending_only_if_both_copies_may_be_gone(void **state)
{
    struct fixture *fixture = *state;
    spend_before_an_outage(fixture);
    answer(fixture, 71 * S, false);
    fixture->marks = (struct hr_bounds_marks){.moves = 2, .shifts = 2};
    assert_int_equal(violations_of_look(fixture, 72 * S, 20), 0);
    assert_int_equal(violations_of_look(fixture, 72 * S, 21), 1);
    fixture->marks.losses++;
    assert_int_equal(violations_of_look(fixture, 73 * S, 200), 0);
}

static uint64_t violations_of_denial(struct fixture *fixture, hr_ns at, uint64_t cost)
{
    struct hr_sim_touch touch = fixture->shape->touches[0];
    touch.cost = cost;
    const struct hr_shape shape = {.cost = cost, .touch_count = 1, .touches = &touch};
    const struct hr_bounds_query asked = {.shape = &shape, .sent = at - HR_NS_PER_MS, .at = at};
    const struct hr_response_decision decision = {.decided_by = HR_SPAN("jobs")};
    uint64_t before = violations(fixture, HR_CHECK_DENIES);
    hr_bounds_ask(fixture->bounds, &asked);
    assert_int_equal(hr_bounds_answer(fixture->bounds, &asked, &decision), HR_OK);
    (void)violations_of_look(fixture, at + S / 4, 0); /* ends the hold, which refers to the shape */
    return violations(fixture, HR_CHECK_DENIES) - before;
}

/* What the fallback admitted is charged beyond the limit. */
static void a_cost_of_0_may_be_denied_only_by_a_counter_that_may_be_in_debt(void **state)
{
    struct fixture *fixture = *state;
    pass(fixture, S, 100 * S, 0);
    for (int i = 0; i < LOG_ENTRIES; i++) {
        answer(fixture, 100 * S, false);
    }
    assert_int_equal(violations_of_denial(fixture, 101 * S, 1), 0);
    assert_int_equal(violations_of_denial(fixture, 102 * S, 0), 1);
    pass(fixture, 103 * S, 103 * S, 1);
    answer(fixture, 103 * S, true);
    pass(fixture, 104 * S, 120 * S, 0);
    assert_int_equal(violations_of_denial(fixture, 120 * S, 0), 0);
}

static void adjust(struct fixture *fixture, hr_ns at, enum hr_adjust_kind kind, bool degraded)
{
    struct hr_bounds_query asked = query(fixture, at);
    const struct hr_response_decision decision = {.allowed = true, .degraded = degraded};
    asked.adjusts = kind;
    hr_bounds_ask(fixture->bounds, &asked);
    assert_int_equal(hr_bounds_answer(fixture->bounds, &asked, &decision), HR_OK);
}

static void assert_left(struct fixture *fixture, hr_ns at, uint64_t least, uint64_t most)
{
    for (uint64_t left = 0; left <= 200; left++) {
        uint64_t before = violations(fixture, HR_CHECK_ONCE);
        uint64_t count = violations_of_look(fixture, at, left) + violations(fixture, HR_CHECK_ONCE) - before;
        assert_int_equal(count == 0, left >= least && left <= most);
    }
}

static void an_adjustment_must_show_exactly_unless_it_was_degraded(void **state)
{
    struct fixture *fixture = *state;
    pass(fixture, S, 60 * S, 0);
    for (int i = 0; i < 5; i++) {
        adjust(fixture, 60 * S, HR_ADJUST_CHARGE, false);
    }
    assert_left(fixture, 61 * S, 195, 195);
    adjust(fixture, 62 * S, HR_ADJUST_REFUND, false);
    assert_left(fixture, 63 * S, 196, 196);
    adjust(fixture, 64 * S, HR_ADJUST_REFUND, true);
    assert_left(fixture, 65 * S, 196, 197);
    adjust(fixture, 66 * S, HR_ADJUST_RESET, false);
    assert_left(fixture, 67 * S, 200, 200);
}

static void note_hot(struct fixture *fixture, hr_ns at, struct hr_bounds_hot hot)
{
    const struct hr_bounds_query asked = query(fixture, at);
    assert_int_equal(hr_bounds_note_hot(fixture->bounds, &asked, fixture->shape->touches, hot), HR_OK);
}

static void a_hot_bucket_may_lack_its_unreported_and_expired_units_and_no_more(void **state)
{
    struct fixture *fixture = *state;
    pass(fixture, S, 60 * S, 0);
    note_hot(fixture, 60 * S, (struct hr_bounds_hot){.unreported = 5});
    note_hot(fixture, 60 * S, (struct hr_bounds_hot){.unreported = 5, .expired = 3});
    assert_int_equal(violations_of_look(fixture, 60 * S, 12), 0);
    assert_int_equal(violations_of_look(fixture, 60 * S, 9), 1);
    assert_int_equal(violations_of_look(fixture, 69 * S, 17), 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(an_adjustment_must_show_exactly_unless_it_was_degraded, set_up_quota,
                                        tear_down),
        cmocka_unit_test_setup_teardown(a_hot_bucket_may_lack_its_unreported_and_expired_units_and_no_more,
                                        set_up_bucket, tear_down),
        cmocka_unit_test_setup_teardown(a_cost_of_0_may_be_denied_only_by_a_counter_that_may_be_in_debt, set_up_log,
                                        tear_down),
        cmocka_unit_test_setup_teardown(the_fallback_is_held_to_its_bound_and_charged_once, set_up_quota, tear_down),
        cmocka_unit_test_setup_teardown(several_faults_forgive_earlier_spending_only_if_both_copies_may_be_gone,
                                        set_up_quota, tear_down),
        cmocka_unit_test_setup_teardown(a_slot_is_held_for_its_ttl_and_no_longer, set_up, tear_down),
        cmocka_unit_test_setup_teardown(an_owner_may_have_taken_a_slot_that_another_node_decided_but_takes_none_later,
                                        set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_look_that_was_sent_before_a_charge_was_told_of_need_not_show_it, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(a_look_that_was_sent_before_a_slot_was_given_back_may_show_it_as_held, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(a_bucket_that_is_never_untouched_may_owe_more_since_a_right_moved,
                                        set_up_bucket, tear_down),
        cmocka_unit_test_setup_teardown(a_reserve_that_is_never_untouched_may_be_less_since_a_right_moved, set_up_cap,
                                        tear_down),
        cmocka_unit_test_setup_teardown(a_bucket_that_has_been_full_owes_no_more_than_that, set_up_bucket, tear_down),
        cmocka_unit_test_setup_teardown(what_a_node_decided_alone_is_over_a_period_after_it_was_asked, set_up_log,
                                        tear_down),
        cmocka_unit_test_setup_teardown(each_worker_may_admit_one_request_beyond_its_part,
                                        set_up_bucket_and_four_workers, tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
