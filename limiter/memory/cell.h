/* Cell: the operations on one counter in the table that keep its version, its account and its stored record in step.
 * Every other part of the limiter builds on them. Private to the limiter. */
#ifndef HR_LIMITER_MEMORY_CELL_H
#define HR_LIMITER_MEMORY_CELL_H

#include "limiter/hot/outstanding.h"
#include "limiter/limiter_state.h"

static inline struct hr_version *hr_cell_version(const struct hr_limiter *limiter, const struct hr_cell *cell)
{
    return &limiter->versions.versions[cell->version];
}

/* The account that holds the cell in the pool of counters. */
static inline uint16_t hr_cell_account(const struct hr_limiter *limiter, const struct hr_cell *cell)
{
    const struct hr_version *version = hr_cell_version(limiter, cell);
    if ((cell->flags & HR_CELL_RECEIPT) != 0) {
        return HR_ACCOUNT_RECEIPTS;
    }
    return version->is_share ? HR_ACCOUNT_FALLBACK : version->account;
}

/* --- versions --- */

/* Converts a cell of a retired version to the version in force. NULL, with the cell unchanged: its limit is gone. */
struct hr_version *hr_cell_convert(struct hr_limiter *limiter, struct hr_cell *cell, const struct hr_context *context);

/* Converts a cell to the version in force and advances it to now. NULL, with the cell unchanged: its limit is gone. */
static inline struct hr_version *hr_cell_update(struct hr_limiter *limiter, struct hr_cell *cell,
                                                struct hr_context *context)
{
    struct hr_version *version = hr_cell_version(limiter, cell);
    if (version->is_retired) {
        version = hr_cell_convert(limiter, cell, context);
        if (version == NULL) {
            return NULL;
        }
    }
    hr_context_select(context, version);
    if (!hr_version_moves_when_charged(version)) {
        hr_state_advance(&cell->state, &version->rule, context);
    }
    if ((cell->flags & HR_CELL_OUTSTANDING) != 0) {
        hr_outstanding_hold_refill(limiter, cell, context->now.steady);
    }
    return version;
}

/* Finds a counter and updates its cell. NULL: it is not in the table, or its limit is gone. */
struct hr_cell *hr_cell_find(struct hr_limiter *limiter, struct hr_id128 id, struct hr_context *context);

/* Moves a cell to a version that may belong to another account. The state is unchanged, but a receipt becomes an
 * ordinary counter. */
void hr_cell_set_version(struct hr_limiter *limiter, struct hr_cell *cell, const struct hr_version *version);

/* Converts an up-to-date cell to another variant of its limit, and selects that in the context. */
void hr_cell_switch(struct hr_limiter *limiter, struct hr_cell *cell, struct hr_version *version,
                    struct hr_context *context);

/* For an anchored month that has spent something: moves the end of an up-to-date cell's period to `day` (quota.h). */
void hr_cell_move_anchor(struct hr_limiter *limiter, struct hr_cell *cell, uint8_t day,
                         const struct hr_context *context);

/* --- saving --- */

/* Schedules a changed cell for saving. A counter with a reserve needs no save, because its record stays an upper bound.
 * Buckets are saved from the debt log, so set STORED and the refresh mark now. */
static inline void hr_cell_note_change(struct hr_limiter *limiter, struct hr_cell *cell,
                                       const struct hr_version *version)
{
    if (cell->reserve != 0 || hr_limiter_durability(limiter, version) == HR_MEMORY ||
        (cell->flags & HR_CELL_DIRTY) != 0) {
        return;
    }
    if (hr_algorithm_is_bucket(version->rule.algorithm) && (cell->flags & HR_CELL_USAGE) == 0 &&
        hr_debt_log_note(&limiter->changes.debt_log, cell)) {
        cell->flags = (uint16_t)((cell->flags & ~HR_CELL_MARK) | HR_CELL_STORED | limiter->changes.refresh.mark);
    } else {
        hr_table_mark_dirty(&limiter->table, cell);
    }
}

