/* Model: the one interface through which requests judge, charge and undo a counter, whatever its consistency model.
 *
 *   regional/regional.h   one cell, which its owner decides alone; includes durability reserved
 *   loose/loose.h         a regional counter, and a record of its usage for the other regions
 *   strict/strict.h       this region's allocation of a global cap
 *
 * Only this file chooses between them. It dispatches with branches, not through a table, so that the compiler can
 * inline the models into the hot path. Unless noted, counters are open (counter.h) and their version is selected in the
 * context. Private to the limiter. */
#ifndef HR_LIMITER_DECIDE_MODEL_H
#define HR_LIMITER_DECIDE_MODEL_H

#include "limiter/loose/convert.h"
#include "limiter/loose/loose.h"
#include "limiter/loose/refunds.h"
#include "limiter/loose/releases.h"
#include "limiter/loose/slots.h"
#include "limiter/regional/regional.h"
#include "limiter/strict/strict.h"

/* --- judging --- */

/* Prefetches the memory of a counter that is not open yet. */
static inline void hr_model_prefetch(const struct hr_limiter *limiter, const struct hr_version *version,
                                     struct hr_id128 id)
{
    if (hr_version_has_cell(version)) {
        hr_table_prefetch(&limiter->table, id);
    } else {
        hr_allocation_prefetch(&limiter->allocations, id);
    }
    if (version->is_loose) {
        hr_usage_prefetch_head(&limiter->usage, id);
    }
}

/* A step of opening: finds or creates what the counters have besides their cells. HR_E_FULL: no memory. */
HR_MUST static inline enum hr_err hr_model_open_all(struct hr_limiter *limiter, struct hr_resolved *resolved,
                                                    struct hr_now now)
{
    return hr_strict_open_all(limiter, resolved, now);
}

/* After the cell, if any, has been judged: clears touched->fits if the model denies the cost. With is_demand, the cost
 * counts as demand for a loan. */
static inline void hr_model_judge(struct hr_limiter *limiter, struct hr_touched *touched, bool is_demand,
                                  bool has_waited, const struct hr_context *context)
{
    if (hr_version_is_strict(touched->version)) {
        hr_strict_judge(limiter, touched, touched->cost, is_demand, has_waited, context);
    }
}

/* For a counter that does not fit: true if only the region's share of the limit denies it. */
static inline bool hr_model_wants_share(const struct hr_touched *touched, const struct hr_context *context)
{
    return hr_version_is_strict(touched->version) && hr_strict_wants_share(touched, touched->cost, context);
}

/* The units of the counter's level that nobody is known to have spent. */
static inline uint64_t hr_model_presumed(struct hr_limiter *limiter, const struct hr_touched *touched,
                                         const struct hr_context *context)
{
    return touched->version->is_loose ? hr_loose_presumed(limiter, touched, context) : 0;
}

/* For a counter that does not fit: the time until it does. */
static inline int64_t hr_model_retry_ms(const struct hr_touched *touched, const struct hr_context *context)
{
    return hr_version_is_strict(touched->version)
               ? hr_strict_retry_ms(touched, context)
               : hr_state_retry_ms(touched->state, &touched->version->rule, touched->cost, context);
}

/* For a counter that fits, before the charge: how long the request must be delayed. */
static inline int64_t hr_model_delay_ms(const struct hr_touched *touched, const struct hr_context *context)
{
    return hr_version_is_strict(touched->version) ? hr_strict_delay_ms(touched, context)
                                                  : hr_state_delay_ms(touched->state, &touched->version->rule, context);
}

/* Fills in the row's remaining, reset_after_ms and more_after_ms. */
static inline void hr_model_report(const struct hr_touched *touched, const struct hr_context *context,
                                   struct hr_row *row)
{
    if (hr_version_is_strict(touched->version)) {
        hr_strict_report(touched, context, row);
    } else {
        const struct hr_rule *rule = &touched->version->rule;
        row->remaining = hr_state_remaining(touched->state, rule, context);
        row->reset_after_ms = hr_state_reset_ms(touched->state, rule, context);
        if (hr_algorithm_has(rule->algorithm, HR_WEIGHS_PREVIOUS | HR_HAS_LOG)) {
            bool can_grow = row->allowed && row->remaining < rule->capacity;
            row->more_after_ms = can_grow ? hr_state_retry_ms(touched->state, rule, row->remaining + 1, context) : 0;
        }
    }
}

