/* Private to the estimates: their entries in the table of marks. Each file calls only the one listed before it:
 *
 *   estimates_cases.c  opens and closes the cases of partitions and members
 *   estimates.c        marks, resets and their versions, and what they and the cases mean for a counter */
#ifndef HR_LIMITER_MEMORY_ESTIMATES_TABLE_H
#define HR_LIMITER_MEMORY_ESTIMATES_TABLE_H

#include "base/minmax.h"
#include "limiter/memory/estimates.h"

/* A key is the region in all but the low byte of key.hi, the kind in that byte, and what it is about in key.lo. Stored:
 * never renumbered. A kind is odd if its entries are listed. */
enum hr_mark_kind {
    HR_MARK_ABSENCE = 0 | HR_MARK_LISTED, /* by member id */
    HR_MARK_CLUSTER = 2 | HR_MARK_LISTED, /* by cluster id */
    HR_MARK_FAILOVER = 4,                 /* see failover_key */
    HR_MARK_BUCKET = 6,                   /* of no region */
    HR_MARK_LOSS = 8,                     /* plus twice the loss, by partition */
    HR_MARK_RESET = 16,                   /* by bucket; of no region */
    HR_MARK_JOURNAL = 18,                 /* by member id */
    HR_MARK_JUMP = 20,                    /* by enum jump */
    HR_MARK_MEMORY_LOST = 22,             /* the latest HR_LOSS_MEMORY of any partition */
    HR_MARK_LOST_WITNESS = 24,            /* by member id */
    HR_MARK_BOOT = 26,                    /* by member id */
    HR_MARK_VERSION = 28,                 /* by slot; of no region */
    HR_MARK_FORGOTTEN = 30,               /* by member id; of no region */
    HR_MARK_LEFT = 32,                    /* by member id: the boot generation of its last run that has left */
    HR_MARK_LONE = 34,                    /* when a node last found that its region knew no other */
    HR_MARK_MET = 36,                     /* by region tag: UINT32_MAX less the second at which it was first heard */
};

#define HR_MARK_KIND_MASK UINT64_C(0xff)

/* Loose counters have the usage of all regions, so every mark is also written for this one. */
#define HR_ANY_REGION 0

/* Wall clocks of a region differ by less than this, and marks are rounded to seconds. */
#define HR_MARK_SKEW_S 2

static inline struct hr_id128 hr_mark_key(uint64_t region, unsigned kind, uint64_t subject)
{
    return (struct hr_id128){(region & ~HR_MARK_KIND_MASK) | kind, subject};
}

static inline struct hr_id128 hr_mark_loss_key(uint64_t region, enum hr_loss loss, uint32_t partition)
{
    return hr_mark_key(region, HR_MARK_LOSS + 2U * loss, partition);
}

static inline int64_t hr_mark_now_s(const struct hr_estimates *estimates)
{
    return hr_max(hr_min(estimates->wall.ns / HR_NS_PER_S, (int64_t)UINT32_MAX), (int64_t)1);
}

static inline void hr_mark_loss(struct hr_marks *marks, uint64_t region, uint32_t partition, enum hr_loss loss,
                                int64_t at_s)
{
    if (loss != HR_LOSS_NONE) {
        hr_marks_raise(marks, hr_mark_loss_key(region, loss, partition), (uint64_t)at_s);
        hr_marks_raise(marks, hr_mark_loss_key(HR_ANY_REGION, loss, partition), (uint64_t)at_s);
    }
    if (loss == HR_LOSS_MEMORY) {
        hr_marks_raise(marks, hr_mark_key(region, HR_MARK_MEMORY_LOST, 0), (uint64_t)at_s);
        hr_marks_raise(marks, hr_mark_key(HR_ANY_REGION, HR_MARK_MEMORY_LOST, 0), (uint64_t)at_s);
    }
}

/* So many failovers of one partition can be open at once. */
#define HR_FAILOVERS_MAX 8U

struct hr_failovers {
    struct hr_case levels[HR_FAILOVERS_MAX];
    uint32_t height; /* the levels up to the highest that is open */
    uint32_t first;  /* the lowest that is open */
    struct hr_case last;
};

struct hr_failovers hr_failovers_of(const struct hr_estimates *estimates, uint32_t partition);

#endif
