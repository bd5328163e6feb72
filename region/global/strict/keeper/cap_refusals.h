/* Changes of regions and weights that a node refuses, because a strict cap could be exceeded
 * (docs/internals/adr/0091).
 *
 * Thread: the first worker's, or any while that is paused. Pure. Memory: the caller's. */
#ifndef HR_REGION_GLOBAL_STRICT_KEEPER_CAP_REFUSALS_H
#define HR_REGION_GLOBAL_STRICT_KEEPER_CAP_REFUSALS_H

#include "region/global/strict/keeper/cap_keeper.h"

/* What a store says about the regions, read before there is a keeper. The sets have a bit for each of `tags`. */
struct hr_cap_stored_regions {
    struct hr_cap_tags tags;
    uint32_t weighted; /* in the adopted or the current epoch */
    uint32_t active;   /* other regions that have had a node, and were not declared lost */
    bool has_caps;     /* rules or counts */
};

/* Call it for each HR_RECORD_CAP record, with a struct that is zero-filled at first. It skips damaged records. */
void hr_cap_stored_regions_read(struct hr_cap_stored_regions *stored, const struct hr_record *record);

/* True if the region with this index in `tags` may have spent from a share that it still has. */
bool hr_cap_stored_region_has_share(const struct hr_cap_stored_regions *stored, uint32_t index);

/* At start: the keeper has this region although the node file lacks it. */
void hr_cap_keeper_note_kept_region(struct hr_cap_keeper *keeper, struct hr_span name);

/* At start, for the records of quotas that have left the limits file. HR_E_CORRUPT: malformed. */
bool hr_cap_is_removed_quota(const struct hr_record *record);
HR_MUST enum hr_err hr_cap_restore_removed_quota(struct hr_replicated_map *map, const struct hr_record *record);

struct hr_cap_refusals {
    struct hr_span kept_region; /* one such region, or empty */
    bool has_share;             /* that region has one yet; else none of them has */
    bool holds_weights;         /* new weights wait for a missing quota, of which some node has counts */
};
struct hr_cap_refusals hr_cap_keeper_refusals(const struct hr_cap_keeper *keeper);

#endif
