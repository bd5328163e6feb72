#include "limiter/algorithm/sliding_log.h"

#include "base/assert.h"
#include "base/defect.h"
#include "base/minmax.h"
#include "limiter/algorithm/algorithm.h"
#include "limiter/memory/budget.h"

static_assert(sizeof(struct hr_log_block) == 256, "four cache lines");

void hr_log_pool_init(struct hr_log_pool *pool, struct hr_log_block *blocks, uint32_t block_count)
{
    *pool = (struct hr_log_pool){.blocks = blocks, .block_count = block_count, .fresh = 1};
}

uint32_t hr_log_pool_available(const struct hr_log_pool *pool)
{
    return pool->free_count + (pool->block_count - pool->fresh);
}

/* Prefers freed blocks to unused ones, so that memory is touched only when needed. */
static uint32_t allocate_block(struct hr_log_pool *pool)
{
    hr_assert(hr_log_pool_available(pool) > 0);
    uint32_t index = pool->free_head;
    if (index == 0) {
        index = pool->fresh++;
    } else {
        pool->free_head = pool->blocks[index].next;
        pool->free_count--;
    }
    pool->blocks[index] = (struct hr_log_block){.account = pool->account, .counter_prefix = pool->counter_prefix};
    hr_held_add(pool->held, pool->account);
    return index;
}

static void free_block(struct hr_log_pool *pool, uint32_t index)
{
    hr_held_remove(pool->held, pool->blocks[index].account);
    pool->blocks[index].account = 0;
    pool->blocks[index].next = pool->free_head;
    pool->free_head = index;
    pool->free_count++;
}

static void drop_oldest_block(struct hr_sliding_log *log, struct hr_log_pool *pool)
{
    hr_assert(pool->blocks[log->head].cost_sum <= log->used);
    uint32_t index = log->head;
    log->used -= pool->blocks[index].cost_sum;
    log->head = pool->blocks[index].next;
    if (log->head == 0) {
        log->tail = 0;
    }
    free_block(pool, index);
}

/* Drops the block's entries that are at least P old. Returns true if the block is then empty. */
static bool expire_block(struct hr_log_block *block, uint32_t *used, hr_ns expired_at)
{
    while (block->count > 0 && block->at_ns[block->first] <= expired_at) {
        uint32_t cost = block->cost[block->first];
        block->cost_sum -= cost;
        *used -= cost;
        block->first++;
        block->count--;
    }
    return block->count == 0;
}

void hr_sliding_log_advance(struct hr_sliding_log *log, const struct hr_rule *rule, struct hr_log_pool *pool, hr_ns now)
{
    hr_ns expired_at = now - (hr_ns)rule->period_ns;
    while (log->head != 0 && expire_block(&pool->blocks[log->head], &log->used, expired_at)) {
        drop_oldest_block(log, pool);
    }
}

/* The cost of the newest entry if its time is `now`, so that an admission can be added to it; else NULL. */
static uint32_t *newest_cost_of(const struct hr_sliding_log *log, const struct hr_log_pool *pool, hr_ns now)
{
    if (log->tail == 0) {
        return NULL;
    }
    struct hr_log_block *block = &pool->blocks[log->tail];
    if (block->count == 0) {
        return NULL;
    }
    uint32_t newest = block->first + block->count - 1U;
    return block->at_ns[newest] == now ? &block->cost[newest] : NULL;
}

bool hr_sliding_log_needs_block(const struct hr_sliding_log *log, const struct hr_log_pool *pool, hr_ns now)
{
    if (log->tail == 0) {
        return true;
    }
    const struct hr_log_block *block = &pool->blocks[log->tail];
    return block->first + block->count == HR_LOG_BLOCK_ENTRIES && newest_cost_of(log, pool, now) == NULL;
}

static void append_block(struct hr_sliding_log *log, struct hr_log_pool *pool)
{
    uint32_t index = allocate_block(pool);
    if (log->tail == 0) {
        log->head = index;
    } else {
        pool->blocks[log->tail].next = index;
    }
    log->tail = index;
}

