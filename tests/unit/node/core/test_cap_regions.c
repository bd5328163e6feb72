/* Regions are added, reweighted, retired and lost, and disagree, while strict quotas are partly spent. */
#include "node/admin/admin.h"
#include "region/global/strict/keeper/cap_refusals.h"
#include "tests/lib/chosen_defect.h"
#include "tests/unit/node/core/cap_cluster.h"

#define TOTAL 301 /* odd, so that the base shares are rounded */
#define CUSTOMERS 40

enum { AP, EU, US };
#define WEIGHTS(ap, eu, us) ((const uint32_t[REGIONS]){ap, eu, us})

static uint64_t spent[CUSTOMERS];

static struct world *open_regions(uint64_t seed, const uint32_t weights[REGIONS])
{
    struct setting setting = daily(TOTAL);
    memcpy(setting.weights, weights, sizeof(setting.weights));
    memset(spent, 0, sizeof(spent));
    return open_with(seed, &setting);
}

static bool is_up(const struct world *world, uint32_t region)
{
    return world->cluster.cores[region * NODES_EACH] != NULL || world->cluster.cores[region * NODES_EACH + 1] != NULL;
}

/* A cost that fits in the quota without the reserves is never told to wait for longer than a loan can take. */
static bool charge(struct world *world, uint32_t region, uint32_t customer, uint64_t cost)
{
    uint64_t denied = world->denied[QUOTA];
    bool is_admitted = spend(world, region, QUOTA, customer, cost);
    bool is_within = spent[customer] + cost + TOTAL / 5 <= TOTAL;
    if (world->denied[QUOTA] > denied && is_within && world->row.retry_after_ms > HR_CAP_LEASE_NS / MS(1)) {
        fail_msg("customer %u has spent %llu, and must wait %lld ms for %llu in region %u", customer,
                 (unsigned long long)spent[customer], (long long)world->row.retry_after_ms, (unsigned long long)cost,
                 region);
    }
    spent[customer] += is_admitted ? cost : 0;
    assert_in_range(spent[customer], 0, TOTAL);
    return is_admitted;
}

/* Waits for a loan if need be. */
static void must_charge(struct world *world, uint32_t region, uint32_t customer, uint64_t cost)
{
    for (int tries = 0; !charge(world, region, customer, cost); tries++) {
        if (tries == 100) {
            fail_msg("customer %u has spent %llu, and is denied %llu in region %u, which holds %llu", customer,
                     (unsigned long long)spent[customer], (unsigned long long)cost, region,
                     (unsigned long long)world->row.region_remaining);
        }
        idle(world, 500);
    }
}

static uint64_t held_in(struct world *world, uint32_t region, int which, uint32_t customer)
{
    assert_true(spend(world, region, which, customer, 0));
    return world->row.is_shared ? world->row.region_remaining : world->row.remaining;
}

static uint64_t held(struct world *world, int which, uint32_t customer)
{
    uint64_t units = 0;
    for (uint32_t region = 0; region < REGIONS; region++) {
        units += is_up(world, region) ? held_in(world, region, which, customer) : 0;
    }
    return units;
}

/* What the running regions hold and what was admitted add up to the quota. */
#define assert_exact(world) assert_exact_at(world, __LINE__)
static void assert_exact_at(struct world *world, int line)
{
    for (uint32_t customer = 0; customer < CUSTOMERS; customer++) {
        uint64_t units = held(world, QUOTA, customer);
        if (units + spent[customer] != TOTAL) {
            fail_msg("line %d: customer %u has spent %llu, and has %llu left", line, customer,
                     (unsigned long long)spent[customer], (unsigned long long)units);
        }
    }
}

static void start(struct world *world, uint32_t index, const uint32_t weights[REGIONS])
{
    memcpy(world->weights[index], weights, sizeof(world->weights[index]));
    cluster_boot(&world->cluster, index);
}

static void restart(struct world *world, uint32_t index, const uint32_t weights[REGIONS])
{
    stop_cleanly(world, index);
    start(world, index, weights);
    idle(world, 4000);
}

static struct hr_cap_status status_of(const struct world *world, uint32_t index)
{
    struct hr_cap_status status;
    hr_cap_keeper_status(hr_core_caps(world->cluster.cores[index]), steady_of(world, index), &status);
    return status;
}

static void await_adoption(struct world *world)
{
    idle(world, 1000);
    for (uint32_t i = 0, ms = 0; i < NODES; i++) {
        for (; world->cluster.cores[i] != NULL && !is_settled(world, i); ms += 100) {
            if (ms > 90000) {
                fail_msg("node %u has not adopted epoch %u", i, status_of(world, i).epoch);
            }
            idle(world, 100);
        }
    }
}

/* Restarts the running nodes in turn. Between two, some customers spend, and all have exactly the rest. */
static void roll(struct world *world, const uint32_t weights[REGIONS])
{
    uint32_t last = NODES - 1;
    while (world->cluster.cores[last] == NULL) {
        last--;
    }
    for (uint32_t i = 0; i <= last; i++) {
        if (world->cluster.cores[i] == NULL) {
            continue;
        }
        restart(world, i, weights);
        for (uint32_t customer = 0; i != last && customer < 4; customer++) {
            assert_true(charge(world, EU, customer, 1));
        }
        if (i != last) {
            assert_exact(world);
        }
    }
}

static void start_region(struct world *world, uint32_t region, const uint32_t weights[REGIONS])
{
    start(world, region * NODES_EACH, weights);
    start(world, region * NODES_EACH + 1, weights);
    idle(world, 9000);
}

static void stop_region(struct world *world, uint32_t region)
{
    stop_cleanly(world, region * NODES_EACH);
    stop_cleanly(world, region * NODES_EACH + 1);
}

/* From nothing to everything, so that some customers are above every new base share. */
static void spend_in_one(struct world *world, uint32_t region)
{
    for (uint32_t customer = 0; customer < CUSTOMERS; customer++) {
        assert_true(charge(world, region, customer, customer * TOTAL / (CUSTOMERS - 1)));
    }
}

/* Some customers use up all base shares, and some borrow in each direction. */
static void spend_in_all(struct world *world)
{
    for (uint32_t customer = 0; customer < CUSTOMERS; customer++) {
        for (uint32_t region = 0; region < REGIONS; region++) {
            uint64_t share = is_up(world, region) ? held_in(world, region, QUOTA, customer) : 0;
            if (share > 0 && customer >= 4 && customer < 10 && customer % REGIONS == region) {
                must_charge(world, region, customer, share + 5);
            } else if (share > 0) {
                must_charge(world, region, customer, customer >= CUSTOMERS - 4 ? share : 10);
            }
        }
    }
    idle(world, 25000);
    assert_exact(world);
}

static void a_lone_region_gets_a_second_and_loses_it(void **state)
{
    (void)state;
    struct world *world = open_regions(1, WEIGHTS(ABSENT, 1, ABSENT));
    spend_in_one(world, EU);
    assert_true(spend(world, EU, BUCKET, 1, 200));
    roll(world, WEIGHTS(ABSENT, 1, 0));
    assert_exact(world);
    assert_int_equal(held(world, BUCKET, 1), TOTAL - 200);
    start_region(world, US, WEIGHTS(ABSENT, 1, 0));
    assert_exact(world);
    roll(world, WEIGHTS(ABSENT, 1, 1));
    await_adoption(world);
    assert_exact(world);
    assert_in_range(held_in(world, US, QUOTA, 5), TOTAL / 2, TOTAL / 2 + 1);
    assert_in_range(held(world, BUCKET, 1), TOTAL - 200, TOTAL - 199);
    for (uint32_t customer = 4; customer < 20; customer++) {
        must_charge(world, US, customer, 50);
    }

    roll(world, WEIGHTS(ABSENT, 1, 0));
    await_adoption(world);
    stop_region(world, US);
    assert_exact(world);
    roll(world, WEIGHTS(ABSENT, 1, ABSENT));
    assert_exact(world);
    assert_in_range(held(world, BUCKET, 1), TOTAL - 201, TOTAL - 199);
    roll(world, WEIGHTS(ABSENT, 1, ABSENT));
    assert_exact(world);
    close_world(world);
}