/* --- charging --- */

/* Checks that the store covers the cost of each counter with is_charged, where its model needs that. HR_E_PENDING: the
 * write has been requested. HR_E_FULL: no memory; a shadow limit loses is_charged instead. */
HR_MUST static inline enum hr_err hr_model_reserve_all(struct hr_limiter *limiter, struct hr_resolved *resolved,
                                                       const struct hr_context *context)
{
    enum hr_err err = limiter->sizes.reserves_max > 0 ? hr_regional_reserve_all(limiter, resolved, *context) : HR_OK;
    return err == HR_OK && limiter->allocations.used > 0 ? hr_strict_reserve_all(limiter, resolved, context) : err;
}

/* Charges a cost that fits and is covered. A slot lease is named after `serial`, and put in the row. */
static inline void hr_model_charge(struct hr_limiter *limiter, const struct hr_resolved *resolved,
                                   const struct hr_touched *touched, uint64_t serial, const struct hr_context *context,
                                   struct hr_row *row)
{
    if (hr_version_is_strict(touched->version)) {
        hr_strict_charge(limiter, touched, serial, context, row);
    } else if (touched->version->is_loose) {
        hr_loose_charge(limiter, resolved, touched, serial, context, row);
    } else {
        hr_regional_charge(limiter, touched, serial, context, row);
    }
}

static inline bool hr_model_allows_debt(const struct hr_version *version)
{
    return !hr_version_is_strict(version);
}

/* A quota in shadow also counts what it would have denied, because that was spent and may go on a bill. */
static inline bool hr_model_counts_excess(const struct hr_touched *touched)
{
    return touched->mode == HR_SHADOW && hr_algorithm_has_calendar(touched->version->rule.algorithm) &&
           hr_model_allows_debt(touched->version) && touched->state->quota.used + touched->cost <= HR_COST_MAX;
}

/* Charges an up-to-date cell of a model that allows debt, whether the units fit or not, without waiting for the store.
 */
static inline void hr_model_book(struct hr_limiter *limiter, struct hr_cell *cell, uint64_t units, enum hr_mode mode,
                                 const struct hr_context *context)
{
    hr_usage_note_take(cell, hr_cell_version(limiter, cell), units, context);
    hr_regional_book(limiter, cell, units, mode, context);
}

/* --- undoing --- */

/* After a charge: adds to `taken` what hr_model_undo needs. */
static inline void hr_model_mark(const struct hr_limiter *limiter, const struct hr_touched *touched,
                                 struct hr_taken *taken)
{
    if (hr_version_has_cell(touched->version)) {
        hr_regional_mark(limiter, touched, taken);
    } else {
        hr_strict_mark(limiter, touched, taken);
    }
}

/* Undoes a charge as hr_limiter_give_back (part.h) describes. The counter need not be open. */
static inline struct hr_u128 hr_model_undo(struct hr_limiter *limiter, const struct hr_taken *taken,
                                           struct hr_context *context)
{
    struct hr_u128 moved = {0};
    if (taken->number != 0) {
        hr_strict_undo(limiter, taken);
        return moved;
    }
    struct hr_cell *cell = hr_regional_undo(limiter, taken, context, &moved);
    if (cell != NULL) {
        hr_loose_note_undo(limiter, cell, taken->cost, context);
    }
    return moved;
}

/* Refunds a charge made age_ns ago to what the counter has besides its cell. True if that changed. */
static inline bool hr_model_refund(struct hr_limiter *limiter, struct hr_touched *touched, uint64_t units, hr_ns age_ns,
                                   const struct hr_context *context)
{
    return hr_version_is_strict(touched->version) && hr_strict_refund(limiter, touched, units, age_ns, context);
}

