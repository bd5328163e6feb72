/* File check: a node that starts with an unchanged limits file may have missed a change while it was down. It compares
 * that file with those of its region before it takes partitions (docs/internals/adr/0097).
 *
 * The node withdraws while a live member has another file that it accepted later. These rules prevent stalls:
 *
 * - One member that has the same file in use ends the check, because a rollout may be half done.
 * - The node does not wait if the nodes with its file are a majority, because a rollout may only have begun.
 * - If the running nodes with a newer file have been no majority for HR_FILE_CHECK_GRACE_NS, the node is *needed* for a
 *   failover, and joins. It withdraws again as soon as they are one.
 *
 * The placement check (placement_check.h) carries the messages. Thread: the first worker's. Pure. Memory: the struct,
 * zero-filled at first. */
#ifndef HR_NODE_CORE_FILE_CHECK_H
#define HR_NODE_CORE_FILE_CHECK_H

#include "node/core/core.h"

struct hr_node_state;

#define HR_FILE_CHECK_GRACE_NS (5 * HR_NS_PER_S)

struct hr_file_version {
    uint64_t digest;            /* of its limits and policy, so comments and order do not count */
    struct hr_wall accepted_at; /* 0: the file is unknown, or its digest cannot be compared */
};

/* The values are sent. */
enum hr_file_standing {
    HR_FILE_UNCONFIRMED = 0, /* the node has no majority, or is outdated and serves only because it is needed */
    HR_FILE_IN_USE = 1,
    HR_FILE_WITHDRAWN = 2,
};

struct hr_file_check {
    bool is_open; /* at most until the node answers requests, and is not outdated */
    bool is_needed;
    hr_ns needed_at; /* 0: the node is not outdated */
    struct hr_file_version own;
    struct hr_file_answer {
        bool is_known;
        enum hr_file_standing standing;
        struct hr_file_version version;
    } answers[HR_MEMBERS_MAX];
};

/* Call before the first tick, and after each reload. */
void hr_file_check_set_version(struct hr_core *first, struct hr_file_version version);
struct hr_file_version hr_file_check_version(const struct hr_core *first);

/* Call before the first tick if the node starts with the file that it last accepted. */
void hr_file_check_open(struct hr_core *first);

/* The member for whose file the node withdraws, or HR_MEMBER_NONE. */
uint32_t hr_file_check_newer(const struct hr_core *first);

/* The rest is for the placement check. */
void hr_file_check_tick(struct hr_node_state *node, hr_ns now);
enum hr_file_standing hr_file_check_standing(const struct hr_node_state *node, hr_ns now);
void hr_file_check_note(struct hr_node_state *node, uint32_t member, struct hr_file_version version,
                        enum hr_file_standing standing);

/* True until the member has answered, and again while this node is outdated, since files may change. */
bool hr_file_check_must_ask(const struct hr_node_state *node, uint32_t member);

/* False: the member's ownership messages must be ignored. */
bool hr_file_check_admits(const struct hr_node_state *node, uint32_t member);

#endif
