/* Feeds arbitrary bytes to the dashboard's exchange, as a message of a node that it has asked. Whatever it keeps or
 * sends must be one whole MessagePack value. */
#include <stdlib.h>

#include "gossip/message/protocol_level.h"
#include "node/admin/dashboard/exchange.h"
#include "rpc/msgpack/unpack.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes);

static void require_value(struct hr_span bytes)
{
    struct hr_unpacker in = {bytes};
    struct hr_span value;
    if (hr_unpack_skip(&in, &value) != HR_OK || in.left.bytes > 0) {
        abort();
    }
}

static void send_message(void *user, uint64_t to, struct hr_span message)
{
    (void)user;
    (void)to;
    require_value(message);
}

static void pack_status(void *user, struct hr_packer *out)
{
    (void)user;
    hr_pack_nil(out);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes)
{
    static struct hr_activity_history history;
    static struct hr_exchange exchange;
    struct hr_member all[] = {
        {.id = 1}, {.id = 2, .incarnation = hr_first_incarnation(1, HR_PROTOCOL_LEVEL), .level = HR_PROTOCOL_LEVEL}};
    const struct hr_members members = {.all = all, .count = 2};
    const struct hr_activity_sample *sample;
    uint64_t cursor = 0;
    history.first = history.next = 0;
    memset(&exchange, 0, sizeof(exchange));
    exchange.config = (struct hr_exchange_config){&members, &history, 1, send_message, pack_status, NULL};
    (void)hr_history_add(&history, &(struct hr_activity_sample){1, 0, HR_SPAN("\x90")});

    hr_exchange_watch(&exchange, 0);
    hr_exchange_tick(&exchange, 0);
    hr_exchange_receive(&exchange, 2, (struct hr_span){(const char *)data, bytes}, 0);
    while ((sample = hr_history_next(&history, &cursor)) != NULL) {
        require_value(sample->body);
    }
    if (exchange.peers[1].status != NULL) {
        require_value((struct hr_span){exchange.peers[1].status, exchange.peers[1].status_bytes});
    }
    hr_exchange_deinit(&exchange);
    hr_history_deinit(&history);
    return 0;
}
