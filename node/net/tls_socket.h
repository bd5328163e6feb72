/* TLS socket: a client's session (tls_openssl.h) on a connected, non-blocking socket, for a program that waits for each
 * answer. Each call waits until `deadline` at most, a time of hr_clock_steady. After a failure `why` is the reason, and
 * `is_late` says whether it was the deadline.
 *
 * Thread: one at a time. Memory: the struct and the heap. The descriptor stays the caller's. */
#ifndef HR_NODE_NET_TLS_SOCKET_H
#define HR_NODE_NET_TLS_SOCKET_H

#include <stdbool.h>
#include <stddef.h>

#include "base/span.h"
#include "base/units.h"
#include "node/net/tls_openssl.h"

struct hr_tls_socket {
    int fd;
    struct hr_tls *tls;
    const char *why;
    bool is_late;
    size_t from, to; /* of `ciphertext`: received, and not decrypted yet */
    char ciphertext[HR_TLS_RECORD_BYTES];
};

/* Runs the handshake. `host`: what the server's certificate must name. Close it after a failure too. */
HR_MUST bool hr_tls_socket_open(struct hr_tls_socket *socket, const struct hr_tls_context *context, int fd,
                                const char *host, hr_ns deadline);
void hr_tls_socket_close(struct hr_tls_socket *socket);

/* Sends all of it. */
HR_MUST bool hr_tls_socket_send(struct hr_tls_socket *socket, struct hr_span bytes, hr_ns deadline);

/* Returns how many bytes it put at `to`, 1 to `room`. 0: a failure, or the server has closed the connection. */
size_t hr_tls_socket_receive(struct hr_tls_socket *socket, char *to, size_t room, hr_ns deadline);

#endif
