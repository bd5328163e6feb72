#include <string.h>

#include "base/assert.h"
#include "base/minmax.h"
#include "base/utf8.h"
#include "node/admin/admin.h"
#include "node/admin/dashboard/dashboard.h"
#include "rpc/api/hex.h"

/* An id may be in any of so many neighbouring entries. */
#define SET_ENTRIES 4U

/* Denials of about the same age are ranked by their number. */
#define AGE_STEP_NS (10 * HR_NS_PER_S)

/* --- the table --- */

static size_t set_of(uint32_t count, struct hr_id128 id)
{
    return (size_t)(id.lo % (count / SET_ENTRIES)) * SET_ENTRIES;
}

static bool is_recent(const struct hr_sighting *sighting, hr_ns now)
{
    return sighting->decisions > 0 && now - sighting->seen_at < HR_HISTORY_NS;
}

const struct hr_sighting *hr_sightings_find(const struct hr_sighting *table, uint32_t count, struct hr_id128 id)
{
    const struct hr_sighting *set = &table[set_of(count, id)];
    for (uint32_t i = 0; i < SET_ENTRIES; i++) {
        if (hr_id128_equal(set[i].id, id) && set[i].decisions > 0) {
            return &set[i];
        }
    }
    return NULL;
}

struct hr_sighting *hr_sightings_note(struct hr_sighting *table, uint32_t count, struct hr_id128 id,
                                      const struct hr_observation *observation)
{
    const hr_ns now = observation->now.steady;
    struct hr_sighting *set = &table[set_of(count, id)], *entry = set;
    for (uint32_t i = 1; i < SET_ENTRIES && !hr_id128_equal(entry->id, id); i++) {
        bool is_better = hr_id128_equal(set[i].id, id) || set[i].decisions == 0 ||
                         (entry->decisions > 0 && set[i].seen_at < entry->seen_at);
        if (is_better) {
            entry = &set[i];
        }
    }
    if (!hr_id128_equal(entry->id, id) || !is_recent(entry, now)) {
        entry->id = id;
        entry->decisions = entry->used = entry->capacity = 0;
        entry->rename_at = now;
    }
    entry->seen_at = now;
    entry->decisions += HR_PPM / observation->rate_ppm;
    return entry;
}

/* --- names --- */

/* `end`: up to where the packer may be filled. A value is never cut, as it would then name another key. */
static bool add_attribute(struct hr_packer *out, size_t end, const struct hr_attribute *attribute, bool is_shown)
{
    const size_t heads = 4, name_end = out->wanted + heads + attribute->name.bytes;
    if (name_end > end) {
        return false;
    }
    hr_pack_text(out, attribute->name);
    if (is_shown && name_end + attribute->value.bytes <= end && hr_utf8_is_valid(attribute->value)) {
        hr_pack_text(out, attribute->value);
    } else {
        hr_pack_nil(out);
    }
    return true;
}

static bool is_among(const struct hr_attribute *attribute, const struct hr_key_attributes *key)
{
    bool is = false;
    for (uint32_t i = 0; i < key->count; i++) {
        is |= hr_span_equal(key->at[i].name, attribute->name) && hr_span_equal(key->at[i].value, attribute->value);
    }
    return is;
}

void hr_key_name_write(struct hr_key_name *name, const struct hr_key_attributes *key,
                       const struct hr_observation *observation, const struct hr_safe_attributes *safe)
{
    struct hr_packer out = {name->packed, sizeof(name->packed), 1};
    uint32_t count = 0;
    for (uint32_t i = 0; i < key->count; i++) {
        count += add_attribute(&out, out.room - 1, &key->at[i], hr_attribute_is_safe(safe, key->at[i].name));
    }
    hr_pack_map(&(struct hr_packer){name->packed, 1, 0}, count);
    name->key_bytes = (uint8_t)out.wanted++;
    count = 0;
    for (uint32_t i = 0; i < observation->attribute_count && count < HR_KEY_ATTRIBUTES_MAX; i++) {
        const struct hr_attribute *other = &observation->attributes[i];
        if (hr_attribute_is_safe(safe, other->name) && !is_among(other, key)) {
            count += add_attribute(&out, out.room, other, true);
        }
    }
    hr_pack_map(&(struct hr_packer){name->packed + name->key_bytes, 1, 0}, count);
    hr_assert(hr_packer_fits(&out));
    name->bytes = (uint8_t)out.wanted;
}

