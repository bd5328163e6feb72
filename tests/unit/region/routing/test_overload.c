/* The window and queue of a router, on a virtual network. Node 0 is asked, and owns nothing. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "limiter/memory/estimates.h"
#include "region/partition.h"
#include "region/routing/silent_node.h"
#include "tests/lib/limiter_fixture.h"
#include "tests/lib/route_sim.h"

#define CAPACITY 100000U
#define WINDOW_MAX 256U /* for the jobs of route_sim.c */
#define FLOODER "user=flooder"

static const struct sim_net quick = {.delay_min = MS(1), .delay_max = MS(1)};

/* Answers take more than three eighths of the deadline, so the window shrinks to 64: 8,000 checks a second. */
static const struct sim_net slow = {.delay_min = MS(4), .delay_max = MS(4)};

static struct sim *open_region_with(struct sim_net net, enum hr_on_unavailable on_unavailable)
{
    static const struct hr_span user = {"user", 4};
    const struct hr_limit limit = {.name = HR_SPAN("hourly"),
                                   .key = &user,
                                   .key_count = 1,
                                   .rule = {.algorithm = HR_QUOTA, .unit = HR_HOUR, .capacity = CAPACITY},
                                   .durability = HR_MEMORY,
                                   .on_unavailable = on_unavailable};
    struct sim *sim = sim_open(1, 3, &limit, 1, net);
    for (uint32_t partition = 0; partition < HR_PARTITIONS; partition++) {
        sim_own(sim, partition, 1 + partition % 2);
    }
    sim_allow_refusals(sim);
    return sim;
}

static struct sim *open_region(struct sim_net net)
{
    return open_region_with(net, HR_UNAVAILABLE_LOCAL);
}

static uint32_t check_as(struct sim *sim, uint32_t user)
{
    char attributes[32];
    (void)snprintf(attributes, sizeof(attributes), "user=%u", user);
    return sim_check(sim, 0, attributes, 1, false);
}

/* A millisecond of a flood of 20,000 checks a second. */
static void flood_a_moment(struct sim *sim)
{
    for (uint32_t i = 0; i < 20; i++) {
        (void)sim_check(sim, 0, FLOODER, 1, false);
    }
    sim_run(sim, MS(1));
}

static hr_ns took(const struct sim_request *request)
{
    assert_true(request->is_answered);
    return request->answered_at - request->asked_at;
}

static bool is_admitted_exactly(const struct sim_request *request)
{
    return request->is_answered && !request->is_fault && request->decision.allowed && !request->decision.degraded;
}

static void a_burst_waits_for_the_window_and_is_decided(void **state)
{
    (void)state;
    struct sim *sim = open_region(quick);
    for (uint32_t i = 0; i < 1500; i++) {
        (void)check_as(sim, i % 100);
    }
    assert_int_equal(hr_router_counts(sim_router(sim, 0)).sent, WINDOW_MAX);
    sim_run(sim, MS(15)); /* six round trips */
    for (uint32_t i = 0; i < 1500; i++) {
        assert_true(is_admitted_exactly(sim_request(sim, i)));
    }
    assert_false(hr_router_is_overloaded(sim_router(sim, 0), sim_now(sim).steady));
    sim_close(sim);
}

static void a_flood_is_refused_in_time_and_spends_only_what_it_got(void **state)
{
    (void)state;
    struct sim *sim = open_region(slow);
    uint64_t admitted = 0, refused = 0;
    for (uint32_t ms = 0; ms < 400; ms++) {
        flood_a_moment(sim);
    }
    sim_run(sim, MS(110));
    for (uint32_t i = 0; i < sim_request_count(sim); i++) {
        const struct sim_request *request = sim_request(sim, i);
        assert_true(request->is_overload || is_admitted_exactly(request));
        assert_in_range(took(request), 0, MS(110));
        admitted += !request->is_overload;
        refused += request->is_overload;
    }
    assert_in_range(admitted, 3200, 5000);
    assert_int_equal(CAPACITY - sim_remaining(sim, 0, FLOODER), admitted);

    const struct hr_router *router = sim_router(sim, 0);
    assert_int_equal(hr_router_counts(router).overloaded, refused);
    assert_int_equal(hr_router_job_count(router), 0);
    assert_true(hr_router_is_overloaded(router, sim_now(sim).steady));
    assert_false(hr_router_is_overloaded(router, sim_now(sim).steady + HR_OVERLOADED_NS));
    sim_close(sim);
}

/* 20,000 checks a second, each for a key of its own. */
static void flood_with_many_keys(struct sim *sim, uint32_t duration_ms)
{
    for (uint32_t ms = 0; ms < duration_ms; ms++) {
        for (uint32_t i = 0; i < 20; i++) {
            (void)check_as(sim, sim_request_count(sim));
        }
        sim_run(sim, MS(1));
    }
}

