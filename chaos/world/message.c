#include "chaos/world/message.h"

#include <stdlib.h>
#include <string.h>

#include "base/assert.h"

void hr_net_send_message(struct hr_net *net, const struct hr_sim_message *message, hr_ns now)
{
    size_t bytes = sizeof(*message) + message->body.bytes;
    char *at = malloc(bytes);
    if (at == NULL) {
        return; /* lost, like a packet for which the network has no memory */
    }
    memcpy(at, message, sizeof(*message));
    if (message->body.bytes > 0) {
        memcpy(at + sizeof(*message), message->body.at, message->body.bytes);
    }
    const struct hr_sim_packet packet = {message->from, message->to, HR_CHANNEL_GOSSIP, {at, bytes}};
    hr_net_send(net, &packet, now);
    free(at);
}

bool hr_net_receive_message(struct hr_net *net, hr_ns now, struct hr_sim_message *ret_message)
{
    struct hr_sim_packet packet;
    if (!hr_net_receive(net, now, &packet)) {
        return false;
    }
    hr_assert(packet.bytes.bytes >= sizeof(*ret_message));
    memcpy(ret_message, packet.bytes.at, sizeof(*ret_message));
    ret_message->body.at = packet.bytes.at + sizeof(*ret_message);
    return true;
}
