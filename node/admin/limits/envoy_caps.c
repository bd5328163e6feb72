#include "node/admin/admin.h"
#include "node/admin/limits/limits.h"
#include "node/door/envoy/config/config.h"

static const struct hr_limit_set *prepare(struct hr_control *control, const struct hr_doors *doors,
                                          struct hr_problem *problem)
{
    struct hr_limits_file *caps =
        hr_envoy_strict_caps(doors->shared[HR_DOOR_GRPC], control->config->envoy.folder, problem);
    return caps == NULL ? NULL : hr_catalog_prepare_derived(control->catalog, caps, problem);
}

static bool blame_folder(const struct hr_control *control, struct hr_problem *problem)
{
    hr_problem_where(problem, "%s", control->config->envoy.folder);
    return false;
}

bool hr_envoy_caps_start(struct hr_control *control, struct hr_problem *ret_problem)
{
    if (control->config->envoy.folder[0] == '\0') {
        return true;
    }
    const struct hr_limit_set *set = prepare(control, &control->doors, ret_problem);
    if (set == NULL ||
        !hr_preflight_limits(set->limits, set->limit_count, control->config->region_count, ret_problem)) {
        return blame_folder(control, ret_problem);
    }
    hr_catalog_commit(control->catalog);
    return true;
}

bool hr_envoy_caps_reload(struct hr_control *control, const struct hr_doors *fresh, struct hr_problem *ret_problem)
{
    const struct hr_limit_set *set = prepare(control, fresh, ret_problem);
    return (hr_limits_are_acceptable(control, set, ret_problem) &&
            hr_limits_install(control, set, hr_clock_now(control->clock), ret_problem)) ||
           blame_folder(control, ret_problem);
}
