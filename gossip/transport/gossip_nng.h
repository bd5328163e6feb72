/* Gossip transport: sealed packets to and from other nodes, over TCP or TLS, with nng.
 *
 * One acceptor listens (acceptor_nng.h). Each destination has an outbound connection (outbound_nng.h), which
 * reconnects by itself and queues a bounded number of packets meanwhile. Sending never waits: a packet that does not
 * fit is dropped and counted. Connections carry packets in one direction only.
 *
 * Over TLS both sides must present a certificate under the given CA. Names in certificates are not compared with
 * addresses: the CA must be the cluster's own, and any holder of a key under it counts as a node.
 *
 * Thread: one caller at a time; `take` is called on nng's threads, one packet at a time. Memory: the heap. The process
 * must not fork between open and close. */
#ifndef HR_GOSSIP_TRANSPORT_GOSSIP_NNG_H
#define HR_GOSSIP_TRANSPORT_GOSSIP_NNG_H

#include <stdint.h>

#include "base/err.h"
#include "base/span.h"
#include "gossip/swim/member.h"

#define HR_GOSSIP_PEERS_MAX (HR_MEMBERS_MAX + 64) /* destinations; the least recently used is evicted */
#define HR_GOSSIP_QUEUE_MAX 64                    /* packets queued for one peer */
#define HR_GOSSIP_PEM_BYTES_MAX (1U << 20)

struct hr_gossip;
struct hr_gossip_tls;

/* Receives a packet, which is valid during the call. It must be quick: the next packet waits. */
typedef void hr_gossip_take(void *user, struct hr_span packet);

struct hr_gossip_config {
    const char *listen;                 /* "tcp://0.0.0.0:7401", "tls+tcp://[::1]:7401"; port 0: any */
    const char *ca, *certificate, *key; /* PEM files; all are needed for tls+tcp:// or accepts_both, else NULL */
    /* It accepts TLS and cleartext. The scheme of `listen` then says how it dials, whatever that of an address is. */
    bool accepts_both;
    hr_gossip_take *take;
    void *user;
};

/* Why a connection failed before its greeting. All but the last are of inbound connections. */
enum hr_tls_fault {
    HR_TLS_FAULT_OTHER_CA,   /* the peer's certificate is not signed by this node's CA */
    HR_TLS_FAULT_EXPIRED,    /* it or its CA has expired, or is not valid yet */
    HR_TLS_FAULT_CLEARTEXT,  /* the peer sends cleartext, and this node requires TLS */
    HR_TLS_FAULT_UNEXPECTED, /* the peer begins a handshake, and this node has no TLS */
    HR_TLS_FAULT_INBOUND,    /* any other cause */
    HR_TLS_FAULT_OUTBOUND,   /* this node does not trust the server, or TLS reports an error */
    HR_TLS_FAULT_CUT,        /* an outbound connection ended during the handshake */
    HR_TLS_FAULTS
};

struct hr_gossip_counts {
    uint64_t sent, received;
    uint64_t dropped;                   /* the peer's queue was full */
    uint64_t unreachable;               /* the address is malformed, or has another scheme than this node's */
    uint64_t turned_away;               /* connections closed to make room for newer ones (inbound.h) */
    uint64_t tls_failures;              /* inbound connections with the wrong TLS setting or certificate */
    uint64_t tls_faults[HR_TLS_FAULTS]; /* those by cause, and outbound ones */
};

struct hr_gossip_problem {
    char what[256]; /* one line for the operator */
};

/* Starts listening. NULL: *ret_problem says why. Only `user` is borrowed. */
struct hr_gossip *hr_gossip_open(const struct hr_gossip_config *config, struct hr_gossip_problem *ret_problem);

/* Queues a copy of the packet for an address of a member or a seed. False: it was dropped, and counted. */
bool hr_gossip_send(struct hr_gossip *gossip, struct hr_span address, struct hr_span packet);

/* The same on a second connection, so that it holds up no heartbeat. */
bool hr_gossip_send_bulk(struct hr_gossip *gossip, struct hr_span address, struct hr_span packet);

/* Reports a packet from the member with this address. A new connection that gets no such report is replaced,
 * because it may have reached another node. */
void hr_gossip_heard(struct hr_gossip *gossip, struct hr_span address);

/* For a transport with TLS: new connections use *tls (tls_nng.h), and open ones stay. *tls gets the previous
 * credentials, for the caller to free. False: nothing has changed, because a certificate that its CA has signed would
 * be replaced by one that it has not. */
HR_MUST bool hr_gossip_swap_tls(struct hr_gossip *gossip, struct hr_gossip_tls *tls);

/* The port that it listens on. */
uint16_t hr_gossip_port(const struct hr_gossip *gossip);

struct hr_gossip_counts hr_gossip_counts(struct hr_gossip *gossip);

/* Afterwards `take` is not running and will not be called, and the only descriptors left are those that nng is closing.
 * nng's threads stay. Queued packets are lost. Accepts NULL. */
void hr_gossip_close(struct hr_gossip *gossip);

/* For process exit: afterwards `take` is not running and will not be called. Everything else is left to the system,
 * because nng 1.5 can hang when it closes a socket that is connecting. Queued packets may still go out. Accepts
 * NULL. */
void hr_gossip_leave(struct hr_gossip *gossip);

#endif
