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
    HR_PORT_SHARED_FIRST, /* others of this process are to listen there too (SO_REUSEPORT); nobody does yet */
    HR_PORT_SHARED,
};

/* A name is looked up, which may take a while; port 0: any that is free. HR_E_IO: nobody can listen there;
 * *ret_problem says why. */
HR_MUST enum hr_err hr_listener_open(const struct hr_address *address, enum hr_port_use use, int *ret_fd,
                                     struct hr_problem *ret_problem);

/* The port of a socket that listens. */
uint16_t hr_listener_port(int fd);

/* Says that nobody listens at the address, and why. */
void hr_listener_explain(struct hr_problem *problem, const struct hr_address *address, const char *why);

#endif
