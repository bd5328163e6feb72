#include "limiter/memory/room.h"

#include "base/assert.h"
#include "base/inline.h"
#include "limiter/memory/accounts.h"
#include "limiter/memory/evict.h"
#include "limiter/memory/returning.h"

/* Cells swept for each new counter while the table is over half full. If the sweep fell behind a flood, the cells ahead
 * of it would be overfull, and insertions there slow. */
#define SWEEP_CELLS_PER_INSERT 16

/* Shadow limits leave 1/n of a pool free. An evicted lease is free only once its end is saved, so enforced limits
 * cannot wait until the last unit is gone. */
#define SHADOWS_LEAVE 10

/* Units of each pool. */
struct need {
    uint32_t of[HR_POOLS];
};

static bool is_plentiful(const struct hr_limiter *limiter, enum hr_pool pool, uint32_t units)
{
    struct hr_pool_use use = hr_limiter_pool_use(limiter, pool);
    return use.used + units <= use.max - (limiter->sizes.never_evicts ? 0 : use.max / SHADOWS_LEAVE);
}

static bool is_free(const struct hr_limiter *limiter, enum hr_pool pool, uint32_t units)
{
    struct hr_pool_use use = hr_limiter_pool_use(limiter, pool);
    return use.used + units <= use.max;
}

static struct hr_budget_account *account_of(const struct hr_limiter *limiter, const struct hr_version *version)
{
    return &limiter->budget.accounts[version->account];
}

/* --- bookkeeping (budget.h) --- */

static bool has_margin(enum hr_pool pool)
{
    return pool == HR_POOL_COUNTERS || pool == HR_POOL_LOG_BLOCKS;
}

/* The slots of a fallback counter are a customer's, and count for their limit. */
static bool is_bookkeeping(const struct hr_version *version, enum hr_pool pool)
{
    return version->is_share && has_margin(pool);
}

static uint32_t unoccupied(const struct hr_limiter *limiter, enum hr_pool pool)
{
    return pool == HR_POOL_COUNTERS ? limiter->table.count_max - limiter->table.count
                                    : hr_log_pool_available(&limiter->logs);
}

/* True if customers and receipts can take these units, and still leave half of the margin to fallback counters. */
static bool leaves_half_of_margin(const struct hr_limiter *limiter, enum hr_pool pool, uint32_t units)
{
    const uint32_t margin = hr_pool_margin(hr_limiter_pool_use(limiter, pool).max);
    return unoccupied(limiter, pool) + limiter->budget.held[pool][HR_ACCOUNT_FALLBACK] >= units + margin - margin / 2;
}

/* The last step of every claim. Customers and receipts leave half of the margin, so if nothing is unoccupied, fallback
 * counters have at least that much. */
static bool vacate(struct hr_limiter *limiter, struct hr_eviction eviction, uint32_t units, struct hr_now now)
{
    eviction.retention = HR_RETAIN_BOOKKEEPING;
    eviction.account = HR_ACCOUNT_FALLBACK;
    while (has_margin(eviction.pool) && unoccupied(limiter, eviction.pool) < units) {
        if (!hr_evict_one(limiter, &eviction, now)) {
            return false;
        }
    }
    return true;
}

/* Receipts beyond the margin stop before the pool is tight, because a standby takes their copies for customers. */
static bool permits_receipt(const struct hr_limiter *limiter, enum hr_pool pool)
{
    const struct hr_pool_use use = hr_limiter_pool_use(limiter, pool);
    const bool is_within_margin = limiter->budget.held[pool][HR_ACCOUNT_RECEIPTS] < hr_pool_margin(use.max) / 2;
    return (is_within_margin && leaves_half_of_margin(limiter, pool, 1)) || !hr_pool_is_tight(use);
}

bool hr_room_permits_receipt(const struct hr_limiter *limiter, const struct hr_version *version)
{
    return permits_receipt(limiter, HR_POOL_COUNTERS) &&
           (!hr_algorithm_has_log(version->rule.algorithm) || permits_receipt(limiter, HR_POOL_LOG_BLOCKS));
}

/* --- one pool --- */

static bool is_permitted(struct hr_limiter *limiter, const struct hr_version *version, enum hr_pool pool,
                         enum hr_claim claim)
{
    struct hr_pool_use use = hr_limiter_pool_use(limiter, pool);
    hr_budget_observe(&limiter->budget, pool, use);
    return limiter->sizes.never_evicts || limiter->changes.is_loading || is_bookkeeping(version, pool) ||
           hr_budget_permits(&limiter->budget, version->account, pool, use, claim);
}

