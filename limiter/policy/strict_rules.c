#include "limiter/policy/strict_rules.h"

#include "limiter/algorithm/algorithm.h"
#include "limiter/policy/limit_field.h"

static bool reduces(const struct hr_penalty *penalty)
{
    for (uint32_t i = 0; penalty != NULL && i < penalty->step_count; i++) {
        if (penalty->steps[i].action == HR_PENALTY_REDUCE) {
            return true;
        }
    }
    return false;
}

/* Regions divide a strict cap among them before any request comes, so it must be the same for every request. */
struct hr_strict_obstacle hr_limit_strict_obstacle(const struct hr_limit *limit)
{
    const uint64_t present = hr_limit_fields_of(limit);
    for (enum hr_limit_field field = 0; field < HR_LIMIT_FIELDS; field++) {
        const struct hr_limit_field_spec *spec = &hr_limit_fields[field];
        if (spec->not_strict != NULL && hr_field_is_in(field, present)) {
            return (struct hr_strict_obstacle){field, spec->name, spec->not_strict};
        }
    }
    if (reduces(limit->penalty)) {
        return (struct hr_strict_obstacle){
            HR_FIELD_PENALTY, "a reduce step",
            "its amount is divided among the regions in advance, and one region cannot lower it"};
    }
    if (hr_algorithm_has_twin(limit->rule.algorithm)) {
        return (struct hr_strict_obstacle){HR_FIELD_SCOPE, hr_algorithm_name(limit->rule.algorithm),
                                           "it has no fixed amount to divide among the regions"};
    }
    return (struct hr_strict_obstacle){0};
}

bool hr_limit_can_be_strict(const struct hr_limit *limit)
{
    return hr_limit_strict_obstacle(limit).what == NULL && hr_algorithm_can_be_strict(limit->rule.algorithm) &&
           limit->rule.unit != HR_LIFETIME;
}
