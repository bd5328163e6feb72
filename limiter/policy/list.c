#include "limiter/policy/list.h"

#include <endian.h>
#include <string.h>

#include "base/hash.h"
#include "limiter/policy/fold.h"

/* Most values are in no list. Their lookups read only the tags, which are small enough to stay in the cache.
 * Record layout: length (2 bytes) and text; or NETWORK, family (1), prefix length (1) and address. */
#define NETWORK 0xffU
#define PREFIXES_MAX 129

enum hr_err hr_list_entry_parse(struct hr_span text, struct hr_list_entry *ret_entry)
{
    struct hr_list_entry entry = {.text = text};
    if (text.bytes == 0 || !hr_attribute_value_is_valid(text)) {
        return HR_E_INVALID;
    }
    if (!hr_ip_parse(hr_trim(text), &entry.network) && hr_cidr_parse(hr_trim(text), &entry.network) == HR_E_RANGE) {
        return HR_E_RANGE;
    }
    *ret_entry = entry;
    return HR_OK;
}

struct hr_list_probe hr_list_probe_of(struct hr_span value, bool ignores_case)
{
    struct hr_list_probe probe = {.text = value, .ignores_case = ignores_case};
    (void)hr_ip_parse(value, &probe.address); /* on failure the value is looked up as text */
    return probe;
}

bool hr_list_entry_matches(const struct hr_list_entry *entry, const struct hr_list_probe *probe)
{
    char folded[HR_ATTRIBUTE_VALUE_BYTES_MAX];
    if (entry->network.family_bytes != 0) {
        return hr_cidr_contains(&entry->network, &probe->address);
    }
    struct hr_span text = probe->ignores_space ? hr_trim(entry->text) : entry->text;
    return hr_span_equal(probe->ignores_case ? hr_fold_case(text, folded) : text, probe->text);
}

/* Hashes the trimmed and folded text, so that one table serves attributes with and without trim and fold_case. */
static uint64_t hash_of_text(struct hr_span text)
{
    char buffer[HR_ATTRIBUTE_VALUE_BYTES_MAX];
    struct hr_span folded = hr_fold_case(hr_trim(text), buffer);
    return hr_plain_hash(folded.at, folded.bytes, 0);
}

/* The finalizer of SplitMix64 (Steele et al. 2014). */
static uint64_t mix(uint64_t bits)
{
    bits = (bits ^ bits >> 30) * UINT64_C(0xbf58476d1ce4e5b9);
    bits = (bits ^ bits >> 27) * UINT64_C(0x94d049bb133111eb);
    return bits ^ bits >> 31;
}

/* An address as two integers, so that hashing each of its prefixes takes only a few instructions. */
struct halves {
    uint64_t high, low;
};

static struct halves halves_of(const struct hr_cidr *address)
{
    uint64_t halves[2];
    memcpy(halves, address->address, sizeof(halves));
    return (struct halves){be64toh(halves[0]), be64toh(halves[1])};
}

static uint64_t hash_of_network(struct halves address, unsigned bits)
{
    if (bits <= 64) {
        return mix((bits == 0 ? 0 : address.high >> (64 - bits)) + bits * UINT64_C(0x9e3779b97f4a7c15));
    }
    return mix(mix(address.high + bits) ^ address.low >> (128 - bits));
}

static size_t record_bytes(const struct hr_list_entry *entry)
{
    return entry->network.family_bytes != 0 ? 3U + entry->network.family_bytes : 2 + entry->text.bytes;
}

static void write_record(uint8_t *record, const struct hr_list_entry *entry)
{
    if (entry->network.family_bytes != 0) {
        record[0] = NETWORK;
        record[1] = entry->network.family_bytes;
        record[2] = entry->network.prefix_bits;
        memcpy(record + 3, entry->network.address, entry->network.family_bytes);
        return;
    }
    record[0] = (uint8_t)(entry->text.bytes >> 8);
    record[1] = (uint8_t)entry->text.bytes;
    memcpy(record + 2, entry->text.at, entry->text.bytes);
}

static struct hr_list_entry entry_in(const struct hr_list *list, uint64_t slot)
{
    const uint8_t *record = list->records + list->offsets[slot];
    struct hr_list_entry entry = {.text = HR_SPAN("")};
    if (record[0] == NETWORK) {
        entry.network.family_bytes = record[1];
        entry.network.prefix_bits = record[2];
        memcpy(entry.network.address, record + 3, record[1]);
    } else {
        entry.text = (struct hr_span){(const char *)record + 2, (size_t)record[0] << 8 | record[1]};
    }
    return entry;
}

