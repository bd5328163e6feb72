/* CPU quotas of cgroups, from sample trees. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "node/daemon/start/start.h"

#define SAMPLES "tests/unit/node/daemon/cgroups/"

static void the_smallest_quota_on_the_path_holds(void **state)
{
    (void)state;
    assert_int_equal(hr_cgroup_processors(SAMPLES "unit", SAMPLES "v2"), 3);
    assert_int_equal(hr_cgroup_processors(SAMPLES "small", SAMPLES "v2"), 1);
    assert_int_equal(hr_cgroup_processors(SAMPLES "top", SAMPLES "v2"), UINT32_MAX);
    assert_int_equal(hr_cgroup_processors(SAMPLES "missing", SAMPLES "v2"), UINT32_MAX);
}

static void a_container_sees_its_own_group_at_the_mount(void **state)
{
    (void)state;
    assert_int_equal(hr_cgroup_processors(SAMPLES "container", SAMPLES "v1"), 2);
    assert_int_equal(hr_cgroup_processors(SAMPLES "top", SAMPLES "v2/slice"), 3);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_smallest_quota_on_the_path_holds),
        cmocka_unit_test(a_container_sees_its_own_group_at_the_mount),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
