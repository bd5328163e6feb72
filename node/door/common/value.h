/* Value: makes a valid attribute value of any bytes, so that no header or path can turn a check into an error.
 * Thread: any. Pure. */
#ifndef HR_NODE_DOOR_COMMON_VALUE_H
#define HR_NODE_DOOR_COMMON_VALUE_H

#include "base/span.h"
#include "limiter/policy/limit.h"

/* A valid value is returned as it is. Of any other, the result lies in `room`, which must not overlap it: its start,
 * with NUL and bytes above 127 as %XX unless it is valid text, then '#' and a hash of the whole. Patterns
 * still match the start, and different inputs keep different counters. */
struct hr_span hr_http_value(struct hr_span bytes, char room[HR_ATTRIBUTE_VALUE_BYTES_MAX]);

/* Without the spaces and tabs at its ends. */
struct hr_span hr_http_trim(struct hr_span text);

/* Up to the first `stop`; all of it if there is none. */
struct hr_span hr_http_before(struct hr_span text, char stop);

#endif
