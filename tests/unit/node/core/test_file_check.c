/* Which nodes wait for a newer limits file. File N was accepted at time N. */
#include "node/core/file_check.h"
#include "tests/lib/cluster.h"

static struct cluster cluster;

static void set_file(uint32_t index, uint32_t file)
{
    hr_file_check_set_version(cluster.cores[index], (struct hr_file_version){file, {file}});
}

static void boot(uint32_t index, uint32_t file)
{
    cluster.config.self.incarnation = cluster.nodes[index].boots + 1;
    cluster_boot(&cluster, index);
    set_file(index, file);
    hr_file_check_open(cluster.cores[index]);
}

static void open_region(uint32_t count)
{
    const struct hr_limit limit = {.name = HR_SPAN("all"),
                                   .rule = {.algorithm = HR_QUOTA, .unit = HR_DAY, .capacity = 100}};
    cluster_init(&cluster, count, (struct hr_rng){count}, 1700000000);
    cluster_set_limits(&cluster, &limit, 1);
    cluster.config.shard.sizes = (struct hr_limiter_sizes){
        .counters_max = 64, .leases_max = 16, .log_blocks_max = 16, .limits_max = 4, .reserves_max = 16, .saves = true};
    for (uint32_t i = 0; i < count; i++) {
        cluster.nodes[i].disk = hr_memory_disk_new();
        boot(i, 1);
    }
    cluster_run(&cluster, 5 * HR_NS_PER_S);
}

/* A character for each node. Nodes: r runs on, b boots again, d stays down. Outcomes: s serves, w waits. */
struct scenario {
    const char *nodes, *files, *outcomes;
};

static void run(struct scenario scenario)
{
    open_region((uint32_t)strlen(scenario.nodes));
    for (uint32_t i = 0; i < cluster.count; i++) {
        const uint32_t file = (uint32_t)(scenario.files[i] - '0');
        set_file(i, file);
        if (scenario.nodes[i] != 'r') {
            cluster_crash(&cluster, i);
        }
        if (scenario.nodes[i] == 'b') {
            boot(i, file);
        }
    }
    cluster_run(&cluster, 3 * HR_FILE_CHECK_GRACE_NS);

    print_message("%s with the files %s\n", scenario.nodes, scenario.files);
    uint32_t held = 0;
    for (uint32_t i = 0; i < cluster.count; i++) {
        if (scenario.outcomes[i] == 's') {
            assert_int_equal(hr_core_wait_reason(cluster.cores[i]), HR_WAIT_NONE);
            held += hr_ownership_counts(hr_core_ownership(cluster.cores[i]), cluster_now(&cluster, i).steady).held;
        } else if (scenario.outcomes[i] == 'w') {
            assert_int_equal(hr_core_wait_reason(cluster.cores[i]), HR_WAIT_LIMITS);
        }
    }
    assert_int_equal(held, HR_PARTITIONS);
    cluster_deinit(&cluster);
}

static void a_minority_with_an_older_file_waits(void **state)
{
    (void)state;
    run((struct scenario){"brr", "122", "wss"});
    run((struct scenario){"rbr", "212", "sws"});
    run((struct scenario){"rrb", "221", "ssw"});
    run((struct scenario){"bbb", "122", "wss"});
    run((struct scenario){"rrrbb", "22211", "sssww"});
}

static uint32_t held_by(uint32_t index)
{
    return hr_ownership_counts(hr_core_ownership(cluster.cores[index]), cluster_now(&cluster, index).steady).held;
}

static void an_outdated_node_owns_partitions_only_while_it_is_needed(void **state)
{
    (void)state;
    for (uint32_t failed = 0; failed < 2; failed++) {
        open_region(3);
        set_file(0, 2);
        set_file(1, 2);
        cluster_crash(&cluster, 2);
        boot(2, 1);
        cluster_run(&cluster, 2 * HR_FILE_CHECK_GRACE_NS);
        assert_int_equal(held_by(0) + held_by(1), HR_PARTITIONS);

        cluster_crash(&cluster, failed);
        cluster_run(&cluster, 4 * HR_FILE_CHECK_GRACE_NS);
        assert_int_equal(hr_core_wait_reason(cluster.cores[2]), HR_WAIT_NONE);
        assert_int_equal(held_by(1 - failed) + held_by(2), HR_PARTITIONS);

        boot(failed, 2);
        cluster_run(&cluster, 2 * HR_FILE_CHECK_GRACE_NS);
        assert_int_equal(hr_core_wait_reason(cluster.cores[2]), HR_WAIT_LIMITS);
        assert_int_equal(held_by(0) + held_by(1), HR_PARTITIONS);
        cluster_deinit(&cluster);
    }
}

static void outdated_nodes_do_not_confirm_each_other(void **state)
{
    (void)state;
    open_region(5);
    for (uint32_t i = 0; i < 3; i++) {
        set_file(i, 2);
    }
    for (uint32_t i = 3; i < 5; i++) {
        cluster_crash(&cluster, i);
        boot(i, 1);
    }
    cluster_run(&cluster, 2 * HR_FILE_CHECK_GRACE_NS);
    cluster_crash(&cluster, 2);
    cluster_run(&cluster, 4 * HR_FILE_CHECK_GRACE_NS);
    assert_true(held_by(3) > 0 && held_by(4) > 0);

    boot(2, 2);
    cluster_run(&cluster, 2 * HR_FILE_CHECK_GRACE_NS);
    assert_int_equal(held_by(0) + held_by(1) + held_by(2), HR_PARTITIONS);
    cluster_deinit(&cluster);
}

/* With three files, the node with the oldest must not count on the one that has withdrawn. */
static void a_withdrawn_node_is_no_part_of_a_majority(void **state)
{
    (void)state;
    run((struct scenario){"rbb", "321", "ssw"});
}

static void a_rollout_that_is_half_done_goes_on(void **state)
{
    (void)state;
    run((struct scenario){"brr", "211", "sss"});
    run((struct scenario){"rrrrb", "22211", "sssss"});
    run((struct scenario){"rbb", "211", "sss"});
    run((struct scenario){"rbd", "211", "ss-"});
}

static void a_cold_start_does_not_stall(void **state)
{
    (void)state;
    run((struct scenario){"bbb", "211", "sss"});
    run((struct scenario){"bbd", "212", "ss-"});
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_minority_with_an_older_file_waits),
        cmocka_unit_test(an_outdated_node_owns_partitions_only_while_it_is_needed),
        cmocka_unit_test(outdated_nodes_do_not_confirm_each_other),
        cmocka_unit_test(a_withdrawn_node_is_no_part_of_a_majority),
        cmocka_unit_test(a_rollout_that_is_half_done_goes_on),
        cmocka_unit_test(a_cold_start_does_not_stall),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