void hr_sliding_log_take(struct hr_sliding_log *log, struct hr_log_pool *pool, uint64_t cost, hr_ns now)
{
    hr_assert(cost >= 1);
    hr_assert(log->used + cost <= HR_LOG_LIMIT_MAX);
    if (hr_sliding_log_needs_block(log, pool, now)) {
        append_block(log, pool);
    }
    struct hr_log_block *block = &pool->blocks[log->tail];
    uint32_t *newest = newest_cost_of(log, pool, now);
    if (newest == NULL) {
        uint32_t slot = (uint32_t)block->first + block->count;
        block->at_ns[slot] = now;
        block->count++;
        newest = &block->cost[slot];
    }
    *newest += (uint32_t)cost; /* no overflow: live costs sum to at most HR_LOG_LIMIT_MAX */
    block->cost_sum += (uint32_t)cost;
    log->used += (uint32_t)cost;
}

/* Subtracts cost from the block's newest entries. */
static void give_back_newest(struct hr_log_block *block, uint64_t cost)
{
    hr_assert(cost <= block->cost_sum);
    block->cost_sum -= (uint32_t)cost;
    while (cost > 0) {
        uint32_t *newest = &block->cost[block->first + block->count - 1];
        uint32_t given = cost < *newest ? (uint32_t)cost : *newest;
        *newest -= given;
        cost -= given;
        block->count = (uint8_t)(block->count - (*newest == 0));
    }
}

/* Makes `last` the tail of the log and frees the blocks after it. */
static void truncate_after(struct hr_sliding_log *log, struct hr_log_pool *pool, uint32_t last)
{
    uint32_t index = pool->blocks[last].next;
    pool->blocks[last].next = 0;
    log->tail = last;
    while (index != 0) {
        uint32_t next = pool->blocks[index].next;
        free_block(pool, index);
        index = next;
    }
}

/* Usually the tail block holds more than the cost. Otherwise one scan from the head finds the new tail. */
void hr_sliding_log_give_back(struct hr_sliding_log *log, struct hr_log_pool *pool, uint64_t cost)
{
    if (cost >= log->used) {
        hr_sliding_log_clear(log, pool);
        return;
    }
    log->used -= (uint32_t)cost;
    uint64_t left = log->used;
    uint32_t last = log->tail;
    if (pool->blocks[last].cost_sum <= cost) {
        for (last = log->head; pool->blocks[last].cost_sum < left; last = pool->blocks[last].next) {
            left -= pool->blocks[last].cost_sum;
        }
        cost = pool->blocks[last].cost_sum - left;
        truncate_after(log, pool, last);
    }
    give_back_newest(&pool->blocks[last], cost);
}

hr_ns hr_sliding_log_add_to_newest(struct hr_sliding_log *log, struct hr_log_pool *pool, uint64_t cost)
{
    const struct hr_log_block *block = &pool->blocks[log->tail];
    hr_ns at = block->at_ns[block->first + block->count - 1];
    hr_sliding_log_take(log, pool, cost, at);
    return at;
}

uint64_t hr_sliding_log_thin(struct hr_sliding_log *log, struct hr_log_pool *pool, hr_ns since, uint64_t cost)
{
    uint64_t removed = 0;
    for (uint32_t index = log->head; index != 0 && removed < cost; index = pool->blocks[index].next) {
        struct hr_log_block *block = &pool->blocks[index];
        for (uint32_t slot = block->first; slot < (uint32_t)block->first + block->count; slot++) {
            uint64_t spare = block->at_ns[slot] >= since ? block->cost[slot] - 1 : 0;
            uint32_t part = (uint32_t)hr_min(cost - removed, spare);
            block->cost[slot] -= part;
            block->cost_sum -= part;
            removed += part;
        }
    }
    log->used -= (uint32_t)removed;
    return removed;
}

void hr_sliding_log_keep_newest(struct hr_sliding_log *log, struct hr_log_pool *pool, uint32_t cost)
{
    while (log->used > cost) {
        struct hr_log_block *block = &pool->blocks[log->head];
        uint32_t *oldest = &block->cost[block->first];
        uint32_t dropped = log->used - cost < *oldest ? log->used - cost : *oldest;
        *oldest -= dropped;
        block->cost_sum -= dropped;
        log->used -= dropped;
        if (*oldest == 0) {
            block->first++;
            block->count--;
        }
        if (block->count == 0) {
            drop_oldest_block(log, pool);
        }
    }
}

static void unlink_block(struct hr_sliding_log *log, struct hr_log_pool *pool, uint32_t before, uint32_t index)
{
    uint32_t next = pool->blocks[index].next;
    if (before == 0) {
        log->head = next;
    } else {
        pool->blocks[before].next = next;
    }
    if (log->tail == index) {
        log->tail = before;
    }
    free_block(pool, index);
}

