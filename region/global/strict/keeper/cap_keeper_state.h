/* Cap keeper state: private to the files that implement cap_keeper.h.
 *
 *   cap_keeper.c     entry points; tracks members and regions
 *   cap_agreement.c  compares the configuration of all nodes, and chooses the weights
 *   cap_epoch.c      agrees on the epoch
 *   cap_counter.c    one counter, for the limiter and the lending protocol; cap_bucket.c and cap_count.c by kind
 *   cap_convert.c    a limit that changes between strict and loose
 *   cap_lone.c       counters that come from, or go to, a node that knows no other region
 *   cap_partition.c  taking over and giving up a partition
 *   cap_return.c     the entries of a failed owner that returns; forfeits
 *   cap_sweep.c      expiry of entries
 *   cap_dormant.c    entries whose limit is not in force
 *   cap_refusals.c   changes of regions and weights that must wait
 *   cap_status.c     status and metrics
 *   cap_transfer.c   messages to the next owner and to the standby
 *   cap_store.c      records in the store */
#ifndef HR_REGION_GLOBAL_STRICT_KEEPER_CAP_KEEPER_STATE_H
#define HR_REGION_GLOBAL_STRICT_KEEPER_CAP_KEEPER_STATE_H

#include "base/le.h"
#include "limiter/strict/allocations.h"
#include "region/global/strict/caps_base.h"
#include "region/global/strict/keeper/cap_epoch.h"
#include "region/global/strict/keeper/cap_keeper.h"
#include "region/global/strict/keeper/cap_ledger.h"
#include "region/global/strict/keeper/cap_snapshots.h"
#include "region/view/succession.h"

/* Limits of one batch: writes of promoted counters, and all entries. */
#define HR_CAP_WRITES_MAX 256U
#define HR_CAP_BATCH_ENTRIES_MAX 4096U

/* A partition's entries are trusted only if they are complete. Otherwise the region forfeits the windows that had
 * begun, and its buckets start empty. */
enum hr_cap_trust {
    HR_CAP_TRUST_NONE,
    HR_CAP_TRUST_COPY,   /* complete: received from the owner */
    HR_CAP_TRUST_OWN,    /* complete, unless another node has owned the partition since `epoch` */
    HR_CAP_TRUST_FORMER, /* complete up to the failover; kept only for the new holder */
};

struct hr_cap_mark {
    uint8_t trust;             /* enum hr_cap_trust */
    bool is_coming;            /* a complete copy is being received */
    bool has_floors;           /* at start: the store has the floors of buckets */
    bool is_storing;           /* taken over, and not completely stored on this node yet */
    bool is_origin_pending;    /* it is not known yet whether the region is new or has lost its stores */
    bool is_founded;           /* this node is its first owner under this cluster id */
    bool has_cells;            /* the limiter still has its counters as a lone node kept them */
    bool is_replicated;        /* OWN: handed over by the standby, which gets the new owner's changes */
    uint32_t epoch;            /* the last one in which this node held the partition (region/view/partition_map.h) */
    uint64_t log;              /* the boot of windows without rows */
    int64_t lost_at_ns;        /* Unix time; usage before it may be lost; 0: none is */
    int64_t stored_lost_at_ns; /* the store keeps this value until it has the entries that ended the forfeit; or 0 */
    struct hr_predecessors awaited; /* the holder that has all that was lost */
    uint32_t return_count;          /* messages of that holder, received without a gap */
    uint32_t sent_count;            /* FORMER: messages sent since the first */

    /* A logged bucket without an entry has not been spent or lent since then. HR_CAP_LONG_AGO: ever. INT64_MAX:
     * unknown. */
    hr_ns logged_since;

    /* The same for buckets without a log. They are handed from owner to owner, and a crash loses them. */
    hr_ns buckets_since;
    uint32_t buckets_epoch; /* the assignment for which all of those are here; 0: none */
};

/* The other regions. */
struct hr_cap_peers {
    struct hr_cap_tags tags;                  /* of all regions, this one included */
    uint32_t stopped;                         /* a bit for each region that an operator has declared lost */
    uint32_t begun;                           /* a bit for each other region that is known to have had a node */
    uint32_t kept;                            /* a bit for each region that the node file lacks */
    hr_ns contact_at;                         /* when a node of another region was first seen; -1: not yet */
    uint64_t members_view;                    /* when the partners were last chosen */
    uint64_t candidates_hash[HR_REGIONS_MAX]; /* of each region's nodes at that time; 0: none is known */
    uint64_t single_owners[HR_REGIONS_MAX];   /* 0: the region has the spread layout */
    struct hr_placement placement;            /* scratch */
};

