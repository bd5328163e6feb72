/* A forwarded check comes back in compact form, unless a node of the region is too old for that. The client gets the
 * same answer either way. */
#include "gossip/swim/swim_state.h"
#include "tests/unit/node/core/route_cluster.h"

static const char limits_text[] = "limits:\n- {name: per-key, key: [key], rate: 5/h}\n";

static struct hr_params params = {.present = BIT(ATTRIBUTES), .attribute_count = 1};

/* Carries the one packet that a node has to send. Returns whether the name of a row's key is in it. */
static bool carry(struct cluster *cluster, uint32_t from, uint32_t to)
{
    struct hr_packet packet;
    assert_true(hr_core_next_packet(cluster->cores[from], cluster->now, &packet));
    bool has_keys = memmem(packet.bytes.at, packet.bytes.bytes, "remaining", 9) != NULL;
    hr_core_receive(cluster->cores[to], packet.bytes, cluster->now);
    return has_keys;
}

/* Asks a node that is not the owner. Returns whether the owner's answer was compact. */
static bool forward(struct cluster *cluster, uint32_t asked, uint32_t owner, uint64_t remaining)
{
    char bytes[64];
    struct hr_packer encoded = {.at = bytes, .room = sizeof(bytes)};
    hr_params_encode(&params, &encoded);
    const struct hr_call call = {.connection = 1, .method = HR_METHOD_CHECK, .params = hr_packer_bytes(&encoded)};
    cluster->answer = (struct hr_packer){.at = cluster->frame, .room = sizeof(cluster->frame)};
    assert_int_equal(hr_core_serve(cluster->cores[asked], &call, cluster->now, &cluster->answer), HR_SERVED_WAITING);
    (void)carry(cluster, asked, owner);
    bool has_keys = carry(cluster, owner, asked);
    run_until_quiet(cluster);
    assert_int_equal(last_decision(cluster)->row_count, 1);
    assert_int_equal(last_decision(cluster)->rows[0].remaining, remaining);
    return !has_keys;
}

static uint32_t find_owner(struct cluster *cluster)
{
    for (uint32_t i = 0;; i++) {
        uint32_t waited = cluster->waited;
        struct hr_params peek = params;
        peek.present |= BIT(PEEK);
        peek.peek = true;
        send_call(cluster, i, HR_METHOD_CHECK, &peek);
        assert_true(last_flag(cluster, HR_SPAN("allowed")));
        if (cluster->waited == waited) {
            return i;
        }
    }
}

static void only_a_region_at_level_two_sends_compact_answers(void **state)
{
    (void)state;
    static struct cluster cluster;
    params.attributes[0] = (struct hr_attribute){HR_SPAN("key"), HR_SPAN("k")};
    open_cluster(&cluster, NODES, limits_text, 1);
    uint32_t owner = find_owner(&cluster), asked = (owner + 1) % CORES_MAX;
    assert_true(forward(&cluster, asked, owner, 4));

    struct hr_members *members = &hr_core_swim(cluster.cores[asked])->members;
    members->all[(members->self + 1) % CORES_MAX].incarnation = hr_first_incarnation(1, 1);
    members->view++;
    assert_false(forward(&cluster, asked, owner, 3));
    close_cluster(&cluster);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(only_a_region_at_level_two_sends_compact_answers)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
