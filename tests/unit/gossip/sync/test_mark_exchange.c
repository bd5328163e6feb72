/* Sparse digests, between the tables of marks of two nodes. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

#include "gossip/sync/table_exchange.h"
#include "limiter/signal/marks.h"

#define MEMORY_BYTES (18U << 20)
#define ROW_BYTES 10U
#define ENTRY_BYTES 24U
#define FULL_BYTES (8U * HR_LIVE_SEGMENTS)

enum { SUM = 1, DIGEST, DIGEST_REPLY, ENTRIES };

static struct node {
    struct hr_marks marks;
    struct hr_table_exchange exchange;
    struct hr_outbox outbox;
    size_t sent[ENTRIES + 1]; /* bytes after the type, by type */
    uint8_t *memory;
} nodes[2];

static int set_up(void **state)
{
    (void)state;
    for (struct node *node = nodes; node < nodes + 2; node++) {
        *node = (struct node){.memory = calloc(1, MEMORY_BYTES + 64)};
        struct hr_bump bump = {.at = node->memory + (64 - (uintptr_t)node->memory % 64)};
        hr_marks_init(&node->marks, &bump);
        hr_outbox_init(&node->outbox, 1U << 20, &bump);
        hr_table_exchange_init(&node->exchange, &node->marks.table, HR_PEER_MESSAGE_MARKS, &node->outbox, 1, &bump);
        assert_true(bump.taken <= MEMORY_BYTES);
    }
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    free(nodes[0].memory);
    free(nodes[1].memory);
    return 0;
}

/* Key 0 is in segment 0, and keys 1 to 11 have a segment each. */
static void raise_keys(uint32_t node, uint64_t first, uint64_t count, uint64_t value)
{
    for (uint64_t i = first; i < first + count; i++) {
        hr_marks_raise(&nodes[node].marks, (struct hr_id128){i == 0 ? HR_MARK_LISTED : 0, i}, value);
    }
}

/* Node 0 sends its sum. Node 1 answers with DIGEST, and gets DIGEST_REPLY. */
static void compare(void)
{
    struct hr_peer_message message;
    hr_table_exchange_compare(&nodes[0].exchange, 2);
    for (uint32_t turn = 0; turn < 4; turn++) {
        const uint32_t from = turn % 2;
        while (hr_outbox_next(&nodes[from].outbox, &message)) {
            assert_in_range(message.body.at[0], SUM, ENTRIES);
            nodes[from].sent[(uint8_t)message.body.at[0]] += message.body.bytes - 1;
            hr_table_exchange_receive(&nodes[1 - from].exchange, from + 1, message.body, (struct hr_wall){0});
        }
    }
    assert_int_equal(nodes[0].exchange.malformed + nodes[1].exchange.malformed, 0);
    assert_int_equal(hr_table_exchange_sum(&nodes[0].exchange), hr_table_exchange_sum(&nodes[1].exchange));
}

static void a_sparse_digest_finds_just_the_segments_that_differ(void **state)
{
    (void)state;
    raise_keys(0, 0, 10, 5);
    raise_keys(1, 0, 10, 5);
    raise_keys(0, 3, 1, 6);
    raise_keys(0, 10, 1, 5);
    raise_keys(1, 11, 1, 5);
    compare();
    assert_int_equal(nodes[1].sent[DIGEST], 11 * ROW_BYTES);
    assert_int_equal(nodes[0].sent[DIGEST_REPLY], 11 * ROW_BYTES);
    assert_int_equal(nodes[0].sent[ENTRIES], 2 * ENTRY_BYTES);
    assert_int_equal(nodes[1].sent[ENTRIES], ENTRY_BYTES);
}

static void an_empty_table_sends_one_row_and_a_large_one_the_full_digest(void **state)
{
    (void)state;
    raise_keys(0, 0, 3000, 5);
    compare();
    assert_int_equal(nodes[1].sent[DIGEST], ROW_BYTES);
    assert_int_equal(nodes[0].sent[DIGEST_REPLY], FULL_BYTES);
    assert_int_equal(nodes[1].marks.table.count, 3000);
}

/* True if node 0 answers it. Any other must count as malformed. */
static bool takes(const uint8_t *body, size_t bytes)
{
    struct hr_peer_message message;
    bool has_answered = false;
    nodes[0].exchange.malformed = 0;
    hr_table_exchange_receive(&nodes[0].exchange, 2, (struct hr_span){(const char *)body, bytes}, (struct hr_wall){0});
    while (hr_outbox_next(&nodes[0].outbox, &message)) {
        has_answered = true;
    }
    assert_int_equal(nodes[0].exchange.malformed, !has_answered);
    return has_answered;
}

static void a_malformed_digest_is_refused(void **state)
{
    (void)state;
    static const uint8_t last[1 + 2 * ROW_BYTES] = {DIGEST, [1 + ROW_BYTES] = 0xff, 3};
    static const uint8_t beyond[1 + 2 * ROW_BYTES] = {DIGEST, [1 + ROW_BYTES] = 0, 4};
    static const uint8_t too_long[1 + 820 * ROW_BYTES] = {DIGEST};
    raise_keys(0, 0, 10, 5);
    for (size_t bytes = 1; bytes <= sizeof(last); bytes++) {
        assert_int_equal(takes(last, bytes), bytes > 1 && bytes % ROW_BYTES == 1);
    }
    assert_false(takes(beyond, sizeof(beyond)));
    assert_false(takes(too_long, sizeof(too_long)));
    assert_true(takes(too_long, sizeof(too_long) - ROW_BYTES));
}

static void a_table_of_a_released_version_keeps_the_full_digest(void **state)
{
    (void)state;
    static const uint8_t sparse[1 + ROW_BYTES] = {DIGEST};
    nodes[0].exchange.kind = nodes[1].exchange.kind = HR_PEER_MESSAGE_OVERRIDES;
    raise_keys(0, 0, 10, 5);
    compare();
    assert_int_equal(nodes[1].sent[DIGEST], FULL_BYTES);
    assert_false(takes(sparse, sizeof(sparse)));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_sparse_digest_finds_just_the_segments_that_differ, set_up, tear_down),
        cmocka_unit_test_setup_teardown(an_empty_table_sends_one_row_and_a_large_one_the_full_digest, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(a_malformed_digest_is_refused, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_table_of_a_released_version_keeps_the_full_digest, set_up, tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
