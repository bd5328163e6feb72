/* Load TLS: the sending side of a load generator's connection over TLS.
 * Thread: the generator's. Memory: heap, for what the socket does not take at once; the window bounds that. */
#ifndef HR_CLI_LOAD_LOAD_TLS_UV_H
#define HR_CLI_LOAD_LOAD_TLS_UV_H

#include <uv.h>

#include "cli/load/load_nodes.h"
#include "node/net/tls_openssl.h"

/* A session whose first output begins the handshake. NULL: no memory. */
HR_MUST struct hr_tls *hr_load_tls_begin(const struct hr_tls_context *context, const struct hr_load_node *node);

/* Sends what the session has to say and, once the handshake is done, all of *plaintext, which is then empty. Returns
 * libuv's status. */
HR_MUST int hr_load_tls_send(struct hr_tls *tls, uv_stream_t *stream, struct hr_span *plaintext);

#endif
