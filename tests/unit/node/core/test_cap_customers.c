/* Strict caps with a counter for each customer: more of them than the cache (64) and the lending pool (16) hold. */
#include "tests/unit/node/core/cap_cluster.h"

#define CUSTOMERS 300
#define EU 1

static struct world *open_daily(uint64_t seed, uint64_t units)
{
    const struct setting setting = daily(units);
    return open_with(seed, &setting);
}

static uint64_t left_in(struct world *world, uint32_t region, int which, uint32_t customer)
{
    assert_true(spend(world, region, which, customer, 0));
    assert_true(world->row.is_shared);
    return world->row.region_remaining;
}

/* As a client that retries when it is told to wait a second or less. */
static uint64_t spend_all(struct world *world, uint32_t region, int which, uint32_t customer)
{
    uint64_t spent = 0;
    for (int denials = 0; denials < 4;) {
        if (spend(world, region, which, customer, 1)) {
            spent++;
            denials = 0;
        } else if (world->row.retry_after_ms > 1000) {
            break;
        } else {
            idle(world, world->row.retry_after_ms);
            denials++;
        }
    }
    return spent;
}

static uint32_t promoted(const struct world *world)
{
    uint32_t hot = 0;
    for (uint32_t i = 0; i < NODES; i++) {
        struct hr_cap_status status;
        hr_cap_keeper_status(hr_core_caps(world->cluster.cores[i]), steady_of(world, i), &status);
        hot += status.hot;
    }
    return hot;
}

static void restart_in_turn(struct world *world, uint32_t region)
{
    for (uint32_t index = region * NODES_EACH; index < (region + 1) * NODES_EACH; index++) {
        stop_cleanly(world, index);
        cluster_boot(&world->cluster, index);
        idle(world, 2500);
    }
}

static void each_spends(struct world *world, uint64_t cost)
{
    for (uint32_t customer = 0; customer < CUSTOMERS; customer++) {
        assert_true(spend(world, EU, (int)(customer % 2), customer, cost));
    }
}

static void each_has_left(struct world *world, uint64_t least, uint64_t most)
{
    for (uint32_t customer = 0; customer < CUSTOMERS; customer++) {
        assert_in_range(left_in(world, EU, (int)(customer % 2), customer), least, most);
        assert_int_equal(world->row.remaining, world->row.region_remaining + 200);
    }
}

static void counts_need_no_lending_state_and_are_exact_after_restarts(void **state)
{
    (void)state;
    struct world *world = open_daily(1, 300);
    each_spends(world, 1);
    each_spends(world, 4);
    assert_int_equal(promoted(world), 0);
    each_has_left(world, 95, 95);
    restart_in_turn(world, EU);
    each_has_left(world, 95, 95);
    each_spends(world, 5);
    stop_cleanly(world, 2);
    each_spends(world, 5);
    stop_cleanly(world, 3);
    cluster_boot(&world->cluster, 3);
    cluster_boot(&world->cluster, 2);
    idle(world, 3000);
    each_has_left(world, 85, 85);
    close_world(world);
}

static void a_crash_costs_only_what_was_reserved_ahead(void **state)
{
    (void)state;
    struct world *world = open_daily(2, 300);
    each_spends(world, 1);
    each_spends(world, 4);
    for (uint32_t index = 2; index < 4; index++) {
        crash_briefly(world, index, true);
        idle(world, 6000);
        for (uint32_t customer = CUSTOMERS; customer < CUSTOMERS + 40; customer++) {
            assert_int_equal(left_in(world, EU, (int)(customer % 2), customer), 100);
        }
    }
    each_has_left(world, 95 - 100 / 8, 95);
    close_world(world);
}

