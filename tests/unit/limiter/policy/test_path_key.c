/* Path keys: which segment a pattern takes, and which spellings are one value. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "limiter/policy/path_key.h"

#define COUNT_OF(array) (sizeof(array) / sizeof((array)[0]))
#define HASH "#e240792984056f21c464fafdfa7c0321"

struct row {
    const char *pattern, *path, *value; /* value NULL: no match */
    const char *full_path;
};

static void expect(struct row row, bool folds_case)
{
    char room[HR_ATTRIBUTE_VALUE_BYTES_MAX];
    const struct hr_declared_attribute declared = {
        .of = HR_SPAN("path"), .match = hr_span_of(row.pattern), .fold_case = folds_case};
    const struct hr_attribute path = {HR_SPAN("path"), hr_span_of(row.path)};
    const struct hr_request request = {
        .attributes = &path, .attribute_count = 1, .full_path = hr_span_of(row.full_path != NULL ? row.full_path : "")};
    struct hr_span value = HR_SPAN("none");
    assert_null(hr_path_pattern_fault(declared.match));
    bool matches = hr_path_key_of(&declared, &request, request.written, room, &value);
    if (matches != (row.value != NULL) || (row.value != NULL && !hr_span_equal(value, hr_span_of(row.value)))) {
        fail_msg("%s takes \"%.*s\" from %s", row.pattern, (int)value.bytes, value.at, row.path);
    }
}

static void a_pattern_takes_one_segment(void **state)
{
    (void)state;
    static const struct row rows[] = {
        {"/orders/{}/*", "/orders/7/items/1", "7", NULL},
        {"/orders/{}/*", "/orders/7/", "7", NULL},
        {"/orders/{}/*", "/orders/7", "7", NULL},
        {"/orders/{}/*", "//orders//7", "7", NULL},
        {"/orders/{}/*", "/ORDERS/Ab", "Ab", NULL},
        {"/orders/{}/*", "/orders/", NULL, NULL},
        {"/orders/{}/*", "/orders7/8", NULL, NULL},
        {"/orders/{}/*", "/x/orders/7", NULL, NULL},
        {"/orders/{}/*", "", NULL, NULL},
        {"/orders/{}", "/orders/7/", "7", NULL},
        {"/orders/{}/", "/orders/7", "7", NULL},
        {"/orders/{}", "/orders/7/items", NULL, NULL},
        {"/orders/{}/items", "/orders/7", NULL, NULL},
        {"/userOrders/{}", "/userorders/7", "7", NULL},
        {"/*/orders/{}", "/v1/orders/7", "7", NULL},
        {"/*/orders/{}", "/orders/7", NULL, NULL},
        {"/*/orders/{}", "/a/b/orders/7", NULL, NULL},
        {"/orders/{}/*/*", "/orders/7", NULL, NULL},
        {"/orders/{}/*/*", "/orders/7/a", "7", NULL},
        {"/orders/{}.*", "/orders/7", "7", NULL},
        {"/orders/{}.*/*", "/orders/07.a.json/b", "7", NULL},
        {"/orders/{}-*", "/orders/7-red-shoes", "7", NULL},
        {"/models/{}:*", "/models/m-1.5%3Arun", "m-1.5", NULL},
        {"/api/orders/{}", "/orders/7", "7", "/api/orders/7"},
        {"/orders/{}", "/orders/7", "7", "/api/orders/7"},
        {"/{}/*", "/orders/7", "orders", "/api/orders/7"},
        /* as a door writes a path that is not UTF-8 */
        {"/bücher/{}/*", "/b%C3%BCcher/caf%C3%A9/%FF" HASH, "café", NULL},
        {"/orders/{}/items", "/orders/%FF/items" HASH, "%FF", NULL},
        {"/orders/{}.*", "/orders/caf%C3%A9.%FF" HASH, "café", NULL},
    };
    for (size_t i = 0; i < COUNT_OF(rows); i++) {
        expect(rows[i], false);
    }
    expect((struct row){"/orders/{}", "/orders/Ab%C3%89", "abé", NULL}, true);
}

static void spellings_of_a_segment_are_one_value(void **state)
{
    (void)state;
    static const char *const rows[][2] = {
        {"/007", "7"},   {"/+7", "7"},      {"/7.00", "7"},      {"/ 7 ", "7"},     {"/%37", "7"},
        {"/%2537", "7"}, {"/%%337", "7"},   {"/%2b07", "7"},     {"/-07", "-7"},    {"/-0", "0"},
        {"/000", "0"},   {"/70", "70"},     {"/1.10", "1.10"},   {"/07a", "07a"},   {"/+-7", "+-7"},
        {"/+", "+"},     {"/100%", "100%"}, {"/a%2520b", "a b"}, {"/c#?;", "c#?;"}, {"/10.0.0.0", "10.0.0.0"},
    };
    for (size_t i = 0; i < COUNT_OF(rows); i++) {
        expect((struct row){"/{}", rows[i][0], rows[i][1], NULL}, false);
    }
}

/* Whatever the padding, a path that a door has cut has the order's key or the one for all long paths. */
static void padding_gives_no_further_key(void **state)
{
    (void)state;
    static char path[2 * HR_ATTRIBUTE_VALUE_BYTES_MAX];
    for (int digits = 3; digits < 1500; digits++) {
        (void)snprintf(path, sizeof(path), "/orders/%0*d/items", digits, 123);
        path[HR_ATTRIBUTE_VALUE_BYTES_MAX] = '\0';
        expect((struct row){"/orders/{}/items", path, digits <= 760 ? "123" : "(too long)", NULL}, false);
        expect((struct row){"/orders/*/{}", path, digits <= 754 ? "items" : "(too long)", NULL}, false);
        expect((struct row){"/users/{}", path, NULL, NULL}, false);
        (void)snprintf(path, sizeof(path), "/orders/7/%0*d", digits, 0);
        path[HR_ATTRIBUTE_VALUE_BYTES_MAX] = '\0';
        expect((struct row){"/orders/{}/*", path, "7", NULL}, false);
    }
}

static void a_wrong_pattern_is_refused_with_its_cause(void **state)
{
    (void)state;
    static const char *const rows[][2] = {
        {"", "begins with a slash"},  {"orders/{}", "begins with a slash"}, {"/orders/*", "exactly one {}"},
        {"/{}/{}", "exactly one {}"}, {"/orders/{id}", "whole segments"},   {"/:shop/{}", "whole segments"},
        {"/{}/**", "whole segments"}, {"/v*/{}", "whole segments"},         {"/{}.json", "whole segments"},
        {"/{}/a?b", "no query"},      {"/a%20b/{}", "decoded path"},        {"/../{}", "dot segment"},
    };
    for (size_t i = 0; i < COUNT_OF(rows); i++) {
        const char *fault = hr_path_pattern_fault(hr_span_of(rows[i][0]));
        if (fault == NULL || strstr(fault, rows[i][1]) == NULL) {
            fail_msg("%s: %s", rows[i][0], fault == NULL ? "accepted" : fault);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_pattern_takes_one_segment),
        cmocka_unit_test(spellings_of_a_segment_are_one_value),
        cmocka_unit_test(padding_gives_no_further_key),
        cmocka_unit_test(a_wrong_pattern_is_refused_with_its_cause),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
