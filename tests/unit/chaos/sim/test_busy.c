/* Owners and standbys that are alive but late, in a region of three simulated nodes, with one worker and with two. */
#include "region/commit/context.h"
#include "tests/unit/chaos/sim/faulty_region.h"

#define REQUESTS (KIND(CALL) | KIND(HOLD) | KIND(STANDBY_HOLD) | KIND(LATE_CHARGES))

static const char limits_text[] =
    "limits:\n"
    "  - {name: monthly, key: [monthly], algorithm: quota, quota: 3000/month}\n"
    "  - {name: hourly, key: [hourly], algorithm: token_bucket, rate: 100/h}\n"
    "  - {name: memory, key: [memory], algorithm: token_bucket, rate: 100/h, durability: memory}\n"
    "  - {name: closed, key: [closed], algorithm: token_bucket, rate: 100/h, on_unavailable: deny}\n"
    "  - {name: tries, key: [tries], algorithm: token_bucket, rate: 100/h, count_denied: true}\n"
    "  - {name: guarded, key: [guarded], algorithm: token_bucket, rate: 100/h,\n"
    "     penalty: {steps: [{after: 1, do: block, for: 1h}]}}\n";

/* The node sends its heartbeats, but gets to no request. */
static void set_busy(uint32_t node, bool is_busy)
{
    for (uint32_t i = 0; i < NODES; i++) {
        region.nodes[i].drops[node] = is_busy ? REQUESTS : 0;
    }
}

/* Returns how many of the requests that were sent are admitted. */
static uint32_t await_answers(void)
{
    for (uint32_t ms = 0; region.answered < region.asked; ms++) {
        assert_true(ms < 400);
        run_ms(1);
    }
    return region.admitted;
}

static uint32_t ask_for(uint32_t node, uint32_t count)
{
    region.admitted = 0;
    send_requests(node, count, 1);
    return await_answers();
}

static void assert_denied_as_busy(uint32_t node)
{
    assert_int_equal(ask_for(node, 10), 0);
    assert_true(region.last.degraded);
    assert_in_range(region.last.retry_after_ms, 1, 1000);
}

/* Later requests have their first counter at node 1 and their second at node 0, so node 2 forwards them. */
static void choose_two(const char *first, const char *second)
{
    choose_at(second, 0, 2);
    const struct hr_attribute attribute = region.params.attributes[0];
    choose_at(first, 1, 2);
    region.params.attributes[region.params.attribute_count++] = attribute;
}

static void no_allowance_while_owner_and_standby_are_busy(void **state)
{
    (void)state;
    static const char *const limits[] = {"monthly", "hourly", "memory"};
    for (uint32_t i = 0; i < 6; i++) {
        choose_at(limits[i % 3], 0, 1);
        if (i >= 3) {
            region.params.id = hr_span_of(limits[i % 3]);
            region.params.present |= HR_PARAM_BIT(HR_PARAM_ID);
        }
        set_busy(0, true);
        set_busy(1, true);
        assert_denied_as_busy(2);
    }
}

/* Each check needs one message to ask, and one to cancel. Without the retry budget it takes fifteen more. */
static void many_checks_do_not_flood_a_busy_standby(void **state)
{
    (void)state;
    choose_at("monthly", 0, 1);
    set_busy(0, true);
    set_busy(1, true);
    region.standby_holds = 0;
    assert_int_equal(ask_for(2, 200), 0);
    assert_in_range(region.standby_holds, 2 * 200, 7 * 200);
}

static void a_silent_node_leaves_the_retry_budget_of_others(void **state)
{
    (void)state;
    struct hr_commit_context context = {0};
    for (uint32_t i = 0; i < 1000; i++) {
        (void)hr_commit_may_resend(&context, 1, HR_PEER_MESSAGE_HOLD, HR_NS_PER_S);
    }
    assert_false(hr_commit_may_resend(&context, 1, HR_PEER_MESSAGE_HOLD, HR_NS_PER_S));
    assert_true(hr_commit_may_resend(&context, 1, HR_PEER_MESSAGE_STANDBY_HOLD, HR_NS_PER_S));
    assert_false(hr_commit_may_resend(&context, 1, HR_PEER_MESSAGE_HOLD, HR_NS_PER_S + 9 * HR_NS_PER_MS));
    assert_true(hr_commit_may_resend(&context, 2, HR_PEER_MESSAGE_HOLD, HR_NS_PER_S));
    assert_true(hr_commit_may_resend(&context, 1, HR_PEER_MESSAGE_HOLD, HR_NS_PER_S + 10 * HR_NS_PER_MS));
}

static void no_allowance_while_one_is_dead_and_the_other_busy(void **state)
{
    (void)state;
    choose_at("hourly", 0, 1);
    crash(0);
    set_busy(1, true);
    for (uint32_t i = 0; i < 10; i++) { /* until shortly before the failover */
        assert_denied_as_busy(2);
    }
}