static void a_lasting_flood_of_many_keys_is_refused_on_arrival_and_the_next_burst_is_not(void **state)
{
    (void)state;
    struct sim *sim = open_region(slow);
    flood_with_many_keys(sim, 300);
    const uint32_t first = sim_request_count(sim);
    flood_with_many_keys(sim, 72);
    sim_run(sim, MS(110));
    uint32_t admitted = 0;
    for (uint32_t i = first; i < sim_request_count(sim); i++) {
        const struct sim_request *request = sim_request(sim, i);
        assert_in_range(took(request), 0, request->is_overload ? 0 : MS(60));
        admitted += is_admitted_exactly(request);
    }
    assert_in_range(admitted, 540, 610);

    const uint32_t burst = sim_request_count(sim);
    for (uint32_t i = 0; i < 600; i++) {
        (void)check_as(sim, i);
    }
    sim_run(sim, MS(110));
    for (uint32_t i = burst; i < sim_request_count(sim); i++) {
        assert_true(is_admitted_exactly(sim_request(sim, i)));
    }
    sim_close(sim);
}

/* The flood is 2.5 times the capacity, and leaves four of ten flows free. A batch has always just filled the queue, so
 * a single check needs a free flow that no other has used: a third of them find one. */
static void a_flood_of_batches_does_not_lock_out_single_checks(void **state)
{
    (void)state;
    enum { PARTS = 40, KEYS = 900, WARM_MS = 300, SINGLES = 200 };
    struct sim *sim = open_region(slow);
    uint32_t singles[SINGLES], key = 0, admitted = 0;
    for (uint32_t ms = 0; ms < WARM_MS + SINGLES; ms++) {
        if (ms % 2 == 0) {
            char texts[PARTS][32];
            const char *parts[PARTS];
            for (uint32_t i = 0; i < PARTS; i++) {
                (void)snprintf(texts[i], sizeof(texts[i]), "user=%u", key++ % KEYS);
                parts[i] = texts[i];
            }
            (void)sim_check_many(sim, 0, parts, PARTS);
        }
        if (ms >= WARM_MS) {
            singles[ms - WARM_MS] = check_as(sim, KEYS + ms);
        }
        sim_run(sim, MS(1));
    }
    sim_run(sim, MS(110));
    for (uint32_t i = 0; i < SINGLES; i++) {
        assert_in_range(took(sim_request(sim, singles[i])), 0, MS(60));
        admitted += is_admitted_exactly(sim_request(sim, singles[i]));
    }
    assert_in_range(admitted, SINGLES * 3 / 10, SINGLES);
    sim_close(sim);
}

static void a_flood_of_small_batches_of_one_key_does_not_refuse_other_batches(void **state)
{
    (void)state;
    enum { BATCHES = 300 };
    static const char *const flood[] = {FLOODER, FLOODER}, *const honest[] = {"user=a", "user=b"};
    struct sim *sim = open_region(slow);
    for (uint32_t ms = 0; ms < BATCHES; ms++) {
        for (uint32_t i = 0; i < 10; i++) {
            (void)sim_check_many(sim, 0, flood, COUNT(flood));
        }
        (void)sim_check_many(sim, 0, honest, COUNT(honest));
        sim_run(sim, MS(1));
    }
    sim_run(sim, MS(110));
    assert_true(hr_router_counts(sim_router(sim, 0)).overloaded > 0);
    for (uint32_t i = 0; i < COUNT(honest); i++) {
        assert_int_equal(sim_remaining(sim, 0, honest[i]), CAPACITY - BATCHES);
    }
    sim_close(sim);
}

static void other_keys_and_refunds_pass_a_flood(void **state)
{
    (void)state;
    struct sim *sim = open_region(slow);
    static const char *const batch[] = {"user=a", "user=b", "user=c"};
    uint32_t checks[300];
    for (uint32_t ms = 0; ms < COUNT(checks); ms++) {
        flood_a_moment(sim);
        checks[ms] = check_as(sim, ms % 50);
    }
    const uint32_t refund = sim_refund(sim, 0, FLOODER, 1), many = sim_check_many(sim, 0, batch, COUNT(batch));
    sim_run(sim, MS(30));
    for (uint32_t i = 0; i < COUNT(checks); i++) {
        assert_true(is_admitted_exactly(sim_request(sim, checks[i])));
        assert_in_range(took(sim_request(sim, checks[i])), 0, MS(40));
    }
    assert_true(sim_request(sim, refund)->flag);
    assert_int_equal(took(sim_request(sim, refund)), MS(8));
    assert_true(sim_request(sim, many)->is_answered);
    for (uint32_t i = 0; i < COUNT(batch); i++) {
        assert_int_equal(sim_remaining(sim, 0, batch[i]), CAPACITY - 1);
    }
    assert_true(hr_router_counts(sim_router(sim, 0)).overloaded > 0);
    sim_close(sim);
}

