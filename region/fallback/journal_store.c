/* Records of the journal, after the head of journal.h. Little-endian; times are ages at the time of saving.
 *
 *   ENTRY     kind u8, flags u8, key 16, counter 16, limit name u64, terms, units u64, their age i64, period i64,
 *             the entry's age i64, the worker that has it or is asked u64
 *             with FLAG_STAMPED also: the age of its last units i64, the version of a reset u64
 *             with FLAG_TIMED also: the region's time at saving, in Unix milliseconds i64
 *             of a doubt also: ticket 16, age i64, ttl_ms u16, remedy u8
 *             with FLAG_SKIPPED also: the first and last worker still to ask u64, their filter u64
 *   TICKETS   { tag u64, age i64 }...; its number is the worker's times 2^32, plus the first one's index.
 *             The tag 0 ends a worker's tickets. Any records after it are left over from a larger ring */
#include "base/assert.h"
#include "base/defect.h"
#include "base/le.h"
#include "base/minmax.h"
#include "limiter/memory/estimates.h"
#include "region/fallback/journal_state.h"
#include "storage/format/snapshots.h"

#define FLAG_QUOTA 1U
#define FLAG_REFUND 2U
#define FLAG_DATED 4U
#define FLAG_STAMPED 8U
#define FLAG_TIMED 16U
#define FLAG_UNDO 64U
#define FLAG_SKIPPED 128U

#define EXECUTED_PER_RECORD 1024U

static_assert(9 + 16 * EXECUTED_PER_RECORD <= HR_JOURNAL_MESSAGE_BYTES_MAX, "a record fits the buffer");

static struct hr_store_key key_of(enum hr_journal_record type, uint64_t number)
{
    return hr_store_key_of_id(HR_RECORD_JOURNAL, (struct hr_id128){type, number});
}

static struct hr_le_writer begin_record(struct hr_journal *journal, uint32_t worker, hr_ns now)
{
    struct hr_le_writer out = hr_le_writer_of(journal->message, sizeof(journal->message));
    hr_le_write_i64(&out, now);
    hr_le_write_u8(&out, (uint8_t)worker);
    return out;
}

static bool put(struct hr_store_batch *batch, const struct hr_store_key *key, const struct hr_le_writer *out)
{
    return hr_batch_put(batch, key, (struct hr_span){(const char *)out->at, out->used}) == HR_OK;
}

/* --- saving --- */

/* The region's time in Unix milliseconds, as the entry's ages have it. 0: it is unknown, or does not matter. */
static int64_t wall_ms_of(const struct hr_journal *journal, const struct hr_journal_entry *entry, hr_ns now)
{
    struct hr_limiter *limiter = journal->config.limiter;
    if (entry->stored_time.is_known) {
        return now / HR_NS_PER_MS + entry->stored_time.ahead_ms;
    }
    return entry->is_quota && !hr_limiter_awaits_wall(limiter) ? hr_limiter_estimates(limiter)->wall.ns / HR_NS_PER_MS
                                                               : 0;
}

static void write_entry(struct hr_le_writer *out, const struct hr_journal_entry *entry, int64_t wall_ms, hr_ns now)
{
    const bool has_skipped = entry->kind == HR_ENTRY_DOUBT && entry->skipped.are_due;
    hr_le_write_u8(out, (uint8_t)entry->kind);
    hr_le_write_u8(out, (entry->is_quota ? FLAG_QUOTA : 0) | (entry->is_refund ? FLAG_REFUND : 0) |
                            (entry->is_dated ? FLAG_DATED : 0) | FLAG_STAMPED | (wall_ms != 0 ? FLAG_TIMED : 0) |
                            (entry->is_undo ? FLAG_UNDO : 0) | (has_skipped ? FLAG_SKIPPED : 0));
    hr_le_write_id(out, entry->key);
    hr_le_write_id(out, entry->counter.id);
    hr_le_write_u64(out, entry->counter.name);
    hr_terms_write(out, &entry->counter.terms);
    hr_le_write_u64(out, entry->charge.units);
    hr_le_write_i64(out, now - entry->charge.since);
    hr_le_write_i64(out, entry->charge.period);
    hr_le_write_i64(out, now - entry->made_at);
    hr_le_write_u64(out, entry->kind == HR_ENTRY_DOUBT ? entry->doubt.member : entry->sent_to);
    hr_le_write_i64(out, now - entry->last_at);
    hr_le_write_u64(out, entry->reset_version);
    if (wall_ms != 0) {
        hr_le_write_i64(out, wall_ms);
    }
    if (entry->kind == HR_ENTRY_DOUBT) {
        hr_le_write_id(out, entry->doubt.ticket);
        hr_le_write_i64(out, now - entry->doubt.since);
        hr_le_write_u16(out, entry->doubt.ttl_ms);
        hr_le_write_u8(out, (uint8_t)entry->doubt.remedy);
    }
    if (has_skipped) {
        hr_le_write_u64(out, entry->sent_to);
        hr_le_write_u64(out, entry->skipped.last);
        hr_le_write_u64(out, entry->skipped.filter);
    }
}

