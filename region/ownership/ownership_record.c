/* The ownership records in a node's store, little-endian.
 *
 * Map: version 1, one bit for each partition 512, the partition map. For a partition that this node owns, the bit means
 * that it holds it; for any other, that it must be merged after a start (recovery.h). After a restart a holder's
 * counters overwrite the copies, so the record never makes this node the holder of counters that the store does not
 * have yet.
 *
 * Custody: version 1, cluster id 8, version 8 of the map, each worker's room for counters 4, the number of workers 4,
 * has_lost_store 1, and what recovery_record.c writes. It has a kind of its own, which earlier releases ignore.
 *
 * Succession, for each half of the partitions, and only with shared strict caps: version 1, cluster id 8, version 8 of
 * the map, then for each partition its predecessors 4 and 4, own_since 4, own_name 4 and is_pinned 1.
 *
 * Vote: version 1, cluster id 8, version 8 of the map being voted on, promised 8, accepted 8, and the accepted map
 * unless accepted is 0. The version is 0 while the map is unconfirmed (view.h). */
#include <assert.h>

#include "base/assert.h"
#include "base/le.h"
#include "base/minmax.h"
#include "limiter/memory/accounts.h"
#include "region/ownership/ownership_state.h"

#define RECORD_VERSION 1
#define HALF (HR_PARTITIONS / 2)
#define HEAD_BYTES 17
#define SUCCESSION_BYTES (HEAD_BYTES + 17 * HALF)
#define CUSTODY_BYTES (HEAD_BYTES + 9 + HR_RECOVERY_RECORD_BYTES)

static_assert(SUCCESSION_BYTES <= HR_OWNERSHIP_RECORD_BYTES_MAX, "a half fits into a record");
static_assert(CUSTODY_BYTES <= HR_OWNERSHIP_RECORD_BYTES_MAX, "custody fits into a record");

/* The pause after a failed write. The cause, such as a full disk, may last long. */
#define WRITE_AGAIN_NS (100 * HR_NS_PER_MS)

static const struct hr_store_key map_key = {.bytes = 8, .at = {HR_RECORD_OWNERSHIP, 'c', 'h', 'a', 'r', 't', 'e', 'r'}};
static const struct hr_store_key succession_keys[2] = {{.bytes = 3, .at = {HR_RECORD_OWNERSHIP, 's', '0'}},
                                                       {.bytes = 3, .at = {HR_RECORD_OWNERSHIP, 's', '1'}}};
static const struct hr_store_key vote_key = {.bytes = 5, .at = {HR_RECORD_OWNERSHIP, 'v', 'o', 't', 'e'}};
static const struct hr_store_key custody_key = {.bytes = 2, .at = {HR_RECORD_CUSTODY, 'c'}};

static void put(struct hr_store_batch *batch, const struct hr_store_key *key, const uint8_t *payload, size_t bytes)
{
    enum hr_err err = hr_batch_put(batch, key, (struct hr_span){(const char *)payload, bytes});
    hr_assert(err == HR_OK);
}

static bool has_stored_counters(const struct hr_ownership *ownership, uint32_t p)
{
    return ownership->holdings.arrived_by[p] <= ownership->changes.counters_saved;
}

static bool is_incoming(const struct hr_view *view, const struct hr_partition_map *map, uint32_t p)
{
    const struct hr_assignment *assignment = &map->assignments[p];
    return map->members[assignment->owner] == view->self_id && hr_assignment_is_moving(assignment);
}

/* True if the records must wait for counters that have arrived but are not stored. While the partition is moving, the
 * map record can say "not held" instead, and the source resends it. That does not work once the move has ended, or once
 * this node has voted to end it, because the vote may still win after a restart. */
static bool must_await_counters(const struct hr_ownership *ownership)
{
    const struct hr_view *view = &ownership->view;
    const struct hr_ballot *ballot = &ownership->voter.ballot;
    for (uint32_t p = 0; p < HR_PARTITIONS && hr_ownership_awaits_counters(ownership); p++) {
        if (!has_stored_counters(ownership, p) &&
            (!is_incoming(view, &view->map, p) || (ballot->accepted != 0 && !is_incoming(view, &ballot->vote, p)))) {
            return true;
        }
    }
    return false;
}

