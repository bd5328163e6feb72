/* Peer wire: one sealed packet of another node as the MessagePack-RPC notification [2, "peer", [{"m": packet}]].
 *
 * Who opens a connection and reads what comes back on it says so first, by [2, "peer", [{"listens": true}]]: packets
 * for it may then go that way, too. A node that does not know this steps over it.
 *
 * Thread: any. Pure. Memory: the caller's; a packet is borrowed from the bytes. */
#ifndef HR_NODE_CORE_PEER_WIRE_H
#define HR_NODE_CORE_PEER_WIRE_H

#include <stdbool.h>

#include "base/err.h"
#include "base/span.h"
#include "rpc/msgpack/pack_msgpack.h"

/* The longest packet that may be sent: it leaves room in a frame (HR_FRAME_BYTES_MAX) for what is around it. */
#define HR_PEER_PACKET_BYTES_MAX (1000U << 10)

/* What is around a packet, at most. */
#define HR_PEER_HEAD_BYTES 16U

void hr_pack_peer(struct hr_packer *packer, struct hr_span packet);

/* The packet out of a notification's params. Keys that are not known are stepped over. Errors of rpc/msgpack/unpack.h;
 * HR_E_NOT_FOUND: there is none; HR_E_RANGE: it is too long. */
HR_MUST enum hr_err hr_unpack_peer(struct hr_span params, struct hr_span *ret_packet);

/* That who opened the connection reads what comes back on it. */
void hr_pack_peer_listens(struct hr_packer *packer);
bool hr_unpack_peer_listens(struct hr_span params);

#endif
