#include "region/global/strict/keeper/cap_snapshots.h"

#include <stddef.h>
#include <string.h>

#include "base/defect.h"
#include "base/le.h"

#define UNITS_MAX (INT64_C(1) << 56)
#define OFFSET_NS_MAX (INT64_C(1) << 56)

size_t hr_cap_snapshot_encode(const struct hr_caps_write *write, const struct hr_cap_tags *tags,
                              uint8_t out[HR_CAP_SNAPSHOT_BYTES_MAX])
{
    const struct hr_cover_snapshot *snapshot = &write->snapshot;
    struct hr_le_writer writer = hr_le_writer_of(out, HR_CAP_SNAPSHOT_BYTES_MAX);
    hr_le_write_u8(&writer, HR_CAP_SNAPSHOT_TAG);
    hr_le_write_id(&writer, write->id);
    hr_le_write_u32(&writer, write->limit);
    hr_le_write_u8(&writer, (uint8_t)write->window);
    hr_le_write_i64(&writer, snapshot->label);
    hr_le_write_u64(&writer, snapshot->boot);
    hr_le_write_i64(&writer, snapshot->lost);
    hr_le_write_i64(&writer, snapshot->charged);
    hr_le_write_u8(&writer, (uint8_t)snapshot->count);
    for (uint32_t k = 0; k < snapshot->count; k++) {
        hr_le_write_u64(&writer, snapshot->rows[k].boot);
        hr_le_write_i64(&writer, snapshot->rows[k].out);
        hr_le_write_i64(&writer, snapshot->rows[k].out_base);
        hr_le_write_i64(&writer, snapshot->rows[k].in_base);
    }
    for (uint32_t k = 0; tags != NULL && k < snapshot->count; k++) {
        hr_le_write_u32(&writer, tags->of[k]);
        hr_le_write_i64(&writer, snapshot->rows[k].in);
        hr_le_write_i64(&writer, snapshot->rows[k].spent);
    }
    return writer.used;
}

static bool is_units(int64_t units)
{
    return units >= 0 && units <= UNITS_MAX;
}

/* Checks the fields that snapshots and receipts share. */
static bool is_sound(const struct hr_caps_write *write)
{
    const struct hr_cover_snapshot *snapshot = &write->snapshot;
    return write->limit != 0 && write->window < HR_COVER_WINDOWS && snapshot->label != HR_COVER_NO_LABEL &&
           snapshot->boot != 0 && is_units(snapshot->lost) && is_units(snapshot->charged);
}

enum hr_err hr_cap_snapshot_decode(struct hr_span bytes, struct hr_caps_write *ret_write, struct hr_cap_tags *ret_tags)
{
    struct hr_le_reader reader = hr_le_reader_of(bytes);
    struct hr_cover_snapshot *snapshot = &ret_write->snapshot;
    bool is_snapshot = hr_le_read_u8(&reader) == HR_CAP_SNAPSHOT_TAG;
    *ret_write = (struct hr_caps_write){.id = hr_le_read_id(&reader)};
    ret_write->limit = hr_le_read_u32(&reader);
    ret_write->window = hr_le_read_u8(&reader);
    snapshot->label = hr_le_read_i64(&reader);
    snapshot->boot = hr_le_read_u64(&reader);
    snapshot->lost = hr_le_read_i64(&reader);
    snapshot->charged = hr_le_read_i64(&reader);
    snapshot->count = hr_le_read_u8(&reader);
    bool is_valid = is_snapshot && snapshot->count <= HR_REGIONS_MAX && is_sound(ret_write);
    for (uint32_t k = 0; is_valid && k < snapshot->count; k++) {
        struct hr_cover_snapshot_row *row = &snapshot->rows[k];
        row->boot = hr_le_read_u64(&reader);
        row->out = hr_le_read_i64(&reader);
        row->out_base = hr_le_read_i64(&reader);
        row->in_base = hr_le_read_i64(&reader);
        is_valid = is_units(row->out) && is_units(row->out_base) && is_units(row->in_base);
    }
    ret_tags->count = is_valid && !hr_le_is_at_end(&reader) ? snapshot->count : 0;
    for (uint32_t k = 0; is_valid && k < ret_tags->count; k++) {
        ret_tags->of[k] = hr_le_read_u32(&reader);
        snapshot->rows[k].in = hr_le_read_i64(&reader);
        snapshot->rows[k].spent = hr_le_read_i64(&reader);
        is_valid = is_units(snapshot->rows[k].in) && is_units(snapshot->rows[k].spent);
    }
    return is_valid && hr_le_is_at_end(&reader) ? HR_OK : HR_E_CORRUPT;
}

