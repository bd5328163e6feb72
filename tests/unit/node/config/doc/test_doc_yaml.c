#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "node/config/doc/doc_yaml.h"

static void assert_same(const struct hr_doc *a, hr_doc_node x, const struct hr_doc *b, hr_doc_node y)
{
    for (; x != 0 && y != 0; x = hr_doc_next(a, x), y = hr_doc_next(b, y)) {
        assert_int_equal(hr_doc_kind(a, x), hr_doc_kind(b, y));
        assert_int_equal(hr_doc_count(a, x), hr_doc_count(b, y));
        assert_true(hr_span_equal(hr_doc_text(a, x), hr_doc_text(b, y)));
        assert_same(a, hr_doc_first(a, x), b, hr_doc_first(b, y));
        assert_same(a, hr_doc_value(a, x), b, hr_doc_value(b, y));
    }
    assert_true(x == 0 && y == 0);
}

static void aliases_and_merges_mean_their_expansion(void **state)
{
    (void)state;
    static const char *const rows[][2] = {
        {"\xef\xbb\xbfx: 1\r\ny: 2\r\n", "{x: 1, y: 2}"},
        {"[&a x, *a, &a [y], *a]", "[x, x, [y], [y]]"},
        {"[&a {x: 1, y: 2}, {<<: *a, y: 3}]", "[{x: 1, y: 2}, {y: 3, x: 1}]"},
        {"[&a {x: 1}, &b {<<: *a}, {z: 0, <<: *b}]", "[{x: 1}, {x: 1}, {z: 0, x: 1}]"},
        {"{<<: [{x: 1}, {x: 2, y: 2}]}", "{x: 1, y: 2}"},
    };
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        struct hr_problem problem;
        struct hr_doc *a = hr_doc_parse(hr_span_of(rows[i][0]), "a", &problem);
        struct hr_doc *b = hr_doc_parse(hr_span_of(rows[i][1]), "b", &problem);
        assert_true(a != NULL && b != NULL);
        assert_same(a, hr_doc_root(a), b, hr_doc_root(b));
        hr_doc_free(a);
        hr_doc_free(b);
    }
}

static void assert_refused(const char *text, const char *cause)
{
    struct hr_problem problem;
    assert_null(hr_doc_parse(hr_span_of(text), "a", &problem));
    assert_non_null(strstr(problem.what, cause));
}

static void expansion_is_bounded(void **state)
{
    (void)state;
    assert_refused("&a [*a]", "no complete anchor");
    assert_refused("{<<: 1}", "takes a map");
    for (int width = 1; width <= 100; width += 99) { /* too deep, then too large */
        static char text[65536];
        FILE *out = fmemopen(text, sizeof(text), "w");
        (void)fputs("- &a x\n", out);
        for (int depth = 0; depth < (width == 1 ? HR_DOC_DEPTH_MAX : 5); depth++) {
            (void)fputs("- &a [", out);
            for (int i = 0; i < width; i++) {
                (void)fputs("*a, ", out);
            }
            (void)fputs("]\n", out);
        }
        (void)fclose(out);
        assert_refused(text, "too large or too deep");
    }
}

static void tag_directives_are_bounded(void **state)
{
    static const char *const line_ends[] = {"\n", "\r", "\xc2\x85", "\xe2\x80\xa8"};
    (void)state;
    for (size_t i = 0; i < sizeof(line_ends) / sizeof(line_ends[0]); i++) {
        char text[4096];
        struct hr_problem problem;
        FILE *out = fmemopen(text, sizeof(text), "w");
        for (int tag = 0; tag < 65; tag++) {
            (void)fprintf(out, "%%TAG !t%d! x%s", tag, line_ends[i]);
        }
        (void)fputs("--- {a: '%TAG'}", out);
        (void)fclose(out);
        assert_refused(text, "too many %TAG directives");
        struct hr_doc *doc = hr_doc_parse(hr_span_of(strstr(text, "%TAG !t1!")), "a", &problem);
        assert_non_null(doc);
        hr_doc_free(doc);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(aliases_and_merges_mean_their_expansion),
        cmocka_unit_test(expansion_is_bounded),
        cmocka_unit_test(tag_directives_are_bounded),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
