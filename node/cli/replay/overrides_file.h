/* Overrides file: JSON lines with the parameters of overrides.set, for `headroom override import` and
 * `headroom replay --overrides`. Thread: one. Memory: heap, during the call. */
#ifndef HR_NODE_CLI_REPLAY_OVERRIDES_FILE_H
#define HR_NODE_CLI_REPLAY_OVERRIDES_FILE_H

#include "node/cli/replay/op.h"

/* The op is borrowed, and its request's serial is the line's number. False ends the reading. */
typedef bool hr_overrides_visit(void *user, const struct hr_op *op, struct hr_problem *ret_problem);

/* Visits each line that is not blank. "-" is standard input. False: *ret_problem says what failed, and at which line.
 */
HR_MUST bool hr_overrides_file_read(const char *path, hr_overrides_visit *visit, void *user,
                                    struct hr_problem *ret_problem);

#endif
