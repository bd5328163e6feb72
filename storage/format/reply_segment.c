#include "storage/format/reply_segment.h"

#include "base/assert.h"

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
