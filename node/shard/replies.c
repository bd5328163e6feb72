#include "node/shard/replies.h"

#include <string.h>

#include "base/assert.h"
#include "base/defect.h"
#include "base/le.h"
#include "base/minmax.h"
#include "rpc/api/compact.h"

#define CHUNK_BYTES 60U

struct hr_reply_chunk {
    uint32_t next; /* next chunk of the answer, or of the free list */
    char bytes[CHUNK_BYTES];
};

#define TICK_NS (20 * HR_NS_PER_MS)
#define WHEEL_TICKS 4096U
static_assert(HR_REPLY_KEPT_NS / TICK_NS < WHEEL_TICKS, "an answer expires within one turn of the wheel");
static_assert(HR_ID_TTL_MS_MAX <= UINT16_MAX, "a ttl is encoded in two bytes");

static const struct hr_reply_list empty_list = {HR_SLOT_NONE, HR_SLOT_NONE};

static struct hr_reply_list *take_lists(struct hr_bump *bump, uint32_t count)
{
    struct hr_reply_list *lists = hr_bump_take(bump, count, sizeof(*lists), alignof(struct hr_reply_list));
    for (uint32_t i = 0; lists != NULL && i < count; i++) {
        lists[i] = empty_list;
    }
    return lists;
}

void hr_replies_init(struct hr_replies *replies, const struct hr_replies_sizes *sizes, struct hr_bump *bump)
{
    *replies = (struct hr_replies){
        .sizes = *sizes,
        .bucket_count = 1,
        .by_age = empty_list,
        .denials = empty_list,
        .unsaved = HR_SLOT_NONE,
        .unconfirmed = HR_SLOT_NONE,
        .free = HR_SLOT_NONE,
        .free_chunk = HR_SLOT_NONE,
    };
    /* One spare chunk per answer covers partly filled chunks, and chunk numbers have 32 bits. */
    uint64_t bytes_max = (uint64_t)(HR_SLOT_NONE - sizes->count_max) * CHUNK_BYTES;
    replies->sizes.bytes_max = hr_min(sizes->bytes_max, bytes_max);
    uint64_t chunk_count = replies->sizes.bytes_max / CHUNK_BYTES + sizes->count_max;
    uint32_t slot_count = sizes->count_max + sizes->spare_count;
    replies->slots = hr_bump_take(bump, slot_count, sizeof(struct hr_reply_slot), alignof(struct hr_reply_slot));
    replies->buckets = hr_bump_take(bump, slot_count, sizeof(uint32_t), alignof(uint32_t));
    if (replies->buckets != NULL) {
        replies->buckets[0] = HR_SLOT_NONE;
    }
    replies->by_partition = take_lists(bump, HR_PARTITIONS);
    replies->wheel = take_lists(bump, WHEEL_TICKS);
    replies->chunks = hr_bump_take(bump, chunk_count, sizeof(struct hr_reply_chunk), alignof(struct hr_reply_chunk));
    replies->answer = hr_bump_take(bump, HR_REPLY_BYTES_MAX, 1, 1);
}

/* --- index --- */

static uint32_t *bucket_of(const struct hr_replies *replies, struct hr_id128 id)
{
    uint32_t number = (uint32_t)id.lo & replies->bucket_mask;
    return &replies->buckets[number < replies->bucket_count ? number : number & replies->bucket_mask >> 1];
}

/* The link that points to the id's slot, or that ends its chain. */
static uint32_t *link_to(const struct hr_replies *replies, struct hr_id128 id)
{
    uint32_t *link = bucket_of(replies, id);
    while (*link != HR_SLOT_NONE && !hr_id128_equal(replies->slots[*link].id, id)) {
        link = &replies->slots[*link].next_in_bucket;
    }
    return link;
}

static void add_to_index(struct hr_replies *replies, uint32_t slot)
{
    uint32_t *bucket = bucket_of(replies, replies->slots[slot].id);
    replies->slots[slot].next_in_bucket = *bucket;
    *bucket = slot;
}

/* Adds a bucket, and splits the chain that has held its ids so far. */
static void grow_index(struct hr_replies *replies)
{
    uint32_t added = replies->bucket_count++;
    replies->bucket_mask |= added;
    uint32_t *split = &replies->buckets[added & replies->bucket_mask >> 1], slot = *split;
    *split = replies->buckets[added] = HR_SLOT_NONE;
    while (slot != HR_SLOT_NONE) {
        uint32_t next = replies->slots[slot].next_in_bucket;
        add_to_index(replies, slot);
        slot = next;
    }
}

