#include "node/admin/limits/limits.h"

static void log_reload(struct hr_control *control, struct hr_now now)
{
    const struct hr_problem *fault = &control->reload_fault;
    if (control->has_reload_fault) {
        hr_log_write(control->log,
                     &(struct hr_log_event){now.wall, HR_LOG_ERROR, "reload_refused",
                                            HR_LOG_FIELDS(hr_log_text("what", hr_span_of(fault->what)),
                                                          hr_log_text("where", hr_span_of(fault->where)))});
        return;
    }
    uint32_t count = hr_catalog_set(control->catalog)->limit_count;
    uint32_t overruled = hr_catalog_overruled_count(control->catalog);
    hr_log_write(control->log, &(struct hr_log_event){
                                   now.wall, HR_LOG_INFO, "reloaded",
                                   HR_LOG_FIELDS(hr_log_uint("limits", count), hr_log_uint("overruled", overruled))});
}

bool hr_limits_may_reload(const struct hr_control *control, const struct hr_limit_set *set,
                          struct hr_problem *ret_problem)
{
    return hr_upgrade_allows_set(hr_core_members(control->cores[0]), set, ret_problem) &&
           hr_limits_are_acceptable(control, set, ret_problem);
}

static bool switch_to(struct hr_control *control, struct hr_limits_file *file, struct hr_now now,
                      struct hr_problem *problem)
{
    const struct hr_limit_set *set = hr_catalog_prepare_reload(control->catalog, file, problem);
    if (set == NULL) {
        return false;
    }
    hr_problem_where(problem, "%s", control->config->limits);
    return hr_limits_may_reload(control, set, problem) && hr_limits_install(control, set, now, problem);
}

void hr_limits_reload(struct hr_control *control, struct hr_limits_file *file, const struct hr_problem *problem,
                      struct hr_now now)
{
    control->reload_fault = *problem;
    control->has_reload_fault = file == NULL || !switch_to(control, file, now, &control->reload_fault);
    if (!control->has_reload_fault) {
        control->reloaded = now;
        control->are_limits_saved = false;
        control->is_file_version_set = false;
    }
    hr_limits_retry_refused(control, now);
    log_reload(control, now);
}
