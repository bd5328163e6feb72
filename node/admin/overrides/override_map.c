#include "node/admin/overrides/overrides.h"
#include "rpc/api/hex.h"

static void add_text_or_nil(struct hr_map *map, const char *key, struct hr_span text)
{
    if (text.bytes > 0) {
        hr_map_add_span(map, key, text);
    } else {
        hr_map_add_nil(map, key);
    }
}

void hr_override_add_id(struct hr_map *map, const char *key, const struct hr_override_entry *entry)
{
    char digits[HR_LEASE_TEXT_BYTES] = {0};
    if (entry != NULL) {
        hr_hex_write(entry->id, digits);
    }
    add_text_or_nil(map, key, (struct hr_span){digits, entry != NULL ? sizeof(digits) : 0});
}

void hr_override_pack(const struct hr_limiter *limiter, const struct hr_override_entry *entry, struct hr_wall now,
                      struct hr_packer *out)
{
    static const char *const states[] = {[HR_OVERRIDE_ACTIVE] = "active",
                                         [HR_OVERRIDE_NO_LIMIT] = "no_limit",
                                         [HR_OVERRIDE_OTHER_KEY] = "other_key",
                                         [HR_OVERRIDE_UNSUPPORTED] = "unsupported"};
    struct hr_span limit;
    enum hr_override_state state = hr_override_state(limiter, entry, &limit);
    struct hr_map map = hr_map_begin(out);
    hr_override_add_id(&map, "id", entry);
    add_text_or_nil(&map, "limit", limit);
    hr_map_add_number(&map, "amount", entry->amount);
    if (entry->ends_at != HR_OVERRIDE_FOREVER) {
        hr_map_add_number(&map, "ttl_ms", (uint64_t)hr_ms_ceil(hr_clamp_time(entry->ends_at - now.ns)));
    } else {
        hr_map_add_nil(&map, "ttl_ms");
    }
    add_text_or_nil(&map, "note", (struct hr_span){entry->note, entry->note_bytes});
    hr_map_add_number(&map, "set_at_ms", entry->version / (uint64_t)HR_NS_PER_MS);
    hr_map_add_text(&map, "state", states[state]);
}
