#include "limiter/loose/codec.h"

#include <assert.h>

#include "base/assert.h"
#include "base/defect.h"
#include "base/minmax.h"
#include "base/varint.h"
#include "limiter/loose/merge.h"
#include "limiter/persist/packing.h"

enum {
    FLAG_WHOLE = 1,
    FLAG_CONFIRMED = 2,
    FLAG_FROM_STRICT = 4,
    FLAG_TO_STRICT = 8,
    FLAG_EPOCH = 16,
    FLAG_OBSERVED = 32,
    FLAG_APART = 64,
    FLAG_STAYS = 128, /* no node of the cluster would drop its record of this counter when its region is alone */
};

/* An estimate is stored as further totals, under tags that older releases skip as those of unknown regions. `spent` is
 * a region's basis, and `refunded` its part plus 1 if that is fixed. For this region, `spent` is the expiring units. */
#define ESTIMATE_TAG 0x65737469U
#define ESTIMATE_BYTES_MAX (4 + 1 + 8 + 5) /* of one region */

#define ORPHANS_TAG UINT32_MAX
#define PENDING_TAG (UINT32_MAX - 1)

static_assert(HR_SNAPSHOT_USAGE_BYTES_MAX >= 1 + 3 * HR_VARINT_BYTES_MAX + HR_USAGE_REGIONS_MAX * (4 + 4 + 8 + 8),
              "the head and all regions' totals, in the short form");

void hr_usage_write_totals(struct hr_le_writer *out, struct hr_usage_totals totals)
{
    hr_varint_write(out, totals.generation);
    hr_varint_write(out, totals.spent);
    hr_varint_write(out, totals.refunded);
}

struct hr_usage_totals hr_usage_read_totals(struct hr_le_reader *in, enum hr_algorithm algorithm)
{
    static const uint64_t generation_max[] = {[HR_USAGE_PERIODIC] = HR_USAGE_PERIOD_GENERATION_MAX,
                                              [HR_USAGE_DECAYING] = HR_USAGE_GENERATION_MAX,
                                              [HR_USAGE_SLOTS] = 0};
    struct hr_usage_totals totals;
    totals.generation = hr_varint_read_up_to(in, generation_max[hr_usage_kind_of(algorithm)]);
    totals.spent = hr_varint_read_up_to(in, HR_COST_MAX);
    totals.refunded = hr_varint_read_up_to(in, HR_COST_MAX);
    return totals;
}

void hr_usage_write_epoch(struct hr_le_writer *out, struct hr_usage_epoch epoch)
{
    hr_varint_write(out, (uint64_t)epoch.since << 1 | (epoch.is_reset ? 1U : 0U));
}

struct hr_usage_epoch hr_usage_read_epoch(struct hr_le_reader *in)
{
    uint64_t word = hr_varint_read_up_to(in, (uint64_t)UINT32_MAX << 1 | 1);
    return (struct hr_usage_epoch){(uint32_t)(word >> 1), (word & 1) != 0};
}

void hr_usage_prepare_save(struct hr_usage_pool *pool, const struct hr_table *table, const struct hr_cell *cell)
{
    const struct hr_cell *dirty[64 * HR_TABLE_BLOCK_CELLS];
    uint64_t word = (uint64_t)(cell - table->cells) / HR_TABLE_BLOCK_CELLS / 64, end = hr_table_cell_count(table);
    uint32_t count = 0;
    if (word == pool->prefetched) {
        return;
    }
    pool->prefetched = word;
    for (uint64_t bits = table->dirty[word]; bits != 0; bits &= bits - 1) {
        uint64_t first = (word * 64 + (uint64_t)__builtin_ctzll(bits)) * HR_TABLE_BLOCK_CELLS;
        for (uint64_t i = first; i < first + HR_TABLE_BLOCK_CELLS && i < end; i++) {
            dirty[count] = &table->cells[i];
            count += (table->cells[i].flags & HR_CELL_DIRTY) != 0;
        }
    }
    for (uint32_t i = 0; i < count; i++) {
        hr_usage_prefetch(pool, dirty[i]->id);
    }
}

