/* Which reports go first when a peer's window cannot take them all. A's limiter reports to one peer in B and one in C.
 */
#include <stdio.h>

#include "region/global/loose/batch.h"
#include "tests/unit/region/global/loose/world.h"

#define CUSTOMERS 3000U
#define CAPACITY 6400U
#define WIDE 100000U

static struct hr_members members = {.count = REGIONS};
static struct hr_loose_peers peers;
static struct hr_loose_batch batch;
static uint8_t map[HR_PARTITIONS];
static uint32_t sent[REGIONS][HR_USAGE_CLASSES]; /* in the last tick */
static uint32_t resyncs[REGIONS];
static hr_ns ack_delay_ns; /* of B */

static void open_sender_for(struct hr_rule rule, uint32_t customers)
{
    start(rule);
    fixture_close(&world.regions[A]);
    fixture_open(&world.regions[A],
                 (struct hr_limiter_sizes){.counters_max = 3 * customers, .limits_max = 4, .regions = three(A)});
    fixture_load(&world.regions[A], &world.limit, 1);
    memset(&peers, 0, sizeof(peers));
    memset(&batch, 0, sizeof(batch));
    ack_delay_ns = 0;
    memset(map, 1, sizeof(map));
    peers.config.count = REGIONS;
    peers.members = &members;
    peers.running = 7;
    for (uint32_t i = 0; i < REGIONS * HR_PARTITIONS; i++) {
        peers.regions[i % REGIONS].routes[i / REGIONS] = (struct hr_loose_route){(uint16_t)(i % REGIONS), 1, true};
    }
    batch.limiters = &world.regions[A].limiter;
    batch.worker_count = 1;
    batch.peers = &peers;
    batch.map = map;
}

static void open_sender(struct hr_rule rule)
{
    open_sender_for(rule, CUSTOMERS);
}

static void spend(uint32_t first, uint32_t count, uint64_t cost)
{
    for (uint32_t customer = first; customer < first + count; customer++) {
        char text[32];
        (void)snprintf(text, sizeof(text), "user=%u", customer);
        assert_true(fixture_take(&world.regions[A], text, cost));
    }
}

/* One tick, in which all lazy counters are due. B's window has room for `room` reports; C's for all. */
static void tick(uint32_t room)
{
    fixture_pass(&world.regions[A], MS(100));
    memset(sent, 0, sizeof(sent));
    memset(resyncs, 0, sizeof(resyncs));
    for (uint32_t round = 0; round < HR_USAGE_LAZY_ROUNDS; round++) {
        hr_usage_promote(pool(A), round);
    }
    peers.all[B].window = (struct hr_window){.size = WIDE, .used = WIDE - room};
    peers.all[C].window = (struct hr_window){.size = WIDE};
    peers.all[B].window.busy_since = world.regions[A].now.steady - ack_delay_ns;
    peers.all[C].window.busy_since = world.regions[A].now.steady;
    for (batch.serves_queues = true; batch.serves_queues || batch.has_due;) {
        hr_loose_batch_fill(&batch, world.regions[A].now);
        for (uint32_t i = 0; i < batch.count * REGIONS; i++) {
            struct hr_usage_export *export = &batch.exports[i / REGIONS];
            if ((export->regions >> i % REGIONS & 1) != 0) {
                sent[i % REGIONS][export->priority]++;
                resyncs[i % REGIONS] += hr_usage_address(export, i % REGIONS)->is_resync;
                peers.all[i % REGIONS].window.used++;
            }
        }
    }
}

static uint32_t waiting(enum hr_usage_class priority)
{
    return pool(A)->queues[B][priority].count;
}

