/* Sliding log: exact over every interval (t - P, t]. Each admission is an entry (time, cost) until it is P old.
 *
 * Entries are kept in log blocks of 256 bytes, from a pool that all logs of a limiter share. A counter refers to its
 * first and last block. An entry costs at least 1, so a log has at most N <= HR_LOG_LIMIT_MAX entries. Admissions at
 * the same instant share an entry. Index 0 means no block, so a zero-filled state is an empty log.
 *
 * Thread: the caller's. Pure. Preconditions as in algorithm.h. */
#ifndef HR_LIMITER_ALGORITHM_SLIDING_LOG_H
#define HR_LIMITER_ALGORITHM_SLIDING_LOG_H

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
    uint32_t counter_prefix; /* the first bits of its counter's id, so that eviction can find the counter; 0: unknown */
    uint32_t cost_sum;       /* of the live entries */
    int64_t at_ns[HR_LOG_BLOCK_ENTRIES];
    uint32_t cost[HR_LOG_BLOCK_ENTRIES];
};

struct hr_log_pool {
    struct hr_log_block *blocks; /* [0] is not used */
    uint32_t block_count;        /* including [0] */
    uint32_t fresh;              /* blocks from this index on have never been used */
    uint32_t free_head, free_count;
    uint32_t *held;   /* by account (memory/budget.h) */
    uint16_t account; /* this and counter_prefix label the next block allocated */
    uint32_t counter_prefix;
};

struct hr_sliding_log {
    uint32_t head, tail; /* oldest and newest block; 0: none */
    uint32_t used;       /* cost of all live entries */
};

/* block_count includes block 0. The pool borrows the memory, which must be zero-filled. */
void hr_log_pool_init(struct hr_log_pool *pool, struct hr_log_block *blocks, uint32_t block_count);
uint32_t hr_log_pool_available(const struct hr_log_pool *pool);

/* Drops the entries that are at least P old. */
void hr_sliding_log_advance(struct hr_sliding_log *log, const struct hr_rule *rule, struct hr_log_pool *pool,
                            hr_ns now);

/* True if a take at `now` needs a new block. */
bool hr_sliding_log_needs_block(const struct hr_sliding_log *log, const struct hr_log_pool *pool, hr_ns now);

/* Logs a cost that fits. The pool must have a block if one is needed. */
void hr_sliding_log_take(struct hr_sliding_log *log, struct hr_log_pool *pool, uint64_t cost, hr_ns now);

/* Refunds cost from the newest entries first, at most down to empty. O(blocks) if it empties a block. */
void hr_sliding_log_give_back(struct hr_sliding_log *log, struct hr_log_pool *pool, uint64_t cost);

/* Drops the oldest units until at most `cost` are left. */
void hr_sliding_log_keep_newest(struct hr_sliding_log *log, struct hr_log_pool *pool, uint32_t cost);

/* Adds a cost to the newest entry of a log that is not empty, and returns that entry's time. */
hr_ns hr_sliding_log_add_to_newest(struct hr_sliding_log *log, struct hr_log_pool *pool, uint64_t cost);

/* Takes a cost from the entries of `since` and later, oldest first, and leaves each at least 1. Returns how much it
 * took. O(entries). */
uint64_t hr_sliding_log_thin(struct hr_sliding_log *log, struct hr_log_pool *pool, hr_ns since, uint64_t cost);

/* Writes the log as at most `most` (at least 1) entries, oldest first, and returns their number. Neighboring entries
 * are merged at the time of the newer one, so that no unit expires early. */
uint32_t hr_sliding_log_save(const struct hr_sliding_log *log, const struct hr_log_pool *pool, hr_ns now,
                             struct hr_entry_snapshot *ret_entries, uint32_t most);

/* Empties the log and returns its blocks to the pool. */
void hr_sliding_log_clear(struct hr_sliding_log *log, struct hr_log_pool *pool);

#endif
