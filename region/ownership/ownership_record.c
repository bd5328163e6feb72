/* The two ownership records in a node's store, little-endian.
 *
 * Map: version 1, one bit for each partition 512, the partition map. For a partition that this node owns, the bit means
 * that it holds it; for any other, that it has yet to be merged (recovery.h).
 *
 * Vote: version 1, cluster id 8, version 8 of the map being voted on, promised 8, accepted 8, and the accepted map
 * unless accepted is 0. */
#include <assert.h>

#include "base/le.h"
#include "region/ownership/ownership_state.h"

#define RECORD_VERSION 1

/* The pause after a failed write. The cause, such as a full disk, may last long. */
#define WRITE_AGAIN_NS (100 * HR_NS_PER_MS)

static const struct hr_store_key map_key = {.bytes = 8, .at = {HR_RECORD_OWNERSHIP, 'c', 'h', 'a', 'r', 't', 'e', 'r'}};
static const struct hr_store_key vote_key = {.bytes = 5, .at = {HR_RECORD_OWNERSHIP, 'v', 'o', 't', 'e'}};

#define RECORD_BYTES_MAX (64 + HR_PARTITION_SET_BYTES + HR_PARTITION_MAP_BYTES_MAX)

static void write_held(struct hr_le_writer *writer, const struct hr_ownership *ownership)
{
    for (uint32_t i = 0; i < HR_PARTITION_SET_BYTES; i++) {
        uint32_t byte = 0;
        for (uint32_t k = 0; k < 8; k++) {
            const struct hr_assignment *assignment = &ownership->current.assignments[8 * i + k];
            bool counts = assignment->owner == ownership->self ? hr_ownership_holds(ownership, 8 * i + k)
                                                               : hr_recovery_keeps(&ownership->recovery, 8 * i + k);
            byte |= (uint32_t)counts << k;
        }
        hr_le_write_u8(writer, (uint8_t)byte);
    }
}

static void put(struct hr_store_batch *batch, const struct hr_store_key *key, const uint8_t *payload, size_t bytes)
{
    enum hr_err err = hr_batch_put(batch, key, (struct hr_span){(const char *)payload, bytes});
    (void)err; /* the caller checked the room */
}

static void put_map(struct hr_ownership *ownership, struct hr_store_batch *batch)
{
    static_assert(sizeof(ownership->message) >= RECORD_BYTES_MAX, "a record");
    struct hr_le_writer writer = hr_le_writer_of(ownership->message, RECORD_BYTES_MAX);
    hr_le_write_u8(&writer, RECORD_VERSION);
    write_held(&writer, ownership);
    size_t bytes = writer.used + hr_partition_map_encode(&ownership->current, ownership->message + writer.used);
    put(batch, &map_key, ownership->message, bytes);
}

static void put_vote(struct hr_ownership *ownership, struct hr_store_batch *batch)
{
    const struct hr_ballot *ballot = &ownership->ballot;
    struct hr_le_writer writer = hr_le_writer_of(ownership->message, RECORD_BYTES_MAX);
    hr_le_write_u8(&writer, RECORD_VERSION);
    hr_le_write_u64(&writer, ownership->current.cluster_id);
    hr_le_write_u64(&writer, ownership->current.version + 1);
    hr_le_write_u64(&writer, ballot->promised);
    hr_le_write_u64(&writer, ballot->accepted);
    size_t bytes = writer.used;
    if (ballot->accepted != 0) {
        bytes += hr_partition_map_encode(&ballot->vote, ownership->message + bytes);
    }
    put(batch, &vote_key, ownership->message, bytes);
}

bool hr_ownership_next_record(struct hr_ownership *ownership, struct hr_store_batch *batch, uint64_t *ret_mark)
{
    bool has_news = ownership->written_seq < ownership->change_seq && ownership->current.cluster_id != 0;
    if (!has_news || batch->bytes_max - batch->bytes < HR_OWNERSHIP_BATCH_BYTES) {
        return false;
    }
    put_map(ownership, batch);
    put_vote(ownership, batch);
    ownership->written_seq = ownership->change_seq;
    *ret_mark = ownership->change_seq;
    return true;
}