static void the_window_grows_again_once_answers_are_quick(void **state)
{
    (void)state;
    struct sim *sim = open_region(slow);
    for (uint32_t ms = 0; ms < 100; ms++) {
        flood_a_moment(sim);
    }
    sim_set_net(sim, quick);
    for (uint32_t ms = 0; ms < 100; ms++) {
        flood_a_moment(sim);
    }
    sim_run(sim, MS(50));
    const uint64_t sent = hr_router_counts(sim_router(sim, 0)).sent;
    for (uint32_t i = 0; i < 2 * WINDOW_MAX; i++) {
        (void)check_as(sim, i % 100);
    }
    assert_int_equal(hr_router_counts(sim_router(sim, 0)).sent - sent, WINDOW_MAX);
    sim_close(sim);
}

/* 20,000 checks a second go to it: more than the window holds for a whole deadline. */
static void a_dead_owner_does_not_hold_up_the_others(void **state)
{
    (void)state;
    struct sim *sim = open_region(quick);
    sim_crash(sim, 2);
    for (uint32_t i = 0; i < 6000; i++) {
        (void)check_as(sim, i % 100);
        if (i % 40 == 39) {
            sim_run(sim, MS(1));
        }
    }
    sim_run(sim, MS(200));
    for (uint32_t i = 0; i < 6000; i++) {
        assert_false(sim_request(sim, i)->is_fault);
        assert_in_range(took(sim_request(sim, i)), 0, MS(50));
    }
    sim_close(sim);
}

static void assert_none_refused(struct sim *sim)
{
    sim_run(sim, MS(600));
    for (uint32_t i = 0; i < sim_request_count(sim); i++) {
        assert_true(sim_request(sim, i)->is_answered && !sim_request(sim, i)->is_overload);
    }
}

/* With a round trip of 6 ms, 20,000 checks a second need 120 places. */
static void a_small_window_bears_a_longer_round_trip(void **state)
{
    (void)state;
    struct sim *sim = open_region((struct sim_net){.delay_min = MS(3), .delay_max = MS(3)});
    flood_with_many_keys(sim, 400);
    assert_none_refused(sim);
    sim_close(sim);
}

static void ask_for_one_key(struct sim *sim, uint32_t each_ms, uint32_t duration_ms)
{
    for (uint32_t i = 0; i < each_ms * duration_ms; i++) {
        (void)sim_check(sim, 0, FLOODER, 1, false);
        if (i % each_ms == each_ms - 1) {
            sim_run(sim, MS(1));
        }
    }
}

static void a_busy_key_is_not_refused_when_its_owner_dies(void **state)
{
    (void)state;
    for (uint32_t is_strict = 0; is_strict < 2; is_strict++) {
        struct sim *sim = open_region(quick);
        sim_crash(sim, sim_owner(sim, sim_partition(sim, 0, FLOODER)));
        sim_set_min_deadline(sim, 0, is_strict ? HR_STRICT_DEADLINE_NS : 0);
        ask_for_one_key(sim, is_strict ? 2 : 8, 400);
        assert_none_refused(sim);
        sim_close(sim);
    }
}

/* It needs 200 checks in flight. */
static void a_busy_key_gets_the_whole_window(void **state)
{
    (void)state;
    struct sim *sim = open_region((struct sim_net){.delay_min = MS(2), .delay_max = MS(2)});
    ask_for_one_key(sim, 50, 100);
    assert_none_refused(sim);
    sim_close(sim);
}

static void a_check_many_in_a_flood_is_answered_in_time(void **state)
{
    (void)state;
    struct sim *sim = open_region(slow);
    const char *batch[600];
    for (uint32_t i = 0; i < COUNT(batch); i++) {
        batch[i] = FLOODER;
    }
    uint32_t many = 0;
    for (uint32_t ms = 0; ms < 400; ms++) {
        if (ms == 150) {
            many = sim_check_many(sim, 0, batch, COUNT(batch));
        }
        flood_a_moment(sim);
    }
    assert_false(sim_request(sim, many)->is_fault);
    assert_in_range(took(sim_request(sim, many)), 0, MS(210));
    sim_close(sim);
}

/* Returns the attributes of a key of that owner, and of a key of the other. */
static void crash_an_owner(struct sim *sim, char to_dead[32], char to_living[32])
{
    for (uint32_t user = 0; user < 50; user++) {
        char attributes[32];
        (void)snprintf(attributes, sizeof(attributes), "user=%u", user);
        memcpy(sim_owner(sim, sim_partition(sim, 0, attributes)) == 2 ? to_dead : to_living, attributes, 32);
    }
    sim_crash(sim, 2);
}

