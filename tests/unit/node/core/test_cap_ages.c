/* A strict bucket that reaches another node late is as old there as at its owner. */
#include "region/global/strict/keeper/cap_keeper_state.h"
#include "tests/unit/node/core/cap_cluster.h"

#define LAG_MS 250

/* The only bucket in a node's ledger. */
static const struct hr_cap_entry *bucket_at(const struct world *world, uint32_t index)
{
    const struct hr_cap_keeper *keeper = hr_core_caps(world->cluster.cores[index]);
    for (uint32_t partition = 0; partition < HR_PARTITIONS; partition++) {
        const struct hr_cap_entry *entry = hr_cap_ledger_next(&keeper->ledger, partition, NULL);
        if (entry != NULL && entry->slot == HR_CAP_SLOT_BUCKET) {
            return entry;
        }
    }
    fail_msg("node %u has no bucket", index);
    return NULL;
}

static hr_ns floor_left_ns(const struct world *world, uint32_t index)
{
    return bucket_at(world, index)->bucket.floor.at - steady_of(world, index);
}

static void a_floor_that_was_held_up_ends_when_the_owners_does(void **state)
{
    (void)state;
    const struct setting setting = daily(3000);
    struct world *world = open_with(1, &setting);
    assert_true(spend(world, 0, BUCKET, 1, 1));
    idle(world, 500);
    const int64_t level = bucket_at(world, 0)->bucket.floor.level;

    world->cluster.lag_ns = MS(LAG_MS);
    (void)spend(world, 0, BUCKET, 1, 10); /* it is charged, even if the answer comes too late */
    idle(world, 4 * LAG_MS);
    const uint32_t partition = hr_partition_of(bucket_at(world, 0)->id);
    const uint32_t owner = hr_core_caps(world->cluster.cores[0])->partitions.holding[partition] == HR_HOLDING ? 0 : 1;
    const uint32_t standby = 1 - owner;
    assert_true(bucket_at(world, standby)->bucket.floor.level < level);
    assert_int_equal(bucket_at(world, standby)->bucket.floor.level, bucket_at(world, owner)->bucket.floor.level);

    /* Never earlier, or the standby would refill what the owner may still spend. */
    assert_in_range(floor_left_ns(world, standby) - floor_left_ns(world, owner), 0, MS(LAG_MS) / 10);
    close_world(world);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_floor_that_was_held_up_ends_when_the_owners_does),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
