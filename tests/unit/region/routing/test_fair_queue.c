#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/rng.h"
#include "region/routing/fair_queue.h"

#define ENTRIES 2048U

static struct hr_fair_queue queue;
static alignas(64) uint8_t memory[256U << 10];

static int open_queue(void **state)
{
    (void)state;
    memset(memory, 0, sizeof(memory));
    struct hr_bump bump = {.at = memory};
    hr_fair_queue_init(&queue, ENTRIES, &bump);
    assert_true(bump.taken <= sizeof(memory));
    return 0;
}

/* The keys of a check with one counter, or with two. */
static struct hr_fair_keys keys_of(uint64_t first, uint64_t second)
{
    struct hr_fair_keys keys = {0};
    hr_fair_keys_add(&keys, (struct hr_id128){.lo = first});
    if (second != 0) {
        hr_fair_keys_add(&keys, (struct hr_id128){.lo = second});
    }
    return keys;
}

static void push(uint32_t index, uint64_t first, uint64_t second)
{
    const struct hr_fair_keys keys = keys_of(first, second);
    hr_fair_queue_count_arrival(&queue, &keys, 0);
    hr_fair_queue_push(&queue, index, &keys, index);
}

/* Pops the next entry, and admits it. */
static uint32_t serve(void)
{
    const uint32_t index = hr_fair_queue_pop(&queue);
    hr_fair_queue_end_flight(&queue, index, true);
    return index;
}

static void flows_take_turns_of_eight_and_keep_their_order(void **state)
{
    (void)state;
    static const uint64_t keys[] = {7, 8, 7, 7, 7, 7, 7, 7, 7, 7, 7, 9, 8};
    static const uint32_t served[] = {0, 2, 3, 4, 5, 6, 7, 8, 1, 12, 11, 9, 10};
    for (uint32_t i = 0; i < 13; i++) {
        push(i, keys[i], 0);
    }
    for (uint32_t i = 0; i < 13; i++) {
        assert_int_equal(serve(), served[i]);
    }
    assert_int_equal(queue.count, 0);
}

/* Returns how many entries went in flight. */
static uint32_t pop_all(void)
{
    uint32_t count = 0;
    for (; hr_fair_queue_next(&queue) != NULL; count++) {
        (void)hr_fair_queue_pop(&queue);
    }
    return count;
}

static void a_flow_among_others_earns_its_places(void **state)
{
    (void)state;
    const struct hr_fair_keys flooder = keys_of(7, 0), honest = keys_of(8, 0);
    for (uint32_t i = 0; i < 100; i++) {
        push(i, 7, 0);
    }
    push(100, 8, 0);
    assert_int_equal(pop_all(), 8 + 1);
    assert_true(hr_fair_queue_is_contended(&queue));
    assert_false(hr_fair_queue_may_pass(&queue, &flooder));
    assert_true(hr_fair_queue_may_pass(&queue, &honest));

    hr_fair_queue_end_flight(&queue, 100, true);
    assert_false(hr_fair_queue_is_contended(&queue));
    for (uint32_t i = 0; i < 8; i++) {
        hr_fair_queue_end_flight(&queue, i, false);
    }
    assert_int_equal(pop_all(), 16);
    hr_fair_queue_end_flight(&queue, 8, true);
    assert_int_equal(pop_all(), 100 - 8 - 16);
}

static void a_flow_alone_has_no_bound_and_an_idle_one_starts_again(void **state)
{
    (void)state;
    for (uint32_t i = 0; i < 100; i++) {
        push(i, 7, 0);
    }
    assert_int_equal(pop_all(), 100);
    for (uint32_t i = 0; i < 100; i++) {
        hr_fair_queue_end_flight(&queue, i, true);
    }

    for (uint32_t i = 0; i < 100; i++) {
        push(i, 7 + i % 2, 0);
    }
    assert_int_equal(pop_all(), 2 * 8);
}

static void one_key_from_many_addresses_is_one_flow(void **state)
{
    (void)state;
    for (uint32_t i = 0; i < 1000; i++) {
        push(i, 7, 10 + i);
    }
    const struct hr_fair_keys next = keys_of(7, 1020), honest = keys_of(8, 9);
    assert_int_equal(hr_fair_queue_flow_length(&queue, &next), 1000 - 127);
    assert_in_range(hr_fair_queue_flow_length(&queue, &honest), 0, 1);

    for (uint32_t i = 0; i < 200; i++) { /* the flood's first checks have flows of their own */
        (void)serve();
    }
    push(1000, 8, 9);
    uint32_t served_before = 0;
    while (serve() != 1000) {
        served_before++;
    }
    assert_in_range(served_before, 0, HR_FAIR_QUANTUM);
}

