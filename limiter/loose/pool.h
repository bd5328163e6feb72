/* Usage pool: one record for each counter of a loose cap. The counter's ordinary state holds the usage of all regions;
 * the record holds each region's part, and what is still to be reported.
 *
 * There are as many records as the table has counters, so the pool is never full.
 * Thread: the limiter's. Pure. Memory: handed in, zero-filled. */
#ifndef HR_LIMITER_LOOSE_POOL_H
#define HR_LIMITER_LOOSE_POOL_H

#include <stdint.h>

#include "base/bump.h"
#include "base/hash.h"
#include "base/units.h"
#include "limiter/loose/queue.h"
#include "limiter/persist/snapshot.h"
#include "limiter/policy/limit.h"

#define HR_CELL_USAGE 0x100U /* a flag of the cell: it has a record */

#define HR_USAGE_REGIONS_MAX 8U

/* The generation of decaying usage is random. That of a period is the second in which it began, and random bits. */
#define HR_USAGE_GENERATION_MAX ((1U << 22) - 1)
#define HR_USAGE_RANDOM_BITS 16
#define HR_USAGE_PERIOD_GENERATION_MAX ((UINT64_C(1) << (32 + HR_USAGE_RANDOM_BITS)) - 1)

/* One region's usage of a counter. Both totals only grow within a generation, so they are merged by maximum. */
struct hr_usage_totals {
    uint64_t spent, refunded; /* at most HR_COST_MAX */
    uint64_t generation;      /* changes whenever the region starts its totals at 0; in a period, 0 matches any */
};

static inline bool hr_usage_totals_are_empty(struct hr_usage_totals totals)
{
    return totals.spent + totals.refunded == 0;
}

/* When a region began to count a counter's totals. A reset begins a new epoch, which replaces every earlier one. */
struct hr_usage_epoch {
    uint32_t since; /* seconds of the wall clock; 0: the start of the period */
    bool is_reset;  /* otherwise it began with the record, and replaces nothing */
};

static inline bool hr_usage_epoch_replaces(struct hr_usage_epoch epoch, struct hr_usage_epoch other)
{
    return epoch.is_reset && epoch.since > other.since;
}

struct hr_usage {
    struct hr_id128 id;
    union {
        int64_t period;      /* windows and quotas: the period of the totals, or of the last charge */
        uint64_t overflow;   /* buckets: refill that was lost to a full bucket, in the unit of arrival times */
        int64_t presumed_at; /* sliding log: when the first of the presumed units was booked */
        int64_t reported_at; /* concurrency */
    };
    uint64_t presumed;   /* units in the counter that silent regions are presumed to have spent */
    uint32_t next;       /* in the hash chain or the free list */
    uint32_t unreported; /* units spent here since the last report; saturates */
    uint32_t withheld;   /* earlier units, spent or refunded, that a region in `unsent` lacks; saturates */
    uint32_t own;        /* upper bound on the counter's units that were spent here; UINT32_MAX: none */
    uint8_t unsent;      /* bit per region: it needs a report even if nothing is unreported */
    uint8_t resync;      /* bit per region: its next report also carries its own totals */
    uint8_t confirmed;   /* bit per region: it may have had a report of this generation */
    uint8_t failures;    /* reports that were lost or rejected since the last change */
    bool in_use : 1;
    uint8_t on_partition : 2; /* enum hr_on_partition */
    bool has_estimate : 1;
    bool has_strict_usage : 1;   /* convert.h: the totals include what was spent under the strict cap */
    bool is_in_strict_share : 1; /* convert.h: the strict share has been charged with the totals */
    bool is_apart : 1;           /* the limit is regional now: the counter holds only this region's usage */
    uint8_t awaited;             /* bit per region: it may have unreported usage from before refunded_at_ms */
    uint8_t late;                /* those among them that have not answered for the overdue part either */
    struct hr_usage_epoch epoch;
    uint64_t pending;         /* refunds.h: refunded units that this region has not heard of yet */
    int64_t inherited;        /* of a period: the part of this region's net totals that predates the last failover */
    uint32_t refunded_at_ms;  /* steady clock, wrapping; 0: never */
    uint32_t queued, overdue; /* parts of `pending`: refunded after that time; asked for in earlier rounds */
    uint8_t totals[][20];     /* by region, then the orphans (merge.h); packed: see hr_usage_totals */
};

