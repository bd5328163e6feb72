/* The comparison of files among five nodes, over a network that loses every third message. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/hash.h"
#include "base/rng.h"
#include "gossip/message/protocol_level.h"
#include "node/admin/drift/drift.h"

enum { NODES = 5, US = NODES - 1 };

static struct hr_member all[NODES];
static struct hr_members members[NODES];
static struct hr_drift nodes[NODES];
static struct hr_rng rng;
static uint64_t sent;
static hr_ns now;

static void deliver(void *user, uint64_t to, struct hr_span message)
{
    const struct hr_members *sender = user;
    char *copy = malloc(message.bytes); /* the answer may overwrite the sender's buffer */
    assert_non_null(copy);
    memcpy(copy, message.at, message.bytes);
    sent++;
    if (hr_rng_below(&rng, 3) != 0) {
        hr_drift_receive(&nodes[to - 1], all[sender->self].id, (struct hr_span){copy, message.bytes}, now);
    }
    free(copy);
}

static void run(int seconds)
{
    for (int second = 0; second < seconds; second++) {
        now += HR_DRIFT_TICK_NS;
        for (uint32_t i = 0; i < NODES; i++) {
            hr_drift_tick(&nodes[i], now);
        }
    }
}

static int set_up(void **state)
{
    (void)state;
    rng = (struct hr_rng){1};
    memset(nodes, 0, sizeof(nodes));
    for (uint32_t i = 0; i < NODES; i++) {
        all[i] = (struct hr_member){
            .id = i + 1, .incarnation = hr_first_incarnation(1, HR_PROTOCOL_LEVEL), .level = HR_PROTOCOL_LEVEL};
        memcpy(all[i].region, i == US ? "us" : "eu", sizeof("eu"));
        members[i] = (struct hr_members){.all = all, .count = NODES, .self = i};
        nodes[i].config = (struct hr_drift_config){&members[i], deliver, &members[i]};
        hr_drift_set_digest(&nodes[i], HR_DRIFT_LISTS, 1);
    }
    run(20);
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    for (uint32_t i = 0; i < NODES; i++) {
        hr_drift_deinit(&nodes[i]);
    }
    return 0;
}

/* A bit for each node that this one names. */
static unsigned named_by(uint32_t node)
{
    struct hr_drift_outliers outliers;
    unsigned named = 0;
    hr_drift_find_outliers(&nodes[node], HR_DRIFT_LISTS, &outliers);
    for (uint32_t i = 0; i < outliers.count; i++) {
        named |= 1U << outliers.members[i];
    }
    return named;
}

static void assert_all_name(unsigned named)
{
    for (uint32_t i = 0; i < NODES; i++) {
        assert_int_equal(named_by(i), named);
    }
}

static void two_nodes_that_miss_every_update_are_named_by_all(void **state)
{
    (void)state;
    for (uint64_t version = 2; version < 6; version++) {
        assert_all_name(0);
        for (uint32_t i = 2; i < NODES; i++) {
            hr_drift_set_digest(&nodes[i], HR_DRIFT_LISTS, version);
        }
        run(35);
    }
    assert_all_name(3);
    hr_drift_set_digest(&nodes[0], HR_DRIFT_LISTS, 5);
    run(10);
    assert_int_equal(named_by(US), 2);
    assert_int_equal(named_by(0), 0); /* it has only just begun to differ from node 1 */
    run(120);
    assert_all_name(2);
}

static void a_restarted_node_is_not_judged_by_its_last_run(void **state)
{
    (void)state;
    hr_drift_set_digest(&nodes[1], HR_DRIFT_LISTS, 2);
    run(140);
    assert_int_equal(named_by(0), 2);
    all[1].incarnation = hr_first_incarnation(2, HR_PROTOCOL_LEVEL);
    all[1].level = HR_PROTOCOL_LEVEL;
    assert_int_equal(named_by(0), 0);
}

static void nodes_that_agree_send_little(void **state)
{
    (void)state;
    sent = 0;
    run(100);
    assert_in_range(sent, NODES * 10, NODES * 20);
}

/* The limits have the longest names, which end in their numbers. The one at `changed` has another digest. */
static void give_limits(uint32_t node, uint32_t first, uint32_t end, uint32_t changed)
{
    struct hr_drift_limit *limits = calloc(end - first + 1, sizeof(*limits));
    assert_non_null(limits);
    for (uint32_t i = first; i < end; i++) {
        struct hr_drift_limit *limit = &limits[i - first];
        (void)snprintf(limit->name, sizeof(limit->name), "%0*u", HR_LIMIT_NAME_BYTES_MAX, i);
        limit->id = hr_plain_hash(limit->name, HR_LIMIT_NAME_BYTES_MAX, 0);
        limit->digest = hr_plain_hash(limit->name, HR_LIMIT_NAME_BYTES_MAX, i == changed ? 2 : 1);
    }
    hr_drift_set_limits(&nodes[node], limits, end - first);
}

static void one_limit_of_the_largest_set_is_found(void **state)
{
    (void)state;
    give_limits(0, 0, HR_LIMITS_MAX, UINT32_MAX);
    give_limits(US, 0, HR_LIMITS_MAX, 4711);
    run(20);
    const struct hr_drift_names *names = hr_drift_differing_limits(&nodes[0], US);
    assert_non_null(names);
    assert_int_equal(names->count, 1);
    assert_int_equal(strtoul(names->at[0], NULL, 10), 4711);
    assert_false(names->has_more);

    give_limits(0, 0, 0, UINT32_MAX);
    run(20);
    assert_int_equal(names->count, HR_DRIFT_NAMES_MAX);
    assert_true(names->has_more);
}

static void a_limit_that_either_side_lacks_is_named(void **state)
{
    (void)state;
    give_limits(0, 1, 100, UINT32_MAX);
    give_limits(1, 2, 100, UINT32_MAX);
    give_limits(US, 2, 101, UINT32_MAX);
    run(20);
    const struct hr_drift_names *names = hr_drift_differing_limits(&nodes[0], US);
    assert_non_null(names);
    assert_int_equal(names->count, 2);
    assert_int_equal(strtoul(names->at[0], NULL, 10) * strtoul(names->at[1], NULL, 10), 1 * 100);
    assert_null(hr_drift_differing_limits(&nodes[0], 1));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(two_nodes_that_miss_every_update_are_named_by_all, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_restarted_node_is_not_judged_by_its_last_run, set_up, tear_down),
        cmocka_unit_test_setup_teardown(nodes_that_agree_send_little, set_up, tear_down),
        cmocka_unit_test_setup_teardown(one_limit_of_the_largest_set_is_found, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_limit_that_either_side_lacks_is_named, set_up, tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
