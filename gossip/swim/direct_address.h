/* Direct address: where to send gossip under cluster.direct_gossip. A node's advertised gossip address may be a load
 * balancer for other regions, but its own region reaches it at the host of its RPC address.
 *
 * Thread: any. Pure. */
#ifndef HR_GOSSIP_SWIM_DIRECT_ADDRESS_H
#define HR_GOSSIP_SWIM_DIRECT_ADDRESS_H

#include "gossip/swim/member.h"

/* For a member of this node's region: its gossip address with its RPC host, in `room`. For any other, or if that cannot
 * be formed, the advertised one. */
struct hr_span hr_direct_address(const struct hr_members *members, uint32_t index,
                                 char room[HR_MEMBER_ADDRESS_BYTES_MAX]);

#endif
