#include <netinet/tcp.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <sys/socket.h>
#include <unistd.h>

#include "bench/connection.h"

SSL_CTX *connection_tls(const char *ca_file, bool is_http2)
{
    static const unsigned char http2[] = {2, 'h', '2'};
    SSL_CTX *context = SSL_CTX_new(TLS_client_method());
    if (context == NULL || SSL_CTX_load_verify_file(context, ca_file) != 1 ||
        (is_http2 && SSL_CTX_set_alpn_protos(context, http2, sizeof(http2)) != 0)) {
        SSL_CTX_free(context);
        return NULL;
    }
    SSL_CTX_set_verify(context, SSL_VERIFY_PEER, NULL);
    (void)SSL_CTX_set_read_ahead(context, 1); /* one system call for a record, instead of two */
    return context;
}

static bool shake_hands(struct connection *connection, const struct connection_route *route)
{
    const unsigned char *ip = (const unsigned char *)&route->to.sin_addr;
    connection->tls = SSL_new(route->tls);
    return connection->tls != NULL && SSL_set_fd(connection->tls, connection->fd) == 1 &&
           X509_VERIFY_PARAM_set1_ip(SSL_get0_param(connection->tls), ip, sizeof(route->to.sin_addr)) == 1 &&
           SSL_connect(connection->tls) == 1;
}

bool connection_open(struct connection *connection, const struct connection_route *route, hr_ns timeout_ns)
{
    const int on = 1, fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    *connection = (struct connection){.is_open = fd >= 0, .fd = fd};
    if (fd < 0 || setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on)) != 0 ||
        !connection_set_timeout(connection, timeout_ns) ||
        bind(fd, (const struct sockaddr *)&route->from, sizeof(route->from)) != 0 ||
        connect(fd, (const struct sockaddr *)&route->to, sizeof(route->to)) != 0 ||
        (route->tls != NULL && !shake_hands(connection, route))) {
        connection_close(connection);
    }
    return connection->is_open;
}

void connection_close(struct connection *connection)
{
    SSL_free(connection->tls);
    ERR_clear_error();
    if (connection->is_open) {
        (void)close(connection->fd);
    }
    *connection = (struct connection){0};
}

bool connection_set_timeout(struct connection *connection, hr_ns timeout_ns)
{
    const struct timeval timeout = {timeout_ns / HR_NS_PER_S, timeout_ns % HR_NS_PER_S / HR_NS_PER_US};
    return setsockopt(connection->fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof(timeout)) == 0 &&
           setsockopt(connection->fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof(timeout)) == 0;
}

bool connection_send(struct connection *connection, struct hr_span bytes)
{
    size_t sent;
    if (bytes.bytes == 0) {
        return true;
    }
    if (connection->tls != NULL) {
        return SSL_write_ex(connection->tls, bytes.at, bytes.bytes, &sent) == 1;
    }
    return send(connection->fd, bytes.at, bytes.bytes, 0) == (ssize_t)bytes.bytes;
}

size_t connection_receive(struct connection *connection, char *ret_bytes, size_t bytes_max)
{
    if (connection->tls != NULL) {
        size_t bytes;
        return SSL_read_ex(connection->tls, ret_bytes, bytes_max, &bytes) == 1 ? bytes : 0;
    }
    const ssize_t bytes = recv(connection->fd, ret_bytes, bytes_max, 0);
    return bytes > 0 ? (size_t)bytes : 0;
}
