#include "node/audit/policy_version.h"

#include <stdlib.h>

#include "base/le.h"
#include "node/core/limit_map.h"

static void add_text(uint64_t *sum, struct hr_span text)
{
    *sum = hr_plain_hash(text.at, text.bytes, *sum);
}

static void add_number(uint64_t *sum, uint64_t number)
{
    uint8_t bytes[8];
    struct hr_le_writer writer = hr_le_writer_of(bytes, sizeof(bytes));
    hr_le_write_u64(&writer, number);
    *sum = hr_plain_hash(bytes, sizeof(bytes), *sum);
}

/* As limits.get shows it. `room` grows as needed. */
static void add_limit(uint64_t *sum, const struct hr_limit *limit, struct hr_packer *room)
{
    room->wanted = 0;
    hr_pack_limit(room, limit);
    char *grown = hr_packer_fits(room) ? NULL : realloc(room->at, 2 * room->wanted);
    if (grown != NULL) {
        *room = (struct hr_packer){.at = grown, .room = 2 * room->wanted};
        hr_pack_limit(room, limit);
    }
    add_text(sum, hr_packer_fits(room) ? hr_packer_bytes(room) : limit->name);
}

static void add_pattern(uint64_t *sum, const struct hr_pattern *pattern)
{
    add_number(sum, 2U * pattern->kind + pattern->negated);
    add_text(sum, pattern->text);
    if (pattern->kind == HR_MATCH_RANGE) {
        add_text(sum, pattern->range->low);
        add_text(sum, pattern->range->high);
        add_number(sum, 2U * pattern->range->includes_low + pattern->range->includes_high);
    }
}

static void add_when(uint64_t *sum, struct hr_when when)
{
    for (uint32_t i = 0; i < when.count; i++) {
        const struct hr_condition *condition = &when.conditions[i];
        add_text(sum, condition->attribute);
        add_number(sum, condition->negated);
        for (uint32_t k = 0; k < condition->pattern_count; k++) {
            add_pattern(sum, &condition->patterns[k]);
        }
    }
}

static void add_signal(uint64_t *sum, const struct hr_signal *signal)
{
    const uint64_t numbers[] = {signal->kind,      signal->above_ppm,    signal->min_requests,
                                signal->window_ns, signal->cool_down_ns, signal->ttl_ns};
    add_text(sum, signal->name);
    add_when(sum, signal->when);
    add_text(sum, (struct hr_span){(const char *)&signal->errors, sizeof(signal->errors)});
    for (size_t i = 0; i < sizeof(numbers) / sizeof(numbers[0]); i++) {
        add_number(sum, numbers[i]);
    }
}

static void add_policy(uint64_t *sum, const struct hr_policy *policy)
{
    for (uint32_t i = 0; i < policy->attribute_count; i++) {
        const struct hr_declared_attribute *attribute = &policy->attributes[i];
        add_text(sum, attribute->name);
        add_text(sum, attribute->of);
        if (attribute->match.bytes > 0) { /* other files keep the version that earlier releases give them */
            add_text(sum, attribute->match);
        }
        add_number(sum,
                   8U * attribute->is_integer + 4U * attribute->is_ip + 2U * attribute->fold_case + attribute->trim);
        add_number(sum, 256U * attribute->v4_prefix + attribute->v6_prefix);
    }
    for (uint32_t i = 0; i < policy->signal_count; i++) {
        add_signal(sum, &policy->signals[i]);
    }
    for (uint32_t i = 0; i < policy->rule_count; i++) {
        add_text(sum, policy->rules[i].name);
        add_number(sum, 2U * policy->rules[i].action + policy->rules[i].audit);
        add_when(sum, policy->rules[i].when);
    }
}

void hr_policy_version_update(struct hr_policy_version *version, const struct hr_hash_key *key,
                              const struct hr_limit_set *set, uint32_t generation)
{
    if (version->is_known && version->generation == generation) {
        return;
    }
    bool is_extension = version->is_known && version->generation + 1 == generation && set->is_extension &&
                        set->previous_count == version->limit_count;
    uint64_t sum = is_extension ? version->limits_sum : 0;
    struct hr_packer room = {0};
    for (uint32_t i = is_extension ? set->previous_count : 0; i < set->limit_count; i++) {
        if (set->packed != NULL && set->packed[i].bytes > 0) {
            add_text(&sum, set->packed[i]);
        } else {
            add_limit(&sum, &set->limits[i], &room);
        }
    }
    free(room.at);
    *version = (struct hr_policy_version){.is_known = true,
                                          .generation = generation,
                                          .limit_count = set->limit_count,
                                          .limits_sum = sum,
                                          .policy = set->policy};
    if (set->policy != NULL) {
        add_policy(&sum, set->policy);
    }
    hr_hex_write(hr_keyed_hash(key, &sum, sizeof(sum)), version->digits); /* keyed: conditions hold attribute values */
}
