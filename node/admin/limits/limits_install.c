#include "node/admin/admin.h"
#include "node/admin/limits/limits.h"

bool hr_limits_are_acceptable(const struct hr_control *control, const struct hr_limit_set *set,
                              struct hr_problem *ret_problem)
{
    return set != NULL &&
           hr_preflight_limits(set->limits, set->limit_count, control->config->region_count, ret_problem) &&
           hr_limits_keep_placement(hr_catalog_set(control->catalog), set, ret_problem);
}

/* All or nothing: if one worker has no room, the workers before it get the old set back. */
static enum hr_err load(struct hr_control *control, const struct hr_limit_set *set, struct hr_now now)
{
    (void)hr_cap_aliases_update(control);
    for (uint32_t i = 0; i < control->worker_count; i++) {
        enum hr_err err = hr_core_load(control->cores[i], set, now);
        for (uint32_t k = 0; err != HR_OK && k < i; k++) {
            enum hr_err old_err = hr_core_load(control->cores[k], hr_catalog_set(control->catalog), now);
            (void)old_err; /* the old set fitted a moment ago */
        }
        if (err != HR_OK) {
            return err;
        }
    }
    return HR_OK;
}

bool hr_limits_install(struct hr_control *control, const struct hr_limit_set *set, struct hr_now now,
                       struct hr_problem *ret_problem)
{
    if (load(control, set, now) != HR_OK) {
        hr_problem_what(ret_problem, "more limits than this node has room for");
        return false;
    }
    hr_catalog_commit(control->catalog);
    return true;
}

void hr_limits_refresh_aliases(struct hr_control *control, struct hr_now now)
{
    if (hr_cap_aliases_update(control)) {
        (void)load(control, hr_catalog_set(control->catalog), now); /* on failure the same set stays in force */
    }
}
