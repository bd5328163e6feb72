#include "clients/c/connection.h"

#include <errno.h>
#include <limits.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include "clients/c/clock.h"
#include "clients/c/frame.h"

#define READ_BYTES 16384

static bool fail_errno(struct hrc_error *error, int number)
{
    return hrc_fail_errno(error, HEADROOM_UNREACHABLE, "the node cannot be reached", number);
}

static bool wait_for(struct hrc_connection *connection, short events, int64_t deadline_ms, struct hrc_error *error)
{
    for (int64_t left_ms; (left_ms = deadline_ms - connection->clock_ms) > 0;) {
        const int64_t before_ms = hrc_now_ms();
        struct pollfd wanted = {.fd = connection->fd, .events = events};
        int ready = poll(&wanted, 1, (int)hrc_min(left_ms, INT_MAX));
        const int failure = ready < 0 ? errno : 0;
        /* A late return is the process's own delay. Half of what was left then remains for the next step. */
        const int64_t waited_ms = hrc_now_ms() - before_ms;
        connection->clock_ms += waited_ms < left_ms ? waited_ms : ready > 0 ? left_ms / 2 : left_ms;
        if (ready > 0) {
            return true;
        }
        if (ready < 0 && failure != EINTR) {
            return fail_errno(error, failure);
        }
    }
    return hrc_fail(error, HEADROOM_TIMEOUT, "the node did not answer");
}

bool hrc_connection_send(struct hrc_connection *connection, struct headroom_bytes bytes, int64_t deadline_ms,
                         struct hrc_error *error)
{
    if (connection->tls != NULL && !hrc_tls_encrypt(connection->tls, bytes, &bytes, error)) {
        return false;
    }
    for (size_t done = 0; done < bytes.size;) {
        ssize_t sent = send(connection->fd, (const char *)bytes.data + done, bytes.size - done, MSG_NOSIGNAL);
        if (sent >= 0) {
            done += (size_t)sent;
        } else if (errno != EAGAIN && errno != EINTR) {
            return fail_errno(error, errno);
        } else if (!wait_for(connection, POLLOUT, deadline_ms, error)) {
            return false;
        }
    }
    return true;
}

/* Adds what arrives next to the input; with TLS that may be nothing. */
static bool read_more(struct hrc_connection *connection, int64_t deadline_ms, struct hrc_error *error)
{
    char bytes[READ_BYTES];
    if (!wait_for(connection, POLLIN, deadline_ms, error)) {
        return false;
    }
    ssize_t size = recv(connection->fd, bytes, sizeof(bytes), 0);
    if (size < 0) {
        return errno == EAGAIN || errno == EINTR || fail_errno(error, errno);
    }
    if (size == 0) {
        return hrc_fail(error, HEADROOM_UNREACHABLE, "%s",
                        connection->tls != NULL ? "the TLS connection failed: the connection was closed"
                                                : "the node closed the connection before it answered");
    }
    if (connection->tls != NULL) {
        return hrc_tls_decrypt(connection->tls, (struct headroom_bytes){bytes, (size_t)size}, &connection->input,
                               error);
    }
    hrc_buffer_append(&connection->input, bytes, (size_t)size);
    return !connection->input.is_short || hrc_fail_memory(error);
}

bool hrc_connection_receive(struct hrc_connection *connection, int64_t deadline_ms, struct headroom_bytes *ret_value,
                            struct hrc_error *error)
{
    struct hrc_frame frame = {0};
    enum hrc_frame_state state;
    hrc_buffer_consume(&connection->input, connection->delivered);
    connection->delivered = 0;
    while ((state = hrc_frame_scan(&frame, hrc_buffer_bytes(&connection->input))) == HRC_FRAME_PARTIAL) {
        if (!read_more(connection, deadline_ms, error)) {
            return false;
        }
    }
    if (state == HRC_FRAME_INVALID) {
        return hrc_fail(error, HEADROOM_BAD_ANSWER, HRC_NOT_A_NODE);
    }
    connection->delivered = frame.size;
    *ret_value = (struct headroom_bytes){connection->input.data, frame.size};
    return true;
}

static bool connect_socket(struct hrc_connection *connection, const union hrc_address *address, int64_t deadline_ms,
                           struct hrc_error *error)
{
    int on = 1, number = 0;
    socklen_t size = sizeof(number);
    connection->fd = socket(address->any.sa_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (connection->fd < 0) {
        return fail_errno(error, errno);
    }
    (void)setsockopt(connection->fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on)); /* without it, it is only slower */
    if (connect(connection->fd, &address->any, sizeof(*address)) != 0 && errno != EINPROGRESS) {
        return fail_errno(error, errno);
    }
    if (!wait_for(connection, POLLOUT, deadline_ms, error)) {
        return false;
    }
    if (getsockopt(connection->fd, SOL_SOCKET, SO_ERROR, &number, &size) != 0) {
        number = errno;
    }
    return number == 0 || fail_errno(error, number);
}

static bool shake_hands(struct hrc_connection *connection, const char *host, int64_t deadline_ms,
                        struct hrc_error *error)
{
    const struct headroom_bytes nothing = {0};
    if (!hrc_tls_begin(connection->tls, host, error) ||
        !hrc_tls_decrypt(connection->tls, nothing, &connection->input, error)) {
        return false;
    }
    while (hrc_connection_send(connection, nothing, deadline_ms, error)) {
        if (hrc_tls_is_established(connection->tls)) {
            return true;
        }
        if (!read_more(connection, deadline_ms, error)) {
            break;
        }
    }
    return false;
}

bool hrc_connection_open(struct hrc_connection *connection, const union hrc_address *address, const char *host,
                         int64_t deadline_ms, struct hrc_error *error)
{
    hrc_buffer_clear(&connection->input);
    connection->delivered = 0;
    connection->process = getpid();
    return connect_socket(connection, address, deadline_ms, error) &&
           (connection->tls == NULL || shake_hands(connection, host, deadline_ms, error));
}

bool hrc_connection_is_usable(const struct hrc_connection *connection)
{
    struct pollfd closed = {.fd = connection->fd, .events = POLLRDHUP};
    return connection->fd >= 0 && connection->process == getpid() && poll(&closed, 1, 0) <= 0;
}

void hrc_connection_close(struct hrc_connection *connection)
{
    if (connection->fd >= 0) {
        (void)close(connection->fd); /* nothing is owed to it any more */
        connection->fd = -1;
    }
}

/* Unlike close with SO_LINGER, this resets the connection also while a forked child holds the descriptor. */
void hrc_connection_abort(struct hrc_connection *connection)
{
    const struct sockaddr nowhere = {.sa_family = AF_UNSPEC};
    const struct linger at_once = {.l_onoff = 1, .l_linger = 0};
    if (connection->fd >= 0 && connect(connection->fd, &nowhere, sizeof(nowhere)) != 0) {
        (void)setsockopt(connection->fd, SOL_SOCKET, SO_LINGER, &at_once, sizeof(at_once)); /* the next best */
    }
    hrc_connection_close(connection);
}

void hrc_connection_deinit(struct hrc_connection *connection)
{
    hrc_connection_close(connection);
    hrc_buffer_deinit(&connection->input);
    hrc_tls_free(connection->tls);
    connection->tls = NULL;
}