static bool evict_shadow(struct hr_limiter *limiter, struct hr_eviction eviction, struct hr_now now)
{
    uint64_t spare = limiter->budget.pressure[eviction.pool].spare;
    bool can_be_found = spare > 0 && spare * HR_EVICT_SCAN_MAX >= hr_limiter_pool_use(limiter, eviction.pool).used;
    eviction.retention = HR_RETAIN_SPARE;
    return can_be_found && hr_evict_one(limiter, &eviction, now);
}

static bool evict_enforced(struct hr_limiter *limiter, struct hr_eviction eviction, struct hr_now now)
{
    const struct hr_pressure *pressure = &limiter->budget.pressure[eviction.pool];
    eviction.retention = HR_RETAIN_HEAVY;
    eviction.account = pressure->victim;
    return pressure->evictable > 0 && hr_evict_one(limiter, &eviction, now);
}

/* Frees units for enforced limits. `eviction` names the pool and the counters to keep. */
static bool free_up(struct hr_limiter *limiter, struct hr_eviction eviction, uint32_t units, struct hr_now now)
{
    const enum hr_pool pool = eviction.pool;
    for (uint32_t i = 0; i < units && !limiter->sizes.never_evicts && !is_plentiful(limiter, pool, units); i++) {
        if (!evict_shadow(limiter, eviction, now) && !is_free(limiter, pool, units)) {
            (void)evict_enforced(limiter, eviction, now);
        }
    }
    return is_free(limiter, pool, units);
}

enum hr_err hr_room_error(const struct hr_limiter *limiter, const struct hr_version *version)
{
    return account_of(limiter, version)->retention == HR_RETAIN_SPARE ? HR_E_NOT_FOUND : HR_E_FULL;
}

static bool claim_for_customer(struct hr_limiter *limiter, struct hr_eviction eviction,
                               const struct hr_version *version, uint32_t units)
{
    const enum hr_pool pool = eviction.pool;
    if (version->is_dormant) {
        account_of(limiter, version)->refused += !is_free(limiter, pool, units);
        return is_free(limiter, pool, units);
    }
    if (account_of(limiter, version)->retention == HR_RETAIN_SPARE) {
        return is_plentiful(limiter, pool, units);
    }
    if (is_permitted(limiter, version, pool, HR_CLAIM_COPY) && free_up(limiter, eviction, units, limiter->now)) {
        return true;
    }
    /* The store does not say which of its counters were receipts, so any of them may take the room of one. */
    return limiter->changes.is_loading && has_margin(pool) && leaves_half_of_margin(limiter, pool, units);
}

bool hr_room_claim(struct hr_limiter *limiter, struct hr_id128 counter, const struct hr_version *version,
                   enum hr_pool pool, uint32_t units)
{
    const struct hr_eviction eviction = {.pool = pool, .keep = counter};
    return (is_bookkeeping(version, pool) || claim_for_customer(limiter, eviction, version, units)) &&
           vacate(limiter, eviction, units, limiter->now);
}

bool hr_room_permits_new_key(struct hr_limiter *limiter, const struct hr_version *version)
{
    return is_permitted(limiter, version, HR_POOL_COUNTERS, HR_CLAIM_NEW_KEY);
}

bool hr_room_permits_new_log(struct hr_limiter *limiter, const struct hr_version *version)
{
    return hr_room_permits_new_key(limiter, version) &&
           is_permitted(limiter, version, HR_POOL_LOG_BLOCKS, HR_CLAIM_NEW_KEY);
}

/* --- cells and reserves --- */

static struct hr_cell *insert(struct hr_limiter *limiter, struct hr_id128 id, const struct hr_version *version,
                              uint16_t flags)
{
    struct hr_cell *cell = hr_table_insert(&limiter->table, id, hr_limiter_version_number(limiter, version));
    if (cell != NULL) {
        cell->flags = flags;
        hr_held_add(limiter->budget.held[HR_POOL_COUNTERS], hr_cell_account(limiter, cell));
    }
    if (limiter->table.count > limiter->table.count_max / 2 && limiter->sweep.due < HR_SWEEP_CELLS_WHEN_SHORT) {
        limiter->sweep.due += SWEEP_CELLS_PER_INSERT;
    }
    return cell;
}

struct hr_cell *hr_room_insert_cell(struct hr_limiter *limiter, struct hr_id128 id, const struct hr_version *version)
{
    return hr_room_claim(limiter, id, version, HR_POOL_COUNTERS, 1) ? insert(limiter, id, version, 0) : NULL;
}

