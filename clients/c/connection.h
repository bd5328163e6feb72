/* Connection: a stream of MessagePack values to and from one address, in clear or over TLS.
 *
 * Each call waits until `deadline_ms` at most (clock.h). After a failure the connection must be aborted. */
#ifndef HR_CLIENTS_C_CONNECTION_H
#define HR_CLIENTS_C_CONNECTION_H

#include <stdint.h>
#include <sys/types.h>

#include "clients/c/buffer.h"
#include "clients/c/error.h"
#include "clients/c/lookup.h"
#include "clients/c/tls_openssl.h"

/* Set `fd` to -1, and `tls`, which it then owns. */
struct hrc_connection {
    int fd;              /* -1: closed */
    pid_t process;       /* that opened it */
    struct hrc_tls *tls; /* NULL: in clear */
    struct hrc_buffer input;
    size_t delivered; /* the first bytes of `input`: the value that was received last */
    /* Deadlines are compared with this clock. The caller sets it to the time, and it advances only while the connection
     * waits for the node: a process that does not get the CPU must not take that for the node's silence. */
    int64_t clock_ms;
};

#define HRC_NOT_A_NODE "the server at this address is not a Headroom node"

/* `host` is what a certificate must name. */
bool hrc_connection_open(struct hrc_connection *connection, const union hrc_address *address, const char *host,
                         int64_t deadline_ms, struct hrc_error *error);

/* False also if the node has closed it, or if it was inherited through fork. */
bool hrc_connection_is_usable(const struct hrc_connection *connection);

bool hrc_connection_send(struct hrc_connection *connection, struct headroom_bytes bytes, int64_t deadline_ms,
                         struct hrc_error *error);

/* One whole value, valid until the next call. */
bool hrc_connection_receive(struct hrc_connection *connection, int64_t deadline_ms, struct headroom_bytes *ret_value,
                            struct hrc_error *error);

void hrc_connection_close(struct hrc_connection *connection);

/* Closes with a reset. That discards what is unsent, and tells a stalled node not to run what it has yet to read. */
void hrc_connection_abort(struct hrc_connection *connection);

void hrc_connection_deinit(struct hrc_connection *connection);

#endif
