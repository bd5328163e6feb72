/* What is refused while a member has protocol level 0. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "gossip/message/protocol_level.h"
#include "node/admin/limits/limits.h"
#include "node/config/limits/limits_yaml.h"

#define LIMIT(keys) "limits: [{name: a, key: [user], " keys "}]"

static struct hr_member all[2] = {{.name = "n1", .region = "eu"}, {.name = "n2", .region = "us"}};
static const struct hr_members members = {all, 2, 2, 0, 1};
static struct hr_problem problem;

static bool is_allowed(const char *text, uint32_t level)
{
    struct hr_limits_file *file = hr_limits_file_parse(hr_span_of(text), "limits.yaml", &problem);
    if (file == NULL) {
        fail_msg("%s", problem.what);
        return false;
    }
    const struct hr_limit_set set = {.limits = file->limits, .limit_count = file->limit_count, .policy = file->policy};
    all[0].incarnation = hr_first_incarnation(1, 1);
    all[1].incarnation = hr_first_incarnation(1, level);
    bool is = hr_upgrade_allows_set(&members, &set, &problem);
    hr_limits_file_free(file);
    return is;
}

static void each_new_key_is_named(void **state)
{
    (void)state;
    static const char *const cases[][2] = {
        {"attributes: {ip: {type: ip}}\nlimits: []", "attributes"},
        {"lists: {l: {values: [a]}}\nlimits: []", "lists"},
        {"signals: {s: {gauge: true, ttl: 1s}}\nlimits: []", "signals"},
        {"rules: [{name: r, when: {a: b}, action: deny}]\nlimits: []", "rules"},
        {LIMIT("rate: 1/s, scope: global, cap: loose"), "cap: loose"},
        {LIMIT("rate: 1/s, on_full: refuse"), "on_full: refuse"},
        {LIMIT("rate: 9/s, cost: 2"), "cost"},
        {LIMIT("rate: 9/s, overrides: [{when: {a: b}, scale: 50%}]"), "overrides"},
        {LIMIT("rate: 1/s, penalty: {steps: [{after: 1, do: block, for: 1h}]}"), "penalty"},
        {LIMIT("rate: 1/s, warn_at: 80%"), "warn_at"},
        {LIMIT("rate: 1/s, jitter: 10%"), "jitter"},
        {LIMIT("rate: 1/s, canary: 0%"), "canary"},
        {LIMIT("rate: 1/s, count_denied: true"), "count_denied"},
        {LIMIT("rate: 1/s, description: x"), "description"},
        {LIMIT("quota: 1/month, anchor_day: {from: day}"), "anchor_day"},
        {LIMIT("slots: 1, max_hold: 1h"), "max_hold"},
        {LIMIT("algorithm: retry_budget, retry_when: {retry: y}"), "retry_budget"},
        {LIMIT("rate: 0/s"), "an amount of 0"},
        {LIMIT("rate: 1/s, when: {size: {above: 5}}"), "a range"},
        {LIMIT("rate: 1/s, when: {userId: x}"), "an attribute with capitals"},
        {"limits: [{name: per_user, rate: 1/s}]", "a name with"},
    };
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        assert_true(is_allowed(cases[i][0], 1));
        assert_false(is_allowed(cases[i][0], 0));
        assert_non_null(strstr(problem.what, cases[i][1]));
        assert_non_null(strstr(problem.what, "which node n2 in us does not support; upgrade every node first"));
    }
}

static void a_new_spelling_of_an_old_limit_is_allowed(void **state)
{
    (void)state;
    assert_true(is_allowed("limits: [{name: per-ip, key: ip, rate: 100/minute, when: {x.y_z: 'a*'}}]", 0));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_new_key_is_named),
        cmocka_unit_test(a_new_spelling_of_an_old_limit_is_allowed),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
