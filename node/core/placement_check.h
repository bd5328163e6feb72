/* Placement check: a node that has no copy of its last limits file cannot tell whether the present one changes a
 * `shard_by` and so reopens spent quotas. It asks the members of its region instead (docs/internals/adr/0034).
 *
 * The node ignores a member's heartbeats and ownership messages, and replies to each with the question, until that
 * member's answer agrees with its limits. So it gets no lease and no partition from a member that it contradicts.
 *
 * If a member has a guarded limit that this node lacks, or has with other numbers, the node withdraws and keeps asking,
 * until any member agrees. One is enough, because the region may be in the middle of a reload.
 *
 * Running nodes also tell each other a digest of their limits, so that a lasting difference can be shown.
 *
 * Message (HR_PEER_MESSAGE_PLACEMENT), little-endian: a question is empty. An answer is a zero byte and, for each
 * guarded limit of the sender's file, its id (8 bytes) and hashes of its key (4) and its placement (4). A node whose
 * own check is open names no limits. From protocol level 4, any other starts with the byte 1, and adds to each limit a
 * hash of its numbers (4), the length of its name (1) and the name. A digest is the byte 2 and 8 more.
 *
 * From level 7, each answer follows a message for the file check (file_check.h), which older nodes ignore: the byte 3,
 * the sender's level (1), its hr_file_standing (1), its file's digest (8), and when it accepted that file (8).
 *
 * Thread: the first worker's. Pure. Memory: the struct, zero-filled at first. */
#ifndef HR_NODE_CORE_PLACEMENT_CHECK_H
#define HR_NODE_CORE_PLACEMENT_CHECK_H

#include "node/core/core.h"
#include "node/core/file_check.h"

#define HR_PLACEMENT_ANNOUNCE_NS HR_NS_PER_S

struct hr_placement_conflict {
    char limit[HR_LIMIT_NAME_BYTES_MAX + 1]; /* empty: there is none */
    uint32_t member;                         /* the index of a member that has it otherwise */
};

struct hr_placement_check {
    bool is_open; /* until the node answers requests */
    bool agrees[HR_MEMBERS_MAX];
    bool compares_numbers, is_confirmed; /* the latter: a member that serves has the same */
    struct hr_placement_conflict conflict, difference;
    uint64_t digest; /* as last announced */
    uint32_t turn;   /* the member whose turn it was then */
    struct hr_placement_digest {
        uint64_t member, digest;
        hr_ns heard_at, differs_since;
    } digests[HR_MEMBERS_MAX];
    struct hr_file_check file;
    hr_ns ask_at; /* for the file check */
};

/* Call at the start of a node without a copy, before the first tick. One that never has a copy compares no numbers, or
 * a rolling restart could not change them. */
void hr_placement_check_open(struct hr_core *first, bool compares_numbers);

/* NULL: there is none. A node with a conflict must stop. */
const struct hr_placement_conflict *hr_placement_check_conflict(const struct hr_core *first);

/* The limit for which the node withdraws. NULL: it does not. */
const struct hr_placement_conflict *hr_placement_check_difference(const struct hr_core *first);

/* Call every HR_PLACEMENT_ANNOUNCE_NS with a digest of the limits in force. */
void hr_placement_check_announce(struct hr_core *first, uint64_t digest);

/* True if the member has been announcing other limits for longer than a reload of the region takes. */
bool hr_placement_check_differs(const struct hr_core *first, uint32_t member, hr_ns now);

/* The rest is for the core. False: the member's message must be ignored. */
bool hr_placement_check_admits(struct hr_node_state *node, uint32_t member);
void hr_placement_check_receive(struct hr_node_state *node, uint32_t member, struct hr_span body, hr_ns now);

/* True: the node must withdraw, by this check or by the file check. */
bool hr_placement_check_tick(struct hr_node_state *node, hr_ns now);

#endif
