/* Paths and values: every spelling gives one attribute, and any bytes give a valid one. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "node/door/common/common.h"

static void expect_path(struct hr_span target, const char *expected)
{
    char room[HR_ATTRIBUTE_VALUE_BYTES_MAX];
    struct hr_span path = hr_http_path(target, room);
    if (!hr_span_equal(path, hr_span_of(expected))) {
        fail_msg("%.60s gives %.*s, not %s", target.at, (int)path.bytes, path.at, expected);
    }
}

static void spellings_give_one_path(void **state)
{
    (void)state;
    static const char *const rows[][2] = {
        {"/login", "/login"},
        {"login", "/login"},
        {"//login", "/login"},
        {"/./login", "/login"},
        {"/a/b/../../login", "/login"},
        {"/../../login", "/login"},
        {"/%6cogi%6E", "/login"},
        {"/a/%2e%2E/login", "/login"},
        {"/a%2f..%2flogin", "/login"},
        {"/a\\..\\login", "/login"},
        {"/login?a=/../b", "/login"},
        {"/login#x", "/login"},
        {"/login;a=b", "/login"},
        {"/a/..;x/login", "/login"},
        {"HTTP://example.com:80//login?x", "/login"},
        {"http://example.com", "/"},
        {"http://example.com?/a", "/"},
        {"", "/"},
        {"/..", "/"},
        {"/a/", "/a/"},
        {"/a/.", "/a/"},
        {"/a/b/..", "/a/"},
        {"/.../.a/a.", "/.../.a/a."},
        {"/%256cogin", "/login"},
        {"/a%25252Fb", "/a/b"},
        {"/a%2520b%2525", "/a%20b%25"},
        {"/%3F%3b%23", "/?;#"},
        {"/100%/%g0/%4", "/100%/%g0/%4"},
        {"/A+b%20c", "/A+b c"},
        {"/caf%C3%A9", "/caf\xc3\xa9"},
    };
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        expect_path(hr_span_of(rows[i][0]), rows[i][1]);
    }
}

static void paths_that_servers_read_differently_are_refused(void **state)
{
    (void)state;
    static const char *const refused[] = {"/login;%2Fx",     "/login;a\\x", "/login;%252fx", "/login%0A",   "/login\t",
                                          "/a%00b",          "/%7Fa",       "/a%09;b/c",     "/a%2F..%2Fb", "/a/..%5Cb",
                                          "/a\\..\\b",       "/a%2Fb/../c", "/a/..;/b",      "/a/;x/../b",  "/a//../b",
                                          "/a/%252e%252e/b", "/a/b/..;"};
    static const char *const clear[] = {"",
                                        "/projects/a%2Fb",
                                        "/users/CORP%5Cann",
                                        "/a;v=1/b%2Fc",
                                        "//a/../%6Cogin;x?y",
                                        "/a/%2e%2e/b",
                                        "/a//b",
                                        "/to/https%253A%252F%252Fa",
                                        "/a?b=%0A;%2F..%2F",
                                        "/a..b%2Fc...",
                                        "/a%3Bb%2Fc",
                                        "/a/../b/",
                                        "/text/two%0Alines"};
    struct hr_fault fault;
    for (size_t i = 0; i < sizeof(refused) / sizeof(refused[0]); i++) {
        if (hr_http_path_is_clear(hr_span_of(refused[i]), &fault)) {
            fail_msg("%s is not refused", refused[i]);
        }
    }
    for (size_t i = 0; i < sizeof(clear) / sizeof(clear[0]); i++) {
        if (!hr_http_path_is_clear(hr_span_of(clear[i]), &fault)) {
            fail_msg("%s is refused", clear[i]);
        }
    }
}

static void a_literal_path_is_only_decoded(void **state)
{
    (void)state;
    char room[HR_ATTRIBUTE_VALUE_BYTES_MAX];
    const struct hr_span path = hr_http_literal_path(HR_SPAN("http://h//%61/../b%2fc\\;d%2561?e"), room);
    assert_true(hr_span_equal(path, HR_SPAN("//a/../b%2fc\\;d%61")));
}

static size_t repeat(char *text, size_t used, const char *piece, size_t times)
{
    for (size_t i = 0; i < times * strlen(piece); i++) {
        text[used++] = piece[i % strlen(piece)];
    }
    return used;
}

static void padding_hides_nothing(void **state)
{
    (void)state;
    static char target[16384];
    for (size_t depth = 330; depth < 350; depth++) {
        for (size_t shift = 1; shift <= 3; shift++) {
            size_t used = repeat(target, repeat(target, 0, "/", 1), "x", shift);
            used = repeat(target, repeat(target, used, "/ab", depth), "/./..", depth + 1);
            expect_path((struct hr_span){target, repeat(target, used, "/login", 1)}, "/login");
        }
    }
    size_t used = repeat(target, repeat(target, 0, "/api/", 1), "x", 5000);
    expect_path((struct hr_span){target, repeat(target, used, "/../login", 1)}, "/api/login");
}

static void bytes_that_are_no_text_are_escaped(void **state)
{
    (void)state;
    char room[HR_ATTRIBUTE_VALUE_BYTES_MAX];
    struct hr_span path = hr_http_path(HR_SPAN("/api/%00\xff"), room);
    assert_true(hr_attribute_value_is_valid(path));
    assert_memory_equal(path.at, "/api/%00%FF#", 12);
}

static void long_values_keep_their_start_and_stay_apart(void **state)
{
    (void)state;
    char text[4001], one[HR_ATTRIBUTE_VALUE_BYTES_MAX], other[HR_ATTRIBUTE_VALUE_BYTES_MAX];
    size_t bytes = repeat(text, repeat(text, 0, "\xc3\xa9", 2000), "a", 1);
    struct hr_span first = hr_attribute_text((struct hr_span){text, bytes}, one);
    text[bytes - 1] = 'b';
    struct hr_span second = hr_attribute_text((struct hr_span){text, bytes}, other);
    assert_true(hr_attribute_value_is_valid(first) && hr_attribute_value_is_valid(second));
    assert_memory_equal(first.at, text, 990);
    assert_false(hr_span_equal(first, second));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(spellings_give_one_path),
        cmocka_unit_test(paths_that_servers_read_differently_are_refused),
        cmocka_unit_test(a_literal_path_is_only_decoded),
        cmocka_unit_test(padding_hides_nothing),
        cmocka_unit_test(bytes_that_are_no_text_are_escaped),
        cmocka_unit_test(long_values_keep_their_start_and_stay_apart),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
