/* Queue: what is to happen in a simulation, earliest first; what falls on one instant happens in the order in which it
 * was put there, so that a run never depends on how a heap is shaped (libuv's timers have the same second key).
 *
 * What comes next is in a short list, for most of what is put comes soon; a heap has the rest.
 *
 * Thread: one at a time. Memory: heap; it grows to what was ever waiting at once. */
#ifndef HR_CHAOS_WORLD_QUEUE_H
#define HR_CHAOS_WORLD_QUEUE_H

#include <stdint.h>

#include "base/err.h"
#include "base/units.h"

struct hr_sim_event {
    hr_ns at; /* true time */
    uint64_t order;
    uint32_t kind; /* what `who` and `what` mean is for whoever put it there */
    uint32_t who;
    uint64_t what;
};

#define HR_QUEUE_NEAR 64

struct hr_queue {
    struct hr_sim_event near[HR_QUEUE_NEAR]; /* the earliest is the last */
    uint32_t near_count;                     /* 0: there is nothing in the heap either */
    struct hr_sim_event *heap;               /* none of them before any that is near */
    uint32_t count, room;
    uint64_t order;
};

/* The event's order is filled in. HR_E_MEMORY: it was not put. O(log count). */
HR_MUST enum hr_err hr_queue_put(struct hr_queue *queue, struct hr_sim_event event);

/* Takes the earliest out. False: there is none. O(log count). */
bool hr_queue_take(struct hr_queue *queue, struct hr_sim_event *ret_event);

/* When the earliest is; INT64_MAX: there is none. */
static inline hr_ns hr_queue_deadline(const struct hr_queue *queue)
{
    return queue->near_count == 0 ? INT64_MAX : queue->near[queue->near_count - 1].at;
}

void hr_queue_deinit(struct hr_queue *queue);

#endif
