/* Which denials a client may remember, and for how long. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "rpc/api/remember.h"

/* A bucket that denies for a minute, and another that admits. Only the second may be hot. */
struct request {
    struct hr_limit limits[2];
    struct hr_decision decision;
};

static struct request *denied(void)
{
    static struct request request;
    request = (struct request){.limits = {{.key_count = 1}, {.key_count = 1}}, .decision.row_count = 2};
    hr_row_init(&request.decision.rows[0], &request.limits[0], (struct hr_id128){0, 0}, false);
    hr_row_init(&request.decision.rows[1], &request.limits[1], (struct hr_id128){0, 0}, true);
    request.decision.rows[0].retry_after_ms = 60000;
    return &request;
}

static uint32_t remember_ms(struct request *request)
{
    hr_decision_reduce(&request->decision, 0);
    return hr_remember_ms(&request->decision, HR_REMEMBER_MS_MAX);
}

static void it_ends_before_the_shortest_wait_and_repeats_no_jitter(void **state)
{
    (void)state;
    static const struct {
        int64_t wait_ms, other_wait_ms;
        uint32_t jitter_ppm, remember_ms;
    } cases[] = {{60000, 0, 0, 250},
                 {HR_NEVER_MS, 0, 0, 250},
                 {INT64_C(1) << 52, 0, 0, 250},
                 {100, 0, 0, 98},
                 {60000, 0, 1, 0},
                 {HR_NEVER_MS, 0, HR_PPM, 250},
                 {60000, 100, 0, 48},
                 {60000, 40, 0, 0},
                 {2, 0, 0, 0},
                 {1, 0, 0, 0},
                 {0, 0, 0, 0}};
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        struct request *request = denied();
        request->limits[0].jitter_ppm = cases[i].jitter_ppm;
        request->decision.rows[0].retry_after_ms = cases[i].wait_ms;
        request->decision.rows[1].retry_after_ms = cases[i].other_wait_ms;
        request->decision.rows[1].allowed = cases[i].other_wait_ms == 0;
        assert_int_equal(remember_ms(request), cases[i].remember_ms);
    }
}

#define ASSERT_WITH(change, expected_ms)                     \
    do {                                                     \
        struct request *request = denied();                  \
        request->change;                                     \
        assert_int_equal(remember_ms(request), expected_ms); \
    } while (0)

static void a_limit_that_counts_denials_prevents_it_even_if_it_admits(void **state)
{
    (void)state;
    static const struct hr_penalty penalty;
    for (int i = 0; i < 2; i++) {
        ASSERT_WITH(limits[i].count_denied = true, 0);
        ASSERT_WITH(limits[i].audit = true, 0);
        ASSERT_WITH(limits[i].penalty = &penalty, 0);
    }
}

static void a_denial_that_others_may_end_prevents_it(void **state)
{
    (void)state;
    for (uint32_t i = 0; i < 2; i++) { /* only the first limit denies */
        ASSERT_WITH(limits[i].rule.algorithm = HR_CONCURRENCY, i * 250);
        ASSERT_WITH(limits[i].rule.algorithm = HR_RETRY_BUDGET, i * 250);
        ASSERT_WITH(decision.rows[i].is_shared = true, i * 250);
    }
    ASSERT_WITH(decision.rows[0].wants_share = true, 0);
}

static void a_shadow_limit_prevents_it_only_if_it_denies(void **state)
{
    (void)state;
    struct request *request = denied();
    request->decision.rows[1].is_shadow = true;
    assert_int_equal(remember_ms(request), 250);
    request->decision.rows[1].allowed = false;
    request->decision.rows[1].retry_after_ms = 60000;
    assert_int_equal(remember_ms(request), 0);
    hr_decision_by_rule(&request->decision, HR_SPAN("rule"), false, HR_NEVER_MS);
    assert_int_equal(hr_remember_ms(&request->decision, HR_REMEMBER_MS_MAX), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(it_ends_before_the_shortest_wait_and_repeats_no_jitter),
        cmocka_unit_test(a_limit_that_counts_denials_prevents_it_even_if_it_admits),
        cmocka_unit_test(a_denial_that_others_may_end_prevents_it),
        cmocka_unit_test(a_shadow_limit_prevents_it_only_if_it_denies),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