bool hr_ownership_is_unsaved(const struct hr_ownership *ownership, hr_ns now)
{
    return ownership->written_seq < ownership->urgent_seq && now >= ownership->write_at;
}

/* The caller restores the counters. The node holds again what it owned outright, and the incoming partitions that it
 * had recorded as held. */
static void restore_parts(struct hr_ownership *ownership, const uint8_t *held)
{
    ownership->dropped_count = ownership->counts.held = ownership->recovery.count = 0;
    for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
        const struct hr_assignment *assignment = &ownership->current.assignments[p];
        uint8_t self = ownership->self;
        bool is_owner = self != HR_NODE_NONE && assignment->owner == self;
        bool has_part = self != HR_NODE_NONE && (is_owner || assignment->source == self || assignment->standby == self);
        bool had = (held[p / 8] >> (p % 8) & 1) != 0;
        bool holds = is_owner && (!hr_assignment_is_moving(assignment) || had);
        ownership->parts[p] = holds ? HR_PART_HOLDS : has_part ? 0 : HR_PART_DROPPED;
        ownership->counts.held += holds;
        ownership->recovery.states[p] = had && !is_owner ? HR_RECOVERY_UNSENT : HR_RECOVERY_NONE;
        ownership->recovery.may_have_held[p] = is_owner && !holds;
        ownership->recovery.count += had && !is_owner;
        ownership->dropped_count += !has_part;
    }
}

static enum hr_err restore_map(struct hr_ownership *ownership, struct hr_span payload, hr_ns now)
{
    struct hr_le_reader reader = hr_le_reader_of(payload);
    uint8_t version = hr_le_read_u8(&reader);
    struct hr_span held = hr_le_read_bytes(&reader, HR_PARTITION_SET_BYTES);
    struct hr_span bytes = hr_le_read_bytes(&reader, reader.bytes - reader.used);
    if (reader.failed || version != RECORD_VERSION || hr_partition_map_decode(bytes, &ownership->scratch) != HR_OK) {
        return HR_E_CORRUPT;
    }
    hr_partition_map_copy(&ownership->current, &ownership->scratch);
    ownership->remade_at = ownership->adopted_at = now;
    hr_ownership_locate_peers(ownership);
    restore_parts(ownership, (const uint8_t *)held.at);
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
    if (cluster_id != ownership->current.cluster_id || map_version != ownership->current.version + 1) {
        return HR_OK;
    }
    ownership->ballot.promised = promised;
    ownership->ballot.accepted = accepted;
    if (accepted != 0) {
        hr_partition_map_copy(&ownership->ballot.vote, &ownership->scratch);
        ownership->ballot.accepted_at = now;
        bool is_denied = (hr_ballot_denied(&ownership->ballot) & hr_node_bit(ownership->self)) != 0;
        ownership->self_granted = is_denied ? -1 : ownership->self_granted;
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
    }
    hr_ownership_renew_lease(ownership);
    hr_ownership_set_deadline(ownership);
    return err;
}

void hr_ownership_note_change(struct hr_ownership *ownership, bool is_urgent)
{
    ownership->change_seq++;
    ownership->urgent_seq = is_urgent ? ownership->change_seq : ownership->urgent_seq;
    if (!ownership->config.saves) {
        ownership->written_seq = ownership->saved_seq = ownership->change_seq;
    }
}

void hr_ownership_saved(struct hr_ownership *ownership, uint64_t mark, bool is_stored, hr_ns now)
{
    if (!is_stored) {
        ownership->written_seq = ownership->saved_seq;
        ownership->write_at = now + WRITE_AGAIN_NS;
        return;
    }
    ownership->saved_seq = mark > ownership->saved_seq ? mark : ownership->saved_seq;
    hr_ownership_pay_owed(ownership, now);
    hr_ownership_set_deadline(ownership);
}
