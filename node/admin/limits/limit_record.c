#include "node/admin/limits/limit_record.h"

#include "base/hash.h"

struct hr_store_key hr_limit_record_key(struct hr_span name)
{
    static const struct hr_hash_key no_secret = {{0}}; /* records must survive a change of the secret */
    return hr_store_key_of_id(HR_RECORD_LIMIT, hr_keyed_hash(&no_secret, name.at, name.bytes));
}

void hr_limit_record_write(struct hr_le_writer *out, const struct hr_limit_record *record)
{
    hr_le_write_u64(out, record->version.time);
    hr_le_write_u64(out, record->version.writer);
    hr_le_write_u8(out, (uint8_t)record->name.bytes);
    hr_le_write_bytes(out, record->name.at, record->name.bytes);
    hr_le_write_bytes(out, record->json.at, record->json.bytes);
}

bool hr_limit_record_decode(struct hr_span payload, struct hr_limit_record *ret_record)
{
    struct hr_le_reader reader = hr_le_reader_of(payload);
    ret_record->version.time = hr_le_read_u64(&reader);
    ret_record->version.writer = hr_le_read_u64(&reader);
    ret_record->name = hr_le_read_bytes(&reader, hr_le_read_u8(&reader));
    ret_record->json = hr_le_read_bytes(&reader, reader.bytes - reader.used);
    return hr_le_is_at_end(&reader);
}
