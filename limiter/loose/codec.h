/* Usage codec: a record (pool.h) as a part of its counter's snapshot, so that both are stored, copied and handed over
 * together.
 *
 *     flags u8, period varint, presumed varint, epoch if flagged, then for each region that has totals: tag u32, totals
 *     additions, in the same form under tags of their own: orphans (merge.h), pending refund (refunds.h), estimate
 *     totals: generation varint, spent varint, refunded varint
 *     epoch: varint of since x 2 + is_reset
 *
 * In a record of release 0.1.0, the totals of a period have generation 0, and there are no additions.
 * What was still to be reported is not saved: a new owner reports everything. Thread: the limiter's. Pure. */
#ifndef HR_LIMITER_LOOSE_CODEC_H
#define HR_LIMITER_LOOSE_CODEC_H

#include "base/le.h"
#include "limiter/loose/pool.h"
#include "limiter/memory/table.h"
#include "limiter/persist/snapshot.h"

void hr_usage_write_totals(struct hr_le_writer *out, struct hr_usage_totals totals);
struct hr_usage_totals hr_usage_read_totals(struct hr_le_reader *in, enum hr_algorithm algorithm);
void hr_usage_write_epoch(struct hr_le_writer *out, struct hr_usage_epoch epoch);
struct hr_usage_epoch hr_usage_read_epoch(struct hr_le_reader *in);

/* Call before a dirty cell is saved: prefetches the records of the dirty cells near it, so that the misses overlap. */
void hr_usage_prepare_save(struct hr_usage_pool *pool, const struct hr_table *table, const struct hr_cell *cell);

/* Adds the record of a cell with HR_CELL_USAGE to a snapshot whose rule is filled. */
void hr_usage_save(const struct hr_usage_pool *pool, const struct hr_cell *cell, struct hr_counter_snapshot *snapshot);

/* Decodes a snapshot's record into a zero-filled one that has room for the regions. Totals of any other region
 * become orphans. For a lone region nothing is presumed or pending. False: it is malformed. */
bool hr_usage_read(const struct hr_counter_snapshot *snapshot, const struct hr_usage_regions *regions,
                   struct hr_usage *record);

bool hr_usage_is_valid(const struct hr_counter_snapshot *snapshot);

/* True for a stored counter that the other region may report as its own usage: it was saved beside a node below
 * protocol level 4, which keeps no totals when alone. It is left out, and a resync replaces it. */
bool hr_usage_may_be_absorbed(const struct hr_usage_pool *pool, const struct hr_counter_snapshot *snapshot);

/* Replaces the cell's record by that of a valid snapshot, which may have none. */
void hr_usage_restore(struct hr_usage_pool *pool, struct hr_cell *cell, const struct hr_counter_snapshot *snapshot,
                      hr_ns now);

/* Call when the state is restored too. A fixed window keeps its count although this node's clock may be in another
 * window than the saver's. Its totals must stay with that count, or other regions' reports would add them again. A
 * log's entries keep their ages, and so must its presumed units. saved_at: when it was saved, on this node's clock. */
void hr_usage_follow_clock(struct hr_usage_pool *pool, const struct hr_cell *cell,
                           const struct hr_counter_snapshot *snapshot, hr_ns saved_at);

/* The snapshot of a report, as varints: saved_at, three words, the number of entries, each entry's age and cost, and
 * the length of the record; then the record. The reader fails unless the record is valid. */
void hr_usage_write_snapshot(struct hr_le_writer *out, const struct hr_counter_snapshot *snapshot);
void hr_usage_read_snapshot(struct hr_le_reader *in, enum hr_algorithm algorithm, struct hr_counter_snapshot *snapshot);

#endif
