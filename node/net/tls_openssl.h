/* TLS 1.2 and 1.3 over bytes in memory: the caller owns the socket. The system's OpenSSL configuration may demand 1.3.
 *
 *   socket -> hr_tls_decrypt -> plaintext          plaintext -> hr_tls_encrypt -> hr_tls_output -> socket
 *
 * hr_tls_decrypt also runs the handshake, so send the output after each call. A client begins by decrypting nothing.
 * Sessions are never resumed, so a client certificate is checked for each connection.
 *
 * Thread: a context, any; a session, one at a time. Memory: heap. A session may outlive its context. */
#ifndef HR_NODE_NET_TLS_OPENSSL_H
#define HR_NODE_NET_TLS_OPENSSL_H

#include <stddef.h>
#include <stdint.h>

#include "base/err.h"
#include "base/span.h"
#include "node/text/problem.h"

/* The plaintext of one record. */
#define HR_TLS_RECORD_BYTES (16U << 10)

/* Paths of PEM files; NULL or empty: none. */
struct hr_tls_options {
    bool is_server;
    const char *certificate, *key; /* a server needs both */
    const char *ca;                /* none: a server asks for no client certificate, a client trusts the system's CAs */
    const char *alpn;              /* a literal: the protocol that a server selects, if the client offers it */
    bool checks_dates;             /* refuse files that are not valid by the system's clock; needs a certificate */
};

struct hr_tls_context;
struct hr_tls;

/* NULL: *ret_problem names the file and says why. */
HR_MUST struct hr_tls_context *hr_tls_context_new(const struct hr_tls_options *options, struct hr_problem *ret_problem);
void hr_tls_context_free(struct hr_tls_context *context); /* NULL is allowed */

/* The Unix time at which the first certificate of its own chain expires, or the last of its CAs if that is earlier.
 * The context must have a certificate. */
int64_t hr_tls_context_expiry_s(const struct hr_tls_context *context);

/* `host`: the name or IP address that the server's certificate must have; NULL: any. NULL: no memory. */
HR_MUST struct hr_tls *hr_tls_new(const struct hr_tls_context *context, const char *host);
void hr_tls_free(struct hr_tls *tls); /* NULL is allowed */

enum hr_tls_state {
    HR_TLS_HANDSHAKING,
    HR_TLS_OPEN,
    HR_TLS_CLOSED, /* the peer will send no more */
    HR_TLS_FAILED, /* hr_tls_failure says why; the output may hold an alert */
};

enum hr_tls_state hr_tls_state(const struct hr_tls *tls);
const char *hr_tls_failure(const struct hr_tls *tls);

/* Consumes from *ciphertext, and returns how many bytes it put at `plaintext`. With room for ciphertext->bytes +
 * HR_TLS_RECORD_BYTES, nothing is left for another call. */
size_t hr_tls_decrypt(struct hr_tls *tls, struct hr_span *ciphertext, char *plaintext, size_t room);

/* Appends to the output. False: no memory, or the handshake is not done. */
HR_MUST bool hr_tls_encrypt(struct hr_tls *tls, struct hr_span plaintext);

/* Appends close_notify to the output, if the handshake is done. */
void hr_tls_shut_down(struct hr_tls *tls);

/* What is to be sent; borrowed until the next call. */
struct hr_span hr_tls_output(const struct hr_tls *tls);
void hr_tls_clear_output(struct hr_tls *tls);

#endif
