#include "limiter/policy/stage.h"

#include <string.h>

#include "base/assert.h"
#include "base/inline.h"
#include "limiter/policy/fold.h"
#include "limiter/policy/match.h"
#include "limiter/signal/live.h"

static const struct hr_span *value_among(const struct hr_attribute *attributes, uint32_t count, struct hr_span name)
{
    for (uint32_t i = 0; i < count; i++) {
        if (hr_span_equal(attributes[i].name, name)) {
            return &attributes[i].value;
        }
    }
    return NULL;
}

const struct hr_span *hr_staged_value(const struct hr_staged *staged, struct hr_span name)
{
    return value_among(staged->attributes, staged->attribute_count, name);
}

const struct hr_span *hr_staged_second(const struct hr_staged *staged, struct hr_span name)
{
    return value_among(staged->seconds, staged->second_count, name);
}

bool hr_staged_condition_holds(const struct hr_staged *staged, const struct hr_condition *condition,
                               const struct hr_span *value)
{
    return hr_condition_holds_live(condition, value, hr_staged_second(staged, condition->attribute), staged->live,
                                   staged->now.wall);
}

bool hr_staged_holds(const struct hr_staged *staged, struct hr_when when)
{
    for (uint32_t i = 0; i < when.count; i++) {
        const struct hr_condition *condition = &when.conditions[i];
        if (!hr_staged_condition_holds(staged, condition, hr_staged_value(staged, condition->attribute))) {
            return false;
        }
    }
    return true;
}

static void add(struct hr_staged *staged, struct hr_attribute attribute, struct hr_span key)
{
    hr_assert(staged->attribute_count < HR_STAGED_MAX);
    staged->own_attributes[staged->attribute_count] = attribute;
    staged->own_keys[staged->attribute_count++] = (struct hr_attribute){attribute.name, key};
}

static void add_address(struct hr_staged *staged, const struct hr_declared_attribute *declared,
                        const struct hr_cidr *address, char *buffer)
{
    unsigned bits = address->family_bytes == 4 ? declared->v4_prefix : declared->v6_prefix;
    struct hr_span text = hr_cidr_text(address, buffer), key = text;
    if (bits < address->prefix_bits) {
        struct hr_cidr network = hr_cidr_truncate(address, bits);
        key = hr_cidr_text(&network, buffer + HR_NETWORK_TEXT_BYTES);
    }
    add(staged, (struct hr_attribute){declared->name, text}, key);
}

/* A value of type ip that is not an address is kept as text, so that it is still limited. */
static void add_normalized(struct hr_staged *staged, const struct hr_declared_attribute *declared, struct hr_span value,
                           char *buffer)
{
    struct hr_cidr address;
    value = declared->trim || declared->is_ip ? hr_trim(value) : value;
    if (declared->is_ip && hr_ip_parse_endpoint(value, &address)) {
        add_address(staged, declared, &address, buffer);
        return;
    }
    value = declared->fold_case ? hr_fold_case(value, buffer) : value;
    add(staged, (struct hr_attribute){declared->name, value}, value);
}

static bool is_signal(const struct hr_policy *policy, struct hr_span name)
{
    struct hr_span signal = hr_signal_name_in(name);
    return signal.bytes > 0 && hr_policy_signal(policy, signal) != NULL;
}

static void add_sent(struct hr_staged *staged, const struct hr_policy *policy, const struct hr_request *request)
{
    for (uint32_t i = 0; i < request->attribute_count; i++) {
        struct hr_attribute attribute = request->attributes[i];
        const struct hr_declared_attribute *declared = hr_policy_attribute(policy, attribute.name);
        if (declared != NULL && declared->of.bytes == 0) {
            add_normalized(staged, declared, attribute.value, staged->texts[declared - policy->attributes]);
        } else if (declared == NULL && !is_signal(policy, attribute.name)) {
            add(staged, attribute, attribute.value);
        }
    }
}

