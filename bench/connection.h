/* Connection: a caller's blocking connection to one server, in cleartext or with TLS.
 *
 * Thread: one for each connection; routes may be shared. Memory: OpenSSL's, until connection_close. */
#ifndef BENCH_CONNECTION_H
#define BENCH_CONNECTION_H

#include <netinet/in.h>
#include <stddef.h>

#include "base/span.h"
#include "base/units.h"

struct ssl_ctx_st;
struct ssl_st;

struct connection_route {
    struct sockaddr_in from, to; /* from: INADDR_ANY leaves the choice to the kernel */
    struct ssl_ctx_st *tls;      /* NULL: cleartext. The certificate must name the address `to` */
};

/* Zero-filled, it is closed. */
struct connection {
    bool is_open;
    int fd;
    struct ssl_st *tls;
};

/* For connection_route.tls; it is never freed. NULL: the PEM file cannot be read. */
struct ssl_ctx_st *connection_tls(const char *ca_file, bool is_http2);

/* Each step of this call and of later ones waits at most timeout_ns. False: the connection is closed. */
bool connection_open(struct connection *connection, const struct connection_route *route, hr_ns timeout_ns);
void connection_close(struct connection *connection);

bool connection_set_timeout(struct connection *connection, hr_ns timeout_ns);

/* The program must ignore SIGPIPE. False: not all was sent. */
bool connection_send(struct connection *connection, struct hr_span bytes);

/* Returns the number of bytes. 0: the server is silent or gone. */
size_t connection_receive(struct connection *connection, char *ret_bytes, size_t bytes_max);

#endif
