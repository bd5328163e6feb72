/* Call timer: measures the requests that wait for another node, another worker or the disk. The connections measure
 * those that are answered at once.
 *
 * Thread: the worker's. Memory: zero-filled is empty; the heap for as many calls as the core has held at one time. */
#ifndef HR_NODE_WORKER_CALL_TIMER_H
#define HR_NODE_WORKER_CALL_TIMER_H

#include "base/histogram.h"
#include "node/shard/waiting.h"

#define HR_CALL_TIMER_BUCKETS 16384U

struct hr_timed_call;

/* A chained hash table. Links are indexes into `calls`, and 0 ends a chain. */
struct hr_call_timer {
    struct hr_histogram durations;
    struct hr_timed_call *calls;
    uint32_t capacity, first_free;
    uint64_t seed;
    uint32_t buckets[HR_CALL_TIMER_BUCKETS];
};

/* A notification gets no answer, and is not measured. Nor is a call for which there is no memory. */
void hr_call_timer_start(struct hr_call_timer *timer, const struct hr_call *call, hr_ns now);

/* Adds the call to `durations`, if one with its connection and msgid was started. */
void hr_call_timer_stop(struct hr_call_timer *timer, const struct hr_call *call, hr_ns now);

void hr_call_timer_deinit(struct hr_call_timer *timer);

#endif
