/* Little-endian: a bounded writer and reader of fixed-width integers.
 *
 * Both stop at the end of their memory and set `failed`, so a codec needs only one check at its end. Reads after a
 * failure return zero. Thread: the caller's. Pure. Memory: borrowed. */
#ifndef HR_BASE_LE_H
#define HR_BASE_LE_H

#include <endian.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include "base/hash.h"
#include "base/load.h"
#include "base/span.h"

struct hr_le_writer {
    uint8_t *at;
    size_t bytes_max, used;
    bool failed;
};

struct hr_le_reader {
    const char *at;
    size_t bytes, used;
    bool failed;
};

static inline struct hr_le_writer hr_le_writer_of(uint8_t *memory, size_t bytes_max)
{
    return (struct hr_le_writer){memory, bytes_max, 0, false};
}

static inline struct hr_le_reader hr_le_reader_of(struct hr_span span)
{
    return (struct hr_le_reader){span.at, span.bytes, 0, false};
}

/* True if all bytes were read and no read failed. */
static inline bool hr_le_is_at_end(const struct hr_le_reader *reader)
{
    return !reader->failed && reader->used == reader->bytes;
}

static inline void hr_le_write_bytes(struct hr_le_writer *writer, const void *data, size_t bytes)
{
    if (writer->failed || bytes > writer->bytes_max - writer->used) {
        writer->failed = true;
        return;
    }
    if (bytes > 0) {
        memcpy(writer->at + writer->used, data, bytes);
        writer->used += bytes;
    }
}

/* Returns the next bytes without copying, or an empty span if there are too few. */
static inline struct hr_span hr_le_read_bytes(struct hr_le_reader *reader, size_t bytes)
{
    if (reader->failed || bytes > reader->bytes - reader->used) {
        reader->failed = true;
        return (struct hr_span){"", 0};
    }
    struct hr_span span = {reader->at + reader->used, bytes};
    reader->used += bytes;
    return span;
}

/* The low `bytes` bytes of value, 1 to 8. Callers pass a constant, so this compiles to one store or load. */
static inline void hr_le_write_uint(struct hr_le_writer *writer, uint64_t value, size_t bytes)
{
    const uint64_t low_first = htole64(value);
    hr_le_write_bytes(writer, &low_first, bytes);
}

static inline uint64_t hr_le_read_uint(struct hr_le_reader *reader, size_t bytes)
{
    struct hr_span span = hr_le_read_bytes(reader, bytes);
    if (span.bytes == 0) {
        return 0;
    }
    return bytes == 8 ? hr_load64(span.at) : bytes == 1 ? (uint8_t)span.at[0] : hr_load_short(span.at, bytes);
}

static inline void hr_le_write_u8(struct hr_le_writer *writer, uint8_t value)
{
    hr_le_write_uint(writer, value, 1);
}

static inline void hr_le_write_u16(struct hr_le_writer *writer, uint16_t value)
{
    hr_le_write_uint(writer, value, 2);
}

static inline void hr_le_write_u32(struct hr_le_writer *writer, uint32_t value)
{
    hr_le_write_uint(writer, value, 4);
}

static inline void hr_le_write_u64(struct hr_le_writer *writer, uint64_t value)
{
    hr_le_write_uint(writer, value, 8);
}

static inline void hr_le_write_i64(struct hr_le_writer *writer, int64_t value)
{
    hr_le_write_uint(writer, (uint64_t)value, 8);
}

static inline void hr_le_write_id(struct hr_le_writer *writer, struct hr_id128 id)
{
    hr_le_write_u64(writer, id.hi);
    hr_le_write_u64(writer, id.lo);
}

static inline uint8_t hr_le_read_u8(struct hr_le_reader *reader)
{
    return (uint8_t)hr_le_read_uint(reader, 1);
}

static inline uint16_t hr_le_read_u16(struct hr_le_reader *reader)
{
    return (uint16_t)hr_le_read_uint(reader, 2);
}

static inline uint32_t hr_le_read_u32(struct hr_le_reader *reader)
{
    return (uint32_t)hr_le_read_uint(reader, 4);
}

static inline uint64_t hr_le_read_u64(struct hr_le_reader *reader)
{
    return hr_le_read_uint(reader, 8);
}

static inline int64_t hr_le_read_i64(struct hr_le_reader *reader)
{
    return (int64_t)hr_le_read_uint(reader, 8);
}

static inline struct hr_id128 hr_le_read_id(struct hr_le_reader *reader)
{
    struct hr_span span = hr_le_read_bytes(reader, 16);
    return span.bytes == 0 ? (struct hr_id128){0, 0} : (struct hr_id128){hr_load64(span.at), hr_load64(span.at + 8)};
}

#endif
