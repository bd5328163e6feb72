/* The encoding of a signal's change, for peers and for the store. Little-endian: signal id 8, version 8, age 8,
 * value 8.
 *
 * A change carries its age instead of a time, so that clocks need not agree. Readers fail (base/le.h) on values out of
 * range. Thread: the caller's. Pure. */
#ifndef HR_LIMITER_SIGNAL_LIVE_CODEC_H
#define HR_LIMITER_SIGNAL_LIVE_CODEC_H

#include "base/le.h"
#include "limiter/signal/live.h"

#define HR_SIGNAL_CHANGE_BYTES 32

void hr_signal_change_write(struct hr_le_writer *out, const struct hr_signal_state *state, hr_ns now);

/* Merges one change, written at `written_at` on this node's steady clock. Returns its signal and sets *ret_version.
 * HR_SIGNAL_NONE: the policy has no such signal, or the reader has failed. */
uint32_t hr_signal_change_read(struct hr_signal_states *signals, struct hr_le_reader *in, hr_ns written_at,
                               uint64_t *ret_version);

#endif
