/* Two nodes exchange their histories over a network that loses, duplicates and reorders. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/rng.h"
#include "gossip/message/protocol_level.h"
#include "node/admin/dashboard/exchange.h"

#define MESSAGES_MAX 64
#define SAMPLE_BYTES 5000

enum { ASKER, ASKED, NODES };

struct message {
    uint64_t to;
    size_t bytes;
    char at[HR_EXCHANGE_MESSAGE_BYTES_MAX];
};

/* A node's id is its index and 1. */
static struct {
    struct hr_member all[NODES];
    struct hr_members members[NODES];
    struct hr_activity_history histories[NODES];
    struct hr_exchange exchanges[NODES];
    struct message messages[MESSAGES_MAX];
    uint32_t message_count;
} net;

static void send_message(void *user, uint64_t to, struct hr_span bytes)
{
    (void)user;
    if (net.message_count < MESSAGES_MAX) {
        struct message *message = &net.messages[net.message_count++];
        message->to = to;
        message->bytes = bytes.bytes;
        memcpy(message->at, bytes.at, bytes.bytes);
    }
}

static void pack_status(void *user, struct hr_packer *out)
{
    (void)user;
    hr_pack_nil(out);
}

static int set_up(void **state)
{
    (void)state;
    memset(&net, 0, sizeof(net));
    for (uint32_t i = 0; i < NODES; i++) {
        net.all[i] = (struct hr_member){.id = i + 1, .incarnation = hr_first_incarnation(1, HR_PROTOCOL_LEVEL_MIN)};
        net.members[i] = (struct hr_members){.all = net.all, .count = NODES, .self = i};
        net.exchanges[i].config =
            (struct hr_exchange_config){&net.members[i], &net.histories[i], 7, send_message, pack_status, NULL};
    }
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    for (uint32_t i = 0; i < NODES; i++) {
        hr_exchange_deinit(&net.exchanges[i]);
        hr_history_deinit(&net.histories[i]);
    }
    return 0;
}

/* The sample's last byte is its mark. */
static void record(uint32_t holder, uint32_t of, uint8_t mark, hr_ns now)
{
    static char text[SAMPLE_BYTES], body[SAMPLE_BYTES + 8];
    struct hr_packer out = {body, sizeof(body), 0};
    text[SAMPLE_BYTES - 1] = (char)mark;
    hr_pack_bin(&out, (struct hr_span){text, sizeof(text)});
    assert_true(
        hr_history_add(&net.histories[holder], &(struct hr_activity_sample){of + 1, now, hr_packer_bytes(&out)}));
}

static void deliver(uint32_t index, hr_ns now)
{
    const struct message *message = &net.messages[index];
    uint64_t from = NODES + 1 - message->to;
    hr_exchange_receive(&net.exchanges[message->to - 1], from, (struct hr_span){message->at, message->bytes}, now);
}

static void drop(uint32_t index)
{
    memmove(&net.messages[index], &net.messages[--net.message_count], sizeof(struct message));
}

static void settle(hr_ns now)
{
    hr_exchange_watch(&net.exchanges[ASKER], now);
    hr_exchange_tick(&net.exchanges[ASKER], now);
    while (net.message_count > 0) {
        deliver(0, now);
        drop(0);
    }
}

static void assert_marks(uint32_t count)
{
    uint64_t cursor = 0;
    for (uint32_t mark = 0; mark < count; mark++) {
        const struct hr_activity_sample *sample = hr_history_next(&net.histories[ASKER], &cursor);
        assert_non_null(sample);
        assert_int_equal((uint8_t)sample->body.at[sample->body.bytes - 1], mark);
    }
    assert_null(hr_history_next(&net.histories[ASKER], &cursor));
}

