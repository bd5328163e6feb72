#include "limiter/persist/restore.h"

#include "base/defect.h"
#include "base/minmax.h"
#include "limiter/algorithm/window.h"
#include "limiter/loose/codec.h"
#include "limiter/loose/usage.h"
#include "limiter/memory/previous.h"
#include "limiter/persist/missing_cap.h"
#include "limiter/persist/save.h"

/* The numbers of the rule that a counter was saved under. A snapshot has no field for the capacity. */
static struct hr_rule saved_numbers(const struct hr_counter_snapshot *snapshot, uint64_t capacity)
{
    struct hr_rule numbers = {.capacity = capacity};
    if (!hr_snapshot_is_quota(snapshot)) {
        numbers.rate = snapshot->rate;
        numbers.period_ns = snapshot->period_ns;
    }
    return numbers;
}

static struct hr_version *inline_version_of(struct hr_limiter *limiter, const struct hr_counter_snapshot *snapshot)
{
    struct hr_rule rule = saved_numbers(snapshot, snapshot->limit.hi);
    rule.algorithm = (enum hr_algorithm)snapshot->algorithm;
    rule.starts = hr_window_saved_starts(snapshot);
    if (!hr_algorithm_has_rate(rule.algorithm) || hr_rule_fault(&rule) != NULL) {
        return NULL;
    }
    uint16_t number = hr_versions_inline(&limiter->versions, &rule, limiter->inline_key, limiter->sweep.pass);
    return number == 0 ? NULL : &limiter->versions.versions[number];
}

static uint16_t base_of(const struct hr_limiter *limiter, const struct hr_counter_snapshot *snapshot)
{
    return hr_versions_matching(&limiter->versions, snapshot->limit.lo, (enum hr_algorithm)snapshot->algorithm,
                                snapshot->shape);
}

/* The variant in force that a counter was saved under (hr_version_stored_id), or NULL. */
static struct hr_version *variant_of(struct hr_limiter *limiter, const struct hr_counter_snapshot *snapshot)
{
    struct hr_versions *versions = &limiter->versions;
    uint16_t number = base_of(limiter, snapshot);
    struct hr_version *base = &versions->versions[number];
    if (number != 0 && hr_limit_id_is_cap_number(snapshot->limit.lo)) {
        return base;
    }
    const struct hr_rule numbers = saved_numbers(snapshot, snapshot->limit.hi ^ base->limit_id.hi);
    if (number == 0 || numbers.capacity > HR_COST_MAX) {
        return NULL;
    }
    if (snapshot->algorithm == HR_STRIKES) {
        return hr_versions_strikes(versions, base, limiter->sweep.pass);
    }
    if (numbers.capacity == 0 && hr_algorithm_is_bucket(base->rule.algorithm) &&
        hr_rule_slows_debt(&numbers, &base->rule, hr_saved_bucket_unpack(snapshot).debt)) {
        return hr_versions_at_rate(versions, base, &numbers, limiter->sweep.pass);
    }
    return numbers.capacity == 0 ? base : hr_versions_variant_or_base(versions, base, &numbers, limiter->sweep.pass);
}

const struct hr_counter_snapshot *hr_limiter_localize(const struct hr_limiter *limiter,
                                                      const struct hr_counter_snapshot *snapshot,
                                                      struct hr_counter_snapshot *buffer)
{
    if (snapshot->limit.lo == HR_INLINE_MARK || !hr_snapshot_is_long_lived(snapshot) ||
        snapshot->is_dormant == (base_of(limiter, snapshot) == 0)) {
        return snapshot;
    }
    *buffer = *snapshot;
    hr_snapshot_flip(buffer);
    return buffer;
}

struct hr_cell *hr_limiter_find_forgotten(struct hr_limiter *limiter, struct hr_id128 counter)
{
    if (!limiter->changes.has_flipped) {
        return hr_table_find(&limiter->table, counter);
    }
    struct hr_cell *cell = hr_table_first_with_hi(&limiter->table, counter.hi);
    for (; cell->version != 0 && cell->id.hi == counter.hi; cell++) {
        const struct hr_version *version = hr_cell_version(limiter, cell);
        bool is_flipped = (cell->flags & HR_CELL_FLIPPED) != 0;
        if ((cell->id.lo ^ (is_flipped ? hr_dormant_id_mask(version->rule.algorithm, version->shape) : 0)) ==
            counter.lo) {
            return cell;
        }
    }
    return NULL;
}