static void a_full_lending_pool_denies_nothing_of_the_own_share(void **state)
{
    (void)state;
    struct world *world = open_daily(3, 300);
    for (uint32_t customer = CUSTOMERS; customer < 2 * CUSTOMERS; customer++) {
        assert_false(spend(world, EU, (int)(customer % 2), customer, 101));
    }
    assert_true(promoted(world) >= NODES_EACH * HOT_MAX);
    each_spends(world, 99);
    each_spends(world, 1);
    close_world(world);
}

/* The flooded limit is logged, in memory, or in shadow. */
static void a_flood_refuses_only_its_own_new_keys_and_forfeits_nothing(void **state)
{
    (void)state;
    for (int kind = 0; kind < 3; kind++) {
        struct setting setting = daily(300);
        setting.counters_max = 400;
        setting.is_bucket_in_memory = kind == 1;
        setting.is_bucket_shadow = kind == 2;
        struct world *world = open_with(4, &setting);
        each_spends(world, 1);
        for (uint32_t key = 1000; key < 3000; key++) {
            (void)spend(world, EU, BUCKET, key, 1);
        }
        assert_true(setting.is_bucket_shadow ? world->errors == 0 : world->errors > 1500);
        for (uint32_t customer = 0; customer < (setting.is_bucket_shadow ? 150U : 15U); customer++) {
            assert_true(spend(world, EU, QUOTA, CUSTOMERS + customer, 1));
        }
        each_spends(world, 1);
        restart_in_turn(world, EU);
        each_has_left(world, 98, 98);
        close_world(world);
    }
}

static void a_denial_says_when_a_loan_comes_and_the_counter_is_demoted_afterwards(void **state)
{
    (void)state;
    struct world *world = open_daily(5, 300);
    uint64_t spent[2];
    for (int which = BUCKET; which <= QUOTA; which++) {
        assert_true(spend(world, EU, which, 7, 100));
        assert_false(spend(world, EU, which, 7, 10));
        assert_int_equal(world->row.remaining, 200);
        assert_in_range(world->row.retry_after_ms, 100, 1000);
        idle(world, world->row.retry_after_ms);
        assert_true(spend(world, EU, which, 7, 10));
        spent[which] = 110 + spend_all(world, EU, which, 7);
        assert_in_range(spent[which], 257, 300); /* all but the others' reserves */
        assert_true(world->row.retry_after_ms > 1000);
        assert_in_range(spent[which] + world->row.remaining, 296, 300);
    }
    assert_true(spend(world, EU, QUOTA, 8, 90));
    idle(world, 1000);
    assert_true(left_in(world, EU, QUOTA, 8) >= 100); /* borrowed ahead of need */
    idle(world, 45000);
    assert_int_equal(promoted(world), 0);
    restart_in_turn(world, EU);
    assert_int_equal(left_in(world, EU, QUOTA, 8), 100); /* an idle region keeps a base share */
    for (int which = BUCKET; which <= QUOTA; which++) {
        for (uint32_t region = 0; region < REGIONS; region++) {
            spent[which] += spend_all(world, region, which, 7);
        }
        assert_in_range(spent[which], 296, 300);
    }
    close_world(world);
}

static void assert_first_requests_pass(struct world *world, int which)
{
    for (uint32_t customer = 0; customer < 20; customer++) {
        for (uint32_t region = 0; region < REGIONS; region++) {
            assert_true(spend(world, region, which, customer, 1));
        }
    }
}

static void one_unit_for_each_region_admits_a_first_request_everywhere(void **state)
{
    (void)state;
    for (uint64_t units = 3; units <= 5; units += 2) {
        struct setting setting = daily(units);
        setting.weights[2] = units == 3 ? 10 : 1;
        struct world *world = open_with(units, &setting);
        for (int which = BUCKET; which <= QUOTA; which++) {
            assert_first_requests_pass(world, which);
            assert_int_equal(spend_all(world, EU, which, 0), units - 3);
            assert_int_equal(spend_all(world, EU, which, 99), units);
            assert_int_equal(spend_all(world, 0, which, 99), 0);
        }
        close_world(world);
    }
}

