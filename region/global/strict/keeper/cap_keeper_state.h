/* Cap keeper state: what the files of cap_keeper.h share. Nobody else includes this.
 *
 *   cap_keeper.c    composes, and follows partitions, members and regions
 *   cap_epoch.c     finds the epoch
 *   cap_counter.c   one counter, for the limiter and the lending protocol; cap_bucket.c and cap_count.c by kind
 *   cap_convert.c   a limit that changes between strict and loose
 *   cap_log.c       what is known of a partition as it comes and goes; expiry
 *   cap_transfer.c  messages to the next owner and to the standby
 *   cap_store.c     records in the store */
#ifndef HR_REGION_GLOBAL_STRICT_KEEPER_CAP_KEEPER_STATE_H
#define HR_REGION_GLOBAL_STRICT_KEEPER_CAP_KEEPER_STATE_H

#include "limiter/strict/allocations.h"
#include "region/global/strict/caps_home.h"
#include "region/global/strict/keeper/cap_keeper.h"
#include "region/global/strict/keeper/cap_ledger.h"
#include "region/global/strict/keeper/cap_snapshots.h"

/* In one batch: writes of promoted counters, and entries in all. */
#define HR_CAP_WRITES_MAX 256U
#define HR_CAP_BATCH_ENTRIES_MAX 4096U

/* A partition's entries are believed only if they are complete. Otherwise the region forfeits the windows that had
 * begun, and its buckets start empty. */
enum hr_cap_trust {
    HR_CAP_TRUST_NONE,
    HR_CAP_TRUST_COPY, /* complete: they came from the node that had it */
    HR_CAP_TRUST_OWN,  /* complete, as long as nobody else has had the partition since `epoch` */
};

struct hr_cap_mark {
    uint8_t trust;        /* enum hr_cap_trust */
    bool is_coming;       /* a complete copy is on its way here */
    bool has_floors;      /* ... or came, from a node that logs buckets; at start: the store has them */
    bool is_storing;      /* taken over, and not all in this node's store yet */
    bool is_virgin;       /* it is not known yet whether the region is new, or has lost something */
    bool is_founded;      /* nobody had it before this node, in this life */
    uint32_t epoch;       /* OWN: of the partition's assignment (region/ownership/partition_map.h) */
    uint64_t log;         /* the life of windows without rows */
    int64_t forgot_at_ns; /* Unix time: what was spent before may be lost; 0: nothing is */

    /* A logged bucket without an entry has not been spent or lent since then. HR_CAP_LONG_AGO: ever. INT64_MAX: not
     * known. */
    hr_ns logged_since;

    /* The same for buckets without a log. They go from owner to owner, and a crash loses them. */
    hr_ns buckets_since;
    uint32_t buckets_epoch; /* the assignment for which they are all here; 0: none */
};

/* An epoch with its rules. The number is a count in the upper bits and part of the hash in the lower ones, so that two
 * nodes that propose different rules at the same time never give them one number. */
#define HR_CAP_EPOCH_HASH_BITS 12
struct hr_cap_epoch {
    uint32_t number; /* 0: none */
    uint64_t hash;
    struct hr_cap_rules rules;
};

/* Limits that were strict and are loose now. */
struct hr_cap_conversion {
    struct hr_cap_rules rules;         /* their last strict rules */
    uint32_t limits[HR_CAP_RULES_MAX]; /* for each rule, its limit in the set in force */
    uint32_t limit_count;              /* of that set */
    uint32_t next;                     /* partition */
    hr_ns began_at;
    bool has_new_limits;
    bool is_done[HR_PARTITIONS];
};

struct hr_cap_keeper {
    struct hr_cap_keeper_config config;
    struct hr_caps *caps;
    struct hr_now now; /* of the event at hand */
    hr_ns started_at, sync_at, lease_void;
    uint32_t generation; /* of the caps, as the limiter's allocations know it */

    /* epochs */
    struct hr_cap_epoch adopted, current, next; /* next: being written */
    struct hr_cap_rules local;                  /* of the limits in force here */
    uint64_t local_hash;
    uint64_t plain_hash, spread_hash; /* of `local` without and with spreading; the same if no limit is that small */
    hr_ns spread_at;                  /* when an upgrade spread the pooled bursts; HR_CAP_LONG_AGO: none did */
    uint32_t unchecked;               /* partitions still to be checked for counts that the new epoch overdraws */
    bool is_loaded, is_begun, has_changed;
    bool adopted_is_unsaved, next_is_unsaved, next_is_writing, adopted_is_writing;
    struct hr_cap_limit limits[HR_CAP_RULES_MAX];
    uint32_t stopped; /* a bit for each region */

