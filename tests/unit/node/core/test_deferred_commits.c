/* A commit far from any limit waits for another message to its participant, and no request waits for that. Messages
 * arrive in no time here, so an answer that is missing before the clock moves has waited for a timer. */
#include "gossip/swim/swim_state.h"
#include "node/core/core_state.h"
#include "region/commit/deferred.h"
#include "tests/lib/chosen_defect.h"
#include "tests/unit/node/core/route_cluster.h"

#define AMOUNT 1000U
#define DEFER_US ((uint64_t)(HR_COMMIT_DEFER_NS / HR_NS_PER_US))

static const char limits_text[] = "limits:\n- {name: a, key: [a], quota: 1000/month}\n"
                                  "- {name: b, key: [b], quota: 1000/month}\n";

static struct cluster cluster;

/* For each node, a value of `a` and one of `b` whose counters it owns. */
static char owned[CORES_MAX][2][8];

static struct hr_params params_of(const char *a, const char *b, uint64_t cost)
{
    struct hr_params params = {.present = BIT(ATTRIBUTES) | BIT(COST) | BIT(DETAIL), .cost = cost, .detail = true};
    if (a != NULL) {
        params.attributes[params.attribute_count++] = (struct hr_attribute){HR_SPAN("a"), hr_span_of(a)};
    }
    if (b != NULL) {
        params.attributes[params.attribute_count++] = (struct hr_attribute){HR_SPAN("b"), hr_span_of(b)};
    }
    return params;
}

static struct hr_id128 counter_of(const char *a, const char *b)
{
    static struct hr_touches touches;
    const struct hr_params params = params_of(a, b, 1);
    const struct hr_request request = hr_params_request(&params, 0);
    assert_int_equal(hr_limiter_touches(cluster.cores[0]->limiter, &request, &touches), HR_OK);
    return touches.at[0].counter;
}

static int set_up(void **state)
{
    (void)state;
    open_cluster(&cluster, NODES, limits_text, 1);
    for (uint32_t i = 0; i < 2 * CORES_MAX; i++) {
        char *value = owned[i / 2][i % 2];
        uint32_t number = 0;
        do {
            (void)snprintf(value, sizeof(owned[0][0]), "%u", number++ % 1000);
        } while (!hr_core_is_own(cluster.cores[i / 2], i % 2 == 0 ? counter_of(value, NULL) : counter_of(NULL, value),
                                 cluster.now));
    }
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    close_cluster(&cluster);
    return 0;
}

/* Asks a node about its own counter of `a`, and node 1's of `b`. Node 1 is asked only about the latter. */
static const struct hr_response_decision *check(uint32_t node, uint64_t cost)
{
    const struct hr_params params = params_of(node == 1 ? NULL : owned[node][0], owned[1][1], cost);
    send_call(&cluster, node, HR_METHOD_CHECK, &params);
    assert_int_not_equal(cluster.answer.wanted, 0);
    assert_false(last_decision(&cluster)->degraded);
    return last_decision(&cluster);
}

static uint32_t open_holds(void)
{
    return hr_holds_open_count(cluster.cores[1]->holds);
}

static void a_commit_leaves_with_the_next_message_or_after_a_moment(void **state)
{
    (void)state;
    for (uint32_t i = 0; i < 3; i++) {
        assert_true(check(0, 1)->allowed);
        assert_int_equal(open_holds(), 1);
    }
    assert_in_range(hr_holds_deadline(cluster.cores[0]->holds), 0, cluster.now.steady + HR_COMMIT_DEFER_NS);
    cluster.now.steady += HR_COMMIT_DEFER_NS;
    hr_holds_tick(cluster.cores[0]->holds, cluster.now);
    (void)cluster_drain(&cluster, 0);
    assert_int_equal(open_holds(), 0);
    assert_int_equal(check(1, 0)->rows[0].remaining, AMOUNT - 3);
}

static void a_commit_near_the_limit_leaves_at_once(void **state)
{
    (void)state;
    assert_true(check(1, AMOUNT - 20)->allowed);
    assert_true(check(0, 1)->allowed);
    assert_int_equal(open_holds(), 0);
}

/* The whole amount would fit if the hold were aborted, so the denial has to know the outcome. */
static void a_denial_at_another_coordinator_asks_for_the_commit(void **state)
{
    (void)state;
    assert_true(check(0, 1)->allowed);
    assert_int_equal(open_holds(), 1);
    assert_false(check(2, AMOUNT)->allowed);
    assert_int_equal(open_holds(), 0);
}

/* The router retries such a request after half a millisecond, as it does for any open hold. */
static void a_denial_at_the_owner_asks_for_the_commit(void **state)
{
    (void)state;
    const struct hr_params params = params_of(NULL, owned[1][1], AMOUNT);
    assert_true(check(0, 1)->allowed);
    send_call(&cluster, 1, HR_METHOD_CHECK, &params);
    assert_int_equal(open_holds(), 0);
    advance(&cluster, DEFER_US / 10);
    assert_false(last_decision(&cluster)->allowed || last_decision(&cluster)->degraded);
}

static void a_hand_over_asks_for_the_commit(void **state)
{
    (void)state;
    uint32_t partition = hr_place_partition(counter_of(NULL, owned[1][1]));
    assert_true(check(0, 1)->allowed);
    assert_true(hr_holds_delay_handover(cluster.cores[1]->holds, partition));
    run_until_quiet(&cluster);
    assert_false(hr_holds_delay_handover(cluster.cores[1]->holds, partition));
}

static void no_commit_is_deferred_beside_an_older_node(void **state)
{
    (void)state;
    struct hr_members *members = &hr_core_swim(cluster.cores[0])->members;
    members->all[(members->self + 1) % CORES_MAX].incarnation = hr_first_incarnation(1, 2);
    members->view++;
    assert_true(check(0, 1)->allowed);
    assert_int_equal(open_holds(), 0);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_commit_leaves_with_the_next_message_or_after_a_moment),
        TEST(a_commit_near_the_limit_leaves_at_once),
        TEST(a_denial_at_another_coordinator_asks_for_the_commit),
        TEST(a_denial_at_the_owner_asks_for_the_commit),
        TEST(a_hand_over_asks_for_the_commit),
        TEST(no_commit_is_deferred_beside_an_older_node),
    };
    choose_defect();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