static void a_busy_key_is_not_refused_for_the_line_of_another(void **state)
{
    (void)state;
    struct sim *sim = open_region(quick);
    char to_dead[32], to_living[32];
    uint32_t checks[3000];
    crash_an_owner(sim, to_dead, to_living);
    for (uint32_t i = 0; i < COUNT(checks); i++) {
        (void)sim_check(sim, 0, to_dead, 1, false);
        checks[i] = sim_check(sim, 0, to_living, 1, false);
        if (i % 10 == 9) {
            sim_run(sim, MS(1));
        }
    }
    sim_run(sim, MS(200));
    for (uint32_t i = 0; i < COUNT(checks); i++) {
        assert_true(is_admitted_exactly(sim_request(sim, checks[i])));
    }
    sim_close(sim);
}

/* A strict cap's check waits 250 ms for a silent owner. */
static void checks_with_a_long_deadline_do_not_hold_up_the_others(void **state)
{
    (void)state;
    struct sim *sim = open_region(quick);
    char to_dead[32], to_living[32];
    crash_an_owner(sim, to_dead, to_living);
    sim_set_min_deadline(sim, 0, HR_STRICT_DEADLINE_NS);
    for (uint32_t i = 0; i < WINDOW_MAX; i++) {
        (void)sim_check(sim, 0, to_dead, 1, false);
    }
    const uint32_t check = sim_check(sim, 0, to_living, 1, false);
    sim_run(sim, MS(110));
    assert_true(is_admitted_exactly(sim_request(sim, check)));
    sim_close(sim);
}

/* Returns how many calls node 0 makes for so many checks, all of which are answered. */
static uint64_t calls_for(struct sim *sim, const char *attributes, uint32_t count)
{
    const uint64_t sent = hr_router_counts(sim_router(sim, 0)).sent;
    for (uint32_t i = 0; i < count; i++) {
        (void)sim_check(sim, 0, attributes, 1, false);
    }
    sim_run(sim, MS(100));
    assert_true(sim_request(sim, sim_request_count(sim) - 1)->is_answered);
    return hr_router_counts(sim_router(sim, 0)).sent - sent;
}

static void a_dead_owner_is_skipped_after_many_timeouts_until_it_is_heard(void **state)
{
    (void)state;
    struct sim *sim = open_region(quick);
    char to_dead[32], to_living[32];
    crash_an_owner(sim, to_dead, to_living);
    assert_int_equal(calls_for(sim, to_dead, HR_SILENT_NODE_TIMEOUTS - 1), HR_SILENT_NODE_TIMEOUTS - 1);
    assert_int_equal(calls_for(sim, to_dead, 2), 2);
    assert_int_equal(calls_for(sim, to_dead, 20), 0);
    assert_int_equal(calls_for(sim, to_living, 20), 20);
    for (uint32_t i = 0; i < sim_request_count(sim); i++) {
        assert_true(!sim_request(sim, i)->is_fault && sim_request(sim, i)->decision.allowed);
    }

    sim_run(sim, MS(1000));
    assert_int_equal(calls_for(sim, to_dead, 40), 40);
    assert_int_equal(calls_for(sim, to_dead, 20), 0);
    sim_restart(sim, 2);
    assert_int_equal(calls_for(sim, to_dead, 20), 20);
    assert_true(is_admitted_exactly(sim_request(sim, sim_request_count(sim) - 1)));
    sim_close(sim);
}

/* It may only have paused. */
static void an_owner_is_never_skipped_if_the_fallback_would_deny(void **state)
{
    (void)state;
    struct sim *sim = open_region_with(quick, HR_UNAVAILABLE_DENY);
    char to_dead[32], to_living[32];
    crash_an_owner(sim, to_dead, to_living);
    assert_int_equal(calls_for(sim, to_dead, 100), 100);
    assert_int_equal(calls_for(sim, to_dead, 100), 100);
    sim_close(sim);
}

static void a_spent_key_among_others_does_not_fill_the_window(void **state)
{
    (void)state;
    struct sim *sim = open_region(quick);
    (void)sim_check(sim, 0, FLOODER, CAPACITY, false);
    sim_run(sim, MS(10));
    const uint32_t first = sim_request_count(sim);
    const uint64_t sent = hr_router_counts(sim_router(sim, 0)).sent;
    for (uint32_t i = 0; i < 60; i++) {
        for (uint32_t k = 0; k < 10; k++) {
            (void)sim_check(sim, 0, FLOODER, 1, false);
        }
        (void)check_as(sim, i);
    }
    assert_in_range(hr_router_counts(sim_router(sim, 0)).sent - sent, 60 + 8, 60 + 40);

    sim_run(sim, MS(20)); /* its places double in each round trip */
    for (uint32_t i = 0; i < 660; i++) {
        const struct sim_request *request = sim_request(sim, first + i);
        assert_true(request->is_answered && !request->is_fault);
        assert_int_equal(request->decision.allowed, i % 11 == 10);
    }
    sim_close(sim);
}

/* A slow owner must not get more of the key's checks for being slow. But they are too few for a flood, so none is
 * refused. */