/* It runs its timers before it reads the heartbeats that have come meanwhile. */
static void a_node_that_has_stalled_takes_nobody_for_dead(void **state)
{
    (void)state;
    choose_at("hourly", 0, 1);
    set_busy(0, true);
    set_busy(1, true);
    region.admitted = 0;
    send_requests(2, 10, 1);
    run_ms(150);
    region.nodes[2].is_paused = true;
    run_ms(600);
    hr_sim_node_tick(&region.nodes[2].sim, region.now);
    region.nodes[2].is_paused = false;
    assert_int_equal(await_answers(), 0);
}

/* Node 2 reads its clients' requests before any heartbeat, and the others resume a little later. */
static uint32_t ask_after_a_pause_of_all(uint32_t pause_ms)
{
    for (uint32_t i = 0; i < NODES; i++) {
        region.nodes[i].is_paused = true;
    }
    run_ms(pause_ms);

    region.admitted = 0;
    region.nodes[2].is_paused = false;
    send_requests(2, 10, 1);
    take_effects(&region.nodes[2]);
    run_ms(45);
    region.nodes[0].is_paused = region.nodes[1].is_paused = false;
    return await_answers();
}

static void a_pause_of_all_nodes_reopens_no_limit(void **state)
{
    (void)state;
    static const char *const limits[] = {"monthly", "hourly", "memory"};
    for (uint32_t i = 0; i < 3; i++) {
        choose_at(limits[i], 0, 1);
        spend(i == 0 ? 3000 : 100);
        for (uint32_t pause_ms = 300; pause_ms <= 1200; pause_ms *= 2) {
            assert_int_equal(ask_after_a_pause_of_all(pause_ms), 0);
            run_ms(1013);
        }
    }
}

static void a_pause_of_the_survivors_of_a_crash_reopens_no_limit(void **state)
{
    (void)state;
    choose_at("hourly", 0, 1);
    spend(100);
    crash(0);
    run_ms(300);
    assert_int_equal(ask_after_a_pause_of_all(600), 0);
}

/* The others have evicted it meanwhile. It reads its clients' requests before their heartbeats. */
static void a_node_that_resumes_admits_only_what_is_left(void **state)
{
    (void)state;
    choose_at("hourly", 0, 1);
    spend(100);
    region.nodes[2].is_paused = true;
    run_ms(3000);

    region.admitted = 0;
    region.nodes[2].is_paused = false;
    send_requests(2, 10, 1);
    choose_at("monthly", 0, 1);
    send_requests(2, 3, 1);
    take_effects(&region.nodes[2]);
    assert_int_equal(await_answers(), 3);
}

static void an_owner_that_resumes_does_not_go_by_its_old_count(void **state)
{
    (void)state;
    choose_at("monthly", 2, 1);
    region.nodes[2].is_paused = true;
    run_ms(2400);
    assert_int_equal(ask(0, 1, 3000), 3000);

    region.admitted = 0;
    region.nodes[2].is_paused = false;
    send_requests(2, 10, 1);
    take_effects(&region.nodes[2]);
    assert_int_equal(await_answers(), 0);
}

static void a_pause_does_not_revive_dead_nodes(void **state)
{
    (void)state;
    choose_at("hourly", 0, 1);
    crash(0);
    crash(1);
    run_ms(600);
    assert_int_equal(ask_after_a_pause_of_all(600), 10);
}

static void a_standby_is_asked_again_after_it_was_late(void **state)
{
    (void)state;
    choose_at("hourly", 0, 1);
    set_busy(0, true);
    set_busy(1, true);
    assert_denied_as_busy(2);
    set_busy(1, false);
    assert_int_equal(ask_for(2, 100), 50);
}

static void a_late_owner_decides_in_place_of_a_dead_standby(void **state)
{
    (void)state;
    choose_at("hourly", 0, 1);
    spend(80);
    crash(1);
    run_ms(300);
    region.nodes[2].drops[0] = KIND(CALL) | KIND(LATE_CHARGES);
    assert_int_equal(ask_for(2, 30), 10);
}

static void a_late_owner_decides_a_limit_without_copies(void **state)
{
    (void)state;
    choose_at("memory", 0, 1);
    spend(95);
    region.nodes[2].drops[0] = KIND(CALL) | KIND(LATE_CHARGES);
    assert_int_equal(ask_for(2, 30), 5);
    assert_true(region.last.degraded);
}

/* Pauses of every length, at any time between two heartbeats. Requests with two owners are forwarded first. */
static void a_pause_of_one_node_denies_nothing(void **state)
{
    (void)state;
    for (uint32_t i = 0; i < 60; i++) {
        if (i % 2 == 0) {
            choose_at("memory", 0, 1);
        } else {
            choose_two("monthly", "memory");
        }
        region.admitted = 0;
        region.nodes[0].is_paused = true;
        send_requests(2, 1, i % 6 < 2); /* free ones keep the bucket full */
        run_ms(60 + 4 * i);
        region.nodes[0].is_paused = false;
        assert_int_equal(await_answers(), 1);
        run_ms(213);
    }
}