static void each_sample_arrives_once_and_in_order(void **state)
{
    (void)state;
    struct hr_rng rng = {1};
    hr_ns now = 0;
    for (uint8_t mark = 0; mark < 200; mark++, now += HR_EXCHANGE_INTERVAL_NS) {
        record(ASKED, ASKED, mark, now);
        record(ASKED, ASKER, 255, now); /* what it has fetched itself is not passed on */
        if (mark >= 50) {
            hr_exchange_watch(&net.exchanges[ASKER], now);
        }
        hr_exchange_tick(&net.exchanges[ASKER], now);
        for (int step = 0; step < 3 && net.message_count > 0; step++) {
            uint32_t index = (uint32_t)hr_rng_below(&rng, net.message_count);
            if (hr_rng_below(&rng, 4) > 0) {
                deliver(index, now);
            }
            if (hr_rng_below(&rng, 4) > 0) {
                drop(index);
            }
        }
    }
    settle(now);
    assert_marks(200);
    assert_true(hr_exchange_peer(&net.exchanges[ASKER], ASKED)->is_current);
}

static void a_restarted_node_is_read_from_its_beginning(void **state)
{
    (void)state;
    record(ASKED, ASKED, 0, 0);
    settle(0);
    hr_history_deinit(&net.histories[ASKED]);
    net.histories[ASKED].first = net.histories[ASKED].next = 0;
    net.exchanges[ASKED].config.run++;
    record(ASKED, ASKED, 1, 0);
    settle(HR_EXCHANGE_INTERVAL_NS);
    assert_marks(2);
}

static void a_sample_keeps_its_age_between_clocks(void **state)
{
    (void)state;
    uint64_t cursor = 0;
    record(ASKED, ASKED, 0, 100 * HR_NS_PER_S);
    hr_exchange_watch(&net.exchanges[ASKER], 0);
    hr_exchange_tick(&net.exchanges[ASKER], 0);
    deliver(0, 103 * HR_NS_PER_S);
    deliver(1, 0);
    assert_int_equal(hr_history_next(&net.histories[ASKER], &cursor)->ended_at, -3 * HR_NS_PER_S);
}

static void nothing_is_sent_unwatched_or_to_other_regions(void **state)
{
    (void)state;
    hr_exchange_tick(&net.exchanges[ASKER], 0);
    hr_exchange_watch(&net.exchanges[ASKER], 0);
    net.all[ASKED].region[0] = 'x';
    hr_exchange_tick(&net.exchanges[ASKER], HR_EXCHANGE_INTERVAL_NS);
    net.all[ASKED].region[0] = '\0';
    hr_exchange_tick(&net.exchanges[ASKER], HR_EXCHANGE_WATCH_NS);
    assert_int_equal(net.message_count, 0);
}

static void a_history_is_bounded_by_size_count_and_age(void **state)
{
    (void)state;
    struct hr_activity_history *history = &net.histories[ASKER];
    for (uint32_t i = 0; i < HR_HISTORY_BYTES_MAX / SAMPLE_BYTES + 10; i++) {
        record(ASKER, ASKER, 0, 0);
    }
    assert_in_range(history->bytes, HR_HISTORY_BYTES_MAX - 2 * SAMPLE_BYTES, HR_HISTORY_BYTES_MAX);
    for (hr_ns at = 0; at <= HR_HISTORY_SAMPLES_MAX; at++) {
        assert_true(hr_history_add(history, &(struct hr_activity_sample){1, at, HR_SPAN("1")}));
    }
    assert_int_equal(history->bytes, HR_HISTORY_SAMPLES_MAX);
    hr_history_expire(history, HR_HISTORY_NS + HR_HISTORY_SAMPLES_MAX);
    assert_int_equal(history->bytes, 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(each_sample_arrives_once_and_in_order, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_restarted_node_is_read_from_its_beginning, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_sample_keeps_its_age_between_clocks, set_up, tear_down),
        cmocka_unit_test_setup_teardown(nothing_is_sent_unwatched_or_to_other_regions, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_history_is_bounded_by_size_count_and_age, set_up, tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
