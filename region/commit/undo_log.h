/* Undo log: the charges of unfinished requests. Each request has a chain of entries, and an index lists the entries of
 * each counter. A shared counter can have thousands of entries, so lookups must not depend on their number.
 *
 * Thread: the caller's. Pure. Memory: handed in, about 130 bytes an entry. Every call is O(1) for each entry that it
 * affects. */
#ifndef HR_REGION_COMMIT_UNDO_LOG_H
#define HR_REGION_COMMIT_UNDO_LOG_H

#include <stdint.h>

#include "base/bump.h"
#include "limiter/decide/part.h"

struct hr_undo_entry {
    struct hr_taken taken;
    uint32_t next;  /* in the request's chain; 0: none */
    uint32_t owner; /* as given to hr_undo_log_index */
    /* Links of the counter's indexed entries. Only the newest is in the hash bucket's chain. */
    uint32_t newer, older, chain;
    /* Running sums of what was given back to a bucket counter, modulo 2^128. `given` is the total, valid in the newest
     * entry. `given_aside` is the part of it that does not affect this entry. */
    struct hr_u128 given, given_aside;
};

struct hr_undo_log {
    struct hr_undo_entry *all; /* [0] is unused */
    uint32_t count, fresh, free, free_count;
    uint32_t *buckets, bucket_mask;
};

void hr_undo_log_init(struct hr_undo_log *undo_log, uint32_t count, struct hr_bump *bump);

static inline bool hr_undo_log_has_room(const struct hr_undo_log *undo_log, uint32_t count)
{
    return undo_log->free_count + (undo_log->count - undo_log->fresh) >= count;
}

/* Prepends an entry to the chain. There must be room. */
void hr_undo_log_add(struct hr_undo_log *undo_log, const struct hr_taken *taken, uint32_t *chain);

/* Adds all entries of a chain to the index, or removes them. */
void hr_undo_log_index(struct hr_undo_log *undo_log, uint32_t chain, uint32_t owner);
void hr_undo_log_unindex(struct hr_undo_log *undo_log, uint32_t chain);

/* The counter's newest indexed entry, from which `older` links to the rest. 0: there is none. */
uint32_t hr_undo_log_of(const struct hr_undo_log *undo_log, struct hr_id128 counter);

/* The cost of all indexed entries of a counter, at most HR_COST_MAX. */
uint64_t hr_undo_log_units(const struct hr_undo_log *undo_log, struct hr_id128 counter);

/* Undoes an indexed entry, and adjusts the counter's newer entries for it. Older entries beyond HR_UNDO_LOG_PASSED_MAX
 * are adjusted too, so their undo may give back too little, by what drained while they were held. */
#define HR_UNDO_LOG_PASSED_MAX 128
void hr_undo_log_give_back(struct hr_undo_log *undo_log, uint32_t number, struct hr_limiter *limiter,
                           struct hr_now now);

/* Postpones the entries of an indexed chain (hr_limiter_postpone). Other requests' entries on those counters then give
 * nothing back if undone. Otherwise the next delayed request could be given the same time as this one. */
void hr_undo_log_postpone(struct hr_undo_log *undo_log, uint32_t chain, uint32_t delay_ms, struct hr_limiter *limiter,
                          struct hr_now now);

/* Frees the chain's entries, which must not be indexed. */
void hr_undo_log_drop(struct hr_undo_log *undo_log, uint32_t *chain);

#endif
