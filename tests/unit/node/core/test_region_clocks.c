/* Whole regions whose clocks step, or are wrong from the start: three regions of two cores. */
#include "node/core/core_state.h"
#include "tests/unit/node/core/cap_cluster.h"

#define SECONDS(n) ((n) * HR_NS_PER_S)
#define DAYS(n) SECONDS((n) * HR_S_PER_DAY)

enum { AP, EU, US };

static void set_clocks(struct world *world, uint32_t region, int64_t off_ns)
{
    for (uint32_t i = 0; i < NODES_EACH; i++) {
        world->cluster.nodes[region * NODES_EACH + i].wall_off_ns = off_ns;
    }
}

static struct world *open_on_time(void)
{
    const struct setting setting = daily(900);
    struct world *world = open_with(1, &setting);
    for (uint32_t region = 0; region < REGIONS; region++) {
        set_clocks(world, region, 0);
    }
    idle(world, 1500);
    return world;
}

/* Every node of the region goes by a time that is so far from the true one. */
static void must_go_by(const struct world *world, uint32_t region, int64_t off_ns)
{
    for (uint32_t i = region * NODES_EACH; i < (region + 1) * NODES_EACH; i++) {
        const struct hr_wall wall = hr_core_wall(world->cluster.cores[i], cluster_now(&world->cluster, i));
        const int64_t expected_ns = world->cluster.now.wall.ns + off_ns;
        assert_in_range(wall.ns, expected_ns - MS(50), expected_ns + MS(50));
    }
}

/* The offset that the first node of `region` reports for the clocks of `subject`. */
static int64_t reported_s(const struct world *world, uint32_t region, uint32_t subject)
{
    const uint32_t node = region * NODES_EACH;
    const struct hr_clock_report report =
        hr_ownership_clock_report(hr_core_ownership(world->cluster.cores[node]), steady_of(world, node));
    for (uint32_t i = 0; i < report.count; i++) {
        if (strcmp(report.others[i].region, region_names[subject]) == 0) {
            return report.others[i].ahead_s;
        }
    }
    assert_string_equal(report.own.region, region_names[subject]);
    return report.own.ahead_s;
}

/* The length of the region's latest incident `clock_step`; 0 if it has none. */
static int64_t incident_s(const struct world *world, uint32_t region)
{
    const uint32_t node = region * NODES_EACH;
    const struct hr_estimates *estimates = world->cluster.cores[node]->estimates;
    struct hr_incident step;
    return hr_incidents_next(estimates->marks, estimates->region, HR_CAUSE_CLOCK_STEP, &(uint32_t){0}, &step)
               ? step.length_s
               : 0;
}

static void one_regions_step_is_held_and_reported(void **state)
{
    (void)state;
    static const int64_t steps_s[] = {32 * HR_S_PER_DAY, -32 * HR_S_PER_DAY, 11, -11};
    struct world *world = open_on_time();
    for (size_t i = 0; i < COUNT(steps_s); i++) {
        set_clocks(world, US, SECONDS(steps_s[i]));
        idle(world, 2000);
        must_go_by(world, US, 0);
        assert_int_equal(reported_s(world, US, US), steps_s[i]);
        assert_int_equal(reported_s(world, EU, US), steps_s[i]);
        assert_int_equal(reported_s(world, US, EU), 0);

        set_clocks(world, US, 0);
        idle(world, 500);
        assert_int_equal(reported_s(world, US, US), 0);
        assert_int_equal(reported_s(world, EU, US), 0);
    }
    close_world(world);
}

static void a_small_step_is_followed(void **state)
{
    (void)state;
    struct world *world = open_on_time();
    cut(world, US, true);
    set_clocks(world, US, SECONDS(9));
    idle(world, 300);
    must_go_by(world, US, SECONDS(9));
    close_world(world);
}

static void a_step_is_followed_once_half_of_the_others_show_it(void **state)
{
    (void)state;
    struct world *world = open_on_time();
    set_clocks(world, US, DAYS(32));
    world->cluster.nodes[EU * NODES_EACH].wall_off_ns = DAYS(32); /* one clock does not speak for its region */
    idle(world, 2000);
    must_go_by(world, US, 0);

    set_clocks(world, EU, DAYS(32) + SECONDS(5));
    idle(world, 500);
    must_go_by(world, US, DAYS(32));
    must_go_by(world, EU, DAYS(32) + SECONDS(5));
    must_go_by(world, AP, 0);

    set_clocks(world, AP, DAYS(32)); /* a correction, from its point of view */
    idle(world, 500);
    must_go_by(world, AP, DAYS(32));
    close_world(world);
}

