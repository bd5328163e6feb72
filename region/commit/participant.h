/* Participant: the side of the two-phase commit (holds.h) that owns counters. It decides its part of a request, holds
 * the charge until the outcome, and makes requests wait that other holds block.
 *
 * It never calls the coordinator. An answer to another worker's coordinator is sent as a message; one to this worker's
 * is returned, and is valid until the next call.
 *
 * Thread: the worker's. Pure. Memory: handed in. Time: supplied. */
#ifndef HR_REGION_COMMIT_PARTICIPANT_H
#define HR_REGION_COMMIT_PARTICIPANT_H

#include "region/commit/context.h"
#include "region/commit/hold_table.h"
#include "region/commit/recent.h"
#include "region/commit/undo_log.h"

/* Size of the table that records, by hash of the id, when a counter last had a charge undone. */
#define HR_RETURNS_COUNT 4096U

struct hr_participant {
    struct hr_commit_context *context;
    struct hr_hold_table holds;
    uint32_t open_count;
    bool is_drained; /* it opens no more holds, because it could not record a doubt about them */
    struct hr_undo_log undo_log;
    struct hr_buffer_pool buffers;
    struct hr_recent finished; /* holds whose HOLD may still arrive: FINISHED, COUNTED, or an adjustment's result */
    struct hr_recent tallied;  /* denials counted in the statistics, so that a resent HOLD is not counted twice */
    uint64_t events;           /* counts holds opened and charges undone */
    uint64_t returns[HR_RETURNS_COUNT]; /* values of `events` */

    /* The HOLD that is being decided. */
    const struct hr_wire_hold *wire;
    struct hr_wire_hold stored; /* what `wire` points to in a retry */
    struct hr_decision before, after;
    struct hr_taken took[HR_TOUCHED_MAX];
    struct hr_wire_held held;
};

/* hash_size: a power of two, at least holds_max. The caller sets `context`. */
void hr_participant_init(struct hr_participant *participant, uint32_t holds_max, uint32_t hash_size,
                         struct hr_bump *bump);

/* Handles a HOLD. Returns the answer if the coordinator is local and the hold does not have to wait, else NULL. */
const struct hr_wire_held *hr_participant_hold(struct hr_participant *participant, uint64_t coordinator,
                                               const struct hr_wire_hold *wire, struct hr_now now);

/* Retries the holds that are due, until one has an answer for the local coordinator. NULL: none is due any more. */
const struct hr_wire_held *hr_participant_retry(struct hr_participant *participant, struct hr_now now);

/* Handles an OUTCOME other than a query. Holds may become due. */
void hr_participant_finish(struct hr_participant *participant, uint64_t coordinator,
                           const struct hr_wire_outcome *outcome, struct hr_now now);

/* As hr_holds_take and hr_holds_finish. The decision is in participant->after. */
uint32_t hr_participant_take(struct hr_participant *participant, struct hr_counters part, uint64_t cost, bool detail,
                             struct hr_now now);
void hr_participant_release(struct hr_participant *participant, uint32_t number, bool keeps, struct hr_now now);

/* Query the coordinators that may be deferring a commit: of one hold, or of all on the counters that deny a request. */
void hr_participant_query_deferred(struct hr_participant *participant, struct hr_hold *hold);
void hr_participant_query_blockers(struct hr_participant *participant, const struct hr_decision *denied);

/* Queries silent coordinators, and commits the holds that have been open for too long. */
void hr_participant_tick(struct hr_participant *participant, struct hr_now now);

/* Presumes a commit of all open holds. */
void hr_participant_drain(struct hr_participant *participant, struct hr_now now);

/* Makes the waiting holds due, except those that still wait for another hold. */
void hr_participant_wake(struct hr_participant *participant, hr_ns now);

#endif
