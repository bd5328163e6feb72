/* Gossip's TLS: one reading of the files of cluster.tls, ready to dial and to accept with. A connection keeps what it
 * needs of it, so it may be freed while connections run.
 *
 * Thread: any. Memory: the heap. Reads files. */
#ifndef HR_GOSSIP_TRANSPORT_TLS_NNG_H
#define HR_GOSSIP_TRANSPORT_TLS_NNG_H

#include "gossip/transport/gossip_nng.h"

struct hr_gossip_tls {
    struct nng_tls_config *client;
    struct hr_tls_server *server;
    bool is_signed; /* as in hr_credentials */
};

/* Reads the files that `config` names. False: they can never work; nothing is left to free. */
HR_MUST bool hr_gossip_tls_load(const struct hr_gossip_config *config, struct hr_gossip_tls *ret_tls,
                                struct hr_gossip_problem *ret_problem);

/* Leaves it all zero, which it also accepts. */
void hr_gossip_tls_free(struct hr_gossip_tls *tls);

#endif
