/* Cap snapshots: the encoding of ledger entries (cap_ledger.h) for the store, standbys and handovers. Each begins with
 * a tag.
 *
 * Thread: any. Pure. */
#ifndef HR_REGION_GLOBAL_STRICT_KEEPER_CAP_SNAPSHOTS_H
#define HR_REGION_GLOBAL_STRICT_KEEPER_CAP_SNAPSHOTS_H

#include <stdint.h>

#include "base/err.h"
#include "base/hash.h"
#include "base/span.h"
#include "region/global/strict/caps.h"
#include "region/global/strict/keeper/cap_ledger.h"

/* A snapshot, little-endian: HR_CAP_SNAPSHOT_TAG 1, id 16, limit 4, window 1, label 8, boot 8, lost 8, charged 8, count
 * 1; then for each region boot 8, out 8, out_base 8, in_base 8. From protocol level 3 the rows are named: then for
 * each region tag 4, in 8, spent 8. `tags` is NULL for the older form. */
#define HR_CAP_SNAPSHOT_TAG 'I'
#define HR_CAP_SNAPSHOT_BYTES_MAX (55U + 52U * HR_REGIONS_MAX)
size_t hr_cap_snapshot_encode(const struct hr_caps_write *write, const struct hr_cap_tags *tags,
                              uint8_t out[HR_CAP_SNAPSHOT_BYTES_MAX]);

/* ret_tags->count is 0 if the rows are not named. HR_E_CORRUPT if the size is wrong or a number is out of range. */
HR_MUST enum hr_err hr_cap_snapshot_decode(struct hr_span bytes, struct hr_caps_write *ret_write,
                                           struct hr_cap_tags *ret_tags);

/* Renumbers the rows from one list of regions to another. Those of regions that `to` lacks go into the row of `self`.
 * If that row then holds the transfers with one region only, the region gets it back when it is added again
 * (hr_cover_receive). A sum of several cannot be divided again, so the window then takes a new boot. */
void hr_cap_snapshot_renumber(struct hr_cover_snapshot *snapshot, const struct hr_cap_tags *from,
                              const struct hr_cap_tags *to, uint32_t self);

/* That new boot. It follows from the old one, so the owner and its standby take the same. */
uint64_t hr_cap_boot_after_removal(uint64_t boot);

/* Receipts follow the snapshot of a window whose units have moved: HR_CAP_RECEIPTS_TAG 1, id 16, limit 4, label 8, boot
 * 8, spent elsewhere 8, kept elsewhere 8, count 1; then for each region boot 8, in 8. After named rows the count is 0.
 * From protocol level 4 a byte of 1 follows if is_sending. Errors as above. */
#define HR_CAP_RECEIPTS_TAG 'J'
size_t hr_cap_receipts_encode(const struct hr_caps_write *write, uint8_t out[HR_CAP_SNAPSHOT_BYTES_MAX]);
HR_MUST enum hr_err hr_cap_receipts_decode(struct hr_span bytes, struct hr_caps_write *ret_write);

/* Instants are encoded as offsets from the writer's now, clamped to two years. INT64_MAX and HR_CAP_LONG_AGO are
 * kept. */
int64_t hr_cap_offset_of(hr_ns instant, hr_ns now);
hr_ns hr_cap_instant_of(int64_t offset, hr_ns now);

/* A bucket's floor: HR_CAP_FLOOR_TAG 1, id 16, limit 4, level 8, offset 8, uptime 8, spent elsewhere 2, lent 1. */
struct hr_cap_floor_snapshot {
    struct hr_id128 id;
    uint32_t limit;
    int64_t level, offset;
    int64_t uptime_ns; /* of the writer's store, over all its starts */
    uint16_t spent_elsewhere;
    bool is_lent;
};
#define HR_CAP_FLOOR_TAG 'K'
#define HR_CAP_FLOOR_BYTES 48U
size_t hr_cap_floor_encode(const struct hr_cap_floor_snapshot *floor, uint8_t out[HR_CAP_FLOOR_BYTES]);
HR_MUST enum hr_err hr_cap_floor_decode(struct hr_span bytes, struct hr_cap_floor_snapshot *ret_floor);

/* The weights of an epoch, as nodes publish them: epoch 4, skips_weightless 1; then for each region tag 4, weight 4.
 * They are not usable if they are malformed, or if no region among `tags` has a weight. */
struct hr_cap_weights {
    uint32_t epoch; /* 0: there are none */
    bool skips_weightless, are_usable;
    uint32_t of[HR_REGIONS_MAX];
    int64_t of_unknown; /* the sum for regions that are not among `tags` */
};
struct hr_cap_weights hr_cap_weights_decode(struct hr_span bytes, const struct hr_cap_tags *tags);

#endif
