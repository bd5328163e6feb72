#include "limiter/regional/regional.h"

#include "base/assert.h"
#include "base/inline.h"
#include "limiter/algorithm/window.h"
#include "limiter/memory/previous.h"
#include "limiter/memory/room.h"

/* These bits are set in the id of every lease that the fallback grants. */
#define FALLBACK_LEASE_BITS UINT64_C(0xffff)

#define MONTH_DAYS_MAX INT64_C(31)

/* --- charging --- */

/* Call before units of a reserve are spent in `state`. A month that a new anchor day has shortened keeps its units, or
 * requests with two anchor days could keep each other waiting for the store. */
static void follow_period(struct hr_limiter *limiter, uint32_t index, const struct hr_rule *rule,
                          const union hr_state *state)
{
    const int64_t reserved = limiter->reserves.reserves[index].period;
    if (!hr_algorithm_has_calendar(rule->algorithm) || reserved == state->quota.period) {
        return;
    }
    const int64_t period = state->quota.period;
    if (!hr_unit_is_anchored(rule->unit) || reserved < period || reserved - period > MONTH_DAYS_MAX * HR_ANCHORS) {
        hr_reserve_set_period(&limiter->reserves, index, period);
    }
}

/* Shadow limits are exempt, since they must never delay an answer. */
HR_APART enum hr_err hr_regional_reserve_all(struct hr_limiter *limiter, const struct hr_resolved *resolved,
                                             struct hr_context context)
{
    enum hr_err err = HR_OK;
    for (uint32_t i = 0; i < resolved->count; i++) {
        const struct hr_touched *touched = &resolved->at[i];
        if (!touched->is_charged || touched->cell == NULL || touched->mode != HR_ENFORCE ||
            !hr_limiter_is_reserved(limiter, touched->version)) {
            continue;
        }
        if (touched->cell->reserve == 0) {
            hr_room_add_reserve(limiter, touched->cell);
        }
        if (touched->cell->reserve == 0) {
            return HR_E_FULL;
        }
        const struct hr_rule *rule = &touched->version->rule;
        follow_period(limiter, touched->cell->reserve, rule, touched->state);
        hr_context_select(&context, touched->version);
        if (hr_algorithm_can_owe(rule->algorithm) && !hr_state_fits(touched->state, rule, touched->cost, &context)) {
            hr_reserve_allow_debt(&limiter->reserves, touched->cell->reserve, limiter->now.steady);
        }
        if (!hr_reserve_covers(&limiter->reserves, touched->cell->reserve, touched->cost, limiter->now.steady)) {
            err = HR_E_PENDING;
        }
    }
    return err;
}

struct hr_id128 hr_regional_lease_name(const struct hr_limiter *limiter, uint64_t serial,
                                       const struct hr_version *version)
{
    uint8_t text[8 + HR_HASH_KEY_BYTES];
    for (int i = 0; i < 8; i++) {
        text[i] = (uint8_t)(serial >> (8 * i));
    }
    memcpy(text + 8, version->name_key.bytes, HR_HASH_KEY_BYTES);
    struct hr_id128 name = hr_keyed_hash(&limiter->lease_secret, text, sizeof(text));
    name.hi |= version->is_share ? FALLBACK_LEASE_BITS : 0;
    const struct hr_usage_regions *regions = &limiter->usage.regions;
    bool may_be_loose = version->is_loose || version->is_share; /* a share does not know its limit's scope */
    return may_be_loose && regions->count > 1 ? hr_usage_sign_lease(name, regions->tags[regions->self]) : name;
}

bool hr_regional_is_fallback_lease(struct hr_id128 lease)
{
    return (lease.hi & FALLBACK_LEASE_BITS) == FALLBACK_LEASE_BITS;
}

/* Accounts for units that were added to the cell's state. A charge larger than the reserve voids it, so nothing more is
 * spent until the store has a new record. */
