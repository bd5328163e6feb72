/* Cap wire: the encoding of a message about global caps (HR_PEER_MESSAGE_CAPS), version 3. Little-endian.
 *
 *    header   version 1, flags 1, incarnation 8, known 8, stamp 8, echo 8, number 4, heard 4, heard_bits 8, session 4,
 *             lapsed 4, epoch 4, low 4, count 2: 68 bytes
 *    record   key 8, flags 1; if it introduces its counter, id.lo 8 and limit 4; then numbers and amounts
 *    number   LEB128, at most ten bytes, without padding
 *    amount   the count of trailing hexadecimal zeros in the low 4 bits of the first byte, then the remaining value:
 *             3 bits in that byte and, if its top bit is set, the others as a number
 *
 * The key is id.hi, half of a keyed hash: one pair of counters in 2^64 collides. A message is read whole or not at all.
 * Thread: the caller's. Pure. Memory: borrowed. */
#ifndef HR_REGION_GLOBAL_STRICT_CAP_WIRE_H
#define HR_REGION_GLOBAL_STRICT_CAP_WIRE_H

#include <stdint.h>

#include "base/err.h"
#include "base/le.h"
#include "base/span.h"
#include "region/global/strict/cap_link.h"
#include "region/global/strict/cover.h"
#include "region/global/strict/lend.h"

#define HR_CAP_HEADER_BYTES 68U
#define HR_CAP_RECORD_BYTES_MAX 136U
#define HR_CAP_RECORDS_MAX 1024U
#define HR_CAP_PACKET_BYTES_MAX (HR_CAP_HEADER_BYTES + HR_CAP_RECORDS_MAX * HR_CAP_RECORD_BYTES_MAX)

struct hr_cap_record {
    struct hr_id128 id; /* id.lo and limit are 0 unless `introduces` */
    uint32_t limit;
    bool introduces;
    bool is_cover;
    union {
        struct hr_lend_record lend;
        struct hr_cover_record cover;
    };
};

/* Writes a message: the header first, then the records. */
struct hr_cap_writer {
    struct hr_le_writer bytes;
    uint32_t count;
};

/* `memory` must hold HR_CAP_PACKET_BYTES_MAX bytes. */
void hr_cap_write_header(struct hr_cap_writer *writer, uint8_t *memory, const struct hr_cap_header *header);

void hr_cap_write_record(struct hr_cap_writer *writer, const struct hr_cap_record *record);

/* Returns the complete message. */
struct hr_span hr_cap_write_end(struct hr_cap_writer *writer);

struct hr_cap_reader {
    struct hr_le_reader bytes;
    uint32_t left;
};

/* Validates the whole message. HR_E_TRUNCATED, HR_E_TOO_MANY, or HR_E_CORRUPT (another version, unknown flags, a number
 * out of range, trailing bytes). */
HR_MUST enum hr_err hr_cap_read_header(struct hr_span message, struct hr_cap_reader *ret_reader,
                                       struct hr_cap_header *ret_header);

/* Reads the next record; false at the end. The reader must come from a successful hr_cap_read_header. */
bool hr_cap_read_record(struct hr_cap_reader *reader, struct hr_cap_record *ret_record);

#endif
