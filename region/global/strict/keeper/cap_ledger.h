/* Cap ledger: the usage of every strict counter in this region, in 64 bytes each. It holds the partitions of which this
 * node is the owner or the standby. The store and handovers read from it, and the limiter's allocations are a cache in
 * front of it (docs/internals/adr/0012).
 *
 * A bucket has one entry, and a count has one for each window. Only a window whose units have moved between regions has
 * transfer rows as well.
 *
 * Thread: the keeper's. Pure. Memory: handed in, zero-filled, and touched only as it is used. */
#ifndef HR_REGION_GLOBAL_STRICT_KEEPER_CAP_LEDGER_H
#define HR_REGION_GLOBAL_STRICT_KEEPER_CAP_LEDGER_H

#include <stdint.h>

#include "base/bump.h"
#include "base/hash.h"
#include "limiter/memory/budget.h"
#include "region/global/strict/cover.h"
#include "region/global/strict/keeper/cap_rules.h"
#include "region/partition.h"

/* A count uses the slots of its windows; a bucket uses this one. */
#define HR_CAP_SLOT_BUCKET HR_COVER_WINDOWS

/* With an epoch, the boot of a window's own row once that epoch's usage has been added (cap_return.c). From bit 32 on
 * follows the epoch whose usage that included. No real boot is as high. */
#define HR_CAP_BOOT_RETURNED (UINT64_C(1) << 63)

/* Size of the queue of entries that are saved before the backlog. */
#define HR_CAP_QUEUE_MAX 16384U

/* A bucket held at least `level` until `at` (INT64_MAX: until now), and has refilled since. */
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
    bool is_local : 1;   /* its limit has no log: never stored, never copied to a standby */
    bool is_checked : 1; /* promoted for the epoch being adopted (cap_sweep.c) */
    bool is_sending : 1; /* see hr_cover_snapshot */
    bool is_unsaved : 1, is_queued : 1, is_writing : 1;
    bool is_stored : 1, has_stored_receipts : 1; /* which of its records the store may have */
    bool is_over : 1;                            /* ended; kept only until its records are deleted */
    bool is_exact_lent : 1, is_floor_lent : 1; /* loans may be in force for one lease time after that level's instant */
    union {
        struct {
            int64_t label;
            int64_t charged; /* the logged usage: never less than the real one */
            int64_t used;    /* exact while the counter is not cached; otherwise `charged` */
            uint32_t rows;   /* 0: none */
        } window;
        struct {
            struct hr_cap_level exact; /* outdated while the counter is cached */
            struct hr_cap_level floor; /* the logged level: never more than the real one */
        } bucket;
    };
};

struct hr_cap_ledger_sizes {
    uint32_t counters_max, region_count;
};

struct hr_cap_ledger {
    struct hr_cap_ledger_sizes sizes;
    uint32_t counter_count;
    uint32_t copy_count;          /* those of them that are standby copies; the sweep sets it once half is in use */
    struct hr_budget budget;      /* counters by limit, as HR_POOL_COUNTERS */
    uint32_t *account_limits;     /* the limit of each account */
    struct hr_cap_entry *entries; /* [0] is unused */
    unsigned char *rows;          /* [0] is unused */
    struct hr_cap_ledger_pool {
        uint32_t max, used, fresh, free_head;
    } entry_pool, row_pool;
    uint32_t *heads;
    uint32_t head_mask;
    uint32_t *queue; /* ring buffer */
    uint32_t queue_first, queue_count;
    uint32_t backlog_count;
    struct hr_cap_ledger_partition {
        uint32_t first, counter_count;
        uint16_t removals; /* changes when an entry is freed */
        bool has_backlog;  /* an entry that is not queued may be unsaved or over */
    } partitions[HR_PARTITIONS];
};

void hr_cap_ledger_init(struct hr_cap_ledger *ledger, struct hr_cap_ledger_sizes sizes, struct hr_bump *bump);

/* NULL if there is none. */
struct hr_cap_entry *hr_cap_ledger_find(const struct hr_cap_ledger *ledger, struct hr_id128 id, uint32_t limit,
                                        uint32_t slot);

/* True if a request may add this counter, or a window to it. A flooded limit must leave room for the others, and shadow
 * or unknown limits take no room from enforced ones. The ledger has extra room for what it cannot refuse: standby
 * copies, handovers, and counters evicted from the cache. Copies count half, so that new keys are still admitted when
 * a node has taken on the partitions of another. */
bool hr_cap_ledger_admits(struct hr_cap_ledger *ledger, const struct hr_cap_rules *rules, struct hr_id128 id,
                          uint32_t limit);

/* The counters of limits that are not among the rules. */
uint32_t hr_cap_ledger_count_dormant(const struct hr_cap_ledger *ledger, const struct hr_cap_rules *rules);

/* True if a count without transfer rows may get some. */
bool hr_cap_ledger_admits_rows(const struct hr_cap_ledger *ledger);

/* Finds the entry, or adds a zero-filled one. NULL if there is no room. */
struct hr_cap_entry *hr_cap_ledger_get(struct hr_cap_ledger *ledger, struct hr_id128 id, uint32_t limit, uint32_t slot);

/* Replaces the window in the snapshot's slot. NULL if there is no room; nothing changes then. */
struct hr_cap_entry *hr_cap_ledger_put_window(struct hr_cap_ledger *ledger, struct hr_id128 id, uint32_t limit,
                                              const struct hr_cover_snapshot *snapshot);
void hr_cap_ledger_read_window(const struct hr_cap_ledger *ledger, const struct hr_cap_entry *entry,
                               struct hr_cover_snapshot *ret_snapshot);

/* Cancels what a count has borrowed from those regions, whose base shares the others have inherited, and gives up
 * this region's part of what they had reported as spent. What it has lent to them counts as spent until the window
 * ends; without windows it comes back. */
void hr_cap_ledger_write_off(struct hr_cap_ledger *ledger, struct hr_cap_entry *entry, uint32_t regions,
                             const struct hr_cover_rule *rule, uint32_t self);

/* True if the snapshot holds more than a charge. */
bool hr_cap_needs_rows(const struct hr_cover_snapshot *snapshot);

/* Iterates over a partition's entries, including ended ones. Pass NULL to start; returns NULL at the end. */
static inline struct hr_cap_entry *hr_cap_ledger_next(const struct hr_cap_ledger *ledger, uint32_t partition,
                                                      const struct hr_cap_entry *after)
{
    uint32_t index = after == NULL ? ledger->partitions[partition].first : after->sibling;
    return index == 0 ? NULL : &ledger->entries[index];
}

/* Queues a changed entry to be saved. A write of it that is in flight no longer counts. */
void hr_cap_ledger_save(struct hr_cap_ledger *ledger, struct hr_cap_entry *entry);
struct hr_cap_entry *hr_cap_ledger_next_queued(struct hr_cap_ledger *ledger);
void hr_cap_ledger_set_backlog(struct hr_cap_ledger *ledger, uint32_t partition, bool has_backlog);

/* end marks an entry as over. reap frees a partition's ended entries that have no record left in the store. */
void hr_cap_ledger_end(struct hr_cap_ledger *ledger, struct hr_cap_entry *entry);
void hr_cap_ledger_reap(struct hr_cap_ledger *ledger, uint32_t partition);
void hr_cap_ledger_end_partition(struct hr_cap_ledger *ledger, uint32_t partition);

#endif
