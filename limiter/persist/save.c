#include "limiter/persist/save.h"

#include "base/inline.h"
#include "limiter/loose/codec.h"
#include "limiter/memory/cell.h"
#include "limiter/memory/previous.h"
#include "limiter/persist/merge.h"
#include "limiter/persist/packing.h"

bool hr_limiter_is_urgent(const struct hr_limiter *limiter)
{
    return limiter->changes.forgotten.count >= HR_FORGOTTEN_MAX / 2 ||
           (limiter->reserves.is_urgent && hr_limiter_has_raises(limiter));
}

bool hr_limiter_wants_flush(const struct hr_limiter *limiter)
{
    return limiter->changes.wants_flush;
}

bool hr_limiter_has_raises(const struct hr_limiter *limiter)
{
    return hr_reserve_first_wanted(&limiter->reserves) != 0;
}

void hr_limiter_note_wake(struct hr_limiter *limiter)
{
    hr_reserve_begin_round(&limiter->reserves);
}

/* A dropped counter that exists again (say, its partition has returned) and is dirty gets no tombstone. The standby or
 * the store might get the tombstone without the snapshot that follows, and lose the whole count. */
bool hr_limiter_next_forgotten(struct hr_limiter *limiter, struct hr_id128 *ret_counter)
{
    struct hr_forgotten *forgotten = &limiter->changes.forgotten;
    while (forgotten->count > 0) {
        *ret_counter = forgotten->ids[forgotten->first];
        forgotten->first = (forgotten->first + 1) % HR_FORGOTTEN_MAX;
        forgotten->count--;
        struct hr_cell *cell = hr_table_find(&limiter->table, *ret_counter);
        if (cell == NULL || (cell->flags & HR_CELL_DIRTY) == 0) {
            return true;
        }
        cell->flags |= HR_CELL_STORED;
    }
    return false;
}

static void save_rule(const struct hr_version *version, struct hr_counter_snapshot *snapshot)
{
    const struct hr_rule *rule = &version->rule;
    snapshot->is_dormant = version->is_dormant;
    snapshot->may_owe = false;
    snapshot->shape = hr_algorithm_is_long_lived(rule->algorithm, rule->period_ns) ? version->shape : 0;
    snapshot->algorithm = (uint8_t)rule->algorithm;
    snapshot->rate = rule->rate;
    snapshot->period_ns = rule->period_ns;
}

static void save_quota_flags(const struct hr_cell *cell, const struct hr_version *version,
                             struct hr_counter_snapshot *snapshot)
{
    struct hr_saved_quota saved = hr_saved_quota_unpack(snapshot);
    saved.is_assumed = (cell->flags & HR_CELL_ASSUMED) != 0;
    saved.was_reset = (cell->flags & (HR_CELL_RESET | HR_CELL_USAGE)) == HR_CELL_RESET;
    saved.keeps_previous = version->keeps_previous;
    hr_saved_quota_pack(saved, snapshot);
}

bool hr_limiter_snapshot_of(struct hr_limiter *limiter, struct hr_cell *cell, struct hr_context *context,
                            struct hr_counter_snapshot *snapshot)
{
    struct hr_version *version = hr_cell_update(limiter, cell, context);
    if (version == NULL || hr_algorithm_has_leases(version->rule.algorithm)) {
        return false;
    }
    snapshot->id = cell->id;
    snapshot->limit = hr_version_stored_id(version);
    snapshot->saved_at = context->now.steady;
    snapshot->reserved_units = 0;
    hr_snapshot_clear_state(snapshot);
    save_rule(version, snapshot);
    hr_algorithm(version->rule.algorithm)->save(&cell->state, &version->rule, context, snapshot);
    if (hr_snapshot_is_quota(snapshot)) {
        save_quota_flags(cell, version, snapshot);
    }
    snapshot->usage_bytes = 0;
    if (cell->flags & HR_CELL_USAGE) {
        hr_usage_save(&limiter->usage, cell, snapshot);
    }
    return true;
}

/* Writes the reserve's period. A quota not charged in that period yet is in an older one; if empty, it is moved up. */
static void save_reserved_period(const struct hr_cell *cell, int64_t period, struct hr_counter_snapshot *snapshot)
{
    const struct hr_quota *quota = &cell->state.quota;
    struct hr_saved_quota saved = hr_saved_quota_unpack(snapshot);
    if (quota->period < period && quota->used == 0 && quota->recent == 0 && snapshot->usage_bytes == 0) {
        saved.period = period;
    }
    saved.has_reserved_period = true;
    saved.reserved_period = period;
    hr_saved_quota_pack(saved, snapshot);
}

