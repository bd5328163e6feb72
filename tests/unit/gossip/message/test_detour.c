/* Detours between scripted members, one in each region. tests/unit/node/core/test_dead_link.c has whole cores. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/le.h"
#include "base/rng.h"
#include "gossip/message/detour.h"
#include "gossip/message/protocol_level.h"

#define NODES_MAX 6
#define STEP_MS 50
#define NODE_BYTES (1U << 20)

enum { A, B, C };

static struct hr_member all[NODES_MAX];
static struct node {
    struct hr_members members;
    struct hr_outbox outbox;
    struct hr_detours *detours;
    alignas(8) uint8_t memory[NODE_BYTES];
} nodes[NODES_MAX];
static uint32_t count;
static hr_ns now;
static bool is_cut[NODES_MAX][NODES_MAX];
static uint32_t copies[NODES_MAX][NODES_MAX]; /* that have arrived, by sender and receiver */
static uint32_t messages;                     /* of the module */

static void start(uint32_t regions)
{
    count = regions;
    now = HR_NS_PER_S;
    messages = 0;
    memset(is_cut, 0, sizeof(is_cut));
    memset(copies, 0, sizeof(copies));
    for (uint32_t i = 0; i < count; i++) {
        all[i] = (struct hr_member){
            .id = i + 1, .incarnation = hr_first_incarnation(2, HR_PROTOCOL_LEVEL), .level = HR_PROTOCOL_LEVEL};
        (void)snprintf(all[i].region, sizeof(all[i].region), "r%u", i);
        memset(&nodes[i], 0, sizeof(nodes[i]));
        struct hr_bump bump = {.at = nodes[i].memory};
        nodes[i].members = (struct hr_members){.all = all, .count = count, .self = i};
        hr_outbox_init(&nodes[i].outbox, NODE_BYTES / 2, &bump);
        nodes[i].detours = hr_detours_init(&nodes[i].members, &nodes[i].outbox, i, &bump);
        assert_true(bump.taken <= NODE_BYTES);
    }
}

/* As much of a sealed packet as the module reads. Its body is the sender's index. */
static struct hr_span packet_of(uint32_t from, uint32_t to, enum hr_peer_message_kind kind)
{
    static char packet[HR_PACKET_BYTES_MAX];
    packet[28] = (char)all[to].id;
    packet[52] = (char)kind;
    packet[HR_ENVELOPE_HEAD_BYTES] = (char)from;
    return (struct hr_span){packet, HR_ENVELOPE_BYTES + 1};
}

static void hear(uint32_t from, uint32_t to)
{
    hr_detours_heard(nodes[to].detours, from, &(struct hr_opened){.from_boot = 2}, now);
}

static void write_to(uint32_t from, uint32_t to)
{
    hr_detours_sent(nodes[from].detours, to, packet_of(from, to, HR_PEER_MESSAGE_USAGE), now);
    if (!is_cut[from][to]) {
        hear(from, to);
    }
}

static bool deliver(uint32_t from)
{
    struct hr_peer_message message;
    const bool has_any = nodes[from].outbox.count > 0;
    for (; hr_outbox_next(&nodes[from].outbox, &message); messages++) {
        const uint32_t to = (uint32_t)message.to - 1;
        if (!is_cut[from][to]) {
            hear(from, to);
            const struct hr_span packet = hr_detours_receive(nodes[to].detours, from, message.body, now);
            if (packet.bytes > 0) {
                copies[(uint8_t)packet.at[HR_ENVELOPE_HEAD_BYTES]][to]++;
            }
        }
    }
    return has_any;
}

/* is_busy: in each step, each node writes to each other one. */
static void run_ms(int ms, bool is_busy)
{
    for (; ms > 0; ms -= STEP_MS) {
        now += STEP_MS * HR_NS_PER_MS;
        for (uint32_t from = 0; from < count; from++) {
            for (uint32_t to = 0; is_busy && to < count; to++) {
                if (to != from) {
                    write_to(from, to);
                }
            }
            hr_detours_tick(nodes[from].detours, now);
        }
        for (bool has_any = true; has_any;) {
            has_any = false;
            for (uint32_t from = 0; from < count; from++) {
                has_any |= deliver(from);
            }
        }
    }
}

static struct hr_dead_links dead_links(uint32_t node, uint32_t other)
{
    return hr_detours_dead_links(nodes[node].detours, hr_span_of(all[other].region), now);
}

static bool has_relay(uint32_t from, uint32_t to, bool needs_way_back)
{
    for (uint32_t relay = 0; relay < count; relay++) {
        if (relay != from && relay != to && !is_cut[from][relay] && !is_cut[relay][to] &&
            !(needs_way_back && (is_cut[to][relay] || is_cut[relay][from]))) {
            return true;
        }
    }
    return false;
}

