#include "node/shard/replies.h"

#include <stdalign.h>
#include <string.h>

#include "base/defect.h"
#include "base/le.h"

void hr_replies_init(struct hr_replies *replies, const struct hr_replies_sizes *sizes, struct hr_bump *bump)
{
    *replies = (struct hr_replies){
        .sizes = *sizes,
        .oldest = HR_SLOT_NONE,
        .youngest = HR_SLOT_NONE,
        .unsaved = HR_SLOT_NONE,
        .unsettled = HR_SLOT_NONE,
        .free = HR_SLOT_NONE,
    };
    replies->slots = hr_bump_take(bump, sizes->count_max, sizeof(struct hr_reply_slot), alignof(struct hr_reply_slot));
    hr_id_index_init(&replies->index, sizes->count_max, bump);
    replies->files = hr_bump_take(bump, HR_PARTITIONS, sizeof(struct hr_reply_file), alignof(struct hr_reply_file));
    replies->ring = hr_bump_take(bump, sizes->bytes_max, 1, 1);
    for (uint32_t i = 0; replies->files != NULL && i < HR_PARTITIONS; i++) {
        replies->files[i] = (struct hr_reply_file){HR_SLOT_NONE, HR_SLOT_NONE};
    }
}

static void take_from_file(struct hr_replies *replies, uint32_t slot)
{
    struct hr_reply_slot *slots = replies->slots;
    struct hr_reply_slot *taken = &slots[slot];
    if (taken->partition == HR_REPLY_UNFILED) {
        return;
    }
    struct hr_reply_file *file = &replies->files[taken->partition];
    *(taken->before != HR_SLOT_NONE ? &slots[taken->before].after : &file->first) = taken->after;
    *(taken->after != HR_SLOT_NONE ? &slots[taken->after].before : &file->last) = taken->before;
    taken->partition = HR_REPLY_UNFILED;
}

static void free_slot(struct hr_replies *replies, uint32_t slot)
{
    take_from_file(replies, slot);
    if (replies->slots[slot].is_guest) {
        replies->guest_count--;
        replies->guest_bytes -= replies->slots[slot].bytes;
    }
    hr_id_index_erase(&replies->index, replies->slots[slot].id);
    replies->slots[slot].next = replies->free;
    replies->free = slot;
}

void hr_replies_expire(struct hr_replies *replies, hr_ns now)
{
    while (replies->oldest != HR_SLOT_NONE && replies->slots[replies->oldest].expires_at <= now) {
        uint32_t slot = replies->oldest, next = replies->slots[slot].next;
        replies->begin += replies->slots[slot].bytes;
        replies->oldest = next;
        replies->unsaved = replies->unsaved == slot ? next : replies->unsaved;
        replies->unsettled = replies->unsettled == slot ? next : replies->unsettled;
        replies->known_count--;
        free_slot(replies, slot);
    }
    if (replies->oldest == HR_SLOT_NONE) {
        replies->youngest = HR_SLOT_NONE;
    }
}

static struct hr_reply reply_at(const struct hr_replies *replies, const struct hr_reply_slot *slot)
{
    uint64_t at = slot->begin % replies->sizes.bytes_max;
    uint64_t to_end = replies->sizes.bytes_max - at;
    size_t first = slot->bytes < to_end ? slot->bytes : (size_t)to_end;
    return (struct hr_reply){{{replies->ring + at, first}, {replies->ring, slot->bytes - first}}};
}

static bool has_room(const struct hr_replies *replies, uint32_t bytes)
{
    uint64_t taken = replies->end - replies->begin + replies->set_aside;
    bool has_slot = replies->free != HR_SLOT_NONE || replies->fresh < replies->sizes.count_max;
    return has_slot && bytes <= replies->sizes.bytes_max - taken;
}

static void claim(struct hr_replies *replies, struct hr_id128 id, uint32_t bytes_max)
{
    uint32_t slot = replies->free;
    if (slot == HR_SLOT_NONE) {
        slot = replies->fresh++;
    } else {
        replies->free = replies->slots[slot].next;
    }
    replies->slots[slot] =
        (struct hr_reply_slot){.id = id, .bytes = bytes_max, .state = HR_REPLY_PENDING, .partition = HR_REPLY_UNFILED};
    replies->set_aside += bytes_max;
    replies->pending_count++;
    hr_id_index_insert(&replies->index, id, slot);
}

