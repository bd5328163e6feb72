/* Unavailable: decides the counters of a request whose owners are unreachable, by each limit's on_unavailable.
 *
 * For `local`, the worker that has a copy of the counter decides (limiter/fallback/fallback.h), so that the whole
 * region draws on one allowance. The coordinator sends it a STANDBY_HOLD and gets a STANDBY_HELD; their bodies are
 * those of HOLD and HELD (call_wire.h), for one counter. If the request is finally not admitted, the verb REFUND
 * cancels the grant. If no copy is reachable, the coordinator decides alone. Only an admitted request becomes a late
 * charge (late_charges.h), never a grant, so a lost message can waste allowance but cannot charge a customer.
 *
 * Private to the two-phase commit. Thread: the worker's. Pure. */
#ifndef HR_REGION_FALLBACK_UNAVAILABLE_H
#define HR_REGION_FALLBACK_UNAVAILABLE_H

#include "base/id_index.h"
#include "region/commit/holds.h"

struct hr_coordinator;
struct hr_standby_grant;

/* A ring of the standby's latest grants, for answering a resent message and for cancelling. */
struct hr_standby_grants {
    struct hr_standby_grant *all;
    struct hr_id_index index;
    uint32_t count_max;
    uint64_t added;
};

void hr_standby_grants_init(struct hr_standby_grants *grants, uint32_t count_max, struct hr_bump *bump);

/* Answers the STANDBY_HOLD in holds->wire. */
void hr_standby_hold(struct hr_holds *holds, uint64_t from, struct hr_now now);

/* These three return whether the coordinator has to wait for a standby. `admits`: no owner has denied the request.
 * Standbys are asked once per request; ask_again is due at coordinator->resend_at. */
bool hr_unavailable_ask(struct hr_holds *holds, struct hr_coordinator *coordinator, bool admits, hr_ns now);
bool hr_unavailable_ask_again(struct hr_holds *holds, struct hr_coordinator *coordinator, hr_ns now);
bool hr_unavailable_note_answer(struct hr_coordinator *coordinator, uint64_t from, const struct hr_wire_held *held);

/* The serial of a STANDBY_HOLD combines the coordinator's with the counter's index. */
static inline uint64_t hr_unavailable_coordinator_serial(uint64_t serial)
{
    return serial / HR_TOUCHED_MAX;
}

/* Decides the counters that still have no answer. Returns whether the request is admitted. */
bool hr_unavailable_decide(struct hr_holds *holds, struct hr_coordinator *coordinator, bool admits, struct hr_now now);

/* Turns the fallback's charges into late charges on a commit, or undoes them. */
void hr_unavailable_finish(struct hr_holds *holds, const struct hr_coordinator *coordinator, bool commits,
                           struct hr_now now);

#endif
