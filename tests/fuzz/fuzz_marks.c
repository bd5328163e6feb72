/* Messages of the exchange of marks, whose digests may be sparse.
 *
 * The input is a sequence of messages, each after a length byte. */
#include <stdlib.h>
#include <string.h>

#include "gossip/sync/table_exchange.h"
#include "limiter/signal/marks.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void require(bool holds)
{
    if (!holds) {
        abort();
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static alignas(64) uint8_t memory[17U << 20];
    struct hr_bump bump = {.at = memory};
    struct hr_marks marks;
    struct hr_table_exchange exchange;
    struct hr_outbox outbox;
    struct hr_peer_message message;
    hr_marks_init(&marks, &bump);
    hr_outbox_init(&outbox, 256U << 10, &bump);
    hr_table_exchange_init(&exchange, &marks.table, HR_PEER_MESSAGE_MARKS, &outbox, 1, &bump);
    require(bump.taken <= sizeof(memory));
    memset(marks.table.segments, 0, HR_LIVE_SEGMENTS * sizeof(*marks.table.segments));
    struct hr_le_reader in = hr_le_reader_of((struct hr_span){(const char *)data, size});
    while (in.used < in.bytes && !in.failed) {
        const uint64_t malformed = exchange.malformed;
        hr_table_exchange_receive(&exchange, 200, hr_le_read_bytes(&in, hr_le_read_u8(&in)), (struct hr_wall){0});
        while (hr_outbox_next(&outbox, &message)) {
            require(message.to == 200 && exchange.malformed == malformed);
        }
    }
    return 0;
}
