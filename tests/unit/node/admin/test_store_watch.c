/* What a node says of its store, from what came of its commits and how far it is behind. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "node/admin/store_watch_uv.h"

#define MS(n) ((n) * HR_NS_PER_MS)
#define FLUSH_NS MS(100)

static void commit(struct hr_store_watch *watch, enum hr_err err)
{
    const struct hr_store_result result = {.ticket = 1, .err = err, .took_ns = 1000};
    hr_store_watch_result(watch, &result);
}

static void a_store_that_failed_is_well_when_it_has_caught_up(void **state)
{
    (void)state;
    struct hr_store_watch watch = {.last = HR_OK};
    assert_int_equal(uv_mutex_init(&watch.mutex), 0);
    commit(&watch, HR_OK);
    assert_int_equal(hr_store_watch_fault(&watch, MS(5000), FLUSH_NS), HR_OK); /* slow, but nothing has failed */
    commit(&watch, HR_E_FULL);
    assert_int_equal(hr_store_watch_fault(&watch, MS(50), FLUSH_NS), HR_E_FULL);
    commit(&watch, HR_OK); /* a small one */
    assert_int_equal(hr_store_watch_fault(&watch, MS(5000), FLUSH_NS), HR_E_FULL);
    assert_int_equal(hr_store_watch_fault(&watch, MS(50), FLUSH_NS), HR_OK);
    uv_mutex_destroy(&watch.mutex);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_store_that_failed_is_well_when_it_has_caught_up),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
