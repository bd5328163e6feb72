#include "node/net/tls_socket.h"

#include <errno.h>
#include <poll.h>
#include <string.h>
#include <sys/socket.h>

#include "node/net/clock.h"

#define POLL_MS_MAX 60000

static bool fail(struct hr_tls_socket *socket, const char *why)
{
    socket->why = why;
    return false;
}

/* After a call that failed with errno. True: try it again. */
static bool wait_for(struct hr_tls_socket *socket, short events, hr_ns deadline)
{
    if (errno != EAGAIN && errno != EINTR) {
        return fail(socket, strerror(errno));
    }
    hr_ns left = deadline - hr_clock_steady();
    socket->is_late = left <= 0;
    if (socket->is_late) {
        return fail(socket, "no answer in time");
    }
    struct pollfd wanted = {.fd = socket->fd, .events = events};
    int64_t left_ms = hr_ms_ceil(left);
    (void)poll(&wanted, 1, (int)(left_ms < POLL_MS_MAX ? left_ms : POLL_MS_MAX)); /* the next call tells */
    return true;
}

static bool send_output(struct hr_tls_socket *socket, hr_ns deadline)
{
    struct hr_span output = hr_tls_output(socket->tls);
    for (size_t done = 0; done < output.bytes;) {
        ssize_t sent = send(socket->fd, output.at + done, output.bytes - done, MSG_NOSIGNAL);
        if (sent < 0 && !wait_for(socket, POLLOUT, deadline)) {
            return false;
        }
        done += sent < 0 ? 0 : (size_t)sent;
    }
    hr_tls_clear_output(socket->tls);
    return true;
}

static bool receive_more(struct hr_tls_socket *socket, hr_ns deadline)
{
    ssize_t count;
    while ((count = recv(socket->fd, socket->ciphertext, sizeof(socket->ciphertext), 0)) < 0) {
        if (!wait_for(socket, POLLIN, deadline)) {
            return false;
        }
    }
    socket->from = 0;
    socket->to = (size_t)count;
    return count > 0 || fail(socket, "the connection was closed");
}

static size_t decrypt(struct hr_tls_socket *socket, char *to, size_t room)
{
    struct hr_span rest = {socket->ciphertext + socket->from, socket->to - socket->from};
    size_t bytes = hr_tls_decrypt(socket->tls, &rest, to, room);
    socket->from = socket->to - rest.bytes;
    return bytes;
}

static bool is_alive(struct hr_tls_socket *socket)
{
    return hr_tls_state(socket->tls) <= HR_TLS_OPEN || fail(socket, hr_tls_failure(socket->tls));
}

bool hr_tls_socket_open(struct hr_tls_socket *socket, const struct hr_tls_context *context, int fd, const char *host,
                        hr_ns deadline)
{
    *socket = (struct hr_tls_socket){.fd = fd, .tls = hr_tls_new(context, host)};
    if (socket->tls == NULL) {
        return fail(socket, "not enough memory");
    }
    do {
        char unasked;
        if (decrypt(socket, &unasked, 1) > 0) {
            return fail(socket, "the server spoke first");
        }
        if (!send_output(socket, deadline) || !is_alive(socket)) {
            return false;
        }
    } while (hr_tls_state(socket->tls) == HR_TLS_HANDSHAKING && receive_more(socket, deadline));
    return hr_tls_state(socket->tls) == HR_TLS_OPEN;
}

void hr_tls_socket_close(struct hr_tls_socket *socket)
{
    hr_tls_free(socket->tls);
    socket->tls = NULL;
}

bool hr_tls_socket_send(struct hr_tls_socket *socket, struct hr_span bytes, hr_ns deadline)
{
    return hr_tls_encrypt(socket->tls, bytes) ? send_output(socket, deadline)
                                              : fail(socket, hr_tls_failure(socket->tls));
}

size_t hr_tls_socket_receive(struct hr_tls_socket *socket, char *to, size_t room, hr_ns deadline)
{
    size_t bytes;
    do {
        bytes = decrypt(socket, to, room);
    } while (bytes == 0 && is_alive(socket) && receive_more(socket, deadline));
    return bytes;
}
