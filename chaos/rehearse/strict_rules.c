#include "chaos/rehearse/strict_rules.h"

#include "limiter/algorithm/algorithm.h"
#include "limiter/policy/limit_field.h"

bool hr_limit_can_be_strict(const struct hr_limit *limit)
{
    uint64_t present = hr_limit_fields_of(limit);
    for (enum hr_limit_field field = 0; field < HR_LIMIT_FIELDS; field++) {
        if (hr_limit_fields[field].not_strict != NULL && hr_field_is_in(field, present)) {
            return false;
        }
    }
    for (uint32_t i = 0; limit->penalty != NULL && i < limit->penalty->step_count; i++) {
        if (limit->penalty->steps[i].action == HR_PENALTY_REDUCE) {
            return false;
        }
    }
    return hr_algorithm_can_be_strict(limit->rule.algorithm) && limit->rule.unit != HR_LIFETIME;
}
