/* A node with too small a pool joins a region whose strict quotas are spent. */
#include "node/core/core_state.h"
#include "tests/lib/cluster.h"

#define KEYS 600U
#define SMALL 2U /* the node that joins */
#define SMALL_POOL 64U

static struct cluster cluster;

static void configure(struct cluster *self, uint32_t index, struct hr_core_config *config)
{
    config->self.incarnation = self->nodes[index].boots;
    config->shard.sizes.counters_max = index == SMALL ? SMALL_POOL : 4 * KEYS;
}

/* Asks for all of each key's quota, and returns how many were admitted. */
static uint32_t spend_all(void)
{
    const uint32_t first = cluster.request_count;
    for (uint32_t key = 0; key < KEYS; key++) {
        char user[16];
        (void)snprintf(user, sizeof(user), "%u", key);
        const struct hr_params params = {.present = HR_PARAM_BIT(HR_PARAM_ATTRIBUTES),
                                         .attribute_count = 1,
                                         .attributes = {{HR_SPAN("user"), hr_span_of(user)}}};
        (void)cluster_ask(&cluster, 0, HR_METHOD_CHECK, cluster_encode(&params));
        (void)cluster_drain(&cluster, 0);
        cluster_step(&cluster);
    }
    cluster_run(&cluster, HR_NS_PER_S / 2);

    uint32_t admitted = 0;
    for (uint32_t i = first; i < cluster.request_count; i++) {
        assert_int_equal(cluster.requests[i].answers, 1);
        admitted += cluster.requests[i].allowed;
    }
    return admitted;
}

static void open_region(void)
{
    static const struct hr_span key = {"user", 4};
    const struct hr_limit limit = {.name = HR_SPAN("cap"),
                                   .key = &key,
                                   .key_count = 1,
                                   .scope = HR_SCOPE_GLOBAL,
                                   .cap = HR_CAP_STRICT,
                                   .durability = HR_PERIODIC,
                                   .on_unavailable = HR_UNAVAILABLE_DENY,
                                   .rule = {.algorithm = HR_QUOTA, .unit = HR_MONTH, .capacity = 1}};
    cluster_init(&cluster, 3, (struct hr_rng){1}, 1700000000);
    cluster_set_limits(&cluster, &limit, 1);
    cluster.config.shard.sizes = (struct hr_limiter_sizes){
        .leases_max = 16, .log_blocks_max = 16, .limits_max = 4, .reserves_max = 16, .saves = true};
    cluster.configure = configure;
    for (uint32_t i = 0; i < cluster.count; i++) {
        cluster.nodes[i].disk = hr_memory_disk_new();
    }
    cluster_boot(&cluster, 0);
    cluster_boot(&cluster, 1);
    cluster_run(&cluster, 5 * HR_NS_PER_S);
}

static uint32_t count_open_failovers(void)
{
    uint32_t count = 0;
    for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
        count += hr_estimates_failover(cluster.cores[SMALL]->estimates, p).is_open;
    }
    return count;
}

static struct hr_ownership_counts counts_of(uint32_t index)
{
    return hr_ownership_counts(hr_core_ownership(cluster.cores[index]), cluster.now.steady);
}

/* A hand-over that does not fit opens a failover, which keeps its strict caps closed. The new owner reviews its
 * failovers once a second, and here does so before the source has reported that it keeps the counters. */
static void an_early_review_closes_no_failover_of_retained_counters(void **state)
{
    (void)state;
    open_region();
    assert_int_equal(spend_all(), KEYS);

    cluster.lag_ns = 40 * HR_NS_PER_MS;
    cluster_boot(&cluster, SMALL);
    const hr_ns end = cluster.now.steady + 20 * HR_NS_PER_S;
    while (count_open_failovers() == 0) {
        assert_true(cluster.now.steady < end);
        cluster_step(&cluster);
    }
    hr_node_to_change(cluster.cores[SMALL])->settling.review_at = cluster.now.steady;
    cluster_run(&cluster, 10 * HR_NS_PER_S);

    cluster.lag_ns = 0;
    assert_int_equal(count_open_failovers(), counts_of(0).without_room + counts_of(1).without_room);
    assert_int_equal(spend_all(), 0);
    cluster_deinit(&cluster);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(an_early_review_closes_no_failover_of_retained_counters)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