enum hr_err hr_replies_begin(struct hr_replies *replies, struct hr_id128 id, uint32_t bytes_max, hr_ns now,
                             enum hr_reply_state *ret_state, struct hr_reply *ret_reply)
{
    hr_replies_expire(replies, now);
    uint32_t slot = hr_id_index_find(&replies->index, id);
    if (slot == HR_SLOT_NONE) {
        if (!has_room(replies, bytes_max)) {
            return HR_E_FULL;
        }
        claim(replies, id, bytes_max);
        *ret_state = HR_REPLY_NEW;
        return HR_OK;
    }
    *ret_state = (enum hr_reply_state)replies->slots[slot].state;
    if (*ret_state == HR_REPLY_KNOWN) {
        *ret_reply = reply_at(replies, &replies->slots[slot]);
    }
    return HR_OK;
}

/* Behind the bytes that are there; what was set aside guarantees the room. */
static void copy_in(struct hr_replies *replies, struct hr_span answer)
{
    uint64_t at = replies->end % replies->sizes.bytes_max;
    uint64_t to_end = replies->sizes.bytes_max - at;
    size_t first = answer.bytes < to_end ? answer.bytes : (size_t)to_end;
    if (answer.bytes > 0) {
        memcpy(replies->ring + at, answer.at, first);
        memcpy(replies->ring, answer.at + first, answer.bytes - first);
    }
    replies->end += answer.bytes;
}

static void append_known(struct hr_replies *replies, uint32_t slot)
{
    if (replies->youngest == HR_SLOT_NONE) {
        replies->oldest = slot;
    } else {
        replies->slots[replies->youngest].next = slot;
    }
    replies->youngest = slot;
    replies->unsaved = replies->unsaved == HR_SLOT_NONE ? slot : replies->unsaved;
    replies->unsettled = replies->unsettled == HR_SLOT_NONE ? slot : replies->unsettled;
    replies->known_count++;
}

enum hr_err hr_replies_finish(struct hr_replies *replies, struct hr_id128 id, struct hr_span answer, hr_ns now)
{
    uint32_t slot = hr_id_index_find(&replies->index, id);
    struct hr_reply_slot *pending = &replies->slots[slot];
    if (answer.bytes > pending->bytes) {
        return HR_E_RANGE;
    }
    hr_replies_expire(replies, now);
    replies->set_aside -= pending->bytes;
    replies->pending_count--;
    *pending = (struct hr_reply_slot){
        .id = id,
        .expires_at = now + (hr_defect(ID_FORGETS) ? HR_NS_PER_S : HR_REPLY_KEPT_NS),
        .begin = replies->end,
        .bytes = (uint32_t)answer.bytes,
        .state = HR_REPLY_KNOWN,
        .next = HR_SLOT_NONE,
        .partition = HR_REPLY_UNFILED,
    };
    copy_in(replies, answer);
    append_known(replies, slot);
    return HR_OK;
}

void hr_replies_abandon(struct hr_replies *replies, struct hr_id128 id)
{
    uint32_t slot = hr_id_index_find(&replies->index, id);
    replies->set_aside -= replies->slots[slot].bytes;
    replies->pending_count--;
    free_slot(replies, slot);
}

/* --- moving with their partition --- */

void hr_replies_file(struct hr_replies *replies, struct hr_id128 id, uint32_t partition)
{
    uint32_t slot = hr_id_index_find(&replies->index, id);
    if (slot == HR_SLOT_NONE || partition >= HR_PARTITIONS || replies->slots[slot].state != HR_REPLY_KNOWN) {
        return;
    }
    take_from_file(replies, slot);
    struct hr_reply_slot *filed = &replies->slots[slot];
    struct hr_reply_file *file = &replies->files[partition];
    filed->partition = partition;
    filed->number = ++replies->filed;
    filed->before = file->last;
    filed->after = HR_SLOT_NONE;
    *(file->last != HR_SLOT_NONE ? &replies->slots[file->last].after : &file->first) = slot;
    file->last = slot;
}

