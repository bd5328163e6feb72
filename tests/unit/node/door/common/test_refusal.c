/* Which denials get an answer of api.refusals; and what that key refuses. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "node/door/common/common.h"

#define TYPED "refusals:\n  a:\n    status: 402\n    content_type: "
#define WITH_BODY TYPED "text/plain\n    body: "
#define TYPE_FORM "content_type must be a media type, as application/json, not "

static struct hr_api_config config;

static bool read_section(const char *text, struct hr_problem *problem)
{
    struct hr_doc *doc = hr_doc_parse(hr_span_of(text), "f", problem);
    assert_non_null(doc);
    const struct hr_config_value api = {doc, "f", problem, hr_doc_root(doc), "api", NULL, &config};
    hr_api_config_init(&config);
    const bool is_read = hr_config_read_keys(&api, hr_api_keys, "api");
    hr_doc_free(doc);
    return is_read;
}

static void assert_read(const char *text)
{
    struct hr_problem problem;
    if (!read_section(text, &problem)) {
        fail_msg("%s\nrefused: %s", text, problem.what);
    }
}

static void assert_refused(const char *text, const char *where, const char *what)
{
    struct hr_problem problem;
    if (read_section(text, &problem)) {
        fail_msg("accepted:\n%s", text);
    }
    if (strncmp(problem.what, what, strlen(what)) != 0 || strcmp(problem.where, where) != 0) {
        fail_msg("%s\nwanted: %s (%s)\ngot:    %s (%s)", text, what, where, problem.what, problem.where);
    }
}

/* 0: the usual answer. */
static uint32_t status_for(const struct hr_response_decision *decision)
{
    const struct hr_api_refusal *refusal = hr_api_refusal_for(&config.refusals, decision);
    return refusal == NULL ? 0 : refusal->status;
}

static void the_decider_chooses_unless_the_answer_would_mislead(void **state)
{
    static const struct {
        const char *decided_by, *reason;
        bool allowed, degraded, wants_share;
        uint32_t elsewhere, retry_after_ms, status;
    } rows[] = {
        {"paid", "", .status = 402},
        {"paid", "rule", .status = 402},
        {"fast", "", .status = 429},
        {"pai", "", .status = 0},
        {"", HR_FULL_REASON, .status = 0},
        {"paid", "rule", .allowed = true, .status = 0},
        {"paid", "", .degraded = true, .status = 0},
        {"fast", "", .degraded = true, .status = 0},
        {"paid", "block", .status = 0},
        {"paid", "challenge", .status = 0},
        {"paid", "", .wants_share = true, .elsewhere = 1, .retry_after_ms = 500, .status = 0},
        {"paid", "", .wants_share = true, .elsewhere = 1, .retry_after_ms = 10000, .status = 0},
        {"paid", "", .wants_share = true, .elsewhere = 1, .retry_after_ms = 60000, .status = 402},
        {"paid", "", .wants_share = true, .status = 402},
        {"fast", "block", .status = 429},
        {"fast", "", .wants_share = true, .elsewhere = 1, .status = 429},
    };
    (void)state;
    assert_read("refusals: {paid: {status: 402}, fast: {status: \"429\"}}");
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        const struct hr_response_decision decision = {
            .allowed = rows[i].allowed,
            .degraded = rows[i].degraded,
            .decided_by = hr_span_of(rows[i].decided_by),
            .reason = hr_span_of(rows[i].reason),
            .row_count = 2,
            .rows = {{.name = HR_SPAN("other"), .wants_share = true, .remaining = 1},
                     {.name = hr_span_of(rows[i].decided_by),
                      .wants_share = rows[i].wants_share,
                      .retry_after_ms = rows[i].retry_after_ms,
                      .region_remaining = 2,
                      .remaining = 2 + rows[i].elsewhere}},
        };
        if (status_for(&decision) != rows[i].status) {
            fail_msg("row %zu has %u", i, status_for(&decision));
        }
    }
}

