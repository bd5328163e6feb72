/* Reading a map through a table: each type, and keys that are absent, unknown or of another type. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "rpc/msgpack/reader.h"

/* {z: [1], o: true, w: 7, n: -2, t: "x", i: [1, [2]], v: {}, s: "<ESC>long"} */
#define EVERY_TYPE \
    HR_SPAN("\x88\xa1z\x91\x01\xa1o\xc3\xa1w\x07\xa1n\xfe\xa1t\xa1x\xa1i\x92\x01\x91\x02\xa1v\x80\xa1s\xa5\x1blong")

static void each_type_is_read_and_unknown_keys_are_skipped(void **state)
{
    bool flag = false;
    uint64_t whole = 0;
    int64_t number = 0;
    struct hr_span text = {0}, value = {0}, item;
    struct hr_items items = {0};
    char copy[4] = "";
    const struct hr_map_field fields[] = {
        {"o", .flag = &flag},   {"w", .whole = &whole}, {"n", .number = &number}, {"t", .text = &text},
        {"i", .items = &items}, {"v", .value = &value}, {"s", HR_COPY_TO(copy)},  {0},
    };
    (void)state;
    assert_int_equal(hr_map_read(EVERY_TYPE, fields), HR_OK);
    assert_true(flag && whole == 7 && number == -2);
    assert_true(hr_span_equal(text, HR_SPAN("x")) && hr_span_equal(value, HR_SPAN("\x80")));
    assert_string_equal(copy, "?lo");
    assert_true(hr_items_next(&items, &item) && hr_span_equal(item, HR_SPAN("\x01")));
    assert_true(hr_items_next(&items, &item) && hr_span_equal(item, HR_SPAN("\x91\x02")));
    assert_false(hr_items_next(&items, &item));
}

static void a_field_says_whether_absence_or_another_type_is_an_error(void **state)
{
    const struct hr_span absent = HR_SPAN("\x81\xa1z\x01"), nil = HR_SPAN("\x81\xa1w\xc0");
    const struct {
        struct hr_span map;
        bool is_strict, is_required;
        enum hr_err expected;
    } cases[] = {
        {absent, false, false, HR_OK}, {absent, true, false, HR_OK},     {absent, false, true, HR_E_NOT_FOUND},
        {nil, false, false, HR_OK},    {nil, true, false, HR_E_INVALID}, {nil, false, true, HR_E_INVALID},
    };
    (void)state;
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        uint64_t whole = 9;
        const struct hr_map_field fields[] = {
            {"w", .whole = &whole, .is_strict = cases[i].is_strict, .is_required = cases[i].is_required}, {0}};
        assert_int_equal(hr_map_read(cases[i].map, fields), cases[i].expected);
        assert_int_equal(whole, 9);
    }
}

static void the_fields_behind_a_wrong_one_are_read(void **state)
{
    uint64_t wrong = 0, whole = 0;
    const struct hr_map_field fields[] = {{"o", .whole = &wrong, .is_required = true}, {"w", .whole = &whole}, {0}};
    (void)state;
    assert_int_equal(hr_map_read(EVERY_TYPE, fields), HR_E_INVALID);
    assert_int_equal(whole, 7);
}

static void nil_and_what_is_no_map_leave_the_defaults(void **state)
{
    struct hr_span value = HR_SPAN("default");
    const struct hr_map_field fields[] = {{"v", .value = &value}, {0}};
    (void)state;
    hr_map_read_optional(HR_SPAN("\x81\xa1v\xc0"), fields);
    hr_map_read_optional(HR_SPAN("\x90"), fields);
    assert_true(hr_span_equal(value, HR_SPAN("default")));
    assert_int_equal(hr_map_read(HR_SPAN("\x90"), fields), HR_E_INVALID);
}

static void a_map_that_ends_early_is_an_error(void **state)
{
    (void)state;
    for (struct hr_span map = EVERY_TYPE; map.bytes-- > 0;) {
        assert_int_equal(hr_map_read(map, (struct hr_map_field[]){{0}}), HR_E_TRUNCATED);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_type_is_read_and_unknown_keys_are_skipped),
        cmocka_unit_test(a_field_says_whether_absence_or_another_type_is_an_error),
        cmocka_unit_test(the_fields_behind_a_wrong_one_are_read),
        cmocka_unit_test(nil_and_what_is_no_map_leave_the_defaults),
        cmocka_unit_test(a_map_that_ends_early_is_an_error),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
