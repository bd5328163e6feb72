#include "node/worker/call_timer.h"

#include <stdlib.h>

#include "base/rng.h"

#define CAPACITY_MIN 64U

struct hr_timed_call {
    uint64_t connection, msgid;
    hr_ns since;
    uint32_t next;
};

static uint32_t *bucket_of(struct hr_call_timer *timer, const struct hr_call *call)
{
    struct hr_rng mixer = {.state = call->connection * timer->seed + call->msgid};
    return &timer->buckets[hr_rng_next(&mixer) % HR_CALL_TIMER_BUCKETS];
}

static void release(struct hr_call_timer *timer, uint32_t index)
{
    timer->calls[index].next = timer->first_free;
    timer->first_free = index;
}

static bool grow(struct hr_call_timer *timer)
{
    const uint32_t capacity = 2 * timer->capacity + CAPACITY_MIN;
    struct hr_timed_call *calls = realloc(timer->calls, ((size_t)capacity + 1) * sizeof(*calls));
    if (calls == NULL) {
        return false;
    }
    timer->calls = calls;
    for (uint32_t index = capacity; index > timer->capacity; index--) {
        release(timer, index);
    }
    timer->capacity = capacity;
    return true;
}

void hr_call_timer_start(struct hr_call_timer *timer, const struct hr_call *call, hr_ns now)
{
    if (call->connection == 0 || (timer->first_free == 0 && !grow(timer))) {
        return;
    }
    if (timer->seed == 0) { /* clients choose their msgids, and must not know which collide */
        timer->seed = (uint64_t)now | 1;
    }
    const uint32_t index = timer->first_free;
    uint32_t *bucket = bucket_of(timer, call);
    timer->first_free = timer->calls[index].next;
    timer->calls[index] = (struct hr_timed_call){call->connection, call->msgid, now, *bucket};
    *bucket = index;
}

void hr_call_timer_stop(struct hr_call_timer *timer, const struct hr_call *call, hr_ns now)
{
    for (uint32_t *link = bucket_of(timer, call); *link != 0; link = &timer->calls[*link].next) {
        const uint32_t index = *link;
        const struct hr_timed_call *timed = &timer->calls[index];
        if (timed->connection == call->connection && timed->msgid == call->msgid) {
            hr_histogram_add(&timer->durations, now > timed->since ? (uint64_t)(now - timed->since) : 0);
            *link = timed->next;
            release(timer, index);
            return;
        }
    }
}

void hr_call_timer_deinit(struct hr_call_timer *timer)
{
    free(timer->calls);
}
