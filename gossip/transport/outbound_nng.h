/* Outbound: sends gossip packets to one address, and reconnects whenever the connection fails.
 *
 * nng's sockets reconnect with TCP's backoff: after a cut that drops packets, attempts may be two minutes apart, even
 * once it has healed. Here a connection is abandoned if dialling takes longer than HR_OUTBOUND_DIAL_MS, or an answer is
 * overdue (watchdog.h). The next one starts without that backoff. A host name is resolved for each attempt
 * (resolver.h), its addresses are tried in turn, and one that the name has lost is left. nng only gets numeric
 * addresses, because its four resolver threads serve all dials.
 *
 *   IDLE -> DIALING -> OPEN -> BROKEN -> PAUSED -> IDLE; a failed dial goes straight to PAUSED
 *
 * An idle connection is left open. When connecting fails, packets older than HR_OUTBOUND_WAIT_MS are dropped as stale.
 *
 * Thread: any, one caller at a time for each connection; callbacks run on nng's threads. Memory: the heap, for at most
 * HR_GOSSIP_QUEUE_MAX packets. */
#ifndef HR_GOSSIP_TRANSPORT_OUTBOUND_NNG_H
#define HR_GOSSIP_TRANSPORT_OUTBOUND_NNG_H

#include <nng/nng.h>
#include <nng/supplemental/tls/tls.h>

#include "base/span.h"
#include "gossip/swim/member.h"

#define HR_OUTBOUND_DIAL_MS 2000
#define HR_OUTBOUND_WAIT_MS 5000
#define HR_OUTBOUND_PAUSE_MS_MIN 10 /* after a failure; it doubles */
#define HR_OUTBOUND_PAUSE_MS_MAX 250
#define HR_OUTBOUND_HANDSHAKE_PAUSES 8 /* so many follow a failed TLS handshake, unless the peer is heard */

struct hr_outbound;

struct hr_outbound_config {
    char host[HR_MEMBER_ADDRESS_BYTES_MAX + 1], port[6];
    const char *own_host;                                 /* where this node listens; borrowed */
    nng_tls_config *tls;                                  /* NULL: plain TCP; borrowed */
    _Atomic uint64_t *failed_handshakes, *cut_handshakes; /* where it counts them; borrowed */
};

/* NULL: no memory. Nothing is dialled yet. */
struct hr_outbound *hr_outbound_open(const struct hr_outbound_config *config);

/* Copies the packet. False: the queue is full, and it is dropped. */
bool hr_outbound_put(struct hr_outbound *outbound, struct hr_span packet);

/* Reports a packet from that address. It came over another connection, so it only shows that the peer is in reach. */
void hr_outbound_heard(struct hr_outbound *outbound);

/* Replaces config.tls for later connections. The previous one is no longer borrowed. */
void hr_outbound_set_tls(struct hr_outbound *outbound, nng_tls_config *tls);

/* Drops the queue. Afterwards no callback runs, and the only descriptors left are those that nng is closing. Accepts
 * NULL. */
void hr_outbound_close(struct hr_outbound *outbound);

#endif
