#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#include "rpc/msgpack/scalar.h"

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))

/* Valid until the next call. */
static struct hr_unpacker packed_double(double number)
{
    static char bytes[9] = "\xcb";
    uint64_t word;
    memcpy(&word, &number, sizeof(word));
    for (int i = 0; i < 8; i++) {
        bytes[1 + i] = (char)(word >> (56 - 8 * i));
    }
    return (struct hr_unpacker){{bytes, sizeof(bytes)}};
}

/* text NULL: it is refused, and nothing is consumed. */
static void expect_text(struct hr_unpacker in, const char *text)
{
    struct hr_digits digits;
    struct hr_span got;
    size_t bytes = in.left.bytes;
    assert_int_equal(hr_unpack_as_text(&in, &digits, &got) == HR_OK, text != NULL);
    assert_int_equal(in.left.bytes, text == NULL ? bytes : 0);
    assert_true(text == NULL || hr_span_equal(got, hr_span_of(text)));
}

static void integers_and_booleans_have_a_text(void **state)
{
    (void)state;
    expect_text((struct hr_unpacker){HR_SPAN("\x00")}, "0");
    expect_text((struct hr_unpacker){HR_SPAN("\xcf\xff\xff\xff\xff\xff\xff\xff\xff")}, "18446744073709551615");
    expect_text((struct hr_unpacker){HR_SPAN("\xd3\x80\x00\x00\x00\x00\x00\x00\x00")}, "-9223372036854775808");
    expect_text((struct hr_unpacker){HR_SPAN("\xc2")}, "false");
    expect_text((struct hr_unpacker){HR_SPAN("\xca\x42\x28\x00\x00")}, "42");
    expect_text((struct hr_unpacker){HR_SPAN("\xca\x42\x28")}, NULL);
    expect_text((struct hr_unpacker){HR_SPAN("\xc0")}, NULL);
}

static void floating_point_counts_only_where_it_is_an_exact_integer(void **state)
{
    (void)state;
    static const struct {
        double number;
        const char *text;
    } rows[] = {{1, "1"},
                {-0.0, "0"},
                {-7, "-7"},
                {9007199254740992.0, "9007199254740992"},
                {1.5, NULL},
                {1e-320, NULL},
                {1e300, NULL},
                {9007199254740994.0, NULL},
                {__builtin_inf(), NULL}};
    for (size_t i = 0; i < COUNT(rows); i++) {
        uint64_t whole;
        struct hr_unpacker in = packed_double(rows[i].number);
        expect_text(in, rows[i].text);
        assert_int_equal(hr_unpack_integral(&in, &whole) == HR_OK, rows[i].text != NULL && rows[i].text[0] != '-');
    }
}

static void a_decimal_is_the_same_as_a_text_and_in_floating_point(void **state)
{
    (void)state;
    static const struct {
        double number;
        const char *text;
        int64_t millionths;
    } rows[] = {{85, "85", 85000000},
                {0.85, ".85", 850000},
                {-2.5, "-2.50", -2500000},
                {0, "0.", 0},
                {0.0000016, "0.0000016", 2},
                {0.0000004, "0.00000049999", 0},
                {9e12, "9000000000000", INT64_C(9000000000000000000)}};
    int64_t got;
    for (size_t i = 0; i < COUNT(rows); i++) {
        struct hr_unpacker in = packed_double(rows[i].number);
        assert_true(hr_unpack_millionths(&in, &got) == HR_OK && got == rows[i].millionths && in.left.bytes == 0);
        assert_true(hr_millionths_parse(hr_span_of(rows[i].text), &got) == HR_OK && got == rows[i].millionths);
    }
    static const char *const wrong[] = {
        "", "-", ".", "1,5", "1.2.3", "1e3", "9000000000000.1", "99999999999999999999999"};
    for (size_t i = 0; i < COUNT(wrong); i++) {
        assert_int_not_equal(hr_millionths_parse(hr_span_of(wrong[i]), &got), HR_OK);
    }
    struct hr_unpacker in = packed_double(-1e300);
    assert_int_equal(hr_unpack_millionths(&in, &got), HR_E_RANGE);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(integers_and_booleans_have_a_text),
        cmocka_unit_test(floating_point_counts_only_where_it_is_an_exact_integer),
        cmocka_unit_test(a_decimal_is_the_same_as_a_text_and_in_floating_point),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