static void a_spent_quota_overtakes_small_changes_and_a_slow_link_delays_no_other(void **state)
{
    (void)state;
    open_sender(slow(HR_QUOTA, CAPACITY));
    spend(0, CUSTOMERS, 1);
    tick(10);
    assert_int_equal(sent[C][HR_USAGE_LOW], CUSTOMERS);
    assert_in_range(waiting(HR_USAGE_LOW), CUSTOMERS - 20, CUSTOMERS - 10);
    spend(CUSTOMERS, 40, CAPACITY);
    tick(0);
    assert_int_equal(sent[B][HR_USAGE_URGENT], 40);
    assert_int_equal(batch.links[B].late_ns[HR_USAGE_URGENT], 0);
    assert_int_equal(batch.links[B].late_ns[HR_USAGE_LOW], MS(100));
    assert_int_equal(batch.links[C].late_ns[HR_USAGE_LOW], 0);
    const uint32_t left = batch.links[B].waiting;
    tick(WIDE);
    assert_int_equal(sent[B][HR_USAGE_LOW], left);
    assert_int_equal(sent[C][HR_USAGE_LOW] + batch.links[B].waiting, 0);
    finish();
}

static void a_peer_that_is_late_with_its_acknowledgements_gets_only_urgent_reports(void **state)
{
    (void)state;
    open_sender(slow(HR_QUOTA, CAPACITY));
    ack_delay_ns = SECONDS(1);
    spend(0, 20, CAPACITY / 8);
    spend(20, 10, CAPACITY);
    tick(100);
    assert_int_equal(sent[B][HR_USAGE_URGENT], 10);
    assert_int_equal(waiting(HR_USAGE_HIGH), 20);
    ack_delay_ns = 0;
    tick(100);
    assert_int_equal(sent[B][HR_USAGE_HIGH], 20);
    finish();
}

static void set_routes(uint32_t region, bool is_up)
{
    for (uint32_t partition = 0; partition < HR_PARTITIONS; partition++) {
        peers.regions[region].routes[partition].is_up = is_up;
    }
}

/* C gets every change at once, so what B lacks is not the counter's unreported usage. */
static void changes_that_wait_add_up_to_a_higher_class(void **state)
{
    (void)state;
    open_sender(slow(HR_QUOTA, CAPACITY));
    set_routes(B, false);
    for (uint64_t spent = 10; spent <= 2000; spent += 10) {
        spend(0, 1, 10);
        tick(0);
        assert_int_equal(batch.links[B].waiting, 1);
        assert_int_equal(waiting(spent >= 1600  ? HR_USAGE_URGENT
                                 : spent >= 256 ? HR_USAGE_HIGH
                                 : spent >= 34  ? HR_USAGE_MEDIUM
                                                : HR_USAGE_LOW),
                         1);
    }
    finish();
}

static void a_refund_is_urgent_if_it_reopens_the_limit_and_a_reset_always(void **state)
{
    (void)state;
    static const struct {
        uint64_t spent, refunded; /* 0: a reset */
        enum hr_usage_class priority;
    } rows[] = {{CAPACITY, 1, HR_USAGE_URGENT}, {100, 1, HR_USAGE_LOW}, {1, 0, HR_USAGE_URGENT}};
    for (size_t i = 0; i < COUNT(rows); i++) {
        struct fixture_request request;
        open_sender(slow(HR_QUOTA, CAPACITY));
        assert_true(fixture_take(&world.regions[A], ANN, rows[i].spent));
        tick(WIDE);
        fixture_request(ANN, rows[i].refunded, &request);
        const struct hr_adjustment adjustment = {.kind = rows[i].refunded == 0 ? HR_ADJUST_RESET : HR_ADJUST_REFUND};
        assert_int_equal(
            hr_limiter_adjust(world.regions[A].limiter, &request.request, adjustment, world.regions[A].now), HR_OK);
        tick(WIDE);
        assert_int_equal(sent[B][rows[i].priority], 1);
        finish();
    }
}

