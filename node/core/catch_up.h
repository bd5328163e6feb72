/* Catch-up: a node that starts, or regains its majority, may lack overrides, list edits and limits that were put
 * meanwhile. It is *behind*, and withdraws, until it has them (docs/internals/adr/0055).
 *
 * It asks all live members for a checksum of the three, and starts their usual repairs with one that differs. It has
 * caught up when it equals a member that is current, or else all members. A node that has served is behind only if a
 * current member differs, because silence must not take it out of service.
 *
 * Message (HR_PEER_MESSAGE_CATCH_UP), little-endian: flags 1, the sender's checksum 8, and from HR_LEVEL_LAST_BOOT the
 * receiver's hr_estimates_last_boot 4, which can show it that its store is outdated. Within a region the message takes
 * the heartbeats' channel, which a restarted node has sooner than gossip.
 *
 * Thread: the first worker's. Pure. Memory: the struct, zero-filled at first. */
#ifndef HR_NODE_CORE_CATCH_UP_H
#define HR_NODE_CORE_CATCH_UP_H

#include "node/core/core.h"

struct hr_node_state;

struct hr_catch_up {
    bool is_current; /* it has caught up, and has had a majority ever since */
    bool has_served;
    struct hr_catch_up_round { /* zeroed when the node becomes current */
        bool is_done;          /* it has equalled a current member, or has given up */
        bool is_behind, equals_server;
        hr_ns waits_since, progress_at, repair_at;
        uint64_t sum; /* its own */
        struct hr_catch_up_member {
            uint8_t flags; /* of its last message; 0: none */
            uint64_t sum;
            hr_ns ask_at;
        } members[HR_MEMBERS_MAX];
    } round;
};

/* Call before each tick of the ownership. */
void hr_catch_up_tick(struct hr_node_state *node, hr_ns now);

void hr_catch_up_receive(struct hr_node_state *node, uint32_t member, struct hr_span body);

#endif
