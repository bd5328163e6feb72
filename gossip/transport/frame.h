/* Frame: the byte stream of a gossip connection, which is that of nng's push and pull sockets (SP over TCP). Each side
 * sends a greeting. The dialling side then sends packets, each behind its length as 8 bytes, big-endian.
 *
 * The accepting side sends acknowledgements, which are empty packets: one with its greeting, and one when bytes arrive
 * if HR_FRAME_ACK_MS have passed since the last. Nodes below protocol level 4 send none, and ignore them.
 *
 * Thread: one at a time. Memory: the heap, for one packet of at most HR_PACKET_BYTES_MAX. */
#ifndef HR_GOSSIP_TRANSPORT_FRAME_H
#define HR_GOSSIP_TRANSPORT_FRAME_H

#include <stddef.h>
#include <stdint.h>

#include "base/span.h"

#define HR_FRAME_HEAD_BYTES 8U /* of a greeting, and of a length */
#define HR_FRAME_PUSH_GREETING "\0SP\0\0\x50\0\0"
#define HR_FRAME_PULL_GREETING "\0SP\0\0\x51\0\0"
#define HR_FRAME_ACK_MS 500

/* Reads what the dialling side sends. All zero is the start of a stream. */
struct hr_frame_reader {
    bool is_greeted;
    char head[HR_FRAME_HEAD_BYTES];
    char *body;
    size_t body_bytes; /* 0: a head is being read */
    size_t filled;
};

/* Where the next bytes go, and how many at most; never 0. */
char *hr_frame_space(struct hr_frame_reader *reader, size_t *ret_bytes);

/* Reports that `bytes` were written there. *ret_packet is a complete packet, valid until the next call, or empty.
 * False: a wrong greeting, a packet that is too long, or no memory; the connection must be closed. */
bool hr_frame_advance(struct hr_frame_reader *reader, size_t bytes, struct hr_span *ret_packet);

/* Frees its memory and returns to the start of a stream. */
void hr_frame_reset(struct hr_frame_reader *reader);

#endif
