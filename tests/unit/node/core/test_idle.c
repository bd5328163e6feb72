/* What an idle region sends, and how soon it notices failures. */
#include "node/core/placement_check.h"
#include "region/ownership/quorum.h"
#include "tests/lib/cluster.h"

#define PACKETS_PER_NODE 45

/* Ten with the heartbeats, and a few for the probes. */
#define TIMERS_PER_NODE 15

static struct cluster cluster;
static uint64_t digests[CLUSTER_NODES_MAX];

static const struct hr_ownership *ownership_of(uint32_t index)
{
    return hr_core_ownership(cluster.cores[index]);
}

static struct hr_ownership_counts counts_of(uint32_t index)
{
    return hr_ownership_counts(ownership_of(index), cluster_now(&cluster, index).steady);
}

static uint64_t id_of(uint32_t index)
{
    return hr_member_id(HR_SPAN("eu"), hr_span_of(cluster.nodes[index].name));
}

static bool hears(uint32_t index, uint32_t other)
{
    return hr_ownership_is_in_contact(ownership_of(index), id_of(other), HR_HEARD_NS,
                                      cluster_now(&cluster, index).steady);
}

/* The node at this place of the partition map. The first is the hub. */
static uint32_t node_at(uint32_t place)
{
    uint32_t index = 0;
    while (id_of(index) != hr_ownership_map(ownership_of(0))->members[place]) {
        index++;
    }
    return index;
}

/* The daemon announces the digests. */
static void run_ms(uint32_t ms)
{
    while (ms-- > 0) {
        cluster_step(&cluster);
        for (uint32_t i = 0; i < cluster.count && cluster.now.steady % HR_PLACEMENT_ANNOUNCE_NS == 0; i++) {
            if (cluster.cores[i] != NULL) {
                hr_placement_check_announce(cluster.cores[i], digests[i]);
            }
        }
    }
}

static void open_idle(uint32_t count)
{
    const struct hr_limit limit = {.name = HR_SPAN("all"),
                                   .rule = {.algorithm = HR_QUOTA, .unit = HR_DAY, .capacity = 100}};
    cluster_init(&cluster, count, (struct hr_rng){count}, 1700000000);
    cluster_set_limits(&cluster, &limit, 1);
    cluster.config.shard.sizes =
        (struct hr_limiter_sizes){.counters_max = 64, .leases_max = 16, .log_blocks_max = 16, .limits_max = 4};
    cluster.config.self.incarnation = 1;
    for (uint32_t i = 0; i < count; i++) {
        digests[i] = 1;
        cluster.nodes[i].steady_off_ns = (int64_t)hr_rng_below(&cluster.rng, HR_NS_PER_S);
        cluster_boot(&cluster, i);
    }
    run_ms(25000);
}

static uint64_t packets_per_s(void)
{
    uint64_t sum = 0;
    memset(cluster.sent, 0, sizeof(cluster.sent));
    run_ms(10000);
    for (size_t kind = 0; kind < COUNT(cluster.sent); kind++) {
        sum += cluster.sent[kind];
    }
    return sum / 10;
}

static void each_node_adds_as_many_packets(void **state)
{
    (void)state;
    for (uint32_t count = 3; count <= 12; count *= 2) {
        open_idle(count);
        const uint64_t packets = packets_per_s();
        print_message("%u idle nodes send %u packets a second\n", count, (unsigned)packets);
        assert_in_range(packets, 1, count * PACKETS_PER_NODE);
        for (uint32_t ms = 0; ms < 2000; ms++) {
            run_ms(1);
            const hr_ns now = cluster_now(&cluster, ms % count).steady;
            assert_true(hr_ownership_hears_all(ownership_of(ms % count), NULL, now));
            assert_true(hr_ownership_counts(ownership_of(ms % count), now + HR_LEASE_NS * 3 / 4).has_lease);
        }
        cluster_deinit(&cluster);
    }
}

static void an_idle_node_sleeps_until_its_next_heartbeats(void **state)
{
    (void)state;
    uint32_t timers = 0;
    open_idle(3);
    for (uint32_t ms = 0; ms < 10000; ms++) {
        for (uint32_t i = 0; i < cluster.count; i++) {
            timers += hr_core_deadline(cluster.cores[i]) <= cluster_now(&cluster, i).steady + HR_NS_PER_MS;
        }
        run_ms(1);
    }
    assert_in_range(timers / 10, 10 * cluster.count, TIMERS_PER_NODE * cluster.count);
    cluster_deinit(&cluster);
}

