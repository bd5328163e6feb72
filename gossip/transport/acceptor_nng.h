/* Acceptor: listens for gossip connections and reads their packets.
 *
 * It uses nng's streams, because a pull socket of nng 1.5.2 stops accepting for good when a connection is reset during
 * its greeting. Here an error ends only its own connection, and a failed accept is retried.
 *
 * Thread: one at a time; `take` is called on nng's threads, one packet at a time. Memory: the heap. */
#ifndef HR_GOSSIP_TRANSPORT_ACCEPTOR_NNG_H
#define HR_GOSSIP_TRANSPORT_ACCEPTOR_NNG_H

#include <nng/nng.h>

#include "gossip/transport/gossip_nng.h"
#include "gossip/transport/tls_server_mbedtls.h"

struct hr_acceptor;

/* Listens on plain TCP. `tls` serves the connections that begin a handshake; it is borrowed, and may be NULL. With it,
 * cleartext is refused unless config->accepts_both. Returns 0 or an error of nng's. */
int hr_acceptor_open(const struct hr_gossip_config *config, struct hr_tls_server *tls,
                     struct hr_acceptor **ret_acceptor);

/* Replaces `tls` for new connections. The previous one is no longer borrowed. */
void hr_acceptor_set_tls(struct hr_acceptor *acceptor, struct hr_tls_server *tls);

uint16_t hr_acceptor_port(const struct hr_acceptor *acceptor);

/* Sets counts->received, turned_away, tls_failures and the inbound tls_faults. */
void hr_acceptor_count(struct hr_acceptor *acceptor, struct hr_gossip_counts *counts);

/* After either, `take` is not running and will not be called. Only close releases anything. */
void hr_acceptor_stop(struct hr_acceptor *acceptor);
void hr_acceptor_close(struct hr_acceptor *acceptor);

#endif
