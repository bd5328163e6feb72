#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/minmax.h"

static void each_type_keeps_its_range_and_sign(void **state)
{
    (void)state;
    assert_true(hr_min(-1, 1) == -1);
    assert_true(hr_max(UINT32_MAX, UINT32_C(0)) == UINT32_MAX);
    assert_true(hr_min(INT64_MIN, INT64_MAX) == INT64_MIN);
    assert_true(hr_max(INT64_C(-1), UINT32_MAX) == UINT32_MAX);
    assert_true(hr_min(UINT64_MAX, UINT64_C(1) << 40) == UINT64_C(1) << 40);
    assert_true(hr_max(UINT64_MAX, 1) == UINT64_MAX);
}

static void arguments_are_evaluated_once(void **state)
{
    int a = 1, b = 5;
    (void)state;
    assert_int_equal(hr_min(a++, b++), 1);
    assert_int_equal(hr_max(a++, b++), 6);
    assert_int_equal(a, 3);
    assert_int_equal(b, 7);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_type_keeps_its_range_and_sign),
        cmocka_unit_test(arguments_are_evaluated_once),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
