/* Messages of the signal exchange and the list exchange, whose entries are also what the store holds.
 *
 * The input is a sequence of steps, each a selector byte, a length byte and that many bytes. */
#include <stdlib.h>
#include <string.h>

#include "base/le.h"
#include "gossip/message/protocol_level.h"
#include "gossip/sync/signal_exchange.h"
#include "gossip/sync/table_exchange.h"
#include "limiter/signal/list_edits.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

#define S HR_NS_PER_S

enum step { SIGNALS, LISTS, DIGEST, REPORT, EDIT, STEPS };

static const struct hr_signal specs[] = {
    {.name = {"payments", 8}, .above_ppm = HR_PPM / 2, .min_requests = 2, .window_ns = 10 * S, .cool_down_ns = S},
    {.name = {"cpu", 3}, .kind = HR_SIGNAL_GAUGE, .ttl_ns = 5 * S}};
static const struct hr_policy policy = {.signal_count = 2, .signals = specs};
static const struct hr_list list = {.name = {"banned", 6}};

static struct hr_member all[2];
static const struct hr_members members = {all, 2, 2, 0, 1};
static struct hr_signal_states signals;
static struct hr_signal_exchange exchange;
static struct hr_list_edits edits;
static struct hr_table_exchange lists;
static struct hr_outbox outbox;
static alignas(64) uint8_t memory[10U << 20];

static void require(bool holds)
{
    if (!holds) {
        abort();
    }
}

static void start(void)
{
    const struct hr_signal_exchange_config config = {&signals, &outbox, &members, 100, 0, 2};
    struct hr_bump bump = {.at = memory};
    for (uint64_t i = 0; i < 2; i++) {
        all[i] = (struct hr_member){
            .id = 100 * (i + 1), .incarnation = hr_first_incarnation(1, HR_PROTOCOL_LEVEL), .level = HR_PROTOCOL_LEVEL};
    }
    signals.count = 0;
    hr_signals_load(&signals, &policy);
    hr_outbox_init(&outbox, 256U << 10, &bump);
    hr_signal_exchange_init(&exchange, &config, &bump);
    hr_list_edits_init(&edits, &bump);
    hr_table_exchange_init(&lists, &edits.table, HR_PEER_MESSAGE_LISTS, &outbox, 1, &bump);
    require(bump.taken <= sizeof(memory));
    memset(edits.table.segments, 0, HR_LIVE_SEGMENTS * sizeof(*edits.table.segments));
}

/* An entry's first byte selects the signal, since no fuzzer finds an id. */
static void receive_signals(uint64_t from, struct hr_span body, hr_ns now)
{
    char copy[UINT8_MAX];
    memcpy(copy, body.at, body.bytes);
    for (size_t at = 0; at + 8 <= body.bytes && (uint8_t)copy[at] < signals.count; at += 56) {
        struct hr_le_writer out = hr_le_writer_of((uint8_t *)copy + at, 8);
        hr_le_write_u64(&out, signals.all[(uint8_t)copy[at]].id);
    }
    hr_signal_exchange_receive(&exchange, from, (struct hr_span){copy, body.bytes}, now);
}

static void receive_digest(struct hr_span start_of_it, struct hr_wall now)
{
    static char body[1 + 8 * HR_LIVE_SEGMENTS];
    memset(body, 0, sizeof(body));
    memcpy(body, start_of_it.at, start_of_it.bytes);
    hr_table_exchange_receive(&lists, 200, (struct hr_span){body, sizeof(body)}, now);
}

static void edit(struct hr_span text, bool is_removal, struct hr_wall now)
{
    struct hr_list_entry entry;
    if (hr_list_entry_parse(text, &entry) == HR_OK &&
        hr_list_edits_apply(&edits, &(struct hr_list_change){&list, &entry, 1, is_removal, 0, false}, now) == HR_OK) {
        const struct hr_list_probe probe = {.text = entry.text, .address = entry.network};
        bool has = hr_list_edits_has(&edits, &list, &probe, now);
        require(entry.network.family_bytes != 0 || has != is_removal);
    }
}

static void take_step(uint8_t selector, struct hr_span body, struct hr_now now)
{
    bool flag = selector / STEPS % 2 == 1;
    switch (selector % STEPS) {
    case SIGNALS:
        receive_signals(100 + selector / STEPS, body, now.steady);
        break;
    case LISTS:
        hr_table_exchange_receive(&lists, 200, body, now.wall);
        break;
    case DIGEST:
        receive_digest(body, now.wall);
        break;
    case REPORT:
        hr_signals_count(&signals, 0, flag, now.steady);
        break;
    default:
        edit(body, flag, now.wall);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct hr_le_reader in = hr_le_reader_of((struct hr_span){(const char *)data, size});
    struct hr_peer_message message;
    start();
    for (hr_ns at = 1000 * S; in.used < in.bytes && !in.failed; at += S / 10) {
        const struct hr_now now = {at, {at}};
        uint8_t selector = hr_le_read_u8(&in);
        take_step(selector, hr_le_read_bytes(&in, hr_le_read_u8(&in)), now);
        hr_signal_exchange_tick(&exchange, at);
        hr_table_exchange_tick(&lists, &members, now);
        require(hr_signal_exchange_deadline(&exchange) > at && edits.table.count <= size);
        require(hr_signals_read(&signals, 1, at).text.bytes <= HR_GAUGE_TEXT_BYTES);
        while (hr_outbox_next(&outbox, &message)) {
            require(message.to == 101 || message.to == 200);
        }
    }
    return 0;
}
