/* Debt log: copies of the buckets that have changed since the last save.
 *
 * Saving a counter from the table costs a cache miss, which with millions of counters is more than the decision cost.
 * So a charged bucket appends its state here while it is still in the cache, and later changes update that entry until
 * it is consumed. Other algorithms, and buckets that find the debt log full, use hr_table_mark_dirty instead.
 *
 * A bucket stores the index and round of its entry. The entry's id is always compared too, so stale or unrelated bytes
 * in the counter's state are harmless.
 *
 * Thread: the limiter's. Pure. Memory: the caller's. */
#ifndef HR_LIMITER_PERSIST_DEBT_LOG_H
#define HR_LIMITER_PERSIST_DEBT_LOG_H

#include <stdint.h>

#include "base/bump.h"
#include "limiter/memory/table.h"

/* The debt log has one entry for every 16 counters, within these bounds. */
#define HR_DEBT_LOG_COUNTERS_PER_ENTRY 16U
#define HR_DEBT_LOG_ENTRIES_MIN 16384U
#define HR_DEBT_LOG_ENTRIES_MAX 131072U

struct hr_debt_log_entry {
    struct hr_id128 id;
    struct hr_gcra gcra;
    uint16_t version; /* 0: cancelled */
};

struct hr_debt_log {
    struct hr_debt_log_entry *entries; /* [taken, count) are pending */
    uint32_t taken, count, count_max;
    uint32_t round; /* starts at 1, and increases each time the debt log is drained */
};

/* Sizes the debt log for a table of counters_max counters. With 0 it has no entries. */
void hr_debt_log_init(struct hr_debt_log *debt_log, uint32_t counters_max, struct hr_bump *bump);

/* The cell's pending entry, or NULL. */
static inline struct hr_debt_log_entry *hr_debt_log_find(const struct hr_debt_log *debt_log, const struct hr_cell *cell)
{
    const struct hr_bucket *bucket = &cell->state.bucket;
    bool is_pending =
        bucket->round == debt_log->round && bucket->place >= debt_log->taken && bucket->place < debt_log->count;
    struct hr_debt_log_entry *entry = is_pending ? &debt_log->entries[bucket->place] : NULL;
    return entry != NULL && hr_id128_equal(entry->id, cell->id) ? entry : NULL;
}

/* Records the state of a bucket. Returns false if the debt log is full. */
static inline bool hr_debt_log_note(struct hr_debt_log *debt_log, struct hr_cell *cell)
{
    struct hr_debt_log_entry *entry = hr_debt_log_find(debt_log, cell);
    if (entry == NULL) {
        if (debt_log->count == debt_log->count_max) {
            return false;
        }
        cell->state.bucket.place = debt_log->count;
        cell->state.bucket.round = debt_log->round;
        entry = &debt_log->entries[debt_log->count++];
        entry->id = cell->id;
    }
    /* Copy the halves separately, as they were just written: one 16-byte load would stall on store forwarding. */
    entry->gcra.arrival.hi = cell->state.bucket.gcra.arrival.hi;
    entry->gcra.arrival.lo = cell->state.bucket.gcra.arrival.lo;
    entry->version = cell->version;
    return true;
}

/* True if the debt log should be drained before the flush interval ends. */
static inline bool hr_debt_log_is_filling(const struct hr_debt_log *debt_log)
{
    return debt_log->count > debt_log->count_max / 2;
}

/* Consumes the next pending entry; NULL if there is none. The entry is valid until the next hr_debt_log_note. */
struct hr_debt_log_entry *hr_debt_log_next(struct hr_debt_log *debt_log);

/* Undoes the last hr_debt_log_next. */
static inline void hr_debt_log_put_back(struct hr_debt_log *debt_log)
{
    debt_log->taken--;
}

#endif
