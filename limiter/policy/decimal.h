/* Decimal numbers such as "80", "-3" or "0.25". They are compared as text, which is exact at any length.
 * Thread: any. Pure. */
#ifndef HR_LIMITER_POLICY_DECIMAL_H
#define HR_LIMITER_POLICY_DECIMAL_H

#include <stdbool.h>

#include "base/span.h"

/* An optional sign, and digits with at most one point. */
bool hr_decimal_is_valid(struct hr_span text);

/* Negative, 0 or positive if a is less than, equal to or greater than b. Both must be valid. */
int hr_decimal_compare(struct hr_span a, struct hr_span b);

#endif
