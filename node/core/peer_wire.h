/* Peer wire: carries one sealed packet from another node as the MessagePack-RPC notification
 * [2, "peer", [{"m": packet}]].
 *
 * A node that opens a connection and also reads from it first sends [2, "peer", [{"listens": true}]]. The other node
 * may then send packets back on the same connection. A node that does not know this notification ignores it.
 *
 * Thread: any. Pure. Memory: the caller's; an unpacked packet points into the input. */
#ifndef HR_NODE_CORE_PEER_WIRE_H
#define HR_NODE_CORE_PEER_WIRE_H

#include "base/err.h"
#include "base/span.h"
#include "rpc/msgpack/pack_msgpack.h"

/* The largest packet that may be sent. It leaves room for the header in a frame (HR_FRAME_BYTES_MAX). */
#define HR_PEER_PACKET_BYTES_MAX (1000U << 10)

/* Maximum size of the header before a packet. */
#define HR_PEER_HEAD_BYTES 16U

void hr_pack_peer(struct hr_packer *packer, struct hr_span packet);

/* Extracts the packet from a notification's params, skipping unknown keys. Errors: those of rpc/msgpack/unpack.h;
 * HR_E_NOT_FOUND: there is no packet; HR_E_RANGE: it is too long. */
HR_MUST enum hr_err hr_unpack_peer(struct hr_span params, struct hr_span *ret_packet);

/* The `listens` notification. */
void hr_pack_peer_listens(struct hr_packer *packer);
bool hr_unpack_peer_listens(struct hr_span params);

#endif
