/* A commit far from any limit waits for another message to its participant, and no request waits for that. Messages
 * arrive in no time here, so an answer that is missing before the clock moves has waited for a timer. */
#include "gossip/swim/swim_state.h"
#include "node/core/core_state.h"
#include "region/commit/deferred.h"
#include "region/commit/participant.h"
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

/* Node 0 begins to coordinate a request with an id, and sends nothing yet. Returns the partition of its anchor. */
static uint32_t begin_with_id(enum hr_method method)
{
    struct hr_params params = params_of(owned[0][0], owned[1][1], 1);
    params.present = BIT(ATTRIBUTES) | BIT(COST) | BIT(ID);
    params.id = HR_SPAN("once");
    const struct hr_call call = {.connection = 1, .method = method, .params = cluster_encode(&params)};
    cluster.answer.wanted = 0;
    cluster_serve(&cluster, 0, &call, keep_answer);
    cluster_take_answers(&cluster, 0, keep_answer);
    assert_int_equal(cluster.cores[0]->parts.replies->pending_count, 1);
    return hr_place_partition(counter_of(owned[0][0], NULL));
}

/* Passes node 1's HELD to node 0's coordinator. As after a HELD from another worker, the result is not collected yet.
 */
static void pass_held(void)
{
    struct hr_packet packet;
    struct hr_opened held;
    assert_true(hr_core_next_packet(cluster.cores[1], cluster.now, &packet));
    assert_int_equal(hr_envelope_open(&cluster.cores[0]->envelope, packet.bytes, &held), HR_REFUSED_NOT);
    assert_int_equal(held.kind, HR_PEER_MESSAGE_HELD);
    hr_holds_receive(cluster.cores[0]->holds, held.from, held.kind, held.body, cluster.now);
}

/* A check's hold ends before its answer is stored, and an adjustment has none. */
static void a_hand_over_waits_for_the_answer_to_an_id(void **state)
{
    (void)state;
    static const enum hr_method methods[] = {HR_METHOD_CHECK, HR_METHOD_CHARGE, HR_METHOD_REFUND};
    struct hr_holds *holds = cluster.cores[0]->holds;
    for (uint32_t i = 0; i < COUNT(methods); i++) {
        uint32_t partition = begin_with_id(methods[i]);
        assert_true(hr_holds_delay_handover(holds, partition));
        assert_false(hr_holds_delay_handover(holds, partition ^ 1));
        (void)cluster_send_packets(&cluster, 0);
        pass_held();
        assert_true(hr_holds_has_done(holds));
        assert_int_equal(hr_holds_open_count(holds), 0);
        assert_true(hr_holds_delay_handover(holds, partition));
        run_until_quiet(&cluster);
        assert_int_equal(cluster.cores[0]->parts.replies->known_count, i + 1);
        assert_false(hr_holds_delay_handover(holds, partition));
    }
}

static struct hr_place anchor_place;

static struct hr_place all_but_the_anchor_move(const void *context, uint32_t partition, hr_ns now)
{
    (void)context, (void)now;
    bool is_anchor = partition == hr_place_partition(counter_of(owned[0][0], NULL));
    return is_anchor ? anchor_place : (struct hr_place){.kind = HR_PLACE_MOVING};
}

static void a_charge_that_has_changed_nothing_follows_its_anchor(void **state)
{
    (void)state;
    struct hr_coordinator_done done;
    struct hr_holds *holds = cluster.cores[0]->holds;
    hr_holds_participant(holds)->context->config.places.of = all_but_the_anchor_move;
    anchor_place = (struct hr_place){.kind = HR_PLACE_HERE};
    assert_false(hr_holds_delay_handover(holds, begin_with_id(HR_METHOD_CHARGE)));
    anchor_place = (struct hr_place){.kind = HR_PLACE_AT, .member = cluster.cores[2]->self};
    cluster.now.steady += HR_NS_PER_MS;
    hr_holds_tick(holds, cluster.now);
    assert_true(hr_holds_next_done(holds, cluster.now, &done));
    assert_true(done.is_moving);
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
        TEST(a_hand_over_waits_for_the_answer_to_an_id),
        TEST(a_charge_that_has_changed_nothing_follows_its_anchor),
    };
    choose_defect();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
