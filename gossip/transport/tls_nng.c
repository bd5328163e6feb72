#include "gossip/transport/tls_nng.h"

#include <nng/nng.h>
#include <nng/supplemental/tls/tls.h>
#include <stdio.h>

#include "gossip/transport/credentials_mbedtls.h"
#include "gossip/transport/tls_server_mbedtls.h"

/* Mbed TLS 3.6 fails a client that requires verification but has no server name, and nodes' certificates need no
 * particular name. So a client checks the result of the verification itself (outbound_nng.c). */
static int make_client(const struct hr_credentials *credentials, nng_tls_config **config)
{
    int rc = nng_tls_config_alloc(config, NNG_TLS_MODE_CLIENT);
    if (rc == 0) {
        rc = nng_tls_config_ca_chain(*config, credentials->ca, NULL);
    }
    if (rc == 0) {
        rc = nng_tls_config_own_cert(*config, credentials->certificate, credentials->key, NULL);
    }
    return rc != 0 ? rc : nng_tls_config_auth_mode(*config, NNG_TLS_AUTH_MODE_OPTIONAL);
}

bool hr_gossip_tls_load(const struct hr_gossip_config *config, struct hr_gossip_tls *ret_tls,
                        struct hr_gossip_problem *ret_problem)
{
    struct hr_credentials credentials;
    if (!hr_credentials_load(config, &credentials, ret_problem)) {
        return false;
    }
    struct hr_gossip_tls tls = {.server = hr_tls_server_new(&credentials), .is_signed = credentials.is_signed};
    int rc = tls.server == NULL ? NNG_ECRYPTO : make_client(&credentials, &tls.client);
    hr_credentials_free(&credentials);
    if (rc != 0) {
        hr_gossip_tls_free(&tls);
        (void)snprintf(ret_problem->what, sizeof(ret_problem->what), "cannot use %.160s: %s", config->certificate,
                       nng_strerror(rc));
        return false;
    }
    *ret_tls = tls;
    return true;
}

void hr_gossip_tls_free(struct hr_gossip_tls *tls)
{
    if (tls->client != NULL) {
        nng_tls_config_free(tls->client);
    }
    hr_tls_server_free(tls->server);
    *tls = (struct hr_gossip_tls){.client = NULL};
}
