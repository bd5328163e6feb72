#include "limiter/policy/stage.h"

#include "base/assert.h"
#include "base/inline.h"
#include "limiter/policy/decimal.h"
#include "limiter/policy/fold.h"
#include "limiter/policy/match.h"
#include "limiter/policy/path_key.h"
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

static uint32_t bit_of(const struct hr_policy *policy, const struct hr_declared_attribute *declared)
{
    static_assert(HR_DECLARED_ATTRIBUTES_MAX <= 32, "a set of declared attributes needs a wider type");
    return UINT32_C(1) << (declared - policy->attributes);
}

bool hr_staged_is_non_integer(const struct hr_staged *staged, const struct hr_policy *policy, struct hr_span name)
{
    const struct hr_declared_attribute *declared = hr_policy_attribute(policy, name);
    return declared != NULL && (staged->non_integers & bit_of(policy, declared)) != 0;
}

const struct hr_span *hr_staged_second(const struct hr_staged *staged, struct hr_span name)
{
    return value_among(staged->seconds, staged->second_count, name);
}

const struct hr_span *hr_staged_key(const struct hr_staged *staged, struct hr_span name)
{
    return value_among(staged->keys, staged->attribute_count, name);
}

static bool holds_for(const struct hr_staged *staged, const struct hr_condition *condition, const struct hr_span *value,
                      const struct hr_span *second)
{
    return hr_condition_holds_live(condition, value, second, staged->live, staged->now.wall);
}

const struct hr_span *hr_staged_key_of(const struct hr_staged *staged, const struct hr_limit *limit,
                                       struct hr_span name)
{
    const struct hr_span *key = hr_staged_key(staged, name), *second = hr_staged_second(staged, name);
    for (uint32_t i = 0; second != NULL && i < limit->when_count; i++) {
        const struct hr_condition *condition = &limit->when[i];
        if (hr_span_equal(condition->attribute, name) && !holds_for(staged, condition, key, NULL) &&
            holds_for(staged, condition, second, NULL)) {
            return second;
        }
    }
    return key;
}

bool hr_staged_condition_holds(const struct hr_staged *staged, const struct hr_condition *condition,
                               const struct hr_span *value)
{
    const struct hr_span *second = hr_staged_second(staged, condition->attribute);
    return holds_for(staged, condition, value, second) ||
           (second != NULL && second == staged->get && holds_for(staged, condition, value, NULL));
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

/* For a HEAD request: true if the conditions on `method` hold for HEAD alone, or else for GET alone. */
static bool method_holds(const struct hr_staged *staged, struct hr_when when, bool for_head)
{
    const struct hr_span *method = for_head ? hr_staged_value(staged, HR_SPAN("method")) : staged->get;
    bool holds = true;
    for (uint32_t i = 0; i < when.count; i++) {
        holds &= !hr_span_equal(when.conditions[i].attribute, HR_SPAN("method")) ||
                 holds_for(staged, &when.conditions[i], method, NULL);
    }
    return holds;
}

const void *hr_staged_first(const struct hr_staged *staged, const struct hr_when *first, uint32_t count, size_t stride)
{
    const struct hr_when *as_get = NULL;
    for (uint32_t i = 0; i < count; i++) {
        const struct hr_when *when = (const void *)((const char *)first + i * stride);
        if (!hr_staged_holds(staged, *when)) {
            continue;
        }
        if (staged->get != NULL && !method_holds(staged, *when, true)) {
            if (as_get == NULL) {
                as_get = when;
            }
        } else {
            return as_get != NULL && method_holds(staged, *when, false) ? as_get : when;
        }
    }
    return as_get;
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

/* A number in the value is in plain digits already. */
static void add_integer(struct hr_staged *staged, const struct hr_policy *policy,
                        const struct hr_declared_attribute *declared, struct hr_span value)
{
    if (hr_decimal_is_integer(value)) {
        add(staged, (struct hr_attribute){declared->name, value}, value);
    } else {
        staged->non_integers |= bit_of(policy, declared);
    }
}

/* A value of type ip that is not an address is kept as text, so that it is still limited. */
static void add_normalized(struct hr_staged *staged, const struct hr_declared_attribute *declared, struct hr_span value,
                           char *buffer)
{
    struct hr_cidr address;
    if (declared->trim || declared->is_ip) {
        value = hr_trim(value);
    }
    if (declared->is_ip && hr_ip_parse_endpoint(value, &address)) {
        add_address(staged, declared, &address, buffer);
        return;
    }
    if (declared->fold_case) {
        value = hr_fold_case(value, buffer);
    }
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
            char *buffer = staged->texts[declared - policy->attributes];
            if (declared->is_integer) {
                add_integer(staged, policy, declared, hr_decimal_plain(hr_trim(attribute.value), buffer));
            } else {
                add_normalized(staged, declared, attribute.value, buffer);
            }
        } else if (declared == NULL && !is_signal(policy, attribute.name)) {
            add(staged, attribute, attribute.value);
        }
    }
}

