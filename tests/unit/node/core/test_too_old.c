/* A member below HR_PROTOCOL_LEVEL_MIN takes part in gossip, and in nothing else. */
#include "gossip/swim/swim_state.h"
#include "node/core/core_state.h"
#include "tests/unit/node/core/route_cluster.h"

static struct cluster cluster;

static struct hr_member *member_at(uint32_t core, uint64_t id)
{
    struct hr_members *members = &hr_core_swim(cluster.cores[core])->members;
    return &members->all[hr_members_find(members, id)];
}

static void it_stays_alive_and_is_out_of_contact(void **state)
{
    (void)state;
    open_cluster(&cluster, NODES, "limits:\n  - {name: q, key: key, quota: 9/day}\n", 1);
    const struct hr_members *members = hr_core_members(cluster.cores[0]);
    const uint64_t old = members->all[members->self].id;
    assert_true(hr_ownership_is_in_contact(hr_core_ownership(cluster.cores[1]), old, HR_NS_PER_S, cluster.now.steady));
    for (uint32_t i = 0; i < CORES_MAX; i++) {
        struct hr_member *member = member_at(i, old);
        member->incarnation = hr_first_incarnation(hr_generation_of(member->incarnation), HR_PROTOCOL_LEVEL_MIN - 1);
        hr_core_swim(cluster.cores[i])->members.view++;
    }
    for (uint32_t i = 0; i < 500; i++) {
        advance(&cluster, 10000);
    }
    for (uint32_t i = 1; i < CORES_MAX; i++) {
        const struct hr_members *own = hr_core_members(cluster.cores[i]);
        const hr_ns now = cluster.now.steady;
        assert_int_equal(member_at(i, old)->state, HR_MEMBER_ALIVE);
        assert_false(hr_ownership_is_in_contact(hr_core_ownership(cluster.cores[i]), old, HR_NS_PER_S, now));
        assert_false(
            hr_ownership_is_in_contact(hr_core_ownership(cluster.cores[0]), own->all[own->self].id, HR_NS_PER_S, now));
    }
    close_cluster(&cluster);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(it_stays_alive_and_is_out_of_contact)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