struct hr_cell *hr_room_receipt(struct hr_limiter *limiter, struct hr_id128 id, const struct hr_version *version)
{
    const struct hr_eviction cells = {.pool = HR_POOL_COUNTERS}, blocks = {.pool = HR_POOL_LOG_BLOCKS};
    const uint32_t block_count = hr_algorithm_has_log(version->rule.algorithm) ? 2 : 0; /* one is its counter's */
    const bool is_new = hr_table_find(&limiter->table, id) == NULL;
    if ((is_new && !hr_room_permits_receipt(limiter, version)) || !vacate(limiter, cells, is_new, limiter->now) ||
        !vacate(limiter, blocks, block_count, limiter->now)) {
        return NULL;
    }
    return is_new ? insert(limiter, id, version, HR_CELL_RECEIPT) : hr_table_find(&limiter->table, id);
}

struct hr_cell *hr_room_cell(struct hr_limiter *limiter, struct hr_id128 id, const struct hr_version *version)
{
    struct hr_cell *cell = hr_table_find(&limiter->table, id);
    return cell != NULL ? cell : hr_room_insert_cell(limiter, id, version);
}

struct hr_cell *hr_room_for_booking(struct hr_limiter *limiter, struct hr_cell *cell, struct hr_context *context)
{
    const struct hr_version *version = hr_cell_version(limiter, cell);
    const struct hr_id128 id = cell->id;
    context->booked_prefix = (uint32_t)(id.hi >> 32);
    struct hr_room needed = hr_state_needs_room(&cell->state, &version->rule, context);
    bool is_first_lease = needed.leases > 0 && hr_state_is_untouched(&cell->state, &version->rule, context);
    enum hr_pool pool = is_first_lease ? HR_POOL_LEASES : HR_POOL_LOG_BLOCKS;
    if (needed.log_blocks == 0 && !is_first_lease) {
        return cell;
    }
    return hr_room_claim(limiter, id, version, pool, 1) ? hr_table_find(&limiter->table, id) : NULL;
}

void hr_room_add_reserve(struct hr_limiter *limiter, struct hr_cell *cell)
{
    hr_assert(cell->reserve == 0);
    cell->reserve = hr_reserve_new(&limiter->reserves, cell->id);
    if (cell->reserve != 0) {
        uint16_t account = hr_cell_version(limiter, cell)->account;
        limiter->reserves.reserves[cell->reserve].account = account;
        hr_held_add(limiter->reserves.held, account);
    }
}

/* --- requests --- */

static bool lacks_reserve(const struct hr_limiter *limiter, const struct hr_touched *touched)
{
    return touched->mode == HR_ENFORCE && hr_limiter_is_reserved(limiter, touched->version) &&
           limiter->sizes.reserves_max > 0 && (touched->cell == NULL || touched->cell->reserve == 0);
}

/* The most that charging a counter can take. */
static struct need most_needed(const struct hr_limiter *limiter, const struct hr_touched *touched)
{
    const enum hr_algorithm algorithm = touched->version->rule.algorithm;
    if (!hr_version_has_cell(touched->version)) {
        return (struct need){{0}};
    }
    return (struct need){{
        [HR_POOL_COUNTERS] = touched->cell == NULL,
        [HR_POOL_LOG_BLOCKS] = hr_algorithm_has_log(algorithm),
        [HR_POOL_LEASES] = hr_algorithm_has_leases(algorithm),
        [HR_POOL_RESERVES] = lacks_reserve(limiter, touched),
    }};
}

/* Finds the cells, and notes whether a charge could draw on any pool. */
static void find_all(struct hr_limiter *limiter, struct hr_resolved *resolved)
{
    bool draws = false;
    for (uint32_t i = 0; i < resolved->count; i++) {
        struct hr_touched *touched = &resolved->at[i];
        const enum hr_algorithm algorithm = touched->version->rule.algorithm;
        bool has_cell = hr_version_has_cell(touched->version);
        touched->cell = has_cell ? hr_table_find(&limiter->table, touched->id) : NULL;
        draws |= has_cell && (touched->cell == NULL || hr_algorithm_has_log(algorithm) ||
                              hr_algorithm_has_leases(algorithm) || lacks_reserve(limiter, touched));
    }
    resolved->draws_room = draws;
}

