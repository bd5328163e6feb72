/* What one interval counts: by limit, and by route and key from a sample of the decisions. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/utf8.h"
#include "node/admin/dashboard/dashboard.h"

static struct hr_observers observers;
static struct hr_sampler sampler;
static struct hr_safe_attributes safe;

static int set_up(void **state)
{
    (void)state;
    memset(&observers, 0, sizeof(observers));
    memset(&sampler, 0, sizeof(sampler));
    safe = (struct hr_safe_attributes){1, {"route"}};
    hr_sampler_init(&sampler, &observers, &safe, &(struct hr_hash_key){0});
    return 0;
}

/* An admission by one counter. Returns whether it was observed. */
static bool decide(struct hr_attribute attribute, uint64_t counter)
{
    static const struct hr_limit limit = {.name = {"day", 3}};
    static struct hr_decision decision = {.allowed = true, .row_count = 1};
    const struct hr_observation observation = {
        .decision = &decision, .attributes = &attribute, .attribute_count = 1, .rate_ppm = sampler.rate_ppm};
    bool is_wanted = hr_observers_want_admission(&observers, hr_observers_draw(&observers));
    hr_observers_use_draw(&observers);
    decision.rows[0] = (struct hr_row){.limit = &limit, .allowed = true, .counter = {0, counter}};
    if (is_wanted) {
        observers.at[0].observe(observers.at[0].user, &observation);
    }
    return is_wanted;
}

static void a_hot_key_is_estimated_within_a_flood_from_few_observations(void **state)
{
    (void)state;
    for (int interval = 0; interval < 2; interval++) {
        uint32_t observed = 0;
        hr_counts_clear(&sampler.keys);
        for (uint64_t i = 0; i < 1000000; i++) {
            observed += decide((struct hr_attribute){HR_SPAN("user"), HR_SPAN("a")}, i % 4 == 0 ? 0 : i);
        }
        hr_counts_sort(&sampler.keys);
        assert_int_equal(sampler.keys.entries[0].id.lo, 0);
        assert_in_range(sampler.keys.entries[0].admitted, 200000, 300000);
        assert_in_range(observed, HR_SAMPLER_TARGET / 3, (interval == 0 ? 7 : 2) * HR_SAMPLER_TARGET);
        hr_sampler_begin_interval(&sampler);
    }
    hr_sampler_begin_interval(&sampler);
    assert_int_equal(sampler.rate_ppm, HR_PPM);
}

static void a_path_that_is_not_safe_is_hashed(void **state)
{
    (void)state;
    decide((struct hr_attribute){HR_SPAN("path"), HR_SPAN("/users/ann")}, 0);
    assert_int_equal(sampler.routes.entries[0].label_bytes, HR_HASHED_VALUE_BYTES);
    assert_int_equal(sampler.routes.entries[0].label[0], '#');
}

static void a_long_route_is_cut_between_characters(void **state)
{
    (void)state;
    char route[2 * HR_COUNT_LABEL_BYTES_MAX];
    for (size_t i = 0; i < sizeof(route); i++) {
        route[i] = "\xc3\xa4"[i % 2];
    }
    decide((struct hr_attribute){HR_SPAN("route"), {route, sizeof(route)}}, 0);
    const struct hr_count *entry = &sampler.routes.entries[0];
    assert_int_equal(entry->label_bytes, HR_COUNT_LABEL_BYTES_MAX - 1);
    assert_true(hr_utf8_is_valid((struct hr_span){entry->label, entry->label_bytes}));
}

static void limits_are_matched_by_name_and_ranked_by_denials(void **state)
{
    (void)state;
    struct hr_limit_tally before[] = {{"busy", .total = {10, 0, 0}},
                                      {"gone", .total = {5, 5, 0}},
                                      {"idle", .total = {7, 7, 0}},
                                      {"put-again", .total = {90, 0, 0}}};
    struct hr_limit_tally now[] = {{"put-again", .total = {3, 0, 0}},
                                   {"new", .total = {1, 0, 2}},
                                   {"idle", .total = {7, 7, 0}},
                                   {"busy", .total = {60, 0, 0}}};
    struct hr_tallies tallies = {now, 4};
    const struct hr_limit_tally *top[4];
    hr_tallies_subtract(&tallies, &(struct hr_tallies){before, 4});
    assert_int_equal(hr_tallies_top(&tallies, 4, top), 3);
    assert_int_equal(top[0]->recent.would_deny, 2);
    assert_int_equal(top[1]->recent.admitted, 50);
    assert_int_equal(top[2]->recent.admitted, 3);
    assert_int_equal(hr_tallies_top(&tallies, 1, top), 1);
    assert_string_equal(top[0]->name, "new");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(a_hot_key_is_estimated_within_a_flood_from_few_observations, set_up),
        cmocka_unit_test_setup(a_path_that_is_not_safe_is_hashed, set_up),
        cmocka_unit_test_setup(a_long_route_is_cut_between_characters, set_up),
        cmocka_unit_test(limits_are_matched_by_name_and_ranked_by_denials),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
