#include "node/door/envoy/message.h"

#include <strings.h>

#include "base/units.h"

static const struct {
    const char *name;
    uint64_t length_s;
} units[] = {
    [HR_ENVOY_NO_UNIT] = {"UNKNOWN", 0},
    [HR_ENVOY_SECOND] = {"SECOND", 1},
    [HR_ENVOY_MINUTE] = {"MINUTE", 60},
    [HR_ENVOY_HOUR] = {"HOUR", 3600},
    [HR_ENVOY_DAY] = {"DAY", HR_S_PER_DAY},
    [HR_ENVOY_MONTH] = {"MONTH", 30 * HR_S_PER_DAY},
    [HR_ENVOY_YEAR] = {"YEAR", 365 * HR_S_PER_DAY},
    [HR_ENVOY_WEEK] = {"WEEK", 7 * HR_S_PER_DAY},
};

const char *hr_envoy_unit_name(enum hr_envoy_unit unit)
{
    return units[unit].name;
}

enum hr_envoy_unit hr_envoy_unit_of_name(struct hr_span name)
{
    for (enum hr_envoy_unit unit = HR_ENVOY_SECOND; unit <= HR_ENVOY_WEEK; unit++) {
        if (strlen(units[unit].name) == name.bytes && strncasecmp(units[unit].name, name.at, name.bytes) == 0) {
            return unit;
        }
    }
    return HR_ENVOY_NO_UNIT;
}

enum hr_envoy_unit hr_envoy_unit_of_number(int64_t number)
{
    return number >= HR_ENVOY_SECOND && number <= HR_ENVOY_WEEK ? (enum hr_envoy_unit)number : HR_ENVOY_NO_UNIT;
}

uint64_t hr_envoy_window_s(struct hr_envoy_rate rate)
{
    return units[rate.unit].length_s * (rate.multiplier == 0 ? 1 : rate.multiplier);
}

uint64_t hr_envoy_cost(const struct hr_envoy_request *request, const struct hr_envoy_descriptor *descriptor)
{
    if (descriptor->has_hits) {
        return descriptor->hits < HR_COST_MAX ? descriptor->hits : HR_COST_MAX;
    }
    return request->hits == 0 ? 1 : request->hits;
}
