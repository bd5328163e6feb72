/* The policy language: what a file's attributes, lists, signals and rules make of a request. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "limiter/policy/limit_set.h"
#include "limiter/policy/match.h"
#include "limiter/policy/overlap.h"
#include "limiter/signal/live.h"
#include "node/config/limits/limits_yaml.h"

#define COUNT_OF(array) (sizeof(array) / sizeof((array)[0]))

static struct hr_staged staged;

static struct hr_limits_file *parse(const char *text)
{
    struct hr_problem problem;
    struct hr_limits_file *file = hr_limits_file_parse(hr_span_of(text), "f", &problem);
    if (file == NULL) {
        fail_msg("%s\nrefused: %s (%s)", text, problem.what, problem.where);
    }
    return file;
}

/* Stages the request "name=value&name=value". */
static void stage(const struct hr_limits_file *file, const char *text, const struct hr_live *live, hr_ns now)
{
    static struct hr_attribute attributes[HR_ATTRIBUTES_MAX];
    struct hr_request request = {.attributes = attributes};
    for (const char *at = text; *at != '\0'; at += *at == '&') {
        struct hr_span name = {at, strcspn(at, "=")}, value = {at + name.bytes + 1, strcspn(at + name.bytes + 1, "&")};
        attributes[request.attribute_count++] = (struct hr_attribute){name, value};
        at = value.at + value.bytes;
    }
    hr_stage_run(file->policy, &request, live, (struct hr_now){.steady = now}, &staged);
}

static void assert_rule(const char *request, const char *name)
{
    if (!hr_span_equal(staged.rule == NULL ? HR_SPAN("") : staged.rule->name, hr_span_of(name))) {
        fail_msg("%s is not decided by \"%s\"", request, name);
    }
}

static void the_first_rule_that_matches_the_normalized_request_decides(void **state)
{
    (void)state;
    static const char *const rows[][2] = {
        {"key=k7&ip=10.1.2.3", "partners"},
        {"key=K7", ""},
        {"ip=10.1.2.3:80", "banned"},
        {"ip=[::ffff:10.1.2.3]:80", "banned"},
        {"ip=2001:DB8:0::1", "banned"},
        {"ip=2001:db8::2", ""},
        {"ip=unknown", ""},
        {"email= ANN@x.org", "staff"},
        {"email=bob@CORP.example\t", "staff"},
        {"email=Émile@x.org", "staff"},
        {"email=cy@x.org", ""},
        {"ip=2001:db8:1::9", "office"},
        {"ip= 192.0.2.1:5001", "office"},
        {"size=10001", "large"},
        {"size=10000", ""},
        {"size=20000.0", "large"},
        {"size=20000.5", ""},
        {"size=many", ""},
    };
    struct hr_limits_file *file = parse(
        "attributes: {ip: {type: ip, v6_prefix: 64}, email: {fold_case: true, trim: true}}\n"
        "lists: {partners: {values: [k7, k9]}, banned: [10.0.0.0/8, '2001:db8::1'], staff: [Ann@X.org, émile@x.org]}\n"
        "rules:\n"
        "  - {name: partners, when: {key: {in: partners}}, action: allow}\n"
        "  - {name: banned, when: {ip: {in: banned}}, action: deny}\n"
        "  - {name: staff, when: {email: [{in: staff}, '*@Corp.Example']}, action: allow}\n"
        "  - {name: office, when: {ip: ['2001:DB8:1:0::9', {cidr: 192.0.2.0/24}]}, action: allow}\n"
        "  - {name: large, when: {size: {above: 10k, at_most: 20000}}, action: require_limit}\n"
        "limits: []\n");
    for (size_t i = 0; i < COUNT_OF(rows); i++) {
        stage(file, rows[i][0], NULL, 0);
        assert_rule(rows[i][0], rows[i][1]);
    }
    hr_limits_file_free(file);
}

static void a_key_is_the_network_while_conditions_see_the_address(void **state)
{
    (void)state;
    static const char *const rows[][2] = {{"ip=2001:db8::1", "2001:db8::/64"},
                                          {"ip=2001:DB8:0::2", "2001:db8::/64"},
                                          {"ip=192.0.2.77:1", "192.0.2.0/24"},
                                          {"ip=nobody", "nobody"},
                                          {"ip=2001:db8::3", NULL}};
    struct hr_limits_file *file = parse("attributes: {ip: {type: ip, v4_prefix: 24, v6_prefix: 64}}\n"
                                        "limits: [{name: a, key: ip, when: {ip: {not: '2001:db8::3'}}, rate: 1/s}]\n");
    struct hr_limit_set set;
    struct hr_match match;
    size_t bytes = hr_limit_set_bytes(file->limits, 1);
    void *memory = malloc(bytes);
    assert_int_equal(hr_limit_set_build(&set, file->limits, 1, memory, bytes), HR_OK);
    for (size_t i = 0; i < COUNT_OF(rows); i++) {
        stage(file, rows[i][0], NULL, 0);
        assert_int_equal(hr_limit_set_match_staged(&set, &staged, &match), HR_OK);
        assert_int_equal(match.count, rows[i][1] != NULL);
        assert_true(match.count == 0 || hr_span_equal(*hr_match_key_value(&set, &match, 0, 0), hr_span_of(rows[i][1])));
    }
    free(memory);
    hr_limits_file_free(file);
}

