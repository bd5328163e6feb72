#include "node/net/listener.h"

#include <errno.h>
#include <netdb.h>
#include <netinet/in.h>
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

static bool share_port(int fd)
{
    int on = 1;
    return setsockopt(fd, SOL_SOCKET, SO_REUSEPORT, &on, sizeof(on)) == 0;
}

/* Returns a socket that listens on this address, or -1 with errno. The first worker sets SO_REUSEPORT only after bind.
 * Otherwise it could bind the port of another node or door, and take some of its clients. */
static int listen_on(const struct addrinfo *info, enum hr_port_use use)
{
    int on = 1;
    int fd = socket(info->ai_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd < 0) {
        return -1;
    }
    if (setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on)) == 0 && (use != HR_PORT_SHARED || share_port(fd)) &&
        bind(fd, info->ai_addr, info->ai_addrlen) == 0 && (use != HR_PORT_SHARED_FIRST || share_port(fd)) &&
        listen(fd, HR_LISTENER_BACKLOG) == 0) {
        return fd;
    }
    int saved = errno;
    (void)close(fd); /* the earlier error is the one to report */
    errno = saved;
    return -1;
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
    *ret_fd = listen_on(found, use);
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
    (void)getsockname(fd, &name.any, &bytes); /* fails only if fd is not a socket */
    return ntohs(name.any.sa_family == AF_INET6 ? name.v6.sin6_port : name.v4.sin_port);
}