static void a_key_among_others_stays_bounded_while_its_checks_are_overdue(void **state)
{
    (void)state;
    struct sim *sim = open_region((struct sim_net){.delay_min = MS(60), .delay_max = MS(60)});
    sim_set_min_deadline(sim, 0, HR_STRICT_DEADLINE_NS);
    for (uint32_t i = 0; i < 20; i++) {
        for (uint32_t k = 0; k < 10; k++) {
            (void)sim_check(sim, 0, FLOODER, 1, false);
        }
        (void)check_as(sim, i);
    }
    const uint64_t sent_at_once = hr_router_counts(sim_router(sim, 0)).sent;
    assert_in_range(sent_at_once, 20 + 8, 20 + 40);

    sim_run(sim, MS(90));
    assert_in_range(hr_router_counts(sim_router(sim, 0)).sent, sent_at_once + 1, sent_at_once + 2 * 40);

    sim_run(sim, MS(300));
    assert_none_refused(sim);
    sim_close(sim);
}

/* These floods have several keys. The last request is not part of them. */
#define FLOODERS 8U
static const char *const requests[FLOODERS + 1] = {"user=0 ip=0", "user=1 ip=1", "user=2 ip=2",
                                                   "user=3 ip=3", "user=4 ip=4", "user=5 ip=5",
                                                   "user=6 ip=6", "user=7 ip=7", "user=honest ip=8"};

/* Node 1 owns the counters of users, and node 2 those of addresses. So node 1 coordinates the checks that it is asked,
 * and those of node 0: together more than it has coordinators. */
static struct sim *open_region_of_two_limits(void)
{
    static const struct hr_span keys[] = {{"user", 4}, {"ip", 2}};
    const struct hr_rule rule = {.algorithm = HR_QUOTA, .unit = HR_HOUR, .capacity = CAPACITY};
    const struct hr_limit limits[] = {
        {.name = HR_SPAN("a-user"), .key = &keys[0], .key_count = 1, .rule = rule, .durability = HR_MEMORY},
        {.name = HR_SPAN("b-address"), .key = &keys[1], .key_count = 1, .rule = rule, .durability = HR_MEMORY}};
    struct sim *sim = sim_open(1, 3, limits, COUNT(limits), quick);
    for (uint32_t i = 0; i < COUNT(requests); i++) {
        sim_own(sim, sim_partition(sim, 0, requests[i]), 1);
        sim_own(sim, sim_partition(sim, 1, requests[i]), 2);
    }
    sim_allow_refusals(sim);
    return sim;
}

static void other_keys_and_refunds_pass_a_flood_that_takes_all_coordinators(void **state)
{
    (void)state;
    struct sim *sim = open_region_of_two_limits();
    uint32_t checks[16], refunds[16];
    for (uint32_t ms = 0; ms < COUNT(checks); ms++) {
        for (uint32_t i = 0; i < 480; i++) {
            (void)sim_check(sim, i % 2, requests[i / 2 % FLOODERS], 1, false);
        }
        checks[ms] = sim_check(sim, ms % 2, requests[FLOODERS], 2, false);
        refunds[ms] = sim_refund(sim, ms % 2, requests[0], 1);
        sim_run(sim, MS(1));
    }
    sim_run(sim, MS(200));
    for (uint32_t i = 0; i < COUNT(checks); i++) {
        assert_true(is_admitted_exactly(sim_request(sim, checks[i])));
        assert_false(sim_request(sim, refunds[i])->is_fault);
        assert_in_range(took(sim_request(sim, refunds[i])), 0, MS(6));
    }
    assert_true(hr_router_counts(sim_router(sim, 1)).overloaded > 0);
    assert_int_equal(hr_router_job_count(sim_router(sim, 1)), 0);
    sim_close(sim);
}

static void a_check_that_gets_no_coordinator_is_refused_and_a_refund_is_not(void **state)
{
    (void)state;
    struct sim *sim = open_region_of_two_limits();
    (void)sim_check(sim, 0, requests[FLOODERS], 5, false);
    sim_run(sim, MS(10));
    sim_set_net(sim, (struct sim_net){.delay_min = MS(8), .delay_max = MS(8)});
    for (uint32_t i = 0; i < WINDOW_MAX; i++) { /* each takes a coordinator for 16 ms */
        (void)sim_check(sim, 1, requests[i * FLOODERS / WINDOW_MAX], 1, false);
    }
    sim_set_net(sim, quick);
    const uint32_t check = sim_check(sim, 0, requests[FLOODERS], 1, false),
                   refund = sim_refund(sim, 1, requests[FLOODERS], 2);
    sim_run(sim, MS(100));
    assert_true(sim_request(sim, check)->is_overload);
    assert_true(sim_request(sim, refund)->flag);
    assert_int_equal(sim_remaining(sim, 0, requests[FLOODERS]), CAPACITY - 3);
    sim_close(sim);
}

static bool has_marked_usage(const struct sim *sim, uint32_t node)
{
    return hr_limiter_estimates(sim_limiter(sim, node))->new_brief.has_any;
}

