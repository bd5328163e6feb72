/* Call timer: measures the requests that wait for another node, another worker or the disk. The connections measure
 * those that are answered at once.
 *
 * Thread: the worker's. Memory: the struct, zero-filled at first. It touches only as many entries as were in use at one
 * time. */
#ifndef HR_NODE_WORKER_CALL_TIMER_H
#define HR_NODE_WORKER_CALL_TIMER_H

#include "base/histogram.h"
#include "node/shard/waiting.h"

#define HR_CALL_TIMER_BUCKETS 16384U
#define HR_CALL_TIMER_CALLS_MAX 65536U /* more than a core holds */

struct hr_timed_call {
    uint64_t connection, msgid;
    hr_ns since;
    uint32_t next;
};

/* A chained hash table. Links are indexes into `calls`, and 0 ends a chain. */
struct hr_call_timer {
    struct hr_histogram durations;
    uint32_t last_used, first_free;
    uint64_t seed;
    uint32_t buckets[HR_CALL_TIMER_BUCKETS];
    struct hr_timed_call calls[1 + HR_CALL_TIMER_CALLS_MAX];
};

/* A notification gets no answer, and is not measured. Nor is a call that finds the table full. */
void hr_call_timer_start(struct hr_call_timer *timer, const struct hr_call *call, hr_ns now);

/* Adds the call to `durations`, if one with its connection and msgid was started. */
void hr_call_timer_stop(struct hr_call_timer *timer, const struct hr_call *call, hr_ns now);

#endif