/* True if every entry of the block is older than `at`. */
static bool ends_before(const struct hr_log_block *block, hr_ns at)
{
    return block->count == 0 || block->at_ns[block->first + block->count - 1] < at;
}

static void remove_entry(struct hr_log_block *block, uint32_t slot)
{
    uint32_t last = (uint32_t)block->first + block->count - 1;
    for (; slot < last; slot++) {
        block->at_ns[slot] = block->at_ns[slot + 1];
        block->cost[slot] = block->cost[slot + 1];
    }
    block->cost[last] = 0; /* unused slots must be 0, because take adds to them */
    block->count--;
}

/* The time of the entry at which the costs, summed from the oldest, reach `needed` (1 to log->used). */
static hr_ns time_of_oldest(const struct hr_sliding_log *log, const struct hr_log_pool *pool, uint64_t needed)
{
    hr_assert(needed <= log->used);
    const struct hr_log_block *block = &pool->blocks[log->head];
    while (block->cost_sum < needed) {
        needed -= block->cost_sum;
        block = &pool->blocks[block->next];
    }
    uint32_t slot = block->first;
    while (block->cost[slot] < needed) {
        needed -= block->cost[slot];
        slot++;
    }
    return block->at_ns[slot];
}

static uint32_t entry_count(const struct hr_sliding_log *log, const struct hr_log_pool *pool)
{
    uint32_t count = 0;
    for (uint32_t index = log->head; index != 0; index = pool->blocks[index].next) {
        count += pool->blocks[index].count;
    }
    return count;
}

uint32_t hr_sliding_log_save(const struct hr_sliding_log *log, const struct hr_log_pool *pool, hr_ns now,
                             struct hr_entry_snapshot *ret_entries, uint32_t most)
{
    uint32_t seen = 0, joined = entry_count(log, pool) / most + 1;
    for (uint32_t index = log->head; index != 0; index = pool->blocks[index].next) {
        const struct hr_log_block *block = &pool->blocks[index];
        for (uint32_t slot = block->first; slot < (uint32_t)block->first + block->count; slot++, seen++) {
            struct hr_entry_snapshot *entry = &ret_entries[seen / joined];
            entry->cost = (seen % joined == 0 ? 0 : entry->cost) + block->cost[slot];
            entry->age_ns = (uint64_t)(now - block->at_ns[slot]);
        }
    }
    return (seen + joined - 1) / joined;
}

void hr_sliding_log_clear(struct hr_sliding_log *log, struct hr_log_pool *pool)
{
    while (log->head != 0) {
        drop_oldest_block(log, pool);
    }
}

static void advance(union hr_state *state, const struct hr_rule *rule, const struct hr_context *context)
{
    hr_ns now = context->now.steady + (hr_defect(LOG_FORGETS) ? (hr_ns)rule->period_ns / 2 : 0);
    hr_sliding_log_advance(&state->sliding_log, rule, context->logs, now);
}

static uint64_t spent(const union hr_state *state, const struct hr_rule *rule, const struct hr_context *context)
{
    return state->sliding_log.used;
}

static void label_new_blocks(struct hr_id128 counter, const struct hr_context *context)
{
    context->logs->account = context->account;
    context->logs->counter_prefix = (uint32_t)(counter.hi >> 32);
}

static void take(union hr_state *state, const struct hr_rule *rule, uint64_t cost, struct hr_grant grant,
                 const struct hr_context *context)
{
    label_new_blocks(grant.counter, context);
    hr_sliding_log_take(&state->sliding_log, context->logs, cost, context->now.steady);
}

static void give_back(union hr_state *state, const struct hr_rule *rule, uint64_t cost,
                      const struct hr_context *context)
{
    hr_sliding_log_give_back(&state->sliding_log, context->logs, cost);
}

/* The wait until enough of the oldest entries have expired. O(blocks); O(1) for a cost of 1. */
static int64_t retry_ms(const union hr_state *state, const struct hr_rule *rule, uint64_t cost,
                        const struct hr_context *context)
{
    hr_ns at = time_of_oldest(&state->sliding_log, context->logs, state->sliding_log.used - (rule->capacity - cost));
    return hr_ms_ceil(at + (hr_ns)rule->period_ns - context->now.steady);
}