static int64_t add_units(int64_t a, int64_t b)
{
    return hr_min(a + b, UNITS_MAX);
}

static bool has_transfers(const struct hr_cover_snapshot_row *row)
{
    return row->out + row->out_base + row->in + row->in_base != 0;
}

/* Adds all transfers of `row` to those of earlier boots in `sum`. */
static void add_to_bases(struct hr_cover_snapshot_row *sum, const struct hr_cover_snapshot_row *row)
{
    sum->out_base = add_units(sum->out_base, row->out + row->out_base);
    sum->in_base = add_units(sum->in_base, row->in + row->in_base);
}

uint64_t hr_cap_boot_after_removal(uint64_t boot)
{
    return hr_cover_boot_after(boot, boot);
}

/* Under a new boot the window ignores what peers report of their earlier transfers. The own row gets a boot that is no
 * peer's, and is not 0, which would mean that the row is from a restore (cap_backup.c). */
static void take_new_boot(struct hr_cover_snapshot *snapshot, uint32_t self)
{
    snapshot->boot = hr_cap_boot_after_removal(snapshot->boot);
    for (uint32_t k = 0; k < snapshot->count; k++) {
        struct hr_cover_snapshot_row *row = &snapshot->rows[k];
        row->out_base = add_units(row->out_base, row->out);
        row->in_base = add_units(row->in_base, row->in);
        row->out = row->in = 0;
    }
    if (snapshot->rows[self].boot < HR_CAP_BOOT_RETURNED) {
        snapshot->rows[self].boot = snapshot->boot;
    }
}

void hr_cap_snapshot_renumber(struct hr_cover_snapshot *snapshot, const struct hr_cap_tags *from,
                              const struct hr_cap_tags *to, uint32_t self)
{
    struct hr_cover_snapshot_row rows[HR_REGIONS_MAX] = {{0}}, *own = &rows[self];
    const struct hr_cover_snapshot_row *removed[HR_REGIONS_MAX];
    uint32_t removed_count = 0;
    for (uint32_t k = 0; k < snapshot->count; k++) {
        const uint32_t number = k < from->count ? hr_cap_tags_find(to, from->of[k]) : to->count;
        if (number < to->count) {
            rows[number] = snapshot->rows[k];
        } else if (!hr_defect(REMOVED_FORGOTTEN)) {
            removed[removed_count++] = &snapshot->rows[k];
        }
    }
    bool is_sum = false;
    for (uint32_t i = 0; i < removed_count; i++) {
        if (!has_transfers(own) && own->boot < HR_CAP_BOOT_RETURNED) {
            *own = *removed[i];
        } else if (has_transfers(removed[i])) {
            add_to_bases(own, removed[i]);
            is_sum = true;
        }
    }
    memcpy(snapshot->rows, rows, sizeof(rows));
    snapshot->count = snapshot->count == 0 ? 0 : to->count;
    if (is_sum) {
        take_new_boot(snapshot, self);
    }
}

size_t hr_cap_receipts_encode(const struct hr_caps_write *write, uint8_t out[HR_CAP_SNAPSHOT_BYTES_MAX])
{
    const struct hr_cover_snapshot *snapshot = &write->snapshot;
    struct hr_le_writer writer = hr_le_writer_of(out, HR_CAP_SNAPSHOT_BYTES_MAX);
    hr_le_write_u8(&writer, HR_CAP_RECEIPTS_TAG);
    hr_le_write_id(&writer, write->id);
    hr_le_write_u32(&writer, write->limit);
    hr_le_write_i64(&writer, snapshot->label);
    hr_le_write_u64(&writer, snapshot->boot);
    hr_le_write_i64(&writer, snapshot->spent_elsewhere);
    hr_le_write_i64(&writer, snapshot->kept_elsewhere);
    hr_le_write_u8(&writer, (uint8_t)snapshot->count);
    for (uint32_t k = 0; k < snapshot->count; k++) {
        hr_le_write_u64(&writer, snapshot->rows[k].boot);
        hr_le_write_i64(&writer, snapshot->rows[k].in);
    }
    if (snapshot->is_sending) {
        hr_le_write_u8(&writer, 1);
    }
    return writer.used;
}

