/* Where the id of a check is remembered, if its first limit has no key: between workers, and when that changes. */
#include "node/core/core_state.h"
#include "region/fallback/journal.h"
#include "region/routing/router_state.h"
#include "region/transfer/recovery.h"
#include "tests/lib/chosen_defect.h"
#include "tests/unit/node/core/route_cluster.h"

#define QUOTA 1000000U
#define ALL "limits:\n- {name: all, quota: 1M/month}\n"
#define PER_KEY "- {name: key, key: [key], quota: 1M/month}\n"
#define IDS 30U

static struct cluster cluster;

/* Sends a check with the id and the key `number` through a core. No time may pass until its answer.
 * Returns what `all` has left by that. */
static uint64_t check(uint32_t index, uint32_t number, uint64_t cost)
{
    char text[16];
    const struct hr_span name = {text, (size_t)snprintf(text, sizeof(text), "%u", number)};
    const struct hr_params params = {.present = BIT(ATTRIBUTES) | BIT(COST) | (cost > 0 ? BIT(ID) : 0),
                                     .attribute_count = 1,
                                     .attributes = {{HR_SPAN("key"), name}},
                                     .cost = cost,
                                     .id = name};
    send_call(&cluster, index, HR_METHOD_CHECK, &params);
    assert_true(cluster.answer.wanted > 0);
    assert_true(last_decision(&cluster)->allowed && !last_decision(&cluster)->degraded);
    return last_decision(&cluster)->rows[0].remaining;
}

/* Sends IDS checks, numbered from `first`, through every core. Each must get the answer of a first and only charge. */
static void check_everywhere(uint32_t first)
{
    for (uint32_t number = first; number < first + IDS; number++) {
        for (uint32_t i = 0; i < CORES_MAX; i++) {
            assert_int_equal(check((number + i) % CORES_MAX, number, 1), QUOTA - 1 - number);
        }
    }
}

static void pass_seconds(uint32_t seconds)
{
    for (uint32_t i = 0; i < 100 * seconds; i++) {
        advance(&cluster, 10000);
    }
}

static uint64_t count_calls(void)
{
    uint64_t count = 0;
    for (uint32_t i = 0; i < CORES_MAX; i++) {
        count += hr_router_counts(hr_core_router(cluster.cores[i])).sent +
                 hr_holds_counts(hr_core_holds(cluster.cores[i])).coordinated;
    }
    return count;
}

static int close_all(void **state)
{
    (void)state;
    close_cluster(&cluster);
    return 0;
}

static void new_ids_cross_between_workers_without_a_call(void **state)
{
    (void)state;
    open_cluster(&cluster, WORKERS, ALL PER_KEY, 1);
    check_everywhere(0);
    pass_seconds(66); /* until then a worker looks for ids of an older release */
    uint64_t calls = count_calls();
    for (uint32_t number = IDS; number < 2 * IDS; number++) {
        assert_int_equal(check(number % CORES_MAX, number, 1), QUOTA - 1 - number);
    }
    assert_int_equal(count_calls(), calls);
    check_everywhere(IDS);
}

/* Leaves the first ids with the first counter, as release 0.1.0 stored them, and has the routers start. */
static void start_with_first_anchors(enum route route)
{
    static struct hr_limit_set only_all;
    static uint64_t memory[4096];
    open_cluster(&cluster, route, ALL PER_KEY, 1);
    pass_seconds(66);
    assert_int_equal(hr_limit_set_build(&only_all, cluster.limits, 1, memory, sizeof(memory)), HR_OK);
    for (uint32_t i = 0; i < CORES_MAX; i++) {
        assert_int_equal(hr_core_load(cluster.cores[i], &only_all, cluster.now), HR_OK);
    }
    check_everywhere(0);
    for (uint32_t i = 0; i < CORES_MAX; i++) {
        assert_int_equal(hr_core_load(cluster.cores[i], &cluster.set, cluster.now), HR_OK);
        cluster.cores[i]->router->reordered_until = 0;
        hr_router_note_start(cluster.cores[i]->router, true, cluster.now.steady);
    }
}

static void retries_are_found_where_an_older_release_stored_them(void **state)
{
    (void)state;
    for (enum route route = WORKERS; route <= NODES; route++) {
        start_with_first_anchors(route);
        pass_seconds(59);
        check_everywhere(0);
        check_everywhere(IDS);
        assert_int_equal(check(0, 0, 0), QUOTA - 2 * IDS);
        close_cluster(&cluster);
    }
}

static struct hr_place is_moving(const void *context, uint32_t partition, hr_ns now)
{
    (void)context, (void)partition, (void)now;
    return (struct hr_place){.kind = HR_PLACE_MOVING};
}

