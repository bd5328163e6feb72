#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "region/routing/heavy_share.h"

#define MS(count) ((hr_ns)(count) * HR_NS_PER_MS)
#define LONG_NS MS(25)

struct worker {
    struct hr_heavy_share share;
    hr_ns now;
};

/* A heavy key sends 100 checks in each millisecond. Returns the percentage that is accepted. */
static uint32_t run(struct worker *worker, uint32_t duration_ms, hr_ns wait_ns)
{
    uint32_t accepted = 0;
    for (uint32_t i = 0; i < 100 * duration_ms; i++) {
        worker->now += MS(1) / 100;
        hr_heavy_share_note_wait(&worker->share, wait_ns, LONG_NS, worker->now);
        accepted += !hr_heavy_share_refuses(&worker->share);
    }
    return accepted / duration_ms;
}

static void short_waits_alone_refuse_nothing(void **state)
{
    (void)state;
    struct worker worker = {0};
    assert_int_equal(run(&worker, 2000, LONG_NS - 1), 100);
}

static void after_a_long_wait_the_share_returns_within_about_a_second(void **state)
{
    (void)state;
    struct worker worker = {0};
    assert_int_equal(run(&worker, 1, LONG_NS), 0);
    assert_int_equal(run(&worker, 100, 0), 0);
    assert_in_range(run(&worker, 200, 0), 1, 3);
    assert_in_range(run(&worker, 700, 0), 30, 40);
    (void)run(&worker, 40, 0);
    assert_true(hr_heavy_share_is_whole(&worker.share));
}

static void short_waits_lower_the_share_only_for_a_second(void **state)
{
    (void)state;
    struct worker worker = {0};
    (void)run(&worker, 1, LONG_NS);
    (void)run(&worker, 500, 0);
    (void)run(&worker, 60, MS(5));
    assert_int_equal(run(&worker, 400, MS(5)), 0);
    (void)run(&worker, 1100, MS(5));
    assert_int_equal(run(&worker, 100, MS(5)), 100);
}

static void short_waits_count_for_as_long_as_the_heaviest_keys_are_denied(void **state)
{
    (void)state;
    struct worker worker = {0};
    hr_heavy_share_note_denial(&worker.share);
    assert_int_equal(run(&worker, 100, MS(5)), 100);

    (void)run(&worker, 1, LONG_NS);
    for (uint32_t i = 0; i < 6; i++) {
        assert_int_equal(run(&worker, 500, MS(5)), 0);
        hr_heavy_share_note_denial(&worker.share);
    }
    (void)run(&worker, 2100, MS(5));
    assert_true(hr_heavy_share_is_whole(&worker.share));
}

static void slow_answers_count_as_short_waits(void **state)
{
    (void)state;
    struct worker worker = {0};
    hr_heavy_share_note_slow_answer(&worker.share);
    assert_int_equal(run(&worker, 100, 0), 100);

    (void)run(&worker, 1, LONG_NS);
    for (uint32_t i = 0; i < 18; i++) {
        hr_heavy_share_note_slow_answer(&worker.share);
        assert_int_equal(run(&worker, 50, 0), 0);
    }
}

static void the_share_returns_while_no_check_arrives(void **state)
{
    (void)state;
    struct worker worker = {0};
    (void)run(&worker, 1, LONG_NS);
    worker.now += MS(1100);
    assert_int_equal(run(&worker, 1, 0), 100);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(short_waits_alone_refuse_nothing),
        cmocka_unit_test(after_a_long_wait_the_share_returns_within_about_a_second),
        cmocka_unit_test(short_waits_lower_the_share_only_for_a_second),
        cmocka_unit_test(short_waits_count_for_as_long_as_the_heaviest_keys_are_denied),
        cmocka_unit_test(slow_answers_count_as_short_waits),
        cmocka_unit_test(the_share_returns_while_no_check_arrives),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
