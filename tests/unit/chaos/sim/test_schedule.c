#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "chaos/sim/plan/schedule.h"

static const struct hr_sim_shape shape = {3, 3};

static char *print(const struct hr_schedule *schedule)
{
    char *text = NULL;
    size_t bytes = 0;
    FILE *out = open_memstream(&text, &bytes);
    assert_non_null(out);
    hr_schedule_print(schedule, shape, out);
    assert_int_equal(fclose(out), 0);
    return text;
}

static struct hr_schedule draw(uint64_t seed, uint64_t strikes)
{
    struct hr_schedule schedule = {0};
    const struct hr_schedule_wish wish = {shape, 10 * HR_NS_PER_S, 900 * HR_NS_PER_S, seed, strikes};
    assert_int_equal(hr_schedule_draw(&schedule, &wish), HR_OK);
    return schedule;
}

static void what_is_drawn_lies_within_its_time_and_reads_back_from_its_text(void **state)
{
    (void)state;
    uint64_t seen = 0;
    for (uint64_t seed = 0; seed < 100; seed++) {
        struct hr_schedule schedule = draw(seed, HR_FAULT_MASK | HR_ACTION_MASK), again = {0};
        struct hr_problem problem;
        char *text = print(&schedule);
        if (!hr_schedule_parse(&again, hr_span_of(text), "text", shape, &problem)) {
            fail_msg("seed %llu: %s (%s)", (unsigned long long)seed, problem.what, problem.where);
        }
        char *text_again = print(&again);
        assert_string_equal(text, text_again);
        for (uint32_t i = 0; i < schedule.count; i++) {
            const struct hr_striking *striking = &schedule.all[i];
            bool is_new_region = striking->strike == HR_STRIKE_RETIRE && striking->from == 0;
            assert_true(striking->from >= 10 * HR_NS_PER_S || is_new_region);
            assert_true(striking->until <= 900 * HR_NS_PER_S);
            assert_true(striking->from <= striking->until);
            assert_true(i == 0 || schedule.all[i - 1].from <= striking->from);
            seen |= HR_STRIKE_BIT(striking->strike);
        }
        free(text);
        free(text_again);
        hr_schedule_deinit(&schedule);
        hr_schedule_deinit(&again);
    }
    assert_int_equal(seen, HR_FAULT_MASK | HR_ACTION_MASK);
}

static void only_what_is_wished_for_is_drawn(void **state)
{
    (void)state;
    struct hr_schedule schedule = draw(3, HR_STRIKE_BIT(HR_STRIKE_CRASH));
    assert_true(schedule.count > 0);
    for (uint32_t i = 0; i < schedule.count; i++) {
        assert_int_equal(schedule.all[i].strike, HR_STRIKE_CRASH);
    }
    hr_schedule_deinit(&schedule);
    schedule = draw(3, 0);
    assert_int_equal(schedule.count, 0);
    hr_schedule_deinit(&schedule);
}

static void operator_actions_leave_the_faults_of_a_seed_as_they_are(void **state)
{
    (void)state;
    for (uint64_t seed = 0; seed < 20; seed++) {
        struct hr_schedule faults = draw(seed, HR_FAULT_MASK), both = draw(seed, HR_FAULT_MASK | HR_ACTION_MASK);
        struct hr_schedule rest = {0};
        assert_false(hr_schedule_has_actions(&faults));
        assert_true(hr_schedule_has_actions(&both));
        for (uint32_t i = 0; i < both.count; i++) {
            if (both.all[i].strike < HR_FAULT_KINDS) {
                assert_int_equal(hr_schedule_add(&rest, &both.all[i]), HR_OK);
            }
        }
        char *text = print(&faults), *text_of_rest = print(&rest);
        assert_string_equal(text, text_of_rest);
        free(text);
        free(text_of_rest);
        hr_schedule_deinit(&faults);
        hr_schedule_deinit(&both);
        hr_schedule_deinit(&rest);
    }
}