static void the_lowest_class_gets_a_part_of_a_link_that_urgent_reports_would_fill(void **state)
{
    (void)state;
    uint32_t urgent = 0, low = 0;
    open_sender(slow(HR_QUOTA, CAPACITY));
    set_routes(B, false);
    spend(0, CUSTOMERS, 1);
    spend(CUSTOMERS, CUSTOMERS, CAPACITY);
    tick(0);
    set_routes(B, true);
    for (int i = 0; i < 10; i++) {
        tick(100);
        urgent += sent[B][HR_USAGE_URGENT];
        low += sent[B][HR_USAGE_LOW];
    }
    assert_true(waiting(HR_USAGE_URGENT) > 0);
    assert_in_range(low, urgent / 20, urgent / 10);
    finish();
}

static void a_resync_sends_the_fullest_counters_first_and_only_to_its_region(void **state)
{
    (void)state;
    open_sender(slow(HR_QUOTA, CAPACITY));
    spend(0, CUSTOMERS, 1);
    spend(CUSTOMERS, 500, CAPACITY / 2);
    spend(CUSTOMERS + 500, 50, CAPACITY);
    tick(WIDE);
    scan(A, (struct hr_usage_scan){.resync = 1U << B});
    tick(0);
    tick(100);
    assert_int_equal(waiting(HR_USAGE_HIGH), 0);
    assert_in_range(waiting(HR_USAGE_MEDIUM), 1, 499);
    assert_in_range(waiting(HR_USAGE_LOW), CUSTOMERS - 200, CUSTOMERS);
    spend(0, CUSTOMERS, 1);
    tick(WIDE);
    assert_int_equal(sent[C][HR_USAGE_LOW], CUSTOMERS);
    assert_int_equal(resyncs[C], 0);
    assert_in_range(resyncs[B], CUSTOMERS - 200, CUSTOMERS + 500);
    finish();
}

/* B has lost what the customer spent in A, and would admit it again. */
static void a_waiting_resync_moves_up_when_its_receiver_spends_the_rest(void **state)
{
    (void)state;
    open_sender(slow(HR_QUOTA, CAPACITY));
    assert_true(fixture_take(&world.regions[A], ANN, CAPACITY / 4));
    tick(WIDE);
    set_routes(B, false);
    scan(A, (struct hr_usage_scan){.resync = 1U << B});
    tick(0);
    assert_int_equal(waiting(HR_USAGE_LOW), 1);
    assert_true(fixture_take(&world.regions[B], ANN, CAPACITY - CAPACITY / 4));
    exchange(B);
    tick(0);
    assert_int_equal(waiting(HR_USAGE_HIGH), 1);
    finish();
}

/* Otherwise two regions would answer each other's reports at every tick, for as long as the third is away. */
static void a_report_makes_no_small_change_due_for_the_sake_of_a_region_that_is_away(void **state)
{
    (void)state;
    open_sender(slow(HR_QUOTA, CAPACITY));
    set_routes(C, false);
    pool(A)->side.regions = 1U << A | 1U << B;
    assert_int_equal(take(A, 1), 1);
    tick(WIDE);
    assert_int_equal(take(A, 1), 1);
    assert_true(fixture_take(&world.regions[B], ANN, CAPACITY / 8));
    exchange(B);
    assert_int_equal(fixture_remaining(&world.regions[A], ANN, "l"), CAPACITY - CAPACITY / 8 - 2);
    assert_int_equal(pool(A)->due_count, 0);
    finish();
}

static void a_spent_quota_goes_first_after_its_limit_was_removed_and_put_back(void **state)
{
    (void)state;
    struct fixture_limit other;
    open_sender(slow(HR_QUOTA, CAPACITY));
    other = world.limit;
    other.name = "typo";
    set_routes(B, false);
    spend(0, 10, 1);
    spend(10, 5, CAPACITY);
    tick(0);
    fixture_load(&world.regions[A], &other, 1);
    tick(0);
    reload();
    tick(0);
    assert_int_equal(waiting(HR_USAGE_LOW), 10);
    assert_int_equal(waiting(HR_USAGE_URGENT) + waiting(HR_USAGE_HIGH), 5);
    finish();
}

