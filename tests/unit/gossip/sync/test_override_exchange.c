/* The table of run-time overrides, and its exchange among three nodes in virtual time. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/minmax.h"
#include "gossip/message/protocol_level.h"
#include "gossip/sync/table_exchange.h"
#include "limiter/override/override_table.h"
#include "tests/lib/chosen_defect.h"

#define S HR_NS_PER_S
#define YEAR (S * 365 * HR_S_PER_DAY)
#define NODES 3
#define STEP_NS (20 * HR_NS_PER_MS)
#define NONE UINT64_MAX

static struct node {
    struct hr_override_table table;
    struct hr_table_exchange exchange;
    struct hr_outbox outbox;
    hr_ns skew_ns;
    bool is_cut;
    void *memory;
} nodes[NODES];

static struct hr_member all[NODES];
static struct hr_rng rng;
static uint64_t loss_percent, sent_bytes, largest_turn_bytes;
static hr_ns now;

static struct hr_wall wall_of(const struct node *node)
{
    return (struct hr_wall){now + node->skew_ns};
}

static void lay_out(struct node *node, struct hr_bump *bump)
{
    hr_outbox_init(&node->outbox, 8U << 20, bump);
    hr_override_table_init(&node->table, bump);
    hr_table_exchange_init(&node->exchange, &node->table.table, HR_PEER_MESSAGE_OVERRIDES, &node->outbox,
                           hr_rng_next(&rng), bump);
}

static void wipe(struct node *node)
{
    struct hr_bump measure = {0};
    free(node->memory);
    *node = (struct node){0};
    lay_out(node, &measure);
    node->memory = calloc(1, measure.taken + 64);
    lay_out(node, &(struct hr_bump){.at = (uint8_t *)node->memory + -(uintptr_t)node->memory % 64});
    node->exchange.first_asks = 3;
}

static int set_up(void **state)
{
    (void)state;
    rng = (struct hr_rng){1};
    now = 50 * YEAR;
    loss_percent = largest_turn_bytes = 0;
    for (uint32_t i = 0; i < NODES; i++) {
        all[i] = (struct hr_member){
            .id = i + 1, .incarnation = hr_first_incarnation(1, HR_PROTOCOL_LEVEL), .level = HR_PROTOCOL_LEVEL};
        wipe(&nodes[i]);
    }
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    for (uint32_t i = 0; i < NODES; i++) {
        free(nodes[i].memory);
        nodes[i].memory = NULL;
    }
    return 0;
}

static void run(hr_ns duration)
{
    for (const hr_ns end = now + duration; now < end; now += STEP_NS) {
        for (uint32_t i = 0; i < NODES; i++) {
            struct hr_peer_message message;
            uint64_t before = sent_bytes;
            hr_table_exchange_tick(&nodes[i].exchange, &(struct hr_members){all, NODES, NODES, i, 1},
                                   (struct hr_now){now, wall_of(&nodes[i])});
            while (hr_outbox_next(&nodes[i].outbox, &message)) {
                struct node *to = &nodes[message.to - 1];
                sent_bytes += message.body.bytes;
                if (!nodes[i].is_cut && !to->is_cut && hr_rng_below(&rng, 100) >= loss_percent) {
                    hr_table_exchange_receive(&to->exchange, i + 1, message.body, wall_of(to));
                    assert_int_equal(to->exchange.malformed, 0);
                }
            }
            largest_turn_bytes = hr_max(largest_turn_bytes, sent_bytes - before);
        }
    }
}

static struct hr_id128 id_of(uint64_t key)
{
    return (struct hr_id128){key, hr_plain_hash(&key, sizeof(key), 0)};
}

static enum hr_err try_set(struct node *node, struct hr_id128 id, uint64_t amount, hr_ns ttl_ns)
{
    const struct hr_override_entry entry = {.id = id,
                                            .amount = amount,
                                            .limit = 1 + id.hi % 2,
                                            .ends_at = ttl_ns == 0 ? HR_OVERRIDE_FOREVER : wall_of(node).ns + ttl_ns};
    return hr_override_table_set(&node->table, &entry, 1, wall_of(node));
}

static void set(struct node *node, uint64_t key, uint64_t amount, hr_ns ttl_ns)
{
    assert_int_equal(try_set(node, id_of(key), amount, ttl_ns), HR_OK);
}

static void assert_everywhere(uint64_t key, uint64_t amount)
{
    for (const struct node *node = nodes; node < nodes + NODES; node++) {
        const struct hr_override_entry *entry = hr_override_table_find(&node->table, id_of(key), wall_of(node));
        assert_int_equal(entry == NULL ? NONE : entry->amount, amount);
    }
}

/* Nodes that agree send only a checksum each second. */
static void assert_converged(void)
{
    sent_bytes = 0;
    run(5 * S);
    assert_in_range(sent_bytes, 1, NODES * 5 * 9);
}

static void edits_on_both_sides_of_a_partition_hold(void **state)
{
    (void)state;
    nodes[2].is_cut = true;
    set(&nodes[0], 1, 10, 0);
    set(&nodes[0], 3, 30, 0);
    run(S);
    set(&nodes[2], 2, 0, 0);
    set(&nodes[2], 3, 31, 0);
    run(S);
    nodes[2].is_cut = false;
    run(2 * S);
    assert_everywhere(1, 10);
    assert_everywhere(2, 0);
    assert_everywhere(3, 31);
    assert_converged();
}