static int64_t reset_ms(const union hr_state *state, const struct hr_rule *rule, const struct hr_context *context)
{
    const struct hr_log_block *block = &context->logs->blocks[state->sliding_log.tail];
    return hr_ms_ceil(block->at_ns[block->first + block->count - 1] + (hr_ns)rule->period_ns - context->now.steady);
}

/* Entries stay in order of time, so each later one moves up by one slot. O(entries). */
static void backdate(union hr_state *state, const struct hr_rule *rule, uint64_t cost, hr_ns at,
                     const struct hr_context *context)
{
    struct hr_sliding_log *log = &state->sliding_log;
    struct hr_log_pool *pool = context->logs;
    hr_sliding_log_give_back(log, pool, cost);
    for (uint32_t index = log->head; index != 0; index = pool->blocks[index].next) {
        struct hr_log_block *block = &pool->blocks[index];
        for (uint32_t slot = block->first; slot < (uint32_t)block->first + block->count; slot++) {
            const hr_ns later_at = block->at_ns[slot];
            const uint32_t later_cost = block->cost[slot];
            if (later_at > at) {
                block->at_ns[slot] = at;
                block->cost[slot] = (uint32_t)cost;
                block->cost_sum = block->cost_sum - later_cost + (uint32_t)cost;
                log->used = log->used - later_cost + (uint32_t)cost;
                at = later_at;
                cost = later_cost;
            }
        }
    }
    hr_sliding_log_take(log, pool, cost, at);
}

static bool undo(union hr_state *state, const struct hr_rule *rule, const struct hr_taken *taken,
                 const struct hr_context *context)
{
    struct hr_sliding_log *log = &state->sliding_log;
    struct hr_log_pool *pool = context->logs;
    hr_ns at = taken->mark;
    uint32_t before = 0, index = log->head;
    while (index != 0 && ends_before(&pool->blocks[index], at)) {
        before = index;
        index = pool->blocks[index].next;
    }
    if (index == 0) {
        return false;
    }
    struct hr_log_block *block = &pool->blocks[index];
    uint32_t slot = block->first;
    while (block->at_ns[slot] < at) {
        slot++; /* the block does not end before `at` */
    }
    if (block->at_ns[slot] != at) {
        return false;
    }
    uint32_t given = taken->cost < block->cost[slot] ? (uint32_t)taken->cost : block->cost[slot];
    block->cost[slot] -= given;
    block->cost_sum -= given;
    log->used -= given;
    if (block->cost[slot] == 0) {
        remove_entry(block, slot);
    }
    if (block->count == 0) {
        unlink_block(log, pool, before, index);
    }
    return true;
}

static void clear(union hr_state *state, const struct hr_context *context)
{
    hr_sliding_log_clear(&state->sliding_log, context->logs);
}

static void save(const union hr_state *state, const struct hr_rule *rule, const struct hr_context *context,
                 struct hr_counter_snapshot *snapshot)
{
    snapshot->entry_count = hr_sliding_log_save(&state->sliding_log, context->logs, context->now.steady,
                                                snapshot->entries, HR_SNAPSHOT_ENTRIES_MAX);
}

static bool is_valid(const struct hr_counter_snapshot *snapshot)
{
    return snapshot->entry_count <= HR_SNAPSHOT_ENTRIES_MAX;
}

static void restore(union hr_state *state, const struct hr_rule *rule, const struct hr_restoring *saved,
                    const struct hr_context *context)
{
    uint64_t room = HR_LOG_LIMIT_MAX;
    label_new_blocks(saved->snapshot->id, context);
    for (uint32_t i = 0; i < saved->snapshot->entry_count; i++) {
        const struct hr_entry_snapshot *entry = &saved->snapshot->entries[i];
        hr_ns at = entry->age_ns < (uint64_t)saved->at ? saved->at - (hr_ns)entry->age_ns : 0;
        if (entry->cost > 0 && entry->cost <= room && at + (hr_ns)rule->period_ns > context->now.steady) {
            hr_sliding_log_take(&state->sliding_log, context->logs, entry->cost, at);
            room -= entry->cost;
        }
    }
}

const struct hr_algorithm_ops hr_sliding_log_ops = {.advance = advance,
                                                    .spent = spent,
                                                    .take = take,
                                                    .give_back = give_back,
                                                    .backdate = backdate,
                                                    .retry_ms = retry_ms,
                                                    .reset_ms = reset_ms,
                                                    .undo = undo,
                                                    .clear = clear,
                                                    .save = save,
                                                    .is_valid = is_valid,
                                                    .restore = restore};