/* The node has its partitions back before a slow store has its first epoch. */
static void a_node_that_was_lone_denies_nothing_after_its_restart(void **state)
{
    (void)state;
    struct world *world = open_regions(35, WEIGHTS(ABSENT, 1, ABSENT));
    for (uint32_t index = 2; index <= 3; index++) {
        stop_cleanly(world, index);
        start(world, index, WEIGHTS(ABSENT, 1, 0));
        world->cluster.store_ns = STORE_NS + MS(20 * (index - 1));
        for (uint32_t ms = 0; ms < 4000; ms++) {
            world->customer = ms % 500;
            ask(world, 5 - index, QUOTA);
            cluster_step(&world->cluster);
        }
    }
    assert_int_equal(world->wants_share, 0);
    close_world(world);
}

/* Loose caps take it for a partition if another region does not count one whose weight is steady. */
static void the_weight_of_a_new_region_is_not_steady_before_it_has_an_epoch(void **state)
{
    (void)state;
    struct world *world = open_regions(1, WEIGHTS(ABSENT, 1, ABSENT));
    roll(world, WEIGHTS(ABSENT, 1, 0));
    start(world, US * NODES_EACH, WEIGHTS(ABSENT, 1, 1));
    const struct hr_cap_keeper *keeper = hr_core_caps(world->cluster.cores[US * NODES_EACH]);
    assert_int_equal(hr_cap_keeper_standing(keeper).steady, 1); /* eu, the first of the two */
    close_world(world);
}

static void a_region_that_stops_as_a_whole_converts_its_stores(void **state)
{
    (void)state;
    struct world *world = open_regions(2, WEIGHTS(ABSENT, 1, ABSENT));
    spend_in_one(world, EU);
    for (int round = 0; round < 3; round++) {
        stop_region(world, EU);
        start_region(world, EU, WEIGHTS(ABSENT, 1, round == 1 ? ABSENT : 0));
        assert_exact(world);
        assert_true(charge(world, EU, 1, 7));
    }
    close_world(world);
}

/* No node runs in between, so only the other region's stores can tell that the region is not new. */
static void a_region_that_loses_its_stores_while_the_other_is_stopped_forfeits(void **state)
{
    (void)state;
    struct world *world = open_regions(2, WEIGHTS(ABSENT, 1, 1));
    must_charge(world, US, 0, 10);
    stop_region(world, EU);
    end_boot(world, US * NODES_EACH, false);
    end_boot(world, US * NODES_EACH + 1, false);
    start_region(world, US, WEIGHTS(ABSENT, 1, 1));
    start_region(world, EU, WEIGHTS(ABSENT, 1, 1));
    await_adoption(world);
    assert_in_range(held(world, QUOTA, 0), TOTAL / 2, TOTAL - spent[0]);
    assert_int_equal(status_of(world, US * NODES_EACH).origin, HR_CAP_ORIGIN_OLD);
    close_world(world);
}

static void a_weight_waits_for_its_region(void **state)
{
    (void)state;
    struct world *world = open_regions(3, WEIGHTS(ABSENT, 1, ABSENT));
    spend_in_one(world, EU);
    roll(world, WEIGHTS(ABSENT, 1, 1));
    idle(world, 8000);
    assert_exact(world);
    assert_false(status_of(world, EU * NODES_EACH).is_adopted);
    start_region(world, US, WEIGHTS(ABSENT, 1, 1));
    await_adoption(world);
    assert_exact(world);
    close_world(world);
}

/* The first name goes and comes, so the numbers of the others change. */
static void one_region_of_three_is_retired_and_returns(void **state)
{
    (void)state;
    struct world *world = open_regions(4, WEIGHTS(1, 1, 1));
    spend_in_all(world);
    assert_true(spend(world, AP, BUCKET, 1, 60));
    roll(world, WEIGHTS(0, 1, 1));
    await_adoption(world);
    stop_region(world, AP);
    assert_exact(world);
    world->setting.weights[AP] = ABSENT;
    roll(world, WEIGHTS(ABSENT, 1, 1));
    await_adoption(world);
    assert_exact(world);
    assert_in_range(held(world, BUCKET, 1), 2 * (TOTAL / 3), TOTAL - 60); /* the restarts have not refilled it */
    for (uint32_t customer = 4; customer < 10; customer++) {
        uint32_t poorer = held_in(world, EU, QUOTA, customer) < held_in(world, US, QUOTA, customer) ? EU : US;
        must_charge(world, poorer, customer, held_in(world, poorer, QUOTA, customer));
        must_charge(world, poorer, customer, 1);
    }
    idle(world, 25000);
    roll(world, WEIGHTS(0, 1, 1));
    start_region(world, AP, WEIGHTS(0, 1, 1));
    roll(world, WEIGHTS(1, 1, 1));
    await_adoption(world);
    assert_exact(world);
    close_world(world);
}

static void lose_ap(struct world *world)
{
    end_boot(world, 0, false);
    end_boot(world, 1, false);
    struct hr_cap_keeper *keeper = hr_core_caps(world->cluster.cores[2]);
    assert_int_equal(hr_cap_keeper_remove_region(keeper, HR_SPAN("ap"), cluster_now(&world->cluster, 2)), HR_OK);
    await_adoption(world);
}

static void the_others_inherit_the_share_of_a_lost_region(void **state)
{
    (void)state;
    struct world *world = open_regions(5, WEIGHTS(1, 1, 1));
    must_charge(world, EU, 1, 200); /* partly borrowed from the region that is lost */
    must_charge(world, US, 2, 30);
    assert_true(spend(world, AP, QUOTA, 3, 30)); /* nobody else hears of it */
    idle(world, 1000);
    lose_ap(world);
    assert_exact(world);
    world->setting.weights[AP] = ABSENT;
    roll(world, WEIGHTS(1, 1, 1));
    roll(world, WEIGHTS(ABSENT, 1, 1));
    await_adoption(world);
    assert_exact(world);
    close_world(world);
}

/* Both others pay for the usage of the region that retires, so it returns some of that. Its counters are idle from
 * its return until the second removal, and afterwards it reports the returned units again. */
static void a_loan_arrives_once_after_a_return_and_a_second_removal(void **state)
{
    (void)state;
    struct world *world = open_regions(4, WEIGHTS(1, 1, 1));
    for (uint32_t customer = 4; customer < 10; customer++) {
        must_charge(world, AP, customer, 10 * (uint64_t)customer);
        if (customer % 2 == 1) {
            must_charge(world, US, customer, 110); /* partly borrowed */
        }
    }
    roll(world, WEIGHTS(0, 1, 1));
    await_adoption(world);
    stop_region(world, AP);
    world->setting.weights[AP] = ABSENT;
    roll(world, WEIGHTS(ABSENT, 1, 1));
    idle(world, 60000);
    roll(world, WEIGHTS(0, 1, 1));
    start_region(world, AP, WEIGHTS(0, 1, 1));
    roll(world, WEIGHTS(1, 1, 1));
    await_adoption(world);
    assert_exact(world);

    end_boot(world, US * NODES_EACH, false);
    end_boot(world, US * NODES_EACH + 1, false);
    struct hr_cap_keeper *keeper = hr_core_caps(world->cluster.cores[2]);
    assert_int_equal(hr_cap_keeper_remove_region(keeper, HR_SPAN("us"), cluster_now(&world->cluster, 2)), HR_OK);
    await_adoption(world);
    world->setting.weights[US] = ABSENT;
    uint64_t remaining[10];
    for (uint32_t customer = 4; customer < 10; customer++) {
        (void)held_in(world, EU, QUOTA, customer);
        remaining[customer] = world->row.remaining;
    }
    for (uint32_t index = 0; index < US * NODES_EACH; index++) {
        restart(world, index, WEIGHTS(1, 1, ABSENT));
    }
    for (uint32_t customer = 4; customer < 10; customer++) {
        (void)held_in(world, EU, QUOTA, customer);
        assert_int_equal(world->row.remaining, remaining[customer]); /* it still knows what was spent elsewhere */
        const uint64_t before = held(world, QUOTA, customer), cost = held_in(world, EU, QUOTA, customer);
        must_charge(world, EU, customer, cost); /* so it asks for a loan */
        idle(world, 10000);
        assert_int_equal(held(world, QUOTA, customer), before - cost);
    }
    close_world(world);
}

/* Asks a node as `region remove ap --lost` does. Returns its refusal, or "". */
static const char *ask_to_remove_ap(struct world *world, uint32_t index)
{
    static const struct hr_log log = {.level_min = HR_LOG_ERROR};
    static const struct hr_params params = {.name = {"ap", 2}};
    static char frame[512], text[HR_FAULT_BYTES_MAX + 1];
    struct hr_control control = {.log = &log, .worker_count = 1, .cores = {world->cluster.cores[index]}};
    struct hr_packer out = {.at = frame, .room = sizeof(frame)};
    struct hr_message message;
    struct hr_fault fault;
    hr_members_api_remove_region(&control, &params, 1, cluster_now(&world->cluster, index), &out);
    assert_int_equal(hr_message_decode(hr_packer_bytes(&out), &message), HR_OK);
    if (!hr_unpack_error(message.error, &fault)) {
        return "";
    }
    (void)snprintf(text, sizeof(text), "%.*s", (int)fault.bytes, fault.text);
    return text;
}

