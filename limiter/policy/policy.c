#include "limiter/policy/policy.h"

struct hr_span hr_signal_name_in(struct hr_span attribute)
{
    const size_t bytes = sizeof(HR_SIGNAL_PREFIX) - 1;
    bool is_signal = attribute.bytes > bytes && HR_SPAN_IS(attribute, HR_SIGNAL_PREFIX);
    return is_signal ? (struct hr_span){attribute.at + bytes, attribute.bytes - bytes} : HR_SPAN("");
}

const struct hr_declared_attribute *hr_policy_attribute(const struct hr_policy *policy, struct hr_span name)
{
    for (uint32_t i = 0; policy != NULL && i < policy->attribute_count; i++) {
        if (hr_span_equal(policy->attributes[i].name, name)) {
            return &policy->attributes[i];
        }
    }
    return NULL;
}

const struct hr_list *hr_policy_list(const struct hr_policy *policy, struct hr_span name)
{
    for (uint32_t i = 0; policy != NULL && i < policy->list_count; i++) {
        if (hr_span_equal(policy->lists[i].name, name)) {
            return &policy->lists[i];
        }
    }
    return NULL;
}

const struct hr_signal *hr_policy_signal(const struct hr_policy *policy, struct hr_span name)
{
    for (uint32_t i = 0; policy != NULL && i < policy->signal_count; i++) {
        if (hr_span_equal(policy->signals[i].name, name)) {
            return &policy->signals[i];
        }
    }
    return NULL;
}

const struct hr_access_rule *hr_policy_rule(const struct hr_policy *policy, struct hr_span name)
{
    for (uint32_t i = 0; policy != NULL && i < policy->rule_count; i++) {
        if (hr_span_equal(policy->rules[i].name, name)) {
            return &policy->rules[i];
        }
    }
    return NULL;
}