static void incidents_leave_the_other_lines_of_a_seed_as_they_are(void **state)
{
    (void)state;
    uint32_t seeds_with_incidents = 0;
    for (uint64_t seed = 0; seed < 40; seed++) {
        struct hr_schedule others = draw(seed, (HR_FAULT_MASK & ~HR_INCIDENT_MASK) | HR_ACTION_MASK);
        struct hr_schedule all = draw(seed, HR_FAULT_MASK | HR_ACTION_MASK), rest = {0};
        for (uint32_t i = 0; i < all.count; i++) {
            if ((HR_STRIKE_BIT(all.all[i].strike) & HR_INCIDENT_MASK) == 0) {
                assert_int_equal(hr_schedule_add(&rest, &all.all[i]), HR_OK);
            }
        }
        seeds_with_incidents += all.count > rest.count;
        char *text = print(&others), *text_of_rest = print(&rest);
        assert_string_equal(text, text_of_rest);
        free(text);
        free(text_of_rest);
        hr_schedule_deinit(&others);
        hr_schedule_deinit(&all);
        hr_schedule_deinit(&rest);
    }
    assert_in_range(seeds_with_incidents, 10, 30);
}

static void starve_leaves_the_other_lines_of_a_seed_as_they_are(void **state)
{
    (void)state;
    const uint64_t kinds = HR_FAULT_MASK | HR_ACTION_MASK;
    uint32_t seeds_with_starve = 0;
    for (uint64_t seed = 0; seed < 40; seed++) {
        struct hr_schedule others = draw(seed, kinds & ~HR_STRIKE_BIT(HR_STRIKE_STARVE));
        struct hr_schedule all = draw(seed, kinds), rest = {0};
        for (uint32_t i = 0; i < all.count; i++) {
            if (all.all[i].strike != HR_STRIKE_STARVE) {
                assert_int_equal(hr_schedule_add(&rest, &all.all[i]), HR_OK);
            }
        }
        seeds_with_starve += all.count > rest.count;
        char *text = print(&others), *text_of_rest = print(&rest);
        assert_string_equal(text, text_of_rest);
        free(text);
        free(text_of_rest);
        hr_schedule_deinit(&others);
        hr_schedule_deinit(&all);
        hr_schedule_deinit(&rest);
    }
    assert_in_range(seeds_with_starve, 4, 16);
}

static void starve_becomes_short_pauses_of_all_nodes_of_its_place_and_some_overlap(void **state)
{
    (void)state;
    struct hr_schedule schedule = {0}, expanded;
    struct hr_problem problem;
    const hr_ns until = 30 * HR_NS_PER_S;
    uint32_t nodes = 0, overlaps = 0;
    assert_true(hr_schedule_parse(&schedule, HR_SPAN("5s 1s crash eu-1\n10s 20s starve us"), "text", shape, &problem));
    assert_int_equal(hr_schedule_expand(&schedule, shape, 1, 2 * until, &expanded), HR_OK);
    assert_int_equal(expanded.all[0].strike, HR_STRIKE_CRASH);
    assert_int_equal(expanded.all[1].from, 10 * HR_NS_PER_S);
    assert_in_range(expanded.all[expanded.count - 1].from, until - 400 * HR_NS_PER_MS, until - 1);
    for (uint32_t i = 1; i < expanded.count; i++) {
        const struct hr_striking *pause = &expanded.all[i];
        assert_int_equal(pause->strike, HR_STRIKE_PAUSE);
        assert_true(pause->until <= until);
        assert_in_range(pause->until - pause->from, pause->until == until ? 1 : 20 * HR_NS_PER_MS, 300 * HR_NS_PER_MS);
        nodes |= 1U << pause->places[0].index;
        overlaps += pause->from < pause[-1].until;
    }
    assert_int_equal(nodes, 1 << 3 | 1 << 4 | 1 << 5);
    assert_in_range(overlaps, expanded.count / 8, expanded.count / 2);
    hr_schedule_deinit(&expanded);
    hr_schedule_deinit(&schedule);
}

static void a_long_starve_ends_with_the_run_or_is_refused(void **state)
{
    (void)state;
    struct hr_schedule schedule = {0}, expanded;
    struct hr_problem problem;
    assert_true(hr_schedule_parse(&schedule, HR_SPAN("0s 300d starve all"), "text", shape, &problem));
    assert_int_equal(hr_schedule_expand(&schedule, shape, 1, 10 * HR_NS_PER_S, &expanded), HR_OK);
    assert_in_range(expanded.count, 30, 100);
    hr_schedule_deinit(&expanded);
    assert_int_equal(hr_schedule_expand(&schedule, shape, 1, INT64_MAX, &expanded), HR_E_TOO_MANY);
    hr_schedule_deinit(&expanded);
    hr_schedule_deinit(&schedule);
}

