/* Listener: the socket on which a worker takes connections, alone or with others on the same port.
 *
 * Thread: any. Memory: none; the descriptor is the caller's. */
#ifndef HR_NODE_NET_LISTENER_H
#define HR_NODE_NET_LISTENER_H

#include <stdint.h>

#include "base/err.h"
#include "node/text/address_text.h"
#include "node/text/problem.h"

/* Connections that wait to be accepted. */
#define HR_LISTENER_BACKLOG 1024

enum hr_port_use {
    HR_PORT_ALONE,
    HR_PORT_SHARED_FIRST, /* the first of several listeners of this process on the port (SO_REUSEPORT) */
    HR_PORT_SHARED,
};

/* Resolves a host name, which may block. Port 0: any free port. HR_E_IO: *ret_problem says why it cannot listen. */
HR_MUST enum hr_err hr_listener_open(const struct hr_address *address, enum hr_port_use use, int *ret_fd,
                                     struct hr_problem *ret_problem);

/* The port of a socket that listens. */
uint16_t hr_listener_port(int fd);

/* Fills in the problem for an address at which the node cannot listen. */
void hr_listener_explain(struct hr_problem *problem, const struct hr_address *address, const char *why);

#endif