/* Left out if there is no room, which takes many regions and huge totals. */
static void write_estimate(struct hr_le_writer *out, const struct hr_usage_pool *pool, uint32_t index)
{
    const struct hr_usage_estimate *estimate = hr_usage_estimate_at(pool, index);
    bool has_room = out->used + (size_t)pool->regions.count * ESTIMATE_BYTES_MAX <= out->bytes_max;
    for (uint32_t region = 0; has_room && region < pool->regions.count; region++) {
        uint64_t basis = (estimate->regions[region].basis + HR_USAGE_BASIS_UNIT - 1) / HR_USAGE_BASIS_UNIT;
        const struct hr_usage_totals totals = {
            .spent = region == pool->regions.self ? hr_min(estimate->expiring, HR_COST_MAX) : basis,
            .refunded = (estimate->observed >> region & 1) != 0 ? estimate->regions[region].part + 1U : 0};
        if (totals.spent + totals.refunded > 0) {
            hr_le_write_u32(out, pool->regions.tags[region] ^ ESTIMATE_TAG);
            hr_usage_write_totals(out, totals);
        }
    }
}

static void read_estimate(struct hr_usage_pool *pool, uint32_t index, const struct hr_counter_snapshot *snapshot)
{
    union hr_usage_buffer stored = {.room = {0}};
    struct hr_usage_regions regions = pool->regions;
    for (uint32_t region = 0; region < regions.count; region++) {
        regions.tags[region] ^= ESTIMATE_TAG;
    }
    (void)hr_usage_read(snapshot, &regions, &stored.record);
    for (uint32_t region = 0; region < regions.count; region++) {
        const struct hr_usage_totals totals = hr_usage_totals(&stored.record, region);
        if (region == regions.self && totals.spent > 0) {
            hr_usage_open_estimate(pool, index)->expiring = totals.spent;
        } else if (region != regions.self && totals.spent + totals.refunded > 0) {
            struct hr_usage_estimate *estimate = hr_usage_open_estimate(pool, index);
            estimate->observed |= (uint8_t)((totals.refunded > 0 ? 1U : 0U) << region);
            estimate->regions[region].basis = totals.spent * HR_USAGE_BASIS_UNIT;
            estimate->regions[region].part = (uint32_t)hr_min(hr_usage_excess(totals.refunded, 1), HR_USAGE_PARTS);
        }
    }
}

/* What a short record lacks. The orphans end the totals of regions, so they precede the rest even if they are empty.
 */
static void write_additions(struct hr_le_writer *out, const struct hr_usage_pool *pool, uint32_t index)
{
    const struct hr_usage *record = hr_usage_at(pool, index);
    struct hr_usage_totals orphans = hr_usage_totals(record, hr_usage_orphans(pool));
    if (!hr_usage_totals_are_empty(orphans) || record->pending > 0 || record->has_estimate) {
        hr_le_write_u32(out, ORPHANS_TAG);
        hr_usage_write_totals(out, orphans);
    }
    if (record->pending > 0) {
        hr_le_write_u32(out, PENDING_TAG);
        hr_usage_write_totals(out, (struct hr_usage_totals){.refunded = record->pending});
    }
    if (record->has_estimate) {
        write_estimate(out, pool, index);
    }
}

/* False: it does not fit, which is impossible with is_short. */
static bool write_record(const struct hr_usage_pool *pool, uint32_t index, bool is_short,
                         struct hr_counter_snapshot *snapshot)
{
    const struct hr_usage *record = hr_usage_at(pool, index);
    bool has_generations = !is_short || hr_usage_kind_of((enum hr_algorithm)snapshot->algorithm) != HR_USAGE_PERIODIC;
    struct hr_le_writer out = hr_le_writer_of(snapshot->usage, sizeof(snapshot->usage));
    hr_le_write_u8(
        &out,
        (uint8_t)((record->on_partition == HR_PARTITION_WHOLE ? FLAG_WHOLE : 0) |
                  (record->on_partition == HR_PARTITION_OBSERVED ? FLAG_OBSERVED : 0) |
                  (record->confirmed != 0 ? FLAG_CONFIRMED : 0) | (record->has_strict_usage ? FLAG_FROM_STRICT : 0) |
                  (record->is_in_strict_share ? FLAG_TO_STRICT : 0) | (record->epoch.since != 0 ? FLAG_EPOCH : 0) |
                  (record->is_apart ? FLAG_APART : 0) | (pool->may_absorb ? 0 : FLAG_STAYS)));
    hr_varint_write(&out,
                    hr_algorithm_is_bucket((enum hr_algorithm)snapshot->algorithm) ? 0 : (uint64_t)record->period);
    hr_varint_write(&out, hr_min(record->presumed, HR_COST_MAX));
    if (record->epoch.since != 0) {
        hr_usage_write_epoch(&out, record->epoch);
    }
    for (uint32_t region = 0; region < pool->regions.count; region++) {
        struct hr_usage_totals totals = hr_usage_totals(record, region);
        if (!has_generations) {
            totals.generation = 0;
        }
        if (hr_defect(USAGE_LOST) && region == pool->regions.self) {
            totals.spent -= record->unreported;
        }
        if (!hr_usage_totals_are_empty(totals)) {
            hr_le_write_u32(&out, pool->regions.tags[region]);
            hr_usage_write_totals(&out, totals);
        }
    }
    if (!is_short) {
        write_additions(&out, pool, index);
    }
    snapshot->usage_bytes = (uint8_t)out.used;
    return !out.failed;
}

