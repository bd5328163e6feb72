/* The states of a job, which is a request in the router (router.h), and the moves between them. The table is in
 * job_state.c, and docs/internals/request.md has its diagram.
 *
 * Thread: any. Pure. */
#ifndef HR_REGION_ROUTING_JOB_STATE_H
#define HR_REGION_ROUTING_JOB_STATE_H

enum hr_job_state {
    HR_JOB_FREE,         /* the entry is unused */
    HR_JOB_NEW,          /* not started; a part of a check_many waits here for earlier parts */
    HR_JOB_QUEUED,       /* a client's check waits for room in the call window */
    HR_JOB_READY,        /* its next step is to be chosen (route.h) */
    HR_JOB_ASKING,       /* its call to another member is sent, or about to be */
    HR_JOB_SERVING,      /* this worker's shard has it */
    HR_JOB_PARKED,       /* the shard has a remote job, which waits for the store under its deadline */
    HR_JOB_COORDINATING, /* this worker's coordinator has it */
    HR_JOB_BLOCKED,      /* it waits for a free coordinator */
    HR_JOB_DEFERRED,     /* it waits for the time of its next try */
    HR_JOB_ANSWERED,     /* its answer is to be collected or sent */
    HR_JOB_OVER,         /* its client has the answer, but an outgoing list still links the entry */
};

#define HR_JOB_STATES (HR_JOB_OVER + 1)

bool hr_job_may_move(enum hr_job_state from, enum hr_job_state to);

/* True while this worker's shard or coordinator owes the job a result. */
static inline bool hr_job_state_is_local(enum hr_job_state state)
{
    return state == HR_JOB_SERVING || state == HR_JOB_PARKED || state == HR_JOB_COORDINATING;
}

#endif
