/* on_unavailable: local in a region of three simulated nodes, under scripted faults, with one worker and with two. */
#include "tests/unit/chaos/sim/faulty_region.h"

static const char limits_text[] =
    "limits:\n"
    "  - {name: reserved, key: [reserved], algorithm: quota, quota: 3000/month, durability: reserved}\n"
    "  - {name: monthly, key: [monthly], algorithm: quota, quota: 3000/month}\n"
    "  - {name: minute, key: [minute], algorithm: token_bucket, rate: 100/m}\n";

static void a_spent_quota_stays_spent(void **state)
{
    (void)state;
    choose("reserved", HR_SPAN("ann"));
    for (int i = 0; i < 100; i++) {
        assert_int_equal(ask(region.owner, 3, 10), 30);
    }
    region.nodes[region.owner].is_paused = true;
    region.is_overloaded = true; /* not all of them get their turn */
    assert_int_equal(ask(region.standby, 1000, 1), 0);
    assert_int_equal(ask(region.third, 1000, 1), 0);
    assert_true(region.last.degraded);
    region.nodes[region.owner].is_paused = false;
    isolate(region.owner, ALL_KINDS);
    run_ms(3000);
    assert_int_equal(ask(region.owner, 10, 1), 0);
    assert_true(region.last.degraded);
}

static void all_nodes_share_half_of_what_is_left(void **state)
{
    (void)state;
    choose("monthly", HR_SPAN("ann"));
    spend(2800);
    region.nodes[region.owner].is_paused = true;
    assert_int_equal(ask(region.third, 70, 1), 70);
    assert_int_equal(ask(region.standby, 70, 1), 30);
    region.nodes[region.owner].is_paused = false;
    assert_remaining(100);
    uint32_t counters = 0; /* no receipt is left */
    for (uint32_t i = 0; i < region.workers; i++) {
        counters += hr_limiter_usage(hr_shard_limiter(hr_core_shard(region.nodes[region.owner].sim.cores[i]))).counters;
    }
    assert_int_equal(counters, 1);
}

static void a_new_customer_is_served_and_charged_by_the_next_owner(void **state)
{
    (void)state;
    choose("reserved", HR_SPAN("ann"));
    crash(region.owner);
    assert_int_equal(ask(region.third, 70, 10), 700);
    assert_int_equal(ask(region.standby, 50, 1), 50);
    assert_remaining(2250);
}

static void a_large_request_is_admitted_once(void **state)
{
    (void)state;
    choose("minute", HR_SPAN("ann"));
    crash(region.owner);
    assert_int_equal(ask(region.third, 1, 60), 60);
    assert_int_equal(ask(region.standby, 1, 60), 0);
    assert_in_range(region.last.retry_after_ms, 1, 1000);
    assert_int_equal(ask(region.third, 1, 101), 0);
    assert_int_equal(region.last.retry_after_ms, -1);
}

static void a_node_without_a_copy_gets_one_advance(void **state)
{
    (void)state;
    choose("monthly", HR_SPAN("ann"));
    isolate(region.third, ALL_KINDS);
    assert_int_equal(ask(region.third, 100, 1), 0); /* the others may only be busy */
    run_ms(HR_HEARD_NS / HR_NS_PER_MS);
    assert_int_equal(ask(region.third, 100, 1), 10);
    run_ms(15000); /* it takes the others for dead by now */
    assert_int_equal(ask(region.third, 100, 1), 0);
    isolate(region.third, 0);
    run_ms(8000);
    assert_remaining(2990);
}

static void a_request_whose_answer_was_lost_is_charged_once(void **state)
{
    (void)state;
    choose("monthly", HR_SPAN("ann"));
    region.nodes[region.owner].drops[region.third] = KIND(ANSWER);
    assert_int_equal(ask(region.third, 20, 1), 20);
    assert_true(region.last.degraded);
    isolate(region.third, 0);
    assert_remaining(2980);
}