/* Only huge totals of many regions leave no room for the additions. */
void hr_usage_save(const struct hr_usage_pool *pool, const struct hr_cell *cell, struct hr_counter_snapshot *snapshot)
{
    hr_assert((cell->flags & HR_CELL_USAGE) != 0);
    if (!hr_usage_is_kept(pool, true)) {
        return;
    }
    uint32_t index = hr_usage_find(pool, cell->id);
    hr_assert(hr_usage_at(pool, index)->in_use);
    if (!write_record(pool, index, false, snapshot)) {
        (void)write_record(pool, index, true, snapshot);
    }
}

bool hr_usage_read(const struct hr_counter_snapshot *snapshot, const struct hr_usage_regions *regions,
                   struct hr_usage *record)
{
    struct hr_le_reader in = hr_le_reader_of((struct hr_span){(const char *)snapshot->usage, snapshot->usage_bytes});
    uint8_t flags = hr_le_read_u8(&in);
    uint32_t unless_whole = (flags & FLAG_OBSERVED) != 0 ? HR_PARTITION_OBSERVED : HR_PARTITION_SHARE;
    record->on_partition = ((flags & FLAG_WHOLE) != 0 ? HR_PARTITION_WHOLE : unless_whole) & 3U;
    record->confirmed = (flags & FLAG_CONFIRMED) != 0 ? UINT8_MAX : 0;
    record->has_strict_usage = (flags & FLAG_FROM_STRICT) != 0;
    record->is_in_strict_share = (flags & FLAG_TO_STRICT) != 0;
    /* Only usage of a period is set apart, and the flag's users ask the counter for that period. */
    record->is_apart =
        (flags & FLAG_APART) != 0 && hr_usage_kind_of((enum hr_algorithm)snapshot->algorithm) == HR_USAGE_PERIODIC;
    record->period = (int64_t)hr_varint_read(&in);
    record->presumed = hr_varint_read_up_to(&in, HR_COST_MAX);
    if ((flags & FLAG_EPOCH) != 0) {
        record->epoch = hr_usage_read_epoch(&in);
    }
    struct hr_usage_totals orphans = {0};
    bool is_addition = false;
    while (!in.failed && in.used < in.bytes) {
        uint32_t tag = hr_le_read_u32(&in), region = 0;
        struct hr_usage_totals totals = hr_usage_read_totals(&in, (enum hr_algorithm)snapshot->algorithm);
        while (region < regions->count && regions->tags[region] != tag) {
            region++;
        }
        if (region < regions->count) {
            hr_usage_set_totals(record, region, totals);
        } else if (!is_addition) {
            hr_usage_add_totals(&orphans, totals);
            is_addition = tag == ORPHANS_TAG;
        } else if (tag == PENDING_TAG) {
            record->pending = totals.refunded;
        }
    }
    hr_usage_set_totals(record, regions->count, orphans);
    if (regions->count == 1) {
        record->presumed = record->pending = 0;
    }
    return !in.failed;
}

bool hr_usage_is_valid(const struct hr_counter_snapshot *snapshot)
{
    static const struct hr_usage_regions none = {.count = 0};
    union hr_usage_buffer buffer = {.room = {0}};
    return snapshot->usage_bytes == 0 || hr_usage_read(snapshot, &none, &buffer.record);
}

