/* What a node keeps about global caps, as bytes: rules and snapshots. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "region/global/strict/keeper/cap_rules.h"
#include "region/global/strict/keeper/cap_snapshots.h"

static const struct hr_cap_rules some_rules = {
    .names = UINT64_C(0x0123456789abcdef),
    .region_count = 2,
    .weights = {2, 1},
    .count = 2,
    .at = {{.number = 0x10,
            .kind = HR_CAP_LEND,
            .reserve_permille = 200,
            .slack_permille = 50,
            .rate = 100,
            .period_ns = UINT64_C(1000000000),
            .total = 150},
           {.number = 0x20,
            .kind = HR_CAP_COVER_WINDOWS,
            .decays = true,
            .has_log = true,
            .reserve_permille = 200,
            .total = 1000000}},
};

/* Written down by hand, field after field. */
static const uint8_t golden_rules[] = {
    0xef, 0xcd, 0xab, 0x89, 0x67, 0x45, 0x23, 0x01,                    /* names */
    2,    2,    0,    0,    0,    1,    0,    0,    0,                 /* regions and weights */
    2,    0,                                                           /* rules */
    0x10, 0,    0,    0,    0,    0,    200,  0,    0, 0, 50, 0, 0, 0, /* number, kind, flags, reserve, slack */
    100,  0,    0,    0,    0,    0,    0,    0,                       /* rate */
    0x00, 0xca, 0x9a, 0x3b, 0,    0,    0,    0,                       /* period */
    150,  0,    0,    0,    0,    0,    0,    0,                       /* burst */
    0x20, 0,    0,    0,    1,    3,    200,  0,    0, 0, 0,  0, 0, 0, /* */
    0,    0,    0,    0,    0,    0,    0,    0,                       /* */
    0,    0,    0,    0,    0,    0,    0,    0,                       /* */
    0x40, 0x42, 0x0f, 0,    0,    0,    0,    0,                       /* total */
};

static const struct hr_caps_write some_snapshot = {
    .id = {UINT64_C(0x1122334455667788), UINT64_C(0x99aabbccddeeff00)},
    .limit = 0x20,
    .window = 1,
    .snapshot = {.label = -2,
                 .boot = 7,
                 .lost = 3,
                 .charged = 500,
                 .count = 2,
                 .rows = {{.boot = 9, .out = 4, .out_base = 5, .in_base = 6}, {.boot = 0}}},
};

static const uint8_t golden_snapshot[] = {
    'I',  0x88, 0x77, 0x66, 0x55, 0x44, 0x33, 0x22, 0x11,                      /* tag, id */
    0x00, 0xff, 0xee, 0xdd, 0xcc, 0xbb, 0xaa, 0x99,                            /* */
    0x20, 0,    0,    0,    1,                                                 /* limit, window */
    0xfe, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff,                            /* label */
    7,    0,    0,    0,    0,    0,    0,    0,                               /* boot */
    3,    0,    0,    0,    0,    0,    0,    0,                               /* lost */
    0xf4, 1,    0,    0,    0,    0,    0,    0,                               /* charged */
    2,                                                                         /* rows */
    9,    0,    0,    0,    0,    0,    0,    0,    4,    0, 0, 0, 0, 0, 0, 0, /* */
    5,    0,    0,    0,    0,    0,    0,    0,    6,    0, 0, 0, 0, 0, 0, 0, /* */
    0,    0,    0,    0,    0,    0,    0,    0,    0,    0, 0, 0, 0, 0, 0, 0, /* */
    0,    0,    0,    0,    0,    0,    0,    0,    0,    0, 0, 0, 0, 0, 0, 0, /* */
};

static struct hr_cap_rules rules;
static uint8_t rules_bytes[HR_CAP_RULES_BYTES_MAX];

static struct hr_span span_of(const uint8_t *bytes, size_t count)
{
    return (struct hr_span){(const char *)bytes, count};
}