static void a_refusal_that_overtakes_a_second_call_marks_the_usage(void **state)
{
    (void)state;
    const struct hr_params with_id = {.present = HR_PARAM_BIT(HR_PARAM_ID), .id = HR_SPAN("1")};
    struct sim *sim = open_region_of_two_limits();
    sim_set_net(sim, (struct sim_net){.delay_min = MS(8), .delay_max = MS(8)});
    for (uint32_t i = 0; i < WINDOW_MAX; i++) { /* they take all coordinators of node 1 */
        (void)sim_check(sim, 1, requests[i * FLOODERS / WINDOW_MAX], 1, false);
    }
    sim_set_net(sim, quick);
    const uint32_t check = sim_check_with(sim, 0, requests[FLOODERS], with_id);

    /* The refusal arrives just after node 0 has timed out and asked the next owner. */
    sim_set_net(sim, (struct sim_net){.delay_min = MS(17), .delay_max = MS(17)});
    sim_run(sim, MS(7));
    sim_set_net(sim, slow);
    sim_own(sim, sim_partition(sim, 0, requests[FLOODERS]), 2);
    sim_run(sim, MS(100));

    assert_true(sim_request(sim, check)->is_overload);
    assert_int_equal(sim_remaining(sim, 0, requests[FLOODERS]), CAPACITY - 1);
    assert_true(has_marked_usage(sim, 0));
    sim_close(sim);
}

static void a_refusal_after_a_silent_owner_marks_the_usage(void **state)
{
    (void)state;
    struct sim *sim = open_region_of_two_limits();
    sim_set_net(sim, (struct sim_net){.delay_min = MS(5000), .delay_max = MS(5000)});
    for (uint32_t i = 0; i < WINDOW_MAX; i++) { /* peeks take all coordinators, and mark nothing */
        (void)sim_check(sim, 0, requests[i * FLOODERS / WINDOW_MAX], 1, true);
    }
    sim_run(sim, MS(12));
    const uint32_t check = sim_check(sim, 0, requests[FLOODERS], 1, false);
    sim_run(sim, MS(23)); /* it has given up on its first owner, and waits for a coordinator */
    assert_false(has_marked_usage(sim, 0));

    sim_stall_next(sim, HR_CALL_DEFER_NS);
    (void)sim_check(sim, 0, requests[0], 1, true);
    sim_run(sim, MS(200));
    assert_true(sim_request(sim, check)->is_overload);
    assert_true(has_marked_usage(sim, 0));
    sim_close(sim);
}

/* Callers would fail open on UNAVAILABLE. */
static void a_check_that_falls_back_without_a_coordinator_is_refused_in_the_end(void **state)
{
    (void)state;
    struct sim *sim = open_region_of_two_limits();
    sim_set_net(sim, (struct sim_net){.delay_min = MS(5000), .delay_max = MS(5000)}); /* alive, but late */
    for (uint32_t i = 0; i < 2 * WINDOW_MAX; i++) {
        (void)sim_check(sim, 0, requests[0], 1, false);
    }
    sim_run(sim, MS(35)); /* all have given up on the first owner, and half of them have a coordinator */
    sim_stall_next(sim, HR_CALL_DEFER_NS);
    (void)sim_check(sim, 0, requests[0], 1, false);
    sim_run(sim, MS(200));
    for (uint32_t i = 0; i < sim_request_count(sim); i++) {
        const struct sim_request *request = sim_request(sim, i);
        assert_true(request->is_answered && (!request->is_fault || request->is_overload));
    }
    assert_true(hr_router_counts(sim_router(sim, 0)).overloaded > 0);
    sim_close(sim);
}

/* Asks 100 times for the flooder and for other keys, in a mix of ten to one. The window has room for all. */
static void count_refusals(struct sim *sim, uint32_t *ret_of_flooder, uint32_t *ret_of_others)
{
    *ret_of_flooder = *ret_of_others = 0;
    for (uint32_t i = 0; i < 100; i++) {
        for (uint32_t k = 0; k < 10; k++) {
            *ret_of_flooder += sim_request(sim, sim_check(sim, 0, FLOODER, 1, false))->is_overload;
        }
        *ret_of_others += sim_request(sim, check_as(sim, i))->is_overload;
        sim_run(sim, MS(1));
    }
}

static void a_backlog_of_unread_requests_sheds_the_heaviest_key_and_then_all(void **state)
{
    (void)state;
    struct sim *sim = open_region(quick);
    uint32_t of_flooder, of_others;
    sim_set_read_wait(sim, 0, MS(49));
    count_refusals(sim, &of_flooder, &of_others);
    assert_true(of_flooder == 0 && of_others == 0);
    sim_set_read_wait(sim, 0, MS(50));
    count_refusals(sim, &of_flooder, &of_others);
    assert_true(of_flooder > 300 && of_others == 0);
    sim_set_read_wait(sim, 0, MS(100));
    count_refusals(sim, &of_flooder, &of_others);
    assert_true(of_flooder > 300 && of_others > 30);
    sim_set_read_wait(sim, 0, 0);
    sim_run(sim, MS(1100)); /* the flooder's share returns */
    count_refusals(sim, &of_flooder, &of_others);
    assert_true(of_flooder == 0 && of_others == 0);
    sim_close(sim);
}

