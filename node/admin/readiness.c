#include "node/admin/readiness.h"

bool hr_is_ready(struct hr_control *control)
{
    if (control->workers[0] == NULL || control->is_draining) {
        return false;
    }
    const struct hr_ownership *tenure = hr_core_ownership(control->cores[0]);
    if (tenure != NULL && !control->has_taken_part) {
        struct hr_now now = hr_clock_now(control->clock);
        struct hr_ownership_counts counts = hr_ownership_counts(tenure, now.steady);
        control->has_taken_part =
            (counts.has_lease && counts.held > 0) || now.steady - control->started.steady >= HR_UNREADY_NS_MAX;
    }
    return tenure == NULL || control->has_taken_part;
}
