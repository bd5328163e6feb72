#include "limiter/signal/list_edits.h"

#include <string.h>

#include "base/assert.h"
#include "base/le.h"
#include "base/minmax.h"
#include "limiter/policy/fold.h"

#define ID_INPUT_BYTES (1 + HR_LIMIT_NAME_BYTES_MAX + 2 + HR_ATTRIBUTE_VALUE_BYTES_MAX)
#define NO_PREFIX (-1)
#define VERSION_MAX ((uint64_t)INT64_MAX) /* leaves room for further edits */

/* --- identity --- */

static uint32_t list_hash(struct hr_span name)
{
    return (uint32_t)hr_plain_hash(name.at, name.bytes, 0);
}

/* A spelling has one hash for case and one for surrounding white space, so that a lookup can ignore either. */
#define SPELLING_CASE UINT64_C(0xffffffff00000000)
#define SPELLING_SPACE UINT64_C(0x00000000ffffffff)

static uint64_t spelling_of(struct hr_span text)
{
    struct hr_span inner = hr_trim(text);
    size_t before = (size_t)(inner.at - text.at), after = text.bytes - before - inner.bytes;
    uint64_t space = hr_plain_hash(inner.at + inner.bytes, after, hr_plain_hash(text.at, before, 0));
    return (hr_plain_hash(inner.at, inner.bytes, 0) & SPELLING_CASE) | (space & SPELLING_SPACE);
}

/* An edit with only the fields that identify its entry. */
static struct hr_list_edit key_of(struct hr_span list, const struct hr_list_entry *entry)
{
    static const struct hr_hash_key no_secret = {{0}}; /* edits must survive a change of the cluster's secret */
    const struct hr_cidr *network = &entry->network;
    struct hr_list_edit key = {.family_bytes = network->family_bytes};
    uint8_t input[ID_INPUT_BYTES];
    struct hr_le_writer writer = hr_le_writer_of(input, sizeof(input));
    key.prefix_bits = network->family_bytes == 0 ? 0 : network->prefix_bits;
    hr_le_write_u8(&writer, (uint8_t)list.bytes);
    hr_le_write_bytes(&writer, list.at, list.bytes);
    hr_le_write_u8(&writer, key.family_bytes);
    hr_le_write_u8(&writer, key.prefix_bits);
    for (unsigned bit = 0; bit < key.prefix_bits; bit += 8) {
        unsigned kept = key.prefix_bits - bit < 8 ? key.prefix_bits - bit : 8;
        hr_le_write_u8(&writer, network->address[bit / 8] & (uint8_t)(0xff00U >> kept));
    }
    if (key.family_bytes == 0) {
        char buffer[HR_ATTRIBUTE_VALUE_BYTES_MAX];
        struct hr_span folded = hr_fold_case(hr_trim(entry->text), buffer);
        hr_le_write_bytes(&writer, folded.at, folded.bytes);
        key.spelling = spelling_of(entry->text);
    }
    key.id = hr_keyed_hash(&no_secret, input, writer.used);
    return key;
}

/* --- table --- */

static uint32_t segment_of(struct hr_id128 id)
{
    return (uint32_t)(id.lo % HR_LIVE_SEGMENTS);
}

static struct hr_list_edit *edits_of(const struct hr_list_edits *edits, uint32_t segment)
{
    return &edits->all[(size_t)segment * HR_LIST_SEGMENT_EDITS_MAX];
}

static bool is_before(const struct hr_list_edit *a, const struct hr_list_edit *b)
{
    if (a->id.hi != b->id.hi) {
        return a->id.hi < b->id.hi;
    }
    return a->id.lo != b->id.lo ? a->id.lo < b->id.lo : a->spelling < b->spelling;
}

/* A range of edits in one segment. seek() returns those at or after the key. */
struct range {
    struct hr_list_edit *at, *end;
};

static struct range seek(const struct hr_list_edits *edits, const struct hr_list_edit *key)
{
    uint32_t segment = segment_of(key->id), low = 0, high = edits->table.segments[segment].count;
    struct hr_list_edit *all = edits_of(edits, segment);
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        if (is_before(&all[middle], key)) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return (struct range){all + low, all + edits->table.segments[segment].count};
}