static void put_map(struct hr_ownership *ownership, struct hr_store_batch *batch)
{
    struct hr_le_writer writer = hr_le_writer_of(ownership->record, sizeof(ownership->record));
    const struct hr_recovery *recovery = &ownership->handover.recovery;
    uint8_t kept[HR_PARTITION_SET_BYTES] = {0};
    for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
        bool is_owner = ownership->view.map.assignments[p].owner == ownership->view.self;
        hr_partition_set_add(kept, p,
                             is_owner ? hr_holdings_has(&ownership->holdings, p) && has_stored_counters(ownership, p)
                                      : hr_custody_is_unmerged(&recovery->partitions[p]) ||
                                            hr_recovery_is_ahead(recovery, p));
    }
    hr_le_write_u8(&writer, RECORD_VERSION);
    hr_le_write_bytes(&writer, kept, sizeof(kept));
    size_t bytes = writer.used + hr_partition_map_encode(&ownership->view.map, ownership->record + writer.used);
    put(batch, &map_key, ownership->record, bytes);
}

/* Starts a record that is valid only together with the current map. */
static struct hr_le_writer begin_record(struct hr_ownership *ownership)
{
    struct hr_le_writer writer = hr_le_writer_of(ownership->record, sizeof(ownership->record));
    hr_le_write_u8(&writer, RECORD_VERSION);
    hr_le_write_u64(&writer, ownership->view.map.cluster_id);
    hr_le_write_u64(&writer, ownership->view.map.version);
    return writer;
}

static uint32_t room_per_worker(const struct hr_holdings *holdings)
{
    return (uint32_t)hr_limiter_pool_use(holdings->limiters[0], HR_POOL_COUNTERS).max;
}

static void put_custody(struct hr_ownership *ownership, struct hr_store_batch *batch)
{
    struct hr_le_writer writer = begin_record(ownership);
    hr_le_write_u32(&writer, room_per_worker(&ownership->holdings));
    hr_le_write_u32(&writer, ownership->holdings.worker_count);
    hr_le_write_u8(&writer, ownership->view.has_lost_store);
    hr_recovery_write(&ownership->handover.recovery, &writer);
    put(batch, &custody_key, ownership->record, writer.used);
}

static void put_successions(struct hr_ownership *ownership, uint32_t half, struct hr_store_batch *batch)
{
    struct hr_le_writer writer = begin_record(ownership);
    for (uint32_t p = half * HALF; p < (half + 1) * HALF; p++) {
        const struct hr_succession *succession = &ownership->successions[p];
        hr_predecessors_write(&writer, succession->predecessors);
        hr_le_write_u32(&writer, succession->own_since);
        hr_le_write_u32(&writer, succession->own_name);
        hr_le_write_u8(&writer, succession->is_pinned);
    }
    put(batch, &succession_keys[half], ownership->record, writer.used);
}

static void put_vote(struct hr_ownership *ownership, struct hr_store_batch *batch)
{
    const struct hr_ballot *ballot = &ownership->voter.ballot;
    struct hr_le_writer writer = hr_le_writer_of(ownership->record, sizeof(ownership->record));
    hr_le_write_u8(&writer, RECORD_VERSION);
    hr_le_write_u64(&writer, ownership->view.map.cluster_id);
    hr_le_write_u64(&writer, ownership->view.is_unconfirmed ? 0 : ownership->view.map.version + 1);
    hr_le_write_u64(&writer, ballot->promised);
    hr_le_write_u64(&writer, ballot->accepted);
    size_t bytes = writer.used;
    if (ballot->accepted != 0) {
        bytes += hr_partition_map_encode(&ballot->vote, ownership->record + bytes);
    }
    put(batch, &vote_key, ownership->record, bytes);
}

bool hr_ownership_next_record(struct hr_ownership *ownership, struct hr_store_batch *batch, uint64_t *ret_mark)
{
    bool has_news = ownership->changes.written < ownership->changes.latest && ownership->view.map.cluster_id != 0;
    if (!has_news || batch->bytes_max - batch->bytes < HR_OWNERSHIP_BATCH_BYTES || must_await_counters(ownership)) {
        return false;
    }
    put_map(ownership, batch);
    put_vote(ownership, batch);
    ownership->stores_successions |= ownership->has_shares;
    for (uint32_t half = 0; half < 2 && ownership->stores_successions; half++) {
        put_successions(ownership, half, batch);
    }
    put_custody(ownership, batch);
    ownership->changes.written = ownership->changes.latest;
    *ret_mark = ownership->changes.latest;
    return true;
}

bool hr_ownership_is_unsaved(const struct hr_ownership *ownership, hr_ns now)
{
    return ownership->changes.written < ownership->changes.urgent && now >= ownership->changes.write_at &&
           !must_await_counters(ownership);
}

