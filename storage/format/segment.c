#include "storage/format/segment.h"

#include <assert.h>
#include <endian.h>
#include <string.h>

#include "base/assert.h"
#include "base/load.h"
#include "base/varint.h"
#include "limiter/persist/packing.h"

#define TAG_RULE 0x10
#define TAG_FORGOTTEN 0x20
#define TAG_ENTRIES 0x40
#define TAG_DEBT 0x60
#define TAG_USAGE 0x80
#define ALGORITHM_EXTENSION 0xff
#define ALGORITHM_DORMANT 0x80
#define RULE_BYTES_MAX ((1 + 16 + 1 + 5 + 1) + (1 + 16 + 1 + 2 * HR_VARINT_BYTES_MAX))
#define DEBT_BYTES (1 + 16 + 8)
#define SLOT_MASK (HR_SEGMENT_RULES_MAX - 1)

static_assert(HR_SEGMENT_COUNTER_BYTES_MAX >= RULE_BYTES_MAX + (1 + 16 + 4 * HR_VARINT_BYTES_MAX + 1) +
                                                  HR_SNAPSHOT_ENTRIES_MAX * (HR_VARINT_BYTES_MAX + 5) + 1 +
                                                  HR_SNAPSHOT_USAGE_BYTES_MAX,
              "a rule, a counter and its entries");
static_assert(HR_SEGMENT_COUNTER_BYTES_MAX >= 8 + RULE_BYTES_MAX + HR_DEBTS_MAX * DEBT_BYTES,
              "the head, a rule and some debts");

/* --- keys --- */

struct hr_store_key hr_segment_key(uint64_t number)
{
    return hr_store_key_of_number(HR_RECORD_COUNTER, number);
}

enum hr_err hr_segment_number(struct hr_span key, uint64_t *ret_number)
{
    return hr_store_key_number(key, HR_RECORD_COUNTER, ret_number);
}

/* --- writing --- */

void hr_segment_clear(struct hr_segment_writer *writer, uint8_t *memory)
{
    writer->at = memory;
    writer->used = 0;
    writer->rule_count = writer->slot = 0;
}

static uint8_t *put_u64(uint8_t *at, uint64_t value)
{
    const uint64_t low_first = htole64(value);
    memcpy(at, &low_first, sizeof(low_first)); /* one store */
    return at + sizeof(low_first);
}

static uint8_t *put_id(uint8_t *at, struct hr_id128 id)
{
    return put_u64(put_u64(at, id.hi), id.lo);
}

static uint8_t *begin(struct hr_segment_writer *writer, hr_ns saved_at)
{
    uint8_t *at = writer->at + writer->used;
    return writer->used == 0 ? put_u64(at, (uint64_t)saved_at) : at;
}

static bool is_rule_of(const struct hr_segment_rule *rule, const struct hr_counter_snapshot *snapshot)
{
    return hr_id128_equal(rule->limit, snapshot->limit) && rule->algorithm == snapshot->algorithm &&
           rule->rate == snapshot->rate && rule->period_ns == snapshot->period_ns && rule->shape == snapshot->shape &&
           rule->is_dormant == snapshot->is_dormant && rule->may_owe == snapshot->may_owe;
}

static uint8_t *file_rule(uint8_t *at, uint32_t slot, const struct hr_segment_rule *rule)
{
    *at++ = (uint8_t)(TAG_RULE | slot);
    at = put_id(at, rule->limit);
    *at++ = (uint8_t)(rule->algorithm | (rule->is_dormant ? ALGORITHM_DORMANT : 0));
    return hr_varint_put(hr_varint_put(at, rule->rate), rule->period_ns);
}

/* Turns to the snapshot's rule, which as a rule is the one before's; files it where it is new, over the oldest. */
static uint8_t *put_rule(struct hr_segment_writer *writer, uint8_t *at, const struct hr_counter_snapshot *snapshot)
{
    uint32_t filed = writer->rule_count < HR_SEGMENT_RULES_MAX ? writer->rule_count : HR_SEGMENT_RULES_MAX;
    for (uint32_t i = 0; i < filed; i++, writer->slot = (writer->slot + 1) % filed) {
        if (is_rule_of(&writer->rules[writer->slot], snapshot)) {
            return at;
        }
    }
    writer->slot = writer->rule_count++ & SLOT_MASK;
    writer->rules[writer->slot] =
        (struct hr_segment_rule){snapshot->limit, snapshot->algorithm, snapshot->is_dormant, snapshot->may_owe,
                                 snapshot->shape, snapshot->rate,      snapshot->period_ns};
    if (snapshot->shape != 0 || snapshot->is_dormant || snapshot->may_owe) {
        const struct hr_segment_rule extension = {.limit.lo = snapshot->may_owe,
                                                  .algorithm = ALGORITHM_EXTENSION,
                                                  .rate = snapshot->shape,
                                                  .period_ns = snapshot->is_dormant};
        at = file_rule(at, writer->slot, &extension);
    }
    return file_rule(at, writer->slot, &writer->rules[writer->slot]);
}