static void rules_are_these_bytes_and_no_others(void **state)
{
    (void)state;
    assert_int_equal(hr_cap_rules_encode(&some_rules, rules_bytes), sizeof(golden_rules));
    assert_memory_equal(rules_bytes, golden_rules, sizeof(golden_rules));
    assert_int_equal(hr_cap_rules_decode(span_of(golden_rules, sizeof(golden_rules)), &rules), HR_OK);
    assert_int_equal(hr_cap_rules_hash(&rules), hr_cap_rules_hash(&some_rules));
    assert_true(rules.at[1].decays && rules.at[1].has_log);
    assert_int_equal(hr_cap_rules_find(&rules, 0x20)->total, 1000000);
    assert_null(hr_cap_rules_find(&rules, 0x18));
}

static void no_shorter_or_longer_rules_are_read(void **state)
{
    (void)state;
    for (size_t bytes = 0; bytes < sizeof(golden_rules); bytes++) {
        uint8_t *copy = malloc(bytes + 1); /* of just this size, so that the sanitizer sees a step beyond */
        assert_non_null(copy);
        memcpy(copy, golden_rules, bytes);
        if (hr_cap_rules_decode(span_of(copy, bytes), &rules) != HR_E_CORRUPT) {
            fail_msg("%zu bytes were read", bytes);
        }
        free(copy);
    }
    memcpy(rules_bytes, golden_rules, sizeof(golden_rules));
    assert_int_equal(hr_cap_rules_decode(span_of(rules_bytes, sizeof(golden_rules) + 1), &rules), HR_E_CORRUPT);
}

static void rules_out_of_range_are_refused(void **state)
{
    (void)state;
    static const struct {
        size_t at;
        uint8_t value;
    } rows[] = {
        {8, 0},     {8, 9},  /* regions */
        {19, 0x11},          /* an odd number */
        {23, 3},             /* a kind that there is not */
        {24, 4},             /* an unknown flag */
        {26, 4},    {30, 4}, /* a reserve, a slack above all */
        {33, 0},             /* no rate */
        {49, 0},             /* no burst */
        {57, 0x10},          /* the same number twice */
        {71, 1},             /* a count with a rate */
    };
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        memcpy(rules_bytes, golden_rules, sizeof(golden_rules));
        rules_bytes[rows[i].at] = rows[i].value;
        if (hr_cap_rules_decode(span_of(rules_bytes, sizeof(golden_rules)), &rules) != HR_E_CORRUPT) {
            fail_msg("row %zu was read", i);
        }
    }
}

static void an_snapshot_is_these_bytes_and_no_others(void **state)
{
    (void)state;
    uint8_t bytes[HR_CAP_SNAPSHOT_BYTES_MAX];
    struct hr_caps_write read;
    assert_int_equal(hr_cap_snapshot_encode(&some_snapshot, NULL, bytes), sizeof(golden_snapshot));
    assert_memory_equal(bytes, golden_snapshot, sizeof(golden_snapshot));
    assert_int_equal(
        hr_cap_snapshot_decode(span_of(golden_snapshot, sizeof(golden_snapshot)), &read, &(struct hr_cap_tags){0}),
        HR_OK);
    assert_int_equal(hr_cap_snapshot_encode(&read, NULL, bytes), sizeof(golden_snapshot));
    assert_memory_equal(bytes, golden_snapshot, sizeof(golden_snapshot));
}

static void no_shorter_or_longer_snapshot_is_read(void **state)
{
    (void)state;
    struct hr_caps_write read;
    for (size_t bytes = 0; bytes < sizeof(golden_snapshot); bytes++) {
        uint8_t *copy = malloc(bytes + 1);
        assert_non_null(copy);
        memcpy(copy, golden_snapshot, bytes);
        if (hr_cap_snapshot_decode(span_of(copy, bytes), &read, &(struct hr_cap_tags){0}) != HR_E_CORRUPT) {
            fail_msg("%zu bytes were read", bytes);
        }
        free(copy);
    }
    uint8_t longer[sizeof(golden_snapshot) + 1] = {0};
    memcpy(longer, golden_snapshot, sizeof(golden_snapshot));
    assert_int_equal(hr_cap_snapshot_decode(span_of(longer, sizeof(longer)), &read, &(struct hr_cap_tags){0}),
                     HR_E_CORRUPT);
}

