/* Message: peer messages without an envelope on the simulated network, for the simulators of a single protocol. The
 * header carries what the envelope would: the kind and both boot generations.
 *
 * Thread: one at a time. Memory: the network's. */
#ifndef HR_CHAOS_WORLD_MESSAGE_H
#define HR_CHAOS_WORLD_MESSAGE_H

#include "chaos/world/net.h"

struct hr_sim_message {
    uint32_t from, to;
    uint64_t from_generation, to_generation;
    enum hr_peer_message_kind kind;
    struct hr_span body;
};

/* As hr_net_send on the gossip channel, so every fault of the link applies. */
void hr_net_send_message(struct hr_net *net, const struct hr_sim_message *message, hr_ns now);

/* As hr_net_receive, for a network that carries only messages. */
bool hr_net_receive_message(struct hr_net *net, hr_ns now, struct hr_sim_message *ret_message);

#endif