static uint8_t *put_entries(uint8_t *at, const struct hr_counter_snapshot *snapshot)
{
    *at++ = (uint8_t)snapshot->entry_count;
    for (uint32_t i = 0; i < snapshot->entry_count; i++) {
        at = hr_varint_put(hr_varint_put(at, snapshot->entries[i].age_ns), snapshot->entries[i].cost);
    }
    return at;
}

void hr_segment_put(struct hr_segment_writer *writer, const struct hr_counter_snapshot *snapshot)
{
    uint8_t *at = put_rule(writer, begin(writer, snapshot->saved_at), snapshot);
    *at++ = (uint8_t)(writer->slot | (snapshot->entry_count > 0 ? TAG_ENTRIES : 0) |
                      (snapshot->usage_bytes > 0 ? TAG_USAGE : 0));
    at = hr_varint_put(put_id(at, snapshot->id), snapshot->reserved_units);
    for (size_t i = 0; i < 3; i++) {
        at = hr_varint_put(at, snapshot->words[i]);
    }
    if (snapshot->entry_count > 0) {
        at = put_entries(at, snapshot);
    }
    if (snapshot->usage_bytes > 0) {
        *at++ = snapshot->usage_bytes;
        memcpy(at, snapshot->usage, snapshot->usage_bytes);
        at += snapshot->usage_bytes;
    }
    writer->used = (size_t)(at - writer->at);
}

void hr_segment_put_debts(struct hr_segment_writer *writer, const struct hr_counter_snapshot *shared,
                          const struct hr_debt *debts, uint32_t count)
{
    uint8_t *at = put_rule(writer, begin(writer, shared->saved_at), shared);
    uint8_t tag = (uint8_t)(writer->slot | TAG_DEBT);
    for (uint32_t i = 0; i < count; i++) {
        *at = tag;
        at = put_u64(put_id(at + 1, debts[i].id), debts[i].debt);
    }
    writer->used = (size_t)(at - writer->at);
}

void hr_segment_forget(struct hr_segment_writer *writer, struct hr_id128 counter, hr_ns now)
{
    uint8_t *at = begin(writer, now);
    *at++ = TAG_FORGOTTEN;
    writer->used = (size_t)(put_id(at, counter) - writer->at);
}

/* --- reading --- */

enum hr_err hr_segment_open(const struct hr_record *record, struct hr_segment_reader *ret_reader)
{
    uint64_t number;
    enum hr_err err = hr_segment_number(record->key, &number);
    if (err != HR_OK || record->kind != HR_RECORD_COUNTER) {
        return HR_E_CORRUPT;
    }
    ret_reader->in = hr_le_reader_of(record->payload);
    ret_reader->filed = 0;
    ret_reader->saved_at = hr_le_read_i64(&ret_reader->in);
    bool is_instant = ret_reader->saved_at >= 0 && ret_reader->saved_at <= HR_TIME_NS_MAX;
    return ret_reader->in.failed || !is_instant ? HR_E_CORRUPT : HR_OK;
}

static void read_rule(struct hr_segment_reader *reader, uint32_t slot)
{
    struct hr_segment_rule *rule = &reader->rules[slot];
    bool is_extended = (reader->filed >> slot & 1) != 0 && rule->algorithm == ALGORITHM_EXTENSION;
    rule->shape = is_extended ? (uint32_t)rule->rate : 0;
    rule->is_dormant = is_extended && rule->period_ns == 1;
    rule->may_owe = is_extended && rule->limit.lo == 1;
    rule->limit = hr_le_read_id(&reader->in);
    rule->algorithm = hr_le_read_u8(&reader->in) & (uint8_t)~(rule->is_dormant ? ALGORITHM_DORMANT : 0);
    rule->rate = hr_varint_read(&reader->in);
    rule->period_ns = hr_varint_read(&reader->in);
    reader->filed |= 1U << slot;
}

static void read_entries(struct hr_le_reader *in, struct hr_counter_snapshot *snapshot)
{
    uint32_t count = hr_le_read_u8(in);
    in->failed |= count > HR_SNAPSHOT_ENTRIES_MAX;
    for (uint32_t i = 0; i < count && !in->failed; i++) {
        snapshot->entries[i].age_ns = hr_varint_read(in);
        uint64_t cost = hr_varint_read(in);
        in->failed |= cost > UINT32_MAX;
        snapshot->entries[i].cost = (uint32_t)cost;
    }
    snapshot->entry_count = in->failed ? 0 : count;
}

static void read_usage(struct hr_le_reader *in, struct hr_counter_snapshot *snapshot)
{
    uint8_t bytes = hr_le_read_u8(in);
    in->failed |= bytes > HR_SNAPSHOT_USAGE_BYTES_MAX;
    struct hr_span usage = hr_le_read_bytes(in, bytes);
    memcpy(snapshot->usage, usage.at, usage.bytes);
    snapshot->usage_bytes = (uint8_t)usage.bytes;
}

static void read_numbers(struct hr_le_reader *in, struct hr_counter_snapshot *snapshot)
{
    snapshot->reserved_units = hr_varint_read(in);
    for (size_t i = 0; i < 3; i++) {
        snapshot->words[i] = hr_varint_read(in);
    }
}

