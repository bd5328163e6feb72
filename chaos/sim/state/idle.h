/* Idle: tells a node's work from what every node does without requests, for the invariant `goes-idle`.
 *
 * An idle node sends heartbeats and digests, stores the record of its run every 5 s, and removes what has expired: it
 * deletes records, writes tombstones and copies those to its standbys. Every other commit and message is work.
 *
 * Thread: the simulator's. Memory: the caller's, zero-filled. */
#ifndef HR_CHAOS_SIM_STATE_IDLE_H
#define HR_CHAOS_SIM_STATE_IDLE_H

#include "base/span.h"
#include "base/units.h"
#include "storage/batch.h"

/* A node's latest work. */
struct hr_idle {
    hr_ns worked_at;
    const char *work; /* static text, as "stores counters"; NULL: there was none */
    hr_ns run_stored_at;
};

void hr_idle_note_batch(struct hr_idle *idle, const struct hr_store_batch *batch, hr_ns at);

/* `packet` is one that the node has sealed. */
void hr_idle_note_packet(struct hr_idle *idle, struct hr_span packet, hr_ns at);

#endif
