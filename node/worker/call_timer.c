#include "node/worker/call_timer.h"

#include "base/rng.h"

static uint32_t *bucket_of(struct hr_call_timer *timer, const struct hr_call *call)
{
    struct hr_rng mixer = {.state = call->connection * timer->seed + call->msgid};
    return &timer->buckets[hr_rng_next(&mixer) % HR_CALL_TIMER_BUCKETS];
}

/* 0: all entries are in use. */
static uint32_t take_entry(struct hr_call_timer *timer)
{
    const uint32_t index = timer->first_free;
    if (index != 0) {
        timer->first_free = timer->calls[index].next;
        return index;
    }
    return timer->last_used < HR_CALL_TIMER_CALLS_MAX ? ++timer->last_used : 0;
}

void hr_call_timer_start(struct hr_call_timer *timer, const struct hr_call *call, hr_ns now)
{
    const uint32_t index = call->connection == 0 ? 0 : take_entry(timer);
    if (index == 0) {
        return;
    }
    if (timer->seed == 0) { /* clients choose their msgids, and must not know which collide */
        timer->seed = (uint64_t)now | 1;
    }
    uint32_t *bucket = bucket_of(timer, call);
    timer->calls[index] = (struct hr_timed_call){call->connection, call->msgid, now, *bucket};
    *bucket = index;
}

void hr_call_timer_stop(struct hr_call_timer *timer, const struct hr_call *call, hr_ns now)
{
    for (uint32_t *link = bucket_of(timer, call); *link != 0; link = &timer->calls[*link].next) {
        const uint32_t index = *link;
        struct hr_timed_call *timed = &timer->calls[index];
        if (timed->connection == call->connection && timed->msgid == call->msgid) {
            hr_histogram_add(&timer->durations, now > timed->since ? (uint64_t)(now - timed->since) : 0);
            *link = timed->next;
            timed->next = timer->first_free;
            timer->first_free = index;
            return;
        }
    }
}
