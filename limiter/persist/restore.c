#include "limiter/persist/restore.h"

#include "base/assert.h"
#include "base/defect.h"
#include "base/minmax.h"
#include "limiter/loose/codec.h"
#include "limiter/loose/usage.h"
#include "limiter/memory/previous.h"
#include "limiter/memory/room.h"
#include "limiter/persist/save.h"

static struct hr_version *inline_version_of(struct hr_limiter *limiter, const struct hr_counter_snapshot *snapshot)
{
    struct hr_rule rule = {.algorithm = (enum hr_algorithm)snapshot->algorithm,
                           .capacity = snapshot->limit.hi,
                           .rate = snapshot->rate,
                           .period_ns = snapshot->period_ns};
    if (!hr_algorithm_has_rate(rule.algorithm) || hr_rule_fault(&rule) != NULL) {
        return NULL;
    }
    uint16_t number = hr_versions_inline(&limiter->versions, &rule, limiter->inline_key, limiter->sweep.pass);
    return number == 0 ? NULL : &limiter->versions.versions[number];
}

/* The current version of the limit that a record belongs to, or NULL. */
static struct hr_version *version_of(struct hr_limiter *limiter, struct hr_id128 limit_id, uint8_t algorithm)
{
    uint16_t number = hr_versions_in_force(&limiter->versions, limit_id);
    struct hr_version *version = &limiter->versions.versions[number];
    bool is_known = number != 0 && hr_algorithm_is_same((enum hr_algorithm)algorithm, version->rule.algorithm);
    return is_known ? version : NULL;
}

static uint16_t base_of(const struct hr_limiter *limiter, const struct hr_counter_snapshot *snapshot)
{
    return hr_versions_matching(&limiter->versions, snapshot->limit.lo, (enum hr_algorithm)snapshot->algorithm,
                                snapshot->shape);
}

/* The same for a counter, but returns the variant that it was saved under (hr_version_stored_id). */
static struct hr_version *variant_of(struct hr_limiter *limiter, const struct hr_counter_snapshot *snapshot)
{
    struct hr_versions *versions = &limiter->versions;
    uint16_t number = base_of(limiter, snapshot);
    struct hr_version *base = &versions->versions[number];
    if (number != 0 && hr_limit_id_is_cap_number(snapshot->limit.lo)) {
        return base;
    }
    const struct hr_rule numbers = {
        .capacity = snapshot->limit.hi ^ base->limit_id.hi, .rate = snapshot->rate, .period_ns = snapshot->period_ns};
    if (number == 0 || numbers.capacity > HR_COST_MAX) {
        return NULL;
    }
    if (snapshot->algorithm == HR_STRIKES) {
        return hr_versions_strikes(versions, base, limiter->sweep.pass);
    }
    return numbers.capacity == 0 ? base : hr_versions_variant_or_base(versions, base, &numbers, limiter->sweep.pass);
}