/* What this node knows of its region's past. */
struct hr_cap_past {
    enum hr_cap_origin origin;
    bool was_lone;    /* this region knew no other until now, as far as this node can tell */
    bool has_history; /* this node has a partition that was in use before */
};

struct hr_cap_partitions {
    uint8_t holding[HR_PARTITIONS]; /* enum hr_holding, as last passed to the caps */
    struct hr_cap_mark marks[HR_PARTITIONS];
    uint32_t timeline;         /* of the partition maps under which the marks were made */
    uint64_t map_version;      /* at the last tick */
    uint64_t ownership_hash;   /* of the ownership counts at the last scan of all partitions */
    hr_ns walk_at;             /* time of the next scan, even if that hash is unchanged */
    bool has_undated_forfeits; /* some were passed to the caps before the region's time was known */
};

struct hr_cap_sweep {
    uint32_t next;                        /* partition */
    uint32_t unchecked;                   /* partitions still to be checked for counts that the new epoch overdraws */
    bool is_check_current[HR_PARTITIONS]; /* the is_checked flags of its entries belong to the running check */
};

/* Both flags are set if a record has changed again since it was put into the pending batch. */
struct hr_cap_record_state {
    bool is_unsaved, is_writing;
};

struct hr_cap_store {
    /* Found at start */
    bool had_caps, had_ownership;    /* records of a keeper; a partition map */
    struct hr_cap_tags unnamed_tags; /* the regions of stored rows that are not named */
    struct hr_cap_tags stored_tags;  /* the regions of the stored marks and epochs */
    int64_t uptime_before_ns;        /* of the store, up to its last write before this start */

    /* To be written */
    bool has_started; /* nothing is written before hr_cap_lone_start has seen the store as it was */
    hr_ns retry_at;   /* after a batch has failed */
    hr_ns drained_at; /* INT64_MAX: the node is not stopping */
    struct hr_cap_record_state next, adopted, marks; /* those two epochs, and the marks of all partitions */
    bool may_write;                                  /* the caps may have something to write */
    uint32_t next_backlog;                           /* partition */

    /* The pending batch */
    bool may_be_stored; /* it may complete a partition with is_storing */
    struct hr_cap_entry *writing[HR_CAP_BATCH_ENTRIES_MAX];
    uint32_t writing_count;
    struct hr_caps_write writes[HR_CAP_WRITES_MAX];
    uint32_t write_count;
    uint8_t bytes[HR_RECORD_PAYLOAD_BYTES_MAX]; /* scratch */
};

/* Limits that have changed from strict to loose. */
struct hr_cap_conversion {
    struct hr_cap_rules rules;         /* their last strict rules */
    uint32_t limits[HR_CAP_RULES_MAX]; /* for each rule, the index of its limit in the loaded set */
    uint32_t limit_count;              /* of that set */
    uint32_t next;                     /* partition */
    hr_ns began_at;
    bool has_new_limits;
    bool is_done[HR_PARTITIONS];
};

struct hr_cap_dormant {
    uint32_t deleted[HR_CAP_RULES_MAX]; /* ring of the limits deleted at run time, whose entries are not kept */
    uint32_t deleted_count;
    uint64_t dropped; /* entries, for lack of room */
    bool has_new_cap; /* one was loaded since the last tick */
};

/* What the nodes have published about their configuration, compared with this node's. */
struct hr_cap_agreement {
    uint64_t strict_hash, loose_hash; /* of the limits loaded here */
    hr_ns review_at;
    hr_ns steady_since;    /* all nodes have had the same files and adopted epoch; INT64_MAX: they have not */
    uint64_t newest_epoch; /* that any node had begun when it published */
    uint64_t heard_epoch;  /* the newest whose weights all nodes had received when they published */
    bool has_same_rules;   /* all nodes have this node's `local` */
    bool has_same_weights; /* all running nodes have adopted the weights of their files, which are the same */
    bool all_want_weights; /* all nodes want the same weights, and none has adopted them */
    bool has_lone_member;  /* a node of this region may lack a keeper */
    bool holds_weights;    /* some node refuses new weights: hr_cap_must_hold_weights */
    struct hr_cap_dissent dissent[HR_CAP_TOPICS];
};

struct hr_cap_keeper {
    struct hr_cap_keeper_config config;
    struct hr_caps *caps;
    struct hr_now now; /* of the current event */
    hr_ns started_at, sync_at;
    hr_ns lease_void;    /* the time after which a loan has certainly lapsed */
    uint32_t generation; /* of the caps, when the allocations were last invalidated */