static void a_region_is_not_removed_while_one_of_its_nodes_runs(void **state)
{
    (void)state;
    struct world *world = open_regions(5, WEIGHTS(1, 1, 1));
    for (uint32_t i = EU * NODES_EACH; i < NODES; i++) {
        assert_non_null(strstr(ask_to_remove_ap(world, i), "the region ap is not lost"));
    }
    idle(world, 10000);
    assert_true(held_in(world, AP, QUOTA, 1) >= TOTAL / REGIONS);
    assert_exact(world);
    end_boot(world, 0, false);
    idle(world, 30000);
    assert_non_null(strstr(ask_to_remove_ap(world, 2), "the region ap is not lost: its node n1 is alive"));
    end_boot(world, 1, false);
    idle(world, 30000);
    assert_string_equal(ask_to_remove_ap(world, 2), "");
    await_adoption(world);
    assert_exact(world);
    close_world(world);
}

/* The reports are still in the lending state of one counter, and only in the stores for the others. */
static void what_a_lost_region_has_reported_stays_spent(void **state)
{
    (void)state;
    struct world *world = open_regions(24, WEIGHTS(1, 1, 1));
    for (uint32_t customer = 1; customer <= 3; customer++) {
        must_charge(world, AP, customer, customer == 1 ? 90 : held_in(world, AP, QUOTA, customer));
        idle(world, 2000);
        must_charge(world, AP, customer, held_in(world, AP, QUOTA, customer)); /* its loans would count as spent */
        idle(world, customer == 2 ? 30000 : 1000);
        if (customer == 2) {
            stop_region(world, US);
            start_region(world, US, WEIGHTS(1, 1, 1));
        }
    }
    uint64_t lent[4];
    for (uint32_t customer = 1; customer <= 3; customer++) {
        lent[customer] = held_in(world, AP, QUOTA, customer);
    }
    lose_ap(world);
    for (uint32_t customer = 1; customer <= 3; customer++) {
        assert_int_equal(held(world, QUOTA, customer), TOTAL - spent[customer] - lent[customer]);
    }
    close_world(world);
}

/* It lends most of its share to one region, borrows from the other, and reports what it spends of that loan. One
 * customer leaves some of the loan unspent. */
static void a_loan_that_a_lost_region_has_reported_as_spent_counts_once(void **state)
{
    (void)state;
    struct world *world = open_regions(24, WEIGHTS(1, 1, 1));
    stop_region(world, EU);
    for (uint32_t customer = 1; customer <= 2; customer++) {
        must_charge(world, US, customer, 170);
        idle(world, 2000);
        must_charge(world, US, customer, held_in(world, US, QUOTA, customer));
    }
    idle(world, 60000);
    start_region(world, EU, WEIGHTS(1, 1, 1));
    for (uint32_t customer = 1; customer <= 2; customer++) {
        must_charge(world, AP, customer, 70);
        idle(world, 2000);
        must_charge(world, AP, customer, held_in(world, AP, QUOTA, customer) - (customer == 2 ? 20 : 0));
    }
    idle(world, 30000);
    const uint64_t unspent[] = {0, held_in(world, AP, QUOTA, 1), held_in(world, AP, QUOTA, 2)};
    restart(world, EU * NODES_EACH, WEIGHTS(1, 1, 1));
    lose_ap(world);
    for (uint32_t customer = 1; customer <= 2; customer++) {
        assert_int_equal(held(world, QUOTA, customer), TOTAL - spent[customer] - unspent[customer]);
    }
    close_world(world);
}

static void restart_ap(struct world *world, const uint32_t weights[REGIONS])
{
    restart(world, AP * NODES_EACH, weights);
    restart(world, AP * NODES_EACH + 1, weights);
}

/* It pays for the usage of a region that retires, and has new rows when that region returns. From then on it reports
 * the payment as spent, while the other region still has it as a loan. */
static void what_a_lost_region_had_lent_under_an_earlier_boot_counts_once(void **state)
{
    (void)state;
    struct world *world = open_regions(24, WEIGHTS(1, 1, ABSENT));
    must_charge(world, EU, 5, 100);
    roll(world, WEIGHTS(1, 0, ABSENT));
    await_adoption(world);
    stop_region(world, EU);
    restart_ap(world, WEIGHTS(1, ABSENT, ABSENT));
    must_charge(world, AP, 5, 1);
    restart_ap(world, WEIGHTS(1, 0, ABSENT));
    must_charge(world, AP, 5, 59); /* more than its next base share allows, so it will report */
    start_region(world, EU, WEIGHTS(1, 0, ABSENT));
    restart_ap(world, WEIGHTS(1, 1, ABSENT));
    restart(world, EU * NODES_EACH, WEIGHTS(1, 1, ABSENT));
    restart(world, EU * NODES_EACH + 1, WEIGHTS(1, 1, ABSENT));
    await_adoption(world);
    must_charge(world, EU, 5, 100); /* it takes back most of what the other has borrowed since */
    idle(world, 30000);
    assert_exact(world);
    lose_ap(world);
    assert_int_equal(held(world, QUOTA, 5), TOTAL - spent[5]);
    close_world(world);
}

struct other_set {
    struct hr_limit limits[2];
    struct hr_limit_set set;
    alignas(64) char memory[1U << 16];
};

static const struct hr_limit_set *with_limit(const struct world *world, int which, uint64_t total,
                                             struct other_set *other)
{
    memcpy(other->limits, world->limits, sizeof(other->limits));
    other->limits[which].rule.capacity = total;
    assert_int_equal(hr_limit_set_build(&other->set, other->limits, 2, other->memory, sizeof(other->memory)), HR_OK);
    return &other->set;
}

static void reload(struct world *world, uint32_t region, const struct hr_limit_set *set)
{
    for (uint32_t i = region * NODES_EACH; i < (region + 1) * NODES_EACH; i++) {
        world->cluster.nodes[i].set = set;
        if (world->cluster.cores[i] != NULL) {
            assert_int_equal(hr_core_load(world->cluster.cores[i], set, cluster_now(&world->cluster, i)), HR_OK);
        }
    }
}

static void reload_all(struct world *world, const struct hr_limit_set *set)
{
    for (uint32_t region = 0; region < REGIONS; region++) {
        reload(world, region, set);
    }
}

static uint32_t dissenters(const struct world *world, uint32_t index, enum hr_cap_topic topic)
{
    return hr_cap_keeper_dissent(hr_core_caps(world->cluster.cores[index]), topic).count;
}

static void a_region_that_is_lost_with_a_change_of_its_own_leaves_its_share(void **state)
{
    static struct other_set other;
    (void)state;
    for (int is_raised = 0; is_raised < 2; is_raised++) {
        struct world *world = open_regions(5, WEIGHTS(1, 1, 1));
        must_charge(world, US, 2, 30);
        reload(world, AP, with_limit(world, QUOTA, is_raised ? TOTAL * 10 : TOTAL / 10, &other));
        idle(world, 3000);
        lose_ap(world);
        assert_exact(world);
        close_world(world);
    }
}

static void a_raise_on_one_node_does_not_take_effect_by_its_restart(void **state)
{
    static struct other_set other;
    (void)state;
    struct world *world = open_regions(5, WEIGHTS(1, 1, 1));
    const struct hr_limit_set *raised = with_limit(world, QUOTA, TOTAL * 10, &other);
    world->cluster.nodes[0].set = raised;
    assert_int_equal(hr_core_load(world->cluster.cores[0], raised, cluster_now(&world->cluster, 0)), HR_OK);
    idle(world, 3000);
    stop_cleanly(world, 0);
    idle(world, 8000);
    start(world, 0, WEIGHTS(1, 1, 1));
    idle(world, 15000);
    for (uint32_t customer = 0; customer < CUSTOMERS; customer++) {
        assert_in_range(held(world, QUOTA, customer), 1, TOTAL);
    }
    close_world(world);
}

