/* Feeds arbitrary bytes to the decoder of hot counters' messages. What it accepts must encode to the same bytes again.
 */
#include <stdlib.h>
#include <string.h>

#include "region/hot/hot_wire.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes)
{
    struct hr_le_reader in = hr_le_reader_of((struct hr_span){(const char *)data, bytes});
    struct hr_hot_entry entry;
    for (size_t from = 0; hr_hot_get_entry(&in, &entry); from = in.used) {
        uint8_t again[HR_HOT_ENTRY_BYTES_MAX];
        struct hr_le_writer out = hr_le_writer_of(again, sizeof(again));
        hr_hot_put_entry(&out, &entry);
        if (out.failed || out.used != in.used - from || memcmp(again, data + from, out.used) != 0) {
            abort();
        }
    }
    return 0;
}