/* Its admissions come after its checks are overdue, too late to lift its bound. */
static void a_burst_with_slow_answers_is_not_refused_for_the_flood_of_another_key(void **state)
{
    (void)state;
    struct sim *sim = open_region((struct sim_net){.delay_min = MS(30), .delay_max = MS(30)});
    uint32_t of_flooder, of_others, burst[50];
    sim_set_min_deadline(sim, 0, HR_STRICT_DEADLINE_NS);
    sim_set_read_wait(sim, 0, MS(50));
    count_refusals(sim, &of_flooder, &of_others);
    assert_true(of_flooder > 0);
    sim_run(sim, MS(100)); /* the window empties */
    for (uint32_t i = 0; i < 50; i++) {
        burst[i] = sim_check(sim, 0, "user=honest", 1, false);
        (void)check_as(sim, i); /* a key that is alone has no bound */
    }
    sim_run(sim, MS(200));
    for (uint32_t i = 0; i < 50; i++) {
        assert_true(is_admitted_exactly(sim_request(sim, burst[i])));
    }
    sim_close(sim);
}

static void a_busy_worker_keeps_the_places_of_a_window_that_has_shrunk(void **state)
{
    (void)state;
    struct sim *sim = open_region((struct sim_net){.delay_min = MS(9), .delay_max = MS(9)});
    sim_set_read_wait(sim, 0, MS(1));
    for (uint32_t ms = 0; ms < 150; ms++) {
        flood_a_moment(sim);
    }
    const uint64_t sent = hr_router_counts(sim_router(sim, 0)).sent;
    for (uint32_t ms = 0; ms < 180; ms++) { /* ten round trips */
        flood_a_moment(sim);
    }
    assert_in_range(hr_router_counts(sim_router(sim, 0)).sent - sent, 9 * 64, 11 * 64);
    sim_close(sim);
}

static void a_window_that_has_shrunk_refuses_no_key_for_a_dead_owner_while_it_has_room(void **state)
{
    (void)state;
    struct sim *sim = open_region(slow);
    for (uint32_t i = 0; i < 400; i++) {
        (void)check_as(sim, i);
    }
    sim_run(sim, MS(100));
    char to_dead[32], to_living[32];
    crash_an_owner(sim, to_dead, to_living);
    sim_set_min_deadline(sim, 0, HR_STRICT_DEADLINE_NS);
    for (uint32_t i = 0; i < 50; i++) {
        (void)sim_check(sim, 0, to_dead, 1, false);
        (void)sim_check(sim, 0, to_living, 1, false);
    }
    assert_none_refused(sim);
    sim_close(sim);
}

/* Node 1 is alive, and waits for node 2 as the coordinator. */
static void a_dead_second_owner_is_no_overload(void **state)
{
    (void)state;
    struct sim *sim = open_region_of_two_limits();
    sim_crash(sim, 2);
    for (uint32_t i = 0; i < 2400; i++) {
        (void)sim_check(sim, 0, requests[i % FLOODERS], 1, false);
        if (i % 4 == 3) {
            sim_run(sim, MS(1));
        }
    }
    assert_none_refused(sim);
    sim_close(sim);
}

/* Four keys send 2,000 a second each. */
static void a_short_stall_refuses_no_busy_key(void **state)
{
    (void)state;
    struct sim *sim = open_region(quick);
    sim_set_min_deadline(sim, 0, HR_HEALTHY_DEADLINE_NS);
    for (uint32_t ms = 0; ms < 600; ms++) {
        const hr_ns delay = ms % 150 < 40 ? MS(40 - ms % 150) : MS(1) / 4;
        sim_set_net(sim, (struct sim_net){.delay_min = delay, .delay_max = delay});
        for (uint32_t i = 0; i < 8; i++) {
            (void)check_as(sim, i % 4);
        }
        sim_run(sim, MS(1));
    }
    assert_none_refused(sim);
    sim_close(sim);
}

/* Four keys send 2,000 a second each. Their checks pile up behind slow answers, and the worker is idle afterwards. */
static void busy_keys_are_not_refused_once_a_long_stall_is_over(void **state)
{
    (void)state;
    enum { EACH_MS = 8 };
    struct sim *sim = open_region(quick);
    sim_set_min_deadline(sim, 0, HR_HEALTHY_DEADLINE_NS);
    uint32_t refused_in_stall = 0, refused_later = 0;
    for (uint32_t ms = 0; ms < 900; ms++) {
        const hr_ns delay = ms < 500 ? MS(30) : MS(1) / 4;
        sim_set_net(sim, (struct sim_net){.delay_min = delay, .delay_max = delay});
        for (uint32_t i = 0; i < EACH_MS; i++) {
            (void)check_as(sim, i % 4);
        }
        sim_run(sim, MS(1));
    }
    sim_run(sim, MS(110));
    for (uint32_t i = 0; i < sim_request_count(sim); i++) {
        refused_in_stall += i / EACH_MS < 500 && sim_request(sim, i)->is_overload;
        refused_later += i / EACH_MS >= 600 && sim_request(sim, i)->is_overload;
    }
    assert_true(refused_in_stall > 0);
    assert_int_equal(refused_later, 0);
    sim_close(sim);
}

