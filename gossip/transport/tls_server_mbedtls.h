/* TLS server: the accepting side of mutual TLS, over bytes in memory. nng's listeners speak either TLS or cleartext,
 * and do not tell why a handshake failed. So the port reads plain TCP, and passes a connection that begins a handshake
 * through this.
 *
 * Thread: one at a time for a session; sessions share their server as nng's own do. Memory: the heap. */
#ifndef HR_GOSSIP_TRANSPORT_TLS_SERVER_MBEDTLS_H
#define HR_GOSSIP_TRANSPORT_TLS_SERVER_MBEDTLS_H

#include "gossip/transport/credentials_mbedtls.h"

struct hr_tls_server;
struct hr_tls_session;

/* NULL: no memory, or the credentials are unusable. They are copied. */
struct hr_tls_server *hr_tls_server_new(const struct hr_credentials *credentials);
void hr_tls_server_free(struct hr_tls_server *server); /* its sessions keep it until they end; accepts NULL */

/* `first`: the few bytes that have arrived so far. NULL: no memory. */
struct hr_tls_session *hr_tls_session_new(struct hr_tls_server *server, struct hr_span first);
void hr_tls_session_free(struct hr_tls_session *session); /* accepts NULL */

enum { HR_TLS_SESSION_FAILED = -1, HR_TLS_SESSION_ENDED = -2 };

/* Writes or reads plaintext, and runs the handshake first. Returns how many bytes. 0: the network is needed; then
 * repeat the call. Negative: one of the two values above. */
int hr_tls_session_transfer(struct hr_tls_session *session, void *plaintext, size_t bytes, bool writes);

/* Why the handshake has failed. */
enum hr_tls_fault hr_tls_session_fault(const struct hr_tls_session *session);

/* What the network must do: send these bytes, or receive up to so many there. Then report how many it did. */
char *hr_tls_session_next(struct hr_tls_session *session, size_t *ret_bytes, bool *ret_sends);
void hr_tls_session_advance(struct hr_tls_session *session, size_t bytes);

#endif
