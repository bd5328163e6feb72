#include "region/commit/context.h"

#include "base/feature_level.h"
#include "gossip/message/protocol_level.h"

/* For each pair of workers, of which even three nodes may have dozens. A connection loses messages in bursts, so a
 * lasting need to resend means that answers are slow. A standby gets more, because its silence denies a check. */
#define OWNER_RESENDS_PER_S 100
#define STANDBY_RESENDS_PER_S 1000
#define RESENDS_BURST 128

bool hr_commit_may_resend(struct hr_commit_context *context, uint64_t to, enum hr_peer_message_kind kind, hr_ns now)
{
    const bool is_standby = kind == HR_PEER_MESSAGE_STANDBY_HOLD;
    struct hr_retry_budgets *budgets = &context->retry_budgets[to % HR_RETRY_BUDGETS];
    hr_ns *budget = is_standby ? &budgets->standby_full_at : &budgets->owner_full_at;
    const hr_ns interval_ns = HR_NS_PER_S / (is_standby ? STANDBY_RESENDS_PER_S : OWNER_RESENDS_PER_S);
    const hr_ns refilled_at = hr_max(*budget, now) + interval_ns;
    if (refilled_at - now > RESENDS_BURST * interval_ns) {
        return false;
    }
    *budget = refilled_at;
    return true;
}

uint32_t hr_commit_region_level(struct hr_commit_context *context)
{
    const struct hr_members *members = context->config.members;
    if (context->config.is_one_process) {
        return HR_PROTOCOL_LEVEL;
    }
    if (context->view != members->view + 1) {
        context->view = members->view + 1;
        context->region_level = hr_region_level(members);
    }
    return context->region_level;
}

static struct hr_span body_of(const struct hr_le_writer *out)
{
    hr_assert(!out->failed);
    return (struct hr_span){(const char *)out->at, out->used};
}

struct hr_span hr_commit_encode_hold(struct hr_commit_context *context, const struct hr_wire_hold *hold)
{
    struct hr_le_writer out = hr_le_writer_of(context->message, sizeof(context->message));
    hr_wire_put_hold(&out, hold);
    return body_of(&out);
}

void hr_commit_send_hold(struct hr_commit_context *context, uint64_t to, enum hr_peer_message_kind kind,
                         const struct hr_wire_hold *hold)
{
    hr_outbox_send(context->config.outbox, kind, to, hr_commit_encode_hold(context, hold));
}

struct hr_span hr_commit_send_held(struct hr_commit_context *context, uint64_t to, enum hr_peer_message_kind kind,
                                   struct hr_wire_held *held)
{
    const uint32_t level = hr_commit_region_level(context);
    for (struct hr_held_row *row = held->rows; row < held->rows + held->row_count; row++) {
        if (level < HR_LEVEL_MORE_AFTER) {
            row->more_before_ms = row->more_after_ms = 0;
        }
        if (level < HR_LEVEL_WARN_LEVELS) {
            row->warning = row->warning > 0;
            row->reached = 0;
            row->is_inexact = false;
        }
    }
    struct hr_le_writer out = hr_le_writer_of(context->message, sizeof(context->message));
    hr_wire_put_held(&out, held);
    hr_outbox_send(context->config.outbox, kind, to, body_of(&out));
    return body_of(&out);
}

void hr_commit_send_outcome(struct hr_commit_context *context, uint64_t to, const struct hr_wire_outcome *outcome)
{
    struct hr_le_writer out = hr_le_writer_of(context->message, sizeof(context->message));
    hr_wire_put_outcome(&out, outcome);
    hr_outbox_send(context->config.outbox, HR_PEER_MESSAGE_OUTCOME, to, body_of(&out));
}
