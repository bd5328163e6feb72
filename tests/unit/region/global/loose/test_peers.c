/* Contact, routes and sides, from scripted heartbeats; and acknowledgements. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

#include "gossip/message/protocol_level.h"
#include "region/global/loose/in_flight.h"
#include "region/global/loose/peers.h"
#include "tests/lib/chosen_defect.h"
#include "tests/lib/limiter_fixture.h"

enum { AP, EU, US };
enum { SELF, EU_1, EU_2, US_1, MEMBERS };

static struct hr_loose_peers peers;
static struct hr_member all[MEMBERS];
static struct hr_members members;
static struct hr_cap_standing standing;
static hr_ns now;
static struct {
    bool is_mute, is_deaf;
    hr_ns behind_ns;    /* its clock */
    uint32_t disagrees; /* added to the hash of its side */
    struct hr_loose_head head;
    uint8_t map[HR_PARTITIONS];
} nodes[MEMBERS];

static void claim_all(uint32_t member)
{
    memset(nodes[member].map, 1, HR_PARTITIONS);
    nodes[member].head.map_version++;
}

static void run_ms(int ms)
{
    for (; ms > 0; ms -= 100) {
        now += MS(100);
        for (uint32_t member = EU_1; member < MEMBERS; member++) {
            struct hr_loose_head *head = &nodes[member].head;
            head->number++;
            head->sent_at = now - MS(40) - nodes[member].behind_ns;
            if (!nodes[member].is_deaf) {
                head->echo = now - MS(80);
            }
            head->side = peers.side_hash + nodes[member].disagrees;
            head->map = nodes[member].map;
            if (!nodes[member].is_mute) {
                (void)hr_loose_peers_receive(&peers, member, head, now);
            }
        }
        hr_loose_peers_tick(&peers, &standing, now);
    }
}

static void start(void)
{
    static const char regions[MEMBERS][3] = {"ap", "eu", "eu", "us"};
    memset(&peers, 0, sizeof(peers));
    memset(nodes, 0, sizeof(nodes));
    for (uint32_t i = 0; i < MEMBERS; i++) {
        all[i] = (struct hr_member){.id = 100 * (i + UINT64_C(1)),
                                    .incarnation = hr_first_incarnation(1, HR_PROTOCOL_LEVEL_MIN)};
        memcpy(all[i].region, regions[i], sizeof(regions[i]));
    }
    members = (struct hr_members){.all = all, .count = MEMBERS, .view = 1};
    now = SECONDS(1000);
    peers.members = &members;
    peers.config = (struct hr_cap_regions){3, AP, {HR_SPAN("ap"), HR_SPAN("eu"), HR_SPAN("us")}, {1, 2, 4}};
    standing = (struct hr_cap_standing){.weights = {1, 2, 4}, .steady = 7};
    hr_loose_peers_sync(&peers);
    hr_loose_peers_start(&peers, now);
    claim_all(EU_1);
    claim_all(US_1);
    run_ms(500);
    assert_int_equal(peers.side.weight, 7);
    assert_int_equal(peers.resync[9], 1 << EU | 1 << US);
    peers.resync[9] = 0;
}

static void two_seconds_without_two_way_contact_are_a_partition(void **state)
{
    (void)state;
    for (int is_deaf = 0; is_deaf < 2; is_deaf++) {
        start();
        nodes[US_1].is_deaf = is_deaf;
        nodes[US_1].is_mute = !is_deaf;
        run_ms(1800);
        assert_int_equal(peers.side.silent_weight, 0);
        run_ms(400);
        assert_int_equal(peers.side.weight, 3);
        assert_int_equal(peers.side.silent_weight, 4);
        standing.lost = 1 << US;
        hr_loose_peers_tick(&peers, &standing, now);
        standing.lost = 0;
        assert_int_equal(peers.side.silent_weight, 0); /* declared lost */
        nodes[US_1].is_deaf = nodes[US_1].is_mute = false;
        run_ms(200);
        assert_int_equal(peers.side.weight, 7);
        assert_int_equal(peers.resync[9], 0);
    }
}

static void a_region_has_stopped_when_all_its_owners_have_said_so(void **state)
{
    (void)state;
    for (int is_clean = 0; is_clean < 2; is_clean++) {
        start();
        claim_all(EU_2);
        memset(nodes[EU_2].map, 0, HR_PARTITIONS / 2);
        run_ms(100);
        nodes[EU_1].head.is_last = true;
        nodes[EU_2].head.is_last = is_clean;
        run_ms(100);
        nodes[EU_1].is_mute = nodes[EU_2].is_mute = true;
        for (int tick = 0; tick < 200; tick++) {
            run_ms(100);
            assert_true(!is_clean || peers.side.silent == 0);
        }
        assert_int_equal(peers.stopped, is_clean ? 1 << EU : 0);
        assert_int_equal(peers.side.weight, 5);
        assert_int_equal(peers.side.silent_weight, is_clean ? 0 : 2);
    }
    all[EU_1].incarnation =
        hr_first_incarnation(2, HR_PROTOCOL_LEVEL_MIN); /* it starts again, but gets no partitions */
    members.view++;
    hr_loose_peers_sync(&peers);
    memset(&nodes[EU_1], 0, sizeof(nodes[EU_1]));
    run_ms(4500);
    assert_int_equal(peers.side.silent_weight, 0);
    run_ms(1000);
    assert_int_equal(peers.side.silent_weight, 2);
}