static inline void note_charge(struct hr_limiter *limiter, struct hr_cell *cell, const struct hr_version *version,
                               uint64_t units)
{
    if (cell->reserve != 0) {
        follow_period(limiter, cell->reserve, &version->rule, &cell->state);
        hr_reserve_take(&limiter->reserves, cell->reserve, units, limiter->now.steady);
        if (hr_window_was_opened_by(&cell->state, &version->rule, units)) { /* a reserve covers units, not a start */
            hr_cell_note_imported(limiter, cell, version);
        }
    }
    hr_cell_note_change(limiter, cell, version);
}

void hr_regional_charge(struct hr_limiter *limiter, const struct hr_touched *touched, uint64_t serial,
                        const struct hr_context *context, struct hr_row *row)
{
    const struct hr_version *version = touched->version;
    hr_assert(touched->state == &touched->cell->state);
    hr_assert(hr_id128_equal(touched->cell->id, touched->id));
    struct hr_grant grant = {
        .counter = touched->id,
        .account = version->account,
        .is_saved = hr_limiter_durability(limiter, version) != HR_MEMORY,
    };
    row->has_lease = hr_algorithm_has_leases(version->rule.algorithm);
    if (row->has_lease) {
        row->lease = grant.lease = hr_lease_id_of(hr_regional_lease_name(limiter, serial, version), touched->id);
    }
    hr_state_take(touched->state, &version->rule, touched->cost, grant, context);
    note_charge(limiter, touched->cell, version, touched->cost);
}

void hr_regional_book(struct hr_limiter *limiter, struct hr_cell *cell, uint64_t units, enum hr_mode mode,
                      const struct hr_context *context)
{
    const struct hr_version *version = hr_cell_version(limiter, cell);
    (void)hr_state_book(&cell->state, &version->rule, units, context);
    if (cell->reserve == 0 && mode == HR_ENFORCE && hr_limiter_is_reserved(limiter, version)) {
        hr_room_add_reserve(limiter, cell);
    }
    if (cell->reserve != 0 && hr_state_spent(&cell->state, &version->rule, context) > version->rule.capacity) {
        follow_period(limiter, cell->reserve, &version->rule, &cell->state);
        hr_reserve_allow_debt(&limiter->reserves, cell->reserve, limiter->now.steady);
    }
    note_charge(limiter, cell, version, units);
}

/* --- undoing --- */

void hr_regional_mark(const struct hr_limiter *limiter, const struct hr_touched *touched, struct hr_taken *taken)
{
    const struct hr_algorithm_ops *ops = hr_algorithm(touched->version->rule.algorithm);
    const struct hr_cell *cell = hr_table_find(&limiter->table, touched->id); /* a strike may have moved it */
    taken->mark = limiter->now.steady;
    taken->name = touched->version->limit_id.lo;
    taken->is_quota = hr_algorithm_has_calendar(touched->version->rule.algorithm);
    taken->next_reset = limiter->resets.count + 1;
    if (ops->mark != NULL && cell != NULL) {
        ops->mark(&cell->state, &touched->version->rule, taken);
    }
}

/* A quota's count means the same under any numbers of its limit, also new ones. Among the others, only a bucket's state
 * depends on which variant of its limit it is under. */
static bool can_undo(const struct hr_limiter *limiter, const struct hr_version *version, const struct hr_taken *taken)
{
    const struct hr_version *then = &limiter->versions.versions[taken->version];
    return version == then || (hr_algorithm_has_calendar(version->rule.algorithm) && taken->is_quota) ||
           (then->in_use && !then->is_retired && hr_limiter_is_of_limit(limiter, version, then) &&
            !hr_algorithm_is_bucket(version->rule.algorithm));
}

static bool was_reset(const struct hr_recent_resets *resets, const struct hr_taken *taken)
{
    uint32_t since = taken->next_reset == 0 ? 0 : resets->count + 1 - taken->next_reset;
    for (uint32_t age = 0; age < since && age < HR_RECENT_RESETS; age++) {
        if (hr_id128_equal(resets->ids[(resets->count - age) % HR_RECENT_RESETS], taken->counter)) {
            return true;
        }
    }
    return false;
}

/* A refund may have taken a hold's units from a quota. If the hold is then aborted, and its charge comes through a
 * journal instead, that refund has overtaken its charge. And a change of the limit may have moved the units to another
 * calendar, or to a dormant counter, where they stay. */