/* A counter that was forgotten before its period ended was emptied or handed over, not closed. */
static bool was_closable(const struct hr_limiter *limiter, const struct hr_cell *cell, int64_t at_s)
{
    const struct hr_version *version = hr_cell_version(limiter, cell);
    return version->keeps_previous &&
           at_s >= hr_period_numbered(version->rule.zone, version->rule.unit, cell->state.quota.period).end_s;
}

void hr_limiter_restore_forgotten(struct hr_limiter *limiter, struct hr_id128 counter, struct hr_age age,
                                  struct hr_now now)
{
    struct hr_context context = hr_limiter_context(limiter, hr_limiter_set_time(limiter, now));
    struct hr_cell *cell = hr_limiter_find_forgotten(limiter, counter);
    const int64_t forgotten_s = (context.now.wall.ns - hr_age_ns(age)) / HR_NS_PER_S;
    limiter->changes.is_loading = true;
    if (cell != NULL && !(was_closable(limiter, cell, forgotten_s) && hr_previous_rescue(limiter, cell))) {
        hr_cell_erase(limiter, cell, &context);
    }
    limiter->changes.is_loading = false;
}

struct hr_reserved hr_limiter_reserved_of(const struct hr_counter_snapshot *snapshot, const struct hr_cell *cell)
{
    struct hr_reserved reserved = {snapshot->reserved_units, HR_RESERVE_NO_PERIOD, snapshot->may_owe};
    if (!hr_snapshot_is_quota(snapshot)) {
        return reserved;
    }
    const struct hr_saved_quota saved = hr_saved_quota_unpack(snapshot);
    const bool is_valid = saved.reserved_period >= 0 && saved.reserved_period <= HR_TIME_NS_MAX / HR_NS_PER_S;
    if (saved.has_reserved_period && is_valid && hr_limiter_keeps_calendar(snapshot, cell)) {
        reserved.period = saved.reserved_period;
    }
    return reserved;
}

/* True if a quota's reserved units can only have been spent in a past period; the cell is then in that period. If the
 * reserve's period does not tell, a cell that is due to be closed does, because closing ends a reserve. */
static bool enter_past_period(struct hr_cell *cell, const struct hr_version *version, int64_t period,
                              const struct hr_context *context)
{
    struct hr_quota *quota = &cell->state.quota;
    const bool has_moved = hr_unit_is_anchored(version->rule.unit) && quota->used > 0 &&
                           hr_quota_anchor_of(quota->period) != hr_quota_anchor_of(period);
    if (period == HR_RESERVE_NO_PERIOD || !hr_quota_is_over(context->clock, hr_max(period, quota->period))) {
        return (period == HR_RESERVE_NO_PERIOD || has_moved) && hr_previous_is_due(cell, version, context);
    }
    if (quota->period < period && !has_moved) {
        *quota = (struct hr_quota){.period = period};
    }
    return true;
}

void hr_limiter_charge_reserved(struct hr_cell *cell, struct hr_version *version, struct hr_reserved reserved,
                                struct hr_context *context)
{
    const struct hr_rule *rule = &version->rule;
    const uint64_t units = reserved.units;
    if (units == 0 || hr_id_is_previous(cell->id)) {
        return;
    }
    hr_context_select(context, version);
    cell->flags |= hr_algorithm_has_calendar(rule->algorithm) ? HR_CELL_ASSUMED : 0;
    if (hr_algorithm_has_calendar(rule->algorithm) && enter_past_period(cell, version, reserved.period, context)) {
        cell->state.quota.used = hr_min(cell->state.quota.used + units, HR_COST_MAX);
        return;
    }
    hr_state_advance(&cell->state, rule, context);
    /* Without debt, the former owner cannot have spent more than was left, or than its terms have allowed since. A
     * bucket may also have had a fraction of a token. */
    uint64_t left = hr_state_remaining(&cell->state, rule, context) + hr_algorithm_is_bucket(rule->algorithm);
    if (reserved.may_owe || version->has_terms || version->base != 0) {
        left = units;
    }
    hr_usage_note_earlier(cell, version, hr_min(units, left), context);
    (void)hr_state_book(&cell->state, rule, hr_min(units, left), context);
}

