#include "node/shard/reply_log.h"

#include "region/global/strict/waterfill.h"
#include "storage/format/reply_segment.h"

/* Room for a segment with its key and the batch's overhead, and for one that the counter log may still close. */
#define ROOM_BYTES (2 * (HR_RECORD_BYTES_MAX + 2 * HR_STORE_KEY_BYTES_MAX))

static_assert(HR_REPLY_MOVED_BYTES_MAX <= UINT16_MAX, "an answer's length fits in 16 bits");
static_assert(HR_REPLY_SEGMENT_HEAD_BYTES + HR_REPLY_SEGMENT_EACH_BYTES + HR_REPLY_MOVED_BYTES_MAX <=
                  HR_SEGMENT_BYTES_MAX,
              "any answer fits in a segment");
static_assert(HR_PARTITIONS < HR_REPLY_NO_PARTITION, "partitions are small numbers");

void hr_reply_log_init(struct hr_reply_log *log, struct hr_slice slice)
{
    log->slice = slice;
    log->next = hr_slice_segment_from(slice, 0);
    log->oldest = log->count = 0;
}

static bool has_room(const struct hr_store_batch *batch, size_t besides)
{
    return batch->bytes_max - batch->bytes >= ROOM_BYTES + besides;
}

/* --- eras --- */

static struct hr_reply_era *era_at(struct hr_reply_log *log, uint32_t place)
{
    return &log->eras[(log->oldest + place) % HR_REPLY_ERAS_MAX];
}

/* A gap in the numbers, as after a start, begins a new era. Otherwise each missing segment would cost a delete. */
static struct hr_reply_era *note_segment(struct hr_reply_log *log, uint64_t number, hr_ns now)
{
    struct hr_reply_era *last = log->count > 0 ? era_at(log, log->count - 1) : NULL;
    bool continues = last != NULL && now - last->began_at < HR_REPLY_ERA_NS &&
                     hr_slice_segment_from(log->slice, last->beyond) == number;
    if (last == NULL || (!continues && log->count < HR_REPLY_ERAS_MAX)) {
        last = era_at(log, log->count++);
        *last = (struct hr_reply_era){.first = number, .began_at = now};
    }
    last->beyond = number + 1;
    return last;
}

static bool is_over(const struct hr_reply_era *era, const struct hr_replies *replies, hr_ns now)
{
    hr_ns ended_at = era->began_at + HR_REPLY_ERA_NS;
    return ended_at + era->ttl_ns <= now || ended_at <= replies->evicted_before;
}

/* If the batch fills up, the next batch deletes the rest of the era. */
static void delete_old(struct hr_reply_log *log, const struct hr_replies *replies, struct hr_store_batch *batch,
                       hr_ns now)
{
    while (log->count > 0 && is_over(era_at(log, 0), replies, now)) {
        struct hr_reply_era *era = era_at(log, 0);
        while (era->first < era->beyond) {
            struct hr_store_key key = hr_store_key_of_number(HR_RECORD_REPLY, era->first);
            if (!has_room(batch, 0) || hr_batch_delete(batch, &key) != HR_OK) {
                return;
            }
            era->first = hr_slice_segment_from(log->slice, era->first + 1);
        }
        log->oldest = (log->oldest + 1) % HR_REPLY_ERAS_MAX;
        log->count--;
    }
}

/* --- saving --- */

/* Puts one segment of unsaved answers into the batch. Returns the bytes that compression has saved. They count as
 * used, since a standby gets the answers uncompressed, in one message. */
static size_t put_segment(struct hr_reply_log *log, struct hr_replies *replies, struct hr_store_batch *batch, hr_ns now)
{
    uint32_t partition;
    size_t used, saved = 0;
    struct hr_reply_index index = {0};
    hr_ns ttl_ns = 0;
    struct hr_le_writer writer = hr_reply_segment_begin(log->memory, now);
    while (hr_reply_segment_has_room(&writer, saved + hr_replies_next_unsaved_bytes(replies)) &&
           (used = hr_replies_next_unsaved(replies, &partition, log->one)) > 0) {
        uint16_t filed = partition < HR_PARTITIONS ? (uint16_t)partition : HR_REPLY_NO_PARTITION;
        const struct hr_span bytes = {(const char *)log->one, used};
        size_t uncompressed_end = writer.used + HR_REPLY_SEGMENT_EACH_BYTES + used;
        hr_reply_segment_compress(&writer, &index, filed, bytes);
        saved += uncompressed_end - writer.used;
        ttl_ns = hr_max(ttl_ns, hr_reply_ttl_ns(bytes));
    }
    struct hr_store_key key = hr_store_key_of_number(HR_RECORD_REPLY, log->next);
    if (hr_batch_put(batch, &key, (struct hr_span){(const char *)log->memory, writer.used}) == HR_OK) {
        struct hr_reply_era *era = note_segment(log, log->next, now); /* the caller has checked for room */
        era->ttl_ns = hr_max(era->ttl_ns, ttl_ns);
        log->next = hr_slice_segment_from(log->slice, log->next + 1);
    }
    return saved;
}

bool hr_reply_log_put(struct hr_reply_log *log, struct hr_replies *replies, struct hr_store_batch *batch, hr_ns now)
{
    delete_old(log, replies, batch, now);
    hr_replies_expire(replies, now);
    for (size_t saved = 0; hr_replies_has_unsaved(replies) && has_room(batch, saved);) {
        saved += put_segment(log, replies, batch, now);
    }
    return !hr_replies_has_unsaved(replies);
}

/* --- at start --- */

/* Every shard restores the answers that have no partition. */
static bool is_own(const struct hr_reply_log *log, uint32_t partition)
{
    return partition >= HR_PARTITIONS || hr_slice_has(log->slice, partition);
}

enum hr_err hr_reply_log_restore(struct hr_reply_log *log, struct hr_replies *replies, const struct hr_record *record,
                                 int64_t elapsed_ns, hr_ns now)
{
    struct hr_reply_segment segment;
    uint64_t number;
    uint16_t partition;
    struct hr_span bytes;
    if (hr_store_key_number(record->key, HR_RECORD_REPLY, &number) != HR_OK || number >= UINT64_MAX / 2 ||
        hr_reply_segment_open(record, &segment) != HR_OK) {
        return HR_E_CORRUPT;
    }
    log->next = hr_slice_segment_from(log->slice, number + 1);
    if (hr_slice_has_segment(log->slice, number)) {
        note_segment(log, number, now - hr_min(elapsed_ns, HR_REPLY_KEPT_NS + HR_REPLY_ERA_NS))->ttl_ns =
            HR_REPLY_KEPT_NS;
    }
    enum hr_err err;
    while ((err = hr_reply_segment_next(&segment, &partition, &bytes)) == HR_OK) {
        struct hr_le_writer one = hr_le_writer_of(log->one, sizeof(log->one));
        if (!hr_reply_segment_expand(&segment, bytes, &one)) {
            err = HR_E_CORRUPT;
            break;
        }
        bytes = (struct hr_span){(const char *)log->one, one.used};
        if (elapsed_ns < hr_reply_ttl_ns(bytes) && is_own(log, partition)) {
            (void)hr_replies_apply(replies, partition, bytes, now - elapsed_ns);
        }
    }
    hr_replies_note_restored(replies);
    return err == HR_E_NOT_FOUND ? HR_OK : err;
}
