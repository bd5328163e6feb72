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
static _Alignas(64) uint8_t memory[256U << 10];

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
    hr_fair_queue_count_arrival(&queue, &keys);
    hr_fair_queue_push(&queue, index, &keys, index);
}

static uint32_t serve_next(void)
{
    uint32_t index = 0;
    assert_true(hr_fair_queue_pop(&queue, &index));
    assert_false(hr_fair_queue_finish(&queue, index, HR_FAIR_ADMITTED));
    return index;
}

static void flows_take_turns_and_keep_their_order(void **state)
{
    (void)state;
    static const uint64_t keys[] = {7, 7, 7, 8, 8, 9};
    static const uint32_t served[] = {0, 3, 5, 1, 4, 2};
    for (uint32_t i = 0; i < 6; i++) {
        push(i, keys[i], 0);
    }
    for (uint32_t i = 0; i < 6; i++) {
        assert_int_equal(serve_next(), served[i]);
    }
    assert_int_equal(queue.count, 0);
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
        (void)serve_next();
    }
    push(1000, 8, 9);
    (void)serve_next();
    assert_int_equal(serve_next(), 1000);
}

static void arrive(const struct hr_fair_keys *keys, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        hr_fair_queue_count_arrival(&queue, keys);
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
            hr_fair_queue_count_arrival(&queue, &keys);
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
            const uint32_t next = serve_next();
            assert_int_not_equal(queued_at[next], 0);
            queued_at[next] = 0;
        }
    }
    for (uint32_t i = 0; i < ENTRIES; i++) {
        assert_int_equal(queued_at[i], 0);
        assert_int_equal(queue.flows[i % HR_FAIR_FLOWS].length, 0);
    }
}

/* Checks of one key, with one of another key after the first. */
static void push_mixed(uint32_t count)
{
    const struct hr_fair_keys other = keys_of(8, 0);
    push(0, 7, 0);
    hr_fair_queue_pass(&queue, count, &other);
    assert_false(hr_fair_queue_finish(&queue, count, HR_FAIR_ADMITTED));
    for (uint32_t i = 1; i < count; i++) {
        push(i, 7, 0);
    }
}

/* Pops all that may be in flight, and then finishes them. Returns their count. */
static uint32_t round_trip(enum hr_fair_outcome outcome)
{
    uint32_t indexes[ENTRIES], count = 0;
    while (hr_fair_queue_pop(&queue, &indexes[count])) {
        count++;
    }
    for (uint32_t i = 0; i < count; i++) {
        (void)hr_fair_queue_finish(&queue, indexes[i], outcome);
    }
    return count;
}

static void a_mixed_flow_grows_by_admissions_and_silence_and_a_burst_is_not_held(void **state)
{
    (void)state;
    push_mixed(8 + 16 + 32 + 8 + 8 + 136 + 50);
    assert_int_equal(round_trip(HR_FAIR_ADMITTED), 8);
    assert_int_equal(round_trip(HR_FAIR_ADMITTED), 16);
    assert_int_equal(round_trip(HR_FAIR_DENIED), 32);
    assert_int_equal(round_trip(HR_FAIR_DENIED), 8);
    assert_int_equal(round_trip(HR_FAIR_UNANSWERED), 8);
    assert_int_equal(round_trip(HR_FAIR_ADMITTED), 136);
    assert_int_equal(round_trip(HR_FAIR_DENIED), 50);

    for (uint32_t i = 0; i < 500; i++) {
        push(i, 7, 0);
    }
    assert_int_equal(round_trip(HR_FAIR_ADMITTED), 500);
    push_mixed(100);
    assert_int_equal(round_trip(HR_FAIR_ADMITTED), 8);
}

static void other_keys_pass_a_line_that_has_no_place(void **state)
{
    (void)state;
    const struct hr_fair_keys flooder = keys_of(7, 0), other = keys_of(8, 0);
    uint32_t index = 0;
    push_mixed(200);
    assert_false(hr_fair_queue_may_pass(&queue, &other));
    for (uint32_t i = 0; i < HR_FAIR_IN_FLIGHT_MIN; i++) {
        assert_true(hr_fair_queue_pop(&queue, &index));
    }
    assert_false(hr_fair_queue_may_pass(&queue, &flooder));
    assert_true(hr_fair_queue_may_pass(&queue, &other));
    assert_true(hr_fair_queue_finish(&queue, index, HR_FAIR_DENIED));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(flows_take_turns_and_keep_their_order, open_queue),
        cmocka_unit_test_setup(one_key_from_many_addresses_is_one_flow, open_queue),
        cmocka_unit_test_setup(a_large_customer_is_the_heaviest_only_after_a_flood, open_queue),
        cmocka_unit_test_setup(every_entry_leaves_once, open_queue),
        cmocka_unit_test_setup(a_mixed_flow_grows_by_admissions_and_silence_and_a_burst_is_not_held, open_queue),
        cmocka_unit_test_setup(other_keys_pass_a_line_that_has_no_place, open_queue),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
