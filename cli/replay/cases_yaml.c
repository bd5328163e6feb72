#include "cli/replay/cases_yaml.h"

#include <stdlib.h>
#include <string.h>

#include "cli/replay/cases_reader.h"
#include "node/text/time_text.h"

#define PATH_BYTES_MAX 4096

/* A Monday, and the first instant of a month and a year: calendar periods begin with the test. */
#define START_DEFAULT_US (INT64_C(1704067200) * 1000000)

static bool need(struct hr_cases_reader *r, hr_doc_node map, hr_doc_node value, const char *what, const char *key)
{
    return value != 0 || hr_doc_fault(r->doc, map, r->problem, "%s needs a %s", what, key);
}

/* The steps, and at least one thing expected of them: a test that cannot fail is a mistake. */
static bool read_steps(struct hr_cases_reader *r, hr_doc_node list, struct hr_case_test *test)
{
    if (!hr_doc_expect(r->doc, list, HR_DOC_LIST, "steps", r->problem)) {
        return false;
    }
    test->steps = hr_cases_allocate(r, list, hr_doc_count(r->doc, list), sizeof(test->steps[0]));
    if (test->steps == NULL) {
        return false;
    }
    uint32_t wants = 0;
    for (hr_doc_node item = hr_doc_first(r->doc, list); item != 0; item = hr_doc_next(r->doc, item)) {
        bool good = hr_cases_read_step(r, item, test);
        wants += test->steps[test->step_count].want_count;
        test->step_count++; /* also one that is half read: what it allocated is freed with the rest */
        if (!good) {
            return false;
        }
    }
    return wants > 0 || hr_doc_fault(r->doc, list, r->problem, "none of the steps expects anything");
}

enum { NAME, START, STEPS, TEST_KEYS };
static const char *const test_names[] = {"name", "start", "steps"};
static const struct hr_doc_keys test_keys = {"a test", TEST_KEYS, test_names};

static bool read_start(struct hr_cases_reader *r, hr_doc_node start, struct hr_case_test *test)
{
    struct hr_span text;
    test->start_us = START_DEFAULT_US;
    if (start == 0) {
        return true;
    }
    if (!hr_doc_scalar(r->doc, start, "start", &text, r->problem)) {
        return false;
    }
    return hr_instant_parse(text, &test->start_us) ||
           hr_doc_fault(r->doc, start, r->problem, "start must be an instant such as 2024-01-01T00:00:00Z");
}

static bool read_test(struct hr_cases_reader *r, hr_doc_node map, struct hr_case_test *test)
{
    hr_doc_node values[TEST_KEYS];
    if (!hr_doc_fields(r->doc, map, &test_keys, values, r->problem) || !need(r, map, values[NAME], "a test", "name") ||
        !need(r, map, values[STEPS], "a test", "list of steps")) {
        return false;
    }
    return hr_doc_scalar(r->doc, values[NAME], "name", &test->name, r->problem) && read_start(r, values[START], test) &&
           read_steps(r, values[STEPS], test);
}

static bool read_tests(struct hr_cases_reader *r, hr_doc_node list)
{
    if (!hr_doc_expect(r->doc, list, HR_DOC_LIST, "tests", r->problem)) {
        return false;
    }
    if (hr_doc_count(r->doc, list) == 0) {
        return hr_doc_fault(r->doc, list, r->problem, "there are no tests");
    }
    r->cases->tests = hr_cases_allocate(r, list, hr_doc_count(r->doc, list), sizeof(r->cases->tests[0]));
    if (r->cases->tests == NULL) {
        return false;
    }
    for (hr_doc_node item = hr_doc_first(r->doc, list); item != 0; item = hr_doc_next(r->doc, item)) {
        if (!read_test(r, item, &r->cases->tests[r->cases->test_count++])) {
            return false;
        }
    }
    return true;
}

/* A relative path of limits is relative to the cases file. */
static bool load_limits(struct hr_cases_reader *r, hr_doc_node node, const char *cases_path)
{
    struct hr_span name;
    char path[PATH_BYTES_MAX];
    if (!hr_doc_scalar(r->doc, node, "limits", &name, r->problem)) {
        return false;
    }
    const char *slash = strrchr(cases_path, '/');
    size_t folder = slash != NULL && (name.bytes == 0 || name.at[0] != '/') ? (size_t)(slash - cases_path) + 1 : 0;
    if (name.bytes == 0 || folder + name.bytes >= sizeof(path) || memchr(name.at, '\0', name.bytes) != NULL) {
        return hr_doc_fault(r->doc, node, r->problem, "limits must be the path of a limits file");
    }
    memcpy(path, cases_path, folder);
    memcpy(path + folder, name.at, name.bytes);
    path[folder + name.bytes] = '\0';
    r->cases->limits = hr_limits_file_load(path, r->problem);
    return r->cases->limits != NULL;
}

static bool read_cases(struct hr_cases_reader *r, const char *path)
{
    static const char *const names[] = {"limits", "tests"};
    const struct hr_doc_keys keys = {"a cases file", COUNT_OF(names), names};
    hr_doc_node values[COUNT_OF(names)];
    hr_doc_node root = hr_doc_root(r->doc);
    return hr_doc_fields(r->doc, root, &keys, values, r->problem) &&
           need(r, root, values[0], "a cases file", "path of limits") &&
           need(r, root, values[1], "a cases file", "list of tests") && load_limits(r, values[0], path) &&
           read_tests(r, values[1]);
}

struct hr_cases *hr_cases_load(const char *path, struct hr_problem *ret_problem)
{
    struct hr_cases *cases = calloc(1, sizeof(*cases));
    if (cases == NULL) {
        hr_problem_what(ret_problem, "no memory");
        hr_problem_where(ret_problem, "%s", path);
        return NULL;
    }
    cases->doc = hr_doc_load(path, ret_problem);
    struct hr_cases_reader r = {cases, cases->doc, ret_problem};
    if (cases->doc == NULL || !read_cases(&r, path)) {
        hr_cases_free(cases);
        return NULL;
    }
    return cases;
}

void hr_cases_free(struct hr_cases *cases)
{
    if (cases == NULL) {
        return;
    }
    for (uint32_t i = 0; i < cases->test_count; i++) {
        struct hr_case_test *test = &cases->tests[i];
        for (uint32_t j = 0; j < test->step_count; j++) {
            free(test->steps[j].wants);
            free(test->steps[j].attributes);
            free(test->steps[j].long_values);
            free(test->steps[j].texts);
            free(test->steps[j].amounts);
        }
        free(test->steps);
    }
    free(cases->tests);
    hr_limits_file_free(cases->limits);
    hr_doc_free(cases->doc);
    free(cases);
}
