/* Which changes of a limit restart its counts, and which make a watched file wait for the region. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "node/admin/limits/limits.h"

static struct hr_limits_file *parse(const char *fields)
{
    char text[512];
    struct hr_problem problem;
    (void)snprintf(text, sizeof(text), "limits: [{name: a, %s", fields);
    struct hr_limits_file *file = hr_limits_file_parse_alone(hr_span_of(text), "f", &problem);
    if (file == NULL) {
        fail_msg("%s\n%s", text, problem.what);
    }
    return file;
}

static const char *cause_of(const struct hr_limits_file *a, const struct hr_limits_file *b, uint32_t region_count)
{
    const char *cause = hr_limit_restart_cause((struct hr_limit_in_file){a->limits, a->policy},
                                               (struct hr_limit_in_file){b->limits, b->policy}, region_count);
    return cause == NULL ? "" : cause;
}

static void each_change_has_its_effect_both_ways(void **state)
{
    static const struct {
        const char *one, *other;
        bool waits;
        const char *alone, *in_regions; /* the cause of a restart */
    } rows[] = {
        {"key: u, rate: 1/s}]", "key: [u], rate: 9/m, algorithm: token-bucket}] # a comment", false, "", ""},
        {"rate: 1/s}]", "rate: 1/s, algorithm: gcra}]", false, "", ""},
        {"quota: 9/day}]", "quota: 9/month}]\nlists: {l: {file: absent}}", false, "", ""},
        {"key: u, rate: 1/s}]", "key: u, rate: 1/s, shard_by: {attribute: u, with: a}}]", false, "", ""},
        {"key: u, rate: 1/s}]", "key: u, rate: 1/s}]\nattributes: {v: {trim: true}}", false, "", ""},
        {"rate: 1/s}]", "quota: 1/day}]", true, "algorithm", "algorithm"},
        {"key: [u, v], rate: 1/s}]", "key: [v, u], rate: 1/s}]", true, "key", "key"},
        {"key: u, rate: 1/s}]", "key: u, rate: 1/s, shard_by: org}]", true, "shard_by", "shard_by"},
        {"key: u, rate: 1/s}]", "key: u, rate: 1/s}]\nattributes: {u: {fold_case: true}}", true, "attributes",
         "attributes"},
        {"key: u, rate: 1/s}]", "key: u, rate: 1/s}]\nattributes: {u: {type: integer}}", true, "attributes",
         "attributes"},
        {"key: u, rate: 1/s}]\nattributes: {u: {of: path, match: '/{}'}}",
         "key: u, rate: 1/s}]\nattributes: {u: {of: path, match: '/{}', type: integer}}", false, "", ""},
        {"quota: 9/day}]", "quota: 9/day, scope: global}]", true, "", "scope"},
        {"quota: 9/day}]", "quota: 9/day, scope: global, cap: loose}]", true, "", ""},
        {"quota: 9/day, scope: global}]", "quota: 9/day, scope: global, cap: loose}]", true, "", ""},
        {"quota: 9/day, scope: global}]", "quota: 9/month, scope: global}]", false, "", "period"},
        {"quota: 9/day, scope: global}]", "quota: 90/day, scope: global}]", false, "", ""},
    };
    (void)state;
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        struct hr_limits_file *files[2] = {parse(rows[i].one), parse(rows[i].other)};
        print_message("row %zu\n", i);
        assert_int_equal(hr_limits_identity_digest(files[0]) != hr_limits_identity_digest(files[1]), rows[i].waits);
        for (int from = 0; from < 2; from++) {
            assert_string_equal(cause_of(files[from], files[!from], 1), rows[i].alone);
            assert_string_equal(cause_of(files[from], files[!from], 2), rows[i].in_regions);
        }
        hr_limits_file_free(files[0]);
        hr_limits_file_free(files[1]);
    }
}

/* Nodes of different versions compare digests. */
static void the_digest_is_that_of_protocol_level_3(void **state)
{
    struct hr_limits_file *file = parse("key: [u], shard_by: org, quota: 9/day, scope: global, cap: loose}]");
    (void)state;
    assert_int_equal(hr_limits_identity_digest(file), UINT64_C(0x877034a5d93468d5));
    hr_limits_file_free(file);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_change_has_its_effect_both_ways),
        cmocka_unit_test(the_digest_is_that_of_protocol_level_3),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