/* A question about a later time, without a tick before it, is that of a node that was paused until then. */
static void a_pause_that_begins_in_a_sleep_is_not_taken_for_a_peers_silence(void **state)
{
    (void)state;
    const hr_ns silence_ns_max = HR_HEARTBEAT_NS * 3 / 2 + HR_NS_PER_MS;
    open_idle(3);
    for (uint32_t ms = 0; ms < 300; ms++) {
        run_ms(1);
        for (uint32_t pair = 0; pair < 6; pair++) {
            const uint32_t index = pair / 2, other = (index + 1 + pair % 2) % 3;
            for (hr_ns pause_ns = 0; pause_ns < HR_NS_PER_S; pause_ns += 20 * HR_NS_PER_MS) {
                const hr_ns now = cluster_now(&cluster, index).steady + pause_ns;
                assert_true(hr_ownership_seems_alive(ownership_of(index), id_of(other), silence_ns_max, now));
            }
        }
    }
    cluster_deinit(&cluster);
}

static void a_sleep_is_not_taken_for_a_pause(void **state)
{
    (void)state;
    open_idle(3);
    cluster_crash(&cluster, 1);
    run_ms(202);
    assert_false(
        hr_ownership_seems_alive(ownership_of(0), id_of(1), 2 * HR_HEARTBEAT_NS, cluster_now(&cluster, 0).steady));
    cluster_deinit(&cluster);
}

static void a_crash_is_noticed_in_time_and_disturbs_no_other_node(void **state)
{
    (void)state;
    for (uint32_t round = 0; round < 6; round++) {
        open_idle(6);
        run_ms(round * 17);
        const uint32_t victim = node_at(round % 2);
        uint32_t ms = 0;
        cluster_crash(&cluster, victim);
        for (uint32_t held = 0; held < HR_PARTITIONS; ms++) {
            assert_true(ms < 1150);
            run_ms(1);
            held = 0;
            for (uint32_t i = (victim + 1) % 6; i != victim; i = (i + 1) % 6) {
                const uint32_t other = (i + 1 + ms % 5) % 6;
                held += counts_of(i).held;
                assert_true(counts_of(i).has_lease);
                assert_true(other != victim ? hears(i, other) : ms <= 500 || !hears(i, other));
            }
        }
        run_ms(15000);
        assert_in_range(packets_per_s(), 1, 6 * PACKETS_PER_NODE);
        cluster_deinit(&cluster);
    }
}

static void a_cut_link_is_noticed_and_no_other(void **state)
{
    (void)state;
    open_idle(6);
    for (uint32_t round = 0; round < 6; round++) {
        const uint32_t from = node_at(round % 3), to = node_at((round + 1) % 3);
        cluster.is_link_cut[from][to] = true;
        cluster.is_link_cut[to][from] = round < 3;
        for (uint32_t ms = 0; ms < 5000; ms++) {
            const uint32_t i = ms % 6, other = (i + 1 + ms % 5) % 6;
            run_ms(1);
            const bool is_cut = cluster.is_link_cut[i][other] || cluster.is_link_cut[other][i];
            assert_true(is_cut ? ms < 1400 || !hears(to, from) : hears(i, other));
            assert_true(counts_of(i).has_lease);
        }
        cluster.is_link_cut[from][to] = cluster.is_link_cut[to][from] = false;
        run_ms(6000);
    }
    cluster_deinit(&cluster);
}

static void all_nodes_learn_of_other_limits(void **state)
{
    (void)state;
    open_idle(12);
    for (digests[0] = 2; digests[0] > 0; digests[0]--) {
        run_ms(digests[0] == 2 ? 7100 : 1100);
        for (uint32_t i = 2; i < 2 * cluster.count; i++) {
            const uint32_t index = i % 2 == 0 ? i / 2 : 0, other = i / 2 - index;
            const uint32_t member = hr_members_find(hr_core_members(cluster.cores[index]), id_of(other));
            assert_int_equal(
                hr_placement_check_differs(cluster.cores[index], member, cluster_now(&cluster, index).steady),
                digests[0] == 2);
        }
    }
    cluster_deinit(&cluster);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_node_adds_as_many_packets),
        cmocka_unit_test(an_idle_node_sleeps_until_its_next_heartbeats),
        cmocka_unit_test(a_pause_that_begins_in_a_sleep_is_not_taken_for_a_peers_silence),
        cmocka_unit_test(a_sleep_is_not_taken_for_a_pause),
        cmocka_unit_test(a_crash_is_noticed_in_time_and_disturbs_no_other_node),
        cmocka_unit_test(a_cut_link_is_noticed_and_no_other),
        cmocka_unit_test(all_nodes_learn_of_other_limits),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
