#include "base/le.h"
#include "node/door/envoy/envoy.h"
#include "rpc/api/hex.h"
#include "rpc/msgpack/pack_msgpack.h"

#define PLAIN_BYTES_MAX (HR_ATTRIBUTE_VALUE_BYTES_MAX - 1 - HR_LEASE_TEXT_BYTES)

struct hr_id128 hr_envoy_hash_more(struct hr_id128 hash, struct hr_span text)
{
    struct hr_hash_key key;
    struct hr_le_writer writer = hr_le_writer_of(key.bytes, sizeof(key.bytes));
    hr_le_write_id(&writer, hash);
    return hr_keyed_hash(&key, text.at, text.bytes);
}

static void put_part(struct hr_packer *key, uint8_t separator, struct hr_span text)
{
    static const uint8_t digits[] = "0123456789ABCDEF";
    hr_pack_byte(key, separator);
    for (size_t i = 0; i < text.bytes && hr_packer_fits(key); i++) {
        uint8_t byte = (uint8_t)text.at[i];
        if (byte >= ' ' && byte <= '~' && byte != '%' && byte != '|' && byte != '=') {
            hr_pack_byte(key, byte);
            continue;
        }
        hr_pack_byte(key, '%');
        hr_pack_byte(key, digits[byte >> 4]);
        hr_pack_byte(key, digits[byte & 0xf]);
    }
}

/* path: the domain's node and one for each entry, or NULL. */
static struct hr_span value_at(const struct hr_envoy_descriptor *descriptor, const struct hr_envoy_node *const *path,
                               size_t index)
{
    return path != NULL && path[index + 1]->is_shared ? path[index + 1]->value : descriptor->entries[index].value;
}

struct hr_span hr_envoy_counter_key(struct hr_span domain, const struct hr_envoy_descriptor *descriptor,
                                    const struct hr_envoy_node *node, char room[HR_ATTRIBUTE_VALUE_BYTES_MAX])
{
    const struct hr_envoy_node *nodes[HR_ENVOY_DEPTH_MAX + 1];
    const struct hr_envoy_node *const *path = hr_envoy_node_path(node, nodes) > descriptor->entry_count ? nodes : NULL;
    struct hr_packer key = {.at = room, .room = PLAIN_BYTES_MAX};
    hr_pack_raw(&key, "envoy", 5);
    put_part(&key, '|', domain);
    for (size_t i = 0; i < descriptor->entry_count && hr_packer_fits(&key); i++) {
        put_part(&key, '|', descriptor->entries[i].key);
        put_part(&key, '=', value_at(descriptor, path, i));
    }
    if (hr_packer_fits(&key)) {
        return hr_packer_bytes(&key);
    }
    struct hr_id128 hash = hr_envoy_hash_more((struct hr_id128){0, 0}, domain);
    for (size_t i = 0; i < descriptor->entry_count; i++) {
        hash = hr_envoy_hash_more(hr_envoy_hash_more(hash, descriptor->entries[i].key), value_at(descriptor, path, i));
    }
    room[PLAIN_BYTES_MAX] = '#';
    hr_hex_write(hash, room + PLAIN_BYTES_MAX + 1);
    return (struct hr_span){room, HR_ATTRIBUTE_VALUE_BYTES_MAX};
}