static void a_side_is_the_regions_that_report_the_same_contacts(void **state)
{
    (void)state;
    start();
    nodes[EU_2].disagrees = true;
    run_ms(200);
    assert_int_equal(peers.side.weight, 7);
    nodes[EU_1].disagrees = true;
    run_ms(200);
    assert_int_equal(peers.side.regions, 1 << AP | 1 << US);
    assert_int_equal(peers.side.weight, 5);
    assert_int_equal(peers.side.silent_weight, 2);
    nodes[US_1].disagrees = true;
    run_ms(200);
    assert_int_equal(peers.side.weight, 1);
}

static void a_weight_that_some_nodes_have_switched_to_is_no_partition(void **state)
{
    (void)state;
    for (uint32_t weight = 0; weight <= 4; weight += 4) {
        start();
        standing = (struct hr_cap_standing){.weights = {1, 2, weight}, .steady = 1 << AP | 1 << EU};
        run_ms(100);
        nodes[EU_1].disagrees = nodes[EU_2].disagrees = weight == 0 ? peers.tags.of[US] : -peers.tags.of[US];
        run_ms(200);
        assert_int_equal(peers.side.silent_weight, 0);
        nodes[EU_1].disagrees = nodes[EU_2].disagrees = -peers.tags.of[AP];
        run_ms(200);
        assert_int_equal(peers.side.silent, 1 << EU);
    }
}

static void a_failover_is_no_partition_but_a_missing_owner_becomes_one(void **state)
{
    (void)state;
    start();
    nodes[EU_1].is_mute = true;
    run_ms(4500);
    assert_int_equal(peers.side.silent_weight, 0);
    run_ms(700);
    assert_int_equal(peers.side.silent_weight, 2);
    claim_all(EU_2);
    run_ms(200);
    assert_int_equal(peers.side.silent_weight, 0);
    assert_int_equal(peers.regions[EU].routes[9].member, EU_2);
    assert_int_equal(peers.resync[9], 1 << EU);
}

static void set_claim(uint32_t member, uint32_t partition, uint8_t claim)
{
    nodes[member].map[partition] = claim;
    nodes[member].head.map_version++;
}

static void a_partition_that_is_given_up_may_lack_an_owner_for_five_seconds(void **state)
{
    enum { HANDS_OVER, STOPS, RESTARTS, WAYS };
    (void)state;
    for (int way = 0; way < WAYS; way++) {
        start();
        run_ms(6000); /* the wait after a start is over */
        if (way == HANDS_OVER) {
            set_claim(EU_1, 9, 0);
        } else if (way == STOPS) {
            nodes[EU_1].head.is_last = true;
        } else {
            all[EU_1].incarnation = hr_first_incarnation(2, HR_PROTOCOL_LEVEL_MIN);
            members.view++;
            hr_loose_peers_sync(&peers);
            memset(&nodes[EU_1], 0, sizeof(nodes[EU_1]));
        }
        run_ms(4900);
        assert_int_equal(peers.side.silent, 0);
        run_ms(200);
        assert_int_equal(peers.in_contact, 1 << AP | 1 << US);
    }
}

static void hand_overs_that_overlap_are_no_partition(void **state)
{
    (void)state;
    start();
    for (uint32_t partition = 0; partition < 20; partition++) {
        set_claim(EU_1, partition, 0);
        run_ms(1000);
        assert_false(peers.regions[EU].has_owners);
        assert_int_equal(peers.side.silent, 0);
        set_claim(EU_2, partition, 1);
    }
}

static void hand_overs_do_not_prolong_the_wait_for_a_dead_owner(void **state)
{
    (void)state;
    start();
    set_claim(EU_1, 99, 0);
    set_claim(EU_2, 99, 1);
    run_ms(6000);
    nodes[EU_2].is_mute = true;
    for (uint32_t partition = 0; partition < 10; partition++) {
        set_claim(EU_1, partition, 0);
        run_ms(500);
        set_claim(EU_1, partition, 2);
    }
    assert_int_equal(peers.in_contact, 1 << AP | 1 << US);
}

static void a_restarted_owner_gets_a_resync(void **state)
{
    (void)state;
    start();
    all[US_1].incarnation = hr_first_incarnation(2, HR_PROTOCOL_LEVEL_MIN);
    nodes[EU_2].is_mute = true;
    members.view++;
    hr_loose_peers_sync(&peers);
    run_ms(100);
    assert_int_equal(peers.resync[9], 1 << US);
}