/* Answers take 90 ms, as when owners wait for their disks, so the window shrinks to 64. */
static void late_answers_do_not_keep_their_places(void **state)
{
    (void)state;
    struct sim *sim = open_region((struct sim_net){.delay_min = MS(45), .delay_max = MS(45)});
    sim_set_min_deadline(sim, 0, HR_HEALTHY_DEADLINE_NS);
    for (uint32_t ms = 0; ms < 2000; ms++) {
        (void)check_as(sim, ms);
        sim_run(sim, MS(1));
    }
    assert_none_refused(sim);
    sim_close(sim);
}

/* Together they take nearly all jobs that checks may have. */
static void large_batches_of_one_key_are_decided_whole(void **state)
{
    (void)state;
    enum { BATCHES = 5, PARTS = 305 };
    struct sim *sim = open_region(quick);
    const char *batch[PARTS];
    for (uint32_t i = 0; i < PARTS; i++) {
        batch[i] = FLOODER;
    }
    for (uint32_t i = 0; i < BATCHES; i++) {
        (void)sim_check_many(sim, 0, batch, PARTS);
    }
    sim_run(sim, MS(100));
    assert_int_equal(sim_remaining(sim, 0, FLOODER), CAPACITY - BATCHES * PARTS);
    sim_close(sim);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_burst_waits_for_the_window_and_is_decided),
        cmocka_unit_test(a_flood_is_refused_in_time_and_spends_only_what_it_got),
        cmocka_unit_test(a_lasting_flood_of_many_keys_is_refused_on_arrival_and_the_next_burst_is_not),
        cmocka_unit_test(a_flood_of_batches_does_not_lock_out_single_checks),
        cmocka_unit_test(a_flood_of_small_batches_of_one_key_does_not_refuse_other_batches),
        cmocka_unit_test(other_keys_and_refunds_pass_a_flood),
        cmocka_unit_test(the_window_grows_again_once_answers_are_quick),
        cmocka_unit_test(a_dead_owner_does_not_hold_up_the_others),
        cmocka_unit_test(a_small_window_bears_a_longer_round_trip),
        cmocka_unit_test(a_busy_key_is_not_refused_when_its_owner_dies),
        cmocka_unit_test(a_busy_key_gets_the_whole_window),
        cmocka_unit_test(a_check_many_in_a_flood_is_answered_in_time),
        cmocka_unit_test(a_busy_key_is_not_refused_for_the_line_of_another),
        cmocka_unit_test(checks_with_a_long_deadline_do_not_hold_up_the_others),
        cmocka_unit_test(a_dead_owner_is_skipped_after_many_timeouts_until_it_is_heard),
        cmocka_unit_test(an_owner_is_never_skipped_if_the_fallback_would_deny),
        cmocka_unit_test(a_spent_key_among_others_does_not_fill_the_window),
        cmocka_unit_test(a_key_among_others_stays_bounded_while_its_checks_are_overdue),
        cmocka_unit_test(other_keys_and_refunds_pass_a_flood_that_takes_all_coordinators),
        cmocka_unit_test(a_check_that_gets_no_coordinator_is_refused_and_a_refund_is_not),
        cmocka_unit_test(a_refusal_that_overtakes_a_second_call_marks_the_usage),
        cmocka_unit_test(a_refusal_after_a_silent_owner_marks_the_usage),
        cmocka_unit_test(a_check_that_falls_back_without_a_coordinator_is_refused_in_the_end),
        cmocka_unit_test(a_backlog_of_unread_requests_sheds_the_heaviest_key_and_then_all),
        cmocka_unit_test(a_burst_with_slow_answers_is_not_refused_for_the_flood_of_another_key),
        cmocka_unit_test(a_busy_worker_keeps_the_places_of_a_window_that_has_shrunk),
        cmocka_unit_test(a_window_that_has_shrunk_refuses_no_key_for_a_dead_owner_while_it_has_room),
        cmocka_unit_test(a_dead_second_owner_is_no_overload),
        cmocka_unit_test(a_short_stall_refuses_no_busy_key),
        cmocka_unit_test(busy_keys_are_not_refused_once_a_long_stall_is_over),
        cmocka_unit_test(late_answers_do_not_keep_their_places),
        cmocka_unit_test(large_batches_of_one_key_are_decided_whole),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