static void a_change_wins_over_one_from_a_faster_clock(void **state)
{
    (void)state;
    nodes[0].skew_ns = YEAR;
    nodes[1].skew_ns = -YEAR;
    set(&nodes[0], 1, 10, 0);
    run(STEP_NS);
    assert_true(hr_override_table_delete(&nodes[2].table, id_of(1), wall_of(&nodes[2])));
    run(STEP_NS);
    assert_everywhere(1, NONE);
    set(&nodes[1], 1, 20, 0);
    run(STEP_NS);
    assert_everywhere(1, 20);
    assert_converged();
}

static void a_node_that_was_away_brings_nothing_back(void **state)
{
    (void)state;
    set(&nodes[0], 1, 10, 0);
    set(&nodes[0], 2, 20, 0);
    run(STEP_NS);
    nodes[2].is_cut = true;
    set(&nodes[2], 3, 30, 0);
    run(STEP_NS);
    assert_true(hr_override_table_delete(&nodes[0].table, id_of(1), wall_of(&nodes[0])));
    set(&nodes[0], 2, 21, S);
    assert_false(hr_override_table_delete(&nodes[0].table, id_of(3), wall_of(&nodes[0])));
    run(S);
    now += 10 * YEAR;
    nodes[2].is_cut = false;
    run(2 * S);
    for (uint64_t key = 1; key <= 3; key++) {
        assert_everywhere(key, NONE);
    }
    assert_converged();
}

static void a_hundred_thousand_reach_a_cut_and_a_wiped_node_in_slices(void **state)
{
    (void)state;
    nodes[2].is_cut = true;
    for (uint64_t key = 0; key < 100000; key++) {
        set(&nodes[key % 10 == 0 ? 2 : 0], key, key, 0);
        run(key % 1000 == 999 ? STEP_NS : 0);
    }
    nodes[2].is_cut = false;
    loss_percent = 10;
    run(15 * S);
    loss_percent = 0;
    assert_converged();
    wipe(&nodes[1]);
    largest_turn_bytes = 0;
    run(S);
    for (uint64_t key = 0; key < 100000; key++) {
        assert_everywhere(key, key);
    }
    assert_in_range(largest_turn_bytes, 1, 1U << 20);
}

static void a_full_table_refuses_new_keys_until_one_ends(void **state)
{
    (void)state;
    for (uint64_t key = 0; key < HR_OVERRIDE_TABLE_MAX; key++) {
        set(nodes, key, 1, key == 0 ? S : 0);
    }
    assert_int_equal(try_set(nodes, id_of(NONE), 1, 0), HR_E_FULL);
    set(nodes, 1, 2, 0);
    now += S;
    set(nodes, NONE, 1, 0);
    assert_int_equal(try_set(nodes, id_of(0), 1, 0), HR_E_FULL);
    assert_true(hr_override_table_delete(&nodes->table, id_of(5), wall_of(nodes)));
    set(nodes, 0, 1, 0);
    assert_int_equal(hr_override_table_count(&nodes->table, wall_of(nodes)), HR_OVERRIDE_TABLE_MAX);
}

/* All ids are in the first segment. */
static void a_full_segment_drops_the_oldest_tombstones_on_every_node(void **state)
{
    (void)state;
    nodes[2].is_cut = true;
    for (uint64_t key = 0; key < 1000; key++, run(STEP_NS)) {
        const struct hr_id128 id = {key, id_of(key).lo >> 10};
        assert_int_equal(try_set(&nodes[key % NODES], id, key, key % 10 == 0 ? 0 : STEP_NS), HR_OK);
    }
    nodes[2].is_cut = false;
    run(4 * S);
    assert_converged();
    for (uint64_t key = 0; key < 1000; key++) {
        const struct hr_id128 id = {key, id_of(key).lo >> 10};
        assert_int_equal(hr_override_table_find(&nodes[2].table, id, wall_of(nodes)) != NULL, key % 10 == 0);
    }
    assert_int_equal(nodes[2].table.table.count, HR_OVERRIDE_SEGMENT_MAX);
    assert_int_equal(nodes[2].table.table.dropped, 0);
}

static void pages_from_any_node_have_each_current_entry_once(void **state)
{
    (void)state;
    for (uint64_t key = 0; key < 6000; key++) {
        set(&nodes[key % NODES], key, key, key >= 5000 ? S : 0);
    }
    run(S);
    for (uint64_t limit = 0; limit <= 2; limit++) {
        const struct hr_override_entry *entries[7];
        struct hr_override_page page = {.limit = limit, .count_max = 7};
        uint8_t seen[6000] = {0};
        for (uint32_t turn = 0, count;
             (count = hr_override_table_list(&nodes[turn % NODES].table, page, wall_of(nodes), entries)) > 0; turn++) {
            for (uint32_t i = 0; i < count; i++) {
                seen[entries[i]->amount]++;
            }
            page.after = &entries[count - 1]->id;
        }
        for (uint64_t key = 0; key < 6000; key++) {
            assert_int_equal(seen[key], key < 5000 && (limit == 0 || limit == 1 + key % 2));
        }
    }
}

static void a_cluster_without_overrides_falls_silent(void **state)
{
    (void)state;
    run(3 * S);
    sent_bytes = 0;
    run(5 * S);
    assert_int_equal(sent_bytes, 0);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
    const struct CMUnitTest tests[] = {
        TEST(edits_on_both_sides_of_a_partition_hold),
        TEST(a_change_wins_over_one_from_a_faster_clock),
        TEST(a_node_that_was_away_brings_nothing_back),
        TEST(a_hundred_thousand_reach_a_cut_and_a_wiped_node_in_slices),
        TEST(a_full_table_refuses_new_keys_until_one_ends),
        TEST(a_full_segment_drops_the_oldest_tombstones_on_every_node),
        TEST(pages_from_any_node_have_each_current_entry_once),
        TEST(a_cluster_without_overrides_falls_silent),
    };
    choose_defect();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