static const struct hr_list_edit *find(const struct hr_list_edits *edits, const struct hr_list_edit *key)
{
    struct range range = seek(edits, key);
    return range.at < range.end && !is_before(key, range.at) ? range.at : NULL;
}

static uint64_t checksum_of(const struct hr_list_edit *edit)
{
    uint8_t bytes[5 * 8];
    struct hr_le_writer writer = hr_le_writer_of(bytes, sizeof(bytes));
    hr_le_write_u64(&writer, edit->spelling);
    hr_le_write_u64(&writer, edit->version);
    hr_le_write_i64(&writer, edit->removed_until);
    hr_le_write_i64(&writer, edit->added_until);
    hr_le_write_i64(&writer, edit->keep_until);
    return hr_plain_hash(bytes, sizeof(bytes), edit->id.hi);
}

static int64_t live_until(const struct hr_list_edit *edit)
{
    return hr_max(edit->added_until, edit->removed_until);
}

static bool is_live(const struct hr_list_edit *edit, struct hr_wall now)
{
    return edit != NULL && now.ns < live_until(edit);
}

/* When expire_segment must next look at the edit. */
static int64_t due_at(const struct hr_list_edit *edit)
{
    return edit->is_counted ? live_until(edit) : edit->keep_until;
}

/* Adds an edit to the counts and the checksum (step 1), or removes it from them (step -1). */
static void account(struct hr_list_edits *edits, const struct hr_list_edit *edit, int step)
{
    struct hr_live_segment *segment = &edits->table.segments[segment_of(edit->id)];
    uint32_t *of_kind = edit->family_bytes == 0 ? &edits->text_count
                                                : &edits->prefix_counts[edit->family_bytes != 4][edit->prefix_bits];
    *of_kind += (uint32_t)step;
    edits->live_count += edit->is_counted ? (uint32_t)step : 0;
    hr_live_table_account(&edits->table, segment, checksum_of(edit), step);
}

static bool is_older(const struct hr_list_edit *a, const struct hr_list_edit *b)
{
    return a->version != b->version ? a->version < b->version : is_before(a, b);
}

/* Makes room in a full segment by evicting its oldest tombstone. False: it has none, or the edit is an older one. */
static bool evict_for(struct hr_list_edits *edits, const struct hr_list_edit *edit, struct hr_wall now)
{
    struct hr_list_edit *all = edits_of(edits, segment_of(edit->id)), *end = all + HR_LIST_SEGMENT_EDITS_MAX;
    struct hr_list_edit *oldest = NULL;
    hr_assert(edits->table.segments[segment_of(edit->id)].count == HR_LIST_SEGMENT_EDITS_MAX);
    for (struct hr_list_edit *at = all; at < end; at++) {
        if (!is_live(at, now) && (oldest == NULL || is_older(at, oldest))) {
            oldest = at;
        }
    }
    if (oldest == NULL || (!is_live(edit, now) && is_older(edit, oldest))) {
        return false;
    }
    account(edits, oldest, -1);
    memmove(oldest, oldest + 1, (size_t)(end - oldest - 1) * sizeof(*oldest));
    return true;
}

/* Inserts the edit, or replaces the edit of the same entry. False: there is no room. */
static bool put(struct hr_list_edits *edits, const struct hr_list_edit *edit, struct hr_wall now)
{
    struct hr_live_segment *segment = &edits->table.segments[segment_of(edit->id)];
    const bool is_new = find(edits, edit) == NULL;
    if (is_new && segment->count == HR_LIST_SEGMENT_EDITS_MAX && !evict_for(edits, edit, now)) {
        return false;
    }

    struct range range = seek(edits, edit);
    if (is_new) {
        memmove(range.at + 1, range.at, (size_t)(range.end - range.at) * sizeof(*range.at));
    } else {
        account(edits, range.at, -1);
    }
    *range.at = *edit;
    range.at->is_counted = is_live(edit, now);
    segment->due_at = segment->count == 0 ? due_at(range.at) : hr_min(segment->due_at, due_at(range.at));
    account(edits, range.at, 1);
    edits->latest = hr_max(edit->version, edits->latest);
    return true;
}

