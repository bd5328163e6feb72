/* Answer: helps a door to read the core's MessagePack answers.
 * Thread: any. Pure. */
#ifndef HR_NODE_DOOR_COMMON_ANSWER_H
#define HR_NODE_DOOR_COMMON_ANSWER_H

#include <stdint.h>

/* Whole seconds, rounded up, as Retry-After and its relatives have them. Requires: ms is not negative. */
int64_t hr_seconds_up(int64_t ms);

#endif
