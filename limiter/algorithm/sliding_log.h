/* Sliding log: exact over every interval (t - P, t]. Each admission is an entry (time, cost) until it is P old.
 *
 * Entries stand in blocks of 256 bytes from a pool that all sliding logs of a limiter share; a counter holds its first
 * and last block. An entry costs at least 1, so a log has at most N <= HR_LOG_LIMIT_MAX of them; entries of one instant
 * are one entry. Block 0 is no block: a zero-filled state is an empty log.
 *
 * Thread: the caller's. Pure. Conditions as in algorithm.h. */
#ifndef HR_LIMITER_ALGORITHM_SLIDING_LOG_H
#define HR_LIMITER_ALGORITHM_SLIDING_LOG_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/units.h"
#include "limiter/persist/snapshot.h"
#include "limiter/policy/limit.h"

#define HR_LOG_BLOCK_ENTRIES 20

struct hr_log_block {
    uint32_t next;        /* the next newer block of this log, or of the free list */
    uint8_t first, count; /* live entries: [first, first + count) */
    uint16_t account;
    uint32_t counter_prefix; /* the first bits of its counter's id, by which eviction finds that; 0: unknown */
    uint32_t cost_sum;       /* of the live entries */
    int64_t at_ns[HR_LOG_BLOCK_ENTRIES];
    uint32_t cost[HR_LOG_BLOCK_ENTRIES];
};

struct hr_log_pool {
    struct hr_log_block *blocks; /* [0] is not used */
    uint32_t block_count;        /* with [0] */
    uint32_t fresh;              /* blocks from here on were never used */
    uint32_t free_head, free_count;
    uint32_t *held;   /* by account (table/budget.h) */
    uint16_t account; /* what the next block is labelled with */
    uint32_t counter_prefix;
};

struct hr_sliding_log {
    uint32_t head, tail; /* oldest and newest block; 0: none */
    uint32_t used;       /* cost of all live entries */
};

/* block_count with block 0. The memory is borrowed for the pool's life and zero-filled. */
void hr_log_pool_init(struct hr_log_pool *pool, struct hr_log_block *blocks, uint32_t block_count);
uint32_t hr_log_pool_available(const struct hr_log_pool *pool);

/* Drops what is P old. */
void hr_sliding_log_advance(struct hr_sliding_log *log, const struct hr_rule *rule, struct hr_log_pool *pool,
                            hr_ns now);

/* Would take need a block? */
bool hr_sliding_log_needs_block(const struct hr_sliding_log *log, const struct hr_log_pool *pool, hr_ns now);

/* Requires: cost fits, and a block is available where one is needed. */
void hr_sliding_log_take(struct hr_sliding_log *log, struct hr_log_pool *pool, uint64_t cost, hr_ns now);

/* Gives cost back, of the newest entries first; never above untouched. O(blocks) for each block that it empties. */
void hr_sliding_log_give_back(struct hr_sliding_log *log, struct hr_log_pool *pool, uint64_t cost);

/* Drops the oldest of what was taken, until at most `cost` is left. */
void hr_sliding_log_keep_newest(struct hr_sliding_log *log, struct hr_log_pool *pool, uint32_t cost);

/* The log as at most `most` (1 or more) entries, oldest first; neighbours are joined at the time of the younger, so
 * that none ends before its time. Returns how many. */
uint32_t hr_sliding_log_save(const struct hr_sliding_log *log, const struct hr_log_pool *pool, hr_ns now,
                             struct hr_entry_snapshot *ret_entries, uint32_t most);

/* Gives all blocks back: the log is empty. */
void hr_sliding_log_clear(struct hr_sliding_log *log, struct hr_log_pool *pool);

#endif
