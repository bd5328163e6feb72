/* Resolver: the process's cache of host names. A lookup never waits for DNS.
 *
 * Each name is refreshed on a thread of its own, so a silent DNS server delays no other name and no shutdown. A failed
 * refresh keeps the previous addresses.
 *
 * Thread: any. Memory: static, for HR_RESOLVER_NAMES_MAX names; the least recently refreshed one is replaced. */
#ifndef HR_GOSSIP_TRANSPORT_RESOLVER_H
#define HR_GOSSIP_TRANSPORT_RESOLVER_H

#include <stdint.h>

#include "base/units.h"

#define HR_RESOLVER_NAMES_MAX 1088 /* two for each member, and the seeds */
#define HR_RESOLVER_ADDRESSES_MAX 64
#define HR_RESOLVER_ADDRESS_BYTES 64 /* IPv6 with an interface name */

/* Numeric addresses, sorted, so that their order does not depend on the DNS server. */
struct hr_host_addresses {
    uint32_t count;
    char addresses[HR_RESOLVER_ADDRESSES_MAX][HR_RESOLVER_ADDRESS_BYTES];
};

bool hr_host_is_numeric(const char *host);

/* The addresses known now, possibly none. Starts a refresh if the last one ended more than age_ns_max ago. A numeric
 * host resolves to itself. */
void hr_resolver_lookup(const char *host, hr_ns age_ns_max, struct hr_host_addresses *ret_resolved);

/* Blocks until the running refreshes have ended, but for about 2 s at most. */
void hr_resolver_wait(void);

/* The address for a connection attempt: successive attempts go through all of them. False: none is known yet. */
bool hr_resolver_pick(const char *host, uint32_t attempt, char ret_address[HR_RESOLVER_ADDRESS_BYTES]);

/* True if the host has addresses, and this is none of them. It asks DNS at most every 5 s. */
bool hr_resolver_has_moved(const char *host, const char *address);

#endif