static void read_debt(struct hr_le_reader *in, struct hr_counter_snapshot *snapshot)
{
    snapshot->reserved_units = 0;
    hr_saved_bucket_pack((struct hr_saved_bucket){.debt.lo = hr_le_read_u64(in)}, snapshot);
}

static void read_counter(struct hr_segment_reader *reader, uint8_t tag, struct hr_counter_snapshot *snapshot)
{
    struct hr_le_reader *in = &reader->in;
    const struct hr_segment_rule *rule = &reader->rules[tag & SLOT_MASK];
    in->failed |= (reader->filed & (1U << (tag & SLOT_MASK))) == 0;
    if (in->failed) {
        return;
    }
    snapshot->limit = rule->limit;
    snapshot->algorithm = rule->algorithm;
    snapshot->is_dormant = rule->is_dormant;
    snapshot->may_owe = rule->may_owe;
    snapshot->shape = rule->shape;
    snapshot->rate = rule->rate;
    snapshot->period_ns = rule->period_ns;
    snapshot->saved_at = reader->saved_at;
    snapshot->id = hr_le_read_id(in);
    snapshot->entry_count = snapshot->usage_bytes = 0;
    if ((tag & ~SLOT_MASK) == TAG_DEBT) {
        read_debt(in, snapshot);
        return;
    }
    read_numbers(in, snapshot);
    if (tag & TAG_ENTRIES) {
        read_entries(in, snapshot);
    }
    if (tag & TAG_USAGE) {
        read_usage(in, snapshot);
    }
}

enum hr_err hr_segment_next(struct hr_segment_reader *reader, struct hr_counter_snapshot *ret_snapshot,
                            bool *ret_is_forgotten)
{
    struct hr_le_reader *in = &reader->in;
    while (!in->failed && in->used < in->bytes) {
        uint8_t tag = hr_le_read_u8(in), what = (uint8_t)(tag & ~SLOT_MASK);
        if (what == TAG_RULE) {
            read_rule(reader, tag & SLOT_MASK);
            continue;
        }
        *ret_is_forgotten = tag == TAG_FORGOTTEN;
        if (tag == TAG_FORGOTTEN) {
            ret_snapshot->id = hr_le_read_id(in);
        } else if ((what & ~(TAG_ENTRIES | TAG_USAGE)) == 0 || what == TAG_DEBT) {
            read_counter(reader, tag, ret_snapshot);
        } else {
            in->failed = true;
        }
        return in->failed ? HR_E_CORRUPT : HR_OK;
    }
    return in->failed ? HR_E_CORRUPT : HR_E_NOT_FOUND;
}

/* --- without decoding --- */

/* What comes next; at the end, no tag that there is. */
static uint8_t peek_tag(const struct hr_le_reader *in)
{
    return in->failed || in->used >= in->bytes ? UINT8_MAX : (uint8_t)in->at[in->used];
}

enum hr_err hr_segment_next_id(struct hr_segment_reader *reader, struct hr_id128 *ret_id)
{
    struct hr_le_reader *in = &reader->in;
    uint8_t tag = peek_tag(in);
    if ((tag & ~SLOT_MASK) == TAG_DEBT && (reader->filed >> (tag & SLOT_MASK) & 1) != 0 &&
        in->bytes - in->used >= DEBT_BYTES) {
        *ret_id = (struct hr_id128){hr_load64(in->at + in->used + 1), hr_load64(in->at + in->used + 9)};
        in->used += DEBT_BYTES;
        return HR_OK;
    }
    struct hr_counter_snapshot snapshot;
    bool is_forgotten;
    enum hr_err err = hr_segment_next(reader, &snapshot, &is_forgotten);
    if (err == HR_OK) {
        *ret_id = snapshot.id;
    }
    return err;
}

/* Copies what has been read since `from`. */
static void copy_read(struct hr_segment_writer *writer, const struct hr_le_reader *in, size_t from)
{
    memcpy(writer->at + writer->used, in->at + from, in->used - from);
    writer->used += in->used - from;
}

/* Every rule is copied, so each stays in its slot, and the copy is no longer than the segment. */
void hr_segment_filter(struct hr_segment_reader *reader, hr_segment_wants *wants, const void *user,
                       struct hr_segment_writer *writer)
{
    hr_assert(writer->used == 0);
    struct hr_le_reader *in = &reader->in;
    size_t end = 0; /* of the last counter that is wanted */
    if (in->bytes > HR_SEGMENT_BYTES_MAX) {
        return;
    }
    copy_read(writer, in, 0);
    for (;;) {
        size_t from = in->used;
        struct hr_id128 id;
        if ((peek_tag(in) & ~SLOT_MASK) == TAG_RULE) {
            read_rule(reader, hr_le_read_u8(in) & SLOT_MASK);
            copy_read(writer, in, from);
        } else if (hr_segment_next_id(reader, &id) != HR_OK) {
            break;
        } else if (wants(user, id)) {
            copy_read(writer, in, from);
            end = writer->used;
        }
    }
    writer->used = end;
}
