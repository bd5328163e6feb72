/* Notify: tells systemd that the node is ready (Type=notify). Thread: any. Never waits. */
#ifndef HR_NODE_DAEMON_START_NOTIFY_H
#define HR_NODE_DAEMON_START_NOTIFY_H

#include <stdbool.h>

/* address is the value of NOTIFY_SOCKET. False: it cannot be sent now; call again. */
bool hr_notify_ready(const char *address);

#endif
