/* Backup file: a preamble and a chain of checksummed records. docs/internals/storage.md has the layout, and
 * node/core/backup reads and writes the payloads. A released layout never changes.
 *
 * Thread: any. Pure. Memory: the caller's; records point into the bytes that they were read from. */
#ifndef HR_STORAGE_FORMAT_BACKUP_H
#define HR_STORAGE_FORMAT_BACKUP_H

#include "base/le.h"
#include "base/units.h"

/* The magic number, then the format version as a u32. */
#define HR_BACKUP_PREAMBLE HR_SPAN("HRBACKUP\1\0\0\0")

#define HR_BACKUP_PAYLOAD_BYTES_MAX 65536U
#define HR_BACKUP_RECORD_BYTES_MAX (19 + HR_BACKUP_PAYLOAD_BYTES_MAX)

/* A part is one partition's counters, by its number, or else the settings that every node has. */
#define HR_BACKUP_SETTINGS 4096U
#define HR_BACKUP_PARTS (HR_BACKUP_SETTINGS + 1)

enum hr_backup_kind {
    HR_BACKUP_ORIGIN = 1, /* the first record */
    HR_BACKUP_NAMES = 2,
    HR_BACKUP_LIMITS = 3,
    HR_BACKUP_LIST_EDITS = 4,
    HR_BACKUP_GAUGES = 5,
    HR_BACKUP_COUNTERS = 6, /* this and the next two belong to a partition */
    HR_BACKUP_LEASES = 7,
    HR_BACKUP_STRICT = 8,
    HR_BACKUP_END = 9, /* the last record */
    HR_BACKUP_OVERRIDES = 10,
    HR_BACKUP_GAPS = 11, /* only in one node's backup: a bit for each partition whose strict usage it may lack */
};
#define HR_BACKUP_KIND_MAX HR_BACKUP_GAPS

struct hr_backup_record {
    enum hr_backup_kind kind;
    uint32_t part;
    uint32_t count; /* of the items in the payload, for reports */
    struct hr_wall saved_at;
    struct hr_span payload;
};

void hr_backup_record_write(struct hr_le_writer *out, const struct hr_backup_record *record);

/* False at the end of the bytes, and if the record is malformed; the reader has then failed. */
bool hr_backup_record_read(struct hr_le_reader *in, struct hr_backup_record *ret_record);

/* Names have a length byte. */
void hr_backup_name_write(struct hr_le_writer *out, struct hr_span name);
struct hr_span hr_backup_name_read(struct hr_le_reader *in);

/* The payload of HR_BACKUP_ORIGIN. */
struct hr_backup_origin {
    struct hr_id128 fingerprint; /* of the key that names counters */
    struct hr_span cluster, region;
};
void hr_backup_origin_write(struct hr_le_writer *out, const struct hr_backup_origin *origin);
bool hr_backup_origin_decode(struct hr_span payload, struct hr_backup_origin *ret_origin);

/* In a file, each record is followed by a checksum that also covers all records before it. *checksum starts at 0. */
void hr_backup_file_write(struct hr_le_writer *out, const struct hr_backup_record *record, uint64_t *checksum);

/* Checks the first HR_BACKUP_PREAMBLE.bytes of a file. Returns as the next does. */
const char *hr_backup_preamble_fault(struct hr_span start);

/* Checks a whole file. Returns NULL if it is sound, or else the cause as a sentence about "the file". */
const char *hr_backup_file_fault(struct hr_span file);

/* Iterates over the records of a sound file. *offset starts at 0. */
bool hr_backup_file_next(struct hr_span file, size_t *offset, struct hr_backup_record *ret_record);

#endif