static void lossy_links_charge_exactly_what_was_admitted(void **state)
{
    (void)state;
    uint64_t admitted = 0;
    choose("reserved", HR_SPAN("ann"));
    region.loss_percent = 30;
    for (uint32_t i = 0; i < 300; i++) {
        admitted += ask(i % NODES, 2, 1 + i % 4);
    }
    region.loss_percent = 0;
    assert_int_equal(admitted, 1500);
    assert_remaining(1500);
}

static void a_receipt_outlives_the_owner(void **state)
{
    (void)state;
    choose("monthly", HR_SPAN("ann"));
    region.nodes[region.owner].drops[region.third] = KIND(HEARTBEAT) | KIND(LATE_CHARGES);
    run_ms(1100);
    assert_int_equal(ask(region.third, 20, 1), 20);
    region.nodes[region.owner].drops[region.third] = KIND(LATE_CHARGES); /* charges arrive, acknowledgements do not */
    run_ms(1000);
    (void)ask(region.owner, 1, 0);
    assert_int_equal(region.last.rows[0].remaining, 2980);
    assert_true(hr_core_journals(region.nodes[region.third].sim.core, 0).entries > 0);
    crash(region.owner);
    assert_remaining(2980);
}

static void a_denied_request_uses_no_allowance_and_is_not_charged(void **state)
{
    (void)state;
    choose_at("reserved", 0, 1);
    spend(3000);
    const struct hr_attribute spent = region.params.attributes[0];
    choose_at("monthly", 0, 1);
    region.nodes[0].is_paused = true;
    region.params.attributes[region.params.attribute_count++] = spent;
    assert_int_equal(ask(2, 10, 100), 0);
    region.params.attribute_count--;
    assert_int_equal(ask(2, 20, 100), 1500);
    region.nodes[0].is_paused = false;
    assert_remaining(1500);
}

static void a_request_with_an_id_and_two_owners_is_answered(void **state)
{
    (void)state;
    choose_at("minute", 1, 2);
    const struct hr_attribute second = region.params.attributes[0];
    choose_at("monthly", 0, 2);
    region.params.attributes[region.params.attribute_count++] = second;
    region.params.id = HR_SPAN("once");
    region.params.present |= HR_PARAM_BIT(HR_PARAM_ID);
    region.nodes[0].is_paused = true;
    assert_int_equal(ask(2, 1, 7), 7);
    assert_int_equal(ask(2, 1, 7), 7);
    region.nodes[0].is_paused = false;
    choose_at("monthly", 0, 2);
    assert_remaining(2993);
}

/* Two nodes are each sent more requests for the other than they can hold, twice. */
static void overloaded_nodes_make_room_for_each_other_s_calls(void **state)
{
    (void)state;
    region.is_overloaded = true;
    for (uint32_t round = 0; round < 2; round++) {
        uint64_t silent = hr_router_counts(hr_core_router(region.nodes[0].sim.core)).silent;
        for (uint32_t node = 0; node < 2; node++) {
            choose_at("minute", 1 - node, 2);
            send_requests(node, HR_SIM_CALLS_MAX * region.workers, 0);
        }
        run_ms(200);
        silent = hr_router_counts(hr_core_router(region.nodes[0].sim.core)).silent - silent;
        assert_int_equal(silent, 0);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_spent_quota_stays_spent),
        TEST(all_nodes_share_half_of_what_is_left),
        TEST(a_new_customer_is_served_and_charged_by_the_next_owner),
        TEST(a_large_request_is_admitted_once),
        TEST(a_node_without_a_copy_gets_one_advance),
        TEST(a_request_whose_answer_was_lost_is_charged_once),
        TEST(lossy_links_charge_exactly_what_was_admitted),
        TEST(overloaded_nodes_make_room_for_each_other_s_calls),
        TEST(a_receipt_outlives_the_owner),
        TEST(a_denied_request_uses_no_allowance_and_is_not_charged),
        TEST(a_request_with_an_id_and_two_owners_is_answered),
    };
    int failed = 0;
    region.limits_text = limits_text;
    for (region.workers = 1; region.workers <= 2; region.workers++) {
        failed += cmocka_run_group_tests(tests, NULL, NULL);
    }
    return failed;
}
