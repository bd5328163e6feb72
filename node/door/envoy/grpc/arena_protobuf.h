/* Arena: bounded memory for one unpacked protobuf message, freed all at once. An ordinary message needs no heap.
 * Thread: one. */
#ifndef HR_NODE_DOOR_ENVOY_GRPC_ARENA_PROTOBUF_H
#define HR_NODE_DOOR_ENVOY_GRPC_ARENA_PROTOBUF_H

#include <protobuf-c/protobuf-c.h>

#include "base/span.h"
#include "rpc/msgpack/pack_msgpack.h"

#define HR_ARENA_HEAP_BYTES_MAX (4U << 20)

struct hr_arena {
    char *free_at;
    size_t free_bytes, heap_bytes;
    struct hr_arena_block *blocks;
    alignas(max_align_t) char first[8192];
};

void hr_arena_init(struct hr_arena *arena);
void hr_arena_deinit(struct hr_arena *arena);

/* Aligned for anything. NULL: the bound is reached. */
void *hr_arena_take(struct hr_arena *arena, size_t bytes);

/* NULL: the bytes are no such message, or it exceeds the bound. */
void *hr_arena_unpack(struct hr_arena *arena, const ProtobufCMessageDescriptor *type, struct hr_span bytes);

/* Appends a message, or only counts it if it does not fit. */
void hr_protobuf_pack(const ProtobufCMessage *message, struct hr_packer *out);

static inline struct hr_span hr_span_of_binary(ProtobufCBinaryData data)
{
    return data.len == 0 ? HR_SPAN("") : (struct hr_span){(const char *)data.data, data.len};
}

/* For packing, which only reads it. */
static inline ProtobufCBinaryData hr_binary_of_span(struct hr_span text)
{
    union {
        const char *text;
        uint8_t *data;
    } at = {text.at};
    return (ProtobufCBinaryData){text.bytes, at.data};
}

#endif
