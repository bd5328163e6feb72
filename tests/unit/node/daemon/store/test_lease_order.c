/* Leases that come from the store by their ids go back in the order in which they run out, in no more time than it
 * takes to sort them. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/rng.h"
#include "node/daemon/store/store.h"

#define LEASES 3000

static void leases_come_in_the_order_in_which_they_run_out(void **state)
{
    (void)state;
    struct hr_rng rng = {1};
    struct hr_lease_order order = {.count = 0};
    int64_t sum = 0;
    hr_lease_order_sort(&order);
    for (uint64_t i = 0; i < LEASES; i++) {
        struct hr_lease_snapshot snapshot = {.id = {i, i}, .remaining_ns = (int64_t)hr_rng_below(&rng, 1000)};
        int64_t elapsed_ns = (int64_t)hr_rng_below(&rng, 1000);
        assert_int_equal(hr_lease_order_add(&order, &snapshot, elapsed_ns), HR_OK);
        sum += snapshot.remaining_ns - elapsed_ns;
    }
    hr_lease_order_sort(&order);
    assert_int_equal(order.count, LEASES);
    for (uint32_t i = 0; i < LEASES; i++) {
        assert_true(i == 0 || order.snapshots[i - 1].remaining_ns <= order.snapshots[i].remaining_ns);
        sum -= order.snapshots[i].remaining_ns;
    }
    assert_int_equal(sum, 0);
    hr_lease_order_free(&order);
    assert_int_equal(order.count, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(leases_come_in_the_order_in_which_they_run_out),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
