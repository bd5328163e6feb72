/* Reply segment: the answers of many requests that carried an idempotency id, in one record, so that a retry gets the
 * first answer again after a restart too.
 *
 * Such records are a log, under numbers that go up. An answer is in it once, and all of a record are of no use a minute
 * after it was saved: the record is deleted then, and nothing is ever rewritten. The payload, little-endian:
 *
 *     saved at i64, then for each answer: partition u16 (HR_REPLY_NO_PARTITION: it goes by none), length u16, bytes
 *
 * The bytes are those that go from node to node with the partition; what they mean is the node's affair
 * (node/shard/replies.h). Answers differ in little but their ids and a few numbers, so the store has most of them
 * compressed: the byte HR_REPLY_COMPRESSED_TAG, with which no answer begins, then any number of
 *
 *     length u8, that many bytes; length u8, offset u16 of that many bytes of the payload, before this answer
 *
 * Other nodes are sent no compressed answers. Thread: the caller's. Pure. Memory: the caller's. */
#ifndef HR_STORAGE_FORMAT_REPLY_SEGMENT_H
#define HR_STORAGE_FORMAT_REPLY_SEGMENT_H

#include <stddef.h>
#include <stdint.h>

#include "base/err.h"
#include "base/le.h"
#include "base/units.h"
#include "storage/format/record.h"
#include "storage/format/segment.h"

#define HR_REPLY_NO_PARTITION UINT16_MAX
#define HR_REPLY_SEGMENT_HEAD_BYTES 8
#define HR_REPLY_SEGMENT_EACH_BYTES 4 /* besides its bytes */
#define HR_REPLY_COMPRESSED_TAG 'Z'
#define HR_REPLY_INDEX_BITS 11

/* Begins a payload in HR_SEGMENT_BYTES_MAX of memory. */
struct hr_le_writer hr_reply_segment_begin(uint8_t *memory, hr_ns saved_at);

/* True if an answer of that size fits. */
bool hr_reply_segment_has_room(const struct hr_le_writer *writer, size_t bytes);

void hr_reply_segment_put(struct hr_le_writer *writer, uint16_t partition, struct hr_span bytes);

/* For one payload: by the hash of eight bytes, where an uncompressed answer has them. Zero-filled at first. */
struct hr_reply_index {
    uint16_t offsets[1U << HR_REPLY_INDEX_BITS];
};

/* As hr_reply_segment_put, but compresses the answer if that halves it. */
void hr_reply_segment_compress(struct hr_le_writer *writer, struct hr_reply_index *index, uint16_t partition,
                               struct hr_span bytes);

struct hr_reply_segment {
    struct hr_le_reader in;
    hr_ns saved_at;
};

/* HR_E_CORRUPT: it is no such record. */
HR_MUST enum hr_err hr_reply_segment_open(const struct hr_record *record, struct hr_reply_segment *ret_segment);

/* The next answer, where it lies. HR_E_NOT_FOUND: that was the last. HR_E_CORRUPT: it makes no sense from here on. */
HR_MUST enum hr_err hr_reply_segment_next(struct hr_reply_segment *segment, uint16_t *ret_partition,
                                          struct hr_span *ret_bytes);

/* Appends the answer for the bytes that hr_reply_segment_next has returned, compressed or not. False: they are
 * malformed, or `out` is full. */
HR_MUST bool hr_reply_segment_expand(const struct hr_reply_segment *segment, struct hr_span bytes,
                                     struct hr_le_writer *out);

/* Puts that answer, uncompressed, into another payload. False as above, with nothing put. */
HR_MUST bool hr_reply_segment_copy(const struct hr_reply_segment *segment, uint16_t partition, struct hr_span bytes,
                                   struct hr_le_writer *writer);

#endif
