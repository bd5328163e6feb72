/* Each kind of incident has its effect on a simulated cluster. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "chaos/sim/sim.h"
#include "tests/lib/chosen_defect.h"

#define ROOMY "limits: [{name: q, key: user, quota: 3000/month}]"
#define SPENT "limits: [{name: q, key: user, quota: 20/month}]"
#define LOOSE "limits: [{name: q, key: user, quota: 3000/month, scope: global, cap: loose}]"

struct result {
    struct hr_sim_counts counts;
    struct hr_sim_net_counts net;
    struct hr_comparison faults; /* the decisions while they last */
    struct hr_bill_tally usage;
};

/* For 50 s. */
static struct result run_cluster(uint64_t seed, struct hr_sim_shape shape, const char *limits_text,
                                 const char *schedule_text)
{
    struct hr_problem problem;
    struct hr_schedule schedule = {0};
    struct hr_sim_outcome outcome;
    struct hr_limits_file *limits = hr_limits_file_parse(hr_span_of(limits_text), "limits", &problem);
    assert_non_null(limits);
    struct hr_sim_options options = {.seed = seed,
                                     .shape = shape,
                                     .lasts_ns = 50 * HR_NS_PER_S,
                                     .rps = 100,
                                     .keys = 10,
                                     .flush_interval_ns = 100 * HR_NS_PER_MS,
                                     .workers = 1,
                                     .limits = limits};
    assert_true(hr_schedule_parse(&schedule, hr_span_of(schedule_text), "schedule", options.shape, &problem));
    options.has_operator = hr_schedule_has_actions(&schedule);
    assert_true(hr_sim_run(&options, &schedule, false, &outcome, &problem));
    if (outcome.first != HR_CHECK_COUNT) {
        fail_msg("%s: %s", schedule_text, outcome.verdicts[outcome.first].first);
    }
    const struct result result = {outcome.counts, outcome.net, outcome.central.all[HR_PHASE_FAULTS], outcome.usage};
    hr_sim_outcome_deinit(&outcome);
    hr_schedule_deinit(&schedule);
    hr_limits_file_free(limits);
    return result;
}

static struct result run_seed(uint64_t seed, const char *limits_text, const char *schedule_text)
{
    return run_cluster(seed, (struct hr_sim_shape){1, 3}, limits_text, schedule_text);
}

static struct result run(const char *limits_text, const char *schedule_text)
{
    return run_seed(1, limits_text, schedule_text);
}

static uint64_t undecided(struct result result)
{
    return result.counts.lost + result.counts.refused;
}

/* With a gap of 5 s the region has a majority again 5 s before the last node returns. */
static void a_region_serves_before_the_last_node_of_a_reboot_returns(void **state)
{
    (void)state;
    const struct result together = run(ROOMY, "15s 20s stop eu"), apart = run(ROOMY, "15s 20s reboot eu 5s");
    assert_int_equal(apart.counts.crashes, 0);
    assert_true(undecided(apart) > 500);
    assert_true(apart.faults.decided > together.faults.decided + 100);
}

static void a_power_loss_kills_every_node(void **state)
{
    (void)state;
    const struct result result = run(ROOMY, "15s 20s power-loss eu 5s");
    assert_int_equal(result.counts.crashes, 3);
    assert_true(result.faults.decided > 100);
}

static void a_dead_flow_loses_the_packets_of_one_connection(void **state)
{
    (void)state;
    const struct result gossip = run(ROOMY, "15s 10s dead-flow eu-1 eu-2");
    const struct result rpc = run(ROOMY, "15s 2s dead-flow-rpc eu-1 eu-2");
    assert_true(gossip.net.cut > 0);
    assert_int_equal(gossip.faults.decided - gossip.faults.admitted, 0);
    assert_true(rpc.net.cut > 0);
    assert_true(rpc.counts.degraded > gossip.counts.degraded);
}

static void a_dead_flow_ends_when_its_sender_restarts(void **state)
{
    (void)state;
    const struct result brief = run(ROOMY, "15s 3s dead-flow eu-1 eu-2\n16s 2s crash eu-1");
    const struct result outlasting = run(ROOMY, "15s 25s dead-flow eu-1 eu-2\n16s 2s crash eu-1");
    assert_int_equal(outlasting.net.cut, brief.net.cut);
}

static void congestion_makes_owners_late_and_loses_nothing_that_fits_the_queue(void **state)
{
    (void)state;
    const struct result fits = run(ROOMY, "15s 1s congest eu-1 eu-2 500");
    assert_true(fits.counts.degraded > run(ROOMY, "").counts.degraded);
    assert_int_equal(fits.net.cut + fits.net.lost + fits.net.refused, 0);
    assert_true(run(ROOMY, "15s 10s congest eu-1 eu-2 500").net.refused > 0);
}