static void new_weights_do_not_hand_out_what_a_demoted_counter_has_spent(void **state)
{
    (void)state;
    struct world *world = open_daily(7, 300);
    assert_true(spend(world, EU, QUOTA, 1, 70));
    for (uint32_t i = 0; i < NODES; i++) {
        world->weights[i][0] = 8;
    }
    for (uint32_t region = 0; region < REGIONS; region++) {
        restart_in_turn(world, region);
    }
    idle(world, 10000);
    assert_true(is_settled(world, 0));
    uint64_t spent = 70;
    for (uint32_t region = 0; region < REGIONS; region++) {
        spent += left_in(world, region, QUOTA, 1);
    }
    assert_in_range(spent, 290, 300);
    close_world(world);
}

static void disturb(struct world *world)
{
    uint32_t victim = (uint32_t)hr_rng_below(&world->cluster.rng, NODES);
    for (uint32_t region = 0; region < REGIONS; region++) {
        cut(world, region, false);
    }
    idle(world, hr_rng_chance(&world->cluster.rng, 1, 5) ? 25000 : 5000); /* the former demotes counts */
    if (hr_rng_chance(&world->cluster.rng, 1, 2)) {
        stop_cleanly(world, victim);
    }
    crash_briefly(world, victim, hr_rng_chance(&world->cluster.rng, 3, 4));
    cut(world, (uint32_t)hr_rng_below(&world->cluster.rng, REGIONS), hr_rng_chance(&world->cluster.rng, 1, 3));
}

static void whatever_happens_no_customer_exceeds_a_cap(void **state)
{
    (void)state;
    for (uint64_t seed = 10; seed < 12; seed++) {
        uint64_t units = seed % 2 == 0 ? 60 : 5, spent[40] = {0}, all = 0;
        struct world *world = open_daily(seed, units);
        for (uint32_t i = 0; i < 1800; i++) {
            uint32_t customer = (uint32_t)hr_rng_below(&world->cluster.rng, 5 + i / 50);
            uint32_t region = hr_rng_chance(&world->cluster.rng, 2, 3)
                                  ? customer
                                  : (uint32_t)hr_rng_below(&world->cluster.rng, REGIONS);
            uint64_t cost = 1 + hr_rng_below(&world->cluster.rng, units / 5);
            cost *= spend(world, region % REGIONS, (int)(customer % 2), customer, cost);
            all += cost;
            spent[customer] += cost;
            if (spent[customer] > units) {
                fail_msg("seed %d, request %u: customer %u has spent %d", (int)seed, i, customer, (int)spent[customer]);
            }
            idle(world, 8);
            if (i % 300 == 150) {
                disturb(world);
            }
        }
        assert_true(all > 40 * units / 3);
        close_world(world);
    }
}

static void an_owner_that_answers_late_denies_nobody(void **state)
{
    (void)state;
    struct world *world = open_daily(1, 90);
    world->cluster.lag_ns = MS(15);
    for (uint32_t customer = 1; customer <= 20; customer++) {
        assert_true(spend(world, EU, (int)(customer % 2), customer, 1));
    }
    close_world(world);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_owner_that_answers_late_denies_nobody),
        cmocka_unit_test(counts_need_no_lending_state_and_are_exact_after_restarts),
        cmocka_unit_test(a_crash_costs_only_what_was_reserved_ahead),
        cmocka_unit_test(a_full_lending_pool_denies_nothing_of_the_own_share),
        cmocka_unit_test(a_flood_refuses_only_its_own_new_keys_and_forfeits_nothing),
        cmocka_unit_test(a_denial_says_when_a_loan_comes_and_the_counter_is_demoted_afterwards),
        cmocka_unit_test(one_unit_for_each_region_admits_a_first_request_everywhere),
        cmocka_unit_test(new_weights_do_not_hand_out_what_a_demoted_counter_has_spent),
        cmocka_unit_test(whatever_happens_no_customer_exceeds_a_cap),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
