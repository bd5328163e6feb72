/* Usage: keeps a loose counter's record (pool.h) in step with this region's changes to the counter. Private to the
 * limiter. Cells are up to date, and their version is selected in the context. */
#ifndef HR_LIMITER_LOOSE_USAGE_H
#define HR_LIMITER_LOOSE_USAGE_H

#include "limiter/loose/pool.h"
#include "limiter/memory/table.h"
#include "limiter/policy/version.h"

/* A record of decaying usage can be dropped and created again, and an old reset must not clear the new one. So its
 * epoch begins at its creation, less this allowance for the clocks of other regions. A reset is kept for the same
 * time. */
#define HR_USAGE_SKEW_S 10

/* The reset of a lifetime quota is remembered for at least this long, against older reports and copies. */
#define HR_USAGE_RESET_KEPT_S 3600U

/* How an algorithm's usage is shared. */
enum hr_usage_kind {
    HR_USAGE_PERIODIC, /* fixed window, quota: the counter is the sum of all regions' totals for the period */
    HR_USAGE_DECAYING, /* buckets, sliding window and log: each increase of a total is booked once, and decays */
    HR_USAGE_SLOTS,    /* concurrency: slots.h */
};

enum hr_usage_kind hr_usage_kind_of(enum hr_algorithm algorithm);

/* True for a log of requests. Strikes have a log too, but none are presumed for a silent region. */
static inline bool hr_usage_is_log(enum hr_algorithm algorithm)
{
    return hr_algorithm_has_log(algorithm) && algorithm != HR_STRIKES;
}

/* A counter with its record, at one instant. */
struct hr_usage_counter {
    struct hr_usage_pool *pool;
    struct hr_usage *record;
    uint32_t index;
    enum hr_usage_kind kind;
    struct hr_cell *cell;
    const struct hr_version *version;
    const struct hr_context *context;
    uint64_t level; /* hr_state_spent */
};

/* By how much a exceeds b. */
static inline uint64_t hr_usage_excess(uint64_t a, uint64_t b)
{
    return a > b ? a - b : 0;
}

/* A lone region begins no record, and decides such a counter as a regional one. But it keeps up those that it has, so
 * that a region which was removed can return (merge.h). */
static inline bool hr_usage_is_kept(const struct hr_usage_pool *pool, bool has_record)
{
    return pool->regions.count > (has_record ? 0U : 1U);
}

static inline bool hr_usage_is_on(const struct hr_usage_pool *pool)
{
    return hr_usage_is_kept(pool, false);
}

static inline bool hr_usage_has_record(const struct hr_cell *cell)
{
    return cell != NULL && (cell->flags & HR_CELL_USAGE) != 0;
}

/* Finds or creates the record and advances it to now. If there was no record, the counter's level counts as spent in
 * this region, and a quota keeps what it knows of its change since the last failover. */
struct hr_usage_counter hr_usage_open(struct hr_cell *cell, const struct hr_version *version,
                                      const struct hr_context *context);

/* The number of the window or calendar period that a state is in. */
int64_t hr_usage_period_of(const union hr_state *state, const struct hr_rule *rule);

/* A generation for totals of a period that begin now. */
uint64_t hr_usage_new_generation(const struct hr_usage_counter *counter);

/* The totals of all regions together; and what they have spent and not refunded. */
struct hr_usage_totals hr_usage_sum(const struct hr_usage_counter *counter);
uint64_t hr_usage_net(const struct hr_usage_counter *counter);
bool hr_usage_has_refunds(const struct hr_usage_pool *pool, const struct hr_usage *record);

/* The level without presumed units. */
static inline uint64_t hr_usage_known(const struct hr_usage_counter *counter)
{
    return hr_usage_excess(counter->level, counter->record->presumed);
}

/* Change the counter's state and level, not the totals. hr_usage_book returns the units that the state could hold. */
uint64_t hr_usage_book(struct hr_usage_counter *counter, uint64_t units);
void hr_usage_unbook(struct hr_usage_counter *counter, uint64_t units);

/* In a sliding window, `own` and `presumed` refer to one window. Call it before either grows. */
void hr_usage_enter_window(const struct hr_usage_counter *counter);

/* Call before a charge, before a refund, and after an undo. For slots, see slots.h. */
void hr_usage_note_take(struct hr_cell *cell, const struct hr_version *version, uint64_t cost,
                        const struct hr_context *context);
void hr_usage_note_refund(struct hr_cell *cell, const struct hr_version *version, uint64_t cost,
                          const struct hr_context *context);
void hr_usage_note_undo(struct hr_cell *cell, const struct hr_version *version, uint64_t cost,
                        const struct hr_context *context);