/* A record outside the pool. */
union hr_usage_buffer {
    struct hr_usage record;
    uint8_t room[sizeof(struct hr_usage) + (HR_USAGE_REGIONS_MAX + 1) * sizeof(((struct hr_usage *)0)->totals[0])];
};

/* A counter's usage is divided into this many parts, which every number of regions divides. */
#define HR_USAGE_PARTS 840000000U

/* A basis is in fixed point, since it shrinks in proportion as presumed units drain. */
#define HR_USAGE_BASIS_UNIT 512U
#define HR_USAGE_BASIS_MAX (HR_COST_MAX * HR_USAGE_BASIS_UNIT)

/* What a record needs only around a network partition. It is kept apart, so that its pages are rarely touched. */
struct hr_usage_estimate {
    uint64_t expiring;  /* sliding window and log: presumed units that are left to expire */
    hr_ns until;        /* when those have expired; fixed window and quota: how long the last period's parts apply */
    uint8_t observed;   /* bit per silent region whose part is fixed */
    uint32_t backdated; /* sliding log: at most so many entries hold only presumed units; it is not saved */
    struct {
        uint64_t basis; /* the units of other regions since it became silent, for which it is presumed to spend too */
        uint32_t part;  /* on_partition: observed: its part of the counter's usage when it became silent */
    } regions[];
};

struct hr_usage_regions {
    uint32_t count, self;
    uint32_t tags[HR_USAGE_REGIONS_MAX]; /* hashes of the names: indices change when a region is added */
    bool may_be_absorbed;                /* this region has weight 0 and one other, which may have run alone */
};

/* The regions on this side of a network partition. */
struct hr_usage_side {
    uint8_t regions;
    uint64_t weight, silent_weight; /* of those regions, and of the others: 0 unless there is a partition */
    uint8_t silent;                 /* those others, without regions that are lost, stopped or of weight 0 */
};

/* Releases of leases that other regions have granted (releases.h): a ring, in which the newest replaces the oldest. */
#define HR_USAGE_RELEASES_MAX 4096U
struct hr_usage_releases {
    uint32_t first, next, end; /* ordinals: the oldest unacknowledged one, the next to send, the next to add */
    struct hr_usage_release {
        struct hr_id128 lease;
        uint8_t regions; /* the bit of its region; 0: acknowledged */
    } *ring;
};

/* What a report can change at its receiver, most first. urgency.h has the rules. */
enum hr_usage_class { HR_USAGE_URGENT, HR_USAGE_HIGH, HR_USAGE_MEDIUM, HR_USAGE_LOW, HR_USAGE_CLASSES };

static inline const char *hr_usage_class_name(enum hr_usage_class priority)
{
    static const char *const names[HR_USAGE_CLASSES] = {"urgent", "high", "medium", "low"};
    return names[priority];
}

/* Names a limit between regions. */
struct hr_usage_rule {
    uint64_t name;           /* as for hr_versions_named; 0: a rule of `throttle` */
    uint64_t period;         /* in ns; of a quota, its calendar unit */
    uint64_t capacity, rate; /* of a bucket, a throttle rule or a variant (version.h); else 0 */
    enum hr_algorithm algorithm;
    enum hr_on_partition on_partition; /* throttle only */
};

/* What is remembered of reports that were dropped (discards.h). */
#define HR_USAGE_DISCARDS_MAX 16U
struct hr_usage_discards {
    uint32_t count;
    bool has_more;       /* than there is room for */
    int64_t resync_at_s; /* the earliest Unix time at which a dropped report's period may begin; 0: there is none */
    struct hr_usage_rule rules[HR_USAGE_DISCARDS_MAX];
};

struct hr_usage_pool {
    struct hr_usage_regions regions; /* count 0: there is no room for records */
    struct hr_usage_side side;
    bool may_lose_apart;  /* some node of the cluster is below protocol level 4, and saves records without is_apart */
    bool may_absorb;      /* some node of the cluster is below protocol level 4, and drops its records when alone */
    bool is_weightless;   /* this region has weight 0, and may be stopped for good at any time */
    bool has_presumed;    /* some record may hold presumed units */
    bool has_all_regions; /* each region that can spend is heard, has caught up, and its reports are not late */
    bool needs_resync;    /* reports may have been dropped, or booked under a limit with another key */
    uint8_t *records;     /* index 0 is none */
    uint8_t *estimates;   /* by the same index; valid if the record has_estimate */
    uint32_t record_bytes, estimate_bytes;
    uint32_t used, end, free_head; /* records from `end` on were never used */
    uint32_t *heads;
    uint32_t head_count;
    uint64_t *due, *lazy; /* bit per record: to be reported on the next tick, or within some seconds */
    uint32_t due_count;
    uint64_t prefetched; /* the word of the table's dirty bitmap whose records were last prefetched */
    uint32_t cursor;     /* of the pass over the due records */
    struct hr_usage_releases releases;
    struct hr_usage_discards discards;
    struct hr_counter_snapshot outgoing; /* of the report that was addressed last */
    struct hr_usage_queue queues[HR_USAGE_REGIONS_MAX][HR_USAGE_CLASSES];
};