static void a_typo_in_one_region_is_reported_and_undone(void **state)
{
    static struct other_set other;
    (void)state;
    struct world *world = open_regions(6, WEIGHTS(1, 1, 1));
    spend_in_all(world);
    for (int round = 0; round < 3; round++) {
        reload(world, EU, with_limit(world, QUOTA, round == 1 ? TOTAL * 10 : TOTAL / 10, &other));
        idle(world, 8000);
        assert_int_equal(dissenters(world, 0, HR_CAP_TOPIC_STRICT), NODES_EACH);
        assert_int_equal(dissenters(world, 0, HR_CAP_TOPIC_REGIONS), 0);
        assert_in_range(held(world, QUOTA, 0) + spent[0], 0, round == 1 ? TOTAL : TOTAL - 1);
        if (round == 2) {
            world->cluster.nodes[2].set = world->cluster.nodes[3].set = &world->cluster.set;
            restart(world, 2, WEIGHTS(1, 1, 1));
            restart(world, 3, WEIGHTS(1, 1, 1));
        } else {
            reload(world, EU, &world->cluster.set);
        }
        await_adoption(world);
        assert_int_equal(dissenters(world, 0, HR_CAP_TOPIC_STRICT), 0);
        assert_exact(world);
    }
    restart(world, 0, WEIGHTS(5, 1, 1));
    idle(world, 8000);
    assert_int_equal(dissenters(world, 2, HR_CAP_TOPIC_REGIONS), 1);
    assert_exact(world);
    close_world(world);
}

static void usage_above_a_lowered_quota_does_not_hold_up_new_weights(void **state)
{
    static struct other_set other;
    (void)state;
    struct world *world = open_regions(7, WEIGHTS(1, 1, 1));
    for (uint32_t region = 0; region < REGIONS; region++) {
        must_charge(world, region, 1, 70);
    }
    reload_all(world, with_limit(world, QUOTA, 150, &other));
    await_adoption(world);
    for (uint32_t i = 0; i < NODES; i++) {
        restart(world, i, WEIGHTS(0, 1, 1));
    }
    await_adoption(world);
    assert_int_equal(held(world, QUOTA, 1), 0);
    assert_int_equal(held(world, QUOTA, 2), 150);
    close_world(world);
}

static void usage_above_a_lowered_quota_survives_a_second_region(void **state)
{
    static struct other_set lower;
    (void)state;
    struct world *world = open_regions(7, WEIGHTS(ABSENT, 1, ABSENT));
    const struct hr_limit_set *original = world->cluster.nodes[EU * NODES_EACH].set;
    spend_in_one(world, EU);
    reload_all(world, with_limit(world, QUOTA, TOTAL / 10, &lower));
    restart(world, EU * NODES_EACH, WEIGHTS(ABSENT, 1, 0));
    restart(world, EU * NODES_EACH + 1, WEIGHTS(ABSENT, 1, 0));
    reload_all(world, original);
    await_adoption(world);
    assert_exact(world);
    close_world(world);
}

static void a_debt_that_a_lowered_quota_left_unpaid_is_paid_from_a_raise(void **state)
{
    static struct other_set lower;
    (void)state;
    struct world *world = open_regions(7, WEIGHTS(ABSENT, 1, 0));
    const struct hr_limit_set *original = world->cluster.nodes[EU * NODES_EACH].set;
    spend_in_one(world, EU);
    reload_all(world, with_limit(world, QUOTA, TOTAL / 10, &lower));
    await_adoption(world);
    for (uint32_t i = EU * NODES_EACH; i < NODES; i++) {
        restart(world, i, WEIGHTS(ABSENT, 1, 1));
    }
    await_adoption(world);
    idle(world, 60000); /* the counters are demoted */
    reload_all(world, original);
    await_adoption(world);
    assert_exact(world);
    close_world(world);
}

/* The denials promote the counters, so they are not sized again when the quota is raised. */
static void loose_usage_above_a_lowered_strict_quota_survives_a_raise(void **state)
{
    static struct other_set loose, lower;
    (void)state;
    struct world *world = open_regions(7, WEIGHTS(1, 1, 1));
    world->limits[QUOTA].cap = HR_CAP_LOOSE;
    reload_all(world, with_limit(world, QUOTA, TOTAL, &loose));
    world->limits[QUOTA].cap = HR_CAP_STRICT;
    await_adoption(world);
    for (uint32_t customer = 0; customer < 8; customer++) {
        assert_true(charge(world, EU, customer, 150 + 20 * customer));
    }
    idle(world, 8000);
    reload_all(world, with_limit(world, QUOTA, TOTAL / 10, &lower));
    await_adoption(world);
    for (uint32_t customer = 0; customer < 8; customer++) {
        assert_false(spend(world, customer % REGIONS, QUOTA, customer, 1));
    }
    idle(world, 500);
    reload_all(world, &world->cluster.set);
    await_adoption(world);
    for (uint32_t customer = 0; customer < 8; customer++) { /* the parts of two regions are rounded up */
        assert_in_range(held(world, QUOTA, customer) + spent[customer], TOTAL - 1, TOTAL);
    }
    close_world(world);
}

static void a_lower_cap_holds_while_an_earlier_change_waits(void **state)
{
    static struct other_set higher, lower;
    (void)state;
    struct world *world = open_regions(20, WEIGHTS(1, 1, 1));
    cut(world, AP, true);
    reload_all(world, with_limit(world, QUOTA, 600, &higher));
    idle(world, 2000);
    reload_all(world, with_limit(world, QUOTA, 150, &lower));
    idle(world, 100);
    assert_int_equal(held(world, QUOTA, 1), 150);
    cut(world, AP, false);
    await_adoption(world);
    assert_int_equal(held(world, QUOTA, 1), 150);
    close_world(world);
}

/* AP is cut off before the mistake, or at different stages of its adoption. */
static void a_lower_cap_is_undone_while_a_region_is_unreachable(void **state)
{
    static struct other_set lower;
    (void)state;
    for (int ms = 0; ms <= 60; ms += 20) {
        struct world *world = open_regions(22, WEIGHTS(1, 1, 1));
        spend_in_all(world);
        const uint64_t before = held_in(world, US, QUOTA, 0);
        reload(world, US, with_limit(world, QUOTA, TOTAL / 10, &lower));
        if (ms > 0) {
            reload_all(world, &lower.set);
            idle(world, ms);
        }
        cut(world, AP, true);
        idle(world, 8000);
        assert_in_range(held_in(world, US, QUOTA, 0), 0, TOTAL / 10);
        reload_all(world, &world->cluster.set);
        idle(world, 1000);
        assert_int_equal(held_in(world, US, QUOTA, 0), before);
        cut(world, AP, false);
        await_adoption(world);
        assert_exact(world);
        close_world(world);
    }
}

/* The node stops at different stages of the raise. */
static void a_node_that_was_stopped_does_not_use_a_raise_that_was_undone(void **state)
{
    static struct other_set higher;
    (void)state;
    for (int ms = 10; ms <= 1000; ms *= 10) {
        struct world *world = open_regions(21, WEIGHTS(1, 1, 1));
        reload_all(world, with_limit(world, QUOTA, 2 * TOTAL, &higher));
        idle(world, ms);
        stop_cleanly(world, 1);
        reload_all(world, &world->cluster.set);
        start(world, 1, WEIGHTS(1, 1, 1));
        idle(world, 1000);
        stop_cleanly(world, 0);
        start(world, 0, WEIGHTS(1, 1, 1));
        for (uint32_t turn = 0; turn < 800; turn++) {
            (void)charge(world, turn % REGIONS, turn / 80, 20);
            idle(world, 10);
        }
        await_adoption(world);
        close_world(world);
    }
}

static void a_node_that_left_does_not_hold_up_a_raise(void **state)
{
    static struct other_set higher, highest;
    (void)state;
    struct world *world = open_regions(22, WEIGHTS(1, 1, 1));
    stop_cleanly(world, 1);
    reload_all(world, with_limit(world, QUOTA, 600, &higher));
    await_adoption(world);
    assert_int_equal(held(world, QUOTA, 1), 600);

    stop_cleanly(world, 0); /* a whole region may come back with its stores, so it is waited for */
    reload_all(world, with_limit(world, QUOTA, 900, &highest));
    idle(world, 40000);
    assert_int_equal(held(world, QUOTA, 1), 400);
    close_world(world);
}

static void one_request_can_spend_most_of_what_is_left(void **state)
{
    (void)state;
    struct world *world = open_regions(23, WEIGHTS(ABSENT, 1, 1));
    for (uint32_t customer = 0; customer < 8; customer++) {
        must_charge(world, US, customer, 1 + 15 * customer);
        must_charge(world, EU, customer, TOTAL - spent[customer] - 10);
    }
    close_world(world);
}

