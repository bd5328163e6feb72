#include "region/hot/hot_wire.h"

/* A bit of the verb's byte: the entry ends with its terms and is_shared. */
#define WITH_TERMS 0x80U

/* --- entries --- */

static void put_grant(struct hr_le_writer *out, const struct hr_hot_entry *entry)
{
    hr_le_write_u64(out, entry->granted);
    hr_le_write_u32(out, (uint32_t)entry->lifetime_ns);
    hr_le_write_u8(out, entry->is_exhausted);
    hr_le_write_u64(out, entry->level.remaining);
    hr_le_write_u64(out, entry->level.debt.hi);
    hr_le_write_u64(out, entry->level.debt.lo);
    hr_le_write_i64(out, entry->level.reset_ms);
}

static bool get_grant(struct hr_le_reader *in, struct hr_hot_entry *entry)
{
    entry->granted = hr_le_read_u64(in);
    entry->lifetime_ns = hr_le_read_u32(in);
    uint8_t is_exhausted = hr_le_read_u8(in);
    entry->is_exhausted = is_exhausted == 1;
    entry->level.remaining = hr_le_read_u64(in);
    entry->level.debt.hi = hr_le_read_u64(in);
    entry->level.debt.lo = hr_le_read_u64(in);
    entry->level.reset_ms = hr_le_read_i64(in);
    return is_exhausted <= 1 && entry->granted <= HR_COST_MAX && entry->lifetime_ns <= HR_HOT_LIFETIME_NS &&
           entry->level.reset_ms >= 0 && entry->level.reset_ms <= HR_ANSWER_MAX;
}

static bool has_counter(enum hr_hot_verb verb)
{
    return verb == HR_HOT_OPEN || verb == HR_HOT_OPENED;
}

static bool has_stamp(enum hr_hot_verb verb)
{
    return verb == HR_HOT_REPORT || verb == HR_HOT_GRANT;
}

static bool has_terms(const struct hr_hot_entry *entry)
{
    return has_counter(entry->verb) && (entry->terms.override != 0 || entry->terms.anchor_day != 0 || entry->is_shared);
}

static bool get_terms(struct hr_le_reader *in, struct hr_hot_entry *entry)
{
    entry->terms.override = hr_le_read_u8(in);
    entry->terms.anchor_day = hr_le_read_u8(in);
    uint8_t is_shared = hr_le_read_u8(in);
    entry->is_shared = is_shared == 1;
    return is_shared <= 1 && entry->terms.anchor_day <= 31 && has_terms(entry);
}

void hr_hot_put_entry(struct hr_le_writer *out, const struct hr_hot_entry *entry)
{
    hr_le_write_u8(out, (uint8_t)(entry->verb | (has_terms(entry) ? WITH_TERMS : 0)));
    hr_le_write_u32(out, entry->slot);
    hr_le_write_u64(out, entry->block_id);
    if (has_counter(entry->verb)) {
        hr_le_write_id(out, entry->counter);
    }
    if (has_stamp(entry->verb)) {
        hr_le_write_i64(out, entry->stamp);
    }
    if (has_stamp(entry->verb) || entry->verb == HR_HOT_RETURN) {
        hr_le_write_u64(out, entry->spent);
    }
    if (entry->verb == HR_HOT_OPEN) {
        hr_le_write_u64(out, entry->name);
        hr_le_write_u64(out, entry->digest);
    } else if (entry->verb == HR_HOT_REPORT) {
        hr_le_write_u64(out, entry->wanted);
        hr_le_write_u64(out, entry->least);
    } else if (entry->verb == HR_HOT_GRANT) {
        put_grant(out, entry);
    }
    if (has_terms(entry)) {
        hr_le_write_u8(out, entry->terms.override);
        hr_le_write_u8(out, entry->terms.anchor_day);
        hr_le_write_u8(out, entry->is_shared);
    }
}

bool hr_hot_get_entry(struct hr_le_reader *in, struct hr_hot_entry *ret_entry)
{
    const unsigned head = hr_le_read_u8(in), verb = head & ~WITH_TERMS;
    if (verb < HR_HOT_OPEN || verb > HR_HOT_CLOSED) {
        return false;
    }
    struct hr_hot_entry entry = {.verb = (enum hr_hot_verb)verb};
    bool is_valid = true;
    entry.slot = hr_le_read_u32(in);
    entry.block_id = hr_le_read_u64(in);
    if (has_counter(entry.verb)) {
        entry.counter = hr_le_read_id(in);
    }
    if (has_stamp(entry.verb)) {
        entry.stamp = hr_le_read_i64(in);
    }
    if (has_stamp(entry.verb) || entry.verb == HR_HOT_RETURN) {
        entry.spent = hr_le_read_u64(in);
    }
    if (entry.verb == HR_HOT_OPEN) {
        entry.name = hr_le_read_u64(in);
        entry.digest = hr_le_read_u64(in);
    } else if (entry.verb == HR_HOT_REPORT) {
        entry.wanted = hr_le_read_u64(in);
        entry.least = hr_le_read_u64(in);
    } else if (entry.verb == HR_HOT_GRANT) {
        is_valid = get_grant(in, &entry);
    }
    is_valid &= head == verb || get_terms(in, &entry);
    if (!is_valid || in->failed || entry.stamp < 0 || entry.spent > HR_COST_MAX) {
        return false;
    }
    *ret_entry = entry;
    return true;
}

/* --- batches --- */

static void send(struct hr_outbox *outbox, struct hr_hot_batch *batch)
{
    hr_outbox_send(outbox, HR_PEER_MESSAGE_HOT, batch->to, (struct hr_span){(const char *)batch->bytes, batch->used});
    batch->used = 0;
}

void hr_hot_flush_batches(struct hr_hot_batches *batches)
{
    for (uint32_t i = 0; i < batches->count; i++) {
        send(batches->outbox, &batches->all[i]);
    }
    batches->count = 0;
}

static struct hr_hot_batch *batch_for(struct hr_hot_batches *batches, uint64_t to)
{
    for (uint32_t i = 0; i < batches->count; i++) {
        if (batches->all[i].to == to) {
            return &batches->all[i];
        }
    }
    if (batches->count == HR_HOT_BATCHES) {
        hr_hot_flush_batches(batches);
    }
    batches->all[batches->count].to = to;
    return &batches->all[batches->count++];
}

void hr_hot_post(struct hr_hot_batches *batches, uint64_t to, const struct hr_hot_entry *entry)
{
    struct hr_hot_batch *batch = batch_for(batches, to);
    if (batch->used + HR_HOT_ENTRY_BYTES_MAX > sizeof(batch->bytes)) {
        send(batches->outbox, batch);
    }
    struct hr_le_writer out = hr_le_writer_of(batch->bytes + batch->used, HR_HOT_ENTRY_BYTES_MAX);
    hr_hot_put_entry(&out, entry);
    batch->used += out.used;
}
