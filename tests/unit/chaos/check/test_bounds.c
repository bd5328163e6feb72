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

static int set_up_with(void **state, const char *text, uint32_t workers)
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
    const struct hr_bounds_config bounds = {fixture->universe, fixture->checker, 1, 3, marks_of, fixture, workers};
    fixture->bounds = hr_bounds_new(&bounds);
    fixture->shape = find_shape(fixture->universe);
    assert_non_null(fixture->bounds);
    assert_non_null(fixture->shape);
    *state = fixture;
    return 0;
}

static int set_up(void **state)
{
    return set_up_with(state, slots_text, 1);
}

static int set_up_bucket_and_four_workers(void **state)
{
    return set_up_with(state, bucket_text, 4);
}

static int set_up_log(void **state)
{
    return set_up_with(state, log_text, 1);
}

static int set_up_quota(void **state)
{
    return set_up_with(state, "limits:\n  - {name: jobs, algorithm: quota, quota: 200/month, durability: reserved}\n",
                       1);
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
    const struct hr_bounds_query looked = {.shape = fixture->shape, .sent = sent, .at = at, .check = HR_CHECK_HEALS};
    const struct hr_response_decision decision = told(false, remaining);
    const struct hr_verdict *verdict = &hr_checker_verdicts(fixture->checker)[HR_CHECK_HEALS];
    uint64_t before = verdict->violated;
    hr_bounds_look(fixture->bounds, &looked, &decision);
    return verdict->violated - before;
}

static uint64_t violations_of_look(struct fixture *fixture, hr_ns at, uint64_t remaining)
{
    return violations_of_slow_look(fixture, at - HR_NS_PER_MS, at, remaining);
}

static void a_slot_must_be_held_for_its_ttl(void **state)
{
    struct fixture *fixture = *state;
    pass(fixture, S, 60 * S, 0);
    answer(fixture, 60 * S, false);
    assert_int_equal(violations_of_look(fixture, 61 * S, 19), 0);
    assert_int_equal(violations_of_look(fixture, 61 * S, 20), 1);
    pass(fixture, 61 * S, 92 * S, 0);
    assert_int_equal(violations_of_look(fixture, 92 * S, 20), 0);
}