static void add_location(struct hr_staged *staged, const struct hr_declared_attribute *declared, char *buffer)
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

/* A reset or a reading names a key, so it may give the segment in place of a path. */
HR_APART static void add_segment(struct hr_staged *staged, const struct hr_policy *policy,
                                 const struct hr_declared_attribute *declared, const struct hr_request *request,
                                 char *buffer)
{
    const struct hr_span *given = request->purpose >= HR_FOR_RESET
                                      ? value_among(request->attributes, request->attribute_count, declared->name)
                                      : NULL;
    struct hr_written_paths written = request->written;
    if (staged->live != NULL && staged->live->ignores_written_paths) {
        written = (struct hr_written_paths){0};
    }
    struct hr_span value;
    if (!hr_path_key_of(declared, request, written, buffer, &value)) {
        if (given == NULL) {
            return;
        }
        value = hr_path_key_normal(*given, declared->fold_case, buffer);
    }
    if (declared->is_integer) {
        add_integer(staged, policy, declared, value);
    } else {
        add(staged, (struct hr_attribute){declared->name, value}, value);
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

HR_APART static const struct hr_span *add_second(struct hr_staged *staged, const struct hr_policy *policy,
                                                 struct hr_span name, struct hr_span value)
{
    const struct hr_declared_attribute *declared = policy == NULL ? NULL : hr_policy_attribute(policy, name);
    hr_assert(staged->second_count < 2); /* names are unique */
    if (declared != NULL && declared->trim) {
        value = hr_trim(value);
    }
    if (declared != NULL && declared->fold_case) {
        value = hr_fold_case(value, staged->second_texts[staged->second_count]);
    }
    staged->seconds[staged->second_count] = (struct hr_attribute){name, value};
    return &staged->seconds[staged->second_count++].value;
}

static void apply_rules(struct hr_staged *staged, const struct hr_policy *policy, const struct hr_request *request,
                        bool head_is_get)
{
    staged->second_count = 0;
    staged->get = NULL;
    for (uint32_t i = 0; i < staged->attribute_count; i++) {
        const struct hr_attribute *attribute = &staged->attributes[i];
        if (head_is_get && hr_attribute_is_head(attribute)) {
            staged->get = add_second(staged, policy, attribute->name,
                                     attribute->value.at[0] == 'H' ? HR_SPAN("GET") : HR_SPAN("get"));
        } else if (request->full_path.bytes > 0 && hr_span_equal(attribute->name, HR_SPAN("path"))) {
            (void)add_second(staged, policy, attribute->name, request->full_path);
        }
    }
    staged->rule = policy == NULL ? NULL : HR_STAGED_FIRST(staged, policy->rules, policy->rule_count);
}

void hr_stage_run(const struct hr_policy *policy, const struct hr_request *request, const struct hr_live *live,
                  struct hr_now now, struct hr_staged *ret_staged)
{
    ret_staged->live = live;
    ret_staged->now = now;
    ret_staged->non_integers = 0;
    if (policy == NULL || (policy->attribute_count == 0 && policy->signal_count == 0)) {
        ret_staged->attributes = ret_staged->keys = request->attributes;
        ret_staged->attribute_count = request->attribute_count;
    } else {
        ret_staged->attributes = ret_staged->own_attributes;
        ret_staged->keys = ret_staged->own_keys;
        ret_staged->attribute_count = 0;
        add_sent(ret_staged, policy, request);
        for (uint32_t i = 0; i < policy->attribute_count; i++) {
            if (policy->attributes[i].match.bytes > 0) {
                add_segment(ret_staged, policy, &policy->attributes[i], request, ret_staged->texts[i]);
            } else if (policy->attributes[i].of.bytes > 0) {
                add_location(ret_staged, &policy->attributes[i], ret_staged->texts[i]);
            }
        }
        add_signals(ret_staged, policy);
    }
    apply_rules(ret_staged, policy, request, true);
    const struct hr_access_rule *rule = ret_staged->rule;
    if (ret_staged->get != NULL && rule != NULL && rule->action == HR_ACCESS_ALLOW &&
        !method_holds(ret_staged, rule->when, true)) { /* GET is exempt, so there is nothing for HEAD to share */
        apply_rules(ret_staged, policy, request, false);
    }
}
