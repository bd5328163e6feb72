/* Packets: links between regions that delay, drop and queue IP packets, so that the kernel's TCP sees the faults.
 *
 * In a new network namespace, what goes from one region's address to another's is routed through a TUN device of that
 * direction, with CUBIC. A thread writes it back, except for cuts and a dead flow. Delay, loss and bandwidth are
 * netem's where the kernel has it, and otherwise the thread's.
 *
 * Thread: the caller's, which stays in the namespace, as do the threads and processes that it starts afterwards.
 * Memory: the heap. There is no close: everything ends with the process. */
#ifndef HR_CHAOS_LIVE_PACKETS_H
#define HR_CHAOS_LIVE_PACKETS_H

#include "cli/local/local_links.h"

struct hr_packets;

/* Needs root, /dev/net/tun and ip(8). The relays of `links` are ignored. NULL: *ret_problem says why. */
struct hr_packets *hr_packets_open(const struct hr_local_links *links, struct hr_problem *ret_problem);

/* Changes the faults; the regions must be the same. Packets that are under way keep their time. */
HR_MUST bool hr_packets_set(struct hr_packets *packets, const struct hr_local_links *links,
                            struct hr_problem *ret_problem);

/* A new namespace has a loopback, which is down. False: errno says why. */
bool hr_packets_raise_loopback(void);

#endif
