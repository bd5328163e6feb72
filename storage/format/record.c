#include "storage/format/record.h"

#include <assert.h>

#include "base/assert.h"
#include "base/le.h"

#define CHECKSUM_AT 4
#define ID_KEY_BYTES 17 /* kind, id */

static_assert(HR_STORE_KEY_BYTES_MAX <= UINT8_MAX, "a key's length fits its byte");

static void put_be64(uint8_t *at, uint64_t value)
{
    for (unsigned i = 0; i < 8; i++) {
        at[i] = (uint8_t)(value >> (56 - 8 * i));
    }
}

struct hr_store_key hr_store_key_of_id(enum hr_record_kind kind, struct hr_id128 id)
{
    struct hr_store_key key = {.bytes = ID_KEY_BYTES, .at[0] = (uint8_t)kind};
    put_be64(key.at + 1, id.hi);
    put_be64(key.at + 9, id.lo);
    return key;
}

struct hr_store_key hr_store_key_of_number(enum hr_record_kind kind, uint64_t number)
{
    return hr_store_key_of_id(kind, (struct hr_id128){0, number});
}

enum hr_err hr_store_key_number(struct hr_span key, enum hr_record_kind kind, uint64_t *ret_number)
{
    if (key.bytes != ID_KEY_BYTES || (uint8_t)key.at[0] != (uint8_t)kind) {
        return HR_E_CORRUPT;
    }
    uint64_t high = 0, low = 0;
    for (size_t i = 0; i < 8; i++) {
        high = high << 8 | (uint8_t)key.at[1 + i];
        low = low << 8 | (uint8_t)key.at[9 + i];
    }
    *ret_number = low;
    return high == 0 ? HR_OK : HR_E_CORRUPT;
}

/* The head's first bytes are hashed apart from the payload, since the checksum lies between them. */
static uint64_t checksum(struct hr_span key, const void *head, struct hr_span payload)
{
    uint64_t seed = hr_plain_hash(key.at, key.bytes, 0);
    return hr_plain_hash(payload.at, payload.bytes, hr_plain_hash(head, CHECKSUM_AT, seed));
}

void hr_record_encode(const struct hr_store_key *key, struct hr_span payload, uint8_t *out)
{
    hr_assert(payload.bytes <= HR_RECORD_PAYLOAD_BYTES_MAX);
    struct hr_le_writer writer = hr_le_writer_of(out, HR_RECORD_HEAD_BYTES + payload.bytes);
    hr_le_write_u8(&writer, HR_RECORD_VERSION);
    hr_le_write_u8(&writer, key->at[0]);
    hr_le_write_u16(&writer, 0);
    hr_le_write_u64(&writer, checksum(hr_store_key_span(key), out, payload));
    hr_le_write_bytes(&writer, payload.at, payload.bytes);
}

static enum hr_err take_apart(struct hr_span key, struct hr_span value, bool is_own, struct hr_record *ret_record)
{
    if (key.bytes < 1 || key.bytes > HR_STORE_KEY_BYTES_MAX || value.bytes > HR_RECORD_BYTES_MAX) {
        return HR_E_CORRUPT;
    }
    struct hr_le_reader reader = hr_le_reader_of(value);
    uint8_t version = hr_le_read_u8(&reader);
    uint8_t kind = hr_le_read_u8(&reader);
    uint16_t reserved = hr_le_read_u16(&reader);
    uint64_t sum = hr_le_read_u64(&reader);
    struct hr_span payload = hr_le_read_bytes(&reader, reader.bytes - reader.used);
    if (reader.failed || (!is_own && sum != checksum(key, value.at, payload))) {
        return HR_E_CORRUPT;
    }
    if (version != HR_RECORD_VERSION || reserved != 0) {
        return HR_E_INVALID;
    }
    if (kind != (uint8_t)key.at[0]) {
        return HR_E_CORRUPT;
    }
    *ret_record = (struct hr_record){(enum hr_record_kind)kind, key, payload};
    return HR_OK;
}

enum hr_err hr_record_decode(struct hr_span key, struct hr_span value, struct hr_record *ret_record)
{
    return take_apart(key, value, false, ret_record);
}

enum hr_err hr_record_read(struct hr_span key, struct hr_span value, struct hr_record *ret_record)
{
    return take_apart(key, value, true, ret_record);
}
