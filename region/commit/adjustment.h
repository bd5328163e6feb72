/* Adjustment: a refund, charge, reset, report or usage over several owners (limiter/adjust/adjust.h).
 *
 * It travels as a HOLD (holds.h), but each owner applies its part at once and cannot undo it. An owner that is done is
 * not asked again. Counters whose owners were not reached are handled as follows:
 *
 *   charge, refund   they go into the journal (region/fallback/record.h). A strict cap keeps its charge, which is an
 *                    error only if no other counter was refunded
 *   reset            an error, since a reset can be repeated
 *   report           their strike is lost
 *   usage            an error, since a figure without its owner would be a guess
 *
 * Thread: the worker's. Pure. */
#ifndef HR_REGION_COMMIT_ADJUSTMENT_H
#define HR_REGION_COMMIT_ADJUSTMENT_H

#include "region/commit/transaction.h"

/* Marks the counters whose owners are done, before an attempt ends. */
void hr_adjustment_note_done(struct hr_transaction *txn);

/* Handles the counters that were not reached. Returns the outcome that replaces `outcome`. */
enum hr_txn_outcome hr_adjustment_finish(struct hr_commit_context *context, struct hr_transaction *txn,
                                         enum hr_txn_outcome outcome);

/* A participant's answer to a usage, and the coordinator's reading from all answers. The limits have not changed. */
void hr_adjustment_answer_usage(const struct hr_decision *reading, struct hr_wire_held *ret_held);
void hr_adjustment_collect_usage(const struct hr_transaction *txn, struct hr_decision *ret_reading);

#endif