static void expire_segment(struct hr_list_edits *edits, uint32_t number, struct hr_wall now)
{
    struct hr_live_segment *segment = &edits->table.segments[number];
    struct hr_list_edit *all = edits_of(edits, number);
    uint32_t count = segment->count, kept = 0;
    segment->due_at = HR_LIST_FOREVER;
    for (uint32_t i = 0; i < count; i++) {
        if (all[i].is_counted && !is_live(&all[i], now)) {
            all[i].is_counted = false;
            edits->live_count--;
        }
        if (all[i].keep_until <= now.ns) {
            account(edits, &all[i], -1);
        } else {
            segment->due_at = hr_min(segment->due_at, due_at(&all[i]));
            all[kept++] = all[i];
        }
    }
}

void hr_list_edits_expire(struct hr_list_edits *edits, struct hr_wall now)
{
    for (uint32_t i = 0; edits->table.count > 0 && i < HR_LIVE_SEGMENTS; i++) {
        if (edits->table.segments[i].count > 0 && edits->table.segments[i].due_at <= now.ns) {
            expire_segment(edits, i, now);
        }
    }
}

/* Applies an edit from a peer or the store, if it is newer and there is room. */
static void merge(struct hr_list_edits *edits, const struct hr_list_edit *edit, struct hr_wall now)
{
    const struct hr_list_edit *old = find(edits, edit);
    bool is_taken;
    if (old == NULL) {
        is_taken = edit->keep_until > now.ns;
    } else {
        is_taken = edit->version != old->version ? edit->version > old->version : checksum_of(edit) > checksum_of(old);
    }
    if (is_taken && !put(edits, edit, now)) {
        edits->table.dropped += is_live(edit, now);
    }
}

/* --- lookup --- */

static bool is_removed(const struct hr_list_edit *edit, struct hr_wall now)
{
    return edit != NULL && now.ns < edit->removed_until &&
           (now.ns >= edit->added_until || edit->removed_until <= edit->added_until);
}

static bool is_added(const struct hr_list_edit *edit, struct hr_wall now)
{
    return edit != NULL && now.ns < edit->added_until && !is_removed(edit, now);
}

/* The removal of an entry that the list lacked is a tombstone at once. It still overrides an earlier addition that
 * arrives late. */
static bool is_in_force(const struct hr_list_edit *edit, struct hr_wall now)
{
    bool is_tombstone = edit->added_until == 0 && edit->removed_until == 0 && now.ns < edit->keep_until;
    return is_tombstone || is_added(edit, now) || is_removed(edit, now);
}

/* The edits of all spellings of the key's text. */
static struct range spellings_of(const struct hr_list_edits *edits, struct hr_list_edit key)
{
    key.spelling = 0;
    struct range range = seek(edits, &key);
    struct hr_list_edit *end = range.at;
    while (end < range.end && hr_id128_equal(end->id, key.id)) {
        end++;
    }
    return (struct range){range.at, end};
}

/* The latest effective edit among the spellings that the probe treats as equal. */
static const struct hr_list_edit *find_text(const struct hr_list_edits *edits, struct hr_span list,
                                            const struct hr_list_probe *probe, struct hr_wall now)
{
    if (probe->text.bytes > HR_ATTRIBUTE_VALUE_BYTES_MAX) {
        return NULL;
    }
    const struct hr_list_edit key = key_of(list, &(struct hr_list_entry){.text = probe->text}), *latest = NULL;
    uint64_t compared = (probe->ignores_case ? 0 : SPELLING_CASE) | (probe->ignores_space ? 0 : SPELLING_SPACE);
    for (struct range range = spellings_of(edits, key); range.at < range.end; range.at++) {
        if (((range.at->spelling ^ key.spelling) & compared) == 0 && is_in_force(range.at, now) &&
            (latest == NULL || range.at->version > latest->version)) {
            latest = range.at;
        }
    }
    return latest;
}

