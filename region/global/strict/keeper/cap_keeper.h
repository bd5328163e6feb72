/* Cap keeper: connects the global caps (region/global/strict/caps.h) to a node. It tracks the partners in other
 * regions, the owned partitions and their history, and the config epoch, and it writes to the store and to standbys.
 *
 * Epochs. The rules that all regions must agree on (cap_rules.h) have a hash. An epoch is a rising number with such a
 * hash, published as the entry `.caps` of the replicated map (gossip/sync/replicated_map.h). A node whose limits change
 * proposes the next epoch. A node whose limits have the entry's hash moves to it. Any other node stays behind, which
 * keeps every region at the smaller of both shares (docs/internals/adr/0005).
 *
 * Agreement. Each node publishes hashes of its configuration. New weights begin an epoch only when all nodes have them,
 * and an epoch that some node never followed is given up when all have the same limits again (docs/internals/adr/0035).
 *
 * The log. Units are written to the store and the standby before they are spent or transferred (cap_ledger.h). A
 * partition whose entries may be incomplete forfeits the windows that had begun.
 *
 * Origin. Another map entry records that a region has had a node, which distinguishes a lost store from a new one.
 * The other regions store that it exists, so it is not lost while no node runs.
 *
 * Thread: the first worker's, while the others are paused. Any worker may call serve, deadline and the allocation
 * backend at any time. Pure. Memory: handed in. Time: supplied. */
#ifndef HR_REGION_GLOBAL_STRICT_KEEPER_CAP_KEEPER_H
#define HR_REGION_GLOBAL_STRICT_KEEPER_CAP_KEEPER_H

#include <stdint.h>

#include "base/bump.h"
#include "base/err.h"
#include "base/units.h"
#include "gossip/message/outbox.h"
#include "gossip/swim/member.h"
#include "gossip/sync/replicated_map.h"
#include "limiter/limiter.h"
#include "limiter/persist/age.h"
#include "region/global/strict/caps.h"
#include "region/global/strict/keeper/cap_rules.h"
#include "region/ownership/ownership.h"
#include "storage/batch.h"
#include "storage/format/record.h"

/* The prefix of the keeper's map entries. No limit name may begin with it. */
#define HR_CAP_MAP_ENTRY_MARK '.'

/* True if the map shows that the member's present run has a keeper, so that its file names several regions. */
bool hr_cap_member_has_keeper(const struct hr_replicated_map *map, const struct hr_member *member);

/* The message interval and the loan lease (region/global/strict/cap_link.h). */
#define HR_CAP_TICK_NS (100 * HR_NS_PER_MS)
#define HR_CAP_LEASE_NS (5 * HR_NS_PER_S)

/* Serializes the calls that workers make from their own threads. */
struct hr_cap_guard {
    void (*lock)(void *user); /* NULL if there is one thread */
    void (*unlock)(void *user);
    void *user;
};

struct hr_cap_keeper_config {
    struct hr_limiter *const *limiters; /* one for each worker; this and the pointers below are borrowed */
    uint32_t worker_count;              /* 0 means 1 */
    struct hr_cap_guard guard;
    const struct hr_ownership *ownership;
    const struct hr_members *members;
    struct hr_replicated_map *replicated_map;
    struct hr_outbox *outbox;
    struct hr_cap_regions regions;
    uint64_t incarnation;  /* greater than in any earlier boot of this node */
    uint32_t hot_max;      /* promoted counters */
    uint32_t counters_max; /* all counters, including standby copies */
    bool saves;
};

struct hr_cap_keeper;

/* Returns NULL while measuring. There must be two regions or more. */
struct hr_cap_keeper *hr_cap_keeper_init(const struct hr_cap_keeper_config *config, struct hr_bump *bump,
                                         struct hr_now now);

/* Call it for each limiter but the first, when that is created. */
void hr_cap_keeper_join(struct hr_cap_keeper *keeper, struct hr_limiter *limiter);

/* A new limit set is being loaded. Call hr_limiter_invalidate_allocations on each limiter once it has the set. */
void hr_cap_keeper_load(struct hr_cap_keeper *keeper, const struct hr_limit_set *set, struct hr_now now);

