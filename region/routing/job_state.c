#include "region/routing/job_state.h"

#include <stdint.h>

#define TO(state) (1U << HR_JOB_##state)

/* The moves from each state. tests/lint/check_job_states.py compares them with the diagram. */
static const uint32_t moves[HR_JOB_STATES] = {
    [HR_JOB_FREE] = TO(NEW),

    /* A decoded check that is no work for this worker takes its first step at once. FREE: another part of its
     * check_many found no room. */
    [HR_JOB_NEW] = TO(QUEUED) | TO(READY) | TO(ASKING) | TO(DEFERRED) | TO(ANSWERED) | TO(FREE),

    /* ANSWERED: it is refused for overload. */
    [HR_JOB_QUEUED] = TO(READY) | TO(ANSWERED),

    /* QUEUED: a part of a check_many finds the window full. */
    [HR_JOB_READY] = TO(QUEUED) | TO(ASKING) | TO(SERVING) | TO(COORDINATING) | TO(DEFERRED) | TO(ANSWERED),

    /* READY: the member is silent, or the id's earlier anchor has no decision. DEFERRED: the member says NOT_NOW. FREE:
     * a remote job is passed on, and the next member answers its origin. */
    [HR_JOB_ASKING] = TO(READY) | TO(DEFERRED) | TO(ANSWERED) | TO(FREE),

    /* DEFERRED: its counters have left while it waited in the shard. */
    [HR_JOB_SERVING] = TO(PARKED) | TO(DEFERRED) | TO(ANSWERED),

    /* A remote job that cannot go on is not deferred, but answered with NOT_NOW. */
    [HR_JOB_PARKED] = TO(ANSWERED),

    /* DEFERRED: its counters are moving, or its id is still being decided or stored. */
    [HR_JOB_COORDINATING] = TO(BLOCKED) | TO(DEFERRED) | TO(ANSWERED),

    /* DEFERRED and ANSWERED: no coordinator became free in time. */
    [HR_JOB_BLOCKED] = TO(READY) | TO(DEFERRED) | TO(ANSWERED),

    [HR_JOB_DEFERRED] = TO(READY),

    /* OVER: it was answered while a call for it was still unsent. */
    [HR_JOB_ANSWERED] = TO(OVER) | TO(FREE),

    [HR_JOB_OVER] = TO(FREE),
};

bool hr_job_may_move(enum hr_job_state from, enum hr_job_state to)
{
    return (moves[from] >> to & 1) != 0;
}
