#include "node/door/envoy/grpc/arena_protobuf.h"

#include <stdlib.h>

#include "base/minmax.h"

#define BLOCK_BYTES_MIN (64U << 10)

struct hr_arena_block {
    struct hr_arena_block *next;
    alignas(max_align_t) char bytes[];
};

void hr_arena_init(struct hr_arena *arena)
{
    arena->free_at = arena->first;
    arena->free_bytes = sizeof(arena->first);
    arena->heap_bytes = 0;
    arena->blocks = NULL;
}

void hr_arena_deinit(struct hr_arena *arena)
{
    while (arena->blocks != NULL) {
        struct hr_arena_block *block = arena->blocks;
        arena->blocks = block->next;
        free(block);
    }
}

static bool add_block(struct hr_arena *arena, size_t bytes)
{
    bytes = hr_max(bytes, BLOCK_BYTES_MIN);
    if (bytes > HR_ARENA_HEAP_BYTES_MAX - arena->heap_bytes) {
        return false;
    }
    struct hr_arena_block *block = malloc(sizeof(*block) + bytes);
    if (block == NULL) {
        return false;
    }
    block->next = arena->blocks;
    arena->blocks = block;
    arena->heap_bytes += bytes;
    arena->free_at = block->bytes;
    arena->free_bytes = bytes;
    return true;
}

void *hr_arena_take(struct hr_arena *arena, size_t bytes)
{
    const size_t align = alignof(max_align_t);
    if (bytes > HR_ARENA_HEAP_BYTES_MAX) {
        return NULL;
    }
    bytes = (bytes + align - 1) & ~(align - 1);
    if (bytes > arena->free_bytes && !add_block(arena, bytes)) {
        return NULL;
    }
    void *taken = arena->free_at;
    arena->free_at += bytes;
    arena->free_bytes -= bytes;
    return taken;
}

static void *take(void *arena, size_t bytes)
{
    return hr_arena_take(arena, bytes);
}

static void keep(void *arena, void *taken)
{
    (void)arena;
    (void)taken;
}

void *hr_arena_unpack(struct hr_arena *arena, const ProtobufCMessageDescriptor *type, struct hr_span bytes)
{
    ProtobufCAllocator allocator = {take, keep, arena};
    return protobuf_c_message_unpack(type, &allocator, bytes.bytes, (const uint8_t *)bytes.at);
}

void hr_protobuf_pack(const ProtobufCMessage *message, struct hr_packer *out)
{
    size_t start = out->wanted;
    out->wanted += protobuf_c_message_get_packed_size(message);
    if (hr_packer_fits(out)) {
        (void)protobuf_c_message_pack(message, (uint8_t *)out->at + start);
    }
}