static void add_derived(struct hr_staged *staged, const struct hr_declared_attribute *declared, char *buffer)
{
    const struct hr_span *source = hr_staged_value(staged, declared->of);
    struct hr_cidr address;
    struct hr_span value;
    if (source != NULL && hr_ip_parse_endpoint(hr_trim(*source), &address) &&
        declared->geoip.look_up(declared->geoip.context, &address, buffer, &value) &&
        hr_attribute_value_is_valid(value)) {
        /* a value in the buffer is a number, so folding does not overwrite it */
        add_normalized(staged, declared, value, buffer);
    }
}

static void add_signals(struct hr_staged *staged, const struct hr_policy *policy)
{
    for (uint32_t i = 0; i < policy->signal_count; i++) {
        const struct hr_signal *signal = &policy->signals[i];
        struct hr_signal_reading reading = {.is_present = signal->kind == HR_SIGNAL_BREAKER, .text = HR_SPAN("closed")};
        if (staged->live != NULL) {
            reading = hr_signals_read(&staged->live->signals, i, staged->now.steady);
        }
        if (reading.is_present) {
            add(staged, (struct hr_attribute){signal->attribute, reading.text}, reading.text);
        }
    }
}

HR_APART static void add_second(struct hr_staged *staged, const struct hr_policy *policy, uint32_t index,
                                struct hr_span value)
{
    const struct hr_span name = staged->attributes[index].name;
    const struct hr_declared_attribute *declared = policy == NULL ? NULL : hr_policy_attribute(policy, name);
    hr_assert(staged->second_count < 2); /* names are unique */
    value = declared != NULL && declared->trim ? hr_trim(value) : value;
    value = declared != NULL && declared->fold_case ? hr_fold_case(value, staged->second_texts[staged->second_count])
                                                    : value;
    staged->seconds[staged->second_count++] = (struct hr_attribute){name, value};
    staged->keys = memmove(staged->own_keys, staged->keys, staged->attribute_count * sizeof(*staged->keys));
    staged->own_keys[index].value = value;
}

static void add_seconds(struct hr_staged *staged, const struct hr_policy *policy, const struct hr_request *request)
{
    staged->second_count = 0;
    for (uint32_t i = 0; i < staged->attribute_count; i++) {
        const struct hr_attribute *attribute = &staged->attributes[i];
        if (hr_attribute_is_head(attribute)) {
            add_second(staged, policy, i, attribute->value.at[0] == 'H' ? HR_SPAN("GET") : HR_SPAN("get"));
        } else if (request->full_path.bytes > 0 && hr_span_equal(attribute->name, HR_SPAN("path"))) {
            add_second(staged, policy, i, request->full_path);
            staged->path_at = i;
        }
    }
}

void hr_stage_run(const struct hr_policy *policy, const struct hr_request *request, const struct hr_live *live,
                  struct hr_now now, struct hr_staged *ret_staged)
{
    ret_staged->live = live;
    ret_staged->now = now;
    ret_staged->rule = NULL;
    if (policy == NULL || (policy->attribute_count == 0 && policy->signal_count == 0)) {
        ret_staged->attributes = ret_staged->keys = request->attributes;
        ret_staged->attribute_count = request->attribute_count;
    } else {
        ret_staged->attributes = ret_staged->own_attributes;
        ret_staged->keys = ret_staged->own_keys;
        ret_staged->attribute_count = 0;
        add_sent(ret_staged, policy, request);
        for (uint32_t i = 0; i < policy->attribute_count; i++) {
            if (policy->attributes[i].of.bytes > 0) {
                add_derived(ret_staged, &policy->attributes[i], ret_staged->texts[i]);
            }
        }
        add_signals(ret_staged, policy);
    }
    add_seconds(ret_staged, policy, request);
    for (uint32_t i = 0; policy != NULL && i < policy->rule_count && ret_staged->rule == NULL; i++) {
        ret_staged->rule = hr_staged_holds(ret_staged, policy->rules[i].when) ? &policy->rules[i] : NULL;
    }
}
