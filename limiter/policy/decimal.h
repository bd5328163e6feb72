/* Decimals: numbers such as "80", "-3" or "0.25", compared exactly as text, so that none is too long.
 * Thread: any. Pure. */
#ifndef HR_LIMITER_POLICY_DECIMAL_H
#define HR_LIMITER_POLICY_DECIMAL_H

#include <stdbool.h>

#include "base/span.h"

/* An optional sign, and digits with at most one point. */
bool hr_decimal_is_valid(struct hr_span text);

/* Below 0, 0 or above 0, as a is less than, equal to or greater than b. Both are valid. */
int hr_decimal_compare(struct hr_span a, struct hr_span b);

#endif
