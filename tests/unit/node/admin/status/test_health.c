/* The problems that `status` names for a journal, a merge or a store. */
#include "gossip/swim/swim_wire.h"
#include "node/admin/status/status.h"
#include "node/core/core_state.h"
#include "tests/unit/node/core/route_cluster.h"

#define SECONDS(n) ((n) * HR_NS_PER_S)

static struct cluster cluster;

/* The age of node 0's write in flight. */
static uint64_t busy_ns(const struct hr_store *store)
{
    (void)store;
    const struct node *node = &cluster.nodes[0];
    return node->ticket == 0 ? 0 : (uint64_t)(cluster.now.steady - (node->stored_at - cluster.store_ns));
}

static struct hr_store first_store = {&(const struct hr_store_ops){.busy_ns = busy_ns}};
static struct hr_store_watch watch;

static int set_up(void **state)
{
    (void)state;
    open_cluster(&cluster, NODES, "limits: [{name: units, key: [user], quota: 1000/year}]", 1);
    return uv_mutex_init(&watch.mutex);
}

/* The nodes have a strict cap, and start again with a second region in their files. */
static int set_up_strict(void **state)
{
    (void)state;
    open_cluster(&cluster, NODES, "limits: [{name: a, key: [user], quota: 1000/year, scope: global, cap: strict}]", 1);
    for (uint32_t i = 0; i < cluster.count; i++) {
        cluster_crash(&cluster, i);
    }
    cluster.config.regions[0].name = hr_span_of("eu");
    cluster.config.regions[1].name = hr_span_of("us");
    cluster.config.regions[0].weight = cluster.config.regions[1].weight = 1;
    cluster.config.region_count = 2;
    cluster.config.shard.sizes.shares_max = 64;
    cluster.config.self.incarnation = hr_first_incarnation(2, HR_PROTOCOL_LEVEL);
    for (uint32_t i = 0; i < cluster.count; i++) {
        cluster_boot(&cluster, i);
    }
    cluster_run(&cluster, SECONDS(15));
    return uv_mutex_init(&watch.mutex);
}

static int tear_down(void **state)
{
    (void)state;
    close_cluster(&cluster);
    uv_mutex_destroy(&watch.mutex);
    return 0;
}

/* The text of the node's problem of this kind, or "". It is valid until the next call. */
static const char *problem(uint32_t index, const char *kind)
{
    static const struct hr_node_config config;
    static char packed[4096], what[256];
    const struct hr_control control = {.config = &config,
                                       .worker_count = 1,
                                       .cores = {cluster.cores[index]},
                                       .store = index == 0 ? &first_store : NULL,
                                       .watch = &watch,
                                       .has_taken_part = true};
    struct hr_packer out = {.at = packed, .room = sizeof(packed)};
    hr_pack_problems(&control, cluster.now, &out);
    struct hr_unpacker in = {{packed, out.wanted}};
    uint32_t count, pairs;
    assert_int_equal(hr_unpack_array(&in, &count), HR_OK);
    while (count-- > 0) {
        struct hr_span texts[8]; /* the keys and values of kind, what, advice and runbook */
        assert_int_equal(hr_unpack_map(&in, &pairs), HR_OK);
        for (size_t i = 0; i < COUNT(texts); i++) {
            assert_int_equal(hr_unpack_text(&in, &texts[i]), HR_OK);
        }
        if (hr_span_equal(texts[1], hr_span_of(kind))) {
            (void)snprintf(what, sizeof(what), "%.*s", (int)texts[3].bytes, texts[3].at);
            return what;
        }
    }
    return "";
}

/* Node 2 admits requests until it has decided one without its owner. */
static void fill_journal(void)
{
    static struct hr_params params = {.present = BIT(ATTRIBUTES), .cost = 1, .attribute_count = 1};
    for (char user = 'a'; hr_core_journals(cluster.cores[2], 0).entries == 0; user++) {
        assert_true(user <= 'z');
        params.attributes[0] = (struct hr_attribute){HR_SPAN("user"), {&user, 1}};
        send_call(&cluster, 2, HR_METHOD_CHECK, &params);
        while (cluster.answer.wanted == 0) {
            cluster_step(&cluster);
        }
    }
}