/* A claim is never queued itself, but it may have taken the slot of an entry that was. */
static bool needs_record(const struct hr_journal_entry *entry)
{
    return entry->kind != HR_ENTRY_ENDED && entry->kind != HR_ENTRY_CLAIM;
}

/* False: the batch is full. */
static bool save_entry(struct hr_journal *journal, struct hr_journal_entry *entry, uint32_t worker,
                       struct hr_store_batch *batch, hr_ns now)
{
    if (!needs_record(entry) || hr_defect(JOURNAL_UNSAVED)) {
        const struct hr_store_key key = key_of(HR_JOURNAL_ENTRY, entry->record);
        return entry->record == 0 || hr_batch_delete(batch, &key) == HR_OK;
    }
    entry->record = entry->record != 0 ? entry->record : ++journal->serial;
    const struct hr_store_key key = key_of(HR_JOURNAL_ENTRY, entry->record);
    struct hr_le_writer out = begin_record(journal, worker, now);
    write_entry(&out, entry, wall_ms_of(journal, entry, now), now);
    return put(batch, &key, &out);
}

/* A failed batch may be on the disk, so its records must be deleted or overwritten. Returns one that the batch has just
 * deleted, or 0. Without this reuse, a failing store would fill the journal with ended entries. */
static uint64_t take_failed_record(struct hr_journal *journal, uint64_t *cursor)
{
    while (*cursor < journal->saving) {
        struct hr_journal_entry *entry = &journal->entries[*hr_journal_unsaved(journal, (*cursor)++)];
        const uint64_t record = entry->record;
        if (entry->kind == HR_ENTRY_ENDED && !entry->has_record && record != 0) {
            entry->record = 0;
            return record;
        }
    }
    return 0;
}

void hr_journal_save(struct hr_journal *journal, uint32_t worker, struct hr_store_batch *batch, hr_ns now)
{
    hr_assert(journal->saving == journal->progress.stored);
    for (uint64_t cursor = journal->saving; journal->saving < journal->progress.queued; journal->saving++) {
        struct hr_journal_entry *entry = &journal->entries[*hr_journal_unsaved(journal, journal->saving)];
        if (needs_record(entry) && entry->record == 0) {
            entry->record = take_failed_record(journal, &cursor);
        }
        if (!save_entry(journal, entry, worker, batch, now)) {
            return;
        }
    }
}

/* After a failure, the entries of the batch are saved again. Each keeps only its last place in the ring. One that
 * has ended and has no record to delete is left out. */
static void queue_again(struct hr_journal *journal)
{
    struct hr_journal_progress *progress = &journal->progress;
    uint64_t kept = progress->stored;
    for (uint64_t at = progress->stored; at < progress->queued; at++) {
        uint32_t slot = *hr_journal_unsaved(journal, at);
        struct hr_journal_entry *entry = &journal->entries[slot];
        if (entry->kind == HR_ENTRY_ENDED && entry->record == 0) {
            entry->position = 0;
        } else if (entry->position == at + 1) {
            *hr_journal_unsaved(journal, kept++) = slot;
            entry->position = kept;
        }
    }
    progress->queued = kept;
    progress->billed_until = hr_min(progress->billed_until, kept);
    journal->saving = progress->stored;
}

