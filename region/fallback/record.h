/* Record: what a finished transaction leaves in the journal (journal.h).
 *
 * It leaves each change whose owner was not reached, and a doubt for each other node that may have carried out the same
 * request:
 *
 *   the request          who else may have carried it out                      ticket of
 *   has an id            any, if it was admitted away from its anchor's owner  a claim
 *   has no id            nodes that did not answer its call                    the call
 *   is an adjustment     also an owner that did not answer its HOLD            the hold
 *
 * A worker undoes a charge only if it has carried the request out itself and another worker reports having done so too.
 * A worker that denied the request undoes nothing, because the caller may have got the other node's admission
 * (docs/internals/adr/0066-a-denial-undoes-nothing.md).
 *
 * Thread: the worker's. Pure. */
#ifndef HR_REGION_FALLBACK_RECORD_H
#define HR_REGION_FALLBACK_RECORD_H

#include "region/commit/transaction.h"

/* True if the transaction must fail, because it would leave an entry for a quota on a node that has left its region. No
 * other node would know to wait for that entry. */
bool hr_record_is_too_late(const struct hr_commit_context *context, const struct hr_transaction *txn, hr_ns now);

/* Call once the transaction has its outcome, before its result leaves. */
void hr_record_transaction(const struct hr_commit_context *context, const struct hr_transaction *txn,
                           struct hr_now now);

/* Call when a check is answered with a remembered denial. A node that did not answer may still have admitted it. */
void hr_record_repeated_denial(const struct hr_commit_context *context, const struct hr_coordinator_request *request,
                               struct hr_now now);

#endif
