/* `headroom reload --all`: reloads the members of a cluster at the same time. For cmd_reload.c.
 *
 * Thread: the main one; it starts one more for each member. */
#ifndef HR_CLI_CLIENT_RELOAD_ALL_H
#define HR_CLI_CLIENT_RELOAD_ALL_H

#include "cli/client/client.h"

/* Prints a row for each member of `region`, or of all regions if that is NULL. Returns an exit status. */
int hr_reload_all(const struct hr_ask *ask, const char *region);

#endif
