/* Protocol level: which messages and records a member understands, so that a cluster can be upgraded node by node.
 *
 * Up to 6, the level is part of the member's incarnation (generation.h): it is the number of leading one bits of the
 * refutation count. Nodes of every level relay it with each rumor, and it changes together with the generation. Each
 * such bit halves the refutations of a run, and level 6 leaves 2^14.
 *
 * So a higher level keeps the incarnation of level 6, and is stated after the rumors (swim_wire.h). Older nodes do not
 * relay that. Beside them a member can read as level 6 until its own level is heard, but never as higher than it is.
 * Hence a message must name its own form: the receiver cannot infer it from the sender's level.
 *
 * A level above this build's reads as this build's.
 *
 * Pure. */
#ifndef HR_GOSSIP_MESSAGE_PROTOCOL_LEVEL_H
#define HR_GOSSIP_MESSAGE_PROTOCOL_LEVEL_H

#include <stdint.h>

#include "base/minmax.h"
#include "gossip/message/generation.h"
#include "gossip/message/kinds.h"
#include "gossip/swim/member.h"

#define HR_PROTOCOL_LEVEL 7        /* of this build */
#define HR_PROTOCOL_LEVEL_MIN 3    /* of release 0.2.0 */
#define HR_INCARNATION_LEVEL_MAX 6 /* the highest that an incarnation can express */

#define HR_TOO_OLD_ADVICE "Upgrade through 0.2.0, or stop the whole region and start it with this release."

/* The first incarnation of a generation at that level. */
static inline uint64_t hr_first_incarnation(uint64_t generation, uint32_t level)
{
    const uint64_t end = UINT64_C(1) << HR_REFUTATION_BITS;
    return hr_generation_begin(generation) + end - (end >> hr_min(level, HR_INCARNATION_LEVEL_MAX));
}

uint32_t hr_incarnation_level(uint64_t incarnation);

uint32_t hr_member_level(const struct hr_member *member);

/* True if equal settings and limits give both members equal digests of drift and placement. */
bool hr_members_share_digests(const struct hr_member *a, const struct hr_member *b);

/* Such a member is refused: it is sent only SWIM's messages, and no others are taken from it. SWIM still follows it,
 * so that it can be named, and is never reported dead while it runs. */
static inline bool hr_member_is_too_old(const struct hr_member *member)
{
    return member->incarnation < hr_first_incarnation(hr_generation_of(member->incarnation), HR_PROTOCOL_LEVEL_MIN);
}

/* True if the member can read this kind of message. An older node refuses it as malformed. */
static inline bool hr_member_understands(const struct hr_member *member, enum hr_peer_message_kind kind)
{
    return hr_member_level(member) >= hr_peer_message_info(kind)->level;
}

/* The lowest level among the known members of this node's region, or of all regions. Dead members count, because they
 * may only be cut off; members that left, were forgotten or are too old do not. members may be NULL: the node is alone.
 * O(members); the result only changes together with members->view. */
uint32_t hr_region_level(const struct hr_members *members);
uint32_t hr_cluster_level(const struct hr_members *members);

/* One of those members whose level is below `level`, for error messages. NULL: there is none. */
const struct hr_member *hr_member_below_level(const struct hr_members *members, uint32_t level);

#endif
