#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "chaos/world/net.h"

#define SEED 11
#define COUNT 2000

/* Numbered packets from node 0 to node 1, one each millisecond. */
static void send_all(struct hr_net *net, enum hr_peer_channel channel)
{
    for (uint32_t i = 0; i < COUNT; i++) {
        const struct hr_sim_packet packet = {0, 1, channel, {(const char *)&i, sizeof(i)}};
        hr_net_send(net, &packet, i * HR_NS_PER_MS);
    }
}

struct received {
    uint32_t count, out_of_order, twice;
    hr_ns first_at;
    uint8_t seen[COUNT];
};

static struct received receive_all(struct hr_net *net)
{
    struct received received = {.first_at = -1};
    struct hr_sim_packet packet;
    uint32_t last = 0;
    for (hr_ns at = hr_net_deadline(net); at != INT64_MAX; at = hr_net_deadline(net)) {
        while (hr_net_receive(net, at, &packet)) {
            uint32_t number;
            assert_int_equal(packet.bytes.bytes, sizeof(number));
            memcpy(&number, packet.bytes.at, sizeof(number));
            if (received.first_at < 0) {
                received.first_at = at;
            }
            received.out_of_order += number < last;
            received.twice += received.seen[number];
            received.seen[number] = 1;
            received.count++;
            last = number;
        }
    }
    return received;
}

static void a_perfect_link_delivers_all_in_order_after_its_delay(void **state)
{
    (void)state;
    struct hr_net *net = hr_net_new(2, SEED);
    hr_net_link(net, 0, 1)->delay_ns = 5 * HR_NS_PER_MS;
    send_all(net, HR_CHANNEL_GOSSIP);
    struct received received = receive_all(net);
    assert_int_equal(received.count, COUNT);
    assert_int_equal(received.out_of_order + received.twice, 0);
    assert_int_equal(received.first_at, 5 * HR_NS_PER_MS);
    hr_net_free(net);
}

static const struct hr_sim_link bad_link = {.delay_ns = HR_NS_PER_MS,
                                            .jitter_ns = HR_NS_PER_MS,
                                            .loss_ppm = 200000,
                                            .twice_ppm = 100000,
                                            .overtake_ppm = 100000};

static void a_bad_link_loses_doubles_and_reorders_gossip(void **state)
{
    (void)state;
    struct hr_net *net = hr_net_new(2, SEED);
    *hr_net_link(net, 0, 1) = bad_link;
    send_all(net, HR_CHANNEL_GOSSIP);
    struct received received = receive_all(net);
    struct hr_sim_net_counts counts = hr_net_counts(net);
    assert_int_equal(counts.sent, COUNT);
    assert_in_range(counts.lost, COUNT / 8, COUNT / 3);
    assert_in_range(received.twice, COUNT / 40, COUNT / 5);
    assert_true(received.out_of_order > COUNT / 50);
    assert_int_equal(received.count, counts.delivered);
    assert_int_equal(counts.delivered, counts.sent + counts.doubled - counts.lost);
    hr_net_free(net);
}

static void the_peer_channel_is_late_but_whole_and_in_order(void **state)
{
    (void)state;
    struct hr_net *net = hr_net_new(2, SEED);
    *hr_net_link(net, 0, 1) = bad_link;
    send_all(net, HR_CHANNEL_PEER);
    struct received received = receive_all(net);
    assert_int_equal(received.count, COUNT);
    assert_int_equal(received.out_of_order + received.twice, 0);
    hr_net_free(net);
}

static void a_link_that_keeps_order_still_loses_and_doubles(void **state)
{
    (void)state;
    struct hr_net *net = hr_net_new(2, SEED);
    *hr_net_link(net, 0, 1) = bad_link;
    hr_net_link(net, 0, 1)->keeps_order = true;
    send_all(net, HR_CHANNEL_GOSSIP);
    struct received received = receive_all(net);
    assert_int_equal(received.out_of_order, 0);
    assert_true(received.twice > 0 && received.count - received.twice < COUNT);
    hr_net_free(net);
}

static void a_paused_node_receives_everything_in_order_when_it_resumes(void **state)
{
    (void)state;
    struct hr_net *net = hr_net_new(2, SEED);
    hr_net_pause(net, 1, true);
    send_all(net, HR_CHANNEL_GOSSIP);
    assert_int_equal(receive_all(net).count, 0);
    hr_net_pause(net, 1, false);
    struct received received = receive_all(net);
    assert_int_equal(received.count, COUNT);
    assert_int_equal(received.out_of_order + received.twice, 0);
    hr_net_free(net);
}