static bool may_be_refused(const struct hr_limiter *limiter, const struct hr_resolved *resolved,
                           const struct hr_touched *touched)
{
    if (account_of(limiter, touched->version)->retention != HR_RETAIN_ALWAYS && !limiter->sizes.never_evicts) {
        return false;
    }
    const struct need need = most_needed(limiter, touched);
    for (enum hr_pool pool = 0; pool < HR_POOLS; pool++) {
        if (need.of[pool] > 0 && !is_plentiful(limiter, pool, resolved->count)) {
            return true;
        }
    }
    return false;
}

void hr_room_locate(struct hr_limiter *limiter, struct hr_resolved *resolved, struct hr_now now)
{
    find_all(limiter, resolved);
    for (uint32_t i = 0; resolved->draws_room && i < resolved->count; i++) {
        if (may_be_refused(limiter, resolved, &resolved->at[i])) {
            hr_sweep_cells(limiter, HR_SWEEP_CELLS_WHEN_SHORT, now);
            find_all(limiter, resolved);
            return;
        }
    }
}

static void count_refusal(struct hr_limiter *limiter, const struct hr_touched *touched, enum hr_pool pool)
{
    struct hr_budget_account *account = account_of(limiter, touched->version);
    account->refused++;
    account->short_of = pool;
}

/* Only a key that would be refused as a new one is looked up among those of the last period. */
static bool permits_key(struct hr_limiter *limiter, const struct hr_touched *touched, enum hr_pool pool)
{
    const struct hr_version *version = touched->version;
    if (touched->cell != NULL) {
        return is_permitted(limiter, version, pool, HR_CLAIM_KNOWN_KEY);
    }
    if (is_permitted(limiter, version, pool, HR_CLAIM_NEW_KEY)) {
        return true;
    }
    const struct hr_cell *previous = hr_returning_find(limiter, version, touched->id);
    if (previous == NULL) {
        return false;
    }
    return is_permitted(limiter, version, pool, HR_CLAIM_KNOWN_KEY) ||
           (is_permitted(limiter, version, pool, HR_CLAIM_HEAVY_KEY) && hr_returning_is_heavy(limiter, previous));
}

/* The request's total need of each pool, and one counter that needs it. */
struct claims {
    struct need total;
    const struct hr_touched *by[HR_POOLS];
};

/* Adds a counter's needs. False: the budget refuses them. */
static bool add_claim(struct hr_limiter *limiter, const struct hr_touched *touched, const struct hr_context *context,
                      struct claims *claims)
{
    struct need need = most_needed(limiter, touched);
    if (need.of[HR_POOL_LOG_BLOCKS] > 0) {
        need.of[HR_POOL_LOG_BLOCKS] = hr_state_needs_room(touched->state, &touched->version->rule, context).log_blocks;
    }
    for (enum hr_pool pool = 0; pool < HR_POOLS; pool++) {
        if (need.of[pool] == 0) {
            continue;
        }
        if (touched->mode == HR_SHADOW ? !is_plentiful(limiter, pool, claims->total.of[pool] + 1)
                                       : !permits_key(limiter, touched, pool)) {
            count_refusal(limiter, touched, pool);
            return false;
        }
        claims->total.of[pool]++;
        claims->by[pool] = touched;
    }
    return true;
}

bool hr_room_permits_looks(struct hr_limiter *limiter, const struct hr_resolved *resolved, bool is_peek,
                           const struct hr_context *context)
{
    struct claims claims = {0};
    for (uint32_t i = 0; i < resolved->count; i++) {
        const struct hr_touched *touched = &resolved->at[i];
        bool has_key_cost = touched->terms.has_cost && touched->limit->cost_count == 0;
        if (has_key_cost && (is_peek || touched->cost == 0) && touched->mode == HR_ENFORCE &&
            !add_claim(limiter, touched, context, &claims)) {
            return false;
        }
    }
    return true;
}

/* Finds the cells again after an insertion or eviction has moved them. */
static void find_again(struct hr_limiter *limiter, struct hr_resolved *resolved)
{
    for (uint32_t i = 0; i < resolved->count; i++) {
        struct hr_touched *touched = &resolved->at[i];
        if (hr_version_has_cell(touched->version)) {
            bool is_copy = touched->state == &touched->fresh;
            touched->cell = hr_table_find(&limiter->table, touched->id);
            touched->state = touched->cell == NULL || is_copy ? &touched->fresh : &touched->cell->state;
        }
    }
}

