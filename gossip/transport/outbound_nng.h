/* Outbound: gossip's packets to one address, over a connection of nng's that is made again whenever it fails.
 *
 * nng's own sockets connect again by themselves, but as TCP does it: behind a cut that drops packets they try ever more
 * seldom, up to two minutes apart, also when it has healed. Here a connection is given up where it takes longer than
 * HR_OUTBOUND_DIAL_MS to make, or where for HR_OUTBOUND_SILENT_MS nothing is heard of who is written to; the next one
 * begins with a first try. A host name is resolved for each attempt (resolver.h), and its addresses are tried in turn.
 * nng only gets numeric addresses: its four resolver threads serve all dials.
 *
 *   IDLE -> DIALING -> OPEN -> BROKEN -> PAUSED -> IDLE; a dial that failed is PAUSED at once
 *
 * A connection that has nothing to send is left as it is. What has waited for HR_OUTBOUND_WAIT_MS when no connection
 * could be made is dropped: gossip is of no use later.
 *
 * Thread: all functions from any, one at a time for each one; what nng has done comes on its own threads. Memory: the
 * heap's, at most HR_GOSSIP_QUEUE_MAX packets. */
#ifndef HR_GOSSIP_TRANSPORT_OUTBOUND_NNG_H
#define HR_GOSSIP_TRANSPORT_OUTBOUND_NNG_H

#include <nng/nng.h>
#include <nng/supplemental/tls/tls.h>
#include <stdbool.h>

#include "base/span.h"
#include "gossip/swim/member.h"

#define HR_OUTBOUND_DIAL_MS 2000
#define HR_OUTBOUND_SILENT_MS 2000
#define HR_OUTBOUND_WAIT_MS 5000
#define HR_OUTBOUND_PAUSE_MS_MIN 10 /* after a failure; it doubles */
#define HR_OUTBOUND_PAUSE_MS_MAX 250

struct hr_outbound;

struct hr_outbound_config {
    char host[HR_MEMBER_ADDRESS_BYTES_MAX + 1], port[6];
    const char *own_host; /* where this node listens; borrowed */
    nng_tls_config *tls;  /* NULL: plain TCP; borrowed */
};

/* NULL: no memory. Nothing is dialled yet. */
struct hr_outbound *hr_outbound_open(const struct hr_outbound_config *config);

/* Copies the packet. False: it is dropped, for as many wait as may. */
bool hr_outbound_put(struct hr_outbound *outbound, struct hr_span packet);

/* Somebody at that address was heard: it can be reached, as far as is known. */
void hr_outbound_heard(struct hr_outbound *outbound);

/* Who is written to there does not hear it, by what others say: begins anew, unless it has just done so. */
void hr_outbound_renew(struct hr_outbound *outbound);

/* What waits is lost. When it returns no callback runs, and no descriptor is left but what nng is closing. NULL is
 * fine. */
void hr_outbound_close(struct hr_outbound *outbound);

#endif
