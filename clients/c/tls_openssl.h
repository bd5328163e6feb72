/* TLS 1.2 and 1.3 for a client, over bytes in memory. OpenSSL never sees the socket, so it can neither block nor raise
 * SIGPIPE. One session at a time. */
#ifndef HR_CLIENTS_C_TLS_OPENSSL_H
#define HR_CLIENTS_C_TLS_OPENSSL_H

#include "clients/c/buffer.h"
#include "clients/c/error.h"
#include "clients/c/headroom.h"

struct hrc_tls;

/* Reads the files that the options name. NULL: it failed. */
struct hrc_tls *hrc_tls_new(const struct headroom_options *options, struct hrc_error *error);

/* The same settings, for another connection. NULL: no memory. */
struct hrc_tls *hrc_tls_share(const struct hrc_tls *tls);
void hrc_tls_free(struct hrc_tls *tls);

/* Replaces the session with a new one. `host` is what the server's certificate must name. */
bool hrc_tls_begin(struct hrc_tls *tls, const char *host, struct hrc_error *error);
bool hrc_tls_is_established(const struct hrc_tls *tls);

/* Takes bytes from the server, which may be none, advances the handshake, and appends to `plaintext`. */
bool hrc_tls_decrypt(struct hrc_tls *tls, struct headroom_bytes ciphertext, struct hrc_buffer *plaintext,
                     struct hrc_error *error);

/* Takes a request, which may be empty, and returns all that is due to the server, valid until the next call. */
bool hrc_tls_encrypt(struct hrc_tls *tls, struct headroom_bytes plaintext, struct headroom_bytes *ret_ciphertext,
                     struct hrc_error *error);

#endif
