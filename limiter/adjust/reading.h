/* Reading: what counters have spent, for the method `usage` (HR_ADJUST_USAGE). It creates and changes no counter.
 *
 * A reading has a row for each counter, and no verdict. The rows hold `used`, `previous`, the capacity in force,
 * reset_after_ms, is_estimate and is_unknown (decision.h). Units that are presumed for silent regions are left out.
 * Thread: the limiter's. Pure. */
#ifndef HR_LIMITER_ADJUST_READING_H
#define HR_LIMITER_ADJUST_READING_H

#include "limiter/decide/part.h"

/* Reads the limits that the request names, whatever their conditions, or else those that apply to it. Rules are
 * ignored. HR_E_PENDING: hot blocks are being recalled. HR_E_INVALID, HR_E_TOO_MANY: as for hr_limiter_check. */
HR_MUST enum hr_err hr_limiter_read(struct hr_limiter *limiter, const struct hr_request *request, struct hr_now now,
                                    struct hr_decision *ret_reading);

/* For these counters alone. HR_E_NOT_FOUND as for hr_limiter_take_part. */
HR_MUST enum hr_err hr_limiter_read_part(struct hr_limiter *limiter, struct hr_counters part, struct hr_now now,
                                         struct hr_decision *ret_reading);

#endif
