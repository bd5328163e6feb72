/* What `config check` says about borrow_from. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "node/config/limits/limits.h"

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))

struct example {
    const char *tenant, *backend, *said;
};

/* The error, or else the first note about borrowing, or "". */
static const char *said_of(const struct example *example, bool is_valid)
{
    static struct hr_problem problem;
    static struct hr_notes notes;
    char text[512];
    (void)snprintf(text, sizeof(text), "limits:\n- {name: tenant, key: t, borrow_from: backend, %s}\n- {%s}\n",
                   example->tenant, example->backend);
    struct hr_limits_file *file = hr_limits_file_parse(hr_span_of(text), "f", &problem);
    assert_int_equal(file != NULL, is_valid);
    if (file == NULL) {
        return problem.what;
    }
    notes.count = 0;
    hr_notes_add_borrowing(&notes, file, &file->limits[0]);
    hr_limits_file_free(file);
    return notes.count > 0 ? notes.texts[0] : "";
}

static void expect_all(const struct example *examples, size_t count, bool is_valid)
{
    for (size_t i = 0; i < count; i++) {
        const char *said = said_of(&examples[i], is_valid);
        if (examples[i].said[0] == '\0' ? said[0] != '\0' : strstr(said, examples[i].said) == NULL) {
            fail_msg("example %zu: %s", i, said);
        }
    }
}

#define RATE "rate: 25/s"
#define BACKEND "name: backend, rate: 100/s"

static void what_cannot_work_is_refused_with_its_reason(void **state)
{
    (void)state;
    static const struct example examples[] = {
        {RATE, "name: other, rate: 100/s", "\"backend\" is not the name of a limit"},
        {RATE, "name: backend, quota: 100/day", "\"backend\" is no token_bucket"},
        {RATE, BACKEND ", algorithm: leaky_bucket", "\"backend\" is no token_bucket"},
        {RATE, BACKEND ", borrow_from: tenant", "\"backend\" has a borrow_from itself"},
        {RATE, BACKEND ", scope: global", "\"backend\" is a strict cap"},
        {RATE, BACKEND ", count_denied: true", "\"backend\" has count_denied"},
        {RATE ", scope: global", BACKEND, "a strict cap cannot keep its bound with borrow_from"},
        {RATE ", algorithm: fixed_window", BACKEND, "borrow_from needs a token_bucket"},
        {RATE ", count_denied: true", BACKEND, "does not go with count_denied or a penalty"},
        {RATE ", penalty: {steps: [{after: 1, do: block, for: 1h}]}", BACKEND, "or a penalty"},
    };
    expect_all(examples, COUNT(examples), false);
}

static void requests_that_cannot_borrow_are_noted(void **state)
{
    (void)state;
    static const struct example examples[] = {
        {RATE, BACKEND, ""},
        {RATE ", scope: global, cap: loose", BACKEND ", key: t, scope: global, cap: loose", ""},
        {RATE ", when: {plan: pro}", BACKEND ", when: {plan: [free, pro]}, cost: 50", ""},
        {RATE ", when: {org: acme}", BACKEND ", key: org", ""},
        {RATE, BACKEND ", when: {t: '*'}", ""},
        {RATE, BACKEND ", mode: shadow", "while that is in shadow mode"},
        {RATE, BACKEND ", key: t, canary: 50%", "while that is in shadow mode"},
        {RATE, BACKEND ", when: {plan: pro}", "backend does not apply to every request of tenant"},
        {RATE, BACKEND ", key: org", "backend does not apply to every request of tenant"},
        {RATE, BACKEND ", cost: 51", "cannot borrow a cost of 51 from backend, which lends at most half its burst, 50"},
        {RATE, BACKEND ", burst: 1", "cannot borrow a cost of 1"},
    };
    expect_all(examples, COUNT(examples), true);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(what_cannot_work_is_refused_with_its_reason),
        cmocka_unit_test(requests_that_cannot_borrow_are_noted),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
