#include "node/daemon/start/bootstrap.h"

#include <string.h>

#define LOG_NS (10 * HR_NS_PER_S)

static uint32_t count_live(const struct hr_members *members, const char *region)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < members->count; i++) {
        count += hr_member_is_live(&members->all[i]) && strcmp(members->all[i].region, region) == 0;
    }
    return count;
}

void hr_bootstrap_turn(struct hr_bootstrap *bootstrap, const struct hr_control *control, hr_ns now)
{
    struct hr_core *core = control->cores[0];
    uint64_t expected = control->config->bootstrap_expect;
    if (expected <= 1 || hr_ownership_cluster_id(hr_core_ownership(core)) != 0) {
        return;
    }
    uint32_t found = count_live(hr_core_members(core), control->config->region);
    if (found >= expected) {
        return;
    }
    hr_core_extend_discovery(core, now);
    hr_ns uptime = now - control->started.steady;
    if (uptime - bootstrap->logged_at >= LOG_NS) {
        bootstrap->logged_at = uptime;
        hr_control_log(control, HR_LOG_WARN, "bootstrap_waiting",
                       HR_LOG_FIELDS(hr_log_uint("found", found), hr_log_uint("bootstrap_expect", expected)));
    }
}