/* The same for a change that no reserve covers, such as usage of other regions. */
static inline void hr_cell_note_imported(struct hr_limiter *limiter, struct hr_cell *cell,
                                         const struct hr_version *version)
{
    if (hr_limiter_durability(limiter, version) != HR_MEMORY) {
        hr_table_mark_dirty(&limiter->table, cell);
    }
}

/* Cancels the debt log entry of a cell that is being erased or replaced. True if it had one. */
static inline bool hr_cell_drop_note(struct hr_limiter *limiter, const struct hr_cell *cell)
{
    struct hr_debt_log_entry *noted = hr_debt_log_find(&limiter->changes.debt_log, cell);
    if (noted != NULL) {
        noted->version = 0;
    }
    return noted != NULL;
}

/* Call after a cell's state was converted or cleared. Its stored record uses the old numbers; restored under the new
 * ones, it would understate the usage. So a new record is saved, and no reserved units are spent until then. */
void hr_cell_note_converted(struct hr_limiter *limiter, struct hr_cell *cell, const struct hr_version *version);

/* Call after a cell has got a state or a version that may be of another scope than its usage record. */
void hr_cell_follow_scope(struct hr_limiter *limiter, struct hr_cell *cell, struct hr_context context);

/* Call after a conversion: sets HR_CELL_LOWERED if only the new numbers can have put the counter above its capacity. */
void hr_cell_note_lowered(struct hr_cell *cell, const struct hr_version *old, struct hr_version *version,
                          struct hr_context context);

/* --- removing --- */

/* True if an untouched counter must be kept, because a merge (persist/merge.h) would otherwise undo the refund or
 * reset that emptied it. A lifetime has no end to wait for, so it is kept only while a node may have such a merge. */
static inline bool hr_cell_keeps_refund(const struct hr_limiter *limiter, const struct hr_cell *cell,
                                        const struct hr_version *version)
{
    if ((cell->flags & HR_CELL_RESET) != 0 && hr_estimates_awaits_merge(&limiter->estimates, cell->id)) {
        return true;
    }
    if (version->rule.unit == HR_LIFETIME && !limiter->estimates.is_unsettled &&
        !hr_estimates_awaits_merge(&limiter->estimates, cell->id)) {
        return false;
    }
    return hr_algorithm_has_calendar(version->rule.algorithm) && cell->state.quota.recent < 0 &&
           (cell->state.quota.period == version->clock.current.number ||
            (hr_unit_is_anchored(version->rule.unit) && cell->state.quota.period > version->clock.current.number));
}

/* Adds the counter to the limiter's recent resets. hr_cell_clear does that itself. */
void hr_limiter_note_reset(struct hr_limiter *limiter, struct hr_id128 counter);

/* Resets an up-to-date counter to nothing spent, and ends its leases. Its version is selected in the context. */
void hr_cell_clear(struct hr_limiter *limiter, struct hr_cell *cell, const struct hr_version *version,
                   const struct hr_context *context);

/* Takes a cell out of the table, but leaves its reserve and its stored record. Invalidates pointers to cells. */
void hr_cell_erase(struct hr_limiter *limiter, struct hr_cell *cell, const struct hr_context *context);

/* Has the cell's record deleted, unless the store is being loaded: the deletion would be written behind a later record
 * that brings the counter back. */
void hr_cell_forget_record(struct hr_limiter *limiter, const struct hr_cell *cell);

/* hr_cell_drop also frees the reserve and has the record deleted. It needs hr_cell_can_drop, which is false while a
 * raise is pending or the ring of forgotten counters is full. */
bool hr_cell_can_drop(const struct hr_limiter *limiter, const struct hr_cell *cell);
void hr_cell_drop(struct hr_limiter *limiter, struct hr_cell *cell, const struct hr_context *context);

/* Drops up to count_max cells of a range, except those with spared_flag and this node's shares (fallback/fallback.h).
 * False: some remain. A quota whose record a start would revive as its previous period is emptied instead, and left to
 * the sweep. */
struct hr_cell_drops {
    struct hr_table_range ids;
    uint16_t spared_flag;
    uint32_t count_max;
    bool spares_lone; /* see hr_version_is_lone */
};
bool hr_cell_drop_many(struct hr_limiter *limiter, struct hr_cell_drops drops, const struct hr_context *context);

#endif
