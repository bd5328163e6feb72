/* Snapshots on disk: the payload of a lease (limiter/persist/snapshot.h), and what of a batch it takes. Counters are
 * kept in segments (segment.h).
 *
 * Encode and decode stand side by side. Integers are little-endian and of fixed width; the id is in the key and not in
 * the payload again. A decoder takes a record whose checksum held and says HR_E_CORRUPT where kind, length or a bound
 * is not as written here. What the numbers mean is the limiter's to check, which knows the rule in force. Thread: any.
 * Pure. */
#ifndef HR_STORAGE_FORMAT_SNAPSHOTS_H
#define HR_STORAGE_FORMAT_SNAPSHOTS_H

#include <stddef.h>
#include <stdint.h>

#include "base/err.h"
#include "limiter/persist/snapshot.h"
#include "storage/batch.h"
#include "storage/format/record.h"

/* counter 16, limit 16, slots 8, remaining 8, saved at 8; then age 8, only if its limit has a max_hold */
#define HR_LEASE_BYTES 56
#define HR_LEASE_BYTES_MAX 64

/* What one snapshot takes of a batch at most, with its key and the batch's own bookkeeping. */
#define HR_SNAPSHOT_BATCH_BYTES_MAX 128

size_t hr_lease_encode(const struct hr_lease_snapshot *snapshot, uint8_t out[HR_LEASE_BYTES_MAX]);
HR_MUST enum hr_err hr_lease_decode(const struct hr_record *record, struct hr_lease_snapshot *ret_snapshot);

/* Add to a batch that has HR_SNAPSHOT_BATCH_BYTES_MAX of room. */
void hr_batch_put_lease(struct hr_store_batch *batch, const struct hr_lease_snapshot *snapshot);
void hr_batch_delete_lease(struct hr_store_batch *batch, struct hr_id128 lease);

/* The id that an operation of a batch is about. False: it is of another kind. */
bool hr_batch_op_is_of(const struct hr_batch_op *op, enum hr_record_kind kind, struct hr_id128 *ret_id);

#endif