bool hr_ownership_awaits_counters(const struct hr_ownership *ownership)
{
    return ownership->changes.counters_saved < ownership->changes.counters_due;
}

void hr_ownership_counters_saved(struct hr_ownership *ownership, hr_ns until)
{
    if (until > ownership->changes.counters_saved) {
        ownership->changes.counters_saved = until;
        hr_save_marks_note(&ownership->changes, false);
    }
}

void hr_ownership_note_store(struct hr_ownership *ownership, uint64_t refused_batches, bool has_unsaved_caps, hr_ns now)
{
    struct hr_save_marks *changes = &ownership->changes;
    if (refused_batches != changes->refused_batches) {
        changes->refused_batches = refused_batches;
        changes->counters_due = changes->refused_due = now + 1;
    }
    changes->has_unsaved_caps = has_unsaved_caps;
}

static enum hr_err restore_map(struct hr_ownership *ownership, struct hr_span payload, hr_ns now)
{
    struct hr_le_reader reader = hr_le_reader_of(payload);
    uint8_t version = hr_le_read_u8(&reader);
    struct hr_span kept = hr_le_read_bytes(&reader, HR_PARTITION_SET_BYTES);
    struct hr_span bytes = hr_le_read_bytes(&reader, reader.bytes - reader.used);
    if (reader.failed || version != RECORD_VERSION || hr_partition_map_decode(bytes, &ownership->scratch) != HR_OK) {
        return HR_E_CORRUPT;
    }
    ownership->view.map = ownership->scratch;
    ownership->view.remade_at = ownership->view.adopted_at = now;
    hr_ownership_locate(ownership);
    for (uint32_t p = 0; p < HR_PARTITIONS; p++) { /* the caller restores the counters */
        bool was_kept = hr_partition_set_has((const uint8_t *)kept.at, p);
        bool is_owner = ownership->view.map.assignments[p].owner == ownership->view.self;
        ownership->successions[p] = hr_succession_of_map(&ownership->view, p);
        hr_holdings_restore(&ownership->holdings, p, was_kept && is_owner);
        hr_recovery_restore(&ownership->handover.recovery, p, was_kept);
        ownership->view.has_lost_store |= hr_holdings_has(&ownership->holdings, p) && !was_kept;
    }
    if (ownership->view.has_lost_store) { /* it had lost its store, and stopped before it was evicted */
        hr_holdings_forget(&ownership->holdings);
    }
    return HR_OK;
}

/* False if the record is obsolete, because an earlier release has stored another map since. */
static bool read_map_version(const struct hr_view *view, struct hr_le_reader *reader)
{
    const uint64_t cluster_id = hr_le_read_u64(reader), version = hr_le_read_u64(reader);
    return cluster_id != 0 && cluster_id == view->map.cluster_id && version == view->map.version;
}

static enum hr_err restore_custody(struct hr_ownership *ownership, struct hr_span payload)
{
    struct hr_le_reader reader = hr_le_reader_of(payload);
    if (payload.bytes != CUSTODY_BYTES || hr_le_read_u8(&reader) != RECORD_VERSION) {
        return HR_E_CORRUPT;
    }
    if (read_map_version(&ownership->view, &reader)) {
        const uint32_t room = hr_le_read_u32(&reader), workers = hr_le_read_u32(&reader);
        ownership->may_have_less_room =
            room > room_per_worker(&ownership->holdings) || workers != ownership->holdings.worker_count;
        if (hr_le_read_u8(&reader) != 0) { /* the map record cannot tell this if all its partitions are moving */
            ownership->view.has_lost_store = true;
            hr_holdings_forget(&ownership->holdings);
        }
        hr_recovery_read(&ownership->handover.recovery, &reader);
    }
    return reader.failed ? HR_E_CORRUPT : HR_OK;
}

