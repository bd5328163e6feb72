/* Attributes with `match`, from the limits file to the staged request. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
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
        cmocka_unit_test(a_wrong_declaration_is_refused_with_its_line),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