void hr_journal_saved(struct hr_journal *journal, bool is_stored, hr_ns now)
{
    if (!is_stored) {
        queue_again(journal);
        return;
    }
    while (journal->progress.stored < journal->saving) {
        journal->entries[*hr_journal_unsaved(journal, journal->progress.stored++)].has_record = true;
    }
    journal->unsaved_from = now;
    for (struct hr_journal_area *area = journal->areas; area < journal->areas + HR_AREAS; area++) {
        area->wake_at = area->slots.count > 0 ? now : area->wake_at;
    }
}

bool hr_journal_save_executed(struct hr_journal *journal, uint32_t worker, uint32_t *cursor,
                              struct hr_store_batch *batch, hr_ns now)
{
    const struct hr_executed *executed = &journal->executed;
    journal->executed_from = *cursor == 0 ? executed->next : journal->executed_from;
    for (; *cursor <= executed->count; *cursor += EXECUTED_PER_RECORD) {
        const struct hr_store_key key = key_of(HR_JOURNAL_TICKETS, (uint64_t)worker << 32 | *cursor);
        struct hr_le_writer out = begin_record(journal, worker, now);
        for (uint32_t i = *cursor; i < hr_min(*cursor + EXECUTED_PER_RECORD, executed->count); i++) {
            const struct hr_executed_entry *entry = &executed->entries[(journal->executed_from + i) % executed->count];
            if (entry->tag != 0) {
                hr_le_write_u64(&out, entry->tag);
                hr_le_write_i64(&out, now - entry->at);
            }
        }
        if (executed->count - *cursor < EXECUTED_PER_RECORD) {
            hr_le_write_u64(&out, 0);
            hr_le_write_i64(&out, 0);
        }
        if (!put(batch, &key, &out)) {
            return true;
        }
    }
    return false;
}

/* --- restoring --- */

enum hr_err hr_journal_read_head(const struct hr_record *record, struct hr_journal_head *ret_head)
{
    struct hr_le_reader in = hr_le_reader_of(record->payload);
    struct hr_id128 id;
    *ret_head = (struct hr_journal_head){.saved_at = hr_le_read_i64(&in)};
    ret_head->worker = hr_le_read_u8(&in);
    if (in.failed || !hr_batch_op_is_of(&(struct hr_batch_op){.key = record->key}, HR_RECORD_JOURNAL, &id) ||
        id.hi > HR_JOURNAL_ENTRY) {
        return HR_E_CORRUPT;
    }
    ret_head->type = (enum hr_journal_record)id.hi;
    ret_head->number = id.lo;
    ret_head->saved_at = hr_clamp_time(ret_head->saved_at);
    ret_head->body = hr_le_read_bytes(&in, in.bytes - in.used);
    return HR_OK;
}

/* The time of something whose age at `saved_at` comes next. It may lie before the clock's zero. */
static hr_ns read_time(struct hr_le_reader *in, hr_ns saved_at)
{
    return saved_at - hr_min(hr_clamp_time(hr_le_read_i64(in)), HR_TIME_NS_MAX / 4);
}