/* The version is made from the snapshot's numbers, so they are validated first. */
static enum hr_err check_dormant(struct hr_limiter *limiter, const struct hr_counter_snapshot *snapshot,
                                 struct hr_version **ret_version)
{
    const enum hr_algorithm algorithm = (enum hr_algorithm)snapshot->algorithm;
    bool has_valid_period = hr_snapshot_is_quota(snapshot) ? hr_saved_quota_unpack(snapshot).unit < HR_CALENDAR_UNITS
                                                           : hr_period_is_valid(snapshot->period_ns);
    if (!hr_snapshot_is_long_lived(snapshot) || !has_valid_period || !hr_algorithm(algorithm)->is_valid(snapshot) ||
        !hr_usage_is_valid(snapshot)) {
        return HR_E_CORRUPT;
    }
    *ret_version =
        hr_versions_dormant(&limiter->versions, snapshot, false, &limiter->counter_secret, limiter->sweep.pass);
    if (*ret_version == NULL) {
        limiter->budget.accounts[HR_ACCOUNT_DORMANT].refused += limiter->versions.last_deleted != snapshot->limit.lo;
        return HR_E_NOT_FOUND;
    }
    (*ret_version)->keeps_previous |= hr_snapshot_is_quota(snapshot) && hr_saved_quota_unpack(snapshot).keeps_previous;
    return HR_OK;
}

enum hr_err hr_limiter_check_snapshot(struct hr_limiter *limiter, const struct hr_counter_snapshot *snapshot,
                                      struct hr_version **ret_version)
{
    if (snapshot->is_dormant) {
        return hr_defect(DORMANT_REFUSED) ? HR_E_NOT_FOUND : check_dormant(limiter, snapshot, ret_version);
    }
    struct hr_version *version =
        snapshot->limit.lo == HR_INLINE_MARK ? inline_version_of(limiter, snapshot) : variant_of(limiter, snapshot);
    if (version == NULL) {
        return HR_E_NOT_FOUND;
    }
    const struct hr_algorithm_ops *ops = hr_algorithm(version->rule.algorithm);
    if (hr_algorithm_has_leases(version->rule.algorithm) || !ops->is_valid(snapshot) || !hr_usage_is_valid(snapshot)) {
        return HR_E_CORRUPT;
    }
    *ret_version = version;
    return HR_OK;
}

/* In a sliding log, presumed units share their entries with real ones, so the entries are thinned. */
void hr_limiter_remove_presumed(union hr_state *state, const struct hr_rule *rule, uint64_t units,
                                const struct hr_context *context)
{
    if (hr_algorithm_has_log(rule->algorithm)) {
        (void)hr_sliding_log_thin(&state->sliding_log, context->logs, 0, units);
    } else if (units > 0) {
        hr_state_give_back(state, rule, units, context);
    }
}

void hr_limiter_decode_snapshot(const struct hr_counter_snapshot *snapshot, struct hr_version *version,
                                int64_t elapsed_ns, struct hr_context *context, union hr_state *state)
{
    elapsed_ns = hr_clamp_time(hr_defect(RESTORE_DRAINS) ? 2 * elapsed_ns : elapsed_ns);
    hr_ns saved_at = hr_clamp_time(snapshot->saved_at);
    bool is_in_bounds = elapsed_ns < HR_TIME_NS_MAX - saved_at;
    const struct hr_restoring saved = {
        .snapshot = snapshot,
        .rule = saved_numbers(snapshot, version->rule.capacity),
        .at = hr_clamp_time(context->now.steady - elapsed_ns),
        .old_now = is_in_bounds ? saved_at + elapsed_ns : HR_TIME_NS_MAX,
    };
    hr_context_select(context, version);
    if (hr_algorithm_is_bucket(version->rule.algorithm) && !version->is_dormant &&
        hr_limit_id_is_cap_number(snapshot->limit.lo)) {
        state->gcra = (struct hr_gcra){{0, 0}};
        (void)hr_state_book(state, &version->rule, hr_missing_cap_bucket_spent(snapshot, &version->rule, elapsed_ns),
                            context);
    } else {
        hr_algorithm(version->rule.algorithm)->restore(state, &version->rule, &saved, context);
    }
    if (snapshot->usage_bytes > 0 && context->usage->regions.count <= 1) {
        static const struct hr_usage_regions none = {.count = 0};
        union hr_usage_buffer usage = {.room = {0}};
        (void)hr_usage_read(snapshot, &none, &usage.record); /* the snapshot has been checked */
        hr_limiter_remove_presumed(state, &version->rule, usage.record.presumed, context);
    }
    if (!hr_version_moves_when_charged(version)) {
        hr_state_advance(state, &version->rule, context);
    }
    if (hr_algorithm_is_bucket(version->rule.algorithm) && version->base == 0 &&
        hr_state_spent(state, &version->rule, context) > version->rule.capacity) { /* calls may be queued */
        hr_version_note_queue(version, context->now.steady, hr_state_reset_ms(state, &version->rule, context));
    }
}