bool hr_usage_may_be_absorbed(const struct hr_usage_pool *pool, const struct hr_counter_snapshot *snapshot)
{
    return pool->regions.may_be_absorbed && snapshot->usage_bytes > 0 && (snapshot->usage[0] & FLAG_STAYS) == 0;
}

void hr_usage_restore(struct hr_usage_pool *pool, struct hr_cell *cell, const struct hr_counter_snapshot *snapshot,
                      hr_ns now)
{
    hr_usage_forget(pool, cell);
    if (snapshot->usage_bytes == 0 || pool->regions.count == 0) {
        return;
    }
    uint32_t index = hr_usage_insert(pool, cell->id);
    struct hr_usage *record = hr_usage_at(pool, index);
    (void)hr_usage_read(snapshot, &pool->regions, record);
    if (pool->regions.count > 1) {
        read_estimate(pool, index, snapshot);
    }
    record->own = UINT32_MAX;
    record->awaited = record->pending > 0 ? hr_usage_other_regions(pool) : 0;
    if (record->pending + hr_usage_totals(record, pool->regions.self).refunded > 0) { /* it may not have arrived */
        record->refunded_at_ms = hr_usage_ms(now);
    }
    cell->flags |= HR_CELL_USAGE;
}

void hr_usage_follow_clock(struct hr_usage_pool *pool, const struct hr_cell *cell,
                           const struct hr_counter_snapshot *snapshot, hr_ns saved_at)
{
    bool is_log = hr_usage_is_log((enum hr_algorithm)snapshot->algorithm);
    bool is_window = snapshot->algorithm == HR_FIXED_WINDOW && cell->state.fixed_window.used > 0;
    if ((cell->flags & HR_CELL_USAGE) == 0 || (!is_log && !is_window)) {
        return;
    }
    struct hr_usage *record = hr_usage_at(pool, hr_usage_find(pool, cell->id));
    if (is_log && record->presumed > 0) {
        hr_ns age_ns = hr_clamp_time(hr_clamp_time(snapshot->saved_at) - hr_clamp_time(record->presumed_at));
        record->presumed_at = hr_clamp_time(saved_at - age_ns);
    } else if (is_window && record->period == hr_saved_fixed_window_unpack(snapshot).index) {
        record->period = cell->state.fixed_window.index;
    }
}

void hr_usage_write_snapshot(struct hr_le_writer *out, const struct hr_counter_snapshot *snapshot)
{
    hr_varint_write(out, (uint64_t)snapshot->saved_at);
    for (int i = 0; i < 3; i++) {
        hr_varint_write(out, snapshot->words[i]);
    }
    hr_varint_write(out, snapshot->entry_count);
    for (uint32_t i = 0; i < snapshot->entry_count; i++) {
        hr_varint_write(out, snapshot->entries[i].age_ns);
        hr_varint_write(out, snapshot->entries[i].cost);
    }
    hr_varint_write(out, snapshot->usage_bytes);
    hr_le_write_bytes(out, snapshot->usage, snapshot->usage_bytes);
}

void hr_usage_read_snapshot(struct hr_le_reader *in, enum hr_algorithm algorithm, struct hr_counter_snapshot *snapshot)
{
    snapshot->algorithm = (uint8_t)algorithm;
    snapshot->saved_at = (hr_ns)hr_varint_read_up_to(in, HR_TIME_NS_MAX);
    for (int i = 0; i < 3; i++) {
        snapshot->words[i] = hr_varint_read(in);
    }
    snapshot->entry_count = (uint32_t)hr_varint_read_up_to(in, HR_SNAPSHOT_ENTRIES_MAX);
    for (uint32_t i = 0; i < snapshot->entry_count; i++) {
        snapshot->entries[i].age_ns = hr_varint_read(in);
        snapshot->entries[i].cost = (uint32_t)hr_varint_read_up_to(in, UINT32_MAX);
    }
    const struct hr_span usage = hr_le_read_bytes(in, hr_varint_read_up_to(in, HR_SNAPSHOT_USAGE_BYTES_MAX));
    snapshot->usage_bytes = (uint8_t)usage.bytes;
    in->failed |= usage.bytes == 0;
    if (!in->failed) {
        memcpy(snapshot->usage, usage.at, usage.bytes);
        in->failed = !hr_usage_is_valid(snapshot);
    }
}
