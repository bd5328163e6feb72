/* The reload barrier among three members, whose messages the test delivers or loses. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "gossip/message/protocol_level.h"
#include "gossip/sync/reload_barrier.h"

enum { NODES = 3 };
static const uint64_t OLD = 10, NEW = 20;

static struct hr_member all[NODES];
static struct node {
    struct hr_members members;
    struct hr_reload_barrier barrier;
    struct hr_outbox outbox;
    uint8_t ring[4096];
} nodes[NODES];

static int set_up(void **state)
{
    (void)state;
    for (uint32_t i = 0; i < NODES; i++) {
        all[i] = (struct hr_member){
            .id = i + 1, .incarnation = hr_first_incarnation(1, HR_PROTOCOL_LEVEL_MIN), .region = "eu"};
        nodes[i] = (struct node){.members = {.all = all, .count = NODES, .self = i}};
        nodes[i].outbox = (struct hr_outbox){.ring = nodes[i].ring, .bytes_max = sizeof(nodes[i].ring)};
        hr_reload_barrier_set(&nodes[i].barrier, OLD, 0);
    }
    return 0;
}

static void send_all(uint32_t from, bool is_lost)
{
    struct hr_peer_message message;
    while (hr_outbox_next(&nodes[from].outbox, &message)) {
        struct node *to = &nodes[message.to - 1];
        if (!is_lost) {
            hr_reload_barrier_receive(&to->barrier, &to->members, &to->outbox, from, message.body);
        }
    }
}

static bool waits(uint32_t i, hr_ns now)
{
    return hr_reload_barrier_poll(&nodes[i].barrier, &nodes[i].members, &nodes[i].outbox, now) != NULL;
}

/* Node i has the new limits, asks, and is answered. */
static bool waits_after_asking(uint32_t i, hr_ns now)
{
    hr_reload_barrier_set(&nodes[i].barrier, NEW, now);
    (void)waits(i, now);
    for (uint32_t k = 0; k < NODES; k++) {
        send_all((i + k) % NODES, false);
    }
    return waits(i, now);
}

static void the_last_node_releases_all_at_once(void **state)
{
    (void)state;
    assert_true(waits_after_asking(0, 0));
    assert_true(waits_after_asking(1, 0));
    assert_false(waits_after_asking(2, 0));
    assert_false(waits(0, 0) || waits(1, 0));
}

static void a_lost_question_is_repeated(void **state)
{
    (void)state;
    for (uint32_t i = 0; i < NODES; i++) {
        hr_reload_barrier_set(&nodes[i].barrier, NEW, 0);
    }
    assert_true(waits(0, 0));
    send_all(0, true);
    assert_true(waits_after_asking(0, 1));
    assert_false(waits_after_asking(0, HR_NS_PER_S));
}

static void the_wait_is_bounded(void **state)
{
    (void)state;
    assert_true(waits_after_asking(0, 5));
    assert_true(waits_after_asking(0, HR_RELOAD_WAIT_NS_MAX));
    assert_false(waits_after_asking(0, HR_RELOAD_WAIT_NS_MAX + 5));
}

static void who_cannot_follow_is_neither_awaited_nor_sent_to(void **state)
{
    for (int kind = 0; kind < 2; kind++) {
        (void)set_up(state);
        all[1].state = HR_MEMBER_LEFT;
        all[2].state = kind == 0 ? HR_MEMBER_DEAD : HR_MEMBER_ALIVE;
        all[2].region[0] = kind == 1 ? 'r' : 'e';
        hr_reload_barrier_set(&nodes[0].barrier, NEW, 0);
        assert_false(waits(0, 0));
        assert_int_equal(nodes[0].outbox.count, 0);
    }
}

static void a_node_that_does_not_watch_agrees(void **state)
{
    (void)state;
    nodes[1].barrier = nodes[2].barrier = (struct hr_reload_barrier){0};
    assert_false(waits_after_asking(0, 0));
}

static void only_a_message_of_nine_bytes_is_answered(void **state)
{
    static const char question[16] = {1, 22};
    (void)state;
    for (size_t bytes = 0; bytes <= sizeof(question); bytes++) {
        struct node *node = &nodes[0];
        hr_reload_barrier_receive(&node->barrier, &node->members, &node->outbox, 1, (struct hr_span){question, bytes});
        assert_int_equal(node->outbox.count, bytes == 9);
        send_all(0, true);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(the_last_node_releases_all_at_once, set_up),
        cmocka_unit_test_setup(a_lost_question_is_repeated, set_up),
        cmocka_unit_test_setup(the_wait_is_bounded, set_up),
        cmocka_unit_test_setup(who_cannot_follow_is_neither_awaited_nor_sent_to, set_up),
        cmocka_unit_test_setup(a_node_that_does_not_watch_agrees, set_up),
        cmocka_unit_test_setup(only_a_message_of_nine_bytes_is_answered, set_up),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
