/* What is refused while a member has protocol level 3. */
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
    all[0].incarnation = hr_first_incarnation(1, HR_PROTOCOL_LEVEL);
    all[0].level = HR_PROTOCOL_LEVEL;
    all[1].incarnation = hr_first_incarnation(1, level);
    all[1].level = (uint8_t)level;
    bool is = hr_upgrade_allows_set(&members, &set, &problem);
    hr_limits_file_free(file);
    return is;
}

#define SUMMED LIMIT("rate: 9/s, cost: {sum: {input: 1, output: 2}}")

static void a_cost_with_sum_waits_for_every_node(void **state)
{
    (void)state;
    assert_true(is_allowed(LIMIT("rate: 9/s, cost: 2"), 3));
    assert_true(is_allowed(SUMMED, 4));
    assert_false(is_allowed(SUMMED, 3));
    assert_string_equal(problem.what,
                        "a has a cost with \"sum\", which node n2 in us does not support; upgrade every node first");
}

static void a_refused_member_rules_out_nothing(void **state)
{
    (void)state;
    assert_true(is_allowed(SUMMED, 2));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_cost_with_sum_waits_for_every_node),
        cmocka_unit_test(a_refused_member_rules_out_nothing),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