static void a_journal_is_stuck_after_30_s_until_the_owner_has_taken_it(void **state)
{
    (void)state;
    cluster.is_link_cut[2][1] = true;
    fill_journal();
    cluster_run(&cluster, SECONDS(29));
    assert_string_equal(problem(2, "journal_stuck"), "");
    cluster_run(&cluster, SECONDS(2));
    assert_string_equal(problem(2, "journal_stuck"), "Its journal has an entry that no owner has taken for 31 s.");
    assert_string_equal(problem(0, "journal_stuck"), "");
    cluster.is_link_cut[2][1] = false;
    cluster_run(&cluster, SECONDS(3));
    assert_string_equal(problem(2, "journal_stuck"), "");
}

/* A large journal takes seconds to deliver what has waited for that node. */
static void a_journal_is_not_stuck_just_after_a_node_has_returned(void **state)
{
    (void)state;
    cluster.is_link_cut[2][1] = true;
    fill_journal();
    cluster_run(&cluster, SECONDS(31));
    hr_estimates_open_absence(cluster.cores[2]->estimates, cluster.cores[0]->node, 1);
    cluster_run(&cluster, SECONDS(10));
    assert_int_equal(hr_core_journals(cluster.cores[2], 0).away, 0);
    assert_string_equal(problem(2, "journal_stuck"), "");
    cluster_run(&cluster, SECONDS(30));
    assert_string_not_equal(problem(2, "journal_stuck"), "");
}

static void usage_is_incomplete_until_a_node_that_left_with_entries_returns(void **state)
{
    (void)state;
    cluster_boot(&cluster, cluster.count++); /* a node leaves only in contact with a majority of the others */
    cluster_run(&cluster, SECONDS(10));
    (void)hr_ownership_leave(cluster.cores[2]->ownership, cluster.now.steady); /* the cut would stop the hand-over */
    cluster_run(&cluster, SECONDS(3));
    cluster.is_link_cut[2][1] = true;
    fill_journal();
    assert_string_equal(problem(0, "usage_incomplete"), "");
    for (int ms = 0; !hr_core_leave(cluster.cores[2], cluster.now); ms++) {
        assert_true(ms < 20000);
        cluster_step(&cluster);
    }
    cluster_step(&cluster);
    cluster_crash(&cluster, 2);
    cluster_run(&cluster, SECONDS(1));
    assert_string_equal(problem(0, "usage_incomplete"),
                        "1 node has left with undelivered usage, so all usage is pending.");
    cluster.is_link_cut[2][1] = false;
    cluster.config.self.incarnation = hr_first_incarnation(2, HR_PROTOCOL_LEVEL);
    cluster_boot(&cluster, 2);
    cluster_run(&cluster, SECONDS(5));
    assert_string_equal(problem(0, "usage_incomplete"), "");
}

static void isolate(uint32_t node)
{
    for (uint32_t i = 0; i < 9; i++) {
        cluster.is_link_cut[i / 3][i % 3] = (i / 3 == node) != (i % 3 == node);
    }
}

static void an_owner_does_not_wait_for_a_later_one(void **state)
{
    (void)state;
    cluster_run(&cluster, SECONDS(5));
    isolate(0);
    cluster_run(&cluster, SECONDS(5));
    isolate(1);
    cluster_run(&cluster, SECONDS(20));
    assert_true(hr_ownership_counts(cluster.cores[0]->ownership, cluster.now.steady).held > 0);
    assert_string_equal(problem(0, "merge_waiting"), "");
    assert_string_equal(problem(0, "not_ready"), "");
    isolate(3);
    cluster_run(&cluster, SECONDS(20));
    for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
        const uint8_t standby = hr_ownership_map(cluster.cores[0]->ownership)->assignments[p].standby;
        const uint64_t id = hr_ownership_map(cluster.cores[0]->ownership)->members[standby];
        for (uint32_t i = 0; i < 3; i++) {
            assert_true(cluster.cores[i]->node != id || hr_ownership_has_copy(cluster.cores[i]->ownership, p));
        }
    }
}

static uint32_t copies_at(uint32_t node)
{
    uint32_t count = 0;
    for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
        count += hr_ownership_has_copy(cluster.cores[node]->ownership, p);
    }
    return count;
}

