/* Decimals compare as the numbers that they stand for. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "limiter/policy/decimal.h"

static void order_is_that_of_the_numbers(void **state)
{
    (void)state;
    static const char *const rising[][3] = {
        {"-100", "-100.0", "-0100"},
        {"-9.5", "-9.50", "-09.5"},
        {"-0.01", "-.01", "-0.010"},
        {"0", "-0", "+0.00"},
        {"0.05", ".05", "0.050"},
        {"0.5", ".5", "+0.5"},
        {"9", "9.", "009"},
        {"80", "80.0", "080"},
        {"80.000000000000000000001", "80.0000000000000000000010", "+80.000000000000000000001"},
        {"100000000000000000000", "100000000000000000000.0", "0100000000000000000000"},
    };
    const size_t count = sizeof(rising) / sizeof(rising[0][0]);
    for (size_t i = 0; i < count * count; i++) {
        size_t a = i / count, b = i % count;
        struct hr_span left = hr_span_of(rising[a / 3][a % 3]), right = hr_span_of(rising[b / 3][b % 3]);
        int order = hr_decimal_compare(left, right);
        if (!hr_decimal_is_valid(left) || (order < 0) != (a / 3 < b / 3) || (order > 0) != (a / 3 > b / 3)) {
            fail_msg("%s and %s", left.at, right.at);
        }
    }
}

static void other_texts_are_no_numbers(void **state)
{
    (void)state;
    static const char *const texts[] = {"", "-", ".", "1.2.3", "1e3", " 1", "1,5", "--1", "1-", "NaN"};
    for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++) {
        assert_false(hr_decimal_is_valid(hr_span_of(texts[i])));
    }
}

static void texts_are_exact_and_have_no_trailing_zeros(void **state)
{
    (void)state;
    static const struct {
        uint64_t number, scale;
        const char *text;
    } rows[] = {{0, 1, "0"},
                {0, 1000, "0"},
                {100, 1, "100"},
                {1500, 1000, "1.5"},
                {10000, 1000, "10"},
                {5, 1000, "0.005"},
                {UINT64_MAX, 1, "18446744073709551615"},
                {UINT64_MAX, UINT64_C(1000000000000000000), "18.446744073709551615"}};
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        char buffer[HR_DECIMAL_TEXT_BYTES];
        assert_true(hr_span_equal(hr_decimal_text(rows[i].number, rows[i].scale, buffer), hr_span_of(rows[i].text)));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(order_is_that_of_the_numbers),
        cmocka_unit_test(other_texts_are_no_numbers),
        cmocka_unit_test(texts_are_exact_and_have_no_trailing_zeros),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
