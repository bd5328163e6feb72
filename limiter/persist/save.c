#include "limiter/persist/save.h"

#include <assert.h>
#include <string.h>

#include "base/defect.h"
#include "limiter/limiter_state.h"
#include "limiter/loose/codec.h"
#include "limiter/memory/room.h"

bool hr_limiter_is_urgent(const struct hr_limiter *limiter)
{
    return limiter->forgotten.count >= HR_FORGOTTEN_MAX / 2 ||
           (limiter->reserves.is_urgent && hr_limiter_has_raises(limiter));
}

bool hr_limiter_wants_flush(const struct hr_limiter *limiter)
{
    return limiter->wants_flush;
}

bool hr_limiter_has_raises(const struct hr_limiter *limiter)
{
    return hr_reserve_first_wanted(&limiter->reserves) != 0;
}

bool hr_limiter_next_forgotten(struct hr_limiter *limiter, struct hr_id128 *ret_counter)
{
    struct hr_forgotten *forgotten = &limiter->forgotten;
    if (forgotten->count == 0) {
        return false;
    }
    *ret_counter = forgotten->ids[forgotten->first];
    forgotten->first = (forgotten->first + 1) % HR_FORGOTTEN_MAX;
    forgotten->count--;
    return true;
}

static void save_rule(const struct hr_rule *rule, struct hr_counter_snapshot *snapshot)
{
    snapshot->algorithm = (uint8_t)rule->algorithm;
    snapshot->rate = rule->rate;
    snapshot->period_ns = rule->period_ns;
}

bool hr_limiter_snapshot_of(struct hr_limiter *limiter, struct hr_cell *cell, struct hr_context *context,
                            struct hr_counter_snapshot *snapshot)
{
    struct hr_version *version = hr_limiter_bring_up_to_date(limiter, cell, context);
    if (version == NULL || hr_algorithm(version->rule.algorithm)->has_leases) {
        return false;
    }
    snapshot->id = cell->id;
    snapshot->limit = hr_version_stored_id(version);
    snapshot->saved_at = context->now.steady;
    snapshot->reserved_units = 0;
    snapshot->words[0] = snapshot->words[1] = snapshot->words[2] = 0;
    snapshot->entry_count = 0; /* the array is not cleared, for speed: most counters have no entries */
    save_rule(&version->rule, snapshot);
    hr_algorithm(version->rule.algorithm)->save(&cell->state, &version->rule, context, snapshot);
    snapshot->usage_bytes = 0;
    if (cell->flags & HR_CELL_USAGE) {
        hr_usage_save(&limiter->usage, cell, snapshot);
    }
    return true;
}

static bool save_cell(struct hr_limiter *limiter, struct hr_cell *cell, struct hr_context *context,
                      struct hr_counter_snapshot *snapshot)
{
    if (!hr_limiter_snapshot_of(limiter, cell, context, snapshot)) {
        return false;
    }
    cell->flags = (uint16_t)((cell->flags & ~HR_CELL_MARK) | HR_CELL_STORED | limiter->refresh.mark);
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
        bool is_saved = cell != NULL && !is_copy && save_cell(limiter, cell, &context, ret_snapshot);
        (void)hr_reserve_next_wanted(&limiter->reserves);
        if (is_saved) {
            uint64_t capacity = limiter->versions.versions[cell->version].rule.capacity;
            ret_snapshot->reserved_units = hr_reserve_raise(&limiter->reserves, index, capacity, now.steady);
            return true;
        }
    }
    return false;
}

/* The entry's version, and its debt in *ret_debt. NULL if the debt exceeds 64 bits; the counter then needs a
 * snapshot. */
static const struct hr_version *version_of_debt(struct hr_limiter *limiter, const struct hr_journal_entry *entry,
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
    struct hr_journal_entry *entry;
    uint32_t count = 0;
    while (count < HR_DEBTS_MAX && (entry = hr_journal_next(&limiter->journal)) != NULL) {
        const struct hr_version *version = version_of_debt(limiter, entry, saved_at, &ret_debts[count].debt);
        if (version == NULL) {
            hr_limiter_save_again(limiter, entry->id);
            continue;
        }
        if (shared != NULL && version != shared) {
            hr_journal_put_back(&limiter->journal);
            break;
        }
        shared = version;
        ret_debts[count++].id = entry->id;
    }
    if (shared != NULL) {
        ret_shared->limit = hr_version_stored_id(shared);
        ret_shared->saved_at = saved_at;
        save_rule(&shared->rule, ret_shared);
    }
    return count;
}

bool hr_limiter_has_many_debts(const struct hr_limiter *limiter)
{
    return hr_journal_is_filling(&limiter->journal);
}

/* The reserved units for a record, including those in flight, so that the record remains an upper bound. */
static uint64_t reserved_units_of(const struct hr_limiter *limiter, const struct hr_cell *cell)
{
    const struct hr_reserve *reserve = &limiter->reserves.reserves[cell->reserve];
    return cell->reserve == 0 ? 0 : reserve->left + reserve->asked;
}

