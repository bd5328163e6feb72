/* The table of limit fields, against the parser, limits.get and docs/limits.schema.json. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "limiter/policy/limit_field.h"
#include "node/config/limits/limits_yaml.h"
#include "node/core/limit_map.h"
#include "rpc/msgpack/to_json.h"

#define COUNT_OF(array) (sizeof(array) / sizeof((array)[0]))
#define RATE "rate: 1/s, "
#define RETRIES "retry_when: {try: 2}, "

/* For each field a limit that has it, and the path that this limit takes. */
static const struct {
    const char *keys;
    enum hr_path path;
} examples[HR_LIMIT_FIELDS] = {
    [HR_FIELD_NAME] = {RATE, HR_PATH_FAST},
    [HR_FIELD_DESCRIPTION] = {RATE "description: why", HR_PATH_FAST},
    [HR_FIELD_KEY] = {RATE "key: ip", HR_PATH_FAST},
    [HR_FIELD_WHEN] = {RATE "when: {plan: free}", HR_PATH_FAST},
    [HR_FIELD_ALGORITHM] = {RATE "algorithm: fixed_window", HR_PATH_CROSS_SHARD},
    [HR_FIELD_RATE] = {RATE, HR_PATH_FAST},
    [HR_FIELD_BURST] = {RATE "burst: 5", HR_PATH_FAST},
    [HR_FIELD_QUOTA] = {"quota: 1/day", HR_PATH_FAST},
    [HR_FIELD_TIME_ZONE] = {"quota: 1/day, time_zone: Europe/Berlin", HR_PATH_FAST},
    [HR_FIELD_ANCHOR_DAY] = {"quota: 1/month, anchor_day: 5", HR_PATH_GENERAL},
    [HR_FIELD_SLOTS] = {"slots: 1", HR_PATH_GENERAL},
    [HR_FIELD_TTL] = {"slots: 1, ttl: 5s", HR_PATH_GENERAL},
    [HR_FIELD_MAX_HOLD] = {"slots: 1, max_hold: 1h", HR_PATH_GENERAL},
    [HR_FIELD_RETRY_WHEN] = {RETRIES, HR_PATH_GENERAL},
    [HR_FIELD_RATIO] = {RETRIES "ratio: 0%", HR_PATH_GENERAL},
    [HR_FIELD_MIN_RETRIES] = {RETRIES "min_retries: 0", HR_PATH_GENERAL},
    [HR_FIELD_WINDOW] = {RETRIES "window: 1m", HR_PATH_GENERAL},
    [HR_FIELD_COST] = {RATE "cost: 0", HR_PATH_GENERAL},
    [HR_FIELD_OVERRIDES] = {RATE "overrides: [{when: {plan: pro}, scale: 200%}]", HR_PATH_GENERAL},
    [HR_FIELD_WARN_AT] = {RATE "warn_at: 80%", HR_PATH_GENERAL},
    [HR_FIELD_JITTER] = {RATE "jitter: 10%", HR_PATH_GENERAL},
    [HR_FIELD_CANARY] = {RATE "canary: 0%", HR_PATH_GENERAL},
    [HR_FIELD_PENALTY] = {RATE "penalty: {steps: [{after: 1, do: block, for: 1h}]}", HR_PATH_GENERAL},
    [HR_FIELD_COUNT_DENIED] = {RATE "count_denied: true", HR_PATH_GENERAL},
    [HR_FIELD_SCOPE] = {RATE "scope: global", HR_PATH_FAST},
    [HR_FIELD_RESERVE] = {RATE "scope: global, reserve: 0%", HR_PATH_FAST},
    [HR_FIELD_SLACK] = {RATE "scope: global, slack: 5%", HR_PATH_FAST},
    [HR_FIELD_MODE] = {RATE "mode: shadow", HR_PATH_GENERAL},
    [HR_FIELD_DURABILITY] = {RATE "durability: reserved", HR_PATH_FAST},
    [HR_FIELD_ON_UNAVAILABLE] = {RATE "on_unavailable: deny", HR_PATH_FAST},
    [HR_FIELD_SHARD_BY] = {RATE "key: user, shard_by: org", HR_PATH_FAST},
    [HR_FIELD_AUDIT] = {RATE "audit: true", HR_PATH_GENERAL},
    [HR_FIELD_CAP] = {RATE "scope: global, cap: loose", HR_PATH_FAST},
    [HR_FIELD_ON_PARTITION] = {RATE "scope: global, cap: loose, on_partition: whole", HR_PATH_FAST},
    [HR_FIELD_ON_FULL] = {RATE "on_full: refuse", HR_PATH_FAST},
    [HR_FIELD_BORROW_FROM] = {RATE "borrow_from: b", HR_PATH_GENERAL},
    [HR_FIELD_HIDDEN] = {RATE "hidden: true", HR_PATH_FAST},
    [HR_FIELD_AMOUNT] = {RATE "amount: {from: rps, max: 10k}", HR_PATH_GENERAL},
    [HR_FIELD_KEEP_PREVIOUS] = {"quota: 1/month, keep_previous: true", HR_PATH_FAST},
    [HR_FIELD_STARTS] = {RATE "algorithm: fixed_window, starts: first_use", HR_PATH_GENERAL},
    [HR_FIELD_REFUND_ON] = {RATE "refund_on: [5xx, timeout]", HR_PATH_GENERAL},
    [HR_FIELD_WARN_LEFT] = {RATE "warn_left: 0", HR_PATH_GENERAL},
    [HR_FIELD_WARN_IN_SHADOW] = {RATE "warn_at: 80%, warn_in_shadow: true", HR_PATH_GENERAL},
};