/* --- lists --- */

static void list_append(struct hr_replies *replies, struct hr_reply_list *list, enum hr_reply_order order,
                        uint32_t slot)
{
    struct hr_reply_slot *slots = replies->slots;
    slots[slot].links[order] = (struct hr_reply_link){list->last, HR_SLOT_NONE};
    *(list->last != HR_SLOT_NONE ? &slots[list->last].links[order].next : &list->first) = slot;
    list->last = slot;
}

static void list_remove(struct hr_replies *replies, struct hr_reply_list *list, enum hr_reply_order order,
                        uint32_t slot)
{
    struct hr_reply_slot *slots = replies->slots;
    struct hr_reply_link link = slots[slot].links[order];
    *(link.previous != HR_SLOT_NONE ? &slots[link.previous].links[order].next : &list->first) = link.next;
    *(link.next != HR_SLOT_NONE ? &slots[link.next].links[order].previous : &list->last) = link.previous;
}

static void unfile(struct hr_replies *replies, uint32_t slot)
{
    uint32_t partition = replies->slots[slot].partition;
    if (partition != HR_REPLY_UNFILED) {
        list_remove(replies, &replies->by_partition[partition], HR_REPLY_BY_PARTITION, slot);
        replies->slots[slot].partition = HR_REPLY_UNFILED;
    }
}

/* --- answer storage --- */

/* Copies a chunk's part of the `left` bytes. A copy of constant size is several times cheaper. */
static void copy_chunk(char *to, const char *from, size_t left)
{
    if (left >= CHUNK_BYTES) {
        memcpy(to, from, CHUNK_BYTES);
    } else {
        memcpy(to, from, left);
    }
}

/* Returns the first chunk. The caller has made room. */
static uint32_t store_answer(struct hr_replies *replies, struct hr_span answer)
{
    uint32_t first = HR_SLOT_NONE, *link = &first;
    for (size_t at = 0; at < answer.bytes; at += CHUNK_BYTES) {
        uint32_t chunk = replies->free_chunk;
        if (chunk == HR_SLOT_NONE) {
            chunk = replies->fresh_chunk++;
        } else {
            replies->free_chunk = replies->chunks[chunk].next;
        }
        copy_chunk(replies->chunks[chunk].bytes, answer.at + at, answer.bytes - at);
        *link = chunk;
        link = &replies->chunks[chunk].next;
    }
    *link = HR_SLOT_NONE;
    return first;
}

static struct hr_span load_answer(struct hr_replies *replies, const struct hr_reply_slot *slot)
{
    uint32_t chunk = slot->chunk;
    for (size_t at = 0; at < slot->bytes; at += CHUNK_BYTES) {
        copy_chunk(replies->answer + at, replies->chunks[chunk].bytes, slot->bytes - at);
        chunk = replies->chunks[chunk].next;
    }
    return (struct hr_span){replies->answer, slot->bytes};
}

static void free_answer(struct hr_replies *replies, uint32_t first)
{
    uint32_t *link = &first;
    while (*link != HR_SLOT_NONE) {
        link = &replies->chunks[*link].next;
    }
    *link = replies->free_chunk;
    replies->free_chunk = first;
}

/* --- expiry --- */

static int64_t tick_of(hr_ns expires_at)
{
    return (expires_at + TICK_NS - 1) / TICK_NS;
}

static struct hr_reply_list *wheel_at(const struct hr_replies *replies, int64_t tick)
{
    return &replies->wheel[(uint64_t)tick % WHEEL_TICKS];
}

static void free_slot(struct hr_replies *replies, uint32_t slot)
{
    *link_to(replies, replies->slots[slot].id) = replies->slots[slot].next_in_bucket;
    replies->slots[slot].links[HR_REPLY_BY_AGE].next = replies->free;
    replies->free = slot;
}

