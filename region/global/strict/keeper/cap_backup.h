/* Cap backup: the strict counters of one owned partition, as the payload of a backup record
 * (docs/internals/storage.md).
 *
 * A payload names the partition's log (hr_cap_mark.log). If that log is still in use, or the present one has the counts
 * of a lone region, an entry of the ledger knows everything that the backup does. Otherwise the ledger began empty
 * after the backup, so the two add up. The transfer row from the region to itself records what has been added, so a
 * restore is idempotent.
 *
 * A forfeited window stays forfeited, because nobody knows what was spent between the backup and the loss. Only
 * hr_cap_backup_reclaim, at the operator's request, assumes that nothing was (docs/internals/adr/0038).
 *
 * Thread: any worker's, while the others are paused. Pure. */
#ifndef HR_REGION_GLOBAL_STRICT_KEEPER_CAP_BACKUP_H
#define HR_REGION_GLOBAL_STRICT_KEEPER_CAP_BACKUP_H

#include "base/le.h"
#include "region/global/strict/keeper/cap_keeper.h"

/* A quota's window or a bucket. */
struct hr_cap_saved {
    struct hr_id128 id;
    uint32_t limit; /* hr_cap.number */
    bool is_bucket;
    bool is_dormant;               /* its limit was not loaded */
    int64_t label;                 /* a bucket has the age of its level here, in ns */
    int64_t units;                 /* missing from the base share; a bucket has its level here */
    int64_t used, spent_elsewhere; /* in this region; in the others, as far as this one knew */
};

enum hr_cap_export { HR_CAP_EXPORT_MORE, HR_CAP_EXPORT_DONE, HR_CAP_EXPORT_STALE };

/* Writes the entries from *cursor on (0 at first) that fit, and adds their number to *count. STALE: an entry has been
 * freed since the last call, so the partition must be read again. */
enum hr_cap_export hr_cap_backup_export(struct hr_cap_keeper *keeper, uint32_t partition, uint64_t *cursor,
                                        struct hr_le_writer *out, uint32_t *count, struct hr_now now);

/* True if the partition's entries are all here, as owner or standby, and none were ever lost. */
bool hr_cap_backup_is_whole(const struct hr_cap_keeper *keeper, uint32_t partition);

/* Reads the next entry of a payload, after its log. False at the end, and if the reader has failed. */
bool hr_cap_backup_read(struct hr_le_reader *in, struct hr_cap_saved *ret_saved);

/* False until the loaded limits are in an epoch, and while the region finds out whether it is new. */
bool hr_cap_backup_is_ready(const struct hr_cap_keeper *keeper);

/* HR_E_NOT_FOUND: there is no such strict limit, and the counter was not dormant. HR_E_FULL. */
HR_MUST enum hr_err hr_cap_backup_restore(struct hr_cap_keeper *keeper, uint64_t log, const struct hr_cap_saved *saved,
                                          int64_t elapsed_ns, struct hr_now now);

/* True if the store and the standby have what was restored and reclaimed in the partition. */
bool hr_cap_backup_is_stored(const struct hr_cap_keeper *keeper, uint32_t partition);

/* True if the partition has lost its entries since that time, and forfeits windows for it. */
bool hr_cap_backup_has_forfeited(const struct hr_cap_keeper *keeper, uint32_t partition, struct hr_wall since);

/* Ends such a forfeit, at the owner or the standby. All the backup's entries must be restored and stored first. */
void hr_cap_backup_reclaim(struct hr_cap_keeper *keeper, uint32_t partition, struct hr_now now);

#endif
