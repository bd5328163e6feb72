/* What the router relies on in the table of a job's moves. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "region/routing/job_state.h"

#define SET(state) (1U << HR_JOB_##state)
#define ALL ((1U << HR_JOB_STATES) - 1)

static uint32_t targets_of(uint32_t from)
{
    uint32_t targets = 0;
    for (uint32_t to = 0; to < HR_JOB_STATES; to++) {
        targets |= (uint32_t)hr_job_may_move((enum hr_job_state)from, (enum hr_job_state)to) << to;
    }
    return targets;
}

static uint32_t sources_of(uint32_t to)
{
    uint32_t sources = 0;
    for (uint32_t from = 0; from < HR_JOB_STATES; from++) {
        sources |= (targets_of(from) >> to & 1) << from;
    }
    return sources;
}

/* The states that one move or more lead to, on paths that enter none of `avoided`. */
static uint32_t reachable(uint32_t from, uint32_t avoided)
{
    uint32_t reached = targets_of(from) & ~avoided;
    for (uint32_t round = 0; round < HR_JOB_STATES; round++) {
        for (uint32_t state = 0; state < HR_JOB_STATES; state++) {
            reached |= (reached >> state & 1) != 0 ? targets_of(state) & ~avoided : 0;
        }
    }
    return reached;
}

static void every_state_is_entered_and_left(void **unused)
{
    (void)unused;
    for (uint32_t state = 0; state < HR_JOB_STATES; state++) {
        assert_int_equal(reachable(state, 0), ALL);
    }
}

/* A second move to the same state would link the job twice into that state's list. */
static void no_state_moves_to_itself(void **unused)
{
    (void)unused;
    for (uint32_t state = 0; state < HR_JOB_STATES; state++) {
        assert_int_equal(targets_of(state) >> state & 1, 0);
    }
}

static void a_job_is_answered_at_most_once(void **unused)
{
    (void)unused;
    assert_int_equal(reachable(HR_JOB_ANSWERED, SET(FREE)), SET(OVER));
    assert_int_equal(targets_of(HR_JOB_FREE), SET(NEW));
    assert_int_equal(sources_of(HR_JOB_NEW), SET(FREE));
}

static void a_job_ends_unanswered_only_before_its_start_or_if_passed_on(void **unused)
{
    (void)unused;
    assert_int_equal(sources_of(HR_JOB_FREE), SET(NEW) | SET(ASKING) | SET(ANSWERED) | SET(OVER));
    assert_int_equal(sources_of(HR_JOB_OVER), SET(ANSWERED));
}

/* Its counters may have moved while it waited. */
static void local_work_begins_only_with_a_new_route(void **unused)
{
    (void)unused;
    assert_int_equal(sources_of(HR_JOB_SERVING), SET(READY));
    assert_int_equal(sources_of(HR_JOB_COORDINATING), SET(READY));
    assert_int_equal(sources_of(HR_JOB_PARKED), SET(SERVING));
    assert_int_equal(sources_of(HR_JOB_BLOCKED), SET(COORDINATING));
}

static void every_retry_is_routed_again(void **unused)
{
    (void)unused;
    for (uint32_t state = 0; state < HR_JOB_STATES; state++) {
        assert_int_equal(reachable(state, SET(READY) | SET(FREE)) >> state & 1, 0);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_state_is_entered_and_left),
        cmocka_unit_test(no_state_moves_to_itself),
        cmocka_unit_test(a_job_is_answered_at_most_once),
        cmocka_unit_test(a_job_ends_unanswered_only_before_its_start_or_if_passed_on),
        cmocka_unit_test(local_work_begins_only_with_a_new_route),
        cmocka_unit_test(every_retry_is_routed_again),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
