/* Backups and restores of one region of three, step by step as the commands send them. */
#include "node/core/backup/backup.h"
#include "tests/lib/chosen_defect.h"
#include "tests/unit/node/core/cap_cluster.h"

#define CUSTOMERS 40
#define QUOTA_UNITS 900
#define SHARE (QUOTA_UNITS / REGIONS)
#define EU 1
#define FIRST (EU * NODES_EACH)
#define ASKED (FIRST + 1) /* the one of the two that goes on alone */

struct backup {
    uint8_t records[HR_BACKUP_DATA_BYTES_MAX];
    size_t bytes;
    struct hr_wall ended_at;
};

static uint64_t generations[HR_BACKUP_PARTS];

static void attach(struct world *world)
{
    static uint8_t memory[NODES_EACH][1U << 20];
    struct hr_core_config config;
    assert_true(hr_core_backup_bytes() <= sizeof(memory[0]));
    memset(memory, 0, sizeof(memory));
    for (uint32_t i = FIRST; i < FIRST + NODES_EACH; i++) {
        cluster_describe(&world->cluster, i, &config);
        hr_core_attach_backup(world->cluster.cores[i], &config, memory[i - FIRST], cluster_now(&world->cluster, i));
    }
}

static struct world *open_daily(uint64_t seed)
{
    const struct setting setting = {
        .rules = {{.algorithm = HR_TOKEN_BUCKET, .capacity = QUOTA_UNITS, .rate = 1, .period_ns = 86400 * HR_NS_PER_S},
                  {.algorithm = HR_QUOTA, .unit = HR_DAY, .capacity = QUOTA_UNITS}},
        .weights = {1, 1, 1},
        .counters_max = 1000,
        .hot_max = 2 * CUSTOMERS,
    };
    struct world *world = open_with(seed, &setting);
    attach(world);
    return world;
}

static void spend_each(struct world *world, int which, uint64_t cost)
{
    for (uint32_t customer = 0; customer < CUSTOMERS; customer++) {
        for (int tries = 0; !spend(world, EU, which, customer, cost); tries++) { /* it may have to borrow */
            assert_true(tries < 20);
            run(world, MS(200), nothing, which);
        }
    }
}

static uint64_t left_in(struct world *world, uint32_t region, int which, uint32_t customer)
{
    assert_true(spend(world, region, which, customer, 0));
    return world->row.region_remaining;
}

static void assert_each_has(struct world *world, int which, uint64_t units)
{
    for (uint32_t customer = 0; customer < CUSTOMERS; customer++) {
        assert_int_equal(left_in(world, EU, which, customer), units);
    }
}

static struct hr_span send_step(struct world *world, struct hr_backup_step request)
{
    static uint8_t bytes[HR_BACKUP_STEP_BYTES_MAX];
    struct hr_core *core = world->cluster.cores[ASKED];
    const struct hr_span origin = hr_core_backup_origin(core, cluster_now(&world->cluster, ASKED)).payload;
    struct hr_span answer;
    for (uint32_t i = FIRST; i < FIRST + NODES_EACH; i++) { /* as a driver does; no limit is put here */
        struct hr_replicated_entry_version version;
        struct hr_span name, value;
        assert_false(world->cluster.cores[i] != NULL &&
                     hr_core_next_map_entry(world->cluster.cores[i], &name, &value, &version));
    }
    request.origin = hr_plain_hash(origin.at, origin.bytes, 0);
    assert_int_equal(
        hr_core_backup_step(core, hr_backup_step_encode(&request, bytes), cluster_now(&world->cluster, ASKED), &answer),
        HR_OK);
    return answer;
}

/* Repeats a request until its parts are finished, and collects the answers' data in `ret`. */
static void finish(struct world *world, struct hr_backup_step request, struct backup *ret)
{
    static uint64_t id;
    ret->bytes = 0;
    for (int tries = 0; hr_backup_parts_next(&request.parts, 0) < HR_BACKUP_PARTS; tries++) {
        struct hr_backup_step answer;
        assert_true(tries < 2000);
        request.id = ++id;
        struct hr_span bytes = send_step(world, request);
        for (int ms = 0; bytes.bytes == 0 && ms < 10; ms++) {
            (void)cluster_drain(&world->cluster, ASKED);
            cluster_step(&world->cluster);
            bytes = send_step(world, (struct hr_backup_step){HR_BACKUP_POLL, id, .data = HR_SPAN("")});
        }
        if (hr_backup_step_decode(bytes, &answer)) {
            memcpy(ret->records + ret->bytes, answer.data.at, answer.data.bytes);
            ret->bytes += answer.data.bytes;
            HR_BACKUP_EACH_PART (part, &answer.parts) {
                hr_backup_parts_set(&request.parts, part, false);
                generations[part] = answer.generation;
            }
        }
        (void)cluster_drain(&world->cluster, ASKED);
        cluster_step(&world->cluster);
    }
}