static void a_large_request_is_served_while_other_regions_are_busy(void **state)
{
    (void)state;
    struct world *world = open_regions(25, WEIGHTS(1, 1, 1));
    for (uint32_t customer = 0; customer < 4; customer++) {
        int tries = 0;
        for (; tries == 0 || !charge(world, EU, customer, 190 + 10 * customer); tries++) {
            assert_in_range(tries, 0, 3);
            for (int i = 0; i < 5; i++) {
                (void)charge(world, i % 2 == 0 ? AP : US, customer, tries == 0 ? 4 : 1);
                idle(world, 100);
            }
        }
    }
    close_world(world);
}

/* A region asks for all that the others can lend, and another for a part of it while the units are on their way. */
static void units_in_transit_do_not_count_as_spent(void **state)
{
    (void)state;
    struct world *world = open_regions(26, WEIGHTS(1, 1, 1));
    for (uint32_t customer = 0; customer < 12; customer++) {
        must_charge(world, US, customer, 100);
        idle(world, 1000);
        (void)charge(world, EU, customer, 170);
        for (int i = 0; i < 40 && spent[customer] == 100; i++) {
            idle(world, 1 + customer * 2);
            (void)charge(world, i % 2 == 0 ? US : AP, customer, 140);
        }
    }
    close_world(world);
}

static void restart_all(struct world *world, const uint32_t weights[REGIONS])
{
    for (uint32_t i = 0; i < NODES; i++) {
        if (world->cluster.cores[i] != NULL) {
            restart(world, i, weights);
        }
    }
}

/* charge() checks the waits. Each customer asks once, so that none has a loan under way. */
static void a_moving_share_is_worth_a_short_wait(void **state)
{
    (void)state;
    for (uint64_t seed = 30; seed < 33; seed++) {
        struct world *world = open_regions(seed, WEIGHTS(ABSENT, 1, 1));
        for (uint32_t customer = 0; customer < CUSTOMERS; customer++) {
            must_charge(world, US, customer, 20 + customer);
        }
        restart_all(world, WEIGHTS(ABSENT, 1, 0));
        for (uint32_t turn = 0; turn < 1000; turn++) {
            uint32_t customer = turn % CUSTOMERS;
            uint64_t here = held_in(world, EU, QUOTA, customer);
            assert_in_range(world->row.remaining, TOTAL - spent[customer], TOTAL);
            if (seed > 30 && here + 1 < TOTAL - spent[customer]) {
                (void)charge(world, EU, customer, here + 1);
            }
            idle(world, 10);
        }
        close_world(world);
    }
}

/* Cuts ap off just before new weights begin. If it loads other limits then, it stays at the old weights. */
static void interrupt_a_change(struct world *world, const uint32_t weights[REGIONS], const struct hr_limit_set *in_ap)
{
    uint32_t before = status_of(world, 0).epoch;
    restart_all(world, weights);
    cut(world, AP, true);
    reload(world, AP, in_ap);
    idle(world, 4000);
    assert_true(status_of(world, 2).epoch > before && !status_of(world, 2).is_adopted);
}

static const struct hr_limit_set *with_new_names(const struct world *world, struct other_set *other)
{
    memcpy(other->limits, world->limits, sizeof(other->limits));
    other->limits[BUCKET].name = HR_SPAN("new-rate");
    other->limits[QUOTA].name = HR_SPAN("new-units");
    assert_int_equal(hr_limit_set_build(&other->set, other->limits, 2, other->memory, sizeof(other->memory)), HR_OK);
    return &other->set;
}

static void limits_change_while_new_weights_wait_for_a_region(void **state)
{
    static struct other_set lower, renamed;
    (void)state;
    struct world *world = open_regions(27, WEIGHTS(2, 1, 1));
    interrupt_a_change(world, WEIGHTS(1, 1, 2), with_limit(world, QUOTA, 200, &lower));
    reload_all(world, &lower.set);
    idle(world, 100);
    assert_int_equal(held_in(world, EU, QUOTA, 1), 50);

    reload_all(world, with_new_names(world, &renamed));
    idle(world, 100);
    for (int which = BUCKET; which <= QUOTA; which++) {
        assert_in_range(held_in(world, EU, which, 1), TOTAL / 4, TOTAL / 4 + 1);
        assert_in_range(held_in(world, US, which, 1), TOTAL / 4, TOTAL / 4 + 1);
    }
    uint64_t tokens = held_in(world, AP, BUCKET, 1);
    assert_in_range(tokens, TOTAL / 2, TOTAL / 2 + 1);
    assert_true(spend(world, AP, BUCKET, 1, tokens));
    assert_true(charge(world, AP, 1, held_in(world, AP, QUOTA, 1)));
    cut(world, AP, false);
    await_adoption(world);
    assert_exact(world);
    assert_in_range(held(world, BUCKET, 1), 0, TOTAL - tokens);
    close_world(world);
}

/* The raise waits for ap, so the quota stays in the epoch while eu lacks it and us asks for a loan. */
static void a_region_that_lacks_a_quota_for_a_moment_keeps_its_count(void **state)
{
    static struct other_set higher, without;
    (void)state;
    struct world *world = open_regions(36, WEIGHTS(1, 1, 1));
    cut(world, AP, true);
    reload_all(world, with_limit(world, QUOTA, 2 * TOTAL, &higher));
    idle(world, 500);
    assert_int_equal(hr_limit_set_build(&without.set, world->limits, 1, without.memory, sizeof(without.memory)), HR_OK);
    for (uint32_t customer = 0; customer < 8; customer++) {
        assert_true(charge(world, EU, customer, 70));
    }
    for (uint32_t customer = 0; customer < 8; customer++) {
        assert_false(charge(world, US, customer, 120));
    }
    idle(world, 20);
    reload(world, EU, &without.set);
    idle(world, 2000);
    reload(world, EU, &higher.set);
    idle(world, 500);
    for (uint32_t customer = 0; customer < 8; customer++) {
        assert_in_range(held_in(world, EU, QUOTA, customer), 0, TOTAL / 3 + 1 - 70);
    }
    reload_all(world, &world->cluster.set);
    cut(world, AP, false);
    await_adoption(world);
    assert_exact(world);
    close_world(world);
}

static void a_new_quota_waits_for_the_store(void **state)
{
    static struct other_set renamed;
    (void)state;
    struct world *world = open_regions(37, WEIGHTS(1, 1, 1));
    world->cluster.store_ns = STORE_NS + MS(20);
    reload_all(world, with_new_names(world, &renamed));
    for (uint32_t region = 0; region < REGIONS; region++) {
        assert_true(charge(world, region, 1, 5));
    }
    await_adoption(world);
    assert_exact(world);
    close_world(world);
}

/* The weights change once while the quota has another name, then twice, then not at all. */
static void a_quota_that_missed_new_weights_is_settled_when_it_returns(void **state)
{
    static struct other_set renamed;
    (void)state;
    struct world *world = open_regions(38, WEIGHTS(1, 4, 1));
    for (uint32_t customer = 0; customer < CUSTOMERS; customer++) {
        assert_true(charge(world, EU, customer, 1 + 5 * customer));
    }
    for (int round = 0; round < 3; round++) {
        reload_all(world, with_new_names(world, &renamed));
        await_adoption(world);
        for (int change = 0; change < (round + 1) % 3; change++) {
            restart_all(world, round == 0 ? WEIGHTS(1, 1, 4) : change == 0 ? WEIGHTS(1, 1, 1) : WEIGHTS(4, 0, 1));
            await_adoption(world);
        }
        idle(world, 2000);
        reload_all(world, &world->cluster.set);
        for (uint32_t turn = 0; turn < 200; turn++) {
            assert_in_range(held(world, QUOTA, turn % CUSTOMERS) + spent[turn % CUSTOMERS], 0, TOTAL);
            idle(world, 10);
        }
        await_adoption(world);
        idle(world, 15000); /* no repayment of an idle loan is in transit any more */
        assert_exact(world);
        for (uint32_t customer = 0; round == 0 && customer < CUSTOMERS; customer++) {
            assert_true(charge(world, US, customer, held_in(world, US, QUOTA, customer) / 2));
        }
    }
    close_world(world);
}