/* The window of the region tagged 1, which has exchanged units with those tagged 2 to 4. */
static const struct hr_cover_snapshot four_regions = {
    .boot = 100,
    .count = 4,
    .rows = {[1] = {.boot = 200, .out = 1, .in = 20},
             [2] = {.boot = 300, .out = 3, .in = 40, .in_base = 500},
             [3] = {.boot = 400, .out = 6000, .in = 7}},
};
static const struct hr_cap_tags all_four = {4, {1, 2, 3, 4}}, first_three = {3, {1, 2, 3}}, first_two = {2, {1, 2}};

static void one_removed_region_keeps_its_row(void **state)
{
    (void)state;
    struct hr_cover_snapshot window = four_regions;
    hr_cap_snapshot_renumber(&window, &all_four, &first_three, 0);
    assert_int_equal(window.boot, four_regions.boot);
    assert_memory_equal(&window.rows[0], &four_regions.rows[3], sizeof(window.rows[0]));
    assert_memory_equal(&window.rows[1], &four_regions.rows[1], 2 * sizeof(window.rows[0]));
}

static void a_second_removed_region_ends_the_boot(void **state)
{
    (void)state;
    struct hr_cover_snapshot in_turn = four_regions, at_once = four_regions;
    hr_cap_snapshot_renumber(&in_turn, &all_four, &first_three, 0);
    hr_cap_snapshot_renumber(&in_turn, &first_three, &first_two, 0);
    hr_cap_snapshot_renumber(&at_once, &all_four, &first_two, 0);
    assert_true(in_turn.boot > four_regions.boot);
    assert_int_equal(hr_cover_snapshot_balance(&in_turn), hr_cover_snapshot_balance(&four_regions));
    const struct hr_cover_snapshot_row rows[] = {{.boot = in_turn.boot, .out_base = 6003, .in_base = 547},
                                                 {.boot = 200, .out_base = 1, .in_base = 20}};
    assert_memory_equal(in_turn.rows, rows, sizeof(rows));
    assert_memory_equal(at_once.rows, rows, sizeof(rows));
    hr_cap_snapshot_renumber(&in_turn, &first_two, &all_four, 0);
    hr_cap_snapshot_renumber(&in_turn, &all_four, &first_two, 0);
    assert_int_equal(in_turn.boot, at_once.boot); /* a pass through a node with the old regions changes nothing */
}

static void a_removal_keeps_the_names_of_former_owners(void **state)
{
    (void)state;
    struct hr_cover_snapshot window = four_regions;
    window.rows[0].boot = HR_CAP_BOOT_RETURNED | 5;
    hr_cap_snapshot_renumber(&window, &all_four, &first_three, 0);
    assert_int_equal(window.rows[0].boot, HR_CAP_BOOT_RETURNED | 5);
    assert_true(window.boot > four_regions.boot);
    assert_int_equal(hr_cover_snapshot_balance(&window), hr_cover_snapshot_balance(&four_regions));
}

static void a_floor_is_these_bytes_and_no_others(void **state)
{
    (void)state;
    static const uint8_t golden[] = {
        'K',  1, 0, 0, 0, 0, 0, 0, 0, 2, 0, 0, 0, 0, 0, 0, 0, /* tag, id */
        0x20, 0, 0, 0,                                        /* limit */
        0xf4, 1, 0, 0, 0, 0, 0, 0,                            /* level */
        3,    0, 0, 0, 0, 0, 0, 0,                            /* offset */
        7,    0, 0, 0, 0, 0, 0, 0,                            /* uptime */
        9,    0, 1,                                           /* spent elsewhere, lent */
    };
    struct hr_cap_floor_snapshot floor = {{1, 2}, 0x20, 500, 3, 7, 9, true};
    uint8_t bytes[HR_CAP_FLOOR_BYTES + 1] = {0};
    assert_int_equal(hr_cap_floor_encode(&floor, bytes), sizeof(golden));
    assert_memory_equal(bytes, golden, sizeof(golden));
    for (size_t count = 0; count <= sizeof(bytes); count++) {
        assert_int_equal(hr_cap_floor_decode(span_of(bytes, count), &floor),
                         count == sizeof(golden) ? HR_OK : HR_E_CORRUPT);
    }
}