void hr_limiter_save_reserve(struct hr_limiter *limiter, const struct hr_cell *cell,
                             struct hr_counter_snapshot *snapshot)
{
    snapshot->reserved_units = hr_reserve_bound(&limiter->reserves, cell->reserve);
    snapshot->may_owe = snapshot->reserved_units > 0 && limiter->reserves.reserves[cell->reserve].may_owe;
    if (snapshot->reserved_units == 0 || !hr_snapshot_is_quota(snapshot)) {
        return;
    }
    const struct hr_reserve *reserve = &limiter->reserves.reserves[cell->reserve];
    const bool is_over = hr_quota_is_over(&hr_cell_version(limiter, cell)->clock, reserve->period);
    if (is_over && !reserve->is_copy) { /* the units stay unspent, also if the clock steps back */
        hr_reserve_set_period(&limiter->reserves, cell->reserve, HR_RESERVE_NO_PERIOD);
        snapshot->reserved_units = 0;
    } else if (reserve->period != HR_RESERVE_NO_PERIOD) {
        save_reserved_period(cell, reserve->period, snapshot);
    }
}

HR_FLAT static bool save_cell(struct hr_limiter *limiter, struct hr_cell *cell, struct hr_context *context,
                              struct hr_counter_snapshot *snapshot)
{
    if (!hr_limiter_snapshot_of(limiter, cell, context, snapshot)) {
        return false;
    }
    hr_merge_save_recent(limiter, cell, hr_cell_version(limiter, cell), snapshot);
    cell->flags = (uint16_t)((cell->flags & ~HR_CELL_MARK) | HR_CELL_STORED | limiter->changes.refresh.mark);
    if ((cell->flags & HR_CELL_DELETED) != 0) { /* the next start must find both the count and its deletion */
        hr_cell_forget_record(limiter, cell);
    }
    return true;
}

bool hr_limiter_next_raise(struct hr_limiter *limiter, struct hr_now now, struct hr_counter_snapshot *ret_snapshot)
{
    now = hr_limiter_set_time(limiter, now);
    struct hr_context context = hr_limiter_context(limiter, now);
    uint32_t index;
    while ((index = hr_reserve_first_wanted(&limiter->reserves)) != 0) {
        struct hr_cell *cell = hr_table_find(&limiter->table, limiter->reserves.reserves[index].counter);
        /* Dequeue only after the snapshot is made, which may convert the counter and request a raise again. */
        bool is_copy = limiter->reserves.reserves[index].is_copy; /* it may have become a copy while queued */
        bool is_own = cell != NULL && cell->reserve == index;     /* the search may have flipped it (dormant.h) */
        bool is_saved = is_own && !is_copy && save_cell(limiter, cell, &context, ret_snapshot);
        (void)hr_reserve_next_wanted(&limiter->reserves);
        if (is_saved) {
            uint64_t capacity = hr_cell_version(limiter, cell)->rule.capacity;
            (void)hr_reserve_raise(&limiter->reserves, index, capacity, now.steady);
            hr_limiter_save_reserve(limiter, cell, ret_snapshot);
            return true;
        }
    }
    return false;
}

/* The entry's version, and its debt in *ret_debt. NULL if the debt exceeds 64 bits; the counter then needs a
 * snapshot. */
static const struct hr_version *version_of_debt(struct hr_limiter *limiter, const struct hr_debt_log_entry *entry,
                                                hr_ns saved_at, uint64_t *ret_debt)
{
    const struct hr_version *version = &limiter->versions.versions[entry->version];
    struct hr_u128 debt = hr_u128_sub_floor(entry->gcra.arrival, hr_u128_mul((uint64_t)saved_at, version->rule.rate));
    *ret_debt = debt.lo;
    return debt.hi == 0 ? version : NULL;
}

uint32_t hr_limiter_next_debts(struct hr_limiter *limiter, struct hr_now now, struct hr_counter_snapshot *ret_shared,
                               struct hr_debt ret_debts[HR_DEBTS_MAX])
{
    hr_ns saved_at = hr_limiter_set_time(limiter, now).steady;
    const struct hr_version *shared = NULL;
    struct hr_debt_log_entry *entry;
    uint32_t count = 0;
    while (count < HR_DEBTS_MAX && (entry = hr_debt_log_next(&limiter->changes.debt_log)) != NULL) {
        const struct hr_version *version = version_of_debt(limiter, entry, saved_at, &ret_debts[count].debt);
        if (version == NULL) {
            hr_limiter_save_again(limiter, entry->id);
            continue;
        }
        if (shared != NULL && version != shared) {
            hr_debt_log_put_back(&limiter->changes.debt_log);
            break;
        }
        shared = version;
        ret_debts[count++].id = entry->id;
    }
    if (shared != NULL) {
        ret_shared->limit = hr_version_stored_id(shared);
        ret_shared->saved_at = saved_at;
        save_rule(shared, ret_shared);
    }
    return count;
}

bool hr_limiter_has_many_debts(const struct hr_limiter *limiter)
{
    return hr_debt_log_is_filling(&limiter->changes.debt_log);
}

void hr_limiter_spill_notes(struct hr_limiter *limiter)
{
    const struct hr_debt_log_entry *entry;
    while ((entry = hr_debt_log_next(&limiter->changes.debt_log)) != NULL) {
        hr_limiter_save_again(limiter, entry->id);
    }
}