/* EU has borrowed from AP, for some customers more than its new base share covers. AP has reported customer 0. */
static void a_quota_that_missed_the_loss_of_a_region_is_settled_when_it_returns(void **state)
{
    static struct other_set without;
    (void)state;
    for (int keeps_name = 0; keeps_name < 2; keeps_name++) {
        struct world *world = open_regions(39, WEIGHTS(1, 1, 1));
        assert_int_equal(hr_limit_set_build(&without.set, world->limits, 1, without.memory, sizeof(without.memory)),
                         HR_OK);
        must_charge(world, AP, 0, held_in(world, AP, QUOTA, 0));
        idle(world, 2000);
        must_charge(world, AP, 0, held_in(world, AP, QUOTA, 0));
        for (uint32_t customer = 1; customer < CUSTOMERS; customer++) {
            must_charge(world, US, customer, 70);
            must_charge(world, EU, customer, 5 * customer);
        }
        idle(world, 25000);
        spent[0] += held_in(world, AP, QUOTA, 0); /* what it has borrowed counts as spent */
        reload_all(world, &without.set);
        await_adoption(world);
        idle(world, 2000);
        lose_ap(world);
        if (!keeps_name) {
            world->setting.weights[AP] = ABSENT;
            restart_all(world, WEIGHTS(ABSENT, 1, 1));
            await_adoption(world);
        }
        reload_all(world, &world->cluster.set);
        await_adoption(world);
        idle(world, 2000);
        assert_exact(world);
        close_world(world);
    }
}

static void a_region_that_missed_new_weights_does_not_seem_to_have_them(void **state)
{
    static struct other_set lower[2];
    (void)state;
    struct world *world = open_regions(27, WEIGHTS(2, 1, 1));
    interrupt_a_change(world, WEIGHTS(1, 1, 2), with_limit(world, BUCKET, TOTAL - 1, &lower[0]));
    reload(world, AP, with_limit(world, BUCKET, TOTAL - 2, &lower[1]));
    idle(world, 100);
    cut(world, AP, false);
    for (uint32_t turn = 0; turn < 100; turn++) {
        assert_in_range(held(world, QUOTA, turn), 0, TOTAL);
        idle(world, 100);
    }
    reload(world, AP, &world->cluster.set);
    await_adoption(world);
    assert_exact(world);
    close_world(world);
}

/* AP has spent its old share, twice its new one. It skips the epoch in which the others wait, for a later one with its
 * own limits. That does not mean that it has lowered to the skipped one, so US must not use its gain yet. */
static void a_region_that_skips_new_weights_does_not_seem_to_have_lowered(void **state)
{
    static struct other_set lower[2];
    (void)state;
    struct world *world = open_regions(27, WEIGHTS(2, 1, 1));
    for (uint32_t customer = 0; customer < CUSTOMERS; customer++) {
        assert_true(charge(world, AP, customer, TOTAL / 2));
    }
    interrupt_a_change(world, WEIGHTS(1, 1, 2), with_limit(world, BUCKET, TOTAL - 1, &lower[0]));
    const uint32_t skipped = status_of(world, US * NODES_EACH).epoch;
    cut(world, AP, false);
    idle(world, 10000); /* AP learns the new weights, but cannot join an epoch with other limits */
    assert_true(status_of(world, 0).epoch < skipped);
    reload(world, AP, with_limit(world, BUCKET, TOTAL - 2, &lower[1]));
    for (uint32_t turn = 0; turn < 1000; turn++) {
        assert_in_range(held(world, QUOTA, turn % CUSTOMERS) + spent[turn % CUSTOMERS], 0, TOTAL);
        idle(world, 10);
    }
    assert_true(status_of(world, 0).epoch > skipped);
    assert_int_equal(status_of(world, US * NODES_EACH).epoch, skipped);
    reload_all(world, &lower[1].set);
    await_adoption(world);
    assert_exact(world);
    close_world(world);
}

static void replace(struct world *world, uint32_t index)
{
    stop_cleanly(world, index);
    cluster_boot(&world->cluster, index);
    end_boot(world, index, false);
    cluster_boot(&world->cluster, index);
    idle(world, 9000);
    assert_true(hr_ownership_counts(hr_core_ownership(world->cluster.cores[index]), steady_of(world, index)).held > 0);
}

static void a_node_that_joins_during_a_change_waits_for_it(void **state)
{
    (void)state;
    struct world *world = open_regions(28, WEIGHTS(2, 1, 1));
    interrupt_a_change(world, WEIGHTS(1, 1, 2), &world->cluster.set);
    world->setting.weights[AP] = ABSENT; /* the seed is in eu */
    replace(world, 5);
    for (uint32_t customer = 0; customer < CUSTOMERS; customer++) {
        assert_in_range(held_in(world, US, QUOTA, customer), TOTAL / 4, TOTAL / 4 + 1);
    }
    cut(world, AP, false);
    await_adoption(world);
    assert_exact(world);
    close_world(world);
}

static void assert_buckets_hold(struct world *world, uint64_t tokens)
{
    for (uint32_t customer = 0; customer < CUSTOMERS; customer++) {
        assert_in_range(held(world, BUCKET, customer), tokens - 1, tokens); /* the shares are rounded */
    }
}

static void a_gained_burst_stays_empty_on_new_nodes_and_over_another_change(void **state)
{
    (void)state;
    struct world *world = open_regions(29, WEIGHTS(ABSENT, 3, 1));
    for (uint32_t customer = 0; customer < CUSTOMERS; customer++) {
        assert_true(spend(world, EU, BUCKET, customer, 150));
    }
    restart_all(world, WEIGHTS(ABSENT, 1, 1));
    await_adoption(world);
    assert_buckets_hold(world, TOTAL - 150);
    replace(world, 4);
    replace(world, 5);
    assert_buckets_hold(world, TOTAL - 150);
    restart_all(world, WEIGHTS(ABSENT, 1, 3));
    await_adoption(world);
    assert_buckets_hold(world, TOTAL - 150);
    close_world(world);
}

static void a_sliding_window_is_not_spent_twice_when_its_region_is_retired(void **state)
{
    (void)state;
    struct setting setting = daily(TOTAL);
    setting.rules[QUOTA] =
        (struct hr_rule){.algorithm = HR_SLIDING_WINDOW, .capacity = TOTAL, .rate = TOTAL, .period_ns = MS(60000)};
    memcpy(setting.weights, WEIGHTS(ABSENT, 1, 1), sizeof(setting.weights));
    setting.hot_max = 4 * CUSTOMERS; /* all can be returned at once */
    struct world *world = open_with(34, &setting);
    for (uint32_t customer = 0; customer < CUSTOMERS; customer++) {
        assert_true(spend(world, US, QUOTA, customer, 100));
    }
    restart_all(world, WEIGHTS(ABSENT, 1, 0));
    await_adoption(world);
    assert_true(world->cluster.now.steady - START_NS < MS(58000));
    for (uint32_t customer = 0; customer < CUSTOMERS; customer++) {
        assert_int_equal(held(world, QUOTA, customer), TOTAL - 100);
    }
    idle(world, 100000);
    stop_region(world, US);
    for (uint32_t customer = 0; customer < CUSTOMERS; customer++) {
        assert_int_equal(held(world, QUOTA, customer), TOTAL);
    }
    close_world(world);
}

/* Each customer spends a different amount in one region under a loose cap, which then becomes strict. */
static struct world *open_once_loose(struct hr_rule rule, const uint32_t weights[REGIONS])
{
    static struct other_set loose;
    struct setting setting = daily(TOTAL);
    setting.rules[QUOTA] = rule;
    memcpy(setting.weights, weights, sizeof(setting.weights));
    struct world *world = open_with(36, &setting);
    world->limits[QUOTA].cap = HR_CAP_LOOSE;
    reload_all(world, with_limit(world, QUOTA, TOTAL, &loose));
    world->limits[QUOTA].cap = HR_CAP_STRICT;
    await_adoption(world);
    for (uint32_t customer = 0; customer < CUSTOMERS; customer++) {
        spent[customer] = 30 + 6 * customer;
        assert_true(spend(world, US, QUOTA, customer, spent[customer]));
    }
    idle(world, 8000);
    reload_all(world, &world->cluster.set);
    await_adoption(world);
    return world;
}

/* Neither region, either, or both use a counter before the new weights. Another may first use it while they change. */
static void reweigh_loose_usage(struct world *world, const uint32_t weights[REGIONS], bool crashes)
{
    for (uint32_t customer = 0; customer < CUSTOMERS; customer++) {
        for (uint32_t region = EU; region <= US; region++) {
            if ((customer >> (region - EU) & 1) != 0 && held_in(world, region, QUOTA, customer) >= 10) {
                assert_true(spend(world, region, QUOTA, customer, 10));
                spent[customer] += 10;
            }
        }
    }
    restart_all(world, weights);
    while (is_settled(world, EU * NODES_EACH)) {
        idle(world, 10);
    }
    for (uint32_t customer = 0; customer < CUSTOMERS; customer += 5) {
        (void)held(world, QUOTA, customer);
    }
    if (crashes) {
        idle(world, 700);
        crash_briefly(world, EU * NODES_EACH, true);
        idle(world, 15000);
    }
    await_adoption(world);
}