/* Processes an HR_PEER_MESSAGE_CAPS. */
void hr_cap_keeper_receive(struct hr_cap_keeper *keeper, uint64_t from, struct hr_span body, struct hr_now now);

/* Call it after requests: drains the limiter's notice queue. */
void hr_cap_keeper_serve(struct hr_cap_keeper *keeper, struct hr_limiter *limiter, struct hr_now now);

hr_ns hr_cap_keeper_deadline(const struct hr_cap_keeper *keeper);
void hr_cap_keeper_tick(struct hr_cap_keeper *keeper, struct hr_now now);

/* Fills an empty batch for the store and the standbys (hr_ownership_copy). False if there is nothing to write. Call
 * hr_cap_keeper_persisted before asking for the next. */
bool hr_cap_keeper_next_batch(struct hr_cap_keeper *keeper, struct hr_store_batch *batch, struct hr_now now);
void hr_cap_keeper_persisted(struct hr_cap_keeper *keeper, bool is_durable, struct hr_now now);

/* True if the store does not know yet which partitions it has complete. */
bool hr_cap_keeper_has_unsaved_marks(const struct hr_cap_keeper *keeper);

/* At shutdown: releases the reserved units, so that the last batches hold exact counts. */
void hr_cap_keeper_drain(struct hr_cap_keeper *keeper, struct hr_now now);

/* At start, before the first tick: call it for each HR_RECORD_CAP record, in key order. HR_E_CORRUPT if it is
 * invalid. */
HR_MUST enum hr_err hr_cap_keeper_restore(struct hr_cap_keeper *keeper, const struct hr_record *record);

/* At start: call it if the store has a partition map. */
void hr_cap_keeper_note_stored_ownership(struct hr_cap_keeper *keeper);

/* Partition transfer. next_message writes the message at *cursor (0 at first) and returns its size, or 0 at the end.
 * apply processes such a message on the receiving node. It returns true if that has changed the forfeit of a held
 * partition, which only a full copy tells the standby. */
#define HR_CAP_MESSAGE_BYTES_MAX 512U
size_t hr_cap_keeper_next_message(struct hr_cap_keeper *keeper, uint32_t partition, uint64_t *cursor,
                                  uint8_t out[HR_CAP_MESSAGE_BYTES_MAX], struct hr_now now);
bool hr_cap_keeper_apply(struct hr_cap_keeper *keeper, uint32_t partition, struct hr_span message, struct hr_age age,
                         struct hr_now now);

/* The same for the entries of a partition that this node lost in a failover. They end the new holder's forfeit. The
 * cursor's top bit stays clear. */
#define HR_CAP_RETURN_TAG 'U'
#define HR_CAP_RETURN_BYTES_MAX (HR_CAP_MESSAGE_BYTES_MAX + 32U)
size_t hr_cap_keeper_next_return(struct hr_cap_keeper *keeper, uint32_t partition, uint64_t *cursor,
                                 uint8_t out[HR_CAP_RETURN_BYTES_MAX], struct hr_now now);

/* The number of this node's partitions in which the region has forfeited its share of a current window.
 * Thread: the first worker's, or any while that is paused. The others may run. */
uint32_t hr_cap_keeper_forfeited(struct hr_cap_keeper *keeper, struct hr_now now);

/* True if the first byte of a transfer message is one of the keeper's tags. */
bool hr_cap_keeper_is_message(struct hr_span bytes);

/* The writer's uptime in a bucket's message or record. -1 for any other, whose age does not matter. */
hr_ns hr_cap_message_uptime_ns(struct hr_span bytes);

/* A node that knows no other region has no keeper, and counts strict caps in ordinary counters. It sends the tag with
 * each partition, and passes a keeper's messages and records to hr_cap_lone_apply, which books those that hold usage.
 */
#define HR_CAP_LONE_TAG 'O'
struct hr_cap_lone_source {
    struct hr_limiter *const *limiters; /* by worker */
    uint32_t worker_count;
    bool is_stored;
};
void hr_cap_lone_apply(const struct hr_cap_lone_source *source, struct hr_span bytes, struct hr_age age,
                       struct hr_now now);

