/* `members forget` in a region of three simulated nodes, in each order with the eviction and with restarts. */
#include "limiter/memory/estimates.h"
#include "tests/unit/chaos/sim/faulty_region.h"

#define LOST 2

static enum hr_err forget(const char *name)
{
    return hr_core_forget(region.nodes[0].sim.core, HR_SPAN("eu"), hr_span_of(name), region.now);
}

static void start(uint32_t node)
{
    assert_int_equal(hr_sim_node_start(&region.nodes[node].sim, &region.nodes[node].disk, region.now), HR_OK);
}

static uint32_t away_at(uint32_t node)
{
    return hr_core_journals(region.nodes[node].sim.core, region.now.steady).away;
}

/* The others then know the lost node only from their stores. */
static void restart_others(void)
{
    run_ms(300);
    for (uint32_t i = 0; i < LOST; i++) {
        run_ms(1);
        assert_int_equal(hr_sim_node_drain(&region.nodes[i].sim, &region.nodes[i].disk, true, region.now), HR_OK);
        crash(i);
    }
    start(0);
    start(1);
}

static void drop_between_others(uint32_t kinds)
{
    region.nodes[0].drops[1] = region.nodes[1].drops[0] = kinds;
}

static void lose_without_eviction(void)
{
    drop_between_others(KIND(OWNERSHIP));
    crash(LOST);
    run_ms(3000);
    assert_int_equal(away_at(0) + away_at(1), 0);
}

/* Of a counter that the lost node has neither owned nor copied. */
static enum hr_accuracy accuracy_from(uint32_t node, int64_t from_s)
{
    static struct hr_touches touches;
    struct hr_limiter *limiter = hr_shard_limiter(hr_core_shard(region.nodes[node].sim.core));
    const struct hr_request request = hr_params_request(&region.params, 0);
    assert_int_equal(hr_limiter_touches(limiter, &request, &touches), HR_OK);
    return hr_estimates_accuracy(hr_limiter_estimates(limiter),
                                 &(struct hr_figure){touches.at[0].counter, false, HR_LOSS_ANY, from_s, INT64_MAX});
}

/* The periods that have begun are marked, and later ones are not. */
static void assert_written_off(int64_t since_s, enum hr_accuracy accuracy)
{
    run_ms(5000);
    for (uint32_t i = 0; i < LOST; i++) {
        assert_int_equal(away_at(i), 0);
        assert_int_equal(accuracy_from(i, since_s), accuracy);
        assert_int_equal(accuracy_from(i, region.now.wall.ns / HR_NS_PER_S + 1), HR_ACCURACY_EXACT);
        assert_int_equal(hr_ownership_map(hr_core_ownership(region.nodes[i].sim.core))->count, 2);
    }
}

static int64_t forget_lost(void)
{
    assert_int_equal(forget(names[LOST]), HR_OK);
    return region.now.wall.ns / HR_NS_PER_S;
}

static void a_node_is_forgotten_before_its_eviction(void **state)
{
    (void)state;
    choose_at("monthly", 0, 1);
    lose_without_eviction();
    const int64_t at_s = forget_lost();
    run_ms(500);
    assert_true(accuracy_from(0, at_s) == HR_ACCURACY_LOSS && accuracy_from(1, at_s) == HR_ACCURACY_LOSS);
    drop_between_others(0);
    assert_written_off(at_s, HR_ACCURACY_LOSS);
}

static void the_others_restart_between_forgetting_and_eviction(void **state)
{
    (void)state;
    choose_at("monthly", 0, 1);
    lose_without_eviction();
    const int64_t at_s = forget_lost();
    restart_others();
    drop_between_others(0);
    assert_written_off(at_s, HR_ACCURACY_LOSS);
}

static void a_node_that_nobody_remembers_is_forgotten(void **state)
{
    (void)state;
    choose_at("monthly", 0, 1);
    crash(LOST);
    run_ms(3000);
    restart_others();
    run_ms(3000);
    assert_int_equal(away_at(0), 1);
    assert_int_equal(forget("eu-9"), HR_E_NOT_FOUND);
    assert_written_off(forget_lost(), HR_ACCURACY_BRIEF);
}

/* Nobody can tell how old its journal was. */
static void a_node_that_is_evicted_by_others_that_never_heard_it_is_a_loss(void **state)
{
    (void)state;
    choose_at("monthly", 0, 1);
    lose_without_eviction();
    restart_others();
    drop_between_others(0);
    run_ms(8000);
    assert_int_equal(away_at(0), 1);
    assert_written_off(forget_lost(), HR_ACCURACY_LOSS);
}

static void a_forgotten_node_that_has_returned_is_awaited_again(void **state)
{
    (void)state;
    choose_at("monthly", 0, 1);
    crash(LOST);
    run_ms(3000);
    assert_written_off(forget_lost(), HR_ACCURACY_BRIEF);
    start(LOST);
    run_ms(6000);
    crash(LOST);
    run_ms(3000);
    restart_others();
    run_ms(3000);
    assert_int_equal(away_at(0), 1);
    assert_int_equal(accuracy_from(0, region.now.wall.ns / HR_NS_PER_S), HR_ACCURACY_PENDING);
}

static void forgetting_a_node_that_has_left_cleanly_marks_nothing(void **state)
{
    (void)state;
    choose_at("monthly", 0, 1);
    while (!hr_sim_node_leave(&region.nodes[LOST].sim, region.now)) {
        run_ms(1);
    }
    run_ms(1);
    crash(LOST);
    run_ms(1000);
    (void)forget_lost();
    run_ms(1000);
    assert_int_equal(accuracy_from(0, 0), HR_ACCURACY_EXACT);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_node_is_forgotten_before_its_eviction),
        TEST(the_others_restart_between_forgetting_and_eviction),
        TEST(a_node_that_nobody_remembers_is_forgotten),
        TEST(a_node_that_is_evicted_by_others_that_never_heard_it_is_a_loss),
        TEST(a_forgotten_node_that_has_returned_is_awaited_again),
        TEST(forgetting_a_node_that_has_left_cleanly_marks_nothing),
    };
    region.limits_text = "limits: [{name: monthly, key: [monthly], algorithm: quota, quota: 3000/month}]";
    region.workers = 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