void hr_limiter_spill_notes(struct hr_limiter *limiter)
{
    const struct hr_journal_entry *entry;
    while ((entry = hr_journal_next(&limiter->journal)) != NULL) {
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
            ret_snapshot->reserved_units = reserved_units_of(limiter, cell);
            return true;
        }
    }
    limiter->wants_flush = false;
    return false;
}

void hr_limiter_end_reserves(struct hr_limiter *limiter)
{
    uint64_t count = hr_table_cell_count(&limiter->table);
    for (uint64_t i = 0; i < count; i++) {
        struct hr_cell *cell = &limiter->table.cells[i];
        if (cell->reserve != 0 && !limiter->reserves.reserves[cell->reserve].is_copy) {
            cell->reserve = 0;
            hr_table_mark_dirty(&limiter->table, cell);
        }
    }
    hr_reserve_pool_init(&limiter->reserves, limiter->reserves.reserves, limiter->reserves.reserve_count);
    limiter->reserves.held = limiter->budget.held[HR_POOL_RESERVES];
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
            .limit = cell == NULL ? (struct hr_id128){0, 0} : limiter->versions.versions[cell->version].limit_id,
            .slots = lease.slots,
            .remaining_ns = lease.expires_at > now.steady ? lease.expires_at - now.steady : 0,
            .saved_at = now.steady,
        };
        if (cell != NULL) {
            ret_snapshot->age_ns =
                hr_concurrency_saved_age(&lease, &limiter->versions.versions[cell->version].rule, now.steady);
        }
        return true;
    }
    return false;
}

void hr_limiter_finish_raises(struct hr_limiter *limiter, bool is_stored, hr_ns now)
{
    hr_reserve_finish_raises(&limiter->reserves, is_stored, now > limiter->steady ? now : limiter->steady);
}

void hr_limiter_save_again(struct hr_limiter *limiter, struct hr_id128 counter)
{
    struct hr_cell *cell = hr_table_find(&limiter->table, counter);
    if (cell != NULL) {
        hr_table_mark_dirty(&limiter->table, cell);
    }
}

/* If the queue is full, the old record stays until the log is compacted. At worst it overstates spending. */
void hr_limiter_forget_again(struct hr_limiter *limiter, struct hr_id128 counter)
{
    struct hr_forgotten *forgotten = &limiter->forgotten;
    if (hr_table_find(&limiter->table, counter) == NULL && forgotten->count < HR_FORGOTTEN_MAX) {
        forgotten->ids[(forgotten->first + forgotten->count) % HR_FORGOTTEN_MAX] = counter;
        forgotten->count++;
    }
}

void hr_limiter_begin_refresh(struct hr_limiter *limiter)
{
    limiter->refresh = (struct hr_refresh){
        .mark = limiter->refresh.mark ^ HR_CELL_MARK, .pass = limiter->sweep_pass + 1, .is_going = true};
}

bool hr_limiter_is_refreshing(const struct hr_limiter *limiter)
{
    return limiter->refresh.is_going && (int32_t)(limiter->sweep_pass - limiter->refresh.pass) <= 0;
}

void hr_limiter_save_lease_again(struct hr_limiter *limiter, struct hr_id128 lease)
{
    uint32_t index = hr_lease_find(&limiter->leases, lease);
    if (index != 0) {
        hr_lease_mark_changed(&limiter->leases, index);
    }
}

/* A limit id is a keyed hash, so it does not collide with this value in practice. */
#define INLINE_MARK UINT64_C(0x6f6e207468652073)

struct hr_id128 hr_limiter_inline_mark(uint64_t capacity)
{
    return (struct hr_id128){capacity, INLINE_MARK};
}

