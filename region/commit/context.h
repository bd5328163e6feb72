/* Context: what the roles of the two-phase commit (holds.h) share on one worker: the configuration, a timer, a Lamport
 * clock, the statistics, and the sending of messages.
 *
 * Thread: the worker's. Pure. Memory: the struct. */
#ifndef HR_REGION_COMMIT_CONTEXT_H
#define HR_REGION_COMMIT_CONTEXT_H

#include "base/minmax.h"
#include "region/commit/holds.h"

#define HR_RETRY_BUDGETS 251U /* chosen by member id, so two members seldom share one */

struct hr_commit_context {
    struct hr_holds_config config;
    struct hr_journal *journal;
    struct hr_holds_counts counts;
    hr_ns wake_at;   /* no timer is due before this */
    hr_ns unread_ns; /* messages of that much time before now may be unread */
    uint64_t clock;  /* the highest priority given out or seen */
    uint64_t view;   /* the members' view + 1 when region_level was computed */
    uint32_t region_level;
    struct hr_retry_budgets {
        hr_ns owner_full_at, standby_full_at; /* for HOLD and for STANDBY_HOLD */
    } retry_budgets[HR_RETRY_BUDGETS];
    uint8_t message[HR_HELD_BYTES_MAX];
};

static_assert(HR_HOLD_BYTES_MAX <= HR_HELD_BYTES_MAX, "message has room for either");

/* True if a denial changes this limit's counters. */
static inline bool hr_limit_counts_denial(const struct hr_limit *limit)
{
    return limit->count_denied || limit->penalty != NULL;
}

static inline void hr_commit_wake_by(struct hr_commit_context *context, hr_ns at)
{
    context->wake_at = hr_min(at, context->wake_at);
}

/* The lowest protocol level in the region. O(1) while the members stay the same. */
uint32_t hr_commit_region_level(struct hr_commit_context *context);

/* Takes one message from the worker's retry budget for a member. False: do not resend it now. If many messages are
 * unanswered, their receiver is busy or dead, and resending all of them would crowd out answers and heartbeats. */
bool hr_commit_may_resend(struct hr_commit_context *context, uint64_t to, enum hr_peer_message_kind kind, hr_ns now);

/* These send a message, which is lost if the outbox is full. send_held returns the body, valid until the next send. */
void hr_commit_send_hold(struct hr_commit_context *context, uint64_t to, enum hr_peer_message_kind kind,
                         const struct hr_wire_hold *hold);
struct hr_span hr_commit_send_held(struct hr_commit_context *context, uint64_t to, enum hr_peer_message_kind kind,
                                   struct hr_wire_held *held); /* removes what an older member cannot read */
void hr_commit_send_outcome(struct hr_commit_context *context, uint64_t to, const struct hr_wire_outcome *outcome);

/* The body of a HOLD, valid until the next send. */
struct hr_span hr_commit_encode_hold(struct hr_commit_context *context, const struct hr_wire_hold *hold);

#endif
