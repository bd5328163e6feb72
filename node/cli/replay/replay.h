/* Replay: the engine of a node under a virtual clock, in one process, with counters of its own: for `headroom replay`
 * and `headroom test`. The same requests always get the same answers.
 *
 * Thread: one. Memory: address space for all counters is mapped at the start, 60 bytes each, and a page becomes real
 * when a counter in it is first used. Counters stand in random order and pages are not given back: many keys in a row,
 * however short-lived, make all of it real. */
#ifndef HR_NODE_CLI_REPLAY_REPLAY_H
#define HR_NODE_CLI_REPLAY_REPLAY_H

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"
#include "limiter/limiter.h"
#include "limiter/policy/stage.h"
#include "node/cli/replay/op.h"
#include "node/config/limits/limits_yaml.h"
#include "node/text/problem.h"

#define HR_REPLAY_COUNTERS_DEFAULT 4000000
#define HR_REPLAY_COUNTERS_MAX 1000000000

struct hr_replay;

/* The limits are borrowed. counters_max: 1 to HR_REPLAY_COUNTERS_MAX; leases and blocks of sliding logs get a sixteenth
 * of it each. NULL on failure, with ret_problem's what filled in. */
struct hr_replay *hr_replay_open(const struct hr_limits_file *limits, uint32_t counters_max,
                                 struct hr_problem *ret_problem);

/* NULL is allowed. */
void hr_replay_close(struct hr_replay *replay);

struct hr_replay_outcome {
    const struct hr_decision *decision; /* of a check, borrowed until the next call; else NULL */
    const struct hr_decision *reading;  /* of a usage, likewise */
    bool is_done;                       /* the answer of any other op */
};

/* Runs the op at its instant of Unix time (0 to HR_TIME_NS_MAX / 1000), or at the latest instant seen if that is later.
 * An op with an id that was seen in the last minute gets the same outcome and changes nothing.
 *
 * On an error ret_problem's what is filled in. HR_E_TOO_MANY. HR_E_INVALID, also for a limit, list or signal that the
 * file does not have. HR_E_FULL, also if so little room is left that each request would need a sweep of the table. */
HR_MUST enum hr_err hr_replay_run(struct hr_replay *replay, const struct hr_op *op,
                                  struct hr_replay_outcome *ret_outcome, struct hr_problem *ret_problem);

/* For a caller that has its own clocks, and runs no op. */
struct hr_limiter *hr_replay_limiter(struct hr_replay *replay);

/* The request's attributes as the policy sees them at the latest instant. Borrowed until the next call. */
const struct hr_staged *hr_replay_stage(struct hr_replay *replay, const struct hr_request *request);

#endif
