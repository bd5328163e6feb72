/* Attribute text: makes a valid attribute value of any bytes, so that no header or path can turn a check into an error.
 *
 * Thread: any. Memory: the caller's. */
#ifndef HR_NODE_TEXT_ATTRIBUTE_TEXT_H
#define HR_NODE_TEXT_ATTRIBUTE_TEXT_H

#include "base/span.h"
#include "limiter/policy/limit.h"

/* A valid value is returned as it is. Of any other, the result lies in `room`, which must not overlap it: its start,
 * with NUL and bytes above 127 as %XX unless it is valid text, then '#' and a hash of the whole. Patterns
 * still match the start, and different inputs keep different counters. */
struct hr_span hr_attribute_text(struct hr_span bytes, char room[HR_ATTRIBUTE_VALUE_BYTES_MAX]);

/* The same for a value that is too long, so that it names the counter that a gateway's request has. Any other is
 * returned as it is, for the caller to validate. A path is cut, as gateways and middleware do. */
struct hr_span hr_attribute_shorten(struct hr_span name, struct hr_span text, char room[HR_ATTRIBUTE_VALUE_BYTES_MAX]);

#endif