static struct hr_cap_ledger *new_ledger(uint32_t counters_max)
{
    static struct hr_cap_ledger ledger;
    static alignas(64) unsigned char memory[512 << 10];
    struct hr_bump bump = {.at = memset(memory, 0, sizeof(memory))};
    memset(&ledger, 0, sizeof(ledger));
    hr_cap_ledger_init(&ledger, (struct hr_cap_ledger_sizes){counters_max, 2}, &bump);
    assert_true(bump.taken <= sizeof(memory));
    return &ledger;
}

static struct hr_id128 id_of(uint64_t partition, uint64_t which)
{
    return (struct hr_id128){partition << 52, which};
}

static void an_snapshot_takes_the_place_of_the_one_before(void **state)
{
    (void)state;
    struct hr_cap_ledger *ledger = new_ledger(4);
    struct hr_cover_snapshot read, later = {.label = some_snapshot.snapshot.label + HR_COVER_WINDOWS, .charged = 900};
    struct hr_cap_entry *entry = hr_cap_ledger_put_window(ledger, id_of(3, 1), 0x20, &some_snapshot.snapshot);
    hr_cap_ledger_read_window(ledger, entry, &read);
    assert_memory_equal(read.rows, some_snapshot.snapshot.rows, sizeof(read.rows));
    assert_ptr_equal(hr_cap_ledger_put_window(ledger, id_of(3, 1), 0x20, &later), entry);
    assert_int_equal(entry->window.charged, 900);
    assert_int_equal(ledger->row_pool.used, 0);
    assert_null(hr_cap_ledger_find(ledger, id_of(3, 1), 10, entry->slot));
}

static void a_full_ledger_refuses_new_counters_and_still_takes_copies(void **state)
{
    (void)state;
    struct hr_cap_ledger *ledger = new_ledger(2);
    for (uint64_t i = 0; i < 8; i++) {
        assert_int_equal(hr_cap_ledger_admits(ledger, &some_rules, id_of(3, i), 0x20), i < 2);
        assert_non_null(hr_cap_ledger_get(ledger, id_of(3, i), 0x20, 0));
    }
    assert_true(hr_cap_ledger_admits(ledger, &some_rules, id_of(3, 0), 0x20));
    assert_null(hr_cap_ledger_get(ledger, id_of(4, 9), 0x20, 0));
    hr_cap_ledger_end_partition(ledger, 3);
    assert_true(hr_cap_ledger_admits(ledger, &some_rules, id_of(4, 9), 0x20));
    assert_non_null(hr_cap_ledger_get(ledger, id_of(4, 9), 0x20, 0));
}

static void a_partitions_snapshots_end_together(void **state)
{
    (void)state;
    struct hr_cap_ledger *ledger = new_ledger(8);
    for (uint64_t i = 0; i < 6; i++) {
        hr_cap_ledger_get(ledger, id_of(i % 2, i), 0x20, 0)->is_stored = i == 2;
    }
    hr_cap_ledger_end_partition(ledger, 0);
    for (uint64_t i = 0; i < 6; i++) {
        assert_int_equal(hr_cap_ledger_find(ledger, id_of(i % 2, i), 0x20, 0) != NULL, i % 2);
    }
    assert_int_equal(ledger->counter_count, 4); /* one waits for its record to be deleted */
    assert_true(ledger->partitions[0].has_backlog);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(rules_are_these_bytes_and_no_others),
        cmocka_unit_test(no_shorter_or_longer_rules_are_read),
        cmocka_unit_test(rules_out_of_range_are_refused),
        cmocka_unit_test(an_snapshot_is_these_bytes_and_no_others),
        cmocka_unit_test(no_shorter_or_longer_snapshot_is_read),
        cmocka_unit_test(an_snapshot_takes_the_place_of_the_one_before),
        cmocka_unit_test(a_full_ledger_refuses_new_counters_and_still_takes_copies),
        cmocka_unit_test(one_removed_region_keeps_its_row),
        cmocka_unit_test(a_second_removed_region_ends_the_boot),
        cmocka_unit_test(a_removal_keeps_the_names_of_former_owners),
        cmocka_unit_test(a_floor_is_these_bytes_and_no_others),
        cmocka_unit_test(a_partitions_snapshots_end_together),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
