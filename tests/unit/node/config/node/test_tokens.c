#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "node/config/node/tokens_sodium.h"

/* By sha256sum. */
#define OF_A "ca978112ca1bbdcafac231b39a23dc4da786eff8147c4e72b9807785afee48bb"
#define OF_B "3E23E8160039594A33894F6564E1B1348BBD7A0088D42C4ACB73EEAED59C009D"
#define OF_NOTHING "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"

static const struct hr_token *find(const struct hr_tokens *tokens, const char *token)
{
    struct hr_token_digest digest = hr_token_digest(hr_span_of(token));
    return hr_tokens_find(tokens, &digest);
}

static void ordinary_spellings_are_read(void **state)
{
    struct hr_problem problem;
    struct hr_tokens *tokens = hr_tokens_parse(
        HR_SPAN("\xef\xbb\xbf# gateways\r\n\r\n  check edge " OF_A "\r\nAdmin\tann@example.org  " OF_B " # on call"),
        "f", &problem);
    (void)state;
    assert_non_null(tokens);
    assert_int_equal(find(tokens, "a")->role, HR_ROLE_CHECK);
    assert_int_equal(find(tokens, "b")->role, HR_ROLE_ADMIN);
    assert_string_equal(find(tokens, "b")->name, "ann@example.org");
    assert_null(find(tokens, "c"));
    assert_null(find(tokens, OF_A));
    hr_tokens_free(tokens);
}

static void mistakes_are_named_and_never_quoted(void **state)
{
    static const struct {
        const char *text, *what, *where;
    } rows[] = {
        {"secret", "expected ROLE NAME SHA256-HEX", "f:1"},
        {"\n\ncheck edge " OF_A " secret", "expected ROLE NAME SHA256-HEX", "f:3"},
        {"secret edge " OF_A, "the role must be", "f:1"},
        {"peer edge " OF_A, "the role must be", "f:1"},
        {"check secret\x01 " OF_A, "the name must be", "f:1"},
        {"check " OF_A "0 " OF_A, "the name must be", "f:1"},
        {"check edge hr_secret", "not the token itself", "f:1"},
        {"check edge " OF_A "00", "64 hex digits", "f:1"},
        {"check edge " OF_NOTHING, "an empty token", "f:1"},
        {"check a " OF_A "\nadmin b " OF_A, "listed twice", "f:2"},
    };
    (void)state;
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        struct hr_problem problem;
        assert_null(hr_tokens_parse(hr_span_of(rows[i].text), "f", &problem));
        assert_non_null(strstr(problem.what, rows[i].what));
        assert_null(strstr(problem.what, "secret"));
        assert_string_equal(problem.where, rows[i].where);
    }
}

static void a_file_holds_a_bounded_number(void **state)
{
    enum { LINE_BYTES = sizeof("read a " OF_A) };
    static char text[(HR_TOKENS_MAX + 1) * LINE_BYTES + 1];
    struct hr_problem problem;
    (void)state;
    for (size_t i = 0; i <= HR_TOKENS_MAX; i++) {
        (void)snprintf(text + i * LINE_BYTES, LINE_BYTES + 1, "read a %064zx\n", i);
    }
    assert_null(hr_tokens_parse(hr_span_of(text), "f", &problem));
    assert_string_equal(problem.where, "f:1025");
}

static void a_new_token_fits_its_line(void **state)
{
    struct hr_problem problem;
    struct hr_new_token first, second;
    (void)state;
    assert_true(hr_token_new(HR_SPAN("read"), HR_SPAN(OF_A), &first, &problem));
    assert_true(hr_token_new(HR_SPAN("admin"), HR_SPAN(OF_A), &second, &problem));
    struct hr_tokens *tokens = hr_tokens_parse(hr_span_of(second.line), "f", &problem);
    assert_non_null(tokens);
    assert_int_equal(find(tokens, second.token)->role, HR_ROLE_ADMIN);
    assert_null(find(tokens, first.token));
    assert_false(hr_token_new(HR_SPAN("root"), HR_SPAN("a"), &first, &problem));
    assert_false(hr_token_new(HR_SPAN("read"), HR_SPAN("a\nadmin b"), &first, &problem));
    hr_tokens_free(tokens);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(ordinary_spellings_are_read),
        cmocka_unit_test(mistakes_are_named_and_never_quoted),
        cmocka_unit_test(a_file_holds_a_bounded_number),
        cmocka_unit_test(a_new_token_fits_its_line),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