static const struct hr_list_edit *find_network(const struct hr_list_edits *edits, struct hr_span list,
                                               struct hr_cidr network, int prefix_bits)
{
    if (edits->prefix_counts[network.family_bytes != 4][prefix_bits] == 0) {
        return NULL;
    }
    network.prefix_bits = (uint8_t)prefix_bits;
    const struct hr_list_edit key = key_of(list, &(struct hr_list_entry){.network = network});
    return find(edits, &key);
}

/* The entries of the file's list that removals hide. */
struct hidden {
    bool texts;
    int shortest, longest; /* prefix lengths */
};

static bool is_hidden(const void *context, const struct hr_list_entry *entry)
{
    const struct hidden *hidden = context;
    if (entry->network.family_bytes == 0) {
        return hidden->texts;
    }
    return entry->network.prefix_bits >= hidden->shortest && entry->network.prefix_bits <= hidden->longest;
}

/* True if the address is in an added network, and no later removal excludes it. Records removals in *hidden. */
static bool has_address(const struct hr_list_edits *edits, struct hr_span list, struct hr_cidr address,
                        struct hr_wall now, struct hidden *hidden)
{
    uint64_t removal = 0;
    for (int bits = 8 * address.family_bytes; bits >= 0; bits--) {
        const struct hr_list_edit *edit = find_network(edits, list, address, bits);
        if (is_removed(edit, now)) {
            removal = hr_max(edit->version, removal);
            hidden->longest = hr_max(bits, hidden->longest);
        } else if (is_added(edit, now) && edit->version > removal) {
            return true;
        }
    }
    return false;
}

bool hr_list_edits_has(const struct hr_list_edits *edits, const struct hr_list *list, const struct hr_list_probe *probe,
                       struct hr_wall now)
{
    if (edits == NULL || edits->table.count == 0) {
        return hr_list_has(list, probe, NULL);
    }
    bool is_address = probe->address.family_bytes != 0;
    const struct hr_list_edit *text = edits->text_count > 0 ? find_text(edits, list->name, probe, now) : NULL;
    struct hidden hidden = {.texts = is_removed(text, now), .longest = NO_PREFIX};
    return is_added(text, now) || (is_address && has_address(edits, list->name, probe->address, now, &hidden)) ||
           hr_list_has(list, probe, &(struct hr_list_filter){is_hidden, &hidden});
}

struct hr_list_edit_counts hr_list_edits_count(const struct hr_list_edits *edits, struct hr_span list,
                                               struct hr_wall now)
{
    struct hr_list_edit_counts counts = {0};
    uint32_t hash = list_hash(list);
    for (uint32_t segment = 0; edits->table.count > 0 && segment < HR_LIVE_SEGMENTS; segment++) {
        const struct hr_list_edit *all = edits_of(edits, segment);
        for (uint32_t i = 0; i < edits->table.segments[segment].count; i++) {
            counts.added += all[i].list == hash && is_added(&all[i], now);
            counts.removed += all[i].list == hash && is_removed(&all[i], now);
        }
    }
    return counts;
}

/* --- changes --- */

/* The time until which the list would contain the entry without an edit of its own. A removal need not last longer. */
static int64_t covered_until(const struct hr_list_edits *edits, const struct hr_list *list,
                             const struct hr_list_entry *entry)
{
    const struct hr_cidr *network = &entry->network;
    const struct hidden narrower = {.shortest = network->prefix_bits + 1, .longest = HR_LIST_PREFIXES};
    char buffer[HR_ATTRIBUTE_VALUE_BYTES_MAX];
    struct hr_list_probe probe = {.text = hr_fold_case(hr_trim(entry->text), buffer),
                                  .address = *network,
                                  .ignores_case = true,
                                  .ignores_space = true};
    probe.address.prefix_bits = (uint8_t)(8 * network->family_bytes);
    if (hr_list_has(list, &probe, &(struct hr_list_filter){is_hidden, &narrower})) {
        return HR_LIST_FOREVER;
    }
    int64_t until = 0;
    const struct hr_list_edit key = key_of(list->name, entry);
    for (struct range range = spellings_of(edits, key); range.at < range.end; range.at++) {
        if (range.at->spelling != key.spelling) {
            until = hr_max(until, range.at->added_until);
        }
    }
    for (int bits = 0; network->family_bytes != 0 && bits < network->prefix_bits; bits++) {
        const struct hr_list_edit *wider = find_network(edits, list->name, *network, bits);
        if (wider != NULL) {
            until = hr_max(until, wider->added_until);
        }
    }
    return until;
}

