#include "node/admin/readiness.h"

bool hr_is_ready(struct hr_control *control)
{
    if (control->workers[0] == NULL || control->is_draining) {
        return false;
    }
    const struct hr_ownership *tenure = hr_core_ownership(control->cores[0]);
    if (tenure != NULL && !control->has_taken_part) {
        struct hr_now now = hr_clock_now(control->clock);
        bool is_overdue = now.steady - control->started.steady >= HR_UNREADY_NS_MAX;
        const struct hr_cap_keeper *caps = hr_core_caps(control->cores[0]);
        bool can_decide =
            hr_ownership_has_joined(tenure, now.steady) && (caps == NULL || !hr_cap_keeper_is_starting(caps));
        control->has_taken_part = can_decide || (is_overdue && hr_ownership_lineage(tenure) != 0);
    }
    return tenure == NULL || control->has_taken_part;
}