static void forget(struct hr_replies *replies, uint32_t slot)
{
    const struct hr_reply_slot *known = &replies->slots[slot];
    uint32_t younger = known->links[HR_REPLY_BY_AGE].next;
    hr_assert(!known->is_pending);
    hr_assert(known->bytes <= replies->known_bytes);
    if (replies->unsaved == slot) {
        replies->unsaved = younger;
    }
    if (replies->unconfirmed == slot) {
        replies->unconfirmed = younger;
    }
    list_remove(replies, &replies->by_age, HR_REPLY_BY_AGE, slot);
    list_remove(replies, wheel_at(replies, tick_of(known->expires_at)), HR_REPLY_BY_EXPIRY, slot);
    unfile(replies, slot);
    if (known->is_denial) {
        list_remove(replies, &replies->denials, HR_REPLY_BY_DENIAL_AGE, slot);
        replies->denial_count--;
        replies->denial_bytes -= known->bytes;
    }
    replies->known_count--;
    replies->known_bytes -= known->bytes;
    free_answer(replies, known->chunk);
    free_slot(replies, slot);
}

void hr_replies_expire(struct hr_replies *replies, hr_ns now)
{
    int64_t last = now / TICK_NS;
    int64_t tick = last - replies->tick > WHEEL_TICKS ? last - WHEEL_TICKS : replies->tick;
    while (tick < last && replies->known_count > 0) {
        uint32_t slot = wheel_at(replies, ++tick)->first;
        while (slot != HR_SLOT_NONE) {
            uint32_t next = replies->slots[slot].links[HR_REPLY_BY_EXPIRY].next;
            if (replies->slots[slot].expires_at <= now) {
                forget(replies, slot);
            }
            slot = next;
        }
    }
    replies->tick = last; /* it moves back while old answers are restored */
}

/* --- claims --- */

static void evict_oldest(struct hr_replies *replies, hr_ns now)
{
    const bool is_flooded =
        replies->denial_count > replies->sizes.count_max / 2 || replies->denial_bytes > replies->sizes.bytes_max / 2;
    const uint32_t slot = is_flooded ? replies->denials.first : replies->by_age.first;
    const struct hr_reply_slot *oldest = &replies->slots[slot];
    replies->evicted_count += oldest->expires_at > now;
    replies->evicted_before = hr_max(replies->evicted_before, oldest->expires_at - oldest->ttl_ms * HR_NS_PER_MS);
    forget(replies, slot);
}

/* False: every slot has a pending id. */
static bool claim(struct hr_replies *replies, struct hr_id128 id, hr_ns now)
{
    if (replies->pending_count + replies->known_count == replies->sizes.count_max + replies->sizes.spare_count) {
        if (replies->known_count == 0) {
            return false;
        }
        evict_oldest(replies, now);
    }
    uint32_t slot = replies->free;
    if (slot == HR_SLOT_NONE) {
        slot = replies->fresh++;
    } else {
        replies->free = replies->slots[slot].links[HR_REPLY_BY_AGE].next;
    }
    if (slot == replies->bucket_count) {
        grow_index(replies);
    }
    replies->slots[slot].id = id;
    replies->slots[slot].is_pending = true;
    replies->slots[slot].partition = HR_REPLY_UNFILED;
    replies->pending_count++;
    add_to_index(replies, slot);
    return true;
}

/* The wheel frees an answer up to one tick late, so a lookup checks the exact time. */
static struct hr_reply_slot *find_live(struct hr_replies *replies, struct hr_id128 id, hr_ns now)
{
    uint32_t slot = *link_to(replies, id);
    if (slot == HR_SLOT_NONE) {
        return NULL;
    }
    if (!replies->slots[slot].is_pending && replies->slots[slot].expires_at <= now) {
        forget(replies, slot);
        return NULL;
    }
    return &replies->slots[slot];
}

enum hr_err hr_replies_begin(struct hr_replies *replies, struct hr_id128 id, hr_ns now, enum hr_reply_state *ret_state,
                             struct hr_span *ret_answer)
{
    hr_replies_expire(replies, now);
    struct hr_reply_slot *slot = find_live(replies, id, now);
    if (slot == NULL) {
        if (!claim(replies, id, now)) {
            return HR_E_FULL;
        }
        *ret_state = HR_REPLY_NEW;
    } else if (slot->is_pending) {
        replies->has_met_claim = true;
        *ret_state = HR_REPLY_PENDING;
    } else {
        *ret_state = HR_REPLY_KNOWN;
        *ret_answer = load_answer(replies, slot);
    }
    return HR_OK;
}

