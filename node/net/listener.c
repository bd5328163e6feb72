#include "node/net/listener.h"

#include <errno.h>
#include <netdb.h>
#include <netinet/in.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

void hr_listener_explain(struct hr_problem *problem, const struct hr_address *address, const char *why)
{
    char text[HR_ADDRESS_TEXT_BYTES];
    (void)hr_address_text(address, text);
    hr_problem_what(problem, "cannot listen: %s", why);
    hr_problem_where(problem, "%s", text);
}

/* The descriptor of a socket that listens on one of the addresses that a name has, or -1 with errno. */
static int listen_on(const struct addrinfo *info, bool shares_port)
{
    int on = 1;
    int fd = socket(info->ai_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd < 0) {
        return -1;
    }
    if (setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on)) == 0 &&
        (!shares_port || setsockopt(fd, SOL_SOCKET, SO_REUSEPORT, &on, sizeof(on)) == 0) &&
        bind(fd, info->ai_addr, info->ai_addrlen) == 0 && listen(fd, HR_LISTENER_BACKLOG) == 0) {
        return fd;
    }
    int saved = errno;
    (void)close(fd); /* what went wrong before is what counts */
    errno = saved;
    return -1;
}

/* SO_REUSEPORT would let the listener of another node share the port, and take a part of what is meant for this one. So
 * the first worker looks whether the port is free before it is shared. */
static bool is_free(const struct addrinfo *info)
{
    int fd = listen_on(info, false);
    if (fd < 0) {
        return false;
    }
    (void)close(fd); /* nobody has connected yet, or is told so */
    return true;
}

enum hr_err hr_listener_open(const struct hr_address *address, enum hr_port_use use, int *ret_fd,
                             struct hr_problem *ret_problem)
{
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = AI_PASSIVE | AI_NUMERICSERV};
    struct addrinfo *found;
    char port[8];
    (void)snprintf(port, sizeof(port), "%u", (unsigned)address->port);
    int status = getaddrinfo(address->host, port, &hints, &found);
    if (status != 0) {
        hr_listener_explain(ret_problem, address, gai_strerror(status));
        return HR_E_IO;
    }
    *ret_fd = use == HR_PORT_SHARED_FIRST && !is_free(found) ? -1 : listen_on(found, use != HR_PORT_ALONE);
    if (*ret_fd < 0) {
        hr_listener_explain(ret_problem, address, strerror(errno));
    }
    freeaddrinfo(found);
    return *ret_fd < 0 ? HR_E_IO : HR_OK;
}

uint16_t hr_listener_port(int fd)
{
    union {
        struct sockaddr any;
        struct sockaddr_in v4;
        struct sockaddr_in6 v6;
    } name = {0};
    socklen_t bytes = sizeof(name);
    (void)getsockname(fd, &name.any, &bytes); /* fails only for what is no socket */
    return ntohs(name.any.sa_family == AF_INET6 ? name.v6.sin6_port : name.v4.sin_port);
}