/* A start also makes partitions move. */
static void the_earlier_anchor_answers_while_it_is_handed_over(void **state)
{
    (void)state;
    start_with_first_anchors(NODES);
    pass_seconds(1);
    for (uint32_t i = 0; i < CORES_MAX; i++) {
        if (cluster.cores[i]->parts.replies->known_count == IDS) {
            cluster.cores[i]->router->config.places.of = is_moving;
            check_everywhere(0);
            return;
        }
    }
    fail_msg("no node has all answers");
}

static void retries_are_found_after_a_limit_with_a_key_was_appended(void **state)
{
    (void)state;
    static struct hr_limit_set only_all;
    static uint64_t memory[4096];
    open_cluster(&cluster, NODES, ALL PER_KEY, 1);
    assert_int_equal(hr_limit_set_build(&only_all, cluster.limits, 1, memory, sizeof(memory)), HR_OK);
    for (uint32_t i = 0; i < CORES_MAX; i++) {
        assert_int_equal(hr_core_load(cluster.cores[i], &only_all, cluster.now), HR_OK);
    }
    check_everywhere(0);
    pass_seconds(66);
    check_everywhere(IDS);
    for (uint32_t i = 0; i < CORES_MAX; i++) {
        assert_int_equal(hr_core_load(cluster.cores[i], &cluster.set, cluster.now), HR_OK);
    }
    check_everywhere(IDS);
    check_everywhere(2 * IDS);
}

static void merge_last_node(void)
{
    cluster.is_mute[2] = cluster.is_deaf[2] = false;
    const struct hr_recovery *recovery = hr_ownership_recovery(cluster.cores[2]->ownership);
    for (uint32_t ms = 0, has_begun = 0; !has_begun || hr_recovery_unmerged_count(recovery) > 0; ms++) {
        assert_true(ms < 5000);
        has_begun |= hr_recovery_unmerged_count(recovery) > 0;
        advance(&cluster, 1000);
    }
}

/* These nodes have no store, so no standby gets a copy of an answer. */
static void a_replaced_owner_returns_its_answers(void **state)
{
    (void)state;
    open_cluster(&cluster, NODES, ALL PER_KEY, 1);
    check_everywhere(0);
    cluster.is_mute[2] = cluster.is_deaf[2] = true;
    pass_seconds(10);
    const struct hr_replies *first = cluster.cores[0]->parts.replies, *second = cluster.cores[1]->parts.replies;
    const uint32_t kept = first->known_count + second->known_count, lost = cluster.cores[2]->parts.replies->known_count;
    assert_true(lost > 0);
    merge_last_node();
    assert_int_equal(first->known_count + second->known_count, kept + lost);
}

/* The answer to a charge is empty. Its retry is being decided during the merge, and then ends without a change. */
static void a_returned_charge_is_kept_while_its_id_is_pending(void **state)
{
    (void)state;
    const struct hr_params params = {.present = BIT(ATTRIBUTES) | BIT(COST) | BIT(ID),
                                     .attribute_count = 1,
                                     .attributes = {{HR_SPAN("key"), HR_SPAN("a")}},
                                     .cost = 1,
                                     .id = HR_SPAN("x")};
    struct hr_span answer;
    open_cluster(&cluster, NODES, ALL, 1);
    send_call(&cluster, 0, HR_METHOD_CHARGE, &params);
    assert_true(last_flag(&cluster, HR_SPAN("charged")));
    assert_int_equal(cluster.cores[2]->parts.replies->known_count, 1);
    cluster.is_mute[2] = cluster.is_deaf[2] = true;
    pass_seconds(10);
    const struct hr_request_id id = {.key = hr_shard_reply_key(cluster.cores[0]->shard, HR_METHOD_CHARGE, params.id),
                                     .ttl_ms = HR_ID_TTL_MS_MAX};
    for (uint32_t i = 0; i < 2; i++) { /* one of these is the holder */
        assert_int_equal(hr_shard_claim(cluster.cores[i]->shard, id.key, cluster.now.steady, &answer), HR_ID_CLAIMED);
    }
    merge_last_node();
    uint32_t known = 0;
    for (uint32_t i = 0; i < 2; i++) {
        struct hr_core *core = cluster.cores[i];
        hr_shard_finish(core->shard, &id, NULL, cluster.now.steady);
        hr_journal_note_undecided(hr_holds_journal(core->holds), &id, cluster.now.steady);
        known += hr_shard_claim(core->shard, id.key, cluster.now.steady, &answer) == HR_ID_KNOWN;
    }
    assert_int_equal(known, 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(new_ids_cross_between_workers_without_a_call, close_all),
        cmocka_unit_test_teardown(a_replaced_owner_returns_its_answers, close_all),
        cmocka_unit_test_teardown(a_returned_charge_is_kept_while_its_id_is_pending, close_all),
        cmocka_unit_test(retries_are_found_where_an_older_release_stored_them),
        cmocka_unit_test_teardown(the_earlier_anchor_answers_while_it_is_handed_over, close_all),
        cmocka_unit_test_teardown(retries_are_found_after_a_limit_with_a_key_was_appended, close_all),
    };
    choose_defect();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
