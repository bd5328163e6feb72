/* Init files: writes the folders of a plan's new nodes and regions, and for a new cluster its CA, secret and tokens.
 *
 * Thread: the main one. */
#ifndef HR_NODE_CLI_INIT_INIT_FILES_H
#define HR_NODE_CLI_INIT_INIT_FILES_H

#include "node/cli/init/init_plan.h"

/* Returns an exit status. It replaces no file, and after an error it removes all that it made. */
HR_MUST int hr_init_files_write(const struct hr_init_plan *plan);

#endif