enum hr_err hr_replies_find(struct hr_replies *replies, struct hr_id128 id, hr_ns now, struct hr_span *ret_answer)
{
    const struct hr_reply_slot *slot = find_live(replies, id, now);
    if (slot == NULL || slot->is_pending) {
        return slot == NULL ? HR_E_NOT_FOUND : HR_E_PENDING;
    }
    *ret_answer = load_answer(replies, slot);
    return HR_OK;
}

static uint32_t find_pending(const struct hr_replies *replies, struct hr_id128 id)
{
    uint32_t slot = *link_to(replies, id);
    hr_assert(slot != HR_SLOT_NONE);
    hr_assert(replies->slots[slot].is_pending);
    return slot;
}

void hr_replies_finish(struct hr_replies *replies, struct hr_id128 id, uint16_t ttl_ms, struct hr_span answer,
                       hr_ns now)
{
    uint32_t slot = find_pending(replies, id);
    struct hr_reply_slot *entry = &replies->slots[slot];
    hr_assert(ttl_ms >= 1);
    hr_assert(ttl_ms <= HR_ID_TTL_MS_MAX);
    hr_assert(answer.bytes <= HR_REPLY_BYTES_MAX);
    while (replies->known_count == replies->sizes.count_max ||
           replies->known_bytes + answer.bytes > replies->sizes.bytes_max) {
        evict_oldest(replies, now);
    }
    replies->pending_count--;
    entry->is_pending = false;
    entry->expires_at = now + (hr_defect(ID_FORGETS) ? HR_NS_PER_S : ttl_ms * HR_NS_PER_MS);
    entry->ttl_ms = ttl_ms;
    entry->chunk = store_answer(replies, answer);
    entry->bytes = (uint32_t)answer.bytes;
    list_append(replies, &replies->by_age, HR_REPLY_BY_AGE, slot);
    list_append(replies, wheel_at(replies, tick_of(entry->expires_at)), HR_REPLY_BY_EXPIRY, slot);
    entry->is_denial = hr_is_denial(answer);
    if (entry->is_denial) {
        list_append(replies, &replies->denials, HR_REPLY_BY_DENIAL_AGE, slot);
        replies->denial_count++;
        replies->denial_bytes += answer.bytes;
    }
    if (replies->unsaved == HR_SLOT_NONE) {
        replies->unsaved = slot;
    }
    if (replies->unconfirmed == HR_SLOT_NONE) {
        replies->unconfirmed = slot;
    }
    replies->known_count++;
    replies->known_bytes += answer.bytes;
}

void hr_replies_abandon(struct hr_replies *replies, struct hr_id128 id)
{
    uint32_t slot = find_pending(replies, id);
    replies->pending_count--;
    free_slot(replies, slot);
}

/* --- encoding --- */

static size_t encode(struct hr_replies *replies, const struct hr_reply_slot *slot, uint8_t *out)
{
    struct hr_span answer = load_answer(replies, slot);
    struct hr_le_writer writer = hr_le_writer_of(out, HR_REPLY_MOVED_BYTES_MAX);
    if (slot->ttl_ms == HR_ID_TTL_MS_MAX) {
        hr_le_write_u8(&writer, HR_REPLY_TAG);
    } else {
        hr_le_write_u8(&writer, HR_REPLY_TTL_TAG);
        hr_le_write_u16(&writer, slot->ttl_ms);
    }
    hr_le_write_id(&writer, slot->id);
    hr_le_write_bytes(&writer, answer.at, answer.bytes);
    return writer.failed ? 0 : writer.used;
}

/* 0: the tag or the ttl is invalid. */
static uint16_t read_ttl_ms(struct hr_le_reader *in)
{
    uint8_t tag = hr_le_read_u8(in);
    uint16_t ttl_ms = tag == HR_REPLY_TTL_TAG ? hr_le_read_u16(in) : HR_ID_TTL_MS_MAX;
    bool is_valid = !in->failed && (tag == HR_REPLY_TAG || tag == HR_REPLY_TTL_TAG) && ttl_ms <= HR_ID_TTL_MS_MAX;
    return is_valid ? ttl_ms : 0;
}

hr_ns hr_reply_ttl_ns(struct hr_span bytes)
{
    struct hr_le_reader in = hr_le_reader_of(bytes);
    return read_ttl_ms(&in) * HR_NS_PER_MS;
}