    /* One struct for each job, and the file that does it */
    struct hr_cap_peers peers;           /* cap_keeper.c */
    struct hr_cap_past past;             /* cap_keeper.c, cap_lone.c */
    struct hr_cap_local local;           /* cap_epoch.c */
    struct hr_cap_epochs epochs;         /* cap_epoch.c */
    struct hr_cap_agreement agreement;   /* cap_agreement.c */
    struct hr_cap_partitions partitions; /* cap_partition.c */
    struct hr_cap_ledger ledger;         /* cap_ledger.c */
    struct hr_cap_sweep sweep;           /* cap_sweep.c */
    struct hr_cap_conversion conversion; /* cap_convert.c */
    struct hr_cap_dormant dormant;       /* cap_dormant.c */
    struct hr_cap_store store;           /* cap_store.c */
};

/* The worker that serves a partition, and its limiter. */
static inline uint32_t hr_cap_worker_of(const struct hr_cap_keeper *keeper, uint32_t partition)
{
    return hr_slice_of(partition, keeper->config.worker_count);
}

static inline struct hr_limiter *hr_cap_limiter_of(const struct hr_cap_keeper *keeper, uint32_t partition)
{
    return keeper->config.limiters[hr_cap_worker_of(keeper, partition)];
}

/* The region's time, as of keeper->now. */
static inline struct hr_wall hr_cap_wall(const struct hr_cap_keeper *keeper)
{
    return hr_limiter_wall(keeper->config.limiters[0], keeper->now);
}

