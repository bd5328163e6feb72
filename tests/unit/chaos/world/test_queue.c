#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/rng.h"
#include "chaos/world/queue.h"

#define SEED 20260101

static void events_come_out_by_time_and_then_in_the_order_of_putting(void **state)
{
    (void)state;
    struct hr_queue queue = {0};
    struct hr_rng rng = {SEED};
    struct hr_sim_event event;
    print_message("seed %d\n", SEED);
    for (uint64_t i = 0; i < 5000; i++) {
        event = (struct hr_sim_event){.at = (hr_ns)hr_rng_below(&rng, 100), .what = i};
        assert_int_equal(hr_queue_put(&queue, event), HR_OK);
    }
    struct hr_sim_event last = {.at = -1};
    for (uint64_t i = 0; i < 5000; i++) {
        assert_true(hr_queue_take(&queue, &event));
        assert_true(event.at > last.at || (event.at == last.at && event.what > last.what));
        last = event;
    }
    assert_false(hr_queue_take(&queue, &event));
    hr_queue_deinit(&queue);
}

static void what_is_put_while_taking_comes_in_its_place(void **state)
{
    (void)state;
    struct hr_queue queue = {0};
    struct hr_sim_event event;
    assert_int_equal(hr_queue_put(&queue, (struct hr_sim_event){.at = 10}), HR_OK);
    assert_int_equal(hr_queue_put(&queue, (struct hr_sim_event){.at = 30}), HR_OK);
    assert_true(hr_queue_take(&queue, &event));
    assert_int_equal(hr_queue_put(&queue, (struct hr_sim_event){.at = 20}), HR_OK);
    assert_true(hr_queue_take(&queue, &event));
    assert_int_equal(event.at, 20);
    assert_true(hr_queue_take(&queue, &event));
    assert_int_equal(event.at, 30);
    hr_queue_deinit(&queue);
}

/* However many there are, and whatever is near: held against a search through all. */
static void the_earliest_of_few_and_of_many_comes_first(void **state)
{
    (void)state;
    static struct hr_sim_event all[2000];
    struct hr_queue queue = {0};
    struct hr_rng rng = {SEED};
    struct hr_sim_event event;
    uint32_t count = 0;
    hr_ns now = 0;
    for (uint64_t i = 0; i < 40000; i++) {
        bool puts = count == 0 || (count < 2000 && hr_rng_below(&rng, 100) < (i / 4000 % 2 == 0 ? 60U : 40U));
        if (puts) {
            hr_ns span = hr_rng_below(&rng, 4) == 0 ? 10000 : 20;
            all[count] = (struct hr_sim_event){.at = now + (hr_ns)hr_rng_below(&rng, (uint64_t)span), .what = i};
            assert_int_equal(hr_queue_put(&queue, all[count++]), HR_OK);
            continue;
        }
        uint32_t first = 0;
        for (uint32_t k = 1; k < count; k++) {
            bool is_before = all[k].at < all[first].at || (all[k].at == all[first].at && all[k].what < all[first].what);
            if (is_before) {
                first = k;
            }
        }
        assert_int_equal(hr_queue_deadline(&queue), all[first].at);
        assert_true(hr_queue_take(&queue, &event));
        assert_int_equal(event.what, all[first].what);
        now = event.at;
        all[first] = all[--count];
    }
    hr_queue_deinit(&queue);
}

/* The list's later half and one event more may go to the heap at once, however full that is. */
static void the_heap_has_room_for_all_that_leaves_the_list(void **state)
{
    (void)state;
    for (int64_t late = HR_QUEUE_NEAR; late < 600; late++) {
        struct hr_queue queue = {0};
        for (int64_t i = 0; i <= late + HR_QUEUE_NEAR / 2;
             i++) { /* late ones, early ones that fill the list, a late one */
            bool is_early = i >= late && i < late + HR_QUEUE_NEAR / 2;
            assert_int_equal(hr_queue_put(&queue, (struct hr_sim_event){.at = is_early ? 1 : 10000 + i}), HR_OK);
            assert_true(queue.count <= queue.room);
        }
        hr_queue_deinit(&queue);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(events_come_out_by_time_and_then_in_the_order_of_putting),
        cmocka_unit_test(what_is_put_while_taking_comes_in_its_place),
        cmocka_unit_test(the_earliest_of_few_and_of_many_comes_first),
        cmocka_unit_test(the_heap_has_room_for_all_that_leaves_the_list),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
