/* Put: writes MessagePack values in their shortest form where the caller has made sure of the room, once for many
 * values. For the answers that every request gets; all else uses pack_msgpack.h, which writes the same bytes.
 *
 * Each function returns the end of what it wrote. Thread: any. Pure. */
#ifndef HR_RPC_MSGPACK_PUT_H
#define HR_RPC_MSGPACK_PUT_H

#include <endian.h>
#include <stdint.h>
#include <string.h>

#include "base/assert.h"
#include "base/span.h"

/* The room that an integer needs, whatever its value: bytes behind its end may be overwritten. */
#define HR_PUT_INTEGER_BYTES 9

/* A string literal that is MessagePack already. */
#define HR_PUT_LITERAL(at, literal) hr_put_raw((at), "" literal, sizeof(literal) - 1)

static inline char *hr_put_raw(char *at, const char *bytes, size_t count)
{
    memcpy(at, bytes, count);
    return at + count;
}

static inline char *hr_put_byte(char *at, unsigned byte)
{
    *at = (char)byte;
    return at + 1;
}

static inline char *hr_put_bool(char *at, bool value)
{
    return hr_put_byte(at, value ? 0xc3 : 0xc2);
}

/* The low `bytes` of the value, highest first, behind the byte that names the format. */
static inline char *hr_put_field(char *at, unsigned format, uint64_t value, size_t bytes)
{
    const uint64_t field = htobe64(value << (64 - 8 * bytes));
    *at = (char)format;
    memcpy(at + 1, &field, sizeof(field));
    return at + 1 + bytes;
}

static inline char *hr_put_whole(char *at, uint64_t value)
{
    if (value <= UINT8_MAX) {
        return value <= INT8_MAX ? hr_put_byte(at, (unsigned)value) : hr_put_field(at, 0xcc, value, 1);
    }
    if (value <= UINT16_MAX) {
        return hr_put_field(at, 0xcd, value, 2);
    }
    return value <= UINT32_MAX ? hr_put_field(at, 0xce, value, 4) : hr_put_field(at, 0xcf, value, 8);
}

static inline char *hr_put_signed(char *at, int64_t value)
{
    const uint64_t bits = (uint64_t)value;
    if (value >= 0) {
        return hr_put_whole(at, bits);
    }
    if (value >= INT8_MIN) {
        return value >= -32 ? hr_put_byte(at, (uint8_t)bits) : hr_put_field(at, 0xd0, bits, 1);
    }
    if (value >= INT16_MIN) {
        return hr_put_field(at, 0xd1, bits, 2);
    }
    return value >= INT32_MIN ? hr_put_field(at, 0xd2, bits, 4) : hr_put_field(at, 0xd3, bits, 8);
}

/* As str, of at most 255 bytes. Needs room for 2 more. */
static inline char *hr_put_text(char *at, struct hr_span text)
{
    hr_assert(text.bytes <= UINT8_MAX);
    at = text.bytes < 32 ? hr_put_byte(at, 0xa0 | (unsigned)text.bytes)
                         : hr_put_byte(hr_put_byte(at, 0xd9), (unsigned)text.bytes);
    return hr_put_raw(at, text.at, text.bytes);
}

#endif