static void a_bucket_that_has_refilled_while_it_waited_is_not_reported(void **state)
{
    (void)state;
    open_sender((struct hr_rule){.algorithm = HR_GCRA, .capacity = 100, .rate = 10, .period_ns = HR_NS_PER_S});
    set_routes(B, false);
    spend(0, 10, 10);
    spend(10, 5, 100);
    tick(0);
    assert_int_equal(batch.links[B].waiting, 15);
    fixture_pass(&world.regions[A], SECONDS(2));
    set_routes(B, true);
    tick(WIDE);
    assert_int_equal(sent[B][HR_USAGE_URGENT] + sent[B][HR_USAGE_HIGH] + sent[B][HR_USAGE_MEDIUM], 5);
    assert_int_equal(sent[B][HR_USAGE_LOW] + batch.links[B].waiting, 0);
    finish();
}

static void counters_of_a_partition_that_has_moved_leave_the_queues(void **state)
{
    (void)state;
    open_sender(slow(HR_QUOTA, CAPACITY));
    spend(0, CUSTOMERS, 1);
    tick(0);
    memset(map, 0, sizeof(map));
    tick(0);
    assert_int_equal(sent[B][HR_USAGE_LOW] + batch.links[B].waiting, 0);
    finish();
}

/* Returns the number of rounds that made reports due. */
static uint32_t promote_all(uint32_t customers, uint32_t burst_max)
{
    uint32_t rounds = 0;
    open_sender_for(slow(HR_QUOTA, CAPACITY), customers);
    spend(0, customers, 1);
    tick(WIDE);
    spend(0, customers, 1);
    assert_int_equal(pool(A)->due_count, 0);
    for (uint32_t round = 0; round < HR_USAGE_LAZY_ROUNDS; round++) {
        const uint32_t before = pool(A)->due_count;
        hr_usage_promote(pool(A), round);
        assert_in_range(pool(A)->due_count - before, 0, burst_max);
        rounds += pool(A)->due_count > before;
    }
    assert_int_equal(pool(A)->due_count, customers);
    return rounds;
}

static void the_lazy_reports_of_a_small_pool_share_few_messages(void **state)
{
    (void)state;
    assert_int_equal(promote_all(CUSTOMERS, CUSTOMERS / 4), 5);
    finish();
}

static void the_lazy_reports_of_a_large_pool_come_in_bounded_bursts(void **state)
{
    (void)state;
    assert_int_equal(promote_all(80000, 5 * HR_LOOSE_REPORTS_MAX), HR_USAGE_LAZY_ROUNDS);
    finish();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_spent_quota_overtakes_small_changes_and_a_slow_link_delays_no_other),
        cmocka_unit_test(a_peer_that_is_late_with_its_acknowledgements_gets_only_urgent_reports),
        cmocka_unit_test(changes_that_wait_add_up_to_a_higher_class),
        cmocka_unit_test(a_refund_is_urgent_if_it_reopens_the_limit_and_a_reset_always),
        cmocka_unit_test(the_lowest_class_gets_a_part_of_a_link_that_urgent_reports_would_fill),
        cmocka_unit_test(a_resync_sends_the_fullest_counters_first_and_only_to_its_region),
        cmocka_unit_test(a_waiting_resync_moves_up_when_its_receiver_spends_the_rest),
        cmocka_unit_test(a_report_makes_no_small_change_due_for_the_sake_of_a_region_that_is_away),
        cmocka_unit_test(a_spent_quota_goes_first_after_its_limit_was_removed_and_put_back),
        cmocka_unit_test(a_bucket_that_has_refilled_while_it_waited_is_not_reported),
        cmocka_unit_test(counters_of_a_partition_that_has_moved_leave_the_queues),
        cmocka_unit_test(the_lazy_reports_of_a_small_pool_share_few_messages),
        cmocka_unit_test(the_lazy_reports_of_a_large_pool_come_in_bounded_bursts),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
