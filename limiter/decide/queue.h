/* Queue: the schedule of a bucket whose calls are delayed by another
 * (docs/internals/adr/0050-borrowing-and-waiting.md).
 *
 * Each call occupies as much time as the bucket needs to refill its cost, somewhere in its window. The window begins
 * when the call is made, and is as long as the burst; in a leaky bucket, as the cost. No two calls occupy the same
 * time, so all of them together conform to the bucket.
 *
 * The queue stores what is free: all time after its end, and the gaps before that. Delayed calls are booked at the end,
 * and the others use the gaps. A gap that is lost therefore admits nothing. Times are as in auxiliary.h.
 *
 * Private to the limiter. Functions that change a queue invalidate pointers to cells. */
#ifndef HR_LIMITER_DECIDE_QUEUE_H
#define HR_LIMITER_DECIDE_QUEUE_H

#include "limiter/decide/auxiliary.h"

/* Gaps are stored in pages. A call loads the two that come next, and the last. */
#define HR_QUEUE_PAGES 64
#define HR_QUEUE_PAGE_GAPS 64
#define HR_QUEUE_PAGES_LOADED 3

struct hr_gap {
    struct hr_u128 begin, end;
    struct hr_u128 latest; /* how far the booked calls behind it can move up before one reaches the end of its window */
    uint16_t slot;         /* from 1; 0 for the time after the booked calls */
};

struct hr_bucket_queue {
    struct hr_bucket_ref bucket;
    struct hr_u128 end;            /* of all calls */
    struct hr_u128 used;           /* the gaps are taken up to here */
    struct hr_u128 length, window; /* of the call at hand */
    uint32_t count;
    uint16_t free_slot; /* 0: none */
    struct hr_u128 first_page_end;
    struct hr_gap
        gaps[HR_QUEUE_PAGES_LOADED * HR_QUEUE_PAGE_GAPS + 1]; /* in order; [count] is the time after the booked calls */
};

/* The end of a bucket's queue; 0: it has none. */
struct hr_u128 hr_bucket_queue_end(struct hr_bucket_ref bucket);

/* For a call whose cost is at most the burst. */
void hr_bucket_queue_load(struct hr_bucket_queue *queue, struct hr_bucket_ref bucket, uint64_t cost);

/* The earliest time at which the call can be made behind all that are booked. */
struct hr_u128 hr_bucket_queue_turn(const struct hr_bucket_queue *queue);

/* A time, `from` or else soon after, at which the call can be made in the gaps or behind the queue. */
struct hr_u128 hr_bucket_queue_find(const struct hr_bucket_queue *queue, struct hr_u128 from);

/* Occupies what hr_bucket_queue_find has found. */
void hr_bucket_queue_take(struct hr_bucket_queue *queue, struct hr_u128 from);

/* Frees the call's length of what was taken last. Returns the part of it that is over. */
struct hr_u128 hr_bucket_queue_undo(struct hr_bucket_queue *queue);

/* Books a call at the end, for a time no earlier than its turn. `level` is the bucket's own, without the call. False:
 * there is no memory. */
bool hr_bucket_queue_book(struct hr_bucket_queue *queue, struct hr_u128 at, struct hr_u128 level);

/* Removes the call that was booked for that time, unless another is behind it. */
void hr_bucket_queue_cancel(struct hr_bucket_queue *queue, struct hr_u128 at);

/* The time of the last call that has another booked behind it; 0: it is over. */
struct hr_u128 hr_bucket_queue_followed(struct hr_bucket_ref bucket);

/* Call it for every delayed call, before it is booked. */
void hr_bucket_queue_follow(const struct hr_bucket_queue *queue, struct hr_u128 at, struct hr_u128 level);

/* The time that the booked calls occupy, or more. */
struct hr_u128 hr_bucket_queue_booked(const struct hr_bucket_queue *queue);

/* Frees the time of a cost that was not used. */
void hr_bucket_queue_refund(struct hr_bucket_queue *queue);

/* False: there was no queue. */
bool hr_bucket_queue_clear(struct hr_bucket_ref bucket);

#endif