/* Call before units are refunded to an up-to-date cell. */
static inline void hr_model_note_refund(struct hr_cell *cell, const struct hr_version *version, uint64_t units,
                                        const struct hr_context *context)
{
    hr_usage_note_refund(cell, version, units, context);
}

/* The same for the previous window of a sliding window. */
static inline void hr_model_note_previous_refund(struct hr_cell *cell, const struct hr_version *version, uint64_t units,
                                                 const struct hr_context *context)
{
    hr_usage_note_previous_refund(cell, version, units, context);
}

/* Refunds units that the counter does not have here, if another region may have spent them. Other cells may move. */
static inline bool hr_model_refund_elsewhere(struct hr_limiter *limiter, const struct hr_touched *touched,
                                             uint64_t units, struct hr_context *context)
{
    return units > 0 && touched->version->is_loose && hr_refunds_defer(limiter, touched, units, context);
}

/* Releases a lease that is unknown here, if another region has granted it. */
static inline bool hr_model_release_elsewhere(struct hr_limiter *limiter, struct hr_id128 lease)
{
    return hr_releases_add(&limiter->usage, lease);
}

/* Call after a slot lease of an up-to-date cell was renewed or ended. */
static inline void hr_model_note_leases(struct hr_limiter *limiter, struct hr_cell *cell,
                                        const struct hr_context *context)
{
    hr_slots_note_change(limiter, cell, 0, context);
}

/* Resets a counter that need not be open. `version` is NULL if only the id is known. False: nothing was reset. */
static inline bool hr_model_reset(struct hr_limiter *limiter, const struct hr_version *version, struct hr_id128 id,
                                  struct hr_context *context)
{
    if (version != NULL && hr_version_is_strict(version)) {
        return false;
    }
    const struct hr_version *loose = version != NULL && version->is_loose ? version : NULL;
    return loose != NULL || hr_usage_was_loose(limiter, id) ? hr_loose_reset(limiter, loose, id, context)
                                                            : hr_regional_reset(limiter, version, id, context);
}

/* Why the model refuses an adjustment, as the text after the limit's name; or NULL. The counter need not be open. */
static inline const char *hr_model_refusal(const struct hr_touched *touched, enum hr_adjust_kind kind)
{
    return hr_version_is_strict(touched->version) ? hr_strict_refusal(touched->limit, kind) : NULL;
}

/* --- the same for the fast path, which does not open counters --- */

/* Finds the counter, and returns what the fast path can do with it (HR_FAST_...). Unless that is 0, it sets `fits`. */
static inline unsigned hr_model_fast_judge(struct hr_limiter *limiter, struct hr_touched *touched, uint64_t cost,
                                           hr_ns now)
{
    return hr_version_is_strict(touched->version) ? hr_strict_fast_judge(limiter, touched, cost, now)
                                                  : hr_regional_fast_judge(limiter, touched, cost, now);
}

static inline void hr_model_fast_charge(struct hr_limiter *limiter, const struct hr_touched *touched, uint64_t cost,
                                        hr_ns now)
{
    if (hr_version_is_strict(touched->version)) {
        hr_strict_fast_charge(touched, cost);
    } else if (touched->version->is_loose) {
        hr_loose_fast_charge(limiter, touched, cost, now);
    } else {
        hr_regional_fast_charge(limiter, touched, cost, now);
    }
}

/* For a counter that does not fit. False: the general path must decide, since presumed usage may be the cause. The
 * fast path leaves every denial of a strict cap to the general path too. */
static inline bool hr_model_fast_can_deny(const struct hr_limiter *limiter, const struct hr_touched *touched)
{
    return !touched->version->is_loose || !hr_loose_fast_may_presume(limiter, touched);
}

static inline int64_t hr_model_fast_retry_ms(const struct hr_touched *touched, uint64_t cost, struct hr_now now)
{
    return hr_regional_fast_retry_ms(touched, cost, now);
}

static inline void hr_model_fast_report(const struct hr_touched *touched, struct hr_now now, struct hr_row *row)
{
    if (hr_version_is_strict(touched->version)) {
        hr_strict_fast_report(touched, row);
    } else {
        hr_regional_fast_report(touched, now, row);
    }
}

#endif
