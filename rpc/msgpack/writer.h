/* Writer: MessagePack maps and arrays that count their own entries.
 *
 * Adding an entry rewrites the header, always in its shortest form, so there is no call that ends a container. When
 * the header grows, the entries are moved: a nested container must be complete before its parent gets the next entry.
 * What does not fit is counted, as in pack_msgpack.h.
 *
 * Thread: any. Pure. Memory: the packer's. */
#ifndef HR_RPC_MSGPACK_WRITER_H
#define HR_RPC_MSGPACK_WRITER_H

#include "rpc/msgpack/pack_msgpack.h"

struct hr_container {
    struct hr_packer *out;
    size_t head_at, head_bytes;
    uint32_t count;
};

struct hr_array {
    struct hr_container container;
};

struct hr_map {
    struct hr_container container;
};

struct hr_array hr_array_begin(struct hr_packer *out);
struct hr_map hr_map_begin(struct hr_packer *out);

/* Both add an entry, and return the packer, into which the caller packs exactly one value. */
struct hr_packer *hr_array_add(struct hr_array *array);
struct hr_packer *hr_map_add(struct hr_map *map, const char *key);

void hr_map_add_nil(struct hr_map *map, const char *key);
void hr_map_add_flag(struct hr_map *map, const char *key, bool flag);
void hr_map_add_number(struct hr_map *map, const char *key, uint64_t number); /* capped at HR_ANSWER_MAX */
void hr_map_add_text(struct hr_map *map, const char *key, const char *text);  /* nil for NULL */
void hr_map_add_span(struct hr_map *map, const char *key, struct hr_span text);

#endif