static bool read_entry(struct hr_le_reader *in, hr_ns saved_at, struct hr_journal_entry *entry)
{
    const uint8_t kind = hr_le_read_u8(in), flags = hr_le_read_u8(in);
    uint8_t remedy = 0;
    entry->kind = (enum hr_journal_kind)kind;
    entry->is_quota = (flags & FLAG_QUOTA) != 0;
    entry->is_refund = (flags & FLAG_REFUND) != 0;
    entry->is_undo = (flags & FLAG_UNDO) != 0;
    entry->is_dated = (flags & FLAG_DATED) != 0;
    entry->key = hr_le_read_id(in);
    entry->counter.id = hr_le_read_id(in);
    entry->counter.name = hr_le_read_u64(in);
    entry->counter.terms = hr_terms_read(in);
    entry->charge.units = hr_le_read_u64(in);
    entry->charge.since = read_time(in, saved_at);
    entry->charge.period = hr_le_read_i64(in);
    entry->made_at = read_time(in, saved_at);
    entry->sent_to = hr_le_read_u64(in);
    entry->last_at = (flags & FLAG_STAMPED) != 0 ? read_time(in, saved_at) : saved_at;
    entry->reset_version = (flags & FLAG_STAMPED) != 0 ? hr_le_read_u64(in) : 0;
    if ((flags & FLAG_TIMED) != 0) {
        entry->stored_time = (struct hr_stored_time){true, hr_clamp_time(hr_le_read_i64(in)) - saved_at / HR_NS_PER_MS};
    }
    if (kind == HR_ENTRY_DOUBT) {
        entry->doubt = (struct hr_doubt){.ticket = hr_le_read_id(in), .member = entry->sent_to};
        entry->doubt.since = hr_min(read_time(in, saved_at), entry->made_at);
        entry->doubt.ttl_ms = hr_le_read_u16(in);
        remedy = hr_le_read_u8(in);
        entry->doubt.remedy = (enum hr_remedy)remedy;
    }
    if (kind == HR_ENTRY_DOUBT && entry->doubt.member == 0 && (flags & FLAG_SKIPPED) != 0) {
        entry->sent_to = entry->skipped.first = hr_le_read_u64(in);
        entry->skipped.last = hr_le_read_u64(in);
        entry->skipped.filter = hr_le_read_u64(in);
        entry->skipped.are_due = entry->sent_to != 0;
    }
    return hr_le_is_at_end(in) && kind > HR_ENTRY_ENDED && kind < HR_ENTRY_CLAIM && remedy <= HR_REMEDY_RELEASE &&
           entry->key.hi != 0 && entry->charge.units <= HR_COST_MAX &&
           (kind != HR_ENTRY_DOUBT || entry->doubt.ticket.hi != 0);
}

static enum hr_err restore_entry(struct hr_journal *journal, const struct hr_journal_head *head, hr_ns saved_at,
                                 hr_ns now)
{
    struct hr_le_reader in = hr_le_reader_of(head->body);
    struct hr_journal_entry entry = {.record = head->number, .has_record = true, .is_restored = true};
    if (!read_entry(&in, saved_at, &entry) || entry.record == 0) {
        return HR_E_CORRUPT;
    }
    if (hr_journal_find_entry(journal, entry.key) != NULL) { /* two former workers had an account of this counter */
        entry.key = hr_journal_new_ticket(journal);
    }
    const enum hr_journal_room room = hr_entry_is_for_retries(&entry) ? HR_ROOM_HINTS : HR_ROOM_ALL;
    if (hr_journal_fits_retries(journal, &entry) ||
        hr_journal_has_room(journal, room, 1 + (entry.kind == HR_ENTRY_ACCOUNT))) {
        (void)hr_journal_add_entry(journal, &entry, now);
    } else { /* the table has become smaller. The record stays for a later start */
        journal->dropped += entry.charge.units;
        hr_journal_mark_entry(journal, &entry, now);
    }
    return HR_OK;
}

enum hr_err hr_journal_restore(struct hr_journal *journal, const struct hr_journal_head *head, int64_t elapsed_ns,
                               struct hr_now now)
{
    hr_assert(head->type != HR_JOURNAL_RUN);
    const hr_ns saved_at = now.steady - hr_min(hr_clamp_time(elapsed_ns), HR_TIME_NS_MAX / 4);
    if (head->type == HR_JOURNAL_ENTRY) {
        return restore_entry(journal, head, saved_at, now.steady);
    }
    struct hr_le_reader in = hr_le_reader_of(head->body);
    while (head->body.bytes % 16 == 0 && !hr_le_is_at_end(&in)) {
        const uint64_t tag = hr_le_read_u64(&in);
        const hr_ns at = read_time(&in, saved_at);
        journal->has_all_tickets |= tag == 0;
        if (!journal->has_all_tickets) {
            hr_executed_restore(&journal->executed, (struct hr_executed_entry){tag, at});
        }
    }
    return hr_le_is_at_end(&in) ? HR_OK : HR_E_CORRUPT;
}
