/* Report queue: the usage records (pool.h) of one class that wait for the link to one region.
 *
 * It is a bit for each record, and a cursor that goes round them. So a record is queued once however often it changes,
 * and waits for at most one round. Records have no timestamps. Instead the queue remembers when the cursor last entered
 * each of a few segments, since whatever it finds there was added later.
 *
 * Thread: the limiter's. Pure. Memory: handed in, zero-filled. Time: supplied. */
#ifndef HR_LIMITER_LOOSE_QUEUE_H
#define HR_LIMITER_LOOSE_QUEUE_H

#include <stdint.h>

#include "base/units.h"

#define HR_QUEUE_SEGMENTS 16U

struct hr_usage_queue {
    uint64_t *bits;
    uint32_t count, cursor;
    uint32_t segment; /* of the cursor */
    uint32_t frozen;  /* `since` stays for so many more segments, because a record was skipped */
    hr_ns since;      /* no record was added earlier */
    hr_ns entered_at[HR_QUEUE_SEGMENTS];
};

/* The first set bit in [from, end), or `end`. */
uint32_t hr_usage_next_bit(const uint64_t *bits, uint32_t from, uint32_t end);

/* Both may be repeated. */
void hr_usage_queue_add(struct hr_usage_queue *queue, uint32_t index);
void hr_usage_queue_remove(struct hr_usage_queue *queue, uint32_t index);

/* Moves the cursor to the next record, and returns it. The queue is not empty, and all its records are below `end`. */
uint32_t hr_usage_queue_front(struct hr_usage_queue *queue, uint32_t end, hr_ns now);

/* Moves the cursor past that record. pop also removes it; after skip it waits for the next round. */
void hr_usage_queue_pop(struct hr_usage_queue *queue);
void hr_usage_queue_skip(struct hr_usage_queue *queue);

/* An upper bound on how long the oldest record has waited. Set `since` before adding to an empty queue. */
static inline hr_ns hr_usage_queue_age(const struct hr_usage_queue *queue, hr_ns now)
{
    return queue->count > 0 && now > queue->since ? now - queue->since : 0;
}

#endif