static void a_cut_is_of_one_direction_and_loses_what_is_under_way(void **state)
{
    (void)state;
    struct hr_net *net = hr_net_new(2, SEED);
    struct hr_sim_packet packet = {0, 1, HR_CHANNEL_PEER, HR_SPAN("a")}, got;
    hr_net_link(net, 0, 1)->delay_ns = HR_NS_PER_MS;
    hr_net_send(net, &packet, 0);
    hr_net_link(net, 0, 1)->cuts = 1;
    hr_net_send(net, &packet, 0);
    assert_false(hr_net_receive(net, HR_NS_PER_S, &got));
    packet = (struct hr_sim_packet){1, 0, HR_CHANNEL_PEER, HR_SPAN("b")};
    hr_net_send(net, &packet, 0);
    assert_true(hr_net_receive(net, HR_NS_PER_S, &got));
    assert_int_equal(got.from, 1);
    assert_int_equal(hr_net_counts(net).cut, 2);
    hr_net_free(net);
}

static void a_clog_holds_everything_back_and_then_lets_it_go(void **state)
{
    (void)state;
    struct hr_net *net = hr_net_new(2, SEED);
    hr_net_link(net, 0, 1)->clogs = 1;
    send_all(net, HR_CHANNEL_GOSSIP);
    assert_int_equal(hr_net_deadline(net), INT64_MAX);
    hr_net_link(net, 0, 1)->clogs = 0;
    hr_net_unclog(net, 0, 1, 9 * HR_NS_PER_S);
    struct received received = receive_all(net);
    assert_int_equal(received.count, COUNT);
    assert_int_equal(received.first_at, 9 * HR_NS_PER_S);
    hr_net_free(net);
}

static void a_narrow_link_takes_its_time_for_each_byte(void **state)
{
    (void)state;
    struct hr_net *net = hr_net_new(2, SEED);
    hr_net_link(net, 0, 1)->bytes_per_s = 1000;
    send_all(net, HR_CHANNEL_GOSSIP); /* four bytes each millisecond: four times what passes */
    hr_ns last = 0;
    struct hr_sim_packet packet;
    for (hr_ns at = hr_net_deadline(net); at != INT64_MAX; at = hr_net_deadline(net)) {
        assert_true(hr_net_receive(net, at, &packet));
        last = at;
    }
    assert_int_equal(last, COUNT * 4 * HR_NS_PER_MS);
    hr_net_free(net);
}

static void what_queued_up_on_a_narrow_link_goes_on_at_once_when_it_is_wide_again(void **state)
{
    (void)state;
    const enum hr_peer_channel channels[] = {HR_CHANNEL_GOSSIP, HR_CHANNEL_PEER};
    for (uint32_t i = 0; i < 2; i++) {
        struct hr_net *net = hr_net_new(2, SEED);
        *hr_net_link(net, 0, 1) = (struct hr_sim_link){.delay_ns = HR_NS_PER_MS, .bytes_per_s = 40};
        send_all(net, channels[i]); /* for 200 s of this link */
        hr_net_link(net, 0, 1)->bytes_per_s = 0;
        hr_net_widen(net, 0, 1, 2 * HR_NS_PER_S);
        struct hr_sim_packet packet;
        uint32_t early = 0;
        while (hr_net_deadline(net) < 2 * HR_NS_PER_S && hr_net_receive(net, hr_net_deadline(net), &packet)) {
            early++;
        }
        assert_in_range(early, 10, 30);
        struct received received = receive_all(net);
        assert_int_equal(received.count, COUNT - early);
        assert_int_equal(received.out_of_order + received.twice, 0);
        assert_int_equal(received.first_at, 2 * HR_NS_PER_S + HR_NS_PER_MS);
        assert_true(hr_net_deadline(net) == INT64_MAX);
        hr_net_free(net);
    }
}

/* 4,000 bytes a second are offered to a link of 1,000. */
static void the_delay_of_a_congested_link_grows_until_its_queue_is_full(void **state)
{
    (void)state;
    struct hr_net *net = hr_net_new(2, SEED);
    struct hr_sim_packet got;
    hr_ns delay_max = 0;
    uint32_t received = 0, last = 0;
    *hr_net_link(net, 0, 1) = (struct hr_sim_link){.bytes_per_s = 1000, .queue_bytes = 400, .keeps_order = true};
    for (uint32_t i = 1; i <= COUNT; i++) {
        hr_net_send(net, &(struct hr_sim_packet){0, 1, HR_CHANNEL_GOSSIP, {(const char *)&i, sizeof(i)}},
                    i * HR_NS_PER_MS);
        while (hr_net_receive(net, i * HR_NS_PER_MS, &got)) {
            uint32_t number;
            memcpy(&number, got.bytes.at, sizeof(number));
            assert_true(number > last);
            assert_true((i - number) * HR_NS_PER_MS >= delay_max);
            delay_max = (i - number) * HR_NS_PER_MS;
            last = number;
            received++;
        }
    }
    assert_in_range(delay_max, 390 * HR_NS_PER_MS, 400 * HR_NS_PER_MS);
    assert_in_range(received, COUNT / 4 - 1, COUNT / 4);
    assert_int_equal(received + receive_all(net).count + hr_net_counts(net).refused, COUNT);
    hr_net_free(net);
}

