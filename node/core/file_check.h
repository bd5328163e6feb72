/* File check: a node that starts with an unchanged limits file may have missed a change while it was down. It compares
 * that file with those of its region before it takes partitions (docs/internals/adr/0097).
 *
 * The node withdraws while a live member serves with another file that it accepted later. These rules prevent stalls:
 *
 * - One serving member with the same file ends the check, because a rollout may be half done.
 * - The node does not wait if the nodes with its file are a majority, because the others cannot serve without them.
 * - A member without a majority counts only for HR_FILE_CHECK_GRACE_NS, because it may need this node's vote.
 *
 * The placement check (placement_check.h) carries the messages. Thread: the first worker's. Pure. Memory: the struct,
 * zero-filled at first. */
#ifndef HR_NODE_CORE_FILE_CHECK_H
#define HR_NODE_CORE_FILE_CHECK_H

#include "node/core/core.h"

#define HR_FILE_CHECK_GRACE_NS (5 * HR_NS_PER_S)

struct hr_file_version {
    uint64_t digest;            /* of its limits and policy, so comments and order do not count */
    struct hr_wall accepted_at; /* 0: the file is unknown, or its digest cannot be compared */
};

struct hr_file_check {
    bool is_open; /* at most until the node answers requests */
    struct hr_file_version own;
    struct hr_file_answer {
        bool is_known, serves;
        struct hr_file_version version;
        hr_ns counts_until; /* if the member does not serve */
    } answers[HR_MEMBERS_MAX];
};

/* Call before the first tick, and after each reload. */
void hr_file_check_set_version(struct hr_core *first, struct hr_file_version version);
struct hr_file_version hr_file_check_version(const struct hr_core *first);

/* Call before the first tick if the node starts with the file that it last accepted. */
void hr_file_check_open(struct hr_core *first);

/* The member for whose file the node withdraws, or HR_MEMBER_NONE. */
uint32_t hr_file_check_newer(const struct hr_core *first, hr_ns now);

/* The rest is for the placement check. */
void hr_file_check_note(struct hr_core *first, uint32_t member, struct hr_file_version version, bool serves, hr_ns now);

/* False: the member's ownership messages must be ignored, and it must be asked. */
bool hr_file_check_admits(const struct hr_core *first, uint32_t member, hr_ns now);

#endif
