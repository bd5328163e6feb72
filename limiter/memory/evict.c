#include "limiter/memory/evict.h"

#include "base/u128.h"
#include "limiter/memory/cell.h"

/* The sample grows to the larger size while even its least-spent counter has used half of its limit. */
#define SAMPLE_MIN 16
#define SAMPLE_MAX 128

#define START_TRIES_MAX 32

struct sample {
    const struct hr_eviction *eviction;
    struct hr_context context;
    uint32_t count;
    struct hr_cell *least;
    uint64_t spent, capacity; /* of `least` */
};

static bool is_complete(const struct sample *sample)
{
    uint32_t size = sample->spent == 0 ? 1 : 2 * sample->spent < sample->capacity ? SAMPLE_MIN : SAMPLE_MAX;
    return sample->count >= size;
}

static bool is_target(const struct hr_limiter *limiter, const struct hr_eviction *eviction, uint16_t account)
{
    return limiter->budget.accounts[account].retention == eviction->retention &&
           (eviction->account == 0 || eviction->account == account);
}

static bool is_in_use(const struct hr_eviction *eviction, struct hr_id128 id)
{
    if (eviction->keep_all == NULL) {
        return hr_id128_equal(eviction->keep, id);
    }
    for (uint32_t i = 0; i < eviction->keep_all->count; i++) {
        if (hr_id128_equal(eviction->keep_all->at[i].id, id)) {
            return true;
        }
    }
    return false;
}

static bool is_candidate(const struct hr_limiter *limiter, const struct hr_eviction *eviction,
                         const struct hr_cell *cell)
{
    const struct hr_version *version = hr_cell_version(limiter, cell);
    return is_target(limiter, eviction, hr_cell_account(limiter, cell)) && !hr_version_is_strict(version) &&
           cell->reserve == 0 &&
           (eviction->pool != HR_POOL_LOG_BLOCKS || hr_algorithm_has_log(version->rule.algorithm)) &&
           !is_in_use(eviction, cell->id);
}

/* Counters are compared by the fraction of their limit that they have spent. */
static void consider(struct hr_limiter *limiter, struct sample *sample, struct hr_cell *cell)
{
    if (cell == NULL || !is_candidate(limiter, sample->eviction, hr_table_settle(&limiter->table, cell))) {
        return;
    }
    const struct hr_version *version = hr_cell_update(limiter, cell, &sample->context);
    uint64_t spent = version == NULL ? 0 : hr_state_spent(&cell->state, &version->rule, &sample->context);
    uint64_t capacity = version == NULL ? 1 : version->rule.capacity;
    if (version != NULL && version->rule.algorithm == HR_STRIKES && !version->is_dormant) {
        /* It counts as fully spent while a step is in effect. */
        capacity = limiter->set->limits[version->limit].penalty->steps[0].after;
        spent += hr_strikes_is_sanctioned(&cell->state.strikes) ? capacity : 0;
    }
    if (spent > 0 && (cell->flags & HR_CELL_HALF_SPENT) != 0) {
        spent = capacity;
    }
    if (sample->count++ == 0 ||
        !hr_u128_le(hr_u128_mul(sample->spent, capacity), hr_u128_mul(spent, sample->capacity))) {
        sample->least = cell;
        sample->spent = spent;
        sample->capacity = capacity;
    }
}

/* Every counter must be an equally likely start. A rotating cursor, or a start in a gap, would evict as much from
 * sparse parts of the table as from dense ones, whose runs would then grow without bound. */
static uint64_t random_start(struct hr_limiter *limiter, const struct hr_eviction *eviction)
{
    uint64_t at, tries = 0;
    do {
        at = hr_rng_below(&limiter->rng, hr_table_cell_count(&limiter->table));
    } while (++tries < START_TRIES_MAX && !is_candidate(limiter, eviction, &limiter->table.cells[at]));
    return at;
}

/* Neighbours in the table are unrelated, since ids are hashes. */
static void sample_table(struct hr_limiter *limiter, struct sample *sample)
{
    uint64_t count = hr_table_cell_count(&limiter->table);
    uint64_t at = random_start(limiter, sample->eviction);
    for (uint64_t i = 0, seen = 0; i < count && seen < HR_EVICT_SCAN_MAX && !is_complete(sample); i++) {
        struct hr_cell *cell = &limiter->table.cells[at];
        /* Empty cells do not count if the table itself is full: its tail and absent partitions are long gaps. */
        seen += cell->version != 0 || sample->eviction->pool != HR_POOL_COUNTERS;
        consider(limiter, sample, cell);
        at = at + 1 < count ? at + 1 : 0;
    }
}

static struct hr_cell *random_holder(struct hr_limiter *limiter, const struct hr_eviction *eviction)
{
    if (eviction->pool == HR_POOL_LEASES) {
        const struct hr_lease *lease = &limiter->leases.leases[hr_rng_below(&limiter->rng, limiter->leases.fresh)];
        return is_target(limiter, eviction, lease->account) ? hr_table_find(&limiter->table, lease->counter) : NULL;
    }
    const struct hr_log_block *block = &limiter->logs.blocks[hr_rng_below(&limiter->rng, limiter->logs.fresh)];
    return is_target(limiter, eviction, block->account) ? hr_table_find_prefix(&limiter->table, block->counter_prefix)
                                                        : NULL;
}

/* The counters that hold blocks or leases may be rare in the table, so they are found from the pool. */
static void sample_pool(struct hr_limiter *limiter, struct sample *sample)
{
    for (uint32_t i = 0; i < HR_EVICT_SCAN_MAX && !is_complete(sample); i++) {
        consider(limiter, sample, random_holder(limiter, sample->eviction));
    }
}

/* Eviction never waits for the store. A record that is not deleted stays valid, and is dropped when the store's log is
 * folded. */
static void drop(struct hr_limiter *limiter, struct hr_cell *cell, const struct hr_context *context)
{
    hr_cell_forget_record(limiter, cell);
    hr_cell_erase(limiter, cell, context);
}

bool hr_evict_one(struct hr_limiter *limiter, const struct hr_eviction *eviction, struct hr_now now)
{
    struct sample sample = {.eviction = eviction, .context = hr_limiter_context(limiter, now)};
    if (eviction->pool == HR_POOL_LOG_BLOCKS || eviction->pool == HR_POOL_LEASES) {
        sample_pool(limiter, &sample);
    }
    if (eviction->pool == HR_POOL_COUNTERS || (eviction->pool == HR_POOL_LOG_BLOCKS && !is_complete(&sample))) {
        sample_table(limiter, &sample);
    }
    if (sample.least == NULL) {
        return false;
    }
    const struct hr_version *version = hr_cell_version(limiter, sample.least);
    struct hr_budget_account *account = &limiter->budget.accounts[hr_cell_account(limiter, sample.least)];
    if (sample.spent > 0 &&
        account->evicted++ == account->marked_evicted) { /* so that a crash does not hide the loss */
        limiter->history.due_s = 0;
    }
    account->short_of = eviction->pool;
    /* A dormant counter's limit has no account that could tell. */
    if (sample.spent > 0 && version->is_dormant && hr_algorithm_has_calendar(version->rule.algorithm)) {
        hr_estimates_mark_counter(&limiter->estimates, sample.least->id, HR_CAUSE_FULL_MEMORY);
    }
    drop(limiter, sample.least, &sample.context);
    return true;
}
