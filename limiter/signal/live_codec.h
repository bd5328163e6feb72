/* The encoding of list edits and signal changes, for peers and for the store. Little-endian; sizes in bytes:
 *
 *   edit     id 16, spelling 8, version 8, removed until 8, added until 8, keep until 8, list 4, family 1, prefix 1
 *   change   signal id 8, version 8, age 8, value 8
 *
 * A change carries its age instead of a time, so that clocks need not agree. Readers fail (base/le.h) on values out of
 * range. Thread: the caller's. Pure. */
#ifndef HR_LIMITER_SIGNAL_LIVE_CODEC_H
#define HR_LIMITER_SIGNAL_LIVE_CODEC_H

#include "base/le.h"
#include "limiter/signal/live.h"

#define HR_LIST_EDIT_BYTES 62
#define HR_SIGNAL_CHANGE_BYTES 32

void hr_list_edit_write(struct hr_le_writer *out, const struct hr_list_edit *edit);

/* Merges a sequence of edits. Returns false at a malformed edit; the edits before it stay merged. */
bool hr_list_edits_read(struct hr_list_edits *edits, struct hr_span bytes, struct hr_wall now);

void hr_signal_change_write(struct hr_le_writer *out, const struct hr_signal_state *state, hr_ns now);

/* Merges one change, written at `written_at` on this node's steady clock. Returns its signal and sets *ret_version.
 * HR_SIGNAL_NONE: the policy has no such signal, or the reader has failed. */
uint32_t hr_signal_change_read(struct hr_signal_states *signals, struct hr_le_reader *in, hr_ns written_at,
                               uint64_t *ret_version);

#endif