static void the_backlog_of_a_congested_link_stays_in_order_when_it_is_wide_again(void **state)
{
    (void)state;
    struct hr_net *net = hr_net_new(2, SEED);
    *hr_net_link(net, 0, 1) = (struct hr_sim_link){.bytes_per_s = 1, .keeps_order = true};
    send_all(net, HR_CHANNEL_GOSSIP);
    *hr_net_link(net, 0, 1) = (struct hr_sim_link){.jitter_ns = HR_NS_PER_MS};
    hr_net_widen(net, 0, 1, 2 * HR_NS_PER_S);
    assert_true(hr_net_deadline(net) < 3 * HR_NS_PER_S);
    struct received received = receive_all(net);
    assert_int_equal(received.count, COUNT);
    assert_int_equal(received.out_of_order, 0);
    hr_net_free(net);
}

static void a_long_delay_that_has_ended_is_cut_short(void **state)
{
    (void)state;
    struct hr_net *net = hr_net_new(2, SEED);
    *hr_net_link(net, 0, 1) = (struct hr_sim_link){.delay_ns = 11 * HR_NS_PER_S};
    send_all(net, HR_CHANNEL_PEER);
    *hr_net_link(net, 0, 1) = (struct hr_sim_link){0};
    hr_net_hasten(net, 0, 1, 3 * HR_NS_PER_S);
    struct received received = receive_all(net);
    assert_int_equal(received.count, COUNT);
    assert_int_equal(received.out_of_order + received.twice, 0);
    assert_int_equal(received.first_at, 3 * HR_NS_PER_S);
    hr_net_free(net);
}

static void a_dead_flow_spares_the_other_channel_and_the_other_direction(void **state)
{
    (void)state;
    for (uint32_t i = 0; i < 2; i++) {
        enum hr_peer_channel dead = i == 0 ? HR_CHANNEL_GOSSIP : HR_CHANNEL_PEER;
        struct hr_net *net = hr_net_new(2, SEED);
        struct hr_sim_packet got;
        send_all(net, dead);
        hr_net_link(net, 0, 1)->is_dead[dead] = true;
        send_all(net, dead);
        assert_int_equal(receive_all(net).count, 0);
        send_all(net, i == 0 ? HR_CHANNEL_PEER : HR_CHANNEL_GOSSIP);
        assert_int_equal(receive_all(net).count, COUNT);
        hr_net_send(net, &(struct hr_sim_packet){1, 0, dead, HR_SPAN("a")}, 0);
        assert_true(hr_net_receive(net, 0, &got));
        hr_net_free(net);
    }
}

static void a_node_that_dies_takes_its_packets_along(void **state)
{
    (void)state;
    struct hr_net *net = hr_net_new(3, SEED);
    struct hr_sim_packet got;
    for (uint32_t to = 1; to < 3; to++) {
        const struct hr_sim_packet packet = {0, to, HR_CHANNEL_GOSSIP, HR_SPAN("a")};
        hr_net_send(net, &packet, 0);
    }
    hr_net_link(net, 1, 2)->clogs = 1;
    const struct hr_sim_packet held = {1, 2, HR_CHANNEL_GOSSIP, HR_SPAN("a")};
    hr_net_send(net, &held, 0);
    hr_net_drop_node(net, 1);
    hr_net_link(net, 1, 2)->clogs = 0;
    hr_net_unclog(net, 1, 2, 0);
    assert_true(hr_net_receive(net, HR_NS_PER_S, &got));
    assert_int_equal(got.to, 2);
    assert_false(hr_net_receive(net, HR_NS_PER_S, &got));
    assert_int_equal(hr_net_counts(net).cut, 2);
    hr_net_free(net);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_perfect_link_delivers_all_in_order_after_its_delay),
        cmocka_unit_test(a_bad_link_loses_doubles_and_reorders_gossip),
        cmocka_unit_test(the_peer_channel_is_late_but_whole_and_in_order),
        cmocka_unit_test(a_link_that_keeps_order_still_loses_and_doubles),
        cmocka_unit_test(a_paused_node_receives_everything_in_order_when_it_resumes),
        cmocka_unit_test(a_cut_is_of_one_direction_and_loses_what_is_under_way),
        cmocka_unit_test(a_clog_holds_everything_back_and_then_lets_it_go),
        cmocka_unit_test(a_narrow_link_takes_its_time_for_each_byte),
        cmocka_unit_test(what_queued_up_on_a_narrow_link_goes_on_at_once_when_it_is_wide_again),
        cmocka_unit_test(the_delay_of_a_congested_link_grows_until_its_queue_is_full),
        cmocka_unit_test(the_backlog_of_a_congested_link_stays_in_order_when_it_is_wide_again),
        cmocka_unit_test(a_long_delay_that_has_ended_is_cut_short),
        cmocka_unit_test(a_dead_flow_spares_the_other_channel_and_the_other_direction),
        cmocka_unit_test(a_node_that_dies_takes_its_packets_along),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