static size_t write_moved(const struct hr_replies *replies, const struct hr_reply_slot *slot, uint8_t *out)
{
    struct hr_reply reply = reply_at(replies, slot);
    struct hr_le_writer writer = hr_le_writer_of(out, HR_REPLY_MOVED_BYTES_MAX);
    hr_le_write_u8(&writer, HR_REPLY_TAG);
    hr_le_write_id(&writer, slot->id);
    hr_le_write_bytes(&writer, reply.parts[0].at, reply.parts[0].bytes);
    hr_le_write_bytes(&writer, reply.parts[1].at, reply.parts[1].bytes);
    return writer.failed ? 0 : writer.used;
}

/* The cursor says which slot came last, and the low bits of its number: whether it is still the same one. */
static uint64_t cursor_of(const struct hr_replies *replies, uint32_t slot)
{
    return (replies->slots[slot].number & INT32_MAX) << 32 | (slot + UINT64_C(1));
}

/* Behind the one that came last. Where that has expired, all that came before it has too. */
static uint32_t next_filed(const struct hr_replies *replies, uint32_t partition, uint64_t cursor)
{
    uint32_t last = (uint32_t)cursor - 1U;
    bool is_there = cursor != 0 && last < replies->fresh && replies->slots[last].partition == partition &&
                    cursor_of(replies, last) == cursor;
    return is_there ? replies->slots[last].after : replies->files[partition].first;
}

size_t hr_replies_next(struct hr_replies *replies, uint32_t partition, hr_ns now, uint64_t *cursor, uint8_t *out)
{
    uint32_t slot = partition < HR_PARTITIONS ? next_filed(replies, partition, *cursor) : HR_SLOT_NONE;
    size_t used = 0;
    for (; used == 0 && slot != HR_SLOT_NONE; slot = replies->slots[slot].after) {
        if (replies->slots[slot].expires_at > now) {
            *cursor = cursor_of(replies, slot);
            used = write_moved(replies, &replies->slots[slot], out);
        }
    }
    return used;
}

static bool has_guest_room(const struct hr_replies *replies, size_t bytes)
{
    return replies->guest_count < replies->sizes.count_max / 2 &&
           replies->guest_bytes + bytes <= replies->sizes.bytes_max / 2;
}

static bool put(struct hr_replies *replies, struct hr_id128 id, struct hr_span answer, bool is_guest, hr_ns now)
{
    if (hr_replies_finish(replies, id, answer, now) != HR_OK) {
        hr_replies_abandon(replies, id);
        return false;
    }
    replies->slots[replies->youngest].is_guest = is_guest;
    replies->guest_count += is_guest;
    replies->guest_bytes += is_guest ? answer.bytes : 0;
    return true;
}

bool hr_replies_apply(struct hr_replies *replies, uint32_t partition, struct hr_span bytes, bool is_guest, hr_ns now)
{
    enum hr_reply_state state;
    struct hr_reply reply;
    struct hr_le_reader in = hr_le_reader_of(bytes);
    uint8_t tag = hr_le_read_u8(&in);
    struct hr_id128 id = hr_le_read_id(&in);
    if (in.failed || tag != HR_REPLY_TAG || bytes.bytes > HR_REPLY_MOVED_BYTES_MAX) {
        return false;
    }
    struct hr_span answer = hr_le_read_bytes(&in, in.bytes - in.used);
    if ((is_guest && !has_guest_room(replies, answer.bytes)) ||
        hr_replies_begin(replies, id, (uint32_t)answer.bytes, now, &state, &reply) != HR_OK) {
        return false;
    }
    if (state == HR_REPLY_NEW && !put(replies, id, answer, is_guest, now)) {
        return false;
    }
    if (state != HR_REPLY_PENDING) {
        hr_replies_file(replies, id, partition);
    }
    return true;
}

/* --- to the store --- */

size_t hr_replies_next_unsaved(struct hr_replies *replies, uint32_t *ret_partition, uint8_t *out)
{
    size_t used = 0;
    while (used == 0 && replies->unsaved != HR_SLOT_NONE) {
        const struct hr_reply_slot *slot = &replies->slots[replies->unsaved];
        *ret_partition = slot->partition;
        used = write_moved(replies, slot, out);
        replies->unsaved = slot->next;
    }
    return used;
}

void hr_replies_end_save(struct hr_replies *replies, bool is_saved)
{
    if (is_saved) {
        replies->unsettled = replies->unsaved;
    } else {
        replies->unsaved = replies->unsettled;
    }
}