static struct hr_backup_step of_all_parts(enum hr_backup_op op)
{
    struct hr_backup_step request = {op, .data = HR_SPAN("")};
    hr_backup_parts_fill(&request.parts);
    return request;
}

static void back_up(struct world *world, struct backup *ret)
{
    finish(world, of_all_parts(HR_BACKUP_READ), ret);
    ret->ended_at.ns = world->cluster.now.steady + MS(5000); /* of the clock that is furthest ahead */
}

/* Returns the number of partitions that were forfeited before any reclaim. */
static size_t restore(struct world *world, const struct backup *backup, bool reclaims)
{
    static struct backup notes;
    struct hr_backup_step request = of_all_parts(HR_BACKUP_RESTORE), sync = of_all_parts(HR_BACKUP_SYNC);
    hr_backup_parts_set(&request.parts, HR_BACKUP_SETTINGS, false);
    request.data = (struct hr_span){(const char *)backup->records, backup->bytes};
    finish(world, request, &notes);
    assert_int_equal(notes.bytes, 0);
    sync.ended_at = backup->ended_at;
    finish(world, sync, &notes);
    size_t forfeited = notes.bytes / 9;
    for (uint32_t owner = 0; reclaims && owner < NODES_EACH; owner++) {
        request = (struct hr_backup_step){HR_BACKUP_RECLAIM, .ended_at = backup->ended_at, .data = HR_SPAN("")};
        for (uint32_t part = 0; part < HR_PARTITIONS; part++) {
            if (hr_ownership_holding(hr_core_ownership(world->cluster.cores[FIRST + owner]), part) == HR_HOLDING) {
                hr_backup_parts_set(&request.parts, part, true);
                request.generation = generations[part];
            }
        }
        finish(world, request, &notes);
        finish(world, sync, &notes);
    }
    return forfeited;
}

static void restart(struct world *world, uint32_t first, uint32_t count, bool keeps_disks)
{
    for (uint32_t i = first; i < first + count; i++) {
        end_boot(world, i, keeps_disks);
    }
    run(world, MS(11000), nothing, QUOTA);
    for (uint32_t i = first; i < first + count; i++) {
        cluster_boot(&world->cluster, i);
    }
    attach(world);
    run(world, MS(15000), nothing, QUOTA);
}

static void a_restore_into_a_region_that_has_lost_nothing_changes_nothing(void **state)
{
    (void)state;
    static struct backup backup;
    struct world *world = open_daily(1);
    spend_each(world, QUOTA, 100);
    spend_each(world, BUCKET, 100);
    back_up(world, &backup);
    spend_each(world, QUOTA, 20);
    assert_int_equal(restore(world, &backup, true), 0);
    assert_each_has(world, QUOTA, SHARE - 120);
    assert_each_has(world, BUCKET, SHARE - 100);
    close_world(world);
}

static void a_forfeit_ends_only_on_request_and_then_for_new_customers_and_standbys_too(void **state)
{
    (void)state;
    static struct backup backup;
    struct world *world = open_daily(2);
    spend_each(world, QUOTA, 100);
    back_up(world, &backup);
    restart(world, FIRST, NODES_EACH, false);
    assert_int_equal(restore(world, &backup, false), HR_PARTITIONS);
    assert_each_has(world, QUOTA, 0);
    (void)restore(world, &backup, true);
    assert_int_equal(restore(world, &backup, true), 0);
    end_boot(world, FIRST, false);
    run(world, MS(15000), nothing, QUOTA);
    assert_each_has(world, QUOTA, SHARE - 100);
    for (uint32_t customer = CUSTOMERS; customer < 2 * CUSTOMERS; customer++) {
        assert_int_equal(left_in(world, EU, QUOTA, customer), SHARE);
    }
    close_world(world);
}