static void a_region_that_is_cut_off_holds_a_step_until_it_hears_the_others(void **state)
{
    (void)state;
    struct world *world = open_on_time();
    cut(world, US, true);
    idle(world, 12000); /* gossip takes the others for dead */
    for (uint32_t region = 0; region < REGIONS; region++) {
        set_clocks(world, region, DAYS(1));
    }
    idle(world, 2000);
    must_go_by(world, US, 0);
    must_go_by(world, EU, DAYS(1));

    cut(world, US, false);
    idle(world, 8000);
    must_go_by(world, US, DAYS(1));
    assert_in_range(incident_s(world, US), HR_S_PER_DAY + 1, HR_S_PER_DAY + 11);
    assert_int_equal(incident_s(world, EU), 0);
    close_world(world);
}

static void nodes_that_restart_in_turn_keep_holding_a_step(void **state)
{
    (void)state;
    struct world *world = open_on_time();
    cut(world, US, true);
    set_clocks(world, US, DAYS(32));
    for (uint32_t i = US * NODES_EACH; i < NODES; i++) {
        crash_briefly(world, i, true);
        idle(world, 8000);
        must_go_by(world, US, 0);
    }
    close_world(world);
}

/* After a quick restart, a peer's heartbeat to the node's last run can arrive before any clock message. */
static void a_node_that_hears_heartbeats_first_does_not_serve_by_its_own_clock(void **state)
{
    (void)state;
    struct world *world = open_on_time();
    const uint32_t node = US * NODES_EACH + 1;
    set_clocks(world, US, DAYS(32));
    stop_cleanly(world, node);
    idle(world, 1000);
    world->cluster.loses_clocks = true;
    cluster_boot(&world->cluster, node);
    idle(world, 2000);
    world->cluster.loses_clocks = false;
    idle(world, 2000);
    must_go_by(world, US, 0);
    assert_int_equal(hr_ownership_wait_state(hr_core_ownership(world->cluster.cores[node])).reason, HR_WAIT_NONE);
    close_world(world);
}

#define CUSTOMERS 20

/* Returns the units that all customers have got. */
static uint64_t spend_all(struct world *world, uint32_t region)
{
    uint64_t units = 0;
    for (uint32_t i = 0; i < 12 * CUSTOMERS; i++) {
        units += spend(world, region, QUOTA, i % CUSTOMERS, 100) ? 100 : 0;
        idle(world, 20);
    }
    return units;
}

static uint64_t spend_everywhere(struct world *world)
{
    uint64_t units = spend_all(world, US);
    units += spend_all(world, EU);
    return units + spend_all(world, AP);
}

/* The node hears only other regions at first. Its peer cannot take over without it. */
static void restart_during_step(struct world *world)
{
    const uint32_t node = US * NODES_EACH;
    set_clocks(world, US, DAYS(30));
    world->cluster.is_link_cut[node + 1][node] = true;
    crash_briefly(world, node, true);
    idle(world, 4000);
    world->cluster.is_link_cut[node + 1][node] = false;
    idle(world, 10000);
}

static void a_node_that_awaits_the_time_ends_no_strict_count(void **state)
{
    (void)state;
    struct world *world = open_on_time();
    const uint64_t units = spend_everywhere(world);
    restart_during_step(world);
    assert_in_range(units + spend_all(world, US), 700 * CUSTOMERS, 900 * CUSTOMERS);
    close_world(world);
}

static void a_node_that_awaits_the_time_ends_no_forfeit(void **state)
{
    (void)state;
    struct world *world = open_on_time();
    const uint64_t units = spend_everywhere(world);
    idle(world, 20000);
    for (uint32_t i = US * NODES_EACH; i < NODES; i++) {
        crash_briefly(world, i, false);
    }
    idle(world, 20000);
    restart_during_step(world);
    assert_in_range(units + spend_all(world, US), 700 * CUSTOMERS, 900 * CUSTOMERS);
    close_world(world);
}

static void a_node_whose_steady_clock_jumps_returns_to_its_regions_time(void **state)
{
    (void)state;
    struct world *world = open_on_time();
    cut(world, US, true);
    idle(world, 4000);
    world->cluster.nodes[US * NODES_EACH].steady_off_ns += SECONDS(60);
    idle(world, 8000);
    must_go_by(world, US, 0);
    assert_int_equal(reported_s(world, US, US), 0);
    close_world(world);
}