static void arrive(const struct hr_fair_keys *keys, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        hr_fair_queue_count_arrival(&queue, keys, 0);
    }
}

/* All three share a route's counter. */
static void a_large_customer_is_the_heaviest_only_after_a_flood(void **state)
{
    (void)state;
    const struct hr_fair_keys flooder = keys_of(100, 1), large = keys_of(100, 2), small = keys_of(100, 3);
    for (uint32_t i = 0; i < 100; i++) {
        arrive(&flooder, 80);
        arrive(&large, 19);
        arrive(&small, 1);
    }
    assert_true(hr_fair_queue_is_heaviest(&queue, &flooder));
    assert_false(hr_fair_queue_is_heaviest(&queue, &large));
    assert_false(hr_fair_queue_is_heaviest(&queue, &small));

    arrive(&large, 10000);
    assert_false(hr_fair_queue_is_heaviest(&queue, &flooder));
    assert_true(hr_fair_queue_is_heaviest(&queue, &large));
}

static void an_earlier_flood_does_not_hide_the_next(void **state)
{
    (void)state;
    const struct hr_fair_keys earlier = keys_of(7, 0), next = keys_of(8, 0);
    arrive(&earlier, 100000);
    for (uint32_t i = 0; i < 200; i++) {
        hr_fair_queue_count_arrival(&queue, &next, 10 * HR_NS_PER_S);
    }
    assert_true(hr_fair_queue_is_heaviest(&queue, &next));
    assert_false(hr_fair_queue_is_heaviest(&queue, &earlier));
}

/* Pushes, pops and expiries in any order lose no entry, and the oldest is always known. */
static void every_entry_leaves_once(void **state)
{
    (void)state;
    static hr_ns queued_at[ENTRIES]; /* 0: it is not queued */
    struct hr_rng rng = {1};
    for (hr_ns now = 1; now < 30000 || queue.count > 0; now++) {
        const uint32_t index = (uint32_t)hr_rng_below(&rng, ENTRIES);
        const uint64_t push_percent = now >= 30000 ? 0 : now % 10000 < 5000 ? 70 : 30;
        if (queued_at[index] == 0 && hr_rng_chance(&rng, push_percent, 100)) {
            const struct hr_fair_keys keys = keys_of(hr_rng_below(&rng, 4), hr_rng_below(&rng, 5000));
            hr_fair_queue_count_arrival(&queue, &keys, 0);
            hr_fair_queue_push(&queue, index, &keys, now);
            queued_at[index] = now;
        } else if (queue.count > 0 && hr_rng_chance(&rng, 1, 4)) {
            const hr_ns oldest_at = hr_fair_queue_oldest_at(&queue);
            for (uint32_t i = 0; i < ENTRIES; i++) {
                assert_true(queued_at[i] == 0 || queued_at[i] >= oldest_at);
            }
            const uint32_t oldest = hr_fair_queue_pop_oldest(&queue);
            assert_int_equal(queued_at[oldest], oldest_at);
            queued_at[oldest] = 0;
        } else if (queue.count > 0) {
            const uint32_t next = serve();
            assert_int_not_equal(queued_at[next], 0);
            queued_at[next] = 0;
        }
    }
    for (uint32_t i = 0; i < ENTRIES; i++) {
        assert_int_equal(queued_at[i], 0);
        assert_int_equal(queue.flows[i % HR_FAIR_FLOWS].length, 0);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(flows_take_turns_of_eight_and_keep_their_order, open_queue),
        cmocka_unit_test_setup(a_flow_among_others_earns_its_places, open_queue),
        cmocka_unit_test_setup(a_flow_alone_has_no_bound_and_an_idle_one_starts_again, open_queue),
        cmocka_unit_test_setup(one_key_from_many_addresses_is_one_flow, open_queue),
        cmocka_unit_test_setup(a_large_customer_is_the_heaviest_only_after_a_flood, open_queue),
        cmocka_unit_test_setup(an_earlier_flood_does_not_hide_the_next, open_queue),
        cmocka_unit_test_setup(every_entry_leaves_once, open_queue),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