struct hr_list_entry hr_list_entry_near(const struct hr_list *list, uint32_t number)
{
    while (list->tags[number & list->slot_mask] == 0) {
        number++;
    }
    return entry_in(list, number & list->slot_mask);
}

static uint8_t tag_of(uint64_t hash)
{
    return (uint8_t)(hash >> 56 == 0 ? 1 : hash >> 56);
}

/* The load factor is at most one half. */
static uint32_t slot_count(const struct hr_list_size *size)
{
    uint32_t count = 2;
    while (count < 2 * size->entry_count) {
        count *= 2;
    }
    return count;
}

void hr_list_measure(struct hr_list_size *size, const struct hr_list_entry *entry)
{
    size->entry_count++;
    size->record_bytes += record_bytes(entry);
}

size_t hr_list_bytes(const struct hr_list_size *size)
{
    return slot_count(size) * (sizeof(uint32_t) + sizeof(uint8_t)) + size->record_bytes;
}

void hr_list_init(struct hr_list *list, struct hr_span name, const struct hr_list_size *size, void *memory)
{
    uint32_t count = slot_count(size), *offsets = memory;
    uint8_t *tags = (uint8_t *)(offsets + count);
    *list = (struct hr_list){
        .name = name, .slot_mask = count - 1, .tags = tags, .offsets = offsets, .records = tags + count};
}

static void add_prefix(struct hr_list *list, const struct hr_cidr *network)
{
    unsigned family = network->family_bytes == 16;
    if (memchr(list->prefixes[family], network->prefix_bits, list->prefix_count[family]) == NULL) {
        list->prefixes[family][list->prefix_count[family]++] = network->prefix_bits;
    }
}

static bool is_same(const struct hr_list_entry *a, const struct hr_list_entry *b)
{
    return memcmp(&a->network, &b->network, sizeof(a->network)) == 0 &&
           (a->network.family_bytes != 0 || hr_span_equal(a->text, b->text));
}

void hr_list_add(struct hr_list *list, const struct hr_list_entry *entry)
{
    bool is_network = entry->network.family_bytes != 0;
    uint64_t hash = is_network ? hash_of_network(halves_of(&entry->network), entry->network.prefix_bits)
                               : hash_of_text(entry->text);
    uint64_t at = hash & list->slot_mask;
    for (; list->tags[at] != 0; at = (at + 1) & list->slot_mask) {
        if (list->tags[at] == tag_of(hash)) {
            struct hr_list_entry other = entry_in(list, at);
            if (is_same(&other, entry)) {
                return;
            }
        }
    }
    list->tags[at] = tag_of(hash);
    list->offsets[at] = (uint32_t)list->record_bytes;
    write_record(list->records + list->record_bytes, entry);
    list->digest += hr_plain_hash(list->records + list->record_bytes, record_bytes(entry), 0);
    list->record_bytes += record_bytes(entry);
    list->entry_count++;
    if (is_network) {
        add_prefix(list, &entry->network);
    }
}

static bool has_with_hash(const struct hr_list *list, uint64_t hash, const struct hr_list_probe *probe,
                          const struct hr_list_filter *filter)
{
    for (uint64_t at = hash & list->slot_mask; list->tags[at] != 0; at = (at + 1) & list->slot_mask) {
        if (list->tags[at] == tag_of(hash)) {
            struct hr_list_entry entry = entry_in(list, at);
            if (hr_list_entry_matches(&entry, probe) &&
                (filter == NULL || !filter->is_removed(filter->context, &entry))) {
                return true;
            }
        }
    }
    return false;
}

/* In a long list each prefix length may cause a cache miss, so all slots are prefetched before the first is read. */
static bool has_address(const struct hr_list *list, const struct hr_list_probe *probe,
                        const struct hr_list_filter *filter)
{
    uint64_t hashes[PREFIXES_MAX];
    unsigned family = probe->address.family_bytes == 16, count = list->prefix_count[family];
    struct halves address = halves_of(&probe->address);
    for (unsigned i = 0; i < count; i++) {
        hashes[i] = hash_of_network(address, list->prefixes[family][i]);
        __builtin_prefetch(&list->tags[hashes[i] & list->slot_mask]);
    }
    for (unsigned i = 0; i < count; i++) {
        if (has_with_hash(list, hashes[i], probe, filter)) {
            return true;
        }
    }
    return false;
}

bool hr_list_has(const struct hr_list *list, const struct hr_list_probe *probe, const struct hr_list_filter *filter)
{
    if (list->entry_count == 0 || probe->text.bytes > HR_ATTRIBUTE_VALUE_BYTES_MAX) {
        return false;
    }
    return probe->address.family_bytes != 0 ? has_address(list, probe, filter)
                                            : has_with_hash(list, hash_of_text(probe->text), probe, filter);
}