static void note_shortfall(struct hr_limiter *limiter, const struct hr_cell *cell, const struct hr_taken *taken)
{
    const struct hr_version *then = &limiter->versions.versions[taken->version];
    if (!taken->is_quota) {
        return;
    }
    const bool has_period = cell != NULL && cell->state.quota.period == taken->mark;
    if (!has_period && (then->is_retired || !then->in_use)) {
        hr_estimates_mark_counter(&limiter->estimates, taken->counter, HR_CAUSE_LATE_CHANGE);
    } else if (cell == NULL || (has_period && cell->state.quota.used < taken->cost)) {
        hr_estimates_note_reset(&limiter->estimates, taken->counter);
    }
}

/* Call before a quota's hold is undone. */
static void return_to_reserve(struct hr_limiter *limiter, const struct hr_cell *cell, const struct hr_rule *rule,
                              const struct hr_taken *taken)
{
    const struct hr_quota *quota = &cell->state.quota;
    if (cell->reserve != 0 && quota->period == taken->mark &&
        limiter->reserves.reserves[cell->reserve].period == taken->mark) {
        hr_reserve_give_back(&limiter->reserves, cell->reserve, hr_min(taken->cost, quota->used), rule->capacity);
    }
}

struct hr_cell *hr_regional_undo(struct hr_limiter *limiter, const struct hr_taken *taken, struct hr_context *context,
                                 struct hr_u128 *ret_moved)
{
    struct hr_cell *cell = hr_cell_find(limiter, taken->counter, context); /* it may have refilled, and been swept */
    struct hr_version *version = cell == NULL ? NULL : hr_cell_version(limiter, cell);
    note_shortfall(limiter, cell, taken);
    if (version == NULL || !can_undo(limiter, version, taken)) {
        return NULL;
    }
    hr_limiter_base(limiter, version)->tally.returned += !taken->is_trial;
    if (was_reset(&limiter->resets, taken)) {
        return NULL;
    }
    if (hr_algorithm_is_bucket(version->rule.algorithm)) {
        *ret_moved = hr_bucket_owed(&version->rule, taken, context->now.steady);
    } else if (hr_algorithm_has_calendar(version->rule.algorithm)) {
        return_to_reserve(limiter, cell, &version->rule, taken);
    }
    if (!hr_algorithm(version->rule.algorithm)->undo(&cell->state, &version->rule, taken, context)) {
        return NULL;
    }
    hr_cell_note_change(limiter, cell, version);
    return cell;
}

/* A former owner may bring the count of a quota that is untouched or unknown here. It gets a cell, to carry the reset.
 */
static bool reset_unmerged(struct hr_limiter *limiter, const struct hr_version *version, struct hr_id128 id,
                           struct hr_context *context)
{
    if (version == NULL || !hr_algorithm_has_calendar(version->rule.algorithm) ||
        !hr_estimates_awaits_merge(&limiter->estimates, id)) {
        return false;
    }
    if (version->keeps_previous) {
        hr_previous_close(limiter, id);
    }
    struct hr_cell *cell = hr_room_cell(limiter, id, version);
    if (cell == NULL || !hr_limiter_is_of_limit(limiter, hr_cell_update(limiter, cell, context), version)) {
        return false;
    }
    hr_state_advance(&cell->state, &hr_cell_version(limiter, cell)->rule, context); /* it resets only this period */
    cell->flags |= HR_CELL_RESET;
    hr_limiter_note_reset(limiter, id);
    hr_cell_note_imported(limiter, cell, hr_cell_version(limiter, cell));
    return true;
}

bool hr_regional_reset(struct hr_limiter *limiter, const struct hr_version *version, struct hr_id128 id,
                       struct hr_context *context)
{
    struct hr_cell *cell = hr_cell_find(limiter, id, context);
    if (cell == NULL || hr_state_is_untouched(&cell->state, &hr_cell_version(limiter, cell)->rule, context)) {
        return reset_unmerged(limiter, version, id, context);
    }
    hr_cell_clear(limiter, cell, hr_cell_version(limiter, cell), context);
    return true;
}

