/* Unavailable: decides the counters of a request whose owners are unreachable, by each limit's on_unavailable.
 *
 * For `local`, the worker that has a copy of the counter decides (standby.h), so that the whole region draws on one
 * allowance. The coordinator sends it a STANDBY_HOLD and gets a STANDBY_HELD; their bodies are those of HOLD and HELD
 * (call_wire.h), for one counter. If the request is finally not admitted, the verb REFUND cancels the grant. Only an
 * admitted request becomes a late charge (journal.h), never a grant, so a lost message can waste allowance but cannot
 * charge a customer.
 *
 * If there is no copy, or the standby seems dead, the late owner gets the same messages. The coordinator decides
 * alone, from a fresh allowance, only if no node that may know the count is alive. If one is alive and does not answer,
 * the request is denied (docs/internals/adr/0087).
 *
 * These functions are the coordinator's. Thread: the worker's. Pure. */
#ifndef HR_REGION_FALLBACK_UNAVAILABLE_H
#define HR_REGION_FALLBACK_UNAVAILABLE_H

#include "region/commit/transaction.h"

struct hr_unavailable {
    struct hr_commit_context *context;
    uint32_t taken_count;
    struct hr_taken taken[HR_TOUCHED_MAX]; /* local charges, between hr_unavailable_decide and hr_unavailable_finish */
};

/* These three return whether the coordinator has to wait for a standby. `admits`: no owner has denied the request.
 * Standbys are asked once per request; ask_again is due at txn->resend_at. */
bool hr_unavailable_ask(struct hr_unavailable *fallback, struct hr_transaction *txn, bool admits, hr_ns now);
bool hr_unavailable_ask_again(struct hr_unavailable *fallback, struct hr_transaction *txn, hr_ns now);
bool hr_unavailable_note_answer(struct hr_unavailable *fallback, struct hr_transaction *txn, uint64_t from,
                                const struct hr_wire_held *held, hr_ns now);

/* True if a forwarded request had too little time to tell a busy node from a dead one. It must not be decided. */
bool hr_unavailable_needs_more_time(const struct hr_unavailable *fallback, const struct hr_transaction *txn, hr_ns now);

/* The serial of a STANDBY_HOLD combines the coordinator's with the counter's index. */
static inline uint64_t hr_unavailable_coordinator_serial(uint64_t serial)
{
    return serial / HR_TOUCHED_MAX;
}

/* Decides the counters that still have no answer. Returns whether the request is admitted. hr_unavailable_finish must
 * follow before any other request is decided. */
bool hr_unavailable_decide(struct hr_unavailable *fallback, struct hr_transaction *txn, bool admits, struct hr_now now);

/* Call when a transaction that has fallen back has its outcome. Undoes the fallback's charges unless it is admitted. */
void hr_unavailable_finish(struct hr_unavailable *fallback, const struct hr_transaction *txn, struct hr_now now);

#endif