static void no_batch_is_acknowledged_while_the_disks_hang(void **state)
{
    (void)state;
    const struct result ended = run(ROOMY, "0s 30s disk-hang eu"), endless = run(ROOMY, "0s 60s disk-hang eu");
    assert_int_equal(endless.counts.syncs + endless.counts.syncs_failed, 0);
    assert_true(ended.counts.syncs > 100);
    assert_int_equal(ended.counts.syncs_failed + ended.counts.batches_lost, 0);
}

static void only_a_restarted_node_decides_by_a_wrong_limits_file(void **state)
{
    (void)state;
    assert_int_equal(run(SPENT, "15s 20s limits-missing eu-1").faults.wrongly_admitted, 0);
    assert_true(
        run("limits: [{name: q, key: user, quota: 1000/month}]", "15s 20s limits-lower eu").faults.wrongly_denied >
        100);
}

static void a_lost_majority_forgets_counts_only_without_its_disks(void **state)
{
    (void)state;
    const struct result kept = run(SPENT, "15s 17s lose-majority eu"), wiped = run(SPENT, "15s 17s wipe-majority eu");
    assert_int_equal(kept.counts.crashes, 2);
    assert_int_equal(wiped.counts.crashes, 2);
    assert_true(kept.counts.degraded > 100);
    assert_true(wiped.counts.admitted > kept.counts.admitted);
}

/* Both majorities are away for 28 s. */
static void a_recovered_survivor_decides_before_the_new_nodes_start(void **state)
{
    (void)state;
    const struct result waits = run_seed(2, ROOMY, "5s 28s lose-majority eu");
    assert_true(run_seed(2, ROOMY, "5s 43s wipe-majority eu").counts.degraded < waits.counts.degraded * 2 / 3);
}

/* A run fails if a figure is a `loss` without a cause. */
static uint64_t figures_lost(const char *schedule_text)
{
    return run(ROOMY, schedule_text).usage.classes[HR_ACCURACY_LOSS].figures;
}

static void a_crash_before_the_store_has_recorded_the_run_is_a_loss(void **state)
{
    (void)state;
    assert_int_equal(figures_lost("16s 200ms crash eu-2\n18s 200ms crash eu-2"), 0);
    assert_true(figures_lost("15s 10s disk-slow eu-2 3000\n16s 200ms crash eu-2\n18s 200ms crash eu-2") > 0);
}

static void a_merge_that_stalls_loses_nothing(void **state)
{
    (void)state;
    assert_int_equal(figures_lost("10s 5s cut eu-1 eu\n13s 4s disk-hang eu-2"), 0);
    assert_int_equal(figures_lost("10s 5s cut eu-1 eu\n13s 20s disk-hang eu-2"), 0);
}

/* The other nodes restart, so that none remembers it. */
static void a_node_that_is_away_for_an_hour_by_the_clocks_is_a_loss(void **state)
{
    (void)state;
    assert_int_equal(figures_lost("15s 10s pause eu-1\n22s 100ms stop eu-2\n22s 100ms stop eu-3"), 0);
    assert_true(
        figures_lost("15s 10s pause eu-1\n17s 10s step-wall eu 7200000\n22s 100ms stop eu-2\n22s 100ms stop eu-3") > 0);
}

/* The judge accepts a mark of loss after a retirement, since a counter that is new meanwhile may get one. The other
 * region runs alone only once the retirement is rolled out, which takes over 20 s. */
static void a_retired_region_that_returns_leaves_the_usage_exact(void **state)
{
    (void)state;
    const struct result result = run_cluster(1, (struct hr_sim_shape){2, 2}, LOOSE, "5s 35s retire us");
    assert_true(result.usage.classes[HR_ACCURACY_EXACT].figures > 0);
    assert_int_equal(result.usage.classes[HR_ACCURACY_LOSS].figures, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_region_serves_before_the_last_node_of_a_reboot_returns),
        cmocka_unit_test(a_power_loss_kills_every_node),
        cmocka_unit_test(a_dead_flow_loses_the_packets_of_one_connection),
        cmocka_unit_test(a_dead_flow_ends_when_its_sender_restarts),
        cmocka_unit_test(congestion_makes_owners_late_and_loses_nothing_that_fits_the_queue),
        cmocka_unit_test(no_batch_is_acknowledged_while_the_disks_hang),
        cmocka_unit_test(only_a_restarted_node_decides_by_a_wrong_limits_file),
        cmocka_unit_test(a_lost_majority_forgets_counts_only_without_its_disks),
        cmocka_unit_test(a_recovered_survivor_decides_before_the_new_nodes_start),
        cmocka_unit_test(a_crash_before_the_store_has_recorded_the_run_is_a_loss),
        cmocka_unit_test(a_merge_that_stalls_loses_nothing),
        cmocka_unit_test(a_node_that_is_away_for_an_hour_by_the_clocks_is_a_loss),
        cmocka_unit_test(a_retired_region_that_returns_leaves_the_usage_exact),
    };
    choose_defect();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
