#include "storage/format/reply_segment.h"

#include "base/assert.h"
#include "base/minmax.h"
#include "base/prefix.h"

#define MATCH_BYTES_MIN sizeof(uint64_t)

struct hr_le_writer hr_reply_segment_begin(uint8_t *memory, hr_ns saved_at)
{
    struct hr_le_writer writer = hr_le_writer_of(memory, HR_SEGMENT_BYTES_MAX);
    hr_le_write_i64(&writer, saved_at);
    return writer;
}

bool hr_reply_segment_has_room(const struct hr_le_writer *writer, size_t bytes)
{
    return writer->bytes_max - writer->used >= HR_REPLY_SEGMENT_EACH_BYTES + bytes;
}

void hr_reply_segment_put(struct hr_le_writer *writer, uint16_t partition, struct hr_span bytes)
{
    hr_assert(hr_reply_segment_has_room(writer, bytes.bytes));
    hr_le_write_u16(writer, partition);
    hr_le_write_u16(writer, (uint16_t)bytes.bytes);
    hr_le_write_bytes(writer, bytes.at, bytes.bytes);
}

/* A writer for the next answer's bytes, in place. They count only after end_answer. */
static struct hr_le_writer begin_answer(const struct hr_le_writer *writer, size_t bytes_max)
{
    size_t at = hr_min(writer->used + HR_REPLY_SEGMENT_EACH_BYTES, writer->bytes_max);
    return hr_le_writer_of(writer->at + at, hr_min(bytes_max, writer->bytes_max - at));
}

static bool end_answer(struct hr_le_writer *writer, uint16_t partition, const struct hr_le_writer *answer)
{
    if (answer->failed || !hr_reply_segment_has_room(writer, answer->used)) {
        return false;
    }
    hr_le_write_u16(writer, partition);
    hr_le_write_u16(writer, (uint16_t)answer->used);
    writer->used += answer->used;
    return true;
}

static size_t hash_of(const char *at)
{
    return (size_t)(hr_load64(at) * UINT64_C(0x9e3779b97f4a7c15) >> (64 - HR_REPLY_INDEX_BITS));
}

static bool is_match(struct hr_span payload, size_t offset, const char *at)
{
    return offset + MATCH_BYTES_MIN <= payload.bytes && hr_load64(payload.at + offset) == hr_load64(at);
}

/* Writes the bytes of `rest` up to its first match, and the match. Returns how many that covers. *offset is the end of
 * the previous match: most likely the answer goes on as that one does, after a number of the same width. */
static size_t put_match(struct hr_span payload, const struct hr_reply_index *index, struct hr_span rest, size_t *offset,
                        struct hr_le_writer *out)
{
    size_t own = 0, same = 0, from = 0;
    for (; own < rest.bytes && own < UINT8_MAX; own++) {
        const char *at = rest.at + own;
        if (rest.bytes - own < MATCH_BYTES_MIN) {
            continue;
        }
        from = is_match(payload, *offset + own, at) ? *offset + own : index->offsets[hash_of(at)];
        if (is_match(payload, from, at)) {
            size_t most = hr_min(rest.bytes - own, payload.bytes - from);
            same = hr_common_prefix(payload.at + from, at, (uint32_t)hr_min(most, (size_t)UINT8_MAX));
            break;
        }
    }
    hr_le_write_u8(out, (uint8_t)own);
    hr_le_write_bytes(out, rest.at, own);
    hr_le_write_u8(out, (uint8_t)same);
    hr_le_write_u16(out, (uint16_t)from);
    *offset = from + same;
    return own + same;
}

static bool is_compressed(struct hr_span bytes)
{
    return bytes.bytes > 0 && bytes.at[0] == HR_REPLY_COMPRESSED_TAG;
}

void hr_reply_segment_compress(struct hr_le_writer *writer, struct hr_reply_index *index, uint16_t partition,
                               struct hr_span bytes)
{
    hr_assert(!is_compressed(bytes));
    hr_assert(writer->bytes_max <= UINT16_MAX);
    const struct hr_span payload = {(const char *)writer->at, writer->used};
    struct hr_le_writer out = begin_answer(writer, bytes.bytes / 2);
    hr_le_write_u8(&out, HR_REPLY_COMPRESSED_TAG);
    for (size_t done = 0, offset = 0; done < bytes.bytes && !out.failed;) {
        done += put_match(payload, index, (struct hr_span){bytes.at + done, bytes.bytes - done}, &offset, &out);
    }
    if (end_answer(writer, partition, &out)) {
        return;
    }
    hr_reply_segment_put(writer, partition, bytes);
    for (size_t left = MATCH_BYTES_MIN; left <= bytes.bytes; left++) { /* backwards, so that the first place stays */
        index->offsets[hash_of(bytes.at + bytes.bytes - left)] = (uint16_t)(writer->used - left);
    }
}

enum hr_err hr_reply_segment_open(const struct hr_record *record, struct hr_reply_segment *ret_segment)
{
    if (record->kind != HR_RECORD_REPLY) {
        return HR_E_CORRUPT;
    }
    ret_segment->in = hr_le_reader_of(record->payload);
    ret_segment->saved_at = hr_le_read_i64(&ret_segment->in);
    bool is_sound = !ret_segment->in.failed && ret_segment->saved_at >= 0 && ret_segment->saved_at <= HR_TIME_NS_MAX;
    return is_sound ? HR_OK : HR_E_CORRUPT;
}

enum hr_err hr_reply_segment_next(struct hr_reply_segment *segment, uint16_t *ret_partition, struct hr_span *ret_bytes)
{
    if (hr_le_is_at_end(&segment->in)) {
        return HR_E_NOT_FOUND;
    }
    *ret_partition = hr_le_read_u16(&segment->in);
    *ret_bytes = hr_le_read_bytes(&segment->in, hr_le_read_u16(&segment->in));
    return segment->in.failed ? HR_E_CORRUPT : HR_OK;
}

bool hr_reply_segment_expand(const struct hr_reply_segment *segment, struct hr_span bytes, struct hr_le_writer *out)
{
    if (!is_compressed(bytes)) {
        hr_le_write_bytes(out, bytes.at, bytes.bytes);
        return !out->failed;
    }
    const size_t before = (size_t)(bytes.at - segment->in.at) - HR_REPLY_SEGMENT_EACH_BYTES;
    hr_assert(before < segment->in.bytes);
    struct hr_le_reader in = hr_le_reader_of((struct hr_span){bytes.at + 1, bytes.bytes - 1});
    while (!hr_le_is_at_end(&in)) {
        const struct hr_span own = hr_le_read_bytes(&in, hr_le_read_u8(&in));
        size_t same = hr_le_read_u8(&in), from = hr_le_read_u16(&in);
        if (in.failed || from + same > before) {
            return false;
        }
        hr_le_write_bytes(out, own.at, own.bytes);
        hr_le_write_bytes(out, segment->in.at + from, same);
    }
    return !out->failed;
}

bool hr_reply_segment_copy(const struct hr_reply_segment *segment, uint16_t partition, struct hr_span bytes,
                           struct hr_le_writer *writer)
{
    struct hr_le_writer out = begin_answer(writer, UINT16_MAX);
    return hr_reply_segment_expand(segment, bytes, &out) && end_answer(writer, partition, &out);
}
