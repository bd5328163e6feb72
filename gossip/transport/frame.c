#include "gossip/transport/frame.h"

#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "gossip/message/envelope.h"

static size_t wanted_bytes(const struct hr_frame_reader *reader)
{
    return reader->body_bytes > 0 ? reader->body_bytes : HR_FRAME_HEAD_BYTES;
}

char *hr_frame_space(struct hr_frame_reader *reader, size_t *ret_bytes)
{
    *ret_bytes = wanted_bytes(reader) - reader->filled;
    return (reader->body_bytes > 0 ? reader->body : reader->head) + reader->filled;
}

static bool begin_body(struct hr_frame_reader *reader)
{
    uint64_t bytes = 0;
    for (unsigned i = 0; i < HR_FRAME_HEAD_BYTES; i++) {
        bytes = bytes << 8 | (uint8_t)reader->head[i];
    }
    free(reader->body);
    reader->body = bytes > 0 && bytes <= HR_PACKET_BYTES_MAX ? malloc(bytes) : NULL;
    reader->body_bytes = reader->body == NULL ? 0 : bytes;
    return reader->body_bytes == bytes;
}

bool hr_frame_advance(struct hr_frame_reader *reader, size_t bytes, struct hr_span *ret_packet)
{
    *ret_packet = HR_SPAN("");
    hr_assert(bytes <= wanted_bytes(reader) - reader->filled);
    reader->filled += bytes;
    if (reader->filled < wanted_bytes(reader)) {
        return true;
    }
    reader->filled = 0;
    if (!reader->is_greeted) {
        reader->is_greeted = memcmp(reader->head, HR_FRAME_PUSH_GREETING, HR_FRAME_HEAD_BYTES) == 0;
        return reader->is_greeted;
    }
    if (reader->body_bytes == 0) {
        return begin_body(reader);
    }
    *ret_packet = (struct hr_span){reader->body, reader->body_bytes};
    reader->body_bytes = 0;
    return true;
}

void hr_frame_reset(struct hr_frame_reader *reader)
{
    free(reader->body);
    *reader = (struct hr_frame_reader){0};
}
