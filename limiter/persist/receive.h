/* Receive: the one way in for a counter or slot lease that was saved earlier or elsewhere.
 *
 * Every arrival takes the same steps: decide whether it is live or dormant here, validate it, open its cell, replace or
 * merge the state as of its age, and mark it for saving. A table in receive.c has what differs between the sources.
 * Receiving an arrival again changes nothing.
 *
 * Thread: the limiter's. Pure. */
#ifndef HR_LIMITER_PERSIST_RECEIVE_H
#define HR_LIMITER_PERSIST_RECEIVE_H

#include "limiter/limiter.h"
#include "limiter/persist/age.h"
#include "limiter/persist/snapshot.h"

enum hr_source {
    HR_FROM_STORE,           /* this node's own record, at start; leases follow the counters */
    HR_FROM_COPY,            /* a change that the owner replicates to its standby */
    HR_FROM_FULL_COPY,       /* part of a whole range for a standby (range.h) */
    HR_FROM_HANDOVER,        /* part of a whole range for its next owner */
    HR_FROM_HANDBACK,        /* the same, for a former owner that still has spending of its own to merge */
    HR_FROM_RETURNING_OWNER, /* what a former owner spent before a failover (merge.h) */
    HR_FROM_BACKUP,
    HR_SOURCE_COUNT,
};

/* What is known of a returning owner's counters (merge.h). Each includes the one before it. */
enum hr_proof {
    HR_PROOF_NONE,
    HR_PROOF_PREDATES, /* they include nothing that was spent here since the failover */
    HR_PROOF_COMPLETE, /* they also include all spending and refunds from before the failover */
};

struct hr_arrival {
    enum hr_source source;
    struct hr_age age;
    const struct hr_counter_snapshot *counter; /* exactly one of these two */
    const struct hr_lease_snapshot *lease;
    enum hr_proof proof; /* of a returning owner */
    bool is_retained;    /* if it finds no room, its sender keeps it and offers it again */
};

/* An error leaves the counter's spending unchanged.
 *   HR_E_NOT_FOUND  nothing here needs it: its limit is gone, or the lease has ended or is here already. For a backup
 *                   also if the counter is kept, but has become dormant.
 *   HR_E_FULL       no room
 *   HR_E_CORRUPT    its numbers are invalid
 *   HR_E_INVALID    a backup has a cell for a strict cap whose usage is not kept in cells here */
HR_MUST enum hr_err hr_limiter_receive(struct hr_limiter *limiter, const struct hr_arrival *arrival, struct hr_now now);

/* Prefetches the table slot of a counter that is about to be received. */
void hr_limiter_prepare_receive(const struct hr_limiter *limiter, struct hr_id128 counter);

#endif