/* True while a starting node has only its own clock. By that, the current windows might seem to be long over. */
static inline bool hr_cap_awaits_wall(const struct hr_cap_keeper *keeper)
{
    return hr_limiter_awaits_wall(keeper->config.limiters[0]);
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

/* A stopping node has stored exact counts, and preallocates nothing more. */
static inline bool hr_cap_is_stopping(const struct hr_cap_keeper *keeper)
{
    return keeper->store.drained_at != INT64_MAX;
}

/* The clock of stored buckets. It stops while the node is down, so a step of the wall clock cannot refill a bucket. */
static inline int64_t hr_cap_uptime_ns(const struct hr_cap_keeper *keeper)
{
    return hr_clamp_time(keeper->store.uptime_before_ns + (keeper->now.steady - keeper->started_at));
}

/* cap_agreement.c. publish writes an entry of the replicated map. Writing fails only if the map is full, and callers
 * retry. */
enum hr_err hr_cap_publish(struct hr_cap_keeper *keeper, struct hr_span name, const struct hr_le_writer *value);
void hr_cap_agreement_load(struct hr_cap_keeper *keeper, const struct hr_limit_set *set);
void hr_cap_agreement_tick(struct hr_cap_keeper *keeper);

/* Gives `local` the weights that this node should use. True if it should propose them to the others. */
bool hr_cap_choose_weights(struct hr_cap_keeper *keeper);

/* Publishes the weights of the current and the adopted epoch, unless the map has those or later ones. */
void hr_cap_publish_weights(struct hr_cap_keeper *keeper);

/* Call it when an epoch is adopted: withdraws the weights that a lone region has published for its caps. */
void hr_cap_withdraw_lone_weights(struct hr_cap_keeper *keeper);

/* Publishes the weights that a dormant limit was spent under, or withdraws them once it is adopted again. The second
 * converts a rule of `rules` under those weights; false if it is no count, or they are unknown or the same. */
void hr_cap_note_dormant_weights(struct hr_cap_keeper *keeper, uint32_t number, bool is_dormant);
bool hr_cap_fill_as_dormant(const struct hr_cap_keeper *keeper, const struct hr_cap_rules *rules,
                            const struct hr_cap_rule *rule, struct hr_cap_limit *ret_limit);

/* cap_epoch.c */
void hr_cap_epoch_load(struct hr_cap_keeper *keeper, const struct hr_limit_set *set);
void hr_cap_epoch_tick(struct hr_cap_keeper *keeper);

/* Puts the next epoch in force, once it is stored. */
void hr_cap_epoch_written(struct hr_cap_keeper *keeper);

/* Starts a check of all partitions for overdrawn counts, if the epoch being adopted moves base shares between
 * regions, or raises a quota or window. */
void hr_cap_epoch_check_counts(struct hr_cap_keeper *keeper);

/* The rules that size a limit's counters. A bucket that is in no epoch yet gets its base share under this node's own
 * rules; a count waits for the epoch. False if there are no rules. */
bool hr_cap_limit_in_force(const struct hr_cap_keeper *keeper, uint32_t number, struct hr_cap_limit *ret_limit);

/* True if only the store's commit of an epoch keeps a limit from being in force. Never for a shadow limit. */
bool hr_cap_epoch_is_due(const struct hr_cap_keeper *keeper, uint32_t number);

/* cap_counter.c */
struct hr_caps_host hr_cap_counter_host(struct hr_cap_keeper *keeper);

/* The store and the standby have the entry, so the counter may spend what it covers. */
void hr_cap_counter_saved(struct hr_cap_keeper *keeper, const struct hr_cap_entry *entry);

/* cap_bucket.c and cap_count.c, for counters that are not promoted. refresh sizes a counter, after loading it from the
 * ledger if needed. reserve logs a cost and some more. open creates an entry. promote prepares for lending state. All
 * return false if there is no room. */
void hr_cap_bucket_refresh(struct hr_cap_keeper *keeper, struct hr_allocation *allocation,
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

/* Call it when `current` is adopted with other weights than `adopted`. */
void hr_cap_bucket_note_reweighed(struct hr_cap_keeper *keeper);

/* Releases the reserved units. True if the entry changed. */
bool hr_cap_bucket_trim(struct hr_cap_entry *entry);

void hr_cap_count_refresh(struct hr_cap_keeper *keeper, struct hr_allocation *allocation,
                          const struct hr_cap_limit *limit);
bool hr_cap_count_reserve(struct hr_cap_keeper *keeper, struct hr_allocation *allocation,
                          const struct hr_cover_rule *rule, uint64_t cost);
bool hr_cap_count_open(struct hr_cap_keeper *keeper, struct hr_allocation *allocation,
                       const struct hr_cover_rule *rule);
void hr_cap_count_write_off(struct hr_cap_keeper *keeper, struct hr_cap_entry *entry, const struct hr_cover_rule *rule);
void hr_cap_count_saved(const struct hr_cap_entry *entry, struct hr_escrow *escrow);
bool hr_cap_count_keep(struct hr_cap_keeper *keeper, struct hr_allocation *allocation,
                       const struct hr_cover_rule *rule);
bool hr_cap_count_promote(struct hr_cap_keeper *keeper, struct hr_allocation *allocation,
                          const struct hr_cover_rule *rule);

/* cap_transfer.c: encode an entry as a snapshot or a floor, and the receipts of an entry with rows. */
size_t hr_cap_entry_encode(const struct hr_cap_keeper *keeper, const struct hr_cap_entry *entry,
                           uint8_t out[HR_CAP_SNAPSHOT_BYTES_MAX]);
size_t hr_cap_entry_encode_receipts(const struct hr_cap_keeper *keeper, const struct hr_cap_entry *entry,
                                    uint8_t out[HR_CAP_SNAPSHOT_BYTES_MAX]);

/* Decodes any of those into the ledger. HR_E_CORRUPT, also if it is of another partition. HR_E_FULL. HR_E_NOT_FOUND for
 * receipts without a snapshot. */
HR_MUST enum hr_err hr_cap_entry_apply(struct hr_cap_keeper *keeper, uint32_t partition, struct hr_span bytes,
                                       struct hr_age age, bool is_stored, struct hr_cap_entry **ret_entry);

/* cap_convert.c. from_loose charges a counter that was just sized with its usage under a loose cap. reweigh
 * converts those that the new weights of an epoch affect; the partition must have been flushed. tick moves ledger
 * entries to loose counters, and must see new limits before the epoch does. needs is true until an entry has moved. */
void hr_cap_convert_from_loose(struct hr_cap_keeper *keeper, struct hr_allocation *allocation,
                               const struct hr_cap_limit *limit);
void hr_cap_convert_reweigh(struct hr_cap_keeper *keeper, uint32_t partition);
void hr_cap_convert_tick(struct hr_cap_keeper *keeper);
bool hr_cap_convert_needs(const struct hr_cap_keeper *keeper, const struct hr_cap_entry *entry);

/* cap_lone.c. start finds out whether the store is a lone node's. trust marks a partition whose usage is all in the
 * limiter's cells. take copies the cells of an owned partition to the ledger, and clear empties them once that is
 * stored. */
void hr_cap_lone_start(struct hr_cap_keeper *keeper);
void hr_cap_lone_trust(struct hr_cap_keeper *keeper, uint32_t partition, enum hr_cap_trust trust);
void hr_cap_lone_take(struct hr_cap_keeper *keeper, uint32_t partition);
void hr_cap_lone_take_returning(struct hr_cap_keeper *keeper);
void hr_cap_lone_clear(struct hr_cap_keeper *keeper, uint32_t partition);

/* The lowest bit of a log's identity: it began with a lone region's counts, not empty. */
#define HR_CAP_LOG_OF_LONE UINT64_C(1)

/* Log identities differ, but a later one may be lower: see `boot` in cover.h. */
static inline uint64_t hr_cap_next_log(const struct hr_cap_keeper *keeper)
{
    uint64_t since = (uint64_t)hr_max(0, keeper->now.steady - keeper->started_at);
    return (keeper->config.incarnation + 2 + (since >> 10)) & ~HR_CAP_LOG_OF_LONE;
}

/* cap_partition.c */
/* Applies any change in the ownership of a partition, or of all. */
void hr_cap_partition_sync(struct hr_cap_keeper *keeper, uint32_t partition);
void hr_cap_partitions_sync(struct hr_cap_keeper *keeper);
void hr_cap_partitions_date_forfeits(struct hr_cap_keeper *keeper);
/* Stops spending in a held partition, and takes it over from its mark and the ledger. */
void hr_cap_partition_disown(struct hr_cap_keeper *keeper, uint32_t partition);
void hr_cap_partition_own(struct hr_cap_keeper *keeper, uint32_t partition);
/* Demotes every counter, and takes each owned partition over again from the ledger. */
void hr_cap_partitions_reload(struct hr_cap_keeper *keeper);
/* Writes a cached counter that is not promoted back to the ledger, before it is freed or reset. False if there is no
 * room. */
bool hr_cap_write_back(struct hr_cap_keeper *keeper, struct hr_allocation *allocation);
/* Does that for all counters of the partition, and resets them. */
void hr_cap_partition_flush(struct hr_cap_keeper *keeper, uint32_t partition);

/* Marks the partition as incomplete. */
void hr_cap_partition_distrust(struct hr_cap_keeper *keeper, uint32_t partition);

/* True for a source that may have handed its entries over, and has not followed the changes since. */
bool hr_cap_partition_may_be_outdated(const struct hr_cap_keeper *keeper, uint32_t partition);

/* True if this node may have spent in the partition since it last became its owner. */
bool hr_cap_partition_has_held(const struct hr_cap_keeper *keeper, uint32_t partition);

/* Call it when the region's origin becomes known. */
void hr_cap_partitions_resolve_origin(struct hr_cap_keeper *keeper);

/* cap_backup.c. uncache moves a cached counter, or NULL, to the ledger, from which its next request loads it. A bucket
 * must not be promoted. False if there is no room. reclaim_window ends the forfeit of a window that is not cached. */
bool hr_cap_uncache(struct hr_cap_keeper *keeper, struct hr_allocation *allocation);
void hr_cap_reclaim_window(struct hr_cap_keeper *keeper, struct hr_cap_entry *entry);

/* cap_return.c */
bool hr_cap_return_receive(struct hr_cap_keeper *keeper, uint32_t partition, struct hr_span message, struct hr_age age);

/* cap_dormant.c. Call load while `local` still has the previous rules. The others are for a limit that is gone. */
void hr_cap_dormant_load(struct hr_cap_keeper *keeper, const struct hr_limit_set *set);
bool hr_cap_dormant_is_kept(struct hr_cap_keeper *keeper, uint32_t number);
bool hr_cap_dormant_has_ended(struct hr_cap_keeper *keeper, const struct hr_cap_entry *entry);

/* cap_refusals.c. Call it before an epoch begins, for each quota or window of `current` that `local` lacks. */
void hr_cap_note_removed_quota(struct hr_cap_keeper *keeper, uint32_t number, bool keeps_counts);

/* Stores what was noted for the epoch `next`. False if the batch is full. */
bool hr_cap_put_removed_quotas(const struct hr_cap_keeper *keeper, struct hr_store_batch *batch);

/* True if these weights would lower this region's share of a missing quota, of which this node has counts. */
bool hr_cap_must_hold_weights(const struct hr_cap_keeper *keeper, const uint32_t weights[HR_REGIONS_MAX]);

/* cap_sweep.c: checks some partitions for expired or overdrawn entries. */
void hr_cap_sweep(struct hr_cap_keeper *keeper);

/* Starts a check of all partitions for overdrawn counts. */
void hr_cap_sweep_begin_check(struct hr_cap_keeper *keeper);

#endif