/* A bit for each second at which a node of `us` returns. Nodes of other regions must be spared. */
static uint64_t return_seconds(const char *line, uint64_t seed, uint32_t *ret_spared)
{
    struct hr_schedule schedule = {0};
    struct hr_problem problem;
    uint64_t seconds = 0;
    *ret_spared = 0;
    assert_true(hr_schedule_parse(&schedule, hr_span_of(line), "text", shape, &problem));
    for (uint32_t node = 0; node < shape.regions * shape.nodes; node++) {
        hr_ns at = hr_striking_returns_at(schedule.all, shape, seed, node);
        assert_true(hr_sim_region_of(shape, node) == 1 || at == schedule.all->from);
        *ret_spared += hr_sim_region_of(shape, node) == 1 && at == schedule.all->from;
        seconds |= at == schedule.all->from ? 0 : UINT64_C(1) << at / HR_NS_PER_S;
    }
    hr_schedule_deinit(&schedule);
    return seconds;
}

static void nodes_return_apart_from_a_reboot_and_one_of_three_outlives_a_majority(void **state)
{
    static const struct {
        const char *line;
        uint64_t seconds;
        uint32_t spared;
    } rows[] = {
        {"10s 10s reboot us 2s", 1 << 16 | 1 << 18 | 1 << 20, 0},
        {"10s 3s power-loss us 5s", 1 << 11 | 1 << 12 | 1 << 13, 0},
        {"5s 20s lose-majority us", 1 << 25, 1},
        {"5s 20s wipe-majority us", 1 << 10, 1},
        {"5s 20s crash us", 0, 3},
    };
    (void)state;
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        for (uint64_t seed = 0; seed < 5; seed++) {
            uint32_t spared;
            assert_int_equal(return_seconds(rows[i].line, seed, &spared), rows[i].seconds);
            assert_int_equal(spared, rows[i].spared);
        }
    }
}

static void a_line_says_where_and_when(void **state)
{
    (void)state;
    struct hr_schedule schedule = {0};
    struct hr_problem problem;
    const char *text = "# a comment\n\n 200 50 crash us-2 # another\n100\t10 loss eu all 500\r\n";
    assert_true(hr_schedule_parse(&schedule, hr_span_of(text), "text", shape, &problem));
    assert_int_equal(schedule.count, 2);
    const struct hr_striking *loss = &schedule.all[0], *crash = &schedule.all[1];
    assert_int_equal(loss->strike, HR_STRIKE_LOSS);
    assert_int_equal(loss->number, 500);
    assert_int_equal(loss->places[1].kind, HR_SIM_PLACE_ALL);
    assert_int_equal(crash->from, 200 * HR_NS_PER_MS);
    assert_int_equal(crash->until, 250 * HR_NS_PER_MS);
    assert_int_equal(crash->places[0].kind, HR_SIM_PLACE_NODE);
    assert_int_equal(crash->places[0].index, 4);
    hr_schedule_deinit(&schedule);
}

