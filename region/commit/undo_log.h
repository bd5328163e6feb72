/* Undo log: what counters gave to requests that are not over yet, in chains, one for each request; and, for each
 * counter, who has taken from it. A counter that all requests share is held by thousands of them at a time: whether
 * anybody holds it must not take longer for that.
 *
 * Thread: the caller's. Pure. Memory: handed in, some 130 bytes for each. Every call takes O(1) for each link that it
 * is about. */
#ifndef HR_REGION_COMMIT_UNDO_LOG_H
#define HR_REGION_COMMIT_UNDO_LOG_H

#include <stdbool.h>
#include <stdint.h>

#include "base/bump.h"
#include "limiter/decide/part.h"

struct hr_undo_entry {
    struct hr_taken taken;
    uint32_t next;  /* of the same request; 0: none */
    uint32_t owner; /* who holds it, where it is filed */
    /* Filed ones of one counter, the last first; only that one is in the chain of a bucket. */
    uint32_t newer, older, chain;
    /* Sums of what was given back to the bucket, modulo 2^128: all, which the last filed one keeps; and what of that
     * has not moved this one up. */
    struct hr_u128 given, given_aside;
};

struct hr_undo_log {
    struct hr_undo_entry *all; /* [0] is not used */
    uint32_t count, fresh, free, free_count;
    uint32_t *buckets, bucket_mask;
};

void hr_undo_log_init(struct hr_undo_log *undo_log, uint32_t count, struct hr_bump *bump);

static inline bool hr_undo_log_has_room(const struct hr_undo_log *undo_log, uint32_t count)
{
    return undo_log->free_count + (undo_log->count - undo_log->fresh) >= count;
}

/* Puts one more in front of the chain. False: there is no room. */
bool hr_undo_log_add(struct hr_undo_log *undo_log, const struct hr_taken *taken, uint32_t *chain);

/* Files all of a chain by their counters, in the name of `owner`; and takes them out again. */
void hr_undo_log_file(struct hr_undo_log *undo_log, uint32_t chain, uint32_t owner);
void hr_undo_log_unfile(struct hr_undo_log *undo_log, uint32_t chain);

/* The last filed one of a counter, from which `older` leads on; 0: nobody holds it. */
uint32_t hr_undo_log_of(const struct hr_undo_log *undo_log, struct hr_id128 counter);

/* Gives a filed one back to its counter, and moves up those behind it. With more than HR_UNDO_LOG_PASSED_MAX before it,
 * the oldest move up too: they may get less back then, by what drained while they were held. */
#define HR_UNDO_LOG_PASSED_MAX 128
void hr_undo_log_give_back(struct hr_undo_log *undo_log, uint32_t number, struct hr_limiter *limiter,
                           struct hr_now now);

/* Empties the chain. Requires: none of it is filed. */
void hr_undo_log_drop(struct hr_undo_log *undo_log, uint32_t *chain);

#endif