    /* who is where */
    uint64_t view; /* of the members */
    uint64_t candidates_hash[HR_REGIONS_MAX];
    struct hr_placement map;
    uint8_t holding[HR_PARTITIONS]; /* enum hr_holding, as the caps know it */
    uint64_t map_version;           /* at the last tick */
    uint64_t ownership_hash;        /* of its counts when all partitions were last looked at */
    hr_ns walk_at;                  /* when they are looked at whatever that says */

    /* what is kept */
    enum hr_cap_origin origin;
    hr_ns contact_at; /* when a node of another region was first there; -1: not yet */
    struct hr_cap_ledger ledger;
    struct hr_cap_conversion conversion;
    struct hr_cap_mark marks[HR_PARTITIONS];
    int64_t uptime_before_ns; /* of the store, up to its last write before this start */
    hr_ns retry_at;           /* after a batch has failed */
    hr_ns drained_at;         /* INT64_MAX: the node is not stopping */
    bool may_write;           /* the caps may have something for the log */
    bool marks_are_unsaved, marks_are_writing;
    bool may_be_stored;            /* a partition that is_storing may be done */
    uint32_t sweep_at, backlog_at; /* partitions */
    struct hr_cap_entry *writing[HR_CAP_BATCH_ENTRIES_MAX];
    uint32_t writing_count;
    struct hr_caps_write writes[HR_CAP_WRITES_MAX];
    uint32_t write_count;
    uint8_t bytes[HR_RECORD_PAYLOAD_BYTES_MAX];
};

/* The number of the worker whose partition it is; and the limiter that its counters are in. */
static inline uint32_t hr_cap_worker_of(const struct hr_cap_keeper *keeper, uint32_t partition)
{
    return hr_slice_of(partition, keeper->config.worker_count);
}

static inline struct hr_limiter *hr_cap_limiter_of(const struct hr_cap_keeper *keeper, uint32_t partition)
{
    return keeper->config.limiters[hr_cap_worker_of(keeper, partition)];
}

static inline void hr_cap_lock(const struct hr_cap_keeper *keeper)
{
    if (keeper->config.guard.lock != NULL) {
        keeper->config.guard.lock(keeper->config.guard.user);
    }
}

static inline void hr_cap_unlock(const struct hr_cap_keeper *keeper)
{
    if (keeper->config.guard.unlock != NULL) {
        keeper->config.guard.unlock(keeper->config.guard.user);
    }
}

/* The clock of stored buckets. It stands still while the node is down, so no step of the wall clock can refill one. */
static inline int64_t hr_cap_uptime_ns(const struct hr_cap_keeper *keeper)
{
    return hr_clamp_time(keeper->uptime_before_ns + (keeper->now.steady - keeper->started_at));
}

/* cap_keeper.c: what has become of a partition since it was looked at last. */
void hr_cap_keeper_sync_partition(struct hr_cap_keeper *keeper, uint32_t partition);

/* cap_epoch.c */
void hr_cap_epoch_load(struct hr_cap_keeper *keeper, const struct hr_limit_set *set);
void hr_cap_epoch_tick(struct hr_cap_keeper *keeper);

/* The epoch that was being written is in the store: it is put in force. */
void hr_cap_epoch_written(struct hr_cap_keeper *keeper);

/* Has all partitions checked for overdrawn counts, if the epoch being adopted shifts homes between regions. */
void hr_cap_epoch_check_counts(struct hr_cap_keeper *keeper);

/* cap_counter.c */
struct hr_caps_host hr_cap_counter_host(struct hr_cap_keeper *keeper);

/* The rules by which a limit's counters are priced. A bucket that no epoch knows yet spends its home by this node's own
 * rules; a count waits for the epoch. False: there are none. */
bool hr_cap_limit_in_force(const struct hr_cap_keeper *keeper, uint32_t number, struct hr_cap_limit *ret_limit);

/* Writes a cached counter that is not promoted back to the ledger, before it is freed or reset. False: there is no
 * room. */
bool hr_cap_counter_keep(struct hr_cap_keeper *keeper, struct hr_allocation *allocation);

/* The store and the standby have the entry as it is: the counter may spend what it covers. */
void hr_cap_counter_saved(struct hr_cap_keeper *keeper, const struct hr_cap_entry *entry);

/* cap_bucket.c and cap_count.c, for counters that are not promoted. price loads a counter from the ledger if need be.
 * reserve has the log cover a cost and some more. open makes an entry. promote prepares for lending state. False: there
 * is no room. */