/* The edit that a change makes of one of its entries. */
static struct hr_list_edit edit_of(const struct hr_list_edits *edits, const struct hr_list_change *change,
                                   const struct hr_list_entry *entry, int64_t now)
{
    struct hr_list_edit edit = key_of(change->list->name, entry);
    const struct hr_list_edit *old = find(edits, &edit);
    int64_t until = change->ttl_ns == 0 ? HR_LIST_FOREVER : now + (int64_t)change->ttl_ns;
    edit.list = list_hash(change->list->name);
    edit.version = (uint64_t)now > edits->latest ? (uint64_t)now : edits->latest + 1;
    if (!change->is_removal) {
        edit.added_until = until;
        edit.removed_until = old != NULL && old->removed_until > until ? old->removed_until : 0;
    } else if (change->ttl_ns == 0) {
        edit.removed_until = covered_until(edits, change->list, entry);
    } else {
        edit.added_until = old != NULL && old->added_until > until ? old->added_until : 0;
        edit.removed_until = old != NULL && edit.added_until == 0 ? hr_max(until, old->removed_until) : until;
    }
    /* Keep a removal as a tombstone, because the addition that it undoes may still be in flight. */
    int64_t undone_until = old != NULL ? old->keep_until : change->is_removal ? until : 0;
    edit.keep_until =
        hr_max(hr_max(edit.removed_until, edit.added_until), hr_min(undone_until, now + HR_LIST_TOMBSTONE_NS));
    edit.is_unsent = true;
    return edit;
}

static uint32_t count_live(const struct hr_list_edits *edits, uint32_t segment, struct hr_wall now)
{
    const struct hr_list_edit *all = edits_of(edits, segment);
    uint32_t count = 0;
    for (uint32_t i = 0; i < edits->table.segments[segment].count; i++) {
        count += is_live(&all[i], now);
    }
    return count;
}

static bool repeats_earlier_entry(const struct hr_list_change *change, uint32_t index)
{
    for (uint32_t i = 0; i < index; i++) {
        if (hr_span_equal(change->entries[i].text, change->entries[index].text)) {
            return true;
        }
    }
    return false;
}

/* Every new edit needs a place in its segment, but only a live one counts towards the limit. */
static bool has_room(const struct hr_list_edits *edits, const struct hr_list_change *change, struct hr_wall now)
{
    uint8_t needed[HR_LIVE_SEGMENTS] = {0};
    uint32_t count = edits->live_count;
    for (uint32_t i = 0; i < change->entry_count; i++) {
        const struct hr_list_edit edit = edit_of(edits, change, &change->entries[i], now.ns);
        const uint32_t segment = segment_of(edit.id);
        if (is_live(find(edits, &edit), now) || repeats_earlier_entry(change, i)) {
            continue;
        }
        if ((is_live(&edit, now) && ++count > HR_LIST_EDITS_MAX) ||
            count_live(edits, segment, now) + ++needed[segment] > HR_LIST_SEGMENT_EDITS_MAX) {
            return false;
        }
    }
    return true;
}

static bool has_room_without_eviction(const struct hr_list_edits *edits, const struct hr_list_change *change)
{
    uint8_t needed[HR_LIVE_SEGMENTS] = {0};
    uint32_t count = edits->table.count;
    for (uint32_t i = 0; i < change->entry_count; i++) {
        const struct hr_list_edit key = key_of(change->list->name, &change->entries[i]);
        uint32_t segment = segment_of(key.id);
        if (find(edits, &key) == NULL && !repeats_earlier_entry(change, i) &&
            (++count > HR_LIST_EDITS_MAX ||
             edits->table.segments[segment].count + ++needed[segment] > HR_LIST_SEGMENT_EDITS_MAX)) {
            return false;
        }
    }
    return true;
}