/* --- fast path: token buckets and quotas --- */

static inline bool is_quota(const struct hr_touched *touched)
{
    return hr_algorithm_has_calendar(touched->version->rule.algorithm);
}

static inline const union hr_state *state_of(const struct hr_touched *touched)
{
    static const union hr_state untouched;
    return touched->cell != NULL ? &touched->cell->state : &untouched;
}

/* True if the cell is of the version in force, and can be charged without waiting for the store. */
static inline bool is_ready(const struct hr_limiter *limiter, const struct hr_cell *cell,
                            const struct hr_version *version, uint64_t cost)
{
    if (cell->version != hr_limiter_version_number(limiter, version)) {
        return false;
    }
    return cell->reserve == 0 ? hr_limiter_durability(limiter, version) != HR_RESERVED
                              : hr_reserve_has(&limiter->reserves, cell->reserve, cost);
}

/* While other nodes hold hot blocks, only the general path can deny, or tell what a quota has left. */
static inline unsigned judge_cell(struct hr_limiter *limiter, struct hr_touched *touched, uint64_t cost, hr_ns now)
{
    struct hr_version *version = touched->version;
    struct hr_cell *cell = touched->cell;
    bool has_outstanding = (cell->flags & HR_CELL_OUTSTANDING) != 0;
    if (is_quota(touched)) {
        hr_quota_clock_set(&version->clock, &version->rule, limiter->now.wall);
        if (has_outstanding || !hr_quota_is_current(&cell->state.quota, &version->rule, &version->clock) ||
            (cell->reserve != 0 && limiter->reserves.reserves[cell->reserve].period != cell->state.quota.period)) {
            return 0;
        }
        touched->fits = cost <= hr_quota_remaining(&cell->state.quota, &version->rule);
    } else {
        if (has_outstanding) {
            hr_outstanding_hold_refill(limiter, cell, now);
        }
        touched->fits = hr_gcra_fits(&cell->state.gcra, &version->rule, cost, now);
    }
    return touched->fits || !has_outstanding ? HR_FAST_READS | HR_FAST_CHARGES : 0;
}

unsigned hr_regional_fast_judge(struct hr_limiter *limiter, struct hr_touched *touched, uint64_t cost, hr_ns now)
{
    touched->cell = hr_table_find(&limiter->table, touched->id);
    if (touched->cell == NULL) {
        touched->fits = true;
        return HR_FAST_READS;
    }
    return is_ready(limiter, touched->cell, touched->version, cost) ? judge_cell(limiter, touched, cost, now) : 0;
}

void hr_regional_fast_charge(struct hr_limiter *limiter, const struct hr_touched *touched, uint64_t cost, hr_ns now)
{
    if (is_quota(touched)) {
        hr_quota_take(&touched->cell->state.quota, cost);
    } else {
        hr_gcra_take(&touched->cell->state.gcra, &touched->version->rule, cost, now);
    }
    note_charge(limiter, touched->cell, touched->version, cost);
}

void hr_regional_fast_report(const struct hr_touched *touched, struct hr_now now, struct hr_row *row)
{
    const struct hr_version *version = touched->version;
    if (is_quota(touched)) {
        const struct hr_quota *quota = &state_of(touched)->quota;
        row->remaining = hr_quota_remaining(quota, &version->rule);
        row->reset_after_ms = quota->used == 0 ? 0 : hr_quota_ms_until_end(version->clock.current, now.wall);
    } else {
        row->remaining = hr_gcra_remaining(&state_of(touched)->gcra, &version->rule, now.steady);
        row->reset_after_ms = hr_gcra_reset_ms(&state_of(touched)->gcra, &version->rule, now.steady);
    }
}

int64_t hr_regional_fast_retry_ms(const struct hr_touched *touched, uint64_t cost, struct hr_now now)
{
    const struct hr_version *version = touched->version;
    return is_quota(touched) ? hr_quota_ms_until_end(version->clock.current, now.wall)
                             : hr_gcra_retry_ms(&state_of(touched)->gcra, &version->rule, cost, now.steady);
}
