/* The stream of a gossip connection: every packet is the bytes that were just read, however they are split. */
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "base/minmax.h"
#include "gossip/message/envelope.h"
#include "gossip/transport/frame.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static size_t count_packets(struct hr_span stream, size_t chunk_bytes)
{
    struct hr_frame_reader reader = {0};
    size_t count = 0;
    bool is_valid = true;
    for (size_t used = 0; used < stream.bytes && is_valid;) {
        struct hr_span packet;
        size_t bytes;
        char *space = hr_frame_space(&reader, &bytes);
        bytes = hr_min(bytes, chunk_bytes);
        bytes = hr_min(bytes, stream.bytes - used);
        memcpy(space, stream.at + used, bytes);
        used += bytes;
        is_valid = hr_frame_advance(&reader, bytes, &packet);
        if (packet.bytes > HR_PACKET_BYTES_MAX ||
            memcmp(packet.at, stream.at + used - packet.bytes, packet.bytes) != 0) {
            abort();
        }
        count += packet.bytes > 0;
    }
    hr_frame_reset(&reader);
    return count;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct hr_span stream = {(const char *)data, size};
    if (count_packets(stream, 3) != count_packets(stream, SIZE_MAX)) {
        abort();
    }
    return 0;
}