bool hr_reply_decode(struct hr_span bytes, struct hr_moved_reply *ret_reply)
{
    struct hr_le_reader in = hr_le_reader_of(bytes);
    uint16_t ttl_ms = read_ttl_ms(&in);
    const struct hr_id128 id = hr_le_read_id(&in);
    if (in.failed || ttl_ms == 0 || bytes.bytes > HR_REPLY_MOVED_BYTES_MAX) {
        return false;
    }
    *ret_reply = (struct hr_moved_reply){id, ttl_ms, hr_le_read_bytes(&in, in.bytes - in.used)};
    return true;
}

/* --- partition transfer --- */

void hr_replies_file(struct hr_replies *replies, struct hr_id128 id, uint32_t partition)
{
    uint32_t slot = *link_to(replies, id);
    if (slot == HR_SLOT_NONE || partition >= HR_PARTITIONS || replies->slots[slot].is_pending) {
        return;
    }
    unfile(replies, slot);
    replies->slots[slot].partition = partition;
    replies->slots[slot].number = ++replies->filed;
    list_append(replies, &replies->by_partition[partition], HR_REPLY_BY_PARTITION, slot);
}

/* A cursor holds the last slot returned and the low 31 bits of its number. */
static uint64_t cursor_of(const struct hr_replies *replies, uint32_t slot)
{
    return (replies->slots[slot].number & INT32_MAX) << 32 | (slot + UINT64_C(1));
}

static bool is_passed(const struct hr_reply_slot *slot, uint64_t cursor)
{
    return cursor != 0 && (((cursor >> 32) - slot->number) & INT32_MAX) < INT32_MAX / 2;
}

/* Returns the cursor's slot, or the partition's first slot if that one has expired. */
static uint32_t resume_at(const struct hr_replies *replies, uint32_t partition, uint64_t cursor)
{
    uint32_t last = (uint32_t)cursor - 1U;
    bool is_there = cursor != 0 && last < replies->fresh && replies->slots[last].partition == partition &&
                    cursor_of(replies, last) == cursor;
    return is_there ? last : replies->by_partition[partition].first;
}

size_t hr_replies_next(struct hr_replies *replies, uint32_t partition, hr_ns now, uint64_t *cursor, uint8_t *out)
{
    uint32_t slot = partition < HR_PARTITIONS ? resume_at(replies, partition, *cursor) : HR_SLOT_NONE;
    size_t used = 0;
    for (; used == 0 && slot != HR_SLOT_NONE; slot = replies->slots[slot].links[HR_REPLY_BY_PARTITION].next) {
        if (replies->slots[slot].expires_at > now && !is_passed(&replies->slots[slot], *cursor)) {
            *cursor = cursor_of(replies, slot);
            used = encode(replies, &replies->slots[slot], out);
        }
    }
    return used;
}

bool hr_replies_apply(struct hr_replies *replies, uint32_t partition, struct hr_span bytes, hr_ns now)
{
    enum hr_reply_state state;
    struct hr_span known;
    struct hr_moved_reply reply;
    if (!hr_reply_decode(bytes, &reply) || hr_replies_begin(replies, reply.id, now, &state, &known) != HR_OK) {
        return false;
    }
    if (state == HR_REPLY_NEW) {
        hr_replies_finish(replies, reply.id, reply.ttl_ms, reply.answer, now);
    }
    hr_replies_file(replies, reply.id, partition);
    return true;
}

/* --- saving --- */

size_t hr_replies_next_unsaved_bytes(const struct hr_replies *replies)
{
    size_t bytes = replies->unsaved != HR_SLOT_NONE ? replies->slots[replies->unsaved].bytes : 0;
    return HR_REPLY_HEAD_BYTES_MAX + hr_min(bytes, HR_DECISION_BYTES_MAX);
}

size_t hr_replies_next_unsaved(struct hr_replies *replies, uint32_t *ret_partition, uint8_t *out)
{
    size_t used = 0;
    while (used == 0 && replies->unsaved != HR_SLOT_NONE) {
        const struct hr_reply_slot *slot = &replies->slots[replies->unsaved];
        *ret_partition = slot->partition;
        used = encode(replies, slot, out);
        replies->unsaved = slot->links[HR_REPLY_BY_AGE].next;
    }
    return used;
}

void hr_replies_end_save(struct hr_replies *replies, bool is_saved)
{
    if (is_saved) {
        replies->unconfirmed = replies->unsaved;
    } else {
        replies->unsaved = replies->unconfirmed;
    }
}
