/* `headroom override import`: sends the lines of an overrides file in batches. Thread: the main one. */
#ifndef HR_NODE_CLI_CLIENT_OVERRIDE_IMPORT_H
#define HR_NODE_CLI_CLIENT_OVERRIDE_IMPORT_H

#include "node/cli/client/ask.h"

/* Returns an exit status. */
int hr_override_import(const struct hr_ask *ask, struct hr_client *client, const char *path);

#endif