/* The parts of the regions are rounded up. Units that are on their way between two regions are held by neither. */
static void assert_rest_is_held(struct world *world, uint64_t lost)
{
    for (uint32_t customer = 0; customer < CUSTOMERS; customer++) {
        for (uint32_t ms = 0; ms < 1000 && held(world, QUOTA, customer) + spent[customer] < TOTAL - 1 - lost;
             ms += 100) {
            idle(world, 100);
        }
        assert_in_range(held(world, QUOTA, customer) + spent[customer], TOTAL - 1 - lost, TOTAL);
    }
}

static void assert_loose_usage_counts_once(struct hr_rule rule)
{
    for (uint32_t regions = 2; regions <= 3; regions++) {
        struct world *world = open_once_loose(rule, regions == 2 ? WEIGHTS(ABSENT, 1, 0) : WEIGHTS(1, 1, 1));
        reweigh_loose_usage(world, regions == 2 ? WEIGHTS(ABSENT, 1, 1) : WEIGHTS(1, 4, 2), false);
        assert_rest_is_held(world, 0);
        close_world(world);
    }
}

static void loose_usage_of_a_quota_counts_once_under_new_weights(void **state)
{
    (void)state;
    assert_loose_usage_counts_once(daily(TOTAL).rules[QUOTA]);
}

static void loose_usage_of_a_sliding_window_counts_once_under_new_weights(void **state)
{
    (void)state;
    assert_loose_usage_counts_once((struct hr_rule){
        .algorithm = HR_SLIDING_WINDOW, .capacity = TOTAL, .rate = TOTAL, .period_ns = 86400 * HR_NS_PER_S});
}

static void loose_usage_that_new_weights_have_divided_counts_once_when_loose_again(void **state)
{
    static struct other_set loose;
    (void)state;
    struct world *world = open_once_loose(daily(TOTAL).rules[QUOTA], WEIGHTS(ABSENT, 1, 0));
    reweigh_loose_usage(world, WEIGHTS(ABSENT, 1, 1), false);
    world->limits[QUOTA].cap = HR_CAP_LOOSE;
    reload_all(world, with_limit(world, QUOTA, TOTAL, &loose));
    idle(world, 10000);
    for (uint32_t customer = 0; customer < CUSTOMERS; customer++) {
        assert_true(spend(world, EU + customer / 4 % 2, QUOTA, customer, 0));
        assert_int_equal(world->row.remaining + spent[customer], TOTAL);
    }
    close_world(world);
}

static void loose_usage_survives_a_crash_amid_new_weights(void **state)
{
    (void)state;
    struct world *world = open_once_loose(daily(TOTAL).rules[QUOTA], WEIGHTS(ABSENT, 1, 0));
    reweigh_loose_usage(world, WEIGHTS(ABSENT, 1, 1), true);
    assert_rest_is_held(world, TOTAL / 25);
    close_world(world);
}

static void a_region_gains_no_burst_that_it_spent_while_loose(void **state)
{
    (void)state;
    struct world *world = open_once_loose(daily(TOTAL).rules[BUCKET], WEIGHTS(ABSENT, 1, 1));
    uint64_t in_eu[CUSTOMERS];
    for (uint32_t customer = 0; customer < CUSTOMERS; customer++) {
        in_eu[customer] = held_in(world, EU, QUOTA, customer);
    }
    restart_all(world, WEIGHTS(ABSENT, 1, 3));
    idle(world, 6000);
    await_adoption(world);
    for (uint32_t customer = 0; customer < CUSTOMERS; customer++) {
        const uint64_t kept = hr_min(in_eu[customer], (uint64_t)TOTAL / 4);
        assert_in_range(held_in(world, US, QUOTA, customer) + in_eu[customer] + spent[customer], TOTAL - 2, TOTAL);
        assert_in_range(held_in(world, EU, QUOTA, customer), kept, kept + 1);
    }
    close_world(world);
}

static void loose_usage_above_a_lowered_quota_survives_new_weights_and_a_raise(void **state)
{
    static struct other_set lower;
    (void)state;
    struct world *world = open_once_loose(daily(TOTAL).rules[QUOTA], WEIGHTS(ABSENT, 1, 1));
    reload_all(world, with_limit(world, QUOTA, TOTAL / 3, &lower));
    await_adoption(world);
    for (uint32_t customer = 0; customer < CUSTOMERS; customer += 2) {
        (void)held(world, QUOTA, customer);
    }
    restart_all(world, WEIGHTS(ABSENT, 1, 3));
    idle(world, 6000);
    await_adoption(world);
    reload_all(world, &world->cluster.set);
    await_adoption(world);
    assert_rest_is_held(world, 0);
    close_world(world);
}

/* For some customers the new weights leave the part of one region as it is: first that of us, then that of ap. */
static void loose_usage_counts_once_after_new_weights_and_a_raise(void **state)
{
    static struct other_set higher;
    (void)state;
    for (int round = 0; round < 2; round++) {
        struct world *world = open_once_loose(daily(TOTAL).rules[QUOTA], WEIGHTS(1, 1, 1));
        restart_all(world, round == 0 ? WEIGHTS(1, 3, 2) : WEIGHTS(113, 68, 120));
        idle(world, 6000);
        await_adoption(world);
        reload_all(world, with_limit(world, QUOTA, 3 * TOTAL, &higher));
        await_adoption(world);
        for (uint32_t customer = 0; customer < CUSTOMERS; customer++) {
            assert_in_range(held(world, QUOTA, customer) + spent[customer], 3 * TOTAL - 1, 3 * TOTAL);
        }
        close_world(world);
    }
}

/* Customers spend all that they can while the weights change. */
static void the_bound_holds_while_weights_change(void **state)
{
    (void)state;
    for (uint64_t seed = 10; seed < 13; seed++) {
        struct world *world = open_regions(seed, WEIGHTS(2, 2, 1));
        const uint32_t *weights = seed % 2 == 0 ? WEIGHTS(0, 1, 4) : WEIGHTS(0, 5, 5);
        spend_in_all(world);
        restart_all(world, weights);
        for (int turn = 0; turn < 1500; turn++) {
            uint32_t region = (uint32_t)hr_rng_below(&world->cluster.rng, REGIONS);
            uint32_t customer = (uint32_t)hr_rng_below(&world->cluster.rng, CUSTOMERS);
            (void)charge(world, region, customer, hr_max(UINT64_C(1), held_in(world, region, QUOTA, customer)) / 2 + 1);
            idle(world, 10);
        }
        await_adoption(world);
        for (uint32_t customer = 0; customer < CUSTOMERS; customer++) {
            assert_in_range(held(world, QUOTA, customer) + spent[customer], 0, TOTAL);
        }
        close_world(world);
    }
}

/* Units that were in transit when their counter was demoted arrive once a region asks for more. */
static void spend_the_rest(struct world *world)
{
    for (uint32_t customer = 0; customer < CUSTOMERS; customer++) {
        for (uint32_t turn = 0; spent[customer] < TOTAL; turn++) {
            assert_in_range(turn, 0, 200);
            uint64_t here = held_in(world, turn % REGIONS, QUOTA, customer);
            idle(world, charge(world, turn % REGIONS, customer, hr_max(UINT64_C(1), here)) ? 0 : 200);
        }
    }
    assert_exact(world);
}