/* The same for an HR_RECORD_CAP record. The caller deletes these records once the counters are stored. */
void hr_cap_lone_restore(const struct hr_cap_lone_source *source, const struct hr_record *record, struct hr_now now);

/* Publishes an operator's declaration that all nodes of a region have stopped. HR_E_NOT_FOUND if the region is unknown
 * or this one. HR_E_FULL if the replicated map is full. */
HR_MUST enum hr_err hr_cap_keeper_remove_region(struct hr_cap_keeper *keeper, struct hr_span region, struct hr_now now);

/* Call when the partition map may have changed. Entries of another timeline (region/view/partition_map.h) are dropped,
 * so their partitions forfeit the windows that have begun. */
void hr_cap_keeper_follow_timeline(struct hr_cap_keeper *keeper, struct hr_now now);

/* True if a strict cap is loaded. */
bool hr_cap_keeper_has_limits(const struct hr_cap_keeper *keeper);

/* A bit for each removed region. */
uint32_t hr_cap_keeper_removed(const struct hr_cap_keeper *keeper);

/* The same regions, by name. */
struct hr_lost_regions hr_cap_keeper_lost_regions(const struct hr_cap_keeper *keeper);

/* True if another region has declared this one lost. */
bool hr_cap_keeper_is_removed(const struct hr_cap_keeper *keeper);

struct hr_cap_standing hr_cap_keeper_standing(const struct hr_cap_keeper *keeper);

/* What nodes may disagree about, and those that differ from this node. */
enum hr_cap_topic { HR_CAP_TOPIC_STRICT, HR_CAP_TOPIC_LOOSE, HR_CAP_TOPIC_REGIONS, HR_CAP_TOPICS };
struct hr_cap_dissent {
    uint32_t count;  /* of running nodes */
    uint32_t member; /* the index of one of them */
    hr_ns since;
};
const char *hr_cap_topic_name(enum hr_cap_topic topic);
struct hr_cap_dissent hr_cap_keeper_dissent(const struct hr_cap_keeper *keeper, enum hr_cap_topic topic);

/* Whether the region had nodes before its current cluster id. */
enum hr_cap_origin { HR_CAP_ORIGIN_UNKNOWN, HR_CAP_ORIGIN_NEW, HR_CAP_ORIGIN_OLD };

/* True if strict caps may deny only because the region's origin is not known yet. */
bool hr_cap_keeper_is_starting(const struct hr_cap_keeper *keeper);

/* For status and metrics. */
struct hr_cap_status {
    enum hr_cap_origin origin;
    uint32_t epoch;                  /* in force here */
    bool is_adopted;                 /* by all regions, with the weights of the node files */
    bool is_agreed;                  /* this node's limits are those of the newest epoch */
    uint32_t hot, hot_max;           /* counters with lending state */
    uint32_t counters, counters_max; /* in the ledger */
    uint32_t dormant;                /* those of them whose limit is not in force */
    uint64_t dormant_dropped;        /* for lack of room */
    uint32_t region_count, self;
    struct hr_caps_counts counts;
    struct {
        struct hr_span name;
        bool is_stopped, is_up;
        hr_ns contact_age_ns; /* since the last message from any of its nodes; -1: none yet */
    } regions[HR_REGIONS_MAX];
};
void hr_cap_keeper_status(const struct hr_cap_keeper *keeper, hr_ns now, struct hr_cap_status *ret_status);

/* Sums over a global limit's promoted counters on this node, in tokens per period or in units. A counter that is not
 * promoted has `base_share`. */
struct hr_cap_limit_status {
    bool is_global, is_known; /* is_known: it is in the epoch in force */
    bool is_cover;
    uint64_t base_share, reserve; /* of one counter */
    uint32_t hot;
    uint64_t share, lent, borrowed; /* for COVER: permission, total sent, total received */
};
void hr_cap_keeper_limit_status(struct hr_cap_keeper *keeper, uint32_t limit, struct hr_now now,
                                struct hr_cap_limit_status *ret_status);

/* The same for one worker's limiter. Only that worker has to be paused. */
void hr_cap_keeper_worker_status(struct hr_cap_keeper *keeper, struct hr_limiter *limiter, uint32_t limit,
                                 struct hr_now now, struct hr_cap_limit_status *ret_status);

#endif
