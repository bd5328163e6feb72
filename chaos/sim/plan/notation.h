/* Notation that the options, schedules and scenarios of `sim` and `run` share. Percentages are those of a limits file.
 *
 * Thread: any. Memory: the caller's. */
#ifndef HR_CHAOS_SIM_PLAN_NOTATION_H
#define HR_CHAOS_SIM_PLAN_NOTATION_H

#include "base/span.h"
#include "base/units.h"

/* A duration of a limits file, such as 90s or 1h30m; also 0s, and with a minus sign. */
bool hr_notation_duration(struct hr_span text, hr_ns *ret_ns);

#define HR_REGION_LIST_BYTES 256
#define HR_REGION_LIST_MUST "be a number from 1 to 8, or names such as eu,us,ap"

/* Writes "eu,us,ap" for "3", and names as they are. ret_list has HR_REGION_LIST_BYTES. hr_local_plan_init validates the
 * names. */
bool hr_notation_regions(const char *text, void *ret_list);

#endif
