/* Varint: unsigned LEB128, on the writer and reader of le.h. Pure. */
#ifndef HR_BASE_VARINT_H
#define HR_BASE_VARINT_H

#include "base/le.h"

#define HR_VARINT_BYTES_MAX 10

/* `at` must have room for HR_VARINT_BYTES_MAX. Returns the end. */
static inline uint8_t *hr_varint_put(uint8_t *at, uint64_t value)
{
    while (value >= 0x80) {
        *at++ = (uint8_t)(value | 0x80);
        value >>= 7;
    }
    *at++ = (uint8_t)value;
    return at;
}

/* Fails unless there is room for HR_VARINT_BYTES_MAX. */
static inline void hr_varint_write(struct hr_le_writer *out, uint64_t value)
{
    out->failed |= out->bytes_max - out->used < HR_VARINT_BYTES_MAX;
    if (!out->failed) {
        out->used = (size_t)(hr_varint_put(out->at + out->used, value) - out->at);
    }
}

static inline uint64_t hr_varint_read(struct hr_le_reader *in)
{
    uint64_t value = 0;
    for (unsigned shift = 0; shift < 64; shift += 7) {
        uint8_t byte = hr_le_read_u8(in);
        value |= (uint64_t)(byte & 0x7f) << shift;
        if (byte < 0x80) {
            in->failed |= shift == 63 && byte > 1; /* more than 64 bits */
            return value;
        }
    }
    in->failed = true;
    return 0;
}

/* Fails, and returns 0, for a value above max. */
static inline uint64_t hr_varint_read_up_to(struct hr_le_reader *in, uint64_t max)
{
    uint64_t value = hr_varint_read(in);
    in->failed |= value > max;
    return value > max ? 0 : value;
}

#endif
