#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "node/door/envoy/config/config.h"
#include "node/door/envoy/envoy.h"

#define COUNT_OF(array) (sizeof(array) / sizeof((array)[0]))
#define ONE(descriptor) "domain: d\ndescriptors:\n- " descriptor "\n"
#define LIMIT(keys) ONE("{key: k, rate_limit: {" keys "}}")

static struct hr_envoy_config config = {.native_domain_count = 1, .native_domains = {"native"}};

static struct hr_envoy_tree *parse(const char *text, struct hr_problem *ret_problem)
{
    struct hr_envoy_tree *tree = hr_envoy_tree_new();
    assert_non_null(tree);
    if (!hr_envoy_file_parse(tree, &config, hr_span_of(text), "f", ret_problem)) {
        hr_envoy_tree_free(tree);
        return NULL;
    }
    return tree;
}

static struct hr_envoy_tree *accepted(const char *text)
{
    struct hr_problem problem;
    struct hr_envoy_tree *tree = parse(text, &problem);
    if (tree == NULL) {
        fail_msg("%s\n%s (%s)", text, problem.what, problem.where);
    }
    return tree;
}

static void refusals_have_a_cause_and_a_place(void **state)
{
    static const struct {
        const char *text, *where, *cause;
    } cases[] = {
        {"descriptors: []", "f:1:1", "needs a domain"},
        {"domain: ''", "f:1:9", "needs a domain"},
        {"domain: native", "f:1:9", "native_domains"},
        {"domain: d\nlimits: []", "f:2:1", "unknown key \"limits\""},
        {"domain: d\ndescriptors: {key: k}", "f:2:14", "must be a list"},
        {ONE("k"), "f:3:3", "must be a map"},
        {ONE("value: v"), "f:3:3", "needs a key"},
        {ONE("{key: k, Value: v}"), "f:3:12", "unknown key"},
        {ONE("{key: k, value: [a]}"), "f:3:19", "single value"},
        {ONE("{key: k, value: 1.0}"), "f:3:19", "floating-point"},
        {ONE("{key: k, value: -1e3}"), "f:3:19", "floating-point"},
        {ONE("{key: k, value: .inf}"), "f:3:19", "floating-point"},
        {ONE("{key: k}\n- {key: k, value: ''}"), "f:4:3", "given twice"},
        {ONE("{key: k, value: v, share_threshold: true}"), "f:3:39", "needs a value with *"},
        {ONE("{key: k, shadow_mode: 1}"), "f:3:25", "true or false"},
        {ONE("{key: k, scope: global}"), "f:3:12", "belongs in a rate_limit"},
        {ONE("{key: k, replaces: [{nome: a}]}"), "f:3:24", "unknown key"},
        {LIMIT(""), "f:3:24", "needs a unit"},
        {LIMIT("unit: unknown"), "f:3:31", "unit must be"},
        {LIMIT("unit: hours"), "f:3:31", "unit must be"},
        {LIMIT("unit: day, unlimited: true"), "f:3:31", "has no unit"},
        {LIMIT("unit: day, requests_per_unit: -1"), "f:3:55", "whole number"},
        {LIMIT("unit: day, requests_per_unit: 4294967296"), "f:3:55", "whole number"},
        {LIMIT("unit: day, name: a, replaces: [{name: a}]"), "f:3:63", "replace itself"},
        {LIMIT("unit: day, replaces: [{}]"), "f:3:47", "needs a name"},
        {LIMIT("unit: day, replaces: [a]"), "f:3:47", "must be a map"},
        {LIMIT("unit: day, cap: loose"), "f:3:41", "needs scope: global"},
        {LIMIT("unit: day, on_partition: observed"), "f:3:50", "needs cap: loose"},
        {LIMIT("unit: day, durability: forever"), "f:3:48", "periodic"},
    };
    (void)state;
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct hr_problem problem;
        assert_null(parse(cases[i].text, &problem));
        if (strcmp(problem.where, cases[i].where) != 0 || strstr(problem.what, cases[i].cause) == NULL) {
            fail_msg("%s\n%s (%s)", cases[i].text, problem.what, problem.where);
        }
    }
}

static void values_stay_as_they_are_written(void **state)
{
    static const char *const values[][2] = {
        {"010", "010"}, {"No", "No"}, {"'2.50'", "2.50"}, {"1.2.3", "1.2.3"},           {"e5", "e5"},
        {".", "."},     {"~", ""},    {"'null'", "null"}, {"2026-01-31", "2026-01-31"},
    };
    (void)state;
    for (size_t i = 0; i < COUNT_OF(values); i++) {
        char text[128];
        (void)snprintf(text, sizeof(text), ONE("{key: k, value: %s}"), values[i][0]);
        struct hr_envoy_tree *tree = accepted(text);
        assert_true(hr_span_equal(tree->last->value, hr_span_of(values[i][1])));
        hr_envoy_tree_free(tree);
    }
}

static void limits_are_read_as_yaml_1_1(void **state)
{
    static const struct {
        const char *text;
        uint32_t requests;
        enum hr_envoy_unit unit;
    } cases[] = {
        {LIMIT("unit: Week, requests_per_unit: 1_000"), 1000, HR_ENVOY_WEEK},
        {LIMIT("unit: SECOND, requests_per_unit: 0x1F"), 31, HR_ENVOY_SECOND},
        {LIMIT("unit: minute, requests_per_unit: 010"), 8, HR_ENVOY_MINUTE},
        {LIMIT("unit: day, requests_per_unit: 0, unlimited: off"), 0, HR_ENVOY_DAY},
        {LIMIT("unit: day, requests_per_unit: 1, requests_per_unit: 2"), 2, HR_ENVOY_DAY},
        {LIMIT("unit: year, requests_per_unit: null, replaces: null"), 0, HR_ENVOY_YEAR},
        {LIMIT("unlimited: Yes"), 0, HR_ENVOY_NO_UNIT},
        {ONE("{key: a, rate_limit: &r {unit: hour, requests_per_unit: 4}}\n"
             "- {key: b, metadata: {any: [1.5]}, rate_limit: {<<: *r, unit: month}}"),
         4, HR_ENVOY_MONTH},
    };
    (void)state;
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct hr_envoy_tree *tree = accepted(cases[i].text);
        assert_int_equal(tree->last->limit->rate.requests, cases[i].requests);
        assert_int_equal(tree->last->limit->rate.unit, cases[i].unit);
        assert_int_equal(tree->note_count, 0);
        hr_envoy_tree_free(tree);
    }
}