static struct hr_limits_file *parse(const char *keys)
{
    char text[1024];
    struct hr_problem problem;
    (void)snprintf(text, sizeof(text), "{name: a, %s}", keys);
    struct hr_limits_file *file = hr_limits_file_parse_limit(hr_span_of(text), "f", NULL, &problem);
    if (file == NULL) {
        fail_msg("%s\nrefused: %s", text, problem.what);
    }
    return file;
}

static enum hr_path path_of(const char *keys)
{
    struct hr_limits_file *file = parse(keys);
    enum hr_path path = hr_limit_path(file->limits);
    hr_limits_file_free(file);
    return path;
}

/* The limit as limits.get shows it. */
static struct hr_doc *show(const char *keys)
{
    char bytes[1024], json[1024];
    struct hr_problem problem;
    struct hr_packer map = {.at = bytes, .room = sizeof(bytes)}, text = {.at = json, .room = sizeof(json)};
    struct hr_limits_file *file = parse(keys);
    hr_pack_limit(&map, file->limits);
    hr_limits_file_free(file);
    assert_true(hr_packer_fits(&map) && hr_value_to_json(hr_packer_bytes(&map), &text) == HR_OK);
    return hr_doc_parse(hr_packer_bytes(&text), "shown", &problem);
}

static hr_doc_node value_of(const struct hr_doc *doc, hr_doc_node map, const char *name)
{
    hr_doc_node key = hr_doc_first(doc, map);
    while (key != 0 && !hr_span_equal(hr_doc_text(doc, key), hr_span_of(name))) {
        key = hr_doc_next(doc, key);
    }
    return key == 0 ? 0 : hr_doc_value(doc, key);
}

/* The items of a list or the keys of a map, joined by spaces. */
static const char *joined(const struct hr_doc *doc, hr_doc_node node)
{
    static char text[1024];
    size_t used = 0;
    assert_int_not_equal(node, 0);
    for (hr_doc_node item = hr_doc_first(doc, node); item != 0; item = hr_doc_next(doc, item)) {
        struct hr_span name = hr_doc_text(doc, item);
        used += (size_t)snprintf(text + used, sizeof(text) - used, " %.*s", (int)name.bytes, name.at);
    }
    return used == 0 ? "" : text + 1;
}

/* --- the parser and limits.get --- */

static void each_field_is_read_and_shown_and_selects_its_path(void **state)
{
    (void)state;
    for (enum hr_limit_field field = 0; field < HR_LIMIT_FIELDS; field++) {
        const char *name = hr_limit_fields[field].name;
        if (examples[field].keys == NULL) {
            fail_msg("%s has no example", name);
        }
        struct hr_doc *doc = show(examples[field].keys);
        if (value_of(doc, hr_doc_root(doc), name) == 0 || path_of(examples[field].keys) != examples[field].path) {
            fail_msg("%s is not shown, or takes another path", name);
        }
        hr_doc_free(doc);
    }
}

