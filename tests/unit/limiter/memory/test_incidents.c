/* The lists of incidents in the tables of two nodes. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/rng.h"
#include "tests/lib/marks_table.h"

#define REGION UINT64_C(0x1234567800)
#define NOW_S INT64_C(1700000000)

static struct hr_marks tables[2];
static void *memory[2];
static struct hr_incident listed[HR_INCIDENTS_KEPT + 2];

static int set_up(void **state)
{
    (void)state;
    memory[0] = open_marks(&tables[0]);
    memory[1] = open_marks(&tables[1]);
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    free(memory[0]);
    free(memory[1]);
    return 0;
}

/* Times are seconds after NOW_S, here and below. */
static void add(uint32_t table, uint32_t node, int64_t start_s, int64_t end_s)
{
    hr_incidents_add(&tables[table], REGION,
                     (struct hr_incident){HR_CAUSE_CRASH, node, .start_s = NOW_S + start_s, .end_s = NOW_S + end_s});
}

/* Fills `listed`, and returns the count. */
static uint32_t list(uint32_t table)
{
    uint32_t count = 0;
    for (uint32_t cursor = 0; hr_incidents_next(&tables[table], REGION, HR_CAUSE_CRASH, &cursor, &listed[count]);) {
        assert_true(count++ <= HR_INCIDENTS_KEPT);
    }
    return count;
}

static void assert_listed(uint32_t index, uint32_t node, int64_t start_s, int64_t end_s)
{
    assert_int_equal(listed[index].node, node);
    assert_int_equal(listed[index].start_s, NOW_S + start_s);
    assert_int_equal(listed[index].end_s, NOW_S + end_s);
    assert_true(listed[index].is_sum || (listed[index].count == 1 && listed[index].length_s == end_s - start_s));
}

static void exchange(void)
{
    for (uint32_t i = 0; i < HR_LIVE_SEGMENTS; i++) {
        assert_true(send_marks(&tables[0], &tables[1], i) && send_marks(&tables[1], &tables[0], i));
    }
}

static void an_incident_is_extended_by_those_of_its_node_that_touch_it(void **state)
{
    (void)state;
    assert_int_equal(list(0), 0);
    add(0, 0, 10, 12);
    add(0, 7, 13, 15);
    add(0, 7, 8, 9);
    assert_int_equal(list(0), 1);
    assert_listed(0, 7, 8, 15);

    add(0, 9, 14, 16);
    add(0, 7, 15, 20);
    add(0, 7, 22, 22);
    assert_int_equal(list(0), 3);
    assert_listed(0, 7, 22, 22);
    assert_listed(1, 9, 14, 16);
    assert_listed(2, 7, 8, 20);
}

static void each_region_and_cause_has_its_own_list(void **state)
{
    (void)state;
    add(0, 7, 10, 12);
    assert_false(hr_incidents_next(&tables[0], REGION, HR_CAUSE_FAILOVER, &(uint32_t){0}, listed));
    assert_false(hr_incidents_next(&tables[0], 2 * REGION, HR_CAUSE_CRASH, &(uint32_t){0}, listed));
}

static void two_incidents_with_one_number_become_one_that_spans_both(void **state)
{
    (void)state;
    add(0, 7, 10, 12);
    add(1, 9, 20, 25);
    exchange();
    for (uint32_t table = 0; table < 2; table++) {
        assert_int_equal(list(table), 1);
        assert_listed(0, 9, 10, 25);
    }
}

/* Both nodes add each incident, so both add the oldest to the sum. */
static void old_incidents_are_added_up_once_in_bounded_room(void **state)
{
    (void)state;
    uint32_t entries = 0;
    for (uint32_t count = 1; count <= 3 * HR_INCIDENTS_KEPT; count++) {
        const int64_t start_s = 100 * (int64_t)count;
        add(0, 7, start_s, start_s + 3);
        add(1, 7, start_s, start_s + 3);
        exchange();
        assert_int_equal(list(0), count <= HR_INCIDENTS_KEPT ? count : HR_INCIDENTS_KEPT + 1);
        assert_listed(0, 7, start_s, start_s + 3);
        if (count > HR_INCIDENTS_KEPT) {
            const uint32_t old = count - HR_INCIDENTS_KEPT;
            assert_true(listed[HR_INCIDENTS_KEPT].is_sum && !listed[HR_INCIDENTS_KEPT - 1].is_sum);
            assert_listed(HR_INCIDENTS_KEPT, 0, 100, 100 * (int64_t)old + 3);
            assert_int_equal(listed[HR_INCIDENTS_KEPT].count, old);
            assert_int_equal(listed[HR_INCIDENTS_KEPT].length_s, 3 * old);
            if (entries == 0) {
                entries = tables[0].table.count;
            }
            assert_int_equal(tables[0].table.count, entries);
        }
    }
}

