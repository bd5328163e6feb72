/* When nodes found a region, and when they count as joined. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "tests/lib/region_sim.h"

static uint64_t regions_founded(const struct sim *sim)
{
    uint64_t count = 0;
    for (uint32_t i = 0; i < sim->node_count; i++) {
        count += sim->nodes[i].is_up ? hr_ownership_counts(sim->nodes[i].ownership, 0).founded : 0;
    }
    return count;
}

static bool has_joined(const struct sim_node *node)
{
    return hr_ownership_has_joined(node->ownership, node->fixture.now.steady);
}

static enum hr_standing standing_at(const struct sim_node *node)
{
    uint32_t member;
    return hr_ownership_standing(node->ownership, 5, node->fixture.now.steady, &member);
}

static void nodes_that_start_together_never_need_the_fallback(void **state)
{
    (void)state;
    struct sim *sim = region_new(1, 3);
    region_heal(sim);
    for (uint32_t step = 0; step < 300; step++) {
        region_run(sim, SIM_STEP_NS);
        for (uint32_t i = 0; i < 3; i++) {
            assert_int_not_equal(standing_at(&sim->nodes[i]), HR_STANDING_NOBODY);
            assert_false(step < 80 && has_joined(&sim->nodes[i])); /* the founder has no standby yet */
        }
    }
    assert_true(has_joined(&sim->nodes[0]) && has_joined(&sim->nodes[1]) && has_joined(&sim->nodes[2]));
    region_free(sim);
}

static void two_groups_that_meet_late_found_one_region(void **state)
{
    (void)state;
    struct sim *sim = region_new(1, 4);
    region_heal(sim);
    for (uint32_t pair = 0; pair < 16; pair++) {
        region_cut(sim, pair / 4, pair % 4, pair / 4 % 2 != pair % 2);
    }
    region_run(sim, SECONDS(2));
    region_heal(sim);
    assert_true(region_settle(sim, SECONDS(10)));
    assert_int_equal(regions_founded(sim), 1);
    region_free(sim);
}

static void a_silent_seed_of_any_node_delays_founding(void **state)
{
    (void)state;
    for (uint32_t node = 0; node < 2; node++) {
        struct sim *sim = region_new(1, 2);
        region_heal(sim);
        hr_ownership_note_seeds(sim->nodes[node].ownership, true);
        region_run(sim, HR_OWNERSHIP_ALONE_NS - MS(100));
        assert_int_equal(regions_founded(sim), 0);
        region_run(sim, MS(200));
        assert_int_equal(regions_founded(sim), 1);
        region_free(sim);
    }
}

static void a_pending_lookup_delays_founding(void **state)
{
    (void)state;
    struct sim *sim = region_new(1, 2);
    region_start(sim, 0);
    for (uint32_t second = 0; second < 6; second++) {
        region_run(sim, SECONDS(1));
        hr_ownership_extend_discovery(sim->nodes[0].ownership, sim->nodes[0].fixture.now.steady);
    }
    assert_int_equal(regions_founded(sim), 0);
    assert_int_equal(standing_at(&sim->nodes[0]), HR_STANDING_NOBODY);
    region_run(sim, HR_OWNERSHIP_ALONE_NS + MS(100));
    assert_true(has_joined(&sim->nodes[0]));
    region_free(sim);
}

static void a_restarted_node_has_not_joined_before_it_hears_every_owner(void **state)
{
    (void)state;
    struct sim *sim = region_new(1, 3);
    region_heal(sim);
    assert_true(region_settle(sim, SECONDS(10)));
    region_crash(sim, 0);
    region_cut(sim, 2, 0, true);
    region_start(sim, 0);
    region_run(sim, MS(300));
    assert_true(hr_ownership_counts(sim->nodes[0].ownership, sim->nodes[0].fixture.now.steady).has_lease);
    assert_false(has_joined(&sim->nodes[0]));
    region_heal(sim);
    region_run(sim, MS(300));
    assert_true(has_joined(&sim->nodes[0]));
    region_free(sim);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(nodes_that_start_together_never_need_the_fallback),
        cmocka_unit_test(two_groups_that_meet_late_found_one_region),
        cmocka_unit_test(a_silent_seed_of_any_node_delays_founding),
        cmocka_unit_test(a_pending_lookup_delays_founding),
        cmocka_unit_test(a_restarted_node_has_not_joined_before_it_hears_every_owner),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