static void an_owner_of_strict_shares_waits_and_takes_the_other_copies(void **state)
{
    (void)state;
    cluster_run(&cluster, SECONDS(5));
    isolate(0);
    cluster_run(&cluster, SECONDS(5));
    isolate(1);
    cluster_run(&cluster, SECONDS(20));
    const uint32_t unmerged = hr_ownership_counts(cluster.cores[0]->ownership, cluster.now.steady).unmerged;
    assert_in_range(unmerged, 1, HR_PARTITIONS / 3);
    assert_int_equal(copies_at(0), HR_PARTITIONS - unmerged);
    assert_string_not_equal(problem(0, "merge_waiting"), "");
    assert_string_equal(problem(0, "not_ready"), "");
    isolate(3);
    cluster_run(&cluster, SECONDS(20));
    assert_string_equal(problem(0, "merge_waiting"), "");
}

static void a_write_that_hangs_for_40_s_shows_from_5_s_until_it_ends(void **state)
{
    (void)state;
    struct node *node = &cluster.nodes[0];
    cluster_crash(&cluster, 0); /* it returns as a node that saves its counters */
    cluster.config.shard.sizes.saves = true;
    cluster.config.self.incarnation = hr_first_incarnation(2, HR_PROTOCOL_LEVEL);
    cluster_boot(&cluster, 0);
    cluster_run(&cluster, SECONDS(10));
    cluster.store_ns = SECONDS(40);
    static struct hr_params params = {.present = BIT(ATTRIBUTES), .cost = 1, .attribute_count = 1};
    for (char user = 'a'; node->ticket == 0; user++) {
        assert_true(user <= 'z');
        params.attributes[0] = (struct hr_attribute){HR_SPAN("user"), {&user, 1}};
        send_call(&cluster, 0, HR_METHOD_CHECK, &params);
        cluster_run(&cluster, SECONDS(1) / 10);
    }
    cluster_run(&cluster, SECONDS(4));
    assert_string_equal(problem(0, "store_failing"), "");
    for (int second = 5; second < 40; second++) {
        cluster_run(&cluster, SECONDS(1));
        assert_string_equal(problem(0, "store_failing"), "It cannot write to its store, and serves from memory: "
                                                         "a write to the disk has not finished for over 5 s.");
    }
    cluster.store_ns = 0; /* for later writes */
    cluster_run(&cluster, SECONDS(1));
    assert_string_equal(problem(0, "store_failing"), "");
}

static void suspect_first_node(void)
{
    const struct hr_members *members = hr_core_members(cluster.cores[0]);
    const struct hr_member *self = &members->all[members->self];
    const struct hr_rumor rumor = {.id = self->id, .incarnation = self->incarnation, .state = HR_MEMBER_SUSPECT};
    uint8_t body[64];
    struct hr_le_writer writer = hr_le_writer_of(body, sizeof(body));
    hr_swim_write_head(&writer, &(struct hr_swim_head){.type = HR_SWIM_NEWS});
    hr_le_write_u16(&writer, 1);
    hr_rumor_write(&writer, &rumor);
    hr_swim_receive(hr_core_swim(cluster.cores[0]), members->all[1].id,
                    (struct hr_span){(const char *)body, writer.used}, cluster.now.steady);
}

static void a_node_says_when_its_refutations_are_used_up(void **state)
{
    (void)state;
    for (uint32_t i = 1; i < 16383; i++) {
        suspect_first_node();
    }
    assert_string_equal(problem(0, "cannot_refute"), "");
    for (uint32_t i = 0; i < 2; i++) {
        suspect_first_node();
        assert_string_not_equal(problem(0, "cannot_refute"), "");
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_journal_is_stuck_after_30_s_until_the_owner_has_taken_it, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_journal_is_not_stuck_just_after_a_node_has_returned, set_up, tear_down),
        cmocka_unit_test_setup_teardown(usage_is_incomplete_until_a_node_that_left_with_entries_returns, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(an_owner_does_not_wait_for_a_later_one, set_up, tear_down),
        cmocka_unit_test_setup_teardown(an_owner_of_strict_shares_waits_and_takes_the_other_copies, set_up_strict,
                                        tear_down),
        cmocka_unit_test_setup_teardown(a_write_that_hangs_for_40_s_shows_from_5_s_until_it_ends, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_node_says_when_its_refutations_are_used_up, set_up, tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
