/* Report: one region's usage of one counter of a loose cap, as sent to another region. The limiter exports and imports
 * reports; region/global/loose/exchange.h carries them.
 *
 * Thread: the limiter's. Pure. */
#ifndef HR_LIMITER_LOOSE_REPORT_H
#define HR_LIMITER_LOOSE_REPORT_H

#include "limiter/algorithm/algorithm.h"
#include "limiter/limiter.h"
#include "limiter/loose/pool.h"
#include "limiter/persist/range.h"

/* A report is acknowledged or considered lost within this time. */
#define HR_USAGE_ACK_NS_MAX (2 * HR_NS_PER_S)

struct hr_usage_report {
    struct hr_id128 id;
    struct hr_usage_rule rule;
    struct hr_usage_epoch epoch;   /* of all totals below */
    struct hr_usage_totals totals; /* the sender's; concurrency: `spent` is the slots that it holds */
    struct hr_usage_totals yours;  /* is_resync: the receiver's own, which it may have lost */
    int64_t period;                /* windows and quotas */
    uint64_t ttl_ns;               /* concurrency: until the last of those slots expires */
    uint64_t fresh;                /* decaying usage: units since the sender's previous report */
    uint64_t level, own;           /* decaying usage: known units in the sender's counter; a bound on its own part */
    bool is_resync;
    bool was_resync; /* the receiver has dropped `yours` and the snapshot; no request has caused it */
    bool is_repeat;  /* the receiver may have booked a part of these totals, and forgotten it */

    bool wants_answer;                          /* the receiver is to report at once (refunds.h) */
    bool is_release;                            /* `id` is a lease that the receiver has granted (releases.h) */
    const struct hr_counter_snapshot *snapshot; /* NULL, or the sender's record and state, without id and rule */
};

/* A report before it is addressed. */
struct hr_cell;
struct hr_usage_export {
    struct hr_usage_report report;
    struct hr_limiter *limiter;
    const struct hr_cell *cell; /* valid until the limiter decides, imports or sweeps */
    uint32_t index;             /* of its record, or the ordinal of a release */
    uint32_t units;             /* that it tells of, spent or refunded; saturates */
    enum hr_usage_class priority;
    uint8_t regions, resync; /* bit per region that needs it; that needs it as a resync */
};

struct hr_usage_pool *hr_usage_pool_of(struct hr_limiter *limiter);

/* The next report that is due. False: this pass over the marked counters is over. */
bool hr_usage_export(struct hr_limiter *limiter, struct hr_now now, struct hr_usage_export *ret_export);

/* The report of a record that has waited in a queue. False: it needs none any more. */
bool hr_usage_export_queued(struct hr_limiter *limiter, uint32_t index, struct hr_now now,
                            struct hr_usage_export *ret_export);

/* Completes the report for one of the regions that need it. It is valid until the next call. */
const struct hr_usage_report *hr_usage_address(struct hr_usage_export *export, uint32_t region);

enum hr_usage_outcome {
    HR_USAGE_ACCEPTED,
    HR_USAGE_DROPPED,     /* not booked, and not to be repeated: its receiver will ask for a resync */
    HR_USAGE_FAILED,      /* lost or rejected: it is due again */
    HR_USAGE_UNREACHABLE, /* it is due again after the next hr_usage_scan */
};

struct hr_usage_receipt {
    uint32_t index; /* of the record; if another counter has it by now, that costs one needless report */
    uint32_t units;
    uint8_t region, worker;
    bool is_resync, is_release;
    bool has_generation; /* a report without one must not confirm a generation that begins while it is in flight */
};

static inline struct hr_usage_receipt hr_usage_receipt_of(const struct hr_usage_export *export, uint32_t region,
                                                          uint32_t worker)
{
    return (struct hr_usage_receipt){.index = export->index,
                                     .units = export->units,
                                     .region = (uint8_t)region,
                                     .worker = (uint8_t)worker,
                                     .is_resync = (export->resync >> region & 1) != 0,
                                     .is_release = export->report.is_release,
                                     .has_generation = export->report.totals.generation != 0};
}

void hr_usage_note_outcome(struct hr_usage_pool *pool, struct hr_usage_receipt receipt, enum hr_usage_outcome outcome);

/* The report was not sent, and its record waits in the region's queue. A release is repeated instead. */
void hr_usage_enqueue(struct hr_usage_pool *pool, struct hr_usage_receipt receipt, enum hr_usage_class priority);

struct hr_usage_scan {
    uint8_t resync; /* bit per region that gets a report of every counter */
    bool is_healed; /* presumed usage is given back, except for regions that are still silent */
};

/* The position of a scan. The table may change between steps. */
struct hr_usage_cursor {
    struct hr_range range;
    bool is_paused;
    uint64_t next; /* if so, the id.hi at which it continues */
};

/* Visits the loose counters of a range, and marks those that have unsent reports. Pauses after HR_USAGE_SCAN_CELLS.
 * Returns the number of cells visited. */
#define HR_USAGE_SCAN_CELLS 1024U
uint32_t hr_usage_scan(struct hr_limiter *limiter, struct hr_usage_cursor *cursor, struct hr_usage_scan scan,
                       struct hr_now now);

/* A hash of the loose limits in force, without their amounts and rates. A load that leaves it unchanged makes no
 * counter loose and wakes none, so it needs no scan. */
uint64_t hr_usage_limits_hash(const struct hr_limiter *limiter);

/* Where a report came from. */
struct hr_usage_origin {
    uint32_t region;
    hr_ns age_ns;       /* the maximum age of its fresh units */
    hr_ns skew_ns;      /* this node's steady clock minus the sender's */
    hr_ns silence_ns;   /* the length of a network partition that has just healed; otherwise 0 */
    hr_ns echo;         /* the sender made the report after this time of this node's steady clock */
    bool is_reordered;  /* a later message has arrived before it */
    bool is_weightless; /* the node file gives its region weight 0 */
};

/* Books a report that is no release, and whose numbers are at most HR_COST_MAX. Most reports of a limit that is
 * missing here, or of a much later period, are dropped (discards.h). It fails if there is no memory,
 * if its period is about to begin here, or if it must wait for its limit. */
enum hr_usage_outcome hr_usage_import(struct hr_limiter *limiter, const struct hr_usage_report *report,
                                      const struct hr_usage_origin *origin, struct hr_now now);

/* What hr_usage_rule.period is for a rule. */
static inline uint64_t hr_usage_rule_period(const struct hr_rule *rule)
{
    return hr_algorithm_has_calendar(rule->algorithm) ? (uint64_t)rule->unit : rule->period_ns;
}

/* Regions load a changed limit at different moments. Numbers of periods are comparable only if their length is. */
static inline bool hr_usage_rule_is_compatible(const struct hr_rule *rule, const struct hr_usage_rule *named)
{
    return hr_algorithm_is_same(rule->algorithm, named->algorithm) &&
           (hr_algorithm_is_bucket(rule->algorithm) || hr_usage_rule_period(rule) == named->period);
}

#endif
