/* Placement check: a node that has no copy of its last limits file cannot tell whether the present one changes a
 * `shard_by` and so reopens spent quotas. It asks the members of its region instead (docs/internals/adr/0034).
 *
 * The node ignores a member's heartbeats and ownership messages, and replies to each with the question, until that
 * member's answer agrees with its limits. So it gets no lease and no partition from a member that it contradicts.
 *
 * Message (HR_PEER_MESSAGE_PLACEMENT): a question is empty. An answer is a zero byte and, for each guarded limit of the
 * sender's file, its id (8 bytes, little-endian) and hashes of its key (4) and its placement (4). A node whose own
 * check is open names no limits.
 *
 * Thread: the first worker's. Pure. Memory: the struct, zero-filled at first. */
#ifndef HR_NODE_CORE_PLACEMENT_CHECK_H
#define HR_NODE_CORE_PLACEMENT_CHECK_H

#include "node/core/core.h"

struct hr_placement_conflict {
    char limit[HR_LIMIT_NAME_BYTES_MAX + 1]; /* empty: there is none */
    uint32_t member;                         /* the index of a member that has it with another shard_by */
};

struct hr_placement_check {
    bool is_open; /* until the node answers requests */
    bool agrees[HR_MEMBERS_MAX];
    struct hr_placement_conflict conflict;
};

/* Call at the start of a node without a copy, before the first tick. */
void hr_placement_check_open(struct hr_core *first);

/* NULL: there is none. A node with a conflict must stop. */
const struct hr_placement_conflict *hr_placement_check_conflict(const struct hr_core *first);

/* The rest is for the core. False: the member's message must be ignored. */
bool hr_placement_check_admits(struct hr_core *first, uint32_t member);
void hr_placement_check_receive(struct hr_core *first, uint32_t member, struct hr_span body);

#endif
