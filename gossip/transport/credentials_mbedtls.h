/* Credentials: reads the files of cluster.tls, and checks them with the TLS library that nng uses. nng itself accepts
 * files with which no handshake can succeed.
 *
 * Thread: any. Memory: the heap. Reads files. */
#ifndef HR_GOSSIP_TRANSPORT_CREDENTIALS_MBEDTLS_H
#define HR_GOSSIP_TRANSPORT_CREDENTIALS_MBEDTLS_H

#include "gossip/transport/gossip_nng.h"

#define HR_UNSIGNED_TEXT "cluster.tls.certificate is not signed by cluster.tls.ca, or its key or hash is too weak"

struct hr_credentials {
    char *ca, *certificate, *key; /* PEM text */
    const char *warning;          /* static; why peers may refuse them, depending on their clocks and CAs; or NULL */
    bool is_signed;               /* the certificate is valid under the CA, but perhaps for its dates */
};

/* False: a file cannot be read, or can never work; nothing is left to free. */
HR_MUST bool hr_credentials_load(const struct hr_gossip_config *config, struct hr_credentials *ret_credentials,
                                 struct hr_gossip_problem *ret_problem);

void hr_credentials_free(struct hr_credentials *credentials);

#endif
