#include "storage/format/backup.h"

#include "base/minmax.h"

#define MAGIC_BYTES 8U
#define CHECKSUM_BYTES 8U

void hr_backup_record_write(struct hr_le_writer *out, const struct hr_backup_record *record)
{
    hr_le_write_u8(out, (uint8_t)record->kind);
    hr_le_write_u16(out, (uint16_t)record->part);
    hr_le_write_u32(out, record->count);
    hr_le_write_i64(out, record->saved_at.ns);
    hr_le_write_u32(out, (uint32_t)record->payload.bytes);
    hr_le_write_bytes(out, record->payload.at, record->payload.bytes);
}

bool hr_backup_record_read(struct hr_le_reader *in, struct hr_backup_record *ret_record)
{
    if (hr_le_is_at_end(in)) {
        return false;
    }
    uint8_t kind = hr_le_read_u8(in);
    struct hr_backup_record record = {.kind = (enum hr_backup_kind)kind, .part = hr_le_read_u16(in)};
    record.count = hr_le_read_u32(in);
    record.saved_at.ns = hr_clamp_time(hr_le_read_i64(in));
    record.payload = hr_le_read_bytes(in, hr_le_read_u32(in));
    bool is_of_partition = kind >= HR_BACKUP_COUNTERS && kind <= HR_BACKUP_STRICT;
    in->failed |= kind < HR_BACKUP_ORIGIN || kind > HR_BACKUP_KIND_MAX || record.part >= HR_BACKUP_PARTS ||
                  is_of_partition == (record.part == HR_BACKUP_SETTINGS) ||
                  record.payload.bytes > HR_BACKUP_PAYLOAD_BYTES_MAX;
    *ret_record = record;
    return !in->failed;
}

void hr_backup_name_write(struct hr_le_writer *out, struct hr_span name)
{
    hr_le_write_u8(out, (uint8_t)name.bytes);
    hr_le_write_bytes(out, name.at, name.bytes);
}

struct hr_span hr_backup_name_read(struct hr_le_reader *in)
{
    return hr_le_read_bytes(in, hr_le_read_u8(in));
}

void hr_backup_origin_write(struct hr_le_writer *out, const struct hr_backup_origin *origin)
{
    hr_le_write_id(out, origin->fingerprint);
    hr_backup_name_write(out, origin->cluster);
    hr_backup_name_write(out, origin->region);
}

bool hr_backup_origin_decode(struct hr_span payload, struct hr_backup_origin *ret_origin)
{
    struct hr_le_reader in = hr_le_reader_of(payload);
    ret_origin->fingerprint = hr_le_read_id(&in);
    ret_origin->cluster = hr_backup_name_read(&in);
    ret_origin->region = hr_backup_name_read(&in);
    return hr_le_is_at_end(&in);
}

void hr_backup_file_write(struct hr_le_writer *out, const struct hr_backup_record *record, uint64_t *checksum)
{
    size_t begin = out->used;
    hr_backup_record_write(out, record);
    *checksum = hr_plain_hash(out->at + begin, out->used - begin, *checksum);
    hr_le_write_u64(out, *checksum);
}

const char *hr_backup_preamble_fault(struct hr_span start)
{
    struct hr_le_reader in = hr_le_reader_of(start);
    if (!hr_span_equal(hr_le_read_bytes(&in, MAGIC_BYTES), (struct hr_span){HR_BACKUP_PREAMBLE.at, MAGIC_BYTES})) {
        return "the file is not a Headroom backup";
    }
    const uint32_t version = hr_le_read_u32(&in);
    if (version > 1) {
        return "the file was written by a newer version of Headroom";
    }
    return version == 0 ? "the file is truncated or damaged" : NULL;
}

const char *hr_backup_file_fault(struct hr_span file)
{
    const char *fault = hr_backup_preamble_fault(file);
    if (fault != NULL) {
        return fault;
    }

    struct hr_le_reader in = hr_le_reader_of(file);
    struct hr_backup_record record;
    struct hr_backup_origin origin;
    (void)hr_le_read_bytes(&in, HR_BACKUP_PREAMBLE.bytes);
    uint64_t checksum = 0;
    for (size_t begin = in.used; hr_backup_record_read(&in, &record); begin = in.used) {
        checksum = hr_plain_hash(file.at + begin, in.used - begin, checksum);
        if (hr_le_read_u64(&in) != checksum && !in.failed) {
            return "the file is damaged: a checksum is wrong";
        }
        bool is_first = begin == HR_BACKUP_PREAMBLE.bytes;
        in.failed |= is_first != (record.kind == HR_BACKUP_ORIGIN) ||
                     (is_first && !hr_backup_origin_decode(record.payload, &origin));
        if (record.kind == HR_BACKUP_END && hr_le_is_at_end(&in)) {
            return NULL;
        }
        in.failed |= record.kind == HR_BACKUP_END;
    }
    return "the file is truncated or damaged";
}

bool hr_backup_file_next(struct hr_span file, size_t *offset, struct hr_backup_record *ret_record)
{
    struct hr_le_reader in = hr_le_reader_of(file);
    in.used = hr_max(*offset, HR_BACKUP_PREAMBLE.bytes);
    bool has_record = hr_backup_record_read(&in, ret_record);
    *offset = in.used + (has_record ? CHECKSUM_BYTES : 0);
    return has_record;
}
