/* Cap ledger: what every counter of a strict cap has spent in this region, in 64 bytes each. It holds the partitions
 * that this node owns and those that it is the standby of. The store and hand-overs read from it; the limiter's
 * allocations are a cache in front of it (docs/adr/0012).
 *
 * A bucket has one entry, a count one for each window. Only a window whose units have moved between regions has
 * transfer rows as well.
 *
 * Thread: the keeper's. Pure. Memory: handed in, zero-filled, and touched only as it is used. */
#ifndef HR_REGION_GLOBAL_STRICT_KEEPER_CAP_LEDGER_H
#define HR_REGION_GLOBAL_STRICT_KEEPER_CAP_LEDGER_H

#include <stdbool.h>
#include <stdint.h>

#include "base/bump.h"
#include "base/hash.h"
#include "limiter/memory/budget.h"
#include "region/global/strict/cover.h"
#include "region/global/strict/keeper/cap_rules.h"
#include "region/partition.h"

/* The slots of a count are the places of its windows; a bucket has this one. */
#define HR_CAP_SLOT_BUCKET HR_COVER_WINDOWS

/* Entries that are saved ahead of the backlog. */
#define HR_CAP_QUEUE_MAX 16384U

/* A bucket held at least `level` up to the instant `at`, and has refilled since. INT64_MAX: up to now. */
struct hr_cap_level {
    int64_t level;
    hr_ns at;
};

struct hr_cap_entry {
    struct hr_id128 id;
    uint32_t limit;           /* hr_cap.number */
    uint32_t next, sibling;   /* in its hash chain or the free list; in its partition */
    uint16_t spent_elsewhere; /* of a bucket at exact.at, in 65,535ths of the burst */
    unsigned slot : 2;
    bool is_local : 1; /* of a limit without a log: never stored, never copied to a standby */
    bool is_unsaved : 1, is_queued : 1, is_writing : 1;
    bool is_stored : 1, has_stored_receipts : 1; /* which records of it the store may have */
    bool is_over : 1;                            /* only its records are left, to be deleted */
    bool is_exact_lent : 1, is_floor_lent : 1;   /* loans may be in force for a lease after that level's instant */
    union {
        struct {
            int64_t label;
            int64_t charged; /* what the log is told: never less than was spent */
            int64_t used;    /* exact while the counter is not cached; else as `charged` */
            uint32_t rows;   /* 0: none */
        } window;
        struct {
            struct hr_cap_level exact; /* outdated while the counter is cached */
            struct hr_cap_level floor; /* what the log is told: never more than the bucket holds */
        } bucket;
    };
};

struct hr_cap_ledger_sizes {
    uint32_t counters_max, region_count;
};

struct hr_cap_ledger {
    struct hr_cap_ledger_sizes sizes;
    uint32_t counter_count;
    struct hr_budget budget;      /* counters by limit, as HR_POOL_COUNTERS */
    uint32_t *account_limits;     /* the limit of each account */
    struct hr_cap_entry *entries; /* [0] is not used */
    unsigned char *rows;          /* likewise */
    struct hr_cap_ledger_pool {
        uint32_t max, used, fresh, free_head;
    } entry_pool, row_pool;
    uint32_t *heads;
    uint32_t head_mask;
    uint32_t *queue; /* a ring */
    uint32_t queue_first, queue_count;
    uint32_t backlog_count;
    struct hr_cap_ledger_partition {
        uint32_t first;
        uint16_t removals; /* changes when an entry is freed */
        bool has_backlog;  /* an entry that is not queued may be unsaved or over */
    } partitions[HR_PARTITIONS];
};

/* Requires: counters_max is at most 2^30 - 2. */
void hr_cap_ledger_init(struct hr_cap_ledger *ledger, struct hr_cap_ledger_sizes sizes, struct hr_bump *bump);

/* NULL: there is none. */
struct hr_cap_entry *hr_cap_ledger_find(const struct hr_cap_ledger *ledger, struct hr_id128 id, uint32_t limit,
                                        uint32_t slot);

/* May a request add this counter, or a window to it? A flooded limit must leave room for the others, and limits in
 * shadow or not among the rules take none from those that are enforced. The ledger has room beyond that for what it
 * cannot refuse: copies, partitions that are handed over, and counters that leave the cache. */
bool hr_cap_ledger_admits(struct hr_cap_ledger *ledger, const struct hr_cap_rules *rules, struct hr_id128 id,
                          uint32_t limit);

/* May a count that has no transfer rows get some? */
bool hr_cap_ledger_admits_rows(const struct hr_cap_ledger *ledger);

/* As find, but adds a zero-filled entry if there is none. NULL: no room. */
struct hr_cap_entry *hr_cap_ledger_get(struct hr_cap_ledger *ledger, struct hr_id128 id, uint32_t limit, uint32_t slot);

/* Replaces the window in the snapshot's slot. NULL: no room, and nothing has changed. */
struct hr_cap_entry *hr_cap_ledger_put_window(struct hr_cap_ledger *ledger, struct hr_id128 id, uint32_t limit,
                                              const struct hr_cover_snapshot *snapshot);
void hr_cap_ledger_read_window(const struct hr_cap_ledger *ledger, const struct hr_cap_entry *entry,
                               struct hr_cover_snapshot *ret_snapshot);

/* Does the snapshot say more than its charge? */
bool hr_cap_needs_rows(const struct hr_cover_snapshot *snapshot);

/* The entries of a partition, those that are over included. NULL stands for "the first" and "no more". */
static inline struct hr_cap_entry *hr_cap_ledger_next(const struct hr_cap_ledger *ledger, uint32_t partition,
                                                      const struct hr_cap_entry *after)
{
    uint32_t index = after == NULL ? ledger->partitions[partition].first : after->sibling;
    return index == 0 ? NULL : &ledger->entries[index];
}

/* The entry has changed, and is to be saved soon. A write of it that is on its way no longer counts. */
void hr_cap_ledger_save(struct hr_cap_ledger *ledger, struct hr_cap_entry *entry);
struct hr_cap_entry *hr_cap_ledger_next_queued(struct hr_cap_ledger *ledger);
void hr_cap_ledger_set_backlog(struct hr_cap_ledger *ledger, uint32_t partition, bool has_backlog);

/* Ends an entry. Reaping frees those of a partition that are over and have no record left in the store. */
void hr_cap_ledger_end(struct hr_cap_ledger *ledger, struct hr_cap_entry *entry);
void hr_cap_ledger_reap(struct hr_cap_ledger *ledger, uint32_t partition);
void hr_cap_ledger_end_partition(struct hr_cap_ledger *ledger, uint32_t partition);

#endif
