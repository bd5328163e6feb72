/* Decimal numbers such as "80", "-3" or "0.25". They are compared as text, which is exact at any length.
 * Thread: any. Pure. */
#ifndef HR_LIMITER_POLICY_DECIMAL_H
#define HR_LIMITER_POLICY_DECIMAL_H

#include <stdint.h>

#include "base/span.h"

/* An optional sign, and digits with at most one point. */
bool hr_decimal_is_valid(struct hr_span text);

/* Negative, 0 or positive if a is less than, equal to or greater than b. Both must be valid. */
int hr_decimal_compare(struct hr_span a, struct hr_span b);

/* A whole number in plain digits: +007.0 becomes 7, in `room`. Other text is returned as it is. `room` has the text's
 * size, and the text may lie in it. */
struct hr_span hr_decimal_plain(struct hr_span text, char *room);

/* True for an optional sign and digits, from -2^63 to 2^64 - 1. */
bool hr_decimal_is_integer(struct hr_span text);

/* Writes number / scale exactly, without trailing zeros. `scale` is a power of ten, at most 10^18. The result starts
 * at the buffer. */
#define HR_DECIMAL_TEXT_BYTES 21
struct hr_span hr_decimal_text(uint64_t number, uint64_t scale, char buffer[HR_DECIMAL_TEXT_BYTES]);

#endif
