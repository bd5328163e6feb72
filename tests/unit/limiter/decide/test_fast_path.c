/* The fast path against the general one: two limiters get the same buckets, quotas and requests, and one of them may
 * not take the fast path. Periods end, the wall clock steps either way, counters are swept and numbers change. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "base/rng.h"
#include "limiter/decide/check.h"
#include "limiter/decide/fast_path.h"
#include "limiter/decide/resolve.h"
#include "limiter/limiter_state.h"
#include "tests/lib/limiter_fixture.h"

#define LIMITS 4

/* What the fast path has decided. */
struct seen {
    uint32_t admissions, denials, peeks, quota_denials, denials_beside_new_counters;
};

struct pair {
    struct fixture fast, general;
    struct hr_rng rng;
    struct seen seen;
};

static struct hr_rule draw_rule(struct hr_rng *rng, bool is_quota)
{
    uint64_t capacity = 1 + hr_rng_below(rng, 60);
    return is_quota ? quota(capacity, hr_rng_chance(rng, 3, 4) ? HR_HOUR : HR_DAY, NULL)
                    : bucket(HR_TOKEN_BUCKET, 1 + hr_rng_below(rng, 50), SECONDS(600), capacity);
}

static void load(struct pair *pair)
{
    const struct fixture_limit limits[LIMITS] = {
        {.name = "key", .key = "key", .rule = draw_rule(&pair->rng, false)},
        {.name = "org", .key = "org", .rule = draw_rule(&pair->rng, true)},
        {.name = "all", .when = "org=o0", .rule = draw_rule(&pair->rng, false)},
        {.name = "key-quota", .key = "key", .when = "org=o1", .rule = draw_rule(&pair->rng, true)},
    };
    fixture_load(&pair->fast, limits, LIMITS);
    fixture_load(&pair->general, limits, LIMITS);
    struct hr_versions *versions = &pair->general.limiter->versions;
    for (uint32_t i = 0; i < LIMITS; i++) {
        versions->versions[versions->of_limit[i]].path = HR_PATH_GENERAL;
    }
}

static void disturb(struct pair *pair)
{
    struct hr_rng *rng = &pair->rng;
    fixture_pass(&pair->fast, (int64_t)hr_rng_below(rng, SECONDS(hr_rng_chance(rng, 1, 50) ? 3000 : 10)));
    if (hr_rng_chance(rng, 1, 100)) {
        pair->fast.now.wall.ns += (int64_t)hr_rng_below(rng, SECONDS(8000)) - SECONDS(4000);
    }
    pair->general.now = pair->fast.now;
    if (hr_rng_chance(rng, 1, 60)) {
        fixture_sweep(&pair->fast);
        fixture_sweep(&pair->general);
    }
    if (hr_rng_chance(rng, 1, 300)) {
        load(pair);
    }
}

static void note_seen(struct pair *pair, const struct hr_resolved *resolved, const struct hr_request *request)
{
    const struct hr_decision *decision = &pair->fast.decision;
    bool is_denial = !request->peek && !decision->allowed;
    pair->seen.peeks += request->peek;
    pair->seen.admissions += !request->peek && decision->allowed;
    pair->seen.denials += is_denial;
    pair->seen.quota_denials += is_denial && decision->decided_by->rule.algorithm == HR_QUOTA;
    pair->seen.denials_beside_new_counters += is_denial && resolved->at[0].cell == NULL;
}

/* As hr_limiter_check, but it notes whether the fast path decided. */
static void decide_fast(struct pair *pair, const struct hr_request *request)
{
    struct fixture *fast = &pair->fast;
    struct hr_resolved resolved;
    hr_limiter_advance(fast->limiter, fast->now);
    assert_int_equal(hr_resolve(fast->limiter, &resolved, request), HR_OK);
    if (hr_fast_path_decide(fast->limiter, &resolved, request, &fast->decision)) {
        note_seen(pair, &resolved, request);
    } else {
        assert_int_equal(hr_check_general(fast->limiter, &resolved, request, &fast->decision), HR_OK);
    }
}

static void assert_same_decision(const struct hr_decision *a, const struct hr_decision *b)
{
    assert_int_equal(a->allowed, b->allowed);
    assert_int_equal(a->retry_after_ms, b->retry_after_ms);
    assert_true(hr_span_equal(hr_decision_decider(a), hr_decision_decider(b)));
    assert_int_equal(a->row_count, b->row_count);
    for (uint32_t i = 0; i < a->row_count; i++) {
        assert_int_equal(a->rows[i].allowed, b->rows[i].allowed);
        assert_int_equal(hr_row_capacity(&a->rows[i]), hr_row_capacity(&b->rows[i]));
        assert_int_equal(a->rows[i].remaining, b->rows[i].remaining);
        assert_int_equal(a->rows[i].retry_after_ms, b->rows[i].retry_after_ms);
        assert_int_equal(a->rows[i].reset_after_ms, b->rows[i].reset_after_ms);
        assert_int_equal(a->rows[i].window_ms, b->rows[i].window_ms);
    }
}

static void compare_one(struct pair *pair)
{
    struct hr_rng *rng = &pair->rng;
    char text[32];
    struct fixture_request drawn;
    (void)snprintf(text, sizeof(text), "key=k%u org=o%u", (unsigned)hr_rng_below(rng, 8),
                   (unsigned)hr_rng_below(rng, 3));
    fixture_request(text, hr_rng_chance(rng, 1, 10) ? hr_rng_below(rng, 70) : 1, &drawn);
    drawn.request.peek = hr_rng_chance(rng, 1, 8);
    drawn.request.brief = hr_rng_chance(rng, 1, 8);
    drawn.request.is_trial = hr_rng_chance(rng, 1, 8);
    drawn.request.is_denied = hr_rng_chance(rng, 1, 10);
    drawn.request.wants_windows = hr_rng_chance(rng, 1, 4);
    decide_fast(pair, &drawn.request);
    struct fixture *general = &pair->general;
    assert_int_equal(hr_limiter_check(general->limiter, &drawn.request, general->now, &general->decision), HR_OK);
    assert_same_decision(&pair->fast.decision, &general->decision);
    for (uint32_t i = 0; i < LIMITS; i++) {
        struct hr_tally a = hr_limiter_tally(pair->fast.limiter, i), b = hr_limiter_tally(general->limiter, i);
        assert_true(a.admitted == b.admitted && a.denied == b.denied);
    }
}

static void the_fast_path_decides_as_the_general_path_does(void **state)
{
    (void)state;
    static struct pair pair;
    print_message("seeds 1 to 30\n");
    for (uint64_t seed = 1; seed <= 30; seed++) {
        pair.rng.state = seed;
        fixture_open_ample(&pair.fast);
        fixture_open_ample(&pair.general);
        load(&pair);
        for (int step = 0; step < 1500; step++) {
            disturb(&pair);
            compare_one(&pair);
        }
        fixture_close(&pair.fast);
        fixture_close(&pair.general);
    }
    const struct seen *seen = &pair.seen;
    assert_true(seen->admissions > 1000 && seen->denials > 1000 && seen->peeks > 1000);
    assert_true(seen->quota_denials > 1000 && seen->denials_beside_new_counters > 1000);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(the_fast_path_decides_as_the_general_path_does)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