static void assert_pair(uint32_t from, uint32_t to)
{
    const bool is_detoured = copies[from][to] > 0;
    if (is_cut[from][to] && has_relay(from, to, true)) {
        assert_int_equal(copies[from][to], 1000 / STEP_MS);
    } else if (!is_cut[from][to] || !has_relay(from, to, false)) {
        assert_false(is_detoured);
    }
    assert_int_equal(dead_links(to, from).is_inbound_down, is_detoured);
    assert_int_equal(dead_links(from, to).is_outbound_down, is_detoured);
}

/* Each round changes the cuts under running detours, so relays fail too. */
static void exactly_the_dead_links_with_a_relay_take_a_detour(void **state)
{
    (void)state;
    struct hr_rng rng = {1};
    for (uint32_t round = 0; round < 200; round++) {
        if (round % 10 == 0) {
            start(3 + round / 10 % 4);
        }
        for (uint32_t pair = 0; pair < count * count; pair++) {
            is_cut[pair / count][pair % count] = hr_rng_chance(&rng, 1 + round % 3, 6);
        }
        run_ms(10000, true);
        memset(copies, 0, sizeof(copies));
        run_ms(1000, true);
        for (uint32_t pair = 0; pair < count * count; pair++) {
            if (pair / count != pair % count) {
                assert_pair(pair / count, pair % count);
            }
        }
    }
}

static void a_detour_begins_within_a_second_and_is_reported_later(void **state)
{
    (void)state;
    start(3);
    run_ms(STEP_MS, true); /* the first contact */
    messages = 0;
    run_ms(1000, true);
    assert_int_equal(messages, 0);
    is_cut[A][B] = true;
    run_ms(850, true);
    assert_true(copies[A][B] > 0);
    run_ms(2500, true);
    assert_false(dead_links(B, A).is_inbound_down);
    run_ms(1000, true);
    assert_true(dead_links(B, A).is_inbound_down && dead_links(A, B).is_outbound_down);
    assert_int_equal(dead_links(A, B).relay, C);
}

static void a_packet_without_a_reply_costs_one_probe_and_its_answer(void **state)
{
    (void)state;
    start(3);
    write_to(A, B);
    run_ms(10000, false);
    assert_int_equal(messages, 2);
}

static void an_idle_link_with_a_packet_each_second_is_not_probed(void **state)
{
    (void)state;
    start(3);
    for (int second = 0; second < 10; second++) {
        hear(B, A);
        hr_detours_sent(nodes[A].detours, B, packet_of(A, B, HR_PEER_MESSAGE_REMOTE_CLOCK), now);
        run_ms(1000, false);
    }
    assert_int_equal(messages, 0);
    is_cut[B][A] = true;
    run_ms(5000, false);
    assert_true(dead_links(A, B).is_inbound_down);
}

static void nothing_is_sent_without_three_regions_that_can_read_it(void **state)
{
    (void)state;
    for (uint32_t old = A; old <= C; old++) {
        start(3);
        all[old].incarnation = hr_first_incarnation(2, 5);
        is_cut[A][B] = is_cut[B][A] = true;
        run_ms(STEP_MS, true);
        for (uint32_t i = 0; i < count; i++) {
            now += HR_NS_PER_S;
            if (i != old) {
                hr_detours_tick(nodes[i].detours, now);
                assert_int_equal(nodes[i].outbox.count, 0);
            }
        }
    }
}

static void a_replay_from_an_earlier_boot_is_no_contact(void **state)
{
    (void)state;
    start(3);
    is_cut[A][B] = true;
    for (int step = 0; step < 20; step++) {
        hr_detours_heard(nodes[B].detours, A, &(struct hr_opened){.from_boot = 1}, now);
        run_ms(STEP_MS, true);
    }
    assert_true(copies[A][B] > 0);
}

/* Whether C takes the message from A. */
static bool is_taken(uint8_t hop, uint8_t content, uint64_t third, struct hr_span packet)
{
    uint8_t body[256];
    struct hr_le_writer out = hr_le_writer_of(body, sizeof(body));
    hr_le_write_u8(&out, hop);
    hr_le_write_u8(&out, content);
    hr_le_write_u64(&out, third);
    hr_le_write_bytes(&out, packet.at, packet.bytes);
    start(3);
    const struct hr_span brought =
        hr_detours_receive(nodes[C].detours, A, (struct hr_span){(char *)body, out.used}, now);
    const bool has_effect = brought.bytes > 0 || nodes[C].outbox.count > 0;
    assert_int_equal(hr_detours_counts(nodes[C].detours).refused, !has_effect);
    return has_effect;
}

