/* What a core does in a flood, beside its router. One counter serves all requests. */
#include "node/core/core_state.h"
#include "tests/unit/node/core/route_cluster.h"

static struct cluster cluster;
static uint32_t owner, asked;
static const struct hr_params check = {
    .present = BIT(ATTRIBUTES), .attribute_count = 1, .attributes = {{{"key", 3}, {"a", 1}}}};

static struct hr_call prepared_check(uint32_t index)
{
    struct hr_call call = {.connection = 1, .method = HR_METHOD_CHECK, .params = cluster_encode(&check)};
    hr_core_prepare(cluster.cores[index], &call, 1);
    return call;
}

static void serve(const struct hr_call *call)
{
    cluster.answer.wanted = 0;
    cluster_serve(&cluster, asked, call, keep_answer);
}

static int open_region(void **state)
{
    (void)state;
    open_cluster(&cluster, NODES, "limits:\n  - {name: all, quota: 100/month}\n", 1);
    const struct hr_call call = prepared_check(0);
    const struct hr_prepared *counters = hr_shard_prepared(cluster.cores[0]->shard, &call);
    for (uint32_t i = 0; i < CORES_MAX; i++) {
        if (hr_core_are_own(cluster.cores[i], counters, cluster.now)) {
            owner = i;
        }
    }
    asked = (owner + 1) % CORES_MAX;
    return 0;
}

static int close_region(void **state)
{
    (void)state;
    close_cluster(&cluster);
    return 0;
}

static void a_repeat_of_a_shed_check_is_decoded_only_if_it_is_accepted(void **state)
{
    (void)state;
    hr_core_set_read_wait(cluster.cores[asked], 100 * HR_NS_PER_MS);
    for (uint32_t i = 0; i < 2; i++) {
        struct hr_fault fault;
        const struct hr_call call = prepared_check(asked);
        assert_int_equal(call.prepared == 0, i == 1);
        serve(&call);
        assert_true(hr_unpack_error(cluster_last_answer(&cluster).error, &fault) && hr_fault_is_overload(&fault));
    }

    const struct hr_call repeat = prepared_check(asked);
    hr_core_set_read_wait(cluster.cores[asked], 0);
    serve(&repeat);
    run_until_quiet(&cluster);
    assert_true(last_decision(&cluster)->allowed);
    hr_core_tick(cluster.cores[asked], cluster.now);
    assert_int_not_equal(prepared_check(asked).prepared, 0);
}

static bool is_decoded_when_shed(const char *key, const char *id)
{
    struct hr_params params = check;
    params.attributes[0].value = hr_span_of(key);
    params.id = hr_span_of(id);
    params.present |= BIT(ID);
    struct hr_call call = {.connection = 1, .method = HR_METHOD_CHECK, .params = cluster_encode(&params)};
    hr_core_prepare(cluster.cores[asked], &call, 1);
    serve(&call);

    struct hr_fault fault;
    assert_true(hr_unpack_error(cluster_last_answer(&cluster).error, &fault) && hr_fault_is_overload(&fault));
    return call.prepared != 0;
}

static void a_repeat_may_differ_in_its_id_and_in_nothing_else(void **state)
{
    (void)state;
    hr_core_set_read_wait(cluster.cores[asked], 100 * HR_NS_PER_MS);
    assert_true(is_decoded_when_shed("a", "one"));
    assert_false(is_decoded_when_shed("a", "two"));
    assert_true(is_decoded_when_shed("b", "two"));
    assert_true(is_decoded_when_shed("bb", "tw"));
}

/* The owner gets no tick, so it sends no heartbeat. */
static void an_owner_that_answers_is_alive_without_heartbeats(void **state)
{
    (void)state;
    const struct hr_places places = hr_core_places(cluster.cores[asked], false);
    const uint64_t member = cluster.cores[owner]->node;
    const hr_ns two_beats_ns = 200 * HR_NS_PER_MS;
    for (uint32_t ms = 0; ms < 300; ms++) {
        cluster_set_time(&cluster, cluster.now.steady + HR_NS_PER_MS);
        (void)cluster_tick(&cluster, asked);
    }
    const struct hr_call call = prepared_check(asked);
    serve(&call);
    (void)cluster_drain(&cluster, asked);
    assert_false(hr_places_had_contact(&places, member, two_beats_ns, cluster.now.steady));

    (void)cluster_drain(&cluster, owner);
    assert_true(hr_places_had_contact(&places, member, two_beats_ns, cluster.now.steady + two_beats_ns));
    assert_false(hr_places_had_contact(&places, member, two_beats_ns, cluster.now.steady + two_beats_ns + 1));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_repeat_of_a_shed_check_is_decoded_only_if_it_is_accepted, open_region,
                                        close_region),
        cmocka_unit_test_setup_teardown(a_repeat_may_differ_in_its_id_and_in_nothing_else, open_region, close_region),
        cmocka_unit_test_setup_teardown(an_owner_that_answers_is_alive_without_heartbeats, open_region, close_region),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
