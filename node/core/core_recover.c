/* Recover: continues a region from a node that has lost its majority for good (docs/internals/adr/0057). */
#include "node/core/core_state.h"

/* Nothing waits for the lost nodes any more: neither a change of strict caps, nor exact usage in the next period. */
static void forget_lost(struct hr_node_state *node, struct hr_now now)
{
    const struct hr_members *members = node->members;
    for (const struct hr_member *member = members->all; member < members->all + members->count; member++) {
        if (hr_member_is_near(members, member) && !hr_member_is_live(member)) {
            enum hr_err err = hr_core_forget(node->first, hr_span_of(member->region), hr_span_of(member->name), now);
            (void)err; /* the member exists, and is not live */
        }
    }
}

struct hr_core_recovery hr_core_recover(struct hr_core *first, bool keeps_shares, struct hr_now now)
{
    struct hr_node_state *node = hr_node_to_change(first);
    struct hr_core_recovery recovery = {HR_FORCE_HAS_MAJORITY, HR_MEMBER_NONE, false};
    if (!first->is_alone) {
        recovery.verdict = hr_ownership_force(first->ownership, keeps_shares, now.steady, &recovery.member);
    }
    if (recovery.verdict == HR_FORCE_OK) {
        if (first->caps != NULL) {
            recovery.has_forfeited = !keeps_shares && hr_cap_keeper_has_limits(first->caps);
            hr_cap_keeper_follow_timeline(first->caps, now);
        }
        forget_lost(node, now);
        node->is_nudged = true;
    }
    return recovery;
}