static void a_misplaced_key_has_no_effect(void **state)
{
    (void)state;
    struct hr_envoy_tree *tree = accepted(ONE("{key: k, unit: second, rate_limit: {unit: day, shadow_mode: true}}"));
    assert_false(tree->last->limit->is_shadow);
    assert_int_equal(tree->last->limit->rate.unit, HR_ENVOY_DAY);
    assert_int_equal(tree->note_count, 2);
    assert_string_equal(tree->notes[1].where, "f:3:50");
    hr_envoy_tree_free(tree);
}

static struct hr_envoy_tree *parse_nested(uint32_t depth, struct hr_problem *ret_problem)
{
    char text[2048];
    size_t used = (size_t)snprintf(text, sizeof(text), "{domain: d");
    for (uint32_t i = 0; i < 2 * depth; i++) {
        used += (size_t)snprintf(text + used, sizeof(text) - used, "%s", i < depth ? ", descriptors: [{key: k" : "}]");
    }
    (void)snprintf(text + used, sizeof(text) - used, "}");
    return parse(text, ret_problem);
}

static void the_deepest_tree_can_be_walked(void **state)
{
    struct hr_problem problem;
    struct hr_envoy_entry entries[HR_ENVOY_DEPTH_MAX];
    char room[HR_ATTRIBUTE_VALUE_BYTES_MAX];
    (void)state;
    assert_null(parse_nested(HR_ENVOY_DEPTH_MAX + 1, &problem));
    struct hr_envoy_tree *tree = parse_nested(HR_ENVOY_DEPTH_MAX, &problem);
    assert_non_null(tree);
    for (size_t i = 0; i < COUNT_OF(entries); i++) {
        entries[i] = (struct hr_envoy_entry){HR_SPAN("k"), HR_SPAN("v")};
    }
    const struct hr_envoy_descriptor descriptor = {.entries = entries, .entry_count = COUNT_OF(entries)};
    assert_ptr_equal(hr_envoy_tree_walk(tree, tree->first, &descriptor), tree->last);
    assert_int_equal(hr_envoy_counter_key(HR_SPAN("d"), &descriptor, tree->last, room).bytes,
                     strlen("envoy|d") + COUNT_OF(entries) * strlen("|k=v"));
    hr_envoy_tree_free(tree);
}

/* These names are stored and shared between regions: another would start the counters afresh. */
static void counters_and_caps_keep_their_names(void **state)
{
    const struct hr_envoy_entry entries[] = {{HR_SPAN("user"), HR_SPAN("a|b=%\n\xc3\xa9")},
                                             {HR_SPAN("n"), HR_SPAN("")}};
    const struct hr_envoy_descriptor descriptor = {.entries = entries, .entry_count = 2};
    char room[HR_ATTRIBUTE_VALUE_BYTES_MAX];
    struct hr_problem problem;
    (void)state;
    assert_true(hr_span_equal(hr_envoy_counter_key(HR_SPAN("shop"), &descriptor, NULL, room),
                              HR_SPAN("envoy|shop|user=a%7Cb%3D%25%0A%C3%A9|n=")));
    struct hr_envoy_tree *tree =
        accepted(ONE("{key: ':Path', value: /a/*, rate_limit: {unit: week, requests_per_unit: 7, scope: global}}\n"
                     "- {key: loose, rate_limit: {unit: day, requests_per_unit: 7, scope: global, cap: loose}}\n"
                     "- {key: closed, rate_limit: {unit: day, scope: global}}"));
    struct hr_limits_file *caps = hr_envoy_strict_caps(tree, "f", &problem);
    assert_non_null(caps);
    assert_int_equal(caps->limit_count, 1);
    assert_true(hr_limit_is_strict(&caps->limits[0]));
    assert_int_equal(caps->limits[0].durability, HR_RESERVED);
    assert_int_equal(caps->limits[0].rule.period_ns, 7 * HR_S_PER_DAY * HR_NS_PER_S);
    (void)snprintf(room, sizeof(room), "%.*s", (int)caps->limits[0].name.bytes, caps->limits[0].name.at);
    assert_string_equal(room, "envoy-d-path-a-a3d434347858796e");
    hr_limits_file_free(caps);
    hr_envoy_tree_free(tree);
    tree = accepted(LIMIT("unit: day, requests_per_unit: 7, scope: global, durability: periodic"));
    caps = hr_envoy_strict_caps(tree, "f", &problem);
    assert_non_null(caps);
    assert_int_equal(caps->limits[0].durability, HR_PERIODIC);
    hr_limits_file_free(caps);
    hr_envoy_tree_free(tree);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(refusals_have_a_cause_and_a_place), cmocka_unit_test(values_stay_as_they_are_written),
        cmocka_unit_test(limits_are_read_as_yaml_1_1),       cmocka_unit_test(a_misplaced_key_has_no_effect),
        cmocka_unit_test(the_deepest_tree_can_be_walked),    cmocka_unit_test(counters_and_caps_keep_their_names),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
