#include "rpc/msgpack/writer.h"

#include "base/minmax.h"
#include "base/units.h"

#define HEAD_BYTES_MAX 5

typedef void head_packer(struct hr_packer *packer, uint32_t count);

/* Replaces the header with the one for container->count entries. */
static void write_head(struct hr_container *container, head_packer *pack_head)
{
    struct hr_packer *out = container->out;
    char bytes[HEAD_BYTES_MAX];
    struct hr_packer head = {.at = bytes, .room = sizeof(bytes)};
    pack_head(&head, container->count);
    hr_assert(out->wanted >= container->head_at + container->head_bytes); /* the packer was not rewound */
    const size_t entry_bytes = out->wanted - container->head_at - container->head_bytes;
    out->wanted = container->head_at + head.wanted + entry_bytes;
    if (hr_packer_fits(out)) {
        char *at = out->at + container->head_at;
        if (head.wanted > container->head_bytes) {
            memmove(at + head.wanted, at + container->head_bytes, entry_bytes);
        }
        memcpy(at, head.at, head.wanted);
    }
    container->head_bytes = head.wanted;
}

struct hr_array hr_array_begin(struct hr_packer *out)
{
    struct hr_array array = {{.out = out, .head_at = out->wanted}};
    write_head(&array.container, hr_pack_array);
    return array;
}

struct hr_map hr_map_begin(struct hr_packer *out)
{
    struct hr_map map = {{.out = out, .head_at = out->wanted}};
    write_head(&map.container, hr_pack_map);
    return map;
}

struct hr_packer *hr_array_add(struct hr_array *array)
{
    array->container.count++;
    write_head(&array->container, hr_pack_array);
    return array->container.out;
}

struct hr_packer *hr_map_add(struct hr_map *map, const char *key)
{
    map->container.count++;
    write_head(&map->container, hr_pack_map);
    hr_pack_text(map->container.out, hr_span_of(key));
    return map->container.out;
}

void hr_map_add_nil(struct hr_map *map, const char *key)
{
    hr_pack_nil(hr_map_add(map, key));
}

void hr_map_add_flag(struct hr_map *map, const char *key, bool flag)
{
    hr_pack_bool(hr_map_add(map, key), flag);
}

void hr_map_add_number(struct hr_map *map, const char *key, uint64_t number)
{
    hr_pack_whole(hr_map_add(map, key), hr_min(number, (uint64_t)HR_ANSWER_MAX));
}

void hr_map_add_text(struct hr_map *map, const char *key, const char *text)
{
    if (text != NULL) {
        hr_map_add_span(map, key, hr_span_of(text));
    } else {
        hr_map_add_nil(map, key);
    }
}

void hr_map_add_span(struct hr_map *map, const char *key, struct hr_span text)
{
    hr_pack_text(hr_map_add(map, key), text);
}