void hr_key_name_add(const struct hr_key_name *name, struct hr_map *map)
{
    hr_pack_raw(hr_map_add(map, "key"), name->packed, name->key_bytes);
    hr_pack_raw(hr_map_add(map, "attributes"), name->packed + name->key_bytes, (size_t)name->bytes - name->key_bytes);
}

/* --- lists --- */

static uint64_t rank_of(const struct hr_sighting *sighting, hr_ns now)
{
    if (sighting->capacity > 0) {
        return sighting->used * 1000 / sighting->capacity; /* `used` is below 2^53 */
    }
    const uint64_t steps_left = (uint64_t)((HR_HISTORY_NS - (now - sighting->seen_at)) / AGE_STEP_NS);
    return steps_left << 48 | hr_min(sighting->decisions, (UINT64_C(1) << 48) - 1);
}

/* Several workers may have seen one key. This takes it out of the list, and adds the two up. */
static struct hr_sighting merged(struct hr_sighting_list *list, const struct hr_sighting *sighting)
{
    for (uint32_t i = 0; i < list->count; i++) {
        if (hr_id128_equal(list->at[i].id, sighting->id)) {
            struct hr_sighting sum = list->at[i].seen_at > sighting->seen_at ? list->at[i] : *sighting;
            sum.decisions = list->at[i].decisions + sighting->decisions;
            memmove(&list->at[i], &list->at[i + 1], (--list->count - i) * sizeof(sum));
            return sum;
        }
    }
    return *sighting;
}

void hr_sighting_list_add(struct hr_sighting_list *list, const struct hr_sighting *table, hr_ns now)
{
    for (uint32_t i = 0; i < HR_SIGHTINGS_MAX; i++) {
        if (!is_recent(&table[i], now)) {
            continue;
        }
        const struct hr_sighting one = merged(list, &table[i]);
        const uint64_t rank = rank_of(&one, now);
        uint32_t at = list->count;
        for (; at > 0 && rank_of(&list->at[at - 1], now) < rank; at--) {
            list->at[at] = list->at[at - 1];
        }
        list->at[at] = one;
        list->count = hr_min(list->count + 1, HR_SIGHTINGS_LISTED_MAX);
    }
}

static void pack_sighting(const struct hr_sighting *sighting, hr_ns now, struct hr_packer *out)
{
    char hex[HR_LEASE_TEXT_BYTES];
    struct hr_map map = hr_map_begin(out);
    hr_hex_write(sighting->id, hex);
    hr_map_add_span(&map, "counter", (struct hr_span){hex, sizeof(hex)});
    hr_map_add_text(&map, "limit", sighting->limit);
    hr_key_name_add(&sighting->name, &map);
    hr_map_add_number(&map, "age_ms", hr_ms_between(sighting->seen_at, now));
    if (sighting->capacity > 0) {
        hr_map_add_number(&map, "used", sighting->used);
        hr_map_add_number(&map, "amount", sighting->capacity);
    } else {
        hr_map_add_number(&map, "denied", sighting->decisions);
        hr_map_add_text(&map, "reason",
                        sighting->reason == HR_REASON_NONE ? "limit" : hr_reason_name(sighting->reason));
    }
}

void hr_sighting_list_pack(const struct hr_sighting_list *list, hr_ns now, size_t bytes_max, struct hr_packer *out)
{
    struct hr_packer size = {0};
    uint32_t count = 0;
    for (; count < list->count; count++) {
        pack_sighting(&list->at[count], now, &size);
        if (size.wanted > bytes_max) {
            break;
        }
    }
    hr_pack_array(out, count);
    for (uint32_t i = 0; i < count; i++) {
        pack_sighting(&list->at[i], now, out);
    }
}
