/* Silent node: a circuit breaker that stops a busy worker from calling a node that seems dead
 * (docs/internals/adr/0086).
 *
 * Until the failover, each check for a dead owner waits for its deadline, and leaves a doubt in the journal. That costs
 * several decisions, so a crash under load would be an overload. The breaker opens after many calls have timed out
 * while the node also missed its heartbeats. It closes as soon as the node is heard again, or after an ownership
 * lease, when a dead node owns nothing any more. It remembers one node: that of the last timeout.
 *
 * Thread: the caller's. Pure. Time: supplied. */
#ifndef HR_REGION_ROUTING_SILENT_NODE_H
#define HR_REGION_ROUTING_SILENT_NODE_H

#include <stdint.h>

#include "base/units.h"
#include "region/place.h"

/* The breaker opens after this many timeouts. */
#define HR_SILENT_NODE_TIMEOUTS 32U

/* Zero-filled, it is closed. */
struct hr_silent_node {
    uint64_t member;   /* of the last timeout */
    uint32_t timeouts; /* since it last closed */
    hr_ns timed_out_at;
};

void hr_silent_node_note_timeout(struct hr_silent_node *silent, const struct hr_places *places, uint64_t member,
                                 hr_ns now);

/* A member of the node that is not to be called. 0: the breaker is closed. */
uint64_t hr_silent_node_to_skip(struct hr_silent_node *silent, const struct hr_places *places, hr_ns now);

#endif