void hr_usage_pool_init(struct hr_usage_pool *pool, uint32_t records_max, const struct hr_usage_regions *regions,
                        struct hr_bump *bump);

static inline struct hr_usage *hr_usage_at(const struct hr_usage_pool *pool, uint32_t index)
{
    return (void *)(pool->records + (size_t)index * pool->record_bytes);
}

static inline struct hr_usage_estimate *hr_usage_estimate_at(const struct hr_usage_pool *pool, uint32_t index)
{
    return (void *)(pool->estimates + (size_t)index * pool->estimate_bytes);
}

/* The record's estimate; a zero-filled one if it had none. */
struct hr_usage_estimate *hr_usage_open_estimate(struct hr_usage_pool *pool, uint32_t index);

static inline uint8_t hr_usage_observed_regions(const struct hr_usage_pool *pool, uint32_t index)
{
    return hr_usage_at(pool, index)->has_estimate ? hr_usage_estimate_at(pool, index)->observed : 0;
}

/* The index of a counter's record; 0: it has none. */
uint32_t hr_usage_find(const struct hr_usage_pool *pool, struct hr_id128 id);

/* Prefetches the head of the hash chain. Once that is cached, the second prefetches the chain's first record. */
void hr_usage_prefetch_head(const struct hr_usage_pool *pool, struct hr_id128 id);
void hr_usage_prefetch(const struct hr_usage_pool *pool, struct hr_id128 id);

/* A zero-filled record for a counter that has none. */
uint32_t hr_usage_insert(struct hr_usage_pool *pool, struct hr_id128 id);
void hr_usage_erase(struct hr_usage_pool *pool, struct hr_id128 id);

/* Gives the record of `from` to `to`, which has none. Returns its index, which does not change. */
uint32_t hr_usage_rename(struct hr_usage_pool *pool, struct hr_id128 from, struct hr_id128 to);

struct hr_usage_totals hr_usage_totals(const struct hr_usage *record, uint32_t region);
void hr_usage_set_totals(struct hr_usage *record, uint32_t region, struct hr_usage_totals totals);

/* The index of the orphans among a record's totals, and the size of them all. */
static inline uint32_t hr_usage_orphans(const struct hr_usage_pool *pool)
{
    return pool->regions.count;
}

static inline size_t hr_usage_totals_bytes(const struct hr_usage_pool *pool)
{
    return (pool->regions.count + 1) * sizeof(((struct hr_usage *)0)->totals[0]);
}

/* Makes the name of a loose cap's lease tell the region that grants it. */
static inline struct hr_id128 hr_usage_sign_lease(struct hr_id128 name, uint32_t tag)
{
    return (struct hr_id128){name.hi, (name.lo & ~(uint64_t)UINT32_MAX) | ((name.lo >> 32) ^ tag)};
}

/* A bit for every region but this one. */
static inline uint8_t hr_usage_other_regions(const struct hr_usage_pool *pool)
{
    return (uint8_t)(((1U << pool->regions.count) - 1) & ~(1U << pool->regions.self));
}

void hr_usage_mark(struct hr_usage_pool *pool, uint32_t index, bool is_due);
bool hr_usage_is_due(const struct hr_usage_pool *pool, uint32_t index);

/* Also takes the record out of all queues. */
void hr_usage_unmark(struct hr_usage_pool *pool, uint32_t index);

/* Makes one part of the lazy records due; HR_USAGE_LAZY_ROUNDS consecutive rounds cover them all. Some rounds also
 * make the unacknowledged releases due again. */
#define HR_USAGE_LAZY_ROUNDS 45U
void hr_usage_promote(struct hr_usage_pool *pool, uint32_t round);

/* Unmarks and returns the next due record. 0: the pass is over, and the next call begins another. */
uint32_t hr_usage_next_due(struct hr_usage_pool *pool);

#endif
