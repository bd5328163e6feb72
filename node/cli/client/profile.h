/* Profile: a folder with what a client needs to connect, as `headroom init` writes it. `nodes` lists addresses,
 * separated by commas or white space. `token` and `ca.pem` are optional.
 *
 * Thread: the main one. Memory: the caller's. */
#ifndef HR_NODE_CLI_CLIENT_PROFILE_H
#define HR_NODE_CLI_CLIENT_PROFILE_H

#include <limits.h>

#include "base/err.h"
#include "node/text/problem.h"

#define HR_PROFILE_DEFAULT "/etc/headroom/client"
#define HR_PROFILE_FILE_BYTES_MAX 20000

/* A text is empty if its file is missing or cannot be read. The problems are kept for when a text is needed, because a
 * command may never connect, or may have a token of its own. */
struct hr_profile {
    char nodes[HR_PROFILE_FILE_BYTES_MAX + 1]; /* with commas between them */
    char token[HR_PROFILE_FILE_BYTES_MAX + 1];
    char ca[PATH_MAX];
    struct hr_problem nodes_problem, token_problem; /* `what` is empty if there is none */
    bool overrides_environment;
};

/* Reads the profile that `folder` or else $HEADROOM_PROFILE names. If neither does, and no node is named, it reads
 * HR_PROFILE_DEFAULT if that exists. `profile` must be zeroed, and stays so if there is none. */
void hr_profile_read(struct hr_profile *profile, const char *folder, bool has_node);

/* The value of one setting: `option`, else the environment's or the profile's, whichever ranks higher. NULL: none. */
const char *hr_profile_choose(const struct hr_profile *profile, const char *option, const char *variable,
                              const char *from_profile);

#endif
