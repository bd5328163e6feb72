/* Attributes with `match` or `type: integer`, from the limits file to the staged request. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "limiter/policy/stage.h"
#include "node/config/limits/limits.h"
#include "node/config/limits/limits_yaml.h"

#define ORDER "attributes: {order: {of: path, match: '/orders/{}/*'}, path: {fold_case: true}}\n"

static struct hr_staged staged;

static struct hr_limits_file *parse(const char *text)
{
    struct hr_problem problem;
    struct hr_limits_file *file = hr_limits_file_parse(hr_span_of(text), "f", &problem);
    if (file == NULL) {
        fail_msg("%s (%s)", problem.what, problem.where);
    }
    return file;
}

/* For a request that also sends order=0099. */
static bool order_is(const struct hr_limits_file *file, const char *path, enum hr_purpose purpose, const char *order)
{
    const struct hr_attribute sent[] = {{HR_SPAN("order"), HR_SPAN("0099")}, {HR_SPAN("path"), hr_span_of(path)}};
    const struct hr_request request = {.attributes = sent, .attribute_count = 2, .purpose = purpose};
    hr_stage_run(file->policy, &request, NULL, (struct hr_now){0}, &staged);
    const struct hr_span *key = hr_staged_key(&staged, HR_SPAN("order"));
    return hr_span_equal(key == NULL ? HR_SPAN("absent") : *key, hr_span_of(order));
}

static void only_a_reset_or_a_reading_may_give_the_segment(void **state)
{
    (void)state;
    struct hr_limits_file *file = parse(ORDER "limits: []");
    for (enum hr_purpose purpose = HR_FOR_CHECK; purpose <= HR_FOR_USAGE; purpose++) {
        bool names_key = purpose == HR_FOR_RESET || purpose == HR_FOR_USAGE;
        assert_true(order_is(file, "/orders/7", purpose, "7"));
        assert_true(order_is(file, "/other", purpose, names_key ? "99" : "absent"));
    }
    hr_limits_file_free(file);
}

static void conditions_are_spelt_as_the_segment_is(void **state)
{
    (void)state;
    struct hr_limits_file *file =
        parse(ORDER "rules: [{name: a, when: {order: ['007', Ab]}, action: deny}]\nlimits: []");
    assert_true(order_is(file, "/orders/07", HR_FOR_CHECK, "7") && staged.rule != NULL);
    assert_true(order_is(file, "/orders/aB", HR_FOR_CHECK, "ab") && staged.rule != NULL);
    assert_true(order_is(file, "/orders/70", HR_FOR_CHECK, "70") && staged.rule == NULL);
    hr_limits_file_free(file);
}

static void a_list_of_other_spellings_is_noted(void **state)
{
    (void)state;
    static struct hr_notes notes;
    struct hr_limits_file *file = parse(ORDER "lists: {padded: [1, '007'], plain: [1, 7, Ab]}\nlimits:\n"
                                              "- {name: a, when: {order: {in: padded}}, rate: 1/s}\n"
                                              "- {name: b, when: {order: {in: plain}}, rate: 1/s}\n");
    hr_notes_add_limits(&notes, file, 1);
    assert_int_equal(notes.count, 1);
    assert_non_null(strstr(notes.texts[0], "the list padded, which has entries that never match"));
    hr_limits_file_free(file);
}

#define INTEGERS "attributes: {order: {of: path, match: '/orders/{}/*', type: integer}, user: {type: integer}}\n"

static void expect_integer(const struct hr_limits_file *file, struct hr_attribute sent, const char *name,
                           const char *wanted)
{
    const struct hr_request request = {.attributes = &sent, .attribute_count = 1};
    hr_stage_run(file->policy, &request, NULL, (struct hr_now){0}, &staged);
    const struct hr_span *key = hr_staged_key(&staged, hr_span_of(name));
    const bool is_invalid = hr_staged_is_non_integer(&staged, file->policy, hr_span_of(name));
    const struct hr_span got = key != NULL ? *key : hr_span_of(is_invalid ? "invalid" : "absent");
    if (!hr_span_equal(got, hr_span_of(wanted))) {
        fail_msg("%s is %.*s, not %s", sent.value.at, (int)got.bytes, got.at, wanted);
    }
}