static void a_body_is_kept_as_it_is_written(void **state)
{
    (void)state;
    assert_read(TYPED
                "Application/Problem+JSON ; charset=\"utf-8\"\n    body: |\n      {\"a\":\n      \t\"\xc3\xa9\"}\n");
    assert_string_equal(config.refusals.at[0].content_type, "Application/Problem+JSON ; charset=\"utf-8\"");
    assert_string_equal(config.refusals.at[0].body, "{\"a\":\n\t\"\xc3\xa9\"}\n");
}

static void every_mistake_is_named_with_its_place(void **state)
{
    static const struct {
        const char *text, *where, *what;
    } rows[] = {
        {"refusals: [a]", "f:1:11", "api.refusals must be a map"},
        {"refusals: {a: 402}", "f:1:15", "an entry of api.refusals must be a map"},
        {"refusals: {a: {}}", "f:1:15", "an entry of api.refusals needs \"status\""},
        {"refusals: {a: {status: 200}}", "f:1:24", "status must be 402, 403 or 429, not \"200\""},
        {"refusals: {a: {status: 503}}", "f:1:24", "status must be 402, 403 or 429, not \"503\""},
        {"refusals: {a: {code: 402}}", "f:1:16", "unknown key \"code\" in an entry of api.refusals"},
        {"refusals: {a b: {status: 402}}", "f:1:12", "a key of api.refusals must be the name of a limit or rule"},
        {"refusals:\n  a: {status: 402}\n  a: {status: 403}", "f:3:3", "api.refusals has \"a\" twice"},
        {"refusals: {a: {status: 402, body: x}}", "f:1:15", "a body in api.refusals needs a content_type"},
        {TYPED "text/plain", "f:3:5", "a content_type in api.refusals needs a body"},
        {TYPED "json", "f:4:19", TYPE_FORM "\"json\""},
        {TYPED "text/", "f:4:19", TYPE_FORM},
        {TYPED "text/plain charset=utf-8", "f:4:19", TYPE_FORM},
        {TYPED "\"text/plain;\\r\\nSet-Cookie: a\"", "f:4:19", TYPE_FORM},
        {WITH_BODY "{\"error\": \"no credits\"}", "f:5:11", "body must be text; put JSON in single quotes"},
        {WITH_BODY "\" \\n\"", "f:5:11", "body is empty"},
        {WITH_BODY "\"a\\eb\"", "f:5:11", "body must be UTF-8 without control characters"},
    };
    (void)state;
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        assert_refused(rows[i].text, rows[i].where, rows[i].what);
    }
}

static void the_bounds_hold(void **state)
{
    char text[2048];
    (void)state;
    (void)snprintf(text, sizeof(text), TYPED "a/%098d\n    body: %01024d", 0, 0);
    assert_read(text);
    (void)snprintf(text, sizeof(text), TYPED "a/%099d", 0);
    assert_refused(text, "f:4:19", "content_type may have 100 bytes, not 101");
    (void)snprintf(text, sizeof(text), WITH_BODY "%01025d", 0);
    assert_refused(text, "f:5:11", "body may have 1024 bytes, not 1025");

    size_t bytes = (size_t)snprintf(text, sizeof(text), "refusals:\n");
    for (int i = 0; i < HR_API_REFUSALS_MAX; i++) {
        bytes += (size_t)snprintf(text + bytes, sizeof(text) - bytes, "  a%d: {status: 402}\n", i);
    }
    assert_read(text);
    (void)snprintf(text + bytes, sizeof(text) - bytes, "  b: {status: 402}\n");
    assert_refused(text, "f:34:3", "api.refusals has more than 32 entries");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_decider_chooses_unless_the_answer_would_mislead),
        cmocka_unit_test(a_body_is_kept_as_it_is_written),
        cmocka_unit_test(every_mistake_is_named_with_its_place),
        cmocka_unit_test(the_bounds_hold),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
