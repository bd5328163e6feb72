/* Feeds arbitrary bytes to the decoder of journal items. What it accepts must encode to the same bytes again,
 * except for the field before a stamp, which only 0.2.0 uses. */
#include <stdlib.h>
#include <string.h>

#include "region/fallback/journal_wire.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes)
{
    struct hr_le_reader in = hr_le_reader_of((struct hr_span){(const char *)data, bytes});
    struct hr_journal_item item;
    for (size_t from = 0; hr_wire_get_journal_item(&in, &item) == HR_OK; from = in.used) {
        uint8_t again[HR_JOURNAL_MESSAGE_BYTES_MAX - HR_JOURNAL_BATCH_BYTES];
        struct hr_le_writer out = hr_le_writer_of(again, sizeof(again));
        hr_wire_put_journal_item(&out, &item);
        if (out.failed || out.used != in.used - from) {
            abort();
        }
        if (item.has_stamp) {
            const size_t stamp_end = out.used - (item.verb == HR_JOURNAL_ASK ? sizeof(item.id) : 0);
            const size_t unused_at = stamp_end - 2 * sizeof(uint64_t);
            memcpy(again + unused_at, data + from + unused_at, sizeof(uint64_t));
        }
        if (memcmp(again, data + from, out.used) != 0) {
            abort();
        }
    }
    return 0;
}
