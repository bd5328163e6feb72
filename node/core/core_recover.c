/* Recover: continues a region from a node that has lost its majority for good (docs/internals/adr/0057). */
#include <string.h>

#include "node/core/core_state.h"
#include "region/ownership/quorum.h"

/* In a longer pause, the other nodes may have evicted this one. */
#define PAUSE_NS HR_LEASE_NS

/* By then gossip suspects a node that has stopped. */
#define SUSPECTED_NS (10 * HR_NS_PER_S)

static bool is_near(const struct hr_members *members, const struct hr_member *member)
{
    return strcmp(member->region, members->all[members->self].region) == 0;
}

/* The lost nodes may have gone on without this one if it was not running, if it was cut off from the other regions too,
 * or if those still reached them. */
void hr_core_witness(struct hr_core *first, hr_ns now)
{
    struct hr_core_witness *witness = &first->witness;
    const struct hr_members *members = first->members;
    const bool has_paused =
        now - witness->looked_at > PAUSE_NS && witness->looked_at - witness->majority_at <= SUSPECTED_NS;
    bool reaches_others = false;
    witness->looked_at = now;
    if (hr_ownership_has_majority(first->ownership, now)) {
        witness->majority_at = now;
        witness->is_current = true;
        return;
    }
    for (const struct hr_member *member = members->all; member < members->all + members->count; member++) {
        if (!is_near(members, member)) {
            reaches_others |= hr_member_is_live(member);
        } else if (member->id != first->node && hr_member_is_live(member) &&
                   !hr_ownership_is_in_contact(first->ownership, member->id, SUSPECTED_NS / 2, now)) {
            witness->is_current &= member->state != HR_MEMBER_ALIVE || now - witness->majority_at <= SUSPECTED_NS;
        }
    }
    witness->is_current &= reaches_others && !has_paused;
}

/* Nothing waits for the lost nodes any more: neither a change of strict caps, nor exact usage in the next period. */
static void forget_lost(struct hr_core *first, struct hr_now now)
{
    const struct hr_members *members = first->members;
    for (const struct hr_member *member = members->all; member < members->all + members->count; member++) {
        if (is_near(members, member) && !hr_member_is_live(member)) {
            enum hr_err err = hr_core_forget(first, hr_span_of(member->region), hr_span_of(member->name), now);
            (void)err; /* the member exists, and is not live */
        }
    }
}

struct hr_core_recovery hr_core_recover(struct hr_core *first, struct hr_now now)
{
    struct hr_core_recovery recovery = {HR_FORCE_HAS_MAJORITY, HR_MEMBER_NONE, false};
    if (!first->is_alone) {
        recovery.verdict = hr_ownership_force(first->ownership, now.steady, &recovery.member);
    }
    if (recovery.verdict == HR_FORCE_OK) {
        recovery.has_forfeited = first->caps != NULL && !first->witness.is_current;
        if (recovery.has_forfeited) {
            hr_cap_keeper_distrust_all(first->caps, now);
        }
        forget_lost(first, now);
        first->is_nudged = true;
    }
    return recovery;
}
