#include "node/admin/status/readiness.h"

void hr_readiness_turn(struct hr_control *control, struct hr_now now)
{
    if (control->has_taken_part) {
        return;
    }
    const struct hr_ownership *ownership = hr_core_ownership(control->cores[0]);
    const struct hr_cap_keeper *caps = hr_core_caps(control->cores[0]);
    bool is_overdue = now.steady - control->started.steady >= HR_UNREADY_NS_MAX;
    control->has_taken_part =
        ownership == NULL ||
        (hr_ownership_has_joined(ownership, now.steady) && (caps == NULL || !hr_cap_keeper_is_starting(caps))) ||
        (is_overdue && hr_ownership_cluster_id(ownership) != 0);
}

bool hr_is_ready(const struct hr_control *control)
{
    return control->has_taken_part && !control->is_draining;
}