static void durations_percentages_and_regions_are_written_as_in_a_scenario(void **state)
{
    static const char *const rows[][2] = {
        {"12.5s 1m crash us-2", "12500 60000 crash us-2"},
        {"\xef\xbb\xbf"
         "0s 2s cut us",
         "0 2000 cut us eu\n0 2000 cut us ap"},
        {"# old Macs\r1s\xc2\xa0"
         "2s pause eu\r",
         "1000 2000 pause eu"},
        {"1s 2s cut us-1", "1000 2000 cut us-1 all"},
        {"1s 2s loss eu us 2.5%", "1000 2000 loss eu us 25000"},
        {"1s 2s delay eu us 1s", "1000 2000 delay eu us 1000"},
        {"1s 2s slow eu 5ms", "1000 2000 slow eu 5000"},
        {"1s 2s slow eu 300us", "1000 2000 slow eu 300"},
        {"1s 2s step-wall eu -1h", "1000 2000 step-wall eu -3600000"},
        {"1s 2s step-wall eu +1h", "1000 2000 step-wall eu 3600000"},
        {"1s 2s step-wall eu +250", "1000 2000 step-wall eu 250"},
        {"1s 2s step-wall eu 40d", "1000 2000 step-wall eu 3456000000"},
        {"1s 2s step-wall eu -40d", "1000 2000 step-wall eu -3456000000"},
        {"1s 2s drift eu -200ppm", "1000 2000 drift eu -200"},
    };
    (void)state;
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        char printed[2][256] = {"", ""};
        for (size_t form = 0; form < 2; form++) {
            struct hr_schedule schedule = {0};
            struct hr_problem problem;
            assert_true(hr_schedule_parse(&schedule, hr_span_of(rows[i][form]), "text", shape, &problem));
            FILE *out = fmemopen(printed[form], sizeof(printed[form]), "w");
            hr_schedule_print(&schedule, shape, out);
            assert_int_equal(fclose(out), 0);
            hr_schedule_deinit(&schedule);
        }
        assert_string_equal(printed[0], printed[1]);
    }
}

static void a_wrong_line_is_named(void **state)
{
    static const char *const rows[] = {
        "1",
        "1 2",
        "x 2 crash eu",
        "-1 2 crash eu",
        "1 -2 crash eu",
        "1 9999999999999999 crash eu",
        "1 2 crush eu",
        "1 2 crash",
        "1 2 crash eu us",
        "1 2 crash eu-4",
        "1 2 crash eu-0",
        "1 2 crash sa",
        "1 2 cut",
        "-1s 2s crash eu",
        "1s 2s loss eu 101%",
        "1s 2s loss eu 5s",
        "1s 2s delay eu 5%",
        "1 2 loss eu us",
        "1 2 loss eu us 0",
        "1 2 loss eu us 1e5",
        "1 2 loss eu us 99999999999",
        "1 2 drift eu 1001",
        "1 2 step-wall eu 3456000001",
        "1 2 step-wall eu -41d",
        "1 2 dead-flow eu us",
        "1 2 dead-flow eu-1",
        "1 2 dead-flow eu-1 eu-1",
        "1 2 dead-flow-rpc eu-1 us-1",
        "1 2 reboot eu-1 2s",
        "1 2 reboot eu",
        "1 2 lose-majority eu-1",
        "1s 15s wipe-majority eu",
        "1 2 retire eu-1",
        "1 2 weight all 2",
        "1 2 weight eu 0",
        "1 2 loss eu us 5 6",
        "1 2 loss eu us 5 6 7 8 9",
    };
    (void)state;
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        struct hr_schedule schedule = {0};
        struct hr_problem problem = {{0}, {0}};
        char text[128];
        (void)snprintf(text, sizeof(text), "1 2 pause all\n%s", rows[i]);
        if (hr_schedule_parse(&schedule, hr_span_of(text), "file", shape, &problem)) {
            fail_msg("row %zu was taken: %s", i, rows[i]);
        }
        assert_string_equal(problem.where, "file:2");
        hr_schedule_deinit(&schedule);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(what_is_drawn_lies_within_its_time_and_reads_back_from_its_text),
        cmocka_unit_test(only_what_is_wished_for_is_drawn),
        cmocka_unit_test(operator_actions_leave_the_faults_of_a_seed_as_they_are),
        cmocka_unit_test(incidents_leave_the_other_lines_of_a_seed_as_they_are),
        cmocka_unit_test(starve_leaves_the_other_lines_of_a_seed_as_they_are),
        cmocka_unit_test(starve_becomes_short_pauses_of_all_nodes_of_its_place_and_some_overlap),
        cmocka_unit_test(a_long_starve_ends_with_the_run_or_is_refused),
        cmocka_unit_test(nodes_return_apart_from_a_reboot_and_one_of_three_outlives_a_majority),
        cmocka_unit_test(a_line_says_where_and_when),
        cmocka_unit_test(durations_percentages_and_regions_are_written_as_in_a_scenario),
        cmocka_unit_test(a_wrong_line_is_named),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
