/* Outbox: the messages that a node's protocols have produced, waiting to be sealed and sent.
 *
 * Messages to one member on one channel leave in order, but every protocol must tolerate loss, duplication and delay. A
 * message that does not fit is dropped and counted, so nothing ever waits for a peer.
 *
 * Thread: the owner's. Pure. Memory: handed in, a ring of bytes. */
#ifndef HR_GOSSIP_MESSAGE_OUTBOX_H
#define HR_GOSSIP_MESSAGE_OUTBOX_H

#include <stddef.h>
#include <stdint.h>

#include "base/bump.h"
#include "base/span.h"
#include "gossip/message/kinds.h"

/* The longest body. The envelope adds to it (envelope.h). */
#define HR_PEER_MESSAGE_BYTES_MAX (256U << 10)

struct hr_peer_message {
    uint64_t to; /* a member's id; 0: to whichever node is at `address` */
    enum hr_peer_channel channel;
    enum hr_peer_message_kind kind;
    struct hr_span address; /* of a seed; else empty */
    struct hr_span body;
};

/* A message to a member, on its kind's channel. */
static inline struct hr_peer_message hr_peer_message_of(enum hr_peer_message_kind kind, uint64_t to,
                                                        struct hr_span body)
{
    return (struct hr_peer_message){to, hr_peer_message_info(kind)->channel, kind, {"", 0}, body};
}

struct hr_outbox {
    uint8_t *ring;
    size_t bytes_max, first, used;
    uint32_t count;
    uint64_t dropped; /* for lack of room */
};

void hr_outbox_init(struct hr_outbox *outbox, size_t bytes_max, struct hr_bump *bump);

/* Copies the message. False: it does not fit, and is counted as dropped. */
bool hr_outbox_put(struct hr_outbox *outbox, const struct hr_peer_message *message);

/* Queues hr_peer_message_of(kind, to, body). A full outbox loses it, as the network may. */
void hr_outbox_send(struct hr_outbox *outbox, enum hr_peer_message_kind kind, uint64_t to, struct hr_span body);

/* Removes the oldest message; its spans are valid until the next call on the outbox. False: there is none. */
bool hr_outbox_next(struct hr_outbox *outbox, struct hr_peer_message *ret_message);

#endif