static bool is_covered(uint32_t count, int64_t at_s)
{
    bool is = false;
    for (uint32_t i = 0; i < count; i++) {
        is |= listed[i].start_s <= NOW_S + at_s && NOW_S + at_s <= listed[i].end_s;
    }
    return is;
}

/* One node extends a long incident, while the other adds the one that takes its place in the list. */
static void an_incident_that_goes_on_is_not_cut_short_by_the_sum(void **state)
{
    (void)state;
    for (uint32_t node = 1; node <= HR_INCIDENTS_KEPT; node++) {
        add(0, node, 0, 10);
    }
    exchange();
    add(0, 1, 10, 20);
    add(1, 99, 30, 30);
    exchange();
    assert_true(is_covered(list(0), 20));
}

/* One node adds an incident while its table lacks the last ones of the other. */
static void an_incident_of_an_outdated_table_stays_covered(void **state)
{
    for (int64_t behind = 1; behind <= HR_INCIDENTS_KEPT; behind++) {
        for (int64_t i = 1 - 2 * (int64_t)HR_INCIDENTS_KEPT; i <= behind; i++) {
            add(0, 7, 100 * i, 100 * i + 3);
            if (i == 0) {
                exchange();
            }
        }
        add(1, 9, 50, 52);
        exchange();
        assert_true(is_covered(list(0), 51));
        (void)tear_down(state);
        (void)set_up(state);
    }
}

#define ADDS 150
#define ADDS_APART 12 /* between two full exchanges */

/* Between the additions, single segments arrive in any order, so a node may see a part of an incident. */
static void every_second_stays_covered_in_any_order_of_merging(void **state)
{
    for (uint64_t seed = 1; seed <= 40; seed++) {
        struct hr_rng rng = {seed};
        int64_t starts[ADDS], ends[ADDS], now_s = 100;
        for (uint32_t i = 0; i < ADDS; i++) {
            now_s += (int64_t)hr_rng_below(&rng, 1 + seed % 4 * 10);
            starts[i] = now_s - (int64_t)hr_rng_below(&rng, 8);
            ends[i] = now_s;
            add((uint32_t)hr_rng_below(&rng, 2), (uint32_t)hr_rng_below(&rng, 2 + seed), starts[i], ends[i]);
            for (uint64_t sent = hr_rng_below(&rng, HR_LIVE_SEGMENTS); sent > 0; sent--) {
                const uint64_t from = hr_rng_below(&rng, 2);
                assert_true(
                    send_marks(&tables[from], &tables[1 - from], (uint32_t)hr_rng_below(&rng, HR_LIVE_SEGMENTS)));
            }
            if ((i + 1) % ADDS_APART != 0 && i + 1 < ADDS) {
                continue;
            }
            exchange();
            const uint32_t count = list(i % 2);
            for (uint32_t n = 0; n <= i; n++) {
                for (int64_t at_s = starts[n]; at_s <= ends[n]; at_s++) {
                    if (!is_covered(count, at_s)) {
                        fail_msg("seed %d: after %u additions, second %d is lost", (int)seed, i + 1, (int)at_s);
                    }
                }
            }
        }
        (void)tear_down(state);
        (void)set_up(state);
    }
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(an_incident_is_extended_by_those_of_its_node_that_touch_it),
        TEST(each_region_and_cause_has_its_own_list),
        TEST(two_incidents_with_one_number_become_one_that_spans_both),
        TEST(old_incidents_are_added_up_once_in_bounded_room),
        TEST(an_incident_that_goes_on_is_not_cut_short_by_the_sum),
        TEST(an_incident_of_an_outdated_table_stays_covered),
        TEST(every_second_stays_covered_in_any_order_of_merging),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