enum hr_err hr_list_edits_apply(struct hr_list_edits *edits, const struct hr_list_change *change, struct hr_wall now)
{
    now.ns = hr_clamp_time(now.ns);
    hr_list_edits_expire(edits, now);
    if (!has_room(edits, change, now) || (change->counts_tombstones && !has_room_without_eviction(edits, change))) {
        return HR_E_FULL;
    }
    for (uint32_t i = 0; i < change->entry_count; i++) {
        const struct hr_list_edit edit = edit_of(edits, change, &change->entries[i], now.ns);
        const bool is_put = put(edits, &edit, now);
        hr_assert(is_put); /* its segment has a place or a tombstone, and its version is the greatest */
        (void)is_put;
        edits->table.segments[segment_of(edit.id)].is_unsent = edits->table.has_unsent = true;
    }
    return HR_OK;
}

/* --- as a live table --- */

static void write_edit(struct hr_le_writer *out, const struct hr_list_edit *edit)
{
    hr_le_write_id(out, edit->id);
    hr_le_write_u64(out, edit->spelling);
    hr_le_write_u64(out, edit->version);
    hr_le_write_i64(out, edit->removed_until);
    hr_le_write_i64(out, edit->added_until);
    hr_le_write_i64(out, edit->keep_until);
    hr_le_write_u32(out, edit->list);
    hr_le_write_u8(out, edit->family_bytes);
    hr_le_write_u8(out, edit->prefix_bits);
}

static struct hr_list_edit read_edit(struct hr_le_reader *in)
{
    struct hr_list_edit edit = {.id = hr_le_read_id(in)};
    edit.spelling = hr_le_read_u64(in);
    edit.version = hr_le_read_u64(in);
    edit.removed_until = hr_le_read_i64(in);
    edit.added_until = hr_le_read_i64(in);
    edit.keep_until = hr_le_read_i64(in);
    edit.list = hr_le_read_u32(in);
    edit.family_bytes = hr_le_read_u8(in);
    edit.prefix_bits = hr_le_read_u8(in);
    bool is_family = edit.family_bytes == 0 || edit.family_bytes == 4 || edit.family_bytes == 16;
    in->failed |= !is_family || edit.prefix_bits > 8 * edit.family_bytes || edit.version == 0 ||
                  edit.version > VERSION_MAX || edit.keep_until < edit.removed_until ||
                  edit.keep_until < edit.added_until;
    return edit;
}

static bool read_edits(struct hr_live_table *table, struct hr_span bytes, struct hr_wall now)
{
    struct hr_le_reader in = hr_le_reader_of(bytes);
    while (!hr_le_is_at_end(&in)) {
        const struct hr_list_edit edit = read_edit(&in);
        if (in.failed) {
            return false;
        }
        merge((struct hr_list_edits *)table, &edit, now);
    }
    return true;
}

static void write_segment(struct hr_live_table *table, uint32_t segment, bool only_unsent, struct hr_le_writer *out)
{
    struct hr_list_edit *all = edits_of((struct hr_list_edits *)table, segment);
    for (struct hr_list_edit *edit = all; edit < all + table->segments[segment].count; edit++) {
        if (!only_unsent) {
            write_edit(out, edit);
        } else if (edit->is_unsent) {
            write_edit(out, edit);
            edit->is_unsent = false;
        }
    }
}

static void expire(struct hr_live_table *table, struct hr_wall now)
{
    hr_list_edits_expire((struct hr_list_edits *)table, now);
}

void hr_list_edits_init(struct hr_list_edits *edits, struct hr_bump *bump)
{
    static const struct hr_live_table_ops ops = {HR_LIST_EDIT_BYTES, write_segment, read_edits, expire};
    *edits = (struct hr_list_edits){.table.ops = &ops};
    edits->table.segments = hr_bump_take(bump, HR_LIVE_SEGMENTS, sizeof(struct hr_live_segment), 64);
    edits->all = hr_bump_take(bump, (size_t)HR_LIVE_SEGMENTS * HR_LIST_SEGMENT_EDITS_MAX, sizeof(*edits->all), 64);
}
