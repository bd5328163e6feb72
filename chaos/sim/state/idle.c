#include "chaos/sim/state/idle.h"

#include "gossip/message/envelope.h"
#include "region/fallback/journal.h"
#include "region/global/loose/wire.h"
#include "region/global/strict/cap_wire.h"
#include "region/transfer/handover_message.h"
#include "storage/format/segment.h"
#include "storage/format/snapshots.h"

/* The record of a run is stored every 5 s by the wall clock, at the next tick. */
#define RUN_RECORDS_APART_NS (4 * HR_NS_PER_S)

static void note_work(struct hr_idle *idle, const char *work, hr_ns at)
{
    if (work != NULL) {
        idle->work = work;
        idle->worked_at = at;
    }
}

/* --- commits --- */

static bool has_only_tombstones(const struct hr_batch_op *op)
{
    struct hr_record record;
    struct hr_segment_reader reader;
    struct hr_counter_snapshot snapshot;
    bool is_forgotten = true;
    enum hr_err err = hr_record_read(op->key, op->value, &record);
    if (err == HR_OK) {
        err = hr_segment_open(&record, &reader);
    }
    while (err == HR_OK && is_forgotten) {
        err = hr_segment_next(&reader, &snapshot, &is_forgotten);
    }
    return err == HR_E_NOT_FOUND;
}

static const char *work_of_journal_put(struct hr_idle *idle, const struct hr_batch_op *op, hr_ns at)
{
    struct hr_id128 id;
    if (!hr_batch_op_is_of(op, HR_RECORD_JOURNAL, &id) || id.hi != HR_JOURNAL_RUN) {
        return "stores its journal";
    }
    const bool is_early = at - idle->run_stored_at < RUN_RECORDS_APART_NS;
    idle->run_stored_at = at;
    return is_early ? "stores the record of its run" : NULL;
}

static const char *work_of_put(struct hr_idle *idle, const struct hr_batch_op *op, hr_ns at)
{
    switch (op->key.at[0]) {
    case HR_RECORD_COUNTER:
        return has_only_tombstones(op) ? NULL : "stores counters";
    case HR_RECORD_JOURNAL:
        return work_of_journal_put(idle, op, at);
    case HR_RECORD_OWNERSHIP:
    case HR_RECORD_CUSTODY:
        return "stores partition maps or votes";
    case HR_RECORD_CAP:
        return "stores strict caps";
    case HR_RECORD_MARK:
        return "stores marks";
    default:
        return "stores records";
    }
}

void hr_idle_note_batch(struct hr_idle *idle, const struct hr_store_batch *batch, hr_ns at)
{
    struct hr_batch_op op;
    for (size_t offset = 0; hr_batch_next(batch, &offset, &op);) {
        if (op.is_put) {
            note_work(idle, work_of_put(idle, &op, at), at);
        }
    }
}

/* --- messages --- */

/* A copy repeats a commit, which is judged itself. */
static bool has_only_copies(struct hr_span body)
{
    struct hr_stream_packet packet = {body.at, body.bytes, HR_STREAM_HEAD_BYTES};
    struct hr_span message;
    while (hr_stream_next_message(&packet, &message)) {
        if (message.at[0] != HR_HAND_COPY) {
            return false;
        }
    }
    return true;
}

static bool has_reports(struct hr_span body)
{
    struct hr_le_reader reader = hr_le_reader_of(body);
    struct hr_loose_head head;
    return !hr_loose_read_head(&reader, &head) || head.ticket != 0;
}

static bool has_cap_records(struct hr_span body)
{
    struct hr_cap_reader reader;
    struct hr_cap_header header;
    return hr_cap_read_header(body, &reader, &header) != HR_OK || reader.left > 0;
}

static const char *work_of_message(enum hr_peer_message_kind kind, struct hr_span body)
{
    switch ((unsigned)kind) {
    case HR_PEER_MESSAGE_STREAM:
        return has_only_copies(body) ? NULL : "transfers partitions";
    case HR_PEER_MESSAGE_USAGE:
        return has_reports(body) ? "reports usage of loose caps" : NULL;
    case HR_PEER_MESSAGE_CAPS:
        return has_cap_records(body) ? "sends records of strict caps" : NULL;
    case HR_PEER_MESSAGE_CALL:
    case HR_PEER_MESSAGE_HOLD:
    case HR_PEER_MESSAGE_OUTCOME:
    case HR_PEER_MESSAGE_STANDBY_HOLD:
        return "forwards requests";
    case HR_PEER_MESSAGE_LATE_CHARGES:
        return "sends late charges";
    case HR_PEER_MESSAGE_HOT:
        return "exchanges blocks of hot counters";
    case HR_PEER_MESSAGE_OWNERSHIP:
        return "negotiates the partition map";
    default: /* answers to the above, heartbeats and digests */
        return NULL;
    }
}

void hr_idle_note_packet(struct hr_idle *idle, struct hr_span packet, hr_ns at)
{
    uint64_t to;
    enum hr_peer_message_kind kind;
    if (hr_envelope_peek(packet, &to, &kind)) {
        const struct hr_span body = {packet.at + HR_ENVELOPE_HEAD_BYTES, packet.bytes - HR_ENVELOPE_BYTES};
        note_work(idle, work_of_message(kind, body), at);
    }
}