static void a_look_that_was_sent_before_a_charge_was_told_of_need_not_show_it(void **state)
{
    struct fixture *fixture = *state;
    pass(fixture, S, 60 * S, 0);
    answer(fixture, 60 * S, false);
    assert_int_equal(violations_of_slow_look(fixture, 60 * S - 1, 60 * S + 1, 20), 0);
    assert_int_equal(violations_of_slow_look(fixture, 60 * S + 1, 60 * S + 2, 20), 1);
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

static void the_fallback_is_held_to_its_bound_and_charged(void **state)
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

/* A journal keeps a refund while both copies of its counter are lost. It is then taken from the new count. */
static void a_late_refund_may_outlast_the_count_that_it_was_for(void **state)
{
    struct fixture *fixture = *state;
    struct hr_bounds_query refund = query(fixture, 71 * S);
    const struct hr_response_decision deferred = told(true, 0);
    refund.adjusts = HR_ADJUST_REFUND;
    spend_before_an_outage(fixture);
    hr_bounds_ask(fixture->bounds, &refund);
    assert_int_equal(hr_bounds_answer(fixture->bounds, &refund, &deferred), HR_OK);
    assert_int_equal(violations_of_look(fixture, 72 * S, 22), 1);
    fixture->marks.losses++;
    assert_int_equal(violations_of_look(fixture, 80 * S, 200), 0);
    for (int i = 0; i < 5; i++) {
        answer(fixture, 80 * S, false);
    }
    assert_int_equal(violations_of_look(fixture, 81 * S, 196), 0);
    assert_int_equal(violations_of_look(fixture, 81 * S, 197), 1);
    pass(fixture, 82 * S, 100 * S, 0);
    assert_int_equal(violations_of_look(fixture, 100 * S, 196), 0);
    assert_int_equal(violations_of_look(fixture, 100 * S, 197), 1);
}

static void a_region_that_is_founded_twice_has_no_common_count_meanwhile(void **state)
{
    struct fixture *fixture = *state;
    spend_before_an_outage(fixture);
    fixture->marks.is_apart = true;
    assert_int_equal(violations_of_look(fixture, 72 * S, 200), 0);
    fixture->marks.is_apart = false;
    assert_int_equal(violations_of_look(fixture, 73 * S, 200), 1);
}

#define MONTH_ENDS_AT (40 * S)

static void pass_near_a_new_month(struct fixture *fixture, hr_ns from, hr_ns until, uint32_t faults)
{
    const hr_ns february = S * 31 * 24 * 3600;
    for (hr_ns at = from; at <= until; at += S) {
        const struct hr_wall wall = {february - MONTH_ENDS_AT + at};
        const struct hr_bounds_condition condition = {
            .faults = faults, .safe_until = at, .wall_min = wall, .wall_max = wall};
        hr_bounds_condition(fixture->bounds, 0, &condition, at);
    }
}

static void charge(struct fixture *fixture, hr_ns sent, hr_ns at, uint32_t units)
{
    const struct hr_bounds_query asked = {.shape = fixture->shape, .sent = sent, .at = at, .adjusts = HR_ADJUST_CHARGE};
    const struct hr_response_decision decision = told(false, 0);
    for (uint32_t i = 0; i < units; i++) {
        hr_bounds_ask(fixture->bounds, &asked);
        assert_int_equal(hr_bounds_answer(fixture->bounds, &asked, &decision), HR_OK);
    }
}

static void the_debt_of_the_fallback_ends_with_its_period(void **state)
{
    struct fixture *fixture = *state;
    pass_near_a_new_month(fixture, S, 15 * S, 0);
    for (uint32_t i = 0; i < 199; i++) {
        answer(fixture, 15 * S, false);
    }
    pass_near_a_new_month(fixture, 16 * S, 17 * S, 1);
    answer(fixture, 17 * S, true);
    answer(fixture, 17 * S, true);
    pass_near_a_new_month(fixture, 18 * S, 35 * S, 0);
    assert_int_equal(violations_of_look(fixture, 35 * S, 1), 1);

    pass_near_a_new_month(fixture, 36 * S, MONTH_ENDS_AT, 0);
    assert_int_equal(violations_of_look(fixture, MONTH_ENDS_AT, 200), 0);
    assert_int_equal(violations_of_look(fixture, MONTH_ENDS_AT, 201), 1);
}

static void the_debt_of_a_charge_ends_with_its_period(void **state)
{
    struct fixture *fixture = *state;
    pass_near_a_new_month(fixture, S, 20 * S, 0);
    charge(fixture, 20 * S, 20 * S, 200);
    assert_int_equal(violations_of_look(fixture, 21 * S, 1), 1);

    pass_near_a_new_month(fixture, 21 * S, MONTH_ENDS_AT - S, 0);
    charge(fixture, MONTH_ENDS_AT - S / 2, MONTH_ENDS_AT - S / 2, 5);
    pass_near_a_new_month(fixture, MONTH_ENDS_AT, 60 * S, 0);
    assert_int_equal(violations_of_look(fixture, 60 * S, 200), 0);

    charge(fixture, MONTH_ENDS_AT - S / 2, 60 * S, 5); /* its answer was held up */
    assert_int_equal(violations_of_look(fixture, 61 * S, 200), 0);

    pass_near_a_new_month(fixture, 61 * S, 62 * S, 0);
    charge(fixture, 62 * S, 62 * S, 5);
    assert_int_equal(violations_of_look(fixture, 63 * S, 195), 0);
    assert_int_equal(violations_of_look(fixture, 63 * S, 196), 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(the_fallback_is_held_to_its_bound_and_charged, set_up_quota, tear_down),
        cmocka_unit_test_setup_teardown(several_faults_forgive_earlier_spending_only_if_both_copies_may_be_gone,
                                        set_up_quota, tear_down),
        cmocka_unit_test_setup_teardown(a_late_refund_may_outlast_the_count_that_it_was_for, set_up_quota, tear_down),
        cmocka_unit_test_setup_teardown(a_region_that_is_founded_twice_has_no_common_count_meanwhile, set_up_quota,
                                        tear_down),
        cmocka_unit_test_setup_teardown(the_debt_of_the_fallback_ends_with_its_period, set_up_quota, tear_down),
        cmocka_unit_test_setup_teardown(the_debt_of_a_charge_ends_with_its_period, set_up_quota, tear_down),
        cmocka_unit_test_setup_teardown(a_slot_must_be_held_for_its_ttl, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_look_that_was_sent_before_a_charge_was_told_of_need_not_show_it, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(what_a_node_decided_alone_is_over_a_period_after_it_was_asked, set_up_log,
                                        tear_down),
        cmocka_unit_test_setup_teardown(each_worker_may_admit_one_request_beyond_its_part,
                                        set_up_bucket_and_four_workers, tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