/* Nothing is evicted before every limit's claim is permitted. */
static bool claim_enforced(struct hr_limiter *limiter, struct hr_resolved *resolved, const struct hr_context *context,
                           struct claims *claims)
{
    for (uint32_t i = 0; i < resolved->count; i++) {
        const struct hr_touched *touched = &resolved->at[i];
        if (touched->is_charged && touched->mode == HR_ENFORCE && !add_claim(limiter, touched, context, claims)) {
            return false;
        }
    }
    uint32_t count = limiter->table.count;
    for (enum hr_pool pool = 0; pool < HR_POOLS; pool++) {
        const struct hr_eviction eviction = {.pool = pool, .keep_all = resolved};
        if (claims->by[pool] != NULL && !is_bookkeeping(claims->by[pool]->version, pool) &&
            !free_up(limiter, eviction, claims->total.of[pool], context->now)) {
            count_refusal(limiter, claims->by[pool], pool);
            limiter->sweep.due = HR_SWEEP_CELLS_WHEN_SHORT;
            return false;
        }
    }
    if (limiter->table.count != count) {
        find_again(limiter, resolved);
    }
    return true;
}

/* A new counter with keep_previous goes on a bill, so it gets room as an enforced one does. */
static bool claim_shadow(struct hr_limiter *limiter, struct hr_resolved *resolved, const struct hr_touched *touched,
                         const struct hr_context *context, struct claims *claims)
{
    if (!touched->version->keeps_previous || touched->cell != NULL) {
        return add_claim(limiter, touched, context, claims);
    }
    const struct hr_eviction eviction = {.pool = HR_POOL_COUNTERS, .keep_all = resolved};
    bool has_room = permits_key(limiter, touched, HR_POOL_COUNTERS) &&
                    free_up(limiter, eviction, claims->total.of[HR_POOL_COUNTERS] + 1, context->now);
    find_again(limiter, resolved);
    claims->total.of[HR_POOL_COUNTERS] += has_room;
    if (!has_room) {
        count_refusal(limiter, touched, HR_POOL_COUNTERS);
    }
    return has_room;
}

static enum hr_err insert_new(struct hr_limiter *limiter, struct hr_resolved *resolved)
{
    for (uint32_t i = 0; i < resolved->count; i++) {
        const struct hr_touched *touched = &resolved->at[i];
        bool is_new = touched->is_charged && touched->cell == NULL && hr_version_has_cell(touched->version);
        if (is_new && insert(limiter, touched->id, touched->version, 0) == NULL) {
            return HR_E_FULL; /* the cells inserted so far are untouched, so the sweep drops them */
        }
    }
    find_again(limiter, resolved);
    return HR_OK;
}

HR_APART enum hr_err hr_room_make(struct hr_limiter *limiter, struct hr_resolved *resolved,
                                  const struct hr_context *context)
{
    struct claims claims = {0};
    if (!claim_enforced(limiter, resolved, context, &claims)) {
        return HR_E_FULL;
    }
    for (uint32_t i = 0; i < resolved->count; i++) {
        struct hr_touched *touched = &resolved->at[i];
        if (touched->is_charged && touched->mode == HR_SHADOW) { /* a shadow limit never changes the answer */
            touched->is_charged = claim_shadow(limiter, resolved, touched, context, &claims);
        }
    }
    const uint32_t count = limiter->table.count;
    bool has_room = true;
    for (enum hr_pool pool = 0; has_margin(pool); pool++) {
        const struct hr_eviction eviction = {.pool = pool, .keep_all = resolved};
        has_room = has_room && vacate(limiter, eviction, claims.total.of[pool], context->now);
    }
    if (limiter->table.count != count) {
        find_again(limiter, resolved);
    }
    if (!has_room) {
        return HR_E_FULL;
    }
    return claims.total.of[HR_POOL_COUNTERS] > 0 ? insert_new(limiter, resolved) : HR_OK;
}

bool hr_room_make_one(struct hr_limiter *limiter, struct hr_resolved *resolved, struct hr_touched *touched,
                      const struct hr_context *context)
{
    bool were_charged[HR_TOUCHED_MAX];
    uint32_t count = resolved->count;
    for (uint32_t i = 0; i < count; i++) {
        were_charged[i] = resolved->at[i].is_charged;
        resolved->at[i].is_charged = &resolved->at[i] == touched;
    }
    bool has_room = hr_room_make(limiter, resolved, context) == HR_OK && touched->is_charged;
    for (uint32_t i = 0; i < count; i++) {
        resolved->at[i].is_charged = were_charged[i];
    }
    return has_room;
}