/* A region that is cut off at some stage of the change, and the others, each lower the bucket at times of their own. */
static void the_bound_holds_when_limits_change_amid_new_weights(void **state)
{
    static struct other_set slower[2];
    (void)state;
    for (uint64_t seed = 73; seed < 76; seed++) {
        struct world *world = open_regions(seed, WEIGHTS(2, 2, 1));
        uint32_t cut_off = (uint32_t)seed % REGIONS, cut_at = 80 + (uint32_t)hr_rng_below(&world->cluster.rng, 250);
        uint32_t loads_at[2 * REGIONS];
        for (uint32_t i = 0; i < 2 * REGIONS; i++) {
            loads_at[i] = 100 + i / REGIONS * 300 + (uint32_t)hr_rng_below(&world->cluster.rng, 300);
            (void)with_limit(world, BUCKET, TOTAL - 1 - i / REGIONS, &slower[i / REGIONS]);
        }
        for (uint32_t customer = 0; customer < CUSTOMERS; customer++) {
            assert_true(charge(world, customer % 2 == 0 ? AP : EU, customer, 1 + 2 * customer));
        }
        restart_all(world, seed % 2 == 0 ? WEIGHTS(0, 1, 4) : WEIGHTS(1, 1, 5));
        for (uint32_t turn = 0; turn < 1200; turn++) {
            cut(world, cut_off, turn >= cut_at && turn < cut_at + 400);
            for (uint32_t i = 0; i < 2 * REGIONS; i++) {
                if (turn == loads_at[i]) {
                    reload(world, i % REGIONS, &slower[i / REGIONS].set);
                }
            }
            uint32_t customer = (uint32_t)hr_rng_below(&world->cluster.rng, CUSTOMERS);
            assert_in_range(held(world, QUOTA, customer) + spent[customer], 0, TOTAL);
            (void)charge(world, turn % REGIONS, customer, held_in(world, turn % REGIONS, QUOTA, customer) / 4 + 1);
            idle(world, 10);
        }
        await_adoption(world);
        spend_the_rest(world);
        close_world(world);
    }
}

static void new_weights_wait_for_a_missing_quota_but_not_for_a_misspelt_one(void **state)
{
    static struct other_set without, misspelt;
    (void)state;
    struct world *world = open_regions(41, WEIGHTS(ABSENT, 1, 1));
    assert_int_equal(hr_limit_set_build(&without.set, world->limits, 1, without.memory, sizeof(without.memory)), HR_OK);
    assert_true(charge(world, US, 1, 100));
    reload_all(world, with_new_names(world, &misspelt));
    await_adoption(world);
    assert_true(spend(world, US, QUOTA, 1, 5));
    reload_all(world, &world->cluster.set);
    await_adoption(world);

    reload_all(world, &without.set);
    restart_all(world, WEIGHTS(ABSENT, 1, 0));
    idle(world, 20000);
    for (uint32_t i = EU * NODES_EACH; i < NODES; i++) {
        const struct hr_cap_keeper *keeper = hr_core_caps(world->cluster.cores[i]);
        assert_int_equal(hr_cap_keeper_standing(keeper).weights[1], 1);
        assert_true(hr_cap_keeper_refusals(keeper).holds_weights);
        assert_false(status_of(world, i).is_adopted);
    }

    reload_all(world, &world->cluster.set);
    await_adoption(world);
    stop_region(world, US);
    assert_exact(world);
    close_world(world);
}

static void new_weights_wait_until_both_of_two_missing_quotas_are_back(void **state)
{
    static struct other_set first, second, none;
    (void)state;
    struct setting setting = daily(TOTAL);
    setting.rules[BUCKET] = setting.rules[QUOTA];
    memcpy(setting.weights, WEIGHTS(ABSENT, 1, 1), sizeof(setting.weights));
    struct world *world = open_with(42, &setting);
    assert_int_equal(hr_limit_set_build(&first.set, world->limits, 1, first.memory, sizeof(first.memory)), HR_OK);
    assert_int_equal(hr_limit_set_build(&second.set, world->limits + 1, 1, second.memory, sizeof(second.memory)),
                     HR_OK);
    assert_int_equal(hr_limit_set_build(&none.set, world->limits, 0, none.memory, sizeof(none.memory)), HR_OK);
    for (uint32_t i = 0; i < 4 * CUSTOMERS; i++) {
        assert_true(spend(world, i % 2 == 0 ? EU : US, (int)(i / 2 % 2), i / 4, 5));
    }

    const struct hr_limit_set *const files[] = {&second.set, &none.set, &first.set};
    for (size_t i = 0; i < COUNT(files); i++) {
        reload_all(world, files[i]);
        idle(world, 5000);
    }
    restart_all(world, WEIGHTS(ABSENT, 1, 0));
    idle(world, 20000);
    assert_true(hr_cap_keeper_refusals(hr_core_caps(world->cluster.cores[US * NODES_EACH])).holds_weights);

    reload_all(world, &world->cluster.set);
    await_adoption(world);
    close_world(world);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_lone_region_gets_a_second_and_loses_it),
        cmocka_unit_test(a_node_that_was_lone_denies_nothing_after_its_restart),
        cmocka_unit_test(a_region_that_stops_as_a_whole_converts_its_stores),
        cmocka_unit_test(a_region_that_loses_its_stores_while_the_other_is_stopped_forfeits),
        cmocka_unit_test(a_weight_waits_for_its_region),
        cmocka_unit_test(the_weight_of_a_new_region_is_not_steady_before_it_has_an_epoch),
        cmocka_unit_test(one_region_of_three_is_retired_and_returns),
        cmocka_unit_test(a_region_that_is_lost_with_a_change_of_its_own_leaves_its_share),
        cmocka_unit_test(a_raise_on_one_node_does_not_take_effect_by_its_restart),
        cmocka_unit_test(the_others_inherit_the_share_of_a_lost_region),
        cmocka_unit_test(a_loan_arrives_once_after_a_return_and_a_second_removal),
        cmocka_unit_test(a_region_is_not_removed_while_one_of_its_nodes_runs),
        cmocka_unit_test(a_typo_in_one_region_is_reported_and_undone),
        cmocka_unit_test(usage_above_a_lowered_quota_does_not_hold_up_new_weights),
        cmocka_unit_test(usage_above_a_lowered_quota_survives_a_second_region),
        cmocka_unit_test(a_debt_that_a_lowered_quota_left_unpaid_is_paid_from_a_raise),
        cmocka_unit_test(loose_usage_above_a_lowered_strict_quota_survives_a_raise),
        cmocka_unit_test(a_lower_cap_holds_while_an_earlier_change_waits),
        cmocka_unit_test(a_lower_cap_is_undone_while_a_region_is_unreachable),
        cmocka_unit_test(a_node_that_was_stopped_does_not_use_a_raise_that_was_undone),
        cmocka_unit_test(a_node_that_left_does_not_hold_up_a_raise),
        cmocka_unit_test(one_request_can_spend_most_of_what_is_left),
        cmocka_unit_test(what_a_lost_region_has_reported_stays_spent),
        cmocka_unit_test(a_loan_that_a_lost_region_has_reported_as_spent_counts_once),
        cmocka_unit_test(what_a_lost_region_had_lent_under_an_earlier_boot_counts_once),
        cmocka_unit_test(a_large_request_is_served_while_other_regions_are_busy),
        cmocka_unit_test(units_in_transit_do_not_count_as_spent),
        cmocka_unit_test(a_moving_share_is_worth_a_short_wait),
        cmocka_unit_test(limits_change_while_new_weights_wait_for_a_region),
        cmocka_unit_test(a_region_that_lacks_a_quota_for_a_moment_keeps_its_count),
        cmocka_unit_test(a_new_quota_waits_for_the_store),
        cmocka_unit_test(a_quota_that_missed_new_weights_is_settled_when_it_returns),
        cmocka_unit_test(a_quota_that_missed_the_loss_of_a_region_is_settled_when_it_returns),
        cmocka_unit_test(a_region_that_missed_new_weights_does_not_seem_to_have_them),
        cmocka_unit_test(a_region_that_skips_new_weights_does_not_seem_to_have_lowered),
        cmocka_unit_test(a_node_that_joins_during_a_change_waits_for_it),
        cmocka_unit_test(a_gained_burst_stays_empty_on_new_nodes_and_over_another_change),
        cmocka_unit_test(a_sliding_window_is_not_spent_twice_when_its_region_is_retired),
        cmocka_unit_test(loose_usage_of_a_quota_counts_once_under_new_weights),
        cmocka_unit_test(loose_usage_of_a_sliding_window_counts_once_under_new_weights),
        cmocka_unit_test(loose_usage_that_new_weights_have_divided_counts_once_when_loose_again),
        cmocka_unit_test(loose_usage_survives_a_crash_amid_new_weights),
        cmocka_unit_test(a_region_gains_no_burst_that_it_spent_while_loose),
        cmocka_unit_test(loose_usage_above_a_lowered_quota_survives_new_weights_and_a_raise),
        cmocka_unit_test(loose_usage_counts_once_after_new_weights_and_a_raise),
        cmocka_unit_test(the_bound_holds_while_weights_change),
        cmocka_unit_test(the_bound_holds_when_limits_change_amid_new_weights),
        cmocka_unit_test(new_weights_wait_until_both_of_two_missing_quotas_are_back),
        cmocka_unit_test(new_weights_wait_for_a_missing_quota_but_not_for_a_misspelt_one),
    };
    choose_defect();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