bool hr_limiter_next_changed(struct hr_limiter *limiter, struct hr_now now, struct hr_counter_snapshot *ret_snapshot)
{
    hr_limiter_spill_notes(limiter);
    struct hr_context context = hr_limiter_context(limiter, hr_limiter_set_time(limiter, now));
    struct hr_cell *cell;
    while ((cell = hr_table_next_dirty(&limiter->table)) != NULL) {
        if (cell->flags & HR_CELL_USAGE) {
            hr_usage_prepare_save(&limiter->usage, &limiter->table, cell);
        }
        bool is_saved = save_cell(limiter, cell, &context, ret_snapshot);
        cell->flags &= (uint16_t)~HR_CELL_DIRTY; /* after saving, which may convert the counter and mark it dirty */
        if (is_saved) {
            hr_limiter_save_reserve(limiter, cell, ret_snapshot);
            return true;
        }
    }
    limiter->changes.wants_flush = false;
    return false;
}

/* A counter whose limit is gone gets no new record, so the old one is deleted. Otherwise the next start would charge
 * its reserved units, if the name is back by then. */
static void replace_record(struct hr_limiter *limiter, struct hr_cell *cell)
{
    if (hr_versions_newest(&limiter->versions, hr_table_settle(&limiter->table, cell)->version) != 0) {
        hr_table_mark_dirty(&limiter->table, cell);
        return;
    }
    hr_cell_forget_record(limiter, cell);
    cell->flags &= (uint16_t)~(HR_CELL_STORED | HR_CELL_DIRTY);
}

void hr_limiter_end_reserves(struct hr_limiter *limiter)
{
    uint64_t count = hr_table_cell_count(&limiter->table);
    limiter->reserves.has_ended = true;
    hr_reserve_finish_raises(&limiter->reserves, false, limiter->now.steady);
    while (hr_reserve_first_wanted(&limiter->reserves) != 0) {
        (void)hr_reserve_next_wanted(&limiter->reserves);
    }
    for (uint64_t i = 0; i < count; i++) {
        struct hr_cell *cell = &limiter->table.cells[i];
        if (cell->reserve != 0 && !limiter->reserves.reserves[cell->reserve].is_copy) {
            hr_reserve_free(&limiter->reserves, cell->reserve);
            cell->reserve = 0;
            replace_record(limiter, cell);
        }
    }
}

bool hr_limiter_next_lease(struct hr_limiter *limiter, struct hr_now now, struct hr_lease_snapshot *ret_snapshot,
                           bool *ret_ended)
{
    now = hr_limiter_set_time(limiter, now);
    struct hr_lease lease;
    while (hr_lease_next_changed(&limiter->leases, &lease)) {
        const struct hr_cell *cell = hr_table_find(&limiter->table, lease.counter);
        if (cell == NULL && !lease.is_ended) {
            continue;
        }
        *ret_ended = lease.is_ended;
        *ret_snapshot = (struct hr_lease_snapshot){
            .id = lease.id,
            .counter = lease.counter,
            .limit = cell == NULL ? (struct hr_id128){0, 0} : hr_cell_version(limiter, cell)->limit_id,
            .slots = lease.slots,
            .remaining_ns = lease.expires_at > now.steady ? lease.expires_at - now.steady : 0,
            .saved_at = now.steady,
        };
        if (cell != NULL) {
            ret_snapshot->age_ns = hr_concurrency_saved_age(&lease, &hr_cell_version(limiter, cell)->rule, now.steady);
        }
        return true;
    }
    return false;
}

void hr_limiter_finish_raises(struct hr_limiter *limiter, bool is_stored, hr_ns now)
{
    hr_reserve_finish_raises(&limiter->reserves, is_stored, now > limiter->now.steady ? now : limiter->now.steady);
}

void hr_limiter_save_again(struct hr_limiter *limiter, struct hr_id128 counter)
{
    struct hr_cell *cell = hr_table_find(&limiter->table, counter);
    if (cell != NULL) {
        hr_table_mark_dirty(&limiter->table, cell);
    }
}

void hr_limiter_forget_again(struct hr_limiter *limiter, struct hr_id128 counter)
{
    const struct hr_cell *cell = hr_table_find(&limiter->table, counter);
    if (cell == NULL || (cell->flags & HR_CELL_DELETED) != 0) {
        hr_forgotten_add(&limiter->changes.forgotten, counter);
    }
}

void hr_limiter_begin_refresh(struct hr_limiter *limiter)
{
    limiter->changes.refresh = (struct hr_refresh){
        .mark = limiter->changes.refresh.mark ^ HR_CELL_MARK, .pass = limiter->sweep.pass + 1, .is_running = true};
}

bool hr_limiter_is_refreshing(const struct hr_limiter *limiter)
{
    return limiter->changes.refresh.is_running && (int32_t)(limiter->sweep.pass - limiter->changes.refresh.pass) <= 0;
}

void hr_limiter_save_lease_again(struct hr_limiter *limiter, struct hr_id128 lease)
{
    uint32_t index = hr_lease_find(&limiter->leases, lease);
    if (index != 0) {
        hr_lease_mark_changed(&limiter->leases, index);
    }
}
