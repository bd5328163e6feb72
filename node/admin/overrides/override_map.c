#include "node/admin/overrides/override_map.h"

#include "node/admin/fields.h"
#include "rpc/api/hex.h"

static void pack_text_or_nil(const char *key, struct hr_span text, struct hr_packer *out)
{
    hr_pack_key(out, key);
    if (text.bytes > 0) {
        hr_pack_text(out, text);
    } else {
        hr_pack_nil(out);
    }
}

void hr_override_pack_id(const char *key, const struct hr_override_entry *entry, struct hr_packer *out)
{
    char digits[HR_LEASE_TEXT_BYTES] = {0};
    if (entry != NULL) {
        hr_hex_write(entry->id, digits);
    }
    pack_text_or_nil(key, (struct hr_span){digits, entry != NULL ? sizeof(digits) : 0}, out);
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
    hr_pack_map(out, 7);
    hr_override_pack_id("id", entry, out);
    pack_text_or_nil("limit", limit, out);
    hr_pack_number_field(out, "amount", entry->amount);
    hr_pack_key(out, "ttl_ms");
    if (entry->ends_at != HR_OVERRIDE_FOREVER) {
        hr_pack_whole(out, (uint64_t)hr_ms_ceil(hr_clamp_time(entry->ends_at - now.ns)));
    } else {
        hr_pack_nil(out);
    }
    pack_text_or_nil("note", (struct hr_span){entry->note, entry->note_bytes}, out);
    hr_pack_number_field(out, "set_at_ms", entry->version / (uint64_t)HR_NS_PER_MS);
    hr_pack_text_field(out, "state", states[state]);
}