static void only_a_packet_for_a_third_region_is_forwarded(void **state)
{
    (void)state;
    const uint8_t to_relay = HR_DETOUR_TO_RELAY, from_relay = HR_DETOUR_FROM_RELAY, packet = HR_DETOUR_PACKET;
    start(3);
    assert_true(is_taken(to_relay, packet, all[B].id, packet_of(A, B, HR_PEER_MESSAGE_USAGE)));
    assert_true(is_taken(from_relay, packet, all[B].id, packet_of(B, C, HR_PEER_MESSAGE_USAGE)));
    assert_false(is_taken(to_relay, packet, all[A].id, packet_of(A, A, HR_PEER_MESSAGE_USAGE)));
    assert_false(is_taken(to_relay, packet, all[C].id, packet_of(A, C, HR_PEER_MESSAGE_USAGE)));
    assert_false(is_taken(to_relay, packet, 99, packet_of(A, B, HR_PEER_MESSAGE_USAGE)));
    assert_false(is_taken(to_relay, packet, all[B].id, packet_of(A, C, HR_PEER_MESSAGE_USAGE)));
    assert_false(is_taken(to_relay, packet, all[B].id, packet_of(A, B, HR_PEER_MESSAGE_DETOUR)));
    assert_false(is_taken(to_relay, packet, all[B].id, packet_of(A, B, HR_PEER_MESSAGE_CALL)));
    assert_false(is_taken(to_relay, packet, all[B].id, HR_SPAN("")));
    assert_false(is_taken(from_relay, packet, all[B].id, packet_of(A, B, HR_PEER_MESSAGE_USAGE)));
    assert_false(is_taken(from_relay, packet, all[B].id, packet_of(B, C, HR_PEER_MESSAGE_DETOUR)));
    assert_false(is_taken(HR_DETOUR_DIRECT, packet, all[B].id, packet_of(A, C, HR_PEER_MESSAGE_USAGE)));
    assert_false(is_taken(to_relay, HR_DETOUR_PROBE, all[B].id, packet_of(A, B, HR_PEER_MESSAGE_USAGE)));
    assert_false(is_taken(from_relay + 1, HR_DETOUR_PROBE, all[B].id, HR_SPAN("")));
    assert_false(is_taken(to_relay, HR_DETOUR_ANSWER + 1, all[B].id, HR_SPAN("")));
}

static void a_member_of_level_6_gets_no_stamp_and_is_never_late(void **state)
{
    (void)state;
    struct hr_peer_message probe;
    start(3);
    all[B].level = 6;
    hr_detours_note_round_trip(nodes[A].detours, B, 3 * HR_NS_PER_S);
    hear(B, A);
    write_to(A, B);
    hr_detours_tick(nodes[A].detours, now);
    assert_int_equal(nodes[A].outbox.count, 0);

    hr_detours_tick(nodes[A].detours, now + HR_NS_PER_S);
    assert_true(hr_outbox_next(&nodes[A].outbox, &probe));
    assert_int_equal(probe.body.bytes, HR_DETOUR_HEAD_BYTES);
}

static void a_stamp_is_a_positive_time_in_a_direct_message(void **state)
{
    (void)state;
    assert_true(is_taken(HR_DETOUR_DIRECT, HR_DETOUR_PROBE, 0, HR_SPAN("12345678")));
    assert_false(is_taken(HR_DETOUR_DIRECT, HR_DETOUR_PROBE, 0, HR_SPAN("1234567")));
    assert_false(is_taken(HR_DETOUR_DIRECT, HR_DETOUR_PROBE, 0, HR_SPAN("123456789")));
    assert_false(is_taken(HR_DETOUR_DIRECT, HR_DETOUR_PROBE, 0, HR_SPAN("1234567\x80")));
    assert_false(is_taken(HR_DETOUR_TO_RELAY, HR_DETOUR_PROBE, all[B].id, HR_SPAN("12345678")));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(exactly_the_dead_links_with_a_relay_take_a_detour),
        cmocka_unit_test(a_detour_begins_within_a_second_and_is_reported_later),
        cmocka_unit_test(a_packet_without_a_reply_costs_one_probe_and_its_answer),
        cmocka_unit_test(an_idle_link_with_a_packet_each_second_is_not_probed),
        cmocka_unit_test(nothing_is_sent_without_three_regions_that_can_read_it),
        cmocka_unit_test(a_replay_from_an_earlier_boot_is_no_contact),
        cmocka_unit_test(only_a_packet_for_a_third_region_is_forwarded),
        cmocka_unit_test(a_member_of_level_6_gets_no_stamp_and_is_never_late),
        cmocka_unit_test(a_stamp_is_a_positive_time_in_a_direct_message),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