/* What the region borrows and spends after the loss is not in the backup, so the two must add up. */
static void usage_before_and_after_the_loss_adds_up_to_the_quota(void **state)
{
    (void)state;
    static struct backup backup;
    struct world *world = open_daily(3);
    spend_each(world, QUOTA, 100);
    back_up(world, &backup);
    restart(world, FIRST, NODES_EACH, false);
    spend_each(world, QUOTA, 150);
    (void)restore(world, &backup, true);
    (void)restore(world, &backup, true);
    run(world, MS(70000), nothing, QUOTA); /* until nothing is in transit */
    for (uint32_t customer = 0; customer < CUSTOMERS; customer++) {
        uint64_t left = 0;
        for (uint32_t region = 0; region < REGIONS; region++) {
            left += left_in(world, region, QUOTA, customer);
        }
        assert_int_equal(left, QUOTA_UNITS - 250);
    }
    close_world(world);
}

static void a_new_cluster_gets_the_usage_and_keeps_it_through_a_crash(void **state)
{
    (void)state;
    static struct backup backup;
    struct world *world = open_daily(4);
    spend_each(world, QUOTA, 100);
    spend_each(world, BUCKET, 120);
    back_up(world, &backup);
    restart(world, 0, NODES, false);
    assert_each_has(world, QUOTA, SHARE);
    world->cluster.lag_ns = MS(3);
    assert_int_equal(restore(world, &backup, false), 0);
    world->cluster.lag_ns = 0;
    restart(world, FIRST, NODES_EACH, true);
    assert_each_has(world, QUOTA, SHARE - 100);
    assert_each_has(world, BUCKET, SHARE - 120);
    close_world(world);
}

static void a_backup_waits_for_the_next_owner(void **state)
{
    (void)state;
    static struct backup backup;
    struct world *world = open_daily(5);
    spend_each(world, QUOTA, 100);
    end_boot(world, FIRST, false);
    back_up(world, &backup);
    restart(world, 0, NODES, false);
    (void)restore(world, &backup, false);
    assert_each_has(world, QUOTA, SHARE - 100);
    close_world(world);
}

static void restart_eu_with(struct world *world, uint32_t us_weight)
{
    for (uint32_t i = FIRST; i < FIRST + NODES_EACH; i++) {
        world->weights[i][EU + 1] = us_weight;
    }
    restart(world, FIRST, NODES_EACH, true);
}

static void a_region_that_was_alone_since_the_backup_is_not_charged_twice(void **state)
{
    (void)state;
    static struct backup backup;
    struct setting setting = daily(QUOTA_UNITS);
    memcpy(setting.weights, (const uint32_t[]){ABSENT, 1, 0}, sizeof(setting.weights));
    struct world *world = open_with(6, &setting);
    attach(world);
    spend_each(world, QUOTA, 100);
    back_up(world, &backup);
    for (uint32_t i = FIRST + NODES_EACH; i < NODES; i++) {
        end_boot(world, i, false);
    }
    restart_eu_with(world, ABSENT);
    restart_eu_with(world, 0);
    assert_each_has(world, QUOTA, QUOTA_UNITS - 100);
    (void)restore(world, &backup, false);
    assert_each_has(world, QUOTA, QUOTA_UNITS - 100);
    close_world(world);
}

static void restored_loose_usage_reaches_the_other_regions(void **state)
{
    (void)state;
    static struct backup backup;
    struct world *world = open_daily(7);
    world->limits[QUOTA].cap = HR_CAP_LOOSE;
    assert_int_equal(hr_limit_set_build(&world->cluster.set, world->limits, 2, world->cluster.set_memory,
                                        hr_limit_set_bytes(world->limits, 2)),
                     HR_OK);
    restart(world, 0, NODES, false);
    spend_each(world, QUOTA, 100);
    back_up(world, &backup);
    restart(world, 0, NODES, false);
    (void)restore(world, &backup, false);
    idle(world, 5000);
    for (uint32_t customer = 0; customer < CUSTOMERS; customer++) {
        assert_true(spend(world, EU + 1, QUOTA, customer, 0));
        assert_int_equal(world->row.remaining, QUOTA_UNITS - 100);
    }
    close_world(world);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_restore_into_a_region_that_has_lost_nothing_changes_nothing),
        cmocka_unit_test(a_forfeit_ends_only_on_request_and_then_for_new_customers_and_standbys_too),
        cmocka_unit_test(usage_before_and_after_the_loss_adds_up_to_the_quota),
        cmocka_unit_test(a_new_cluster_gets_the_usage_and_keeps_it_through_a_crash),
        cmocka_unit_test(a_backup_waits_for_the_next_owner),
        cmocka_unit_test(a_region_that_was_alone_since_the_backup_is_not_charged_twice),
        cmocka_unit_test(restored_loose_usage_reaches_the_other_regions),
    };
    choose_defect();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
