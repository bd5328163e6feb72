/* Live codec: list edits and changes of signals as bytes, for other nodes and for the store. Little-endian.
 *
 *   edit     id 16, spelling 8, version 8, removed until 8, added until 8, keep until 8, list 4, family 1, prefix 1
 *   change   signal id 8, version 8, age 8, value 8
 *
 * A change has its age rather than a time, so that clocks need not agree. Readers fail (base/le.h) on what is out of
 * bounds. Thread: the caller's. Pure. */
#ifndef HR_LIMITER_SIGNAL_LIVE_CODEC_H
#define HR_LIMITER_SIGNAL_LIVE_CODEC_H

#include "base/le.h"
#include "limiter/signal/live.h"

#define HR_LIST_EDIT_BYTES 62
#define HR_SIGNAL_CHANGE_BYTES 32

void hr_list_edit_write(struct hr_le_writer *out, const struct hr_list_edit *edit);

/* Merges a run of edits. False: it is malformed; those before the fault were merged. */
bool hr_list_edits_read(struct hr_list_edits *edits, struct hr_span bytes, struct hr_wall now);

void hr_signal_change_write(struct hr_le_writer *out, const struct hr_signal_state *state, hr_ns now);

/* Merges one change that was written at `written_at`, by this node's steady clock. Returns its signal, with its version
 * in *ret_version; HR_SIGNAL_NONE: the policy has no such signal, or the reader has failed. */
uint32_t hr_signal_change_read(struct hr_signal_states *signals, struct hr_le_reader *in, hr_ns written_at,
                               uint64_t *ret_version);

#endif