static void a_fractional_rate_takes_the_path_of_a_whole_one(void **state)
{
    (void)state;
    assert_int_equal(path_of("rate: 5 per 2s"), HR_PATH_FAST);
    assert_int_equal(path_of("rate: 2.5/s"), HR_PATH_FAST);
    assert_int_equal(path_of("rate: 2.5/s, algorithm: sliding_window"), HR_PATH_CROSS_SHARD);
}

static void delays_and_an_amount_of_zero_take_the_general_path(void **state)
{
    (void)state;
    assert_int_equal(path_of(RATE "algorithm: leaky_bucket"), HR_PATH_GENERAL);
    assert_int_equal(path_of("rate: 0/s"), HR_PATH_GENERAL);
}

static void assert_shows(const char *keys, const char *expected)
{
    struct hr_doc *doc = show(keys);
    assert_string_equal(joined(doc, hr_doc_root(doc)), expected);
    hr_doc_free(doc);
}

static void keys_are_shown_in_the_released_order_and_defaults_not_at_all(void **state)
{
    (void)state;
    assert_shows(RATE "scope: global, cap: strict, reserve: 20%, slack: 0%, mode: enforce, audit: false, jitter: 0%",
                 "name algorithm rate burst scope");
    assert_shows("quota: 1/month, time_zone: Asia/Tokyo, anchor_day: 2, description: d, key: k, when: {a: b}, cost: 1,"
                 "overrides: [{when: {c: d}, scale: 5%}], warn_at: 1%, jitter: 1%, canary: 1%, count_denied: true,"
                 "penalty: {steps: [{after: 1, do: block, for: 1h}]}, scope: global, durability: memory, audit: true,"
                 "on_unavailable: deny, shard_by: k, cap: loose, on_partition: whole, on_full: refuse",
                 "name description key shard_by when algorithm quota time_zone anchor_day cost overrides warn_at "
                 "jitter canary penalty count_denied audit scope cap on_partition durability on_unavailable on_full");
    assert_shows("slots: 1, max_hold: 1h, scope: global, reserve: 1%, slack: 1%, mode: shadow, on_full: refuse",
                 "name algorithm slots ttl max_hold scope mode on_full reserve slack");
}

/* A limit that is put travels as it is shown, so a strict cap must show exactly the settings that it was given. */
static void a_strict_cap_is_reserved_and_denies_unless_it_says_otherwise(void **state)
{
    (void)state;
    static const struct {
        const char *keys, *shown;
        enum hr_durability durability;
        enum hr_on_unavailable on_unavailable;
    } cases[] = {
        {"slots: 1, scope: global", "", HR_RESERVED, HR_UNAVAILABLE_DENY},
        {"slots: 1, scope: global, durability: periodic", " durability", HR_PERIODIC, HR_UNAVAILABLE_DENY},
        {"slots: 1, scope: global, durability: reserved", " durability", HR_RESERVED, HR_UNAVAILABLE_DENY},
        {"slots: 1, scope: global, on_unavailable: local", " on_unavailable", HR_RESERVED, HR_UNAVAILABLE_LOCAL},
        {"slots: 1, scope: global, cap: loose", " cap", HR_PERIODIC, HR_UNAVAILABLE_LOCAL},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        char shown[100];
        struct hr_limits_file *file = parse(cases[i].keys);
        assert_int_equal(file->limits->durability, cases[i].durability);
        assert_int_equal(file->limits->on_unavailable, cases[i].on_unavailable);
        hr_limits_file_free(file);
        (void)snprintf(shown, sizeof(shown), "name algorithm slots ttl scope%s", cases[i].shown);
        assert_shows(cases[i].keys, shown);
    }
}

/* --- the JSON schema --- */

static struct hr_doc *schema;

static hr_doc_node limit_schema(const char *keyword)
{
    return value_of(schema, value_of(schema, value_of(schema, hr_doc_root(schema), "definitions"), "limit"), keyword);
}

