/* Messages with run-time overrides, whose entries are also what the store and backups hold.
 *
 * The input is a sequence of messages, each after a length byte. */
#include <stdlib.h>

#include "gossip/sync/table_exchange.h"
#include "limiter/override/override_table.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

#define TABLE_BYTES (34U << 20)

static void require(bool holds)
{
    if (!holds) {
        abort();
    }
}

/* Entries beyond a segment's count are never read, so they need no clearing. */
static void open_table(struct hr_override_table *table, struct hr_bump *bump)
{
    hr_override_table_init(table, bump);
    memset(table->table.segments, 0, (size_t)((uint8_t *)table->all - (uint8_t *)table->table.segments));
}

/* What a table encodes, another reads, and then has the same checksums. */
static void copy(struct hr_live_table *from, struct hr_live_table *to, struct hr_wall now)
{
    static uint8_t bytes[HR_LIVE_SEGMENT_BYTES_MAX];
    for (uint32_t i = 0; i < HR_LIVE_SEGMENTS; i++) {
        struct hr_le_writer out = hr_le_writer_of(bytes, sizeof(bytes));
        from->ops->write(from, i, false, &out);
        require(!out.failed && to->ops->read(to, (struct hr_span){(const char *)bytes, out.used}, now));
        require(to->segments[i].checksum == from->segments[i].checksum);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static alignas(64) uint8_t memory[2 * TABLE_BYTES + (1U << 20)];
    static const struct hr_override_entry *page[1024];
    const struct hr_wall now = {1000 * HR_NS_PER_S};
    struct hr_bump bump = {.at = memory};
    struct hr_override_table table, other;
    struct hr_table_exchange exchange;
    struct hr_outbox outbox;
    open_table(&table, &bump);
    open_table(&other, &bump);
    hr_outbox_init(&outbox, 256U << 10, &bump);
    hr_table_exchange_init(&exchange, &table.table, HR_PEER_MESSAGE_OVERRIDES, &outbox, 1, &bump);
    require(bump.taken <= sizeof(memory));
    struct hr_le_reader in = hr_le_reader_of((struct hr_span){(const char *)data, size});
    while (in.used < in.bytes && !in.failed) {
        hr_table_exchange_receive(&exchange, 200, hr_le_read_bytes(&in, hr_le_read_u8(&in)), now);
    }
    copy(&table.table, &other.table, now);
    uint32_t count = hr_override_table_list(&table, (struct hr_override_page){.count_max = 1024}, now, page);
    require(count == 1024 || count == hr_override_table_count(&table, now));
    for (uint32_t i = 0; i < count; i++) {
        require(hr_override_table_find(&table, page[i]->id, now) == page[i]);
        require(hr_override_table_delete(&other, page[i]->id, now));
    }
    return 0;
}
