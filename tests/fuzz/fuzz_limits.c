/* Feeds arbitrary bytes to the reader of limits files. What it accepts must be limits that the limiter can take as
 * valid and that read back from their maps; what it refuses must come with a reason and a place. */
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "limiter/policy/decimal.h"
#include "limiter/policy/stage.h"
#include "node/config/limits/limits.h"
#include "node/config/limits/limits_yaml.h"
#include "node/core/limit_map.h"
#include "rpc/msgpack/to_json.h"

#define MAP_BYTES_MAX 65536
#define INPUT_BYTES_MAX 4096 /* the grammar has no more to show in longer files */

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes);

static void require(bool holds)
{
    if (!holds) {
        abort();
    }
}

static void check_pattern(const struct hr_pattern *pattern)
{
    bool has_star = pattern->text.bytes > 0 && memchr(pattern->text.at, '*', pattern->text.bytes) != NULL;
    if (pattern->kind == HR_MATCH_CIDR) {
        require(pattern->cidr.family_bytes == 4 || pattern->cidr.family_bytes == 16);
        require(pattern->cidr.prefix_bits <= pattern->cidr.family_bytes * 8);
        return;
    }
    if (pattern->kind == HR_MATCH_RANGE) {
        require(pattern->range->low.bytes + pattern->range->high.bytes > 0);
        require(pattern->range->low.bytes == 0 || hr_decimal_is_valid(pattern->range->low));
        require(pattern->range->high.bytes == 0 || hr_decimal_is_valid(pattern->range->high));
        return;
    }
    require((pattern->kind == HR_MATCH_LIST) == (pattern->list != NULL));
    require(hr_attribute_value_is_valid(pattern->text));
    require(has_star == (pattern->kind == HR_MATCH_GLOB));
}

static void check_condition(const struct hr_condition *condition)
{
    require(hr_attribute_name_is_valid(condition->attribute));
    require(condition->pattern_count >= 1 && condition->pattern_count <= HR_PATTERNS_MAX);
    for (uint32_t i = 0; i < condition->pattern_count; i++) {
        check_pattern(&condition->patterns[i]);
    }
}

static void check_limit(const struct hr_limit *limit)
{
    require(hr_limit_name_is_valid(limit->name));
    require(hr_rule_fault(&limit->rule) == NULL);
    require(limit->key_count <= HR_ATTRIBUTES_MAX && limit->when_count <= HR_CONDITIONS_MAX);
    for (uint32_t i = 0; i < limit->key_count; i++) {
        require(hr_attribute_name_is_valid(limit->key[i]));
    }
    for (uint32_t i = 0; i < limit->when_count; i++) {
        check_condition(&limit->when[i]);
    }
    for (uint32_t i = 0; i < limit->override_count; i++) {
        require(hr_rule_fault(&limit->overrides[i].rule) == NULL);
    }
}

static void check_round_trip(const struct hr_limit *limit, const struct hr_policy *policy)
{
    static char first[MAP_BYTES_MAX], second[MAP_BYTES_MAX], json[6 * MAP_BYTES_MAX];
    struct hr_packer map = {.at = first, .room = sizeof(first)}, again = {.at = second, .room = sizeof(second)};
    struct hr_packer text = {.at = json, .room = sizeof(json)};
    struct hr_problem problem;
    hr_pack_limit(&map, limit);
    if (!hr_packer_fits(&map)) {
        return; /* aliases have made it long */
    }
    require(hr_value_to_json(hr_packer_bytes(&map), &text) == HR_OK && hr_packer_fits(&text));
    struct hr_limits_file *read = hr_limits_file_parse_limit(hr_packer_bytes(&text), "put", policy, &problem);
    require(read != NULL);
    hr_pack_limit(&again, read->limits);
    require(hr_packer_fits(&again) && hr_span_equal(hr_packer_bytes(&map), hr_packer_bytes(&again)));
    hr_limits_file_free(read);
}

static void check_policy(const struct hr_limits_file *file)
{
    static struct hr_staged staged;
    const struct hr_attribute attributes[] = {{HR_SPAN("ip"), HR_SPAN("[2001:DB8::1]:80")},
                                              {HR_SPAN("email"), HR_SPAN(" Ann@Example.org ")}};
    const struct hr_request request = {.attributes = attributes, .attribute_count = 2};
    struct hr_notes notes = {0};
    hr_notes_add_limits(&notes, file, 3);
    for (uint32_t i = 0; i < notes.count; i++) {
        require(strpbrk(notes.texts[i], "\"\\\n") == NULL);
    }
    hr_stage_run(file->policy, &request, NULL, (struct hr_now){0}, &staged);
    for (uint32_t i = 0; i < staged.attribute_count; i++) {
        require(hr_attribute_name_is_valid(staged.keys[i].name) && hr_attribute_value_is_valid(staged.keys[i].value));
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes)
{
    struct hr_problem problem = {0};
    size_t used = bytes > INPUT_BYTES_MAX ? INPUT_BYTES_MAX : bytes;
    if (used > 0 && (memmem(data, used, "file", 4) != NULL || memmem(data, used, "geoip", 5) != NULL)) {
        return 0; /* it would read this machine's files; fuzz_list_file has the format of lists */
    }
    struct hr_limits_file *file = hr_limits_file_parse((struct hr_span){(const char *)data, used}, "f", &problem);
    if (file == NULL) {
        require(problem.what[0] != '\0' && strncmp(problem.where, "f:", 2) == 0);
        return 0;
    }
    require(file->limit_count <= HR_LIMITS_MAX);
    for (uint32_t i = 0; i < file->limit_count; i++) {
        check_limit(&file->limits[i]);
        check_round_trip(&file->limits[i], file->policy);
    }
    check_policy(file);
    hr_limits_file_free(file);
    return 0;
}