/* A keyword of a field's first alternative or constraint. */
static hr_doc_node first_of(const char *field, const char *combinator, const char *keyword)
{
    hr_doc_node list = value_of(schema, value_of(schema, limit_schema("properties"), field), combinator);
    assert_int_not_equal(list, 0);
    return value_of(schema, hr_doc_first(schema, list), keyword);
}

static void assert_names(hr_doc_node node, const char *const *names, size_t count)
{
    char expected[1024];
    size_t used = 0;
    for (size_t i = 0; i < count; i++) {
        used += (size_t)snprintf(expected + used, sizeof(expected) - used, " %s", names[i]);
    }
    assert_string_equal(joined(schema, node), expected + 1);
}

static void the_schema_has_the_same_fields_and_algorithms(void **state)
{
    (void)state;
#define X(value, name, ...) name,
    static const char *const fields[] = {HR_LIMIT_FIELD_LIST(X)}, *const algorithms[] = {HR_ALGORITHM_LIST(X)};
#undef X
    assert_names(limit_schema("properties"), fields, COUNT_OF(fields));
    assert_names(first_of("algorithm", "anyOf", "enum"), algorithms, COUNT_OF(algorithms));
}

static void the_schema_has_the_same_types(void **state)
{
    (void)state;
    static const char *const references[] = {[HR_TYPE_BOOL] = "#/definitions/boolean",
                                             [HR_TYPE_PERCENT] = "#/definitions/percent",
                                             [HR_TYPE_DURATION] = "#/definitions/duration"};
    for (const struct hr_limit_field_spec *spec = hr_limit_fields; spec < hr_limit_fields + HR_LIMIT_FIELDS; spec++) {
        if (spec->type == HR_TYPE_CHOICE) {
            assert_names(first_of(spec->name, "anyOf", "enum"), spec->choices, spec->choice_count);
        } else if (spec->type != HR_TYPE_CUSTOM) {
            struct hr_span reference = hr_doc_text(schema, first_of(spec->name, "allOf", "$ref"));
            assert_true(hr_span_equal(reference, hr_span_of(references[spec->type])));
        }
    }
}

/* The first parameter of the first algorithm with that capability. */
static const struct hr_limit_field_spec *required_for(unsigned capability)
{
    enum hr_algorithm algorithm = 0;
    const struct hr_limit_field_spec *spec = hr_limit_fields;
    while (!hr_algorithm_has(algorithm, capability)) {
        algorithm++;
    }
    while (!hr_algorithm_has(algorithm, spec->parameter_of)) {
        spec++;
    }
    return spec;
}

static void in_the_schema_an_optional_parameter_needs_the_required_one(void **state)
{
    (void)state;
    for (const struct hr_limit_field_spec *spec = hr_limit_fields; spec < hr_limit_fields + HR_LIMIT_FIELDS; spec++) {
        if (spec->parameter_of != 0 && spec != required_for(spec->parameter_of)) {
            assert_names(value_of(schema, limit_schema("dependencies"), spec->name),
                         &required_for(spec->parameter_of)->name, 1);
        }
    }
}

static int load_schema(void **state)
{
    (void)state;
    struct hr_problem problem;
    schema = hr_doc_load("docs/limits.schema.json", &problem);
    return schema == NULL ? -1 : 0;
}

static int free_schema(void **state)
{
    (void)state;
    hr_doc_free(schema);
    return 0;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_field_is_read_and_shown_and_selects_its_path),
        cmocka_unit_test(a_fractional_rate_takes_the_path_of_a_whole_one),
        cmocka_unit_test(delays_and_an_amount_of_zero_take_the_general_path),
        cmocka_unit_test(keys_are_shown_in_the_released_order_and_defaults_not_at_all),
        cmocka_unit_test(a_strict_cap_is_reserved_and_denies_unless_it_says_otherwise),
        cmocka_unit_test(the_schema_has_the_same_fields_and_algorithms),
        cmocka_unit_test(the_schema_has_the_same_types),
        cmocka_unit_test(in_the_schema_an_optional_parameter_needs_the_required_one),
    };
    return cmocka_run_group_tests(tests, load_schema, free_schema);
}