static void a_client_cannot_set_a_signal(void **state)
{
    (void)state;
    static struct hr_live live;
    struct hr_limits_file *file = parse("signals: {db: {}, cpu: {gauge: true, ttl: 30s}}\n"
                                        "rules:\n"
                                        "  - {name: hot, when: {signal.cpu: {above: 80}}, action: deny}\n"
                                        "  - {name: half, when: {signal.cpu: 0.50}, action: deny}\n"
                                        "  - {name: down, when: {signal.db: {not: Closed}}, action: deny}\n"
                                        "limits: []\n");
    const char *forged = "signal.db=open&signal.cpu=99";
    stage(file, forged, NULL, 0);
    assert_rule(forged, "");
    hr_signals_load(&live.signals, file->policy);
    hr_signals_set(&live.signals, 1, 85 * HR_GAUGE_ONE, (struct hr_now){.steady = 1});
    stage(file, "signal.cpu=1", &live, 2);
    assert_rule("a request at 85", "hot");
    hr_signals_set(&live.signals, 1, HR_GAUGE_ONE / 2, (struct hr_now){.steady = 2});
    stage(file, forged, &live, 3);
    assert_rule(forged, "half");
    stage(file, forged, &live, 31 * HR_NS_PER_S);
    assert_rule(forged, "");
    assert_null(hr_staged_value(&staged, HR_SPAN("signal.cpu")));
    hr_limits_file_free(file);
}

static const char *const conditions[] = {"a",
                                         "[a, b]",
                                         "ab",
                                         "'a*'",
                                         "'ab*'",
                                         "'*b'",
                                         "'b*'",
                                         "'*'",
                                         "5",
                                         "10.1.0.1",
                                         "{cidr: 10.0.0.0/8}",
                                         "{cidr: 10.1.0.0/16}",
                                         "{cidr: 11.0.0.0/8}",
                                         "{above: 5}",
                                         "{at_least: 5}",
                                         "{below: 5}",
                                         "{at_most: 5}",
                                         "{above: 1, below: 9}",
                                         "{in: l}",
                                         "[b, {not: a}]"};

/* The one condition of each limit: those above, and then their opposites. */
static struct hr_limits_file *parse_conditions(void)
{
    char text[4096] = "lists: {l: [a, 10.0.0.0/8]}\nlimits:\n";
    for (size_t i = 0; i < 2 * COUNT_OF(conditions); i++) {
        bool is_negated = i >= COUNT_OF(conditions);
        (void)snprintf(text + strlen(text), sizeof(text) - strlen(text),
                       "- {name: n%zu, rate: 1/s, when: {x: %s%s%s}}\n", i, is_negated ? "{not: " : "",
                       conditions[i % COUNT_OF(conditions)], is_negated ? "}" : "");
    }
    return parse(text);
}

static void no_value_contradicts_what_is_said_of_two_conditions(void **state)
{
    (void)state;
    static const char *const values[] = {NULL, "",    "a", "b",  "ab",       "abb",      "ba",       "0",       "3",
                                         "5",  "5.0", "7", "20", "10.0.0.1", "10.1.0.1", "10.1.0.2", "11.0.0.1"};
    struct hr_limits_file *file = parse_conditions();
    unsigned implied = 0, excluded = 0;
    for (uint32_t i = 0; i < file->limit_count * file->limit_count; i++) {
        const struct hr_when a = {file->limits[i / file->limit_count].when, 1};
        const struct hr_when b = {file->limits[i % file->limit_count].when, 1};
        bool implies = hr_when_implies(a, (struct hr_when){0}, b), excludes = hr_when_excludes(a, b);
        implied += implies;
        excluded += excludes;
        for (size_t k = 0; k < COUNT_OF(values); k++) {
            const struct hr_span value = hr_span_of(values[k] == NULL ? "" : values[k]);
            bool first = hr_condition_holds(a.conditions, values[k] == NULL ? NULL : &value);
            bool second = hr_condition_holds(b.conditions, values[k] == NULL ? NULL : &value);
            if (first && (second ? excludes : implies)) {
                fail_msg("conditions %u and %u, value %zu", i / file->limit_count, i % file->limit_count, k);
            }
        }
    }
    assert_true(implied > 2 * file->limit_count && excluded > 2 * file->limit_count);
    hr_limits_file_free(file);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_first_rule_that_matches_the_normalized_request_decides),
        cmocka_unit_test(a_key_is_the_network_while_conditions_see_the_address),
        cmocka_unit_test(a_client_cannot_set_a_signal),
        cmocka_unit_test(no_value_contradicts_what_is_said_of_two_conditions),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