static void an_integer_has_one_spelling_or_is_invalid(void **state)
{
    (void)state;
    static const struct {
        const char *value, *in_path, *sent;
    } rows[] = {
        {"42", "42", "42"},
        {"+0042.00", "42", "42"},
        {" 42\t", "42", "42"},
        {"-042", "-42", "-42"},
        {"-0", "0", "0"},
        {"%34%32", "42", "invalid"},
        {"018446744073709551615", "18446744073709551615", "18446744073709551615"},
        {"-9223372036854775808", "-9223372036854775808", "-9223372036854775808"},
        {"18446744073709551616", "invalid", "invalid"},
        {"-9223372036854775809", "invalid", "invalid"},
        {"4_2", "invalid", "invalid"},
        {"0_42", "invalid", "invalid"},
        {"_42", "invalid", "invalid"},
        {"++42", "invalid", "invalid"},
        {"42abc", "invalid", "invalid"},
        {"0x2a", "invalid", "invalid"},
        {"4.2e1", "invalid", "invalid"},
        {"42.5", "invalid", "invalid"},
        {".0", "invalid", "invalid"},
        {"\331\244\331\242", "invalid", "invalid"}, /* Arabic digits */
        {"%D9%A4%D9%A2", "invalid", "invalid"},
        {"%C2%A042", "invalid", "invalid"}, /* after a no-break space */
        {"%0042", "invalid", "invalid"},
        {"", "absent", "invalid"},
        {"me", "absent", "invalid"},
        {"V2", "absent", "invalid"},
        {"@me", "absent", "invalid"},
    };
    struct hr_limits_file *file = parse(INTEGERS "limits: []");
    char path[HR_ATTRIBUTE_VALUE_BYTES_MAX];
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        (void)snprintf(path, sizeof(path), "/orders/%s", rows[i].value);
        expect_integer(file, (struct hr_attribute){HR_SPAN("path"), hr_span_of(path)}, "order", rows[i].in_path);
        expect_integer(file, (struct hr_attribute){HR_SPAN("user"), hr_span_of(rows[i].value)}, "user", rows[i].sent);
    }
    (void)snprintf(path, sizeof(path), "/orders/%0900d", 42);
    expect_integer(file, (struct hr_attribute){HR_SPAN("path"), hr_span_of(path)}, "order", "invalid");
    hr_limits_file_free(file);
}

static void a_list_of_non_integers_is_noted(void **state)
{
    (void)state;
    static struct hr_notes notes;
    struct hr_limits_file *file = parse(INTEGERS "lists: {odd: [1, '1_000'], plain: [1, -7]}\nlimits:\n"
                                                 "- {name: a, when: {user: {in: odd}}, rate: 1/s}\n"
                                                 "- {name: b, when: {user: [{in: plain}, '*', '4*']}, rate: 1/s}\n");
    hr_notes_add_limits(&notes, file, 1);
    assert_int_equal(notes.count, 1);
    assert_non_null(strstr(notes.texts[0], "an integer in the list odd"));
    hr_limits_file_free(file);
}

static void a_wrong_declaration_is_refused_with_its_line(void **state)
{
    (void)state;
    static const char *const rows[][2] = {
        {"attributes:\n  a: {match: '/{}'}", "match needs \"of\""},
        {"attributes:\n  a: {of: path}", "of needs \"geoip\" or \"match\""},
        {"attributes:\n  a: {of: path, match: '/orders/{id}'}", "match takes only whole segments"},
        {"attributes:\n  a: {of: path, match: ['/{}']}", "match must be"},
        {"attributes:\n  a: {of: path, match: '/{}', type: ip}", "takes no type"},
        {"attributes:\n  a: {of: path, match: '/{}', geoip: b}", "takes no geoip"},
        {"attributes:\n  a: {of: path, match: '/{}', field: b}", "takes no field"},
        {"attributes:\n  a: {of: a, match: '/{}'}", "\"a\" is derived"},
        {"attributes:\n  a: {type: number}", "integer"},
        {"attributes:\n  a: {type: integer, v4_prefix: 8}", "needs \"type: ip\""},
        {"attributes:\n  a: {type: integer, geoip: b, of: ip, field: c}", "takes no \"type: integer\""},
        {"attributes:\n  a: {of: b, match: '/{}'}\n  b: {type: integer}", "\"b\" is an integer"},
        {INTEGERS "limits: [{name: a, rate: 1/s, when: {order: me}}]", "so it is never \"me\""},
        {INTEGERS "limits: [{name: a, rate: 1/s, when: {user: {not: 1_000}}}]", "so it is never \"1_000\""},
        {INTEGERS "limits: [{name: a, rate: 1/s, when: {user: 'u*'}}]", "so it is never \"u*\""},
    };
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        struct hr_problem problem;
        assert_null(hr_limits_file_parse(hr_span_of(rows[i][0]), "f", &problem));
        if (strstr(problem.what, rows[i][1]) == NULL || strncmp(problem.where, "f:2:", 4) != 0) {
            fail_msg("%s: %s (%s)", rows[i][0], problem.what, problem.where);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_a_reset_or_a_reading_may_give_the_segment),
        cmocka_unit_test(conditions_are_spelt_as_the_segment_is),
        cmocka_unit_test(a_list_of_other_spellings_is_noted),
        cmocka_unit_test(an_integer_has_one_spelling_or_is_invalid),
        cmocka_unit_test(a_list_of_non_integers_is_noted),
        cmocka_unit_test(a_wrong_declaration_is_refused_with_its_line),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