static void a_node_that_is_left_alone_sees_that_a_step_was_undone(void **state)
{
    (void)state;
    struct world *world = open_on_time();
    set_clocks(world, US, DAYS(32));
    idle(world, 1500);
    stop_cleanly(world, US * NODES_EACH + 1);
    idle(world, 4000);
    assert_int_equal(reported_s(world, EU, US), 32 * HR_S_PER_DAY);

    set_clocks(world, US, 0);
    idle(world, 1500);
    assert_int_equal(reported_s(world, US, US), 0);
    assert_int_equal(reported_s(world, EU, US), 0);
    assert_int_equal(hr_ownership_clock_doubt(hr_core_ownership(world->cluster.cores[US * NODES_EACH])).off_ns, 0);
    close_world(world);
}

static void a_lone_node_holds_a_step_from_the_moment_that_it_serves(void **state)
{
    (void)state;
    struct world *world = open_on_time();
    const uint32_t node = US * NODES_EACH;
    stop_cleanly(world, node + 1);
    stop_cleanly(world, node);
    cluster_boot(&world->cluster, node);
    const struct hr_core *core = world->cluster.cores[node];
    for (uint32_t ms = 0; hr_ownership_wait_state(hr_core_ownership(core)).reason != HR_WAIT_NONE; ms++) {
        assert_true(ms < 10000);
        idle(world, 1);
    }

    set_clocks(world, US, DAYS(32));
    for (uint32_t ms = 0; ms < 500; ms++) {
        const int64_t true_ns = world->cluster.now.wall.ns;
        assert_in_range(hr_core_wall(core, cluster_now(&world->cluster, node)).ns, true_ns - MS(50), true_ns + MS(50));
        idle(world, 1);
    }
    assert_int_equal(reported_s(world, US, US), 32 * HR_S_PER_DAY);
    close_world(world);
}

static void a_region_that_starts_wrong_is_reported_and_can_be_corrected(void **state)
{
    (void)state;
    struct world *world = open_on_time();
    set_clocks(world, US, -SECONDS(300));
    for (uint32_t i = US * NODES_EACH; i < NODES; i++) {
        crash_briefly(world, i, true);
    }
    idle(world, 10000);
    must_go_by(world, US, -SECONDS(300));
    must_go_by(world, EU, 0);
    assert_int_equal(reported_s(world, EU, US), -300);
    assert_int_equal(reported_s(world, US, EU), 300);
    assert_int_equal(reported_s(world, US, US), 0);

    set_clocks(world, US, 0);
    idle(world, 500);
    must_go_by(world, US, 0);
    assert_int_equal(reported_s(world, EU, US), 0);
    close_world(world);
}

static void a_long_hold_is_an_incident_only_if_the_step_is_followed(void **state)
{
    (void)state;
    struct world *world = open_on_time();
    set_clocks(world, US, -DAYS(1));
    set_clocks(world, AP, DAYS(1));
    idle(world, 12000);
    set_clocks(world, EU, -DAYS(1));
    set_clocks(world, AP, 0);
    idle(world, 1000);
    assert_in_range(incident_s(world, US), HR_S_PER_DAY + 11, HR_S_PER_DAY + 14);
    assert_int_equal(incident_s(world, EU) + incident_s(world, AP), 0);
    close_world(world);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(one_regions_step_is_held_and_reported),
        cmocka_unit_test(a_small_step_is_followed),
        cmocka_unit_test(a_step_is_followed_once_half_of_the_others_show_it),
        cmocka_unit_test(a_region_that_is_cut_off_holds_a_step_until_it_hears_the_others),
        cmocka_unit_test(nodes_that_restart_in_turn_keep_holding_a_step),
        cmocka_unit_test(a_node_that_hears_heartbeats_first_does_not_serve_by_its_own_clock),
        cmocka_unit_test(a_node_that_awaits_the_time_ends_no_strict_count),
        cmocka_unit_test(a_node_that_awaits_the_time_ends_no_forfeit),
        cmocka_unit_test(a_node_whose_steady_clock_jumps_returns_to_its_regions_time),
        cmocka_unit_test(a_node_that_is_left_alone_sees_that_a_step_was_undone),
        cmocka_unit_test(a_lone_node_holds_a_step_from_the_moment_that_it_serves),
        cmocka_unit_test(a_region_that_starts_wrong_is_reported_and_can_be_corrected),
        cmocka_unit_test(a_long_hold_is_an_incident_only_if_the_step_is_followed),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