/* Finds or inserts the counter's cell, and clears it. NULL: no room. */
static struct hr_cell *fresh_cell(struct hr_limiter *limiter, struct hr_id128 id, const struct hr_version *version,
                                  const struct hr_context *context)
{
    struct hr_cell *cell = hr_table_find(&limiter->table, id);
    if (cell == NULL) {
        return hr_room_insert_cell(limiter, id, version);
    }
    hr_state_clear(&cell->state, &hr_cell_version(limiter, cell)->rule, context);
    hr_cell_set_version(limiter, cell, version);
    return cell;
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

void hr_limiter_note_flipped(struct hr_limiter *limiter, struct hr_cell *cell, bool is_flipped)
{
    cell->flags = (uint16_t)((cell->flags & ~HR_CELL_FLIPPED) | (is_flipped ? HR_CELL_FLIPPED : 0));
    if (is_flipped) {
        limiter->changes.has_flipped = true;
        hr_cell_note_imported(limiter, cell, hr_cell_version(limiter, cell));
    }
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

void hr_limiter_prepare_restore(const struct hr_limiter *limiter, struct hr_id128 counter)
{
    hr_table_prefetch(&limiter->table, counter);
}

void hr_limiter_restore_forgotten(struct hr_limiter *limiter, struct hr_id128 counter, struct hr_now now)
{
    struct hr_context context = hr_limiter_context(limiter, hr_limiter_set_time(limiter, now));
    struct hr_cell *cell = hr_limiter_find_forgotten(limiter, counter);
    limiter->changes.is_loading = true;
    if (cell != NULL && !hr_previous_rescue(limiter, cell)) {
        hr_cell_erase(limiter, cell, &context);
    }
    limiter->changes.is_loading = false;
}

/* Claims the log blocks that the snapshot needs in addition to those that the counter holds. */
static bool make_log_room(struct hr_limiter *limiter, const struct hr_counter_snapshot *snapshot,
                          const struct hr_version *version)
{
    const struct hr_cell *cell = hr_table_find(&limiter->table, snapshot->id);
    uint32_t needed = (snapshot->entry_count + HR_LOG_BLOCK_ENTRIES - 1) / HR_LOG_BLOCK_ENTRIES;
    uint32_t held = 0;
    if (cell != NULL && hr_algorithm_has_log(hr_cell_version(limiter, cell)->rule.algorithm)) {
        const struct hr_sliding_log *log = &cell->state.sliding_log;
        held = log->head == 0 ? 0 : log->head == log->tail ? 1 : 2; /* 2 stands for two or more */
    }
    return needed <= held || hr_room_claim(limiter, snapshot->id, version, HR_POOL_LOG_BLOCKS, needed - held);
}
static_assert(HR_SNAPSHOT_ENTRIES_MAX <= 2 * HR_LOG_BLOCK_ENTRIES, "a restored log needs at most two blocks");

void hr_limiter_charge_reserved(struct hr_cell *cell, struct hr_version *version, uint64_t units,
                                struct hr_context *context)
{
    const struct hr_rule *rule = &version->rule;
    if (units == 0 || hr_id_is_previous(cell->id)) {
        return;
    }
    hr_context_select(context, version);
    cell->flags |= hr_algorithm_has_calendar(rule->algorithm) ? HR_CELL_ASSUMED : 0;
    if (hr_previous_is_due(cell, version, context)) { /* closing ends a reserve, so they were not spent later */
        cell->state.quota.used = hr_min(cell->state.quota.used + units, HR_COST_MAX);
        return;
    }
    hr_state_advance(&cell->state, rule, context);
    /* The former owner cannot have spent more than was left. A bucket may also have had a fraction of a token. */
    uint64_t left = hr_state_remaining(&cell->state, rule, context) + hr_algorithm_is_bucket(rule->algorithm);
    left = version->has_terms || version->base != 0 ? units : left; /* terms may have allowed more since */
    hr_usage_note_earlier(cell, version, hr_min(units, left), context);
    (void)hr_state_book(&cell->state, rule, hr_min(units, left), context);
}

/* The version is made from the snapshot's numbers, so they are validated first. */
static enum hr_err check_dormant(struct hr_limiter *limiter, const struct hr_counter_snapshot *snapshot,
                                 struct hr_version **ret_version)
{
    const enum hr_algorithm algorithm = (enum hr_algorithm)snapshot->algorithm;
    bool has_valid_period = hr_algorithm_has_calendar(algorithm) ? snapshot->rate <= HR_ANCHORED_MONTH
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
    (*ret_version)->keeps_previous |= hr_quota_snapshot_has(snapshot, HR_QUOTA_SAVED_KEEPS_PREVIOUS);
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

void hr_limiter_decode_snapshot(const struct hr_counter_snapshot *snapshot, struct hr_version *version,
                                int64_t elapsed_ns, struct hr_context *context, union hr_state *state)
{
    elapsed_ns = hr_clamp_time(hr_defect(RESTORE_DRAINS) ? 2 * elapsed_ns : elapsed_ns);
    hr_ns saved_at = hr_clamp_time(snapshot->saved_at);
    bool is_in_bounds = elapsed_ns < HR_TIME_NS_MAX - saved_at;
    const struct hr_restoring saved = {
        .snapshot = snapshot,
        .rule = {.capacity = version->rule.capacity, .rate = snapshot->rate, .period_ns = snapshot->period_ns},
        .at = hr_clamp_time(context->now.steady - elapsed_ns),
        .old_now = is_in_bounds ? saved_at + elapsed_ns : HR_TIME_NS_MAX,
    };
    hr_context_select(context, version);
    hr_algorithm(version->rule.algorithm)->restore(state, &version->rule, &saved, context);
    if (!hr_version_moves_when_charged(version)) {
        hr_state_advance(state, &version->rule, context);
    }
}

/* Before protocol level 3 snapshots have no shape, so a counter that has records of both kinds has two dormant ids. */
static void erase_shapeless(struct hr_limiter *limiter, const struct hr_counter_snapshot *snapshot,
                            const struct hr_context *context)
{
    const enum hr_algorithm algorithm = (enum hr_algorithm)snapshot->algorithm;
    struct hr_id128 id = snapshot->id;
    id.lo ^= hr_dormant_id_mask(algorithm, snapshot->shape) ^ hr_dormant_id_mask(algorithm, 0);
    struct hr_cell *cell = hr_table_find(&limiter->table, id);
    if (cell != NULL && cell->reserve == 0) {
        hr_cell_erase(limiter, cell, context);
    }
}

enum hr_err hr_limiter_restore_state(struct hr_limiter *limiter, const struct hr_counter_snapshot *snapshot,
                                     int64_t elapsed_ns, struct hr_context *context, struct hr_cell **ret_cell)
{
    struct hr_version *version = NULL;
    enum hr_err err = hr_limiter_check_snapshot(limiter, snapshot, &version);
    if (err != HR_OK) {
        return err;
    }
    if (snapshot->is_dormant && snapshot->shape != 0) {
        erase_shapeless(limiter, snapshot, context);
    }
    if (hr_algorithm_has_log(version->rule.algorithm) && !make_log_room(limiter, snapshot, version)) {
        return hr_room_error(limiter, version);
    }
    struct hr_cell *old = version->keeps_previous ? hr_table_find(&limiter->table, snapshot->id) : NULL;
    if (old != NULL && old->state.quota.period != (int64_t)snapshot->words[0]) {
        (void)hr_previous_rescue(limiter, old);
    }
    struct hr_cell *cell = fresh_cell(limiter, snapshot->id, version, context);
    if (cell == NULL) {
        return hr_room_error(limiter, version);
    }
    cell->flags = (uint16_t)(HR_CELL_STORED | limiter->changes.refresh.mark);
    if (hr_quota_snapshot_has(snapshot, HR_QUOTA_SAVED_ASSUMED)) {
        cell->flags |= HR_CELL_ASSUMED;
    }
    hr_usage_restore(&limiter->usage, cell, snapshot, context->now.steady);
    hr_limiter_decode_snapshot(snapshot, version, elapsed_ns, context, &cell->state);
    hr_usage_follow_clock(&limiter->usage, cell, snapshot,
                          hr_clamp_time(context->now.steady - hr_clamp_time(elapsed_ns)));
    *ret_cell = cell;
    return HR_OK;
}

enum hr_err hr_limiter_restore(struct hr_limiter *limiter, const struct hr_counter_snapshot *snapshot,
                               int64_t elapsed_ns, struct hr_now now)
{
    struct hr_context context = hr_limiter_context(limiter, hr_limiter_set_time(limiter, now));
    struct hr_cell *cell = NULL;
    struct hr_counter_snapshot buffer;
    if (snapshot->usage_bytes > 0 && limiter->usage.regions.ignores_store) {
        return HR_E_NOT_FOUND;
    }
    const struct hr_counter_snapshot *local = hr_limiter_localize(limiter, snapshot, &buffer);
    limiter->changes.is_loading = true;
    enum hr_err err = hr_limiter_restore_state(limiter, local, elapsed_ns, &context, &cell);
    limiter->changes.is_loading = false;
    if (cell != NULL) { /* assume that the reserved units were all spent */
        hr_limiter_charge_reserved(cell, hr_cell_version(limiter, cell), snapshot->reserved_units, &context);
        hr_limiter_note_flipped(limiter, cell, local != snapshot);
        if (snapshot->shape != 0 && snapshot->shape != hr_cell_version(limiter, cell)->shape) { /* another scope */
            hr_cell_note_imported(limiter, cell, hr_cell_version(limiter, cell));
        }
    }
    return err;
}

/* Finds or inserts the cell of a concurrency counter, and keeps its leases. Clears a cell that another limit of the
 * same name left behind, whose state is not a list of leases. NULL: no room. */
static struct hr_cell *cell_of_leases(struct hr_limiter *limiter, struct hr_id128 id, const struct hr_version *version,
                                      struct hr_context *context)
{
    struct hr_cell *cell = hr_table_find(&limiter->table, id);
    if (cell == NULL) {
        return fresh_cell(limiter, id, version, context);
    }
    if (!hr_limiter_is_of_limit(limiter, hr_cell_update(limiter, cell, context), version)) {
        cell = fresh_cell(limiter, id, version, context);
        hr_cell_note_converted(limiter, cell, version);
    }
    return cell;
}

enum hr_err hr_limiter_restore_lease(struct hr_limiter *limiter, const struct hr_lease_snapshot *snapshot,
                                     int64_t elapsed_ns, struct hr_now now)
{
    now = hr_limiter_set_time(limiter, now);
    struct hr_context context = hr_limiter_context(limiter, now);
    struct hr_version *version = version_of(limiter, snapshot->limit, HR_CONCURRENCY);
    int64_t remaining_ns = snapshot->remaining_ns - hr_clamp_time(elapsed_ns);
    if (version == NULL || remaining_ns <= 0 || hr_lease_find(&limiter->leases, snapshot->id) != 0) {
        return HR_E_NOT_FOUND;
    }
    if (snapshot->slots < 1 || snapshot->slots > HR_COST_MAX || remaining_ns > HR_PERIOD_NS_MAX) {
        return HR_E_CORRUPT;
    }
    /* An enforced limit may use even the last free lease, because the slots are already held. */
    bool has_room = hr_room_claim(limiter, snapshot->counter, version, HR_POOL_LEASES, 1);
    if (!has_room && hr_room_error(limiter, version) == HR_E_NOT_FOUND) {
        return HR_E_NOT_FOUND;
    }
    struct hr_cell *cell = cell_of_leases(limiter, snapshot->counter, version, &context);
    if (cell == NULL || !hr_lease_pool_has_room_for(&limiter->leases, snapshot->id)) {
        return hr_room_error(limiter, version);
    }
    struct hr_rule remaining_rule = version->rule; /* with the remaining ttl */
    remaining_rule.ttl_ns = (uint64_t)remaining_ns;
    struct hr_grant grant = {
        .lease = snapshot->id, .counter = snapshot->counter, .account = version->account, .is_saved = true};
    uint32_t lease = hr_concurrency_take(&cell->state.concurrency, &remaining_rule, &limiter->leases, snapshot->slots,
                                         grant, context.now.steady);
    limiter->leases.leases[lease].granted_at -= snapshot->age_ns + hr_clamp_time(elapsed_ns);
    return HR_OK;
}