static struct hr_version *inline_version_of(struct hr_limiter *limiter, const struct hr_counter_snapshot *snapshot)
{
    struct hr_rule rule = {.algorithm = (enum hr_algorithm)snapshot->algorithm,
                           .capacity = snapshot->limit.hi,
                           .rate = snapshot->rate,
                           .period_ns = snapshot->period_ns};
    if (!hr_algorithm_has_rate(rule.algorithm) || hr_rule_fault(&rule) != NULL) {
        return NULL;
    }
    uint16_t number = hr_versions_inline(&limiter->versions, &rule, limiter->inline_key, limiter->sweep_pass);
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

/* The same for a counter, but returns the variant that it was saved under (hr_version_stored_id). */
static struct hr_version *variant_of(struct hr_limiter *limiter, const struct hr_counter_snapshot *snapshot)
{
    struct hr_versions *versions = &limiter->versions;
    uint16_t number = hr_versions_named(versions, snapshot->limit.lo);
    struct hr_version *base = &versions->versions[number];
    const struct hr_rule numbers = {
        .capacity = snapshot->limit.hi ^ base->limit_id.hi, .rate = snapshot->rate, .period_ns = snapshot->period_ns};
    if (number == 0 || numbers.capacity > HR_COST_MAX) {
        return NULL;
    }
    if (snapshot->algorithm == HR_STRIKES) {
        return hr_versions_strikes(versions, base, limiter->sweep_pass);
    }
    if (!hr_algorithm_is_same((enum hr_algorithm)snapshot->algorithm, base->rule.algorithm)) {
        return NULL;
    }
    return numbers.capacity == 0 ? base : hr_versions_variant_or_base(versions, base, &numbers, limiter->sweep_pass);
}

/* Finds or inserts the counter's cell, and clears it. NULL: no room. */
static struct hr_cell *fresh_cell(struct hr_limiter *limiter, struct hr_id128 id, const struct hr_version *version,
                                  const struct hr_context *context)
{
    struct hr_cell *cell = hr_table_find(&limiter->table, id);
    if (cell == NULL) {
        return hr_limiter_insert_cell(limiter, id, version);
    }
    hr_state_clear(&cell->state, &limiter->versions.versions[cell->version].rule, context);
    hr_limiter_set_version(limiter, cell, version);
    return cell;
}

void hr_limiter_prepare_restore(const struct hr_limiter *limiter, struct hr_id128 counter)
{
    hr_table_prefetch(&limiter->table, counter);
}

void hr_limiter_restore_forgotten(struct hr_limiter *limiter, struct hr_id128 counter, struct hr_now now)
{
    struct hr_context context = hr_limiter_context(limiter, hr_limiter_set_time(limiter, now));
    struct hr_cell *cell = hr_table_find(&limiter->table, counter);
    if (cell != NULL) {
        hr_state_clear(&cell->state, &limiter->versions.versions[cell->version].rule, &context);
        hr_limiter_erase_cell(limiter, cell);
    }
}

/* Claims the log blocks that the snapshot needs in addition to those that the counter holds. */
static bool make_log_room(struct hr_limiter *limiter, const struct hr_counter_snapshot *snapshot,
                          const struct hr_version *version)
{
    const struct hr_cell *cell = hr_table_find(&limiter->table, snapshot->id);
    uint32_t needed = (snapshot->entry_count + HR_LOG_BLOCK_ENTRIES - 1) / HR_LOG_BLOCK_ENTRIES;
    uint32_t held = 0;
    if (cell != NULL && hr_algorithm(limiter->versions.versions[cell->version].rule.algorithm)->has_log) {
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
    if (units == 0) {
        return;
    }
    hr_context_select(context, version);
    hr_state_advance(&cell->state, rule, context);
    /* The former owner cannot have spent more than was left. A bucket may also have had a fraction of a token. */
    uint64_t left = hr_state_remaining(&cell->state, rule, context) + hr_algorithm_is_bucket(rule->algorithm);
    left = version->has_terms ? units : left; /* an override may have allowed more since */
    hr_usage_note_take(cell, version, units < left ? units : left, context);
    (void)hr_state_book(&cell->state, rule, units < left ? units : left, context);
}

enum hr_err hr_limiter_check_snapshot(struct hr_limiter *limiter, const struct hr_counter_snapshot *snapshot,
                                      struct hr_version **ret_version)
{
    struct hr_version *version =
        snapshot->limit.lo == INLINE_MARK ? inline_version_of(limiter, snapshot) : variant_of(limiter, snapshot);
    if (version == NULL) {
        return HR_E_NOT_FOUND;
    }
    const struct hr_algorithm_ops *ops = hr_algorithm(version->rule.algorithm);
    if (ops->has_leases || !ops->is_valid(snapshot) || !hr_usage_is_valid(snapshot)) {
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
    if (!hr_limiter_moves_when_charged(version)) {
        hr_state_advance(state, &version->rule, context);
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
    if (hr_algorithm(version->rule.algorithm)->has_log && !make_log_room(limiter, snapshot, version)) {
        return hr_room_error(limiter, version);
    }
    struct hr_cell *cell = fresh_cell(limiter, snapshot->id, version, context);
    if (cell == NULL) {
        return hr_room_error(limiter, version);
    }
    cell->flags = (uint16_t)(HR_CELL_STORED | limiter->refresh.mark);
    hr_usage_restore(&limiter->usage, cell, snapshot);
    hr_limiter_decode_snapshot(snapshot, version, elapsed_ns, context, &cell->state);
    *ret_cell = cell;
    return HR_OK;
}

enum hr_err hr_limiter_restore(struct hr_limiter *limiter, const struct hr_counter_snapshot *snapshot,
                               int64_t elapsed_ns, struct hr_now now)
{
    struct hr_context context = hr_limiter_context(limiter, hr_limiter_set_time(limiter, now));
    struct hr_cell *cell = NULL;
    limiter->is_loading = true;
    enum hr_err err = hr_limiter_restore_state(limiter, snapshot, elapsed_ns, &context, &cell);
    limiter->is_loading = false;
    if (cell != NULL) { /* assume that the reserved units were all spent */
        hr_limiter_charge_reserved(cell, &limiter->versions.versions[cell->version], snapshot->reserved_units,
                                   &context);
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
    if (!hr_limiter_is_of_limit(limiter, hr_limiter_bring_up_to_date(limiter, cell, context), version)) {
        cell = fresh_cell(limiter, id, version, context);
        hr_limiter_note_restated(limiter, cell, version);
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