static enum hr_err restore_successions(struct hr_ownership *ownership, uint32_t half, struct hr_span payload)
{
    const struct hr_view *view = &ownership->view;
    struct hr_le_reader reader = hr_le_reader_of(payload);
    if (payload.bytes != SUCCESSION_BYTES || hr_le_read_u8(&reader) != RECORD_VERSION) {
        return HR_E_CORRUPT;
    }
    ownership->stores_successions = true;
    if (!read_map_version(view, &reader)) {
        return HR_OK;
    }
    for (uint32_t p = half * HALF; p < (half + 1) * HALF; p++) {
        struct hr_succession *succession = &ownership->successions[p];
        succession->predecessors = hr_predecessors_read(&reader);
        succession->own_since = hr_le_read_u32(&reader);
        succession->own_name = hr_le_read_u32(&reader);
        succession->is_pinned =
            hr_le_read_u8(&reader) != 0 && hr_assignment_first_holder(&view->map.assignments[p]) == view->self;
        if (succession->is_pinned) {
            hr_holdings_restore(&ownership->holdings, p, true);
            hr_recovery_restore(&ownership->handover.recovery, p, false);
            ownership->holdings.prior_epochs[p] = succession->predecessors.names[0];
        }
    }
    return HR_OK;
}

/* A vote on any map but the next is obsolete. */
static enum hr_err restore_vote(struct hr_ownership *ownership, struct hr_span payload, hr_ns now)
{
    struct hr_le_reader reader = hr_le_reader_of(payload);
    uint8_t version = hr_le_read_u8(&reader);
    uint64_t cluster_id = hr_le_read_u64(&reader), map_version = hr_le_read_u64(&reader);
    uint64_t promised = hr_le_read_u64(&reader), accepted = hr_le_read_u64(&reader);
    struct hr_span bytes = hr_le_read_bytes(&reader, reader.bytes - reader.used);
    if (reader.failed || version != RECORD_VERSION || (accepted != 0) != (bytes.bytes > 0) || accepted > promised) {
        return HR_E_CORRUPT;
    }
    if (accepted != 0 && hr_partition_map_decode(bytes, &ownership->scratch) != HR_OK) {
        return HR_E_CORRUPT;
    }
    ownership->view.is_unconfirmed = map_version == 0 && ownership->view.self != HR_NODE_NONE;
    if (cluster_id != ownership->view.map.cluster_id || map_version != ownership->view.map.version + 1) {
        return HR_OK;
    }
    struct hr_ballot *ballot = &ownership->voter.ballot;
    ballot->promised = promised;
    ballot->accepted = accepted;
    if (accepted != 0) {
        ballot->vote = ownership->scratch;
        ballot->accepted_at = now;
        bool is_denied = (hr_ballot_denied(ballot) & hr_node_bit(ownership->view.self)) != 0;
        if (is_denied) {
            ownership->grants.self_granted = -1;
        }
    }
    return HR_OK;
}

static bool is_key(struct hr_span key, const struct hr_store_key *of)
{
    return hr_span_equal(key, hr_store_key_span(of));
}

enum hr_err hr_ownership_restore(struct hr_ownership *ownership, const struct hr_record *record, hr_ns now)
{
    enum hr_err err = HR_E_CORRUPT;
    if (record->kind == HR_RECORD_OWNERSHIP && is_key(record->key, &map_key)) {
        err = restore_map(ownership, record->payload, now);
    } else if (record->kind == HR_RECORD_OWNERSHIP && is_key(record->key, &vote_key)) {
        err = restore_vote(ownership, record->payload, now);
    } else if (record->kind == HR_RECORD_CUSTODY && is_key(record->key, &custody_key)) {
        err = restore_custody(ownership, record->payload);
    }
    for (uint32_t half = 0; half < 2; half++) {
        if (record->kind == HR_RECORD_OWNERSHIP && is_key(record->key, &succession_keys[half])) {
            err = restore_successions(ownership, half, record->payload);
        }
    }
    hr_grants_renew(&ownership->grants);
    hr_ownership_set_deadline(ownership);
    return err;
}

bool hr_ownership_may_have_only_copy(const struct hr_ownership *ownership)
{
    for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
        if (hr_ownership_may_hold(ownership, p)) {
            return true;
        }
    }
    return false;
}

bool hr_ownership_needs_former_room(const struct hr_ownership *ownership)
{
    return ownership->may_have_less_room && hr_ownership_may_have_only_copy(ownership);
}

void hr_ownership_saved(struct hr_ownership *ownership, uint64_t mark, bool is_stored, hr_ns now)
{
    hr_assert(mark <= ownership->changes.latest);
    ownership->changes.is_refused = !is_stored;
    if (!is_stored) {
        ownership->changes.written = ownership->changes.saved;
        ownership->changes.write_at = now + WRITE_AGAIN_NS;
        return;
    }
    ownership->changes.saved = hr_max(ownership->changes.saved, mark);
    hr_migration_note_saved(&ownership->handover.migration, now);
    hr_ownership_poll_ballot(ownership, now);
    hr_ownership_set_deadline(ownership);
}