void hr_cap_bucket_price(struct hr_cap_keeper *keeper, struct hr_allocation *allocation,
                         const struct hr_cap_limit *limit);
bool hr_cap_bucket_reserve(struct hr_cap_keeper *keeper, struct hr_allocation *allocation,
                           const struct hr_lend_rule *rule, uint64_t cost);
void hr_cap_bucket_saved(const struct hr_cap_entry *entry, const struct hr_lend_rule *rule, struct hr_share *share);
bool hr_cap_bucket_keep(struct hr_cap_keeper *keeper, struct hr_allocation *allocation,
                        const struct hr_lend_rule *rule);
bool hr_cap_bucket_promote(struct hr_cap_keeper *keeper, struct hr_allocation *allocation,
                           const struct hr_lend_rule *rule);
bool hr_cap_bucket_demote(struct hr_cap_keeper *keeper, struct hr_allocation *allocation,
                          const struct hr_lend_rule *rule, bool may_be_lent);
bool hr_cap_bucket_open(struct hr_cap_keeper *keeper, struct hr_allocation *allocation,
                        const struct hr_lend_rule *rule);
bool hr_cap_bucket_is_logged(const struct hr_cap_keeper *keeper, uint32_t limit);

/* Gives up what is reserved ahead. True: the entry has changed. */
bool hr_cap_bucket_trim(struct hr_cap_entry *entry);

void hr_cap_count_price(struct hr_cap_keeper *keeper, struct hr_allocation *allocation,
                        const struct hr_cap_limit *limit);
bool hr_cap_count_reserve(struct hr_cap_keeper *keeper, struct hr_allocation *allocation,
                          const struct hr_cover_rule *rule, uint64_t cost);
bool hr_cap_count_open(struct hr_cap_keeper *keeper, struct hr_allocation *allocation,
                       const struct hr_cover_rule *rule);
void hr_cap_count_saved(const struct hr_cap_entry *entry, struct hr_escrow *escrow);
bool hr_cap_count_keep(struct hr_cap_keeper *keeper, struct hr_allocation *allocation,
                       const struct hr_cover_rule *rule);
bool hr_cap_count_promote(struct hr_cap_keeper *keeper, struct hr_allocation *allocation,
                          const struct hr_cover_rule *rule);

/* cap_transfer.c: an entry as a snapshot or a floor; and the receipts of one that has rows. */
size_t hr_cap_entry_encode(const struct hr_cap_keeper *keeper, const struct hr_cap_entry *entry,
                           uint8_t out[HR_CAP_SNAPSHOT_BYTES_MAX]);
size_t hr_cap_entry_encode_receipts(const struct hr_cap_keeper *keeper, const struct hr_cap_entry *entry,
                                    uint8_t out[HR_CAP_SNAPSHOT_BYTES_MAX]);

/* Puts any of those into the ledger. HR_E_CORRUPT, also if it is of another partition. HR_E_FULL. HR_E_NOT_FOUND:
 * receipts without a snapshot. */
HR_MUST enum hr_err hr_cap_entry_apply(struct hr_cap_keeper *keeper, uint32_t partition, struct hr_span bytes,
                                       bool is_stored, struct hr_cap_entry **ret_entry);

/* cap_convert.c. from_loose charges a counter that was just priced with what it spent under a loose cap. tick books
 * ledger entries on loose counters, and must see new limits before the epoch does. needs: the entry still awaits that.
 */
void hr_cap_convert_from_loose(struct hr_cap_keeper *keeper, struct hr_allocation *allocation,
                               const struct hr_cap_limit *limit);
void hr_cap_convert_tick(struct hr_cap_keeper *keeper);
bool hr_cap_convert_needs(const struct hr_cap_keeper *keeper, const struct hr_cap_entry *entry);

/* cap_log.c */

/* Marks what this node knows of a partition's past as it comes here, and tells the caps. */
void hr_cap_log_own(struct hr_cap_keeper *keeper, uint32_t partition);

/* Stops spending and lending in the partition. Afterwards the ledger has exactly what its counters have spent. */
void hr_cap_log_disown(struct hr_cap_keeper *keeper, uint32_t partition);

/* An entry of the partition is missing. */
void hr_cap_log_distrust(struct hr_cap_keeper *keeper, uint32_t partition);

/* It is known now whether the region is new. */
void hr_cap_log_settle_origin(struct hr_cap_keeper *keeper);

/* Looks at some partitions for entries that have expired or are overdrawn. */
void hr_cap_log_sweep(struct hr_cap_keeper *keeper);

#endif
