/* When a gossip connection is replaced, in virtual time. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "gossip/transport/frame.h"
#include "gossip/transport/watchdog.h"

#define STEP_MS 100
#define KEPT 600000

/* What the peer does, in milliseconds since the connection opened. */
struct peer {
    uint64_t handshake_ms;
    uint64_t heard_until, heard_again_from;
    uint64_t silent_from, silent_until; /* it acknowledges nothing meanwhile */
    uint64_t lag_ms;                    /* added to the time between acknowledgements */
    bool is_old;                        /* it never does */
};

struct rig {
    struct hr_watchdog watchdog;
    uint64_t now;
};

/* Opens a connection, and puts a packet in each step. Returns its age at the last one that it took, or KEPT. */
static uint64_t lifetime(struct rig *rig, struct peer peer)
{
    hr_watchdog_opened(&rig->watchdog, ++rig->now);
    for (uint64_t age = 0; age < KEPT; age += STEP_MS, rig->now += STEP_MS) {
        if (!hr_watchdog_put(&rig->watchdog, rig->now)) {
            return age - STEP_MS;
        }
        bool is_silent = age < peer.handshake_ms || (age >= peer.silent_from && age < peer.silent_until);
        if (age == peer.handshake_ms) {
            hr_watchdog_received(&rig->watchdog, (size_t)(peer.is_old ? 1 : 2) * HR_FRAME_HEAD_BYTES, rig->now);
        } else if (!is_silent && !peer.is_old && age % (HR_FRAME_ACK_MS + peer.lag_ms) == 0) {
            hr_watchdog_received(&rig->watchdog, HR_FRAME_HEAD_BYTES, rig->now);
        }
        if (age < peer.heard_until || (peer.heard_again_from != 0 && age >= peer.heard_again_from)) {
            hr_watchdog_heard(&rig->watchdog, rig->now);
        }
    }
    return KEPT;
}

static void a_pause_or_a_suspicion_replaces_nothing(void **state)
{
    (void)state;
    struct rig rig = {0};
    const struct peer late = {
        .heard_until = 1000, .heard_again_from = 30000, .silent_from = 1000, .silent_until = 5500};
    assert_int_equal(lifetime(&rig, late), KEPT);
}

static void a_dead_flow_is_replaced_although_its_peer_is_heard(void **state)
{
    (void)state;
    struct rig rig = {0};
    const struct peer dead = {.heard_until = KEPT, .silent_from = 10000, .silent_until = KEPT};
    assert_in_range(lifetime(&rig, dead), 15000, 15500);
    assert_in_range(lifetime(&rig, dead), 15000, 15500);
}

static void a_slow_handshake_gets_more_time_until_one_succeeds(void **state)
{
    (void)state;
    struct rig rig = {0};
    const struct peer slow = {.handshake_ms = 15000, .heard_until = KEPT};
    assert_int_equal(lifetime(&rig, slow), 5000);
    assert_int_equal(lifetime(&rig, slow), 10000);
    assert_int_equal(lifetime(&rig, slow), KEPT);
    assert_int_equal(lifetime(&rig, slow), 5000);
}

static void a_peer_that_stays_slow_costs_one_replacement(void **state)
{
    (void)state;
    struct rig rig = {0};
    const struct peer slow = {.heard_until = KEPT, .lag_ms = 8000};
    assert_in_range(lifetime(&rig, slow), 5000, 6000);
    assert_int_equal(lifetime(&rig, slow), KEPT);
}

static void a_connection_to_a_wrong_node_is_replaced_less_and_less_often(void **state)
{
    (void)state;
    static const uint64_t expected[] = {5000, 10000, 20000, 30000, 30000};
    struct rig rig = {0};
    for (size_t i = 0; i < sizeof(expected) / sizeof(expected[0]); i++) {
        assert_int_equal(lifetime(&rig, (struct peer){.heard_until = 0}), expected[i]);
        assert_false(hr_watchdog_is_confirmed(&rig.watchdog));
    }
}

static void a_wrong_node_is_left_although_the_member_was_heard_at_first(void **state)
{
    (void)state;
    struct rig rig = {0};
    assert_int_equal(lifetime(&rig, (struct peer){.heard_until = 1000}), 31000);
    assert_false(hr_watchdog_is_confirmed(&rig.watchdog)); /* so the next address is tried */
}

static void an_old_peers_packets_count_for_a_while(void **state)
{
    (void)state;
    struct rig rig = {0};
    assert_int_equal(lifetime(&rig, (struct peer){.is_old = true, .heard_until = 10000}), 15000);
    assert_in_range(lifetime(&rig, (struct peer){.is_old = true, .heard_until = KEPT}), 35000, 35500);
}

static void time_without_packets_does_not_count(void **state)
{
    (void)state;
    struct rig rig = {0};
    assert_int_equal(lifetime(&rig, (struct peer){.heard_until = KEPT}), KEPT);
    assert_true(hr_watchdog_put(&rig.watchdog, rig.now + 60000));
    assert_true(hr_watchdog_put(&rig.watchdog, rig.now + 65000));
    assert_false(hr_watchdog_put(&rig.watchdog, rig.now + 65001));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_pause_or_a_suspicion_replaces_nothing),
        cmocka_unit_test(a_dead_flow_is_replaced_although_its_peer_is_heard),
        cmocka_unit_test(a_slow_handshake_gets_more_time_until_one_succeeds),
        cmocka_unit_test(a_peer_that_stays_slow_costs_one_replacement),
        cmocka_unit_test(a_connection_to_a_wrong_node_is_replaced_less_and_less_often),
        cmocka_unit_test(a_wrong_node_is_left_although_the_member_was_heard_at_first),
        cmocka_unit_test(an_old_peers_packets_count_for_a_while),
        cmocka_unit_test(time_without_packets_does_not_count),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
