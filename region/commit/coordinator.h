/* Coordinator: the side of the two-phase commit (holds.h) that asks the owners of a request's counters, and decides its
 * outcome. It calls this worker's participant directly, and reaches all others by messages.
 *
 * Thread: the worker's. Pure. Memory: handed in. Time: supplied. */
#ifndef HR_REGION_COMMIT_COORDINATOR_H
#define HR_REGION_COMMIT_COORDINATOR_H

#include "region/commit/deferred.h"
#include "region/commit/participant.h"
#include "region/commit/transaction.h"
#include "region/fallback/unavailable.h"
#include "rpc/api/params.h"

struct hr_coordinator {
    struct hr_commit_context *context;
    struct hr_participant *participant;
    struct hr_unavailable fallback;
    struct hr_transaction *transactions;
    struct hr_slots slots;
    uint32_t done_head, done_tail; /* the queue of DONE transactions, by number (index + 1) */
    uint32_t storing_count;        /* transactions in HR_TXN_STORING */
    struct hr_deferred deferred;

    /* Scratch space. */
    struct hr_wire_hold wire;
    struct hr_params params;
    struct hr_touches touches;
    struct hr_decision decision;
};

/* The caller sets `context`, `fallback.context` and `participant`. */
void hr_coordinator_init(struct hr_coordinator *coordinator, uint32_t count_max, struct hr_bump *bump);

/* As hr_holds_coordinate and hr_holds_next_done. */
HR_MUST enum hr_err hr_coordinator_begin(struct hr_coordinator *coordinator,
                                         const struct hr_coordinator_request *request, struct hr_now now);
bool hr_coordinator_next_done(struct hr_coordinator *coordinator, struct hr_now now,
                              struct hr_coordinator_done *ret_done);

/* Handle a HELD, a STANDBY_HELD, and an OUTCOME that is a query. */
void hr_coordinator_held(struct hr_coordinator *coordinator, uint64_t from, const struct hr_wire_held *held,
                         struct hr_now now);
void hr_coordinator_standby_held(struct hr_coordinator *coordinator, uint64_t from, const struct hr_wire_held *held,
                                 struct hr_now now);
void hr_coordinator_query(struct hr_coordinator *coordinator, uint64_t from, uint64_t serial, hr_ns now);

/* True if a request whose id is anchored in the partition has yet to store its answer here. */
bool hr_coordinator_owes_answer(const struct hr_coordinator *coordinator, uint32_t partition);

void hr_coordinator_tick(struct hr_coordinator *coordinator, struct hr_now now);

/* True while the hold or the forwarded call with this ticket is still undecided. */
bool hr_coordinator_is_deciding(const struct hr_coordinator *coordinator, struct hr_id128 ticket);

/* Finishes the requests that have waited for the journal's store. */
void hr_coordinator_wake(struct hr_coordinator *coordinator, hr_ns now);

/* Aborts all undecided requests. */
void hr_coordinator_drain(struct hr_coordinator *coordinator, struct hr_now now);

#endif