enum hr_err hr_cap_receipts_decode(struct hr_span bytes, struct hr_caps_write *ret_write)
{
    struct hr_le_reader reader = hr_le_reader_of(bytes);
    struct hr_cover_snapshot *snapshot = &ret_write->snapshot;
    bool is_valid = hr_le_read_u8(&reader) == HR_CAP_RECEIPTS_TAG;
    *ret_write = (struct hr_caps_write){.id = hr_le_read_id(&reader)};
    ret_write->limit = hr_le_read_u32(&reader);
    snapshot->label = hr_le_read_i64(&reader);
    snapshot->boot = hr_le_read_u64(&reader);
    snapshot->spent_elsewhere = hr_le_read_i64(&reader);
    snapshot->kept_elsewhere = hr_le_read_i64(&reader);
    snapshot->count = hr_le_read_u8(&reader);
    ret_write->window = hr_cover_place(snapshot->label);
    is_valid = is_valid && snapshot->count <= HR_REGIONS_MAX && is_sound(ret_write) &&
               is_units(snapshot->spent_elsewhere) && is_units(snapshot->kept_elsewhere);
    for (uint32_t k = 0; is_valid && k < snapshot->count; k++) {
        snapshot->rows[k].boot = hr_le_read_u64(&reader);
        snapshot->rows[k].in = hr_le_read_i64(&reader);
        is_valid = is_units(snapshot->rows[k].in);
    }
    snapshot->is_sending = !hr_le_is_at_end(&reader);
    is_valid = is_valid && (!snapshot->is_sending || hr_le_read_u8(&reader) == 1);
    return is_valid && hr_le_is_at_end(&reader) ? HR_OK : HR_E_CORRUPT;
}

static bool is_timeless(int64_t instant)
{
    return instant == INT64_MAX || instant == HR_CAP_LONG_AGO;
}

static int64_t cut_offset(int64_t offset)
{
    return hr_max(-OFFSET_NS_MAX, hr_min(offset, OFFSET_NS_MAX));
}

int64_t hr_cap_offset_of(hr_ns instant, hr_ns now)
{
    return is_timeless(instant) ? instant : cut_offset(instant - now);
}

hr_ns hr_cap_instant_of(int64_t offset, hr_ns now)
{
    return is_timeless(offset) ? offset : hr_max(HR_CAP_LONG_AGO, now + cut_offset(offset));
}

size_t hr_cap_floor_encode(const struct hr_cap_floor_snapshot *floor, uint8_t out[HR_CAP_FLOOR_BYTES])
{
    struct hr_le_writer writer = hr_le_writer_of(out, HR_CAP_FLOOR_BYTES);
    hr_le_write_u8(&writer, HR_CAP_FLOOR_TAG);
    hr_le_write_id(&writer, floor->id);
    hr_le_write_u32(&writer, floor->limit);
    hr_le_write_i64(&writer, floor->level);
    hr_le_write_i64(&writer, floor->offset);
    hr_le_write_i64(&writer, floor->uptime_ns);
    hr_le_write_u16(&writer, floor->spent_elsewhere);
    hr_le_write_u8(&writer, floor->is_lent);
    return writer.used;
}

enum hr_err hr_cap_floor_decode(struct hr_span bytes, struct hr_cap_floor_snapshot *ret_floor)
{
    struct hr_le_reader reader = hr_le_reader_of(bytes);
    bool is_floor = hr_le_read_u8(&reader) == HR_CAP_FLOOR_TAG;
    struct hr_cap_floor_snapshot floor = {.id = hr_le_read_id(&reader)};
    floor.limit = hr_le_read_u32(&reader);
    floor.level = hr_le_read_i64(&reader);
    floor.offset = hr_le_read_i64(&reader);
    floor.uptime_ns = hr_le_read_i64(&reader);
    floor.spent_elsewhere = hr_le_read_u16(&reader);
    uint8_t lent = hr_le_read_u8(&reader);
    floor.is_lent = lent == 1;
    if (!is_floor || !hr_le_is_at_end(&reader) || floor.limit == 0 || lent > 1 || floor.level < 0 ||
        floor.level > 2 * HR_SHARE_UNITS_MAX || floor.uptime_ns != hr_clamp_time(floor.uptime_ns)) {
        return HR_E_CORRUPT;
    }
    *ret_floor = floor;
    return HR_OK;
}

struct hr_cap_weights hr_cap_weights_decode(struct hr_span bytes, const struct hr_cap_tags *tags)
{
    struct hr_le_reader reader = hr_le_reader_of(bytes);
    struct hr_cap_weights weights = {.epoch = hr_le_read_u32(&reader)};
    weights.skips_weightless = hr_le_read_u8(&reader) != 0;
    while (!reader.failed && reader.used < reader.bytes) {
        uint32_t region = hr_cap_tags_find(tags, hr_le_read_u32(&reader)), weight = hr_le_read_u32(&reader);
        reader.failed |= weight > INT32_MAX;
        if (region == tags->count) {
            weights.of_unknown += weight;
        } else if (weight > 0 && !reader.failed) {
            weights.of[region] = weight;
            weights.are_usable = true;
        }
    }
    weights.are_usable &= !reader.failed;
    return weights;
}