/* Call before a refund to the previous window of a sliding window. */
void hr_usage_note_previous_refund(struct hr_cell *cell, const struct hr_version *version, uint64_t units,
                                   const struct hr_context *context);

/* As hr_usage_note_take, for units that an earlier owner may have reported already. It begins no generation. */
void hr_usage_note_earlier(struct hr_cell *cell, const struct hr_version *version, uint64_t units,
                           const struct hr_context *context);

/* A time as in hr_usage.refunded_at_ms. */
static inline uint32_t hr_usage_ms(hr_ns steady)
{
    return (uint32_t)(steady / HR_NS_PER_MS) | 1;
}

/* As hr_usage_report_change, and keeps the counter until that has arrived, even if it is untouched. */
void hr_usage_report_refund(const struct hr_usage_counter *counter, uint8_t regions, uint64_t units);

/* True while a refund is pending or on its way, and the usage that it is for can still count. */
bool hr_usage_is_refunding(const struct hr_usage *record, const struct hr_version *version,
                           const struct hr_context *context);

/* Call before a counter is cleared: begins a new epoch, which is reported on the next tick. Not for slots. */
void hr_usage_note_reset(struct hr_cell *cell, const struct hr_version *version, const struct hr_context *context);

/* Drops the totals of all regions. The caller clears the counter's state. */
void hr_usage_enter_epoch(struct hr_usage_counter *counter, struct hr_usage_epoch epoch);

/* The units of a period that a loose counter with this record holds beyond its own region's. */
uint64_t hr_usage_foreign(const struct hr_usage_pool *pool, const struct hr_usage *record);

/* Call when a cell with a record may have got a version of another scope. Under a regional limit, a quota or fixed
 * window holds only its region's usage, and its record rests. When the limit is loose again, the change since then is
 * added to this region's totals, and the usage of the others is booked again. A lone region keeps the whole count, and
 * drops the record. False: the result may be wrong. */
bool hr_usage_follow_scope(struct hr_cell *cell, const struct hr_version *version, const struct hr_context *context);

/* True if the cell has a record that rests. */
bool hr_usage_is_apart(const struct hr_usage_pool *pool, const struct hr_cell *cell);

/* True if that record is of a period that the counter has left. */
bool hr_usage_has_expired(const struct hr_usage_pool *pool, const struct hr_cell *cell, const struct hr_rule *rule);

/* True if an untouched counter must be kept for its record. */
bool hr_usage_is_needed(const struct hr_cell *cell, const struct hr_version *version, const struct hr_context *context);

/* Drops the cell's record, if it has one. */
void hr_usage_forget(struct hr_usage_pool *pool, struct hr_cell *cell);

/* --- presumed usage (presumption.c) --- */

/* Steps of hr_usage_open: fixes the part of the usage of each region that has become silent; ends a period, before its
 * totals are dropped; applies elapsed time to presumed units that decay. */
void hr_usage_observe(const struct hr_usage_counter *counter);
void hr_usage_end_period(const struct hr_usage_counter *counter);
void hr_usage_decay_presumed(const struct hr_usage_counter *counter);

/* True if an untouched counter must be kept, because a new record would not know the regions' parts. */
bool hr_usage_keeps_parts(const struct hr_usage_pool *pool, uint32_t index, const struct hr_rule *rule, hr_ns now);

/* What the silent regions are presumed to spend while this side's net usage grows from `from` by `units`. */
uint64_t hr_usage_presumption(const struct hr_usage_counter *counter, uint64_t from, uint64_t units);

/* Books that presumption for units that were just added to the totals and the level. */
void hr_usage_presume(struct hr_usage_counter *counter, uint64_t units);

struct hr_usage_refund {
    uint64_t units;
    uint64_t level; /* of the counter, with those units still in it */
};

/* Returns the presumption for units that were just taken from the totals, as if they were the last to be spent. */
void hr_usage_unpresume(struct hr_usage_counter *counter, struct hr_usage_refund refund);

/* Call after units were moved to an earlier time, without the presumed units that they caused. */
void hr_usage_note_backdated(const struct hr_cell *cell, const struct hr_context *context);

/* Takes units that a region of the other side has reported for presumed ones. Returns how many need no booking. */
uint64_t hr_usage_replace_presumed(const struct hr_usage_counter *counter, uint32_t region, uint64_t units);

/* Gives back what was presumed for regions that are not silent any more. True if the counter has changed. */
bool hr_usage_end_presumption(struct hr_usage_counter *counter);

/* The units of the counter's level that are presumed; an upper bound while those of a log expire. Not for slots. */
uint64_t hr_usage_presumed(const struct hr_usage_counter *counter);

#endif