/* Node 2 coordinates. The owner misses its HOLD, may send a heartbeat, and pauses before the deadline. */
static void a_pause_after_a_missed_hold_denies_nothing(void **state)
{
    (void)state;
    for (uint32_t i = 0; i < 10; i++) {
        choose_at("memory", 0, 1);
        const struct hr_attribute remote = region.params.attributes[0];
        choose_at("monthly", 2, 1);
        region.params.attributes[region.params.attribute_count++] = remote;
        region.admitted = 0;
        set_busy(0, true);
        send_requests(2, 1, 1);
        run_ms(45);
        region.nodes[0].is_paused = true;
        set_busy(0, false);
        run_ms(150);
        region.nodes[0].is_paused = false;
        assert_int_equal(await_answers(), 1);
        run_ms(213);
    }
}

static void a_crash_of_one_node_denies_nothing(void **state)
{
    (void)state;
    crash(0);
    region.admitted = 0;
    for (uint32_t i = 0; i < 20; i++) {
        choose_at("memory", 0, 1);
        send_requests(2, 1, 0);
        choose_two("monthly", "memory");
        send_requests(2, 1, 0);
        choose_two("monthly", "hourly");
        send_requests(2, 1, 0);
        run_ms(30);
    }
    assert_int_equal(await_answers(), 60);
}

/* Only node 2 has had the timeouts after which a worker skips the owner. */
static void the_standby_repeats_an_answer_of_a_skipped_owner(void **state)
{
    (void)state;
    choose_at("monthly", 0, 1);
    const struct hr_params without_id = region.params;
    region.params.id = HR_SPAN("first");
    region.params.id_ttl_ms = 5000;
    region.params.present |= HR_PARAM_BIT(HR_PARAM_ID) | HR_PARAM_BIT(HR_PARAM_ID_TTL_MS);
    const struct hr_params with_id = region.params;
    assert_int_equal(ask_for(2, 1), 1);
    const uint64_t first_answer = region.last_hash;
    run_ms(200);

    crash(0);
    run_ms(300);
    region.params = without_id;
    assert_int_equal(ask_for(2, 100), 100);
    region.params = with_id;
    send_requests(2, 1, 1);
    run_ms(5);
    assert_int_equal(region.answered, region.asked);
    assert_int_equal(region.last_hash, first_answer);
}

static void a_survivor_has_the_whole_deadline_while_a_dead_node_is_skipped(void **state)
{
    (void)state;
    choose_at("monthly", 0, 1);
    crash(0);
    run_ms(300);
    assert_int_equal(ask_for(2, 100), 100);

    choose_at("monthly", 1, 2);
    region.admitted = 0;
    region.nodes[1].is_paused = true;
    send_requests(2, 1, 1);
    run_ms(40);
    region.nodes[1].is_paused = false;
    assert_int_equal(await_answers(), 1);
    assert_false(region.last.degraded);

    choose_at("closed", 0, 1); /* this check still calls the dead node, so its deadline stays short */
    send_requests(2, 1, 1);
    run_ms(25);
    assert_int_equal(region.answered, region.asked);
}

static void the_denial_is_no_strike_and_is_not_counted(void **state)
{
    (void)state;
    choose_at("guarded", 0, 1);
    const struct hr_attribute guarded = region.params.attributes[0];
    choose_at("tries", 2, 1);
    region.params.attributes[region.params.attribute_count++] = guarded;
    set_busy(0, true);
    set_busy(1, true);
    assert_denied_as_busy(2);
    set_busy(0, false);
    set_busy(1, false);
    assert_int_equal(ask_for(2, 1), 1);
    region.params.attribute_count--;
    assert_remaining(99);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(no_allowance_while_owner_and_standby_are_busy),
        TEST(many_checks_do_not_flood_a_busy_standby),
        cmocka_unit_test(a_silent_node_leaves_the_retry_budget_of_others),
        TEST(no_allowance_while_one_is_dead_and_the_other_busy),
        TEST(a_node_that_has_stalled_takes_nobody_for_dead),
        TEST(a_pause_of_all_nodes_reopens_no_limit),
        TEST(a_pause_of_the_survivors_of_a_crash_reopens_no_limit),
        TEST(a_node_that_resumes_admits_only_what_is_left),
        TEST(an_owner_that_resumes_does_not_go_by_its_old_count),
        TEST(a_pause_does_not_revive_dead_nodes),
        TEST(a_standby_is_asked_again_after_it_was_late),
        TEST(a_late_owner_decides_in_place_of_a_dead_standby),
        TEST(a_late_owner_decides_a_limit_without_copies),
        TEST(a_pause_of_one_node_denies_nothing),
        TEST(a_pause_after_a_missed_hold_denies_nothing),
        TEST(a_crash_of_one_node_denies_nothing),
        TEST(the_standby_repeats_an_answer_of_a_skipped_owner),
        TEST(a_survivor_has_the_whole_deadline_while_a_dead_node_is_skipped),
        TEST(the_denial_is_no_strike_and_is_not_counted),
    };
    int failed = 0;
    region.limits_text = limits_text;
    for (region.workers = 1; region.workers <= 2; region.workers++) {
        failed += cmocka_run_group_tests(tests, NULL, NULL);
    }
    return failed;
}