static void rejected_and_skipped_reports_are_due_again_and_late_ones_are_not(void **state)
{
    (void)state;
    static struct hr_in_flight flight;
    static struct fixture fixture;
    fixture_open(&fixture, (struct hr_limiter_sizes){.counters_max = 8, .limits_max = 1, .regions = {.count = 2}});
    struct hr_usage_pool *pool = hr_usage_pool_of(fixture.limiter);
    struct hr_loose_peer to[] = {{.id = 100}, {.id = 101}};
    flight.limiters = &fixture.limiter;
    for (uint64_t i = 0; i < 4; i++) {
        if (i < 2) {
            assert_int_equal(hr_in_flight_begin(&flight, &to[i], MS(1)), i + 1);
        }
        hr_in_flight_add(
            &flight, (struct hr_usage_receipt){.index = hr_usage_insert(pool, (struct hr_id128){i, i}), .region = 1});
    }
    struct hr_le_reader rejected = hr_le_reader_of(HR_SPAN("\x01"));
    hr_in_flight_acknowledge(&flight, 101, 1, &rejected, MS(100)); /* not its message */
    hr_in_flight_acknowledge(&flight, 101, 2, &rejected, MS(100));
    hr_in_flight_expire(&flight, MS(1900));
    assert_int_equal(hr_usage_next_due(pool), 3);
    assert_int_equal(hr_usage_next_due(pool), 0);
    assert_int_equal(to[0].window.used, 1);
    to[0].contact_at = MS(2);
    hr_in_flight_expire(&flight, MS(1900));
    assert_int_equal(to[0].window.used + to[1].window.used, 0);
    assert_int_equal(hr_usage_next_due(pool), 1);
    assert_int_equal(flight.used, 0);
    fixture_close(&fixture);
}

static void a_dropped_report_is_neither_confirmed_nor_due_again(void **state)
{
    (void)state;
    static struct hr_in_flight flight;
    static struct fixture fixture;
    fixture_open(&fixture, (struct hr_limiter_sizes){.counters_max = 8, .limits_max = 1, .regions = {.count = 2}});
    struct hr_usage_pool *pool = hr_usage_pool_of(fixture.limiter);
    struct hr_loose_peer to = {.id = 100};
    flight.limiters = &fixture.limiter;
    const uint64_t ticket = hr_in_flight_begin(&flight, &to, MS(1));
    for (uint64_t i = 0; i < 5; i++) {
        const uint32_t index = hr_usage_insert(pool, (struct hr_id128){i, i});
        hr_in_flight_add(&flight, (struct hr_usage_receipt){.index = index, .region = 1, .has_generation = true});
    }
    struct hr_le_reader ack = hr_le_reader_of(HR_SPAN("\x81\x10\x02\x83\x10")); /* dropped 1 and 3, rejected 2 */
    hr_in_flight_acknowledge(&flight, 100, ticket, &ack, MS(100));
    for (uint32_t i = 0; i < 5; i++) {
        assert_int_equal(hr_usage_at(pool, i + 1)->confirmed, i == 0 || i == 4 ? 1 << 1 : 0);
    }
    assert_int_equal(hr_usage_next_due(pool), 3);
    assert_int_equal(hr_usage_next_due(pool), 0);
    assert_int_equal(flight.failed, 1);
    fixture_close(&fixture);
}

static void windows_are_aligned_if_every_owner_is_within_a_quarter_of_one(void **state)
{
    static const struct {
        int64_t behind_ms;
        bool is_aligned;
    } rows[] = {{0, true},     {2400, true},   {-2400, true}, {2600, false}, {-2600, false}, {5000, false},
                {7400, false}, {-7400, false}, {7600, true},  {20000, true}, {-24000, false}};
    (void)state;
    for (size_t i = 0; i < COUNT(rows); i++) {
        start();
        nodes[EU_2].behind_ns = SECONDS(5); /* it owns nothing */
        nodes[US_1].behind_ns = rows[i].behind_ms * HR_NS_PER_MS;
        run_ms(100);
        assert_int_equal(hr_loose_peers_are_aligned(&peers, 9, SECONDS(10)), rows[i].is_aligned);
        assert_true(hr_loose_peers_are_aligned(&peers, 9, SECONDS(3600)));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(two_seconds_without_two_way_contact_are_a_partition),
        cmocka_unit_test(a_region_has_stopped_when_all_its_owners_have_said_so),
        cmocka_unit_test(a_side_is_the_regions_that_report_the_same_contacts),
        cmocka_unit_test(a_weight_that_some_nodes_have_switched_to_is_no_partition),
        cmocka_unit_test(a_failover_is_no_partition_but_a_missing_owner_becomes_one),
        cmocka_unit_test(a_partition_that_is_given_up_may_lack_an_owner_for_five_seconds),
        cmocka_unit_test(hand_overs_that_overlap_are_no_partition),
        cmocka_unit_test(hand_overs_do_not_prolong_the_wait_for_a_dead_owner),
        cmocka_unit_test(a_restarted_owner_gets_a_resync),
        cmocka_unit_test(rejected_and_skipped_reports_are_due_again_and_late_ones_are_not),
        cmocka_unit_test(a_dropped_report_is_neither_confirmed_nor_due_again),
        cmocka_unit_test(windows_are_aligned_if_every_owner_is_within_a_quarter_of_one),
    };
    choose_defect();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
