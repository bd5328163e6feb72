/* Deferred commits: a commit far from any limit waits for the next message to its participant, so that it needs no
 * write and no wake-up of its own (docs/internals/adr/0007-holds-presume-a-commit.md).
 *
 * Both sides tell from the HELD message whether its commit may be deferred. Before a participant makes anything wait
 * for such a hold, it queries the coordinator, which then commits at once.
 *
 * Thread: the worker's. Pure. Memory: the struct. Time: supplied. */
#ifndef HR_REGION_COMMIT_DEFERRED_H
#define HR_REGION_COMMIT_DEFERRED_H

#include "region/commit/context.h"

/* A commit is sent after this time even if no other message goes to its participant. */
#define HR_COMMIT_DEFER_NS (5 * HR_NS_PER_MS)

/* Further commits are sent at once: under such load, they share a write with other messages anyway. */
#define HR_DEFERRED_MAX 32U

/* Zero-filled: there are none. */
struct hr_deferred {
    uint32_t count;
    struct hr_deferred_commit {
        uint64_t owner, serial;
        hr_ns send_at;
    } at[HR_DEFERRED_MAX]; /* the oldest first */
};

/* True if the commit of this hold may be deferred. `peer` is the other side of it. */
bool hr_deferred_is_allowed(struct hr_commit_context *context, uint64_t peer, const struct hr_wire_held *held);

/* False: there is no room, and the caller must send the commit. */
bool hr_deferred_add(struct hr_deferred *deferred, uint64_t owner, uint64_t serial, hr_ns now);

/* Sends all commits for one owner. */
void hr_deferred_send(struct hr_deferred *deferred, struct hr_commit_context *context, uint64_t owner);

static inline hr_ns hr_deferred_deadline(const struct hr_deferred *deferred)
{
    return deferred->count == 0 ? INT64_MAX : deferred->at[0].send_at;
}

void hr_deferred_tick(struct hr_deferred *deferred, struct hr_commit_context *context, hr_ns now);

#endif
