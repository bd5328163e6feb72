#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <time.h>

#include <cmocka.h>

#include "chaos/sim/plan/region_faults.h"

#define DAY_MS INT64_C(86400000)

static struct hr_schedule draw(uint64_t seed, uint64_t strikes)
{
    struct hr_schedule schedule = {0};
    const struct hr_schedule_wish wish = {{3, 2}, 3 * HR_NS_PER_S, 50 * HR_NS_PER_S, seed, strikes};
    assert_int_equal(hr_region_faults_draw(&schedule, &wish), HR_OK);
    assert_true(schedule.count > 0);
    return schedule;
}

static void seeds_draw_cuts_of_pairs_and_long_steps_of_a_region_either_way(void **state)
{
    uint32_t cuts = 0, one_way_cuts = 0, ahead = 0, behind = 0;
    (void)state;
    for (uint64_t seed = 0; seed < 200; seed++) {
        struct hr_schedule schedule = draw(seed, HR_FAULT_MASK);
        for (const struct hr_striking *fault = schedule.all; fault < schedule.all + schedule.count; fault++) {
            const bool is_of_region = fault->places[0].kind == HR_SIM_PLACE_REGION;
            assert_true(fault->from >= 3 * HR_NS_PER_S && fault->from < fault->until);
            assert_true(fault->until <= 50 * HR_NS_PER_S && llabs(fault->number) <= 40 * DAY_MS);
            if (fault->strike != HR_STRIKE_STEP_WALL) {
                assert_true(is_of_region && fault->places[1].kind == HR_SIM_PLACE_REGION);
                assert_int_not_equal(fault->places[0].index, fault->places[1].index);
            }
            cuts += fault->strike == HR_STRIKE_CUT;
            one_way_cuts += fault->strike == HR_STRIKE_CUT_ONE_WAY;
            ahead += is_of_region && fault->number > 31 * DAY_MS;
            behind += is_of_region && fault->number < -31 * DAY_MS;
        }
        hr_schedule_deinit(&schedule);
    }
    assert_true(cuts > 0 && one_way_cuts > 0 && ahead > 0 && behind > 0);
}

static void clocks_that_must_stay_right_are_not_stepped(void **state)
{
    (void)state;
    for (uint64_t seed = 0; seed < 20; seed++) {
        struct hr_schedule schedule = draw(seed, HR_FAULT_MASK & ~HR_STRIKE_BIT(HR_STRIKE_STEP_WALL));
        for (uint32_t i = 0; i < schedule.count; i++) {
            assert_int_not_equal(schedule.all[i].strike, HR_STRIKE_STEP_WALL);
        }
        hr_schedule_deinit(&schedule);
    }
}

static int month_at(hr_ns unix_ns)
{
    const time_t at = (time_t)(unix_ns / HR_NS_PER_S);
    struct tm parts;
    assert_non_null(gmtime_r(&at, &parts));
    return parts.tm_mon;
}

static void each_month_ends_in_some_run_and_always_while_clients_are_active(void **state)
{
    uint32_t months = 0;
    (void)state;
    for (uint64_t seed = 0; seed < 200; seed++) {
        const hr_ns lasts_ns = (seed % 2 == 0 ? 20 : 300) * HR_NS_PER_S;
        const hr_ns start_ns = hr_region_faults_start(seed, lasts_ns);
        const int month = month_at(start_ns + 4 * HR_NS_PER_S);
        assert_int_equal(month_at(start_ns + lasts_ns - 5 * HR_NS_PER_S), (month + 1) % 12);
        months |= 1U << month;
    }
    assert_int_equal(months, 0xfff);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(seeds_draw_cuts_of_pairs_and_long_steps_of_a_region_either_way),
        cmocka_unit_test(clocks_that_must_stay_right_are_not_stepped),
        cmocka_unit_test(each_month_ends_in_some_run_and_always_while_clients_are_active),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
