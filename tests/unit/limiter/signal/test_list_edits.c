/* Run-time edits over a list of the file. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "limiter/signal/live_codec.h"

#define HOUR (3600 * HR_NS_PER_S)

static struct hr_list list;
static struct hr_list_edits edits, other;
static void *memory[3];
static struct hr_wall now;

static struct hr_list_entry entry_of(const char *text)
{
    struct hr_list_entry entry;
    assert_int_equal(hr_list_entry_parse(hr_span_of(text), &entry), HR_OK);
    return entry;
}

static void *open_edits(struct hr_list_edits *opened)
{
    struct hr_bump bump = {0};
    hr_list_edits_init(opened, &bump);
    void *at = calloc(1, bump.taken);
    hr_list_edits_init(opened, &(struct hr_bump){.at = at});
    return at;
}

static int set_up(void **unused)
{
    (void)unused;
    const struct hr_list_entry entries[] = {entry_of("k7"), entry_of("10.0.0.0/8"), entry_of("10.1.2.3")};
    struct hr_list_size size = {0};
    for (int i = 0; i < 3; i++) {
        hr_list_measure(&size, &entries[i]);
    }
    memory[0] = calloc(1, hr_list_bytes(&size));
    hr_list_init(&list, HR_SPAN("banned"), &size, memory[0]);
    for (int i = 0; i < 3; i++) {
        hr_list_add(&list, &entries[i]);
    }
    memory[1] = open_edits(&edits);
    memory[2] = open_edits(&other);
    now.ns = 1000 * HOUR;
    return 0;
}

static int tear_down(void **unused)
{
    (void)unused;
    for (int i = 0; i < 3; i++) {
        free(memory[i]);
    }
    return 0;
}

static void change(struct hr_list_edits *changed, const char *text, bool is_removal, uint64_t ttl_ns)
{
    const struct hr_list_entry entry = entry_of(text);
    assert_int_equal(
        hr_list_edits_apply(changed, &(struct hr_list_change){&list, &entry, 1, is_removal, ttl_ns, false}, now),
        HR_OK);
}

static void add(const char *text, uint64_t ttl_ns)
{
    change(&edits, text, false, ttl_ns);
}

static void drop(const char *text, uint64_t ttl_ns)
{
    change(&edits, text, true, ttl_ns);
}

static bool has_as(const char *text, bool ignores_case)
{
    const struct hr_list_probe probe = hr_list_probe_of(hr_span_of(text), ignores_case);
    return hr_list_edits_has(&edits, &list, &probe, now);
}

static bool has(const char *text)
{
    return has_as(text, false);
}

static void copy(struct hr_list_edits *from, struct hr_list_edits *to)
{
    for (uint32_t segment = 0; segment < HR_LIVE_SEGMENTS; segment++) {
        uint8_t bytes[HR_LIVE_SEGMENT_BYTES_MAX];
        struct hr_le_writer out = hr_le_writer_of(bytes, sizeof(bytes));
        from->table.ops->write(&from->table, segment, false, &out);
        assert_true(to->table.ops->read(&to->table, (struct hr_span){(const char *)bytes, out.used}, now));
    }
}

static void an_entry_is_added_to_one_list_until_its_ttl(void **state)
{
    (void)state;
    const struct hr_list_probe probe = hr_list_probe_of(HR_SPAN("k1"), false);
    add("k1", HOUR);
    add("k2", 0);
    assert_false(hr_list_edits_has(&edits, &(struct hr_list){.name = HR_SPAN("partners")}, &probe, now));
    now.ns += HOUR - 1;
    assert_true(has("k1") && has("k7") && !has("k3"));
    now.ns++;
    assert_true(!has("k1") && has("k2"));
    hr_list_edits_expire(&edits, now);
    assert_int_equal(edits.table.count, 1);
}

static void a_repeated_entry_needs_room_once(void **state)
{
    (void)state;
    enum { COUNT = HR_LIST_SEGMENT_EDITS_MAX + 1 };
    struct hr_list_entry entries[COUNT];
    for (uint32_t i = 0; i < COUNT; i++) {
        entries[i] = entry_of("192.0.2.1");
    }
    const struct hr_list_change repeated = {&list, entries, COUNT, .counts_tombstones = true};
    assert_int_equal(hr_list_edits_apply(&edits, &repeated, now), HR_OK);
    assert_true(has("192.0.2.1"));
    assert_int_equal(edits.table.count, 1);
}

static void an_address_has_one_entry_in_all_spellings(void **state)
{
    (void)state;
    add("2001:DB8:0::/32", 0);
    add("::ffff:192.0.2.1", 0);
    assert_true(has("2001:db8:7::1") && has("192.0.2.1") && !has("2001:db9::1") && !has("192.0.2.2"));
    drop("2001:db8::/32", 0);
    drop("192.0.2.1/32", 0);
    assert_false(has("2001:db8:7::1") || has("192.0.2.1"));
}

static void case_matters_unless_the_attribute_is_folded(void **state)
{
    (void)state;
    add("Ann@Example.org", 0);
    assert_true(has("Ann@Example.org") && !has("ann@example.org") && has_as("ann@example.org", true));
    drop("ANN@example.org", 0);
    assert_true(has("Ann@Example.org") && !has_as("ann@example.org", true));
}

static void an_entry_of_the_file_can_be_removed(void **state)
{
    (void)state;
    drop("k7", 0);
    drop("10.0.0.0/8", 0);
    now.ns += 2 * HR_LIST_TOMBSTONE_NS;
    hr_list_edits_expire(&edits, now);
    assert_true(!has("k7") && !has("10.9.9.9") && has("10.1.2.3"));
    add("k7", 0);
    assert_true(has("k7"));
}

static void a_removal_with_a_ttl_is_undone_after_it(void **state)
{
    (void)state;
    add("k1", 0);
    drop("k1", HOUR);
    drop("k7", HOUR);
    drop("k9", HOUR);
    assert_false(has("k1") || has("k7"));
    assert_int_equal(hr_list_edits_count(&edits, list.name, now).removed, 3);
    now.ns += HOUR;
    assert_true(has("k1") && has("k7") && !has("k9"));
}

static void a_change_with_a_ttl_does_not_end_a_removal(void **state)
{
    (void)state;
    drop("k7", 0);
    add("k7", HOUR);
    assert_true(has("k7"));
    now.ns += HOUR;
    assert_false(has("k7"));
    add("k7", HOUR);
    drop("k7", 2 * HOUR);
    assert_false(has("k7"));
    now.ns += 2 * HOUR;
    assert_false(has("k7"));
}

static void a_removal_cuts_a_hole_into_earlier_networks(void **state)
{
    (void)state;
    add("192.0.2.0/24", 0);
    drop("192.0.2.7", 0);
    drop("10.1.2.3", 0);
    assert_true(!has("192.0.2.7") && has("192.0.2.8") && !has("10.1.2.3") && has("10.1.2.4"));
    add("192.0.0.0/16", 0);
    assert_true(has("192.0.2.7"));
}

static void a_node_that_was_away_brings_nothing_back(void **state)
{
    (void)state;
    add("k1", 0);
    add("k2", 0);
    copy(&edits, &other);
    drop("k1", 0);
    add("k2", HOUR);
    now.ns += HR_LIST_TOMBSTONE_NS - 1;
    hr_list_edits_expire(&edits, now);
    copy(&other, &edits);
    assert_false(has("k1") || has("k2"));
    now.ns++;
    hr_list_edits_expire(&edits, now);
    assert_int_equal(edits.table.count, 0);
}

static void a_later_edit_wins_over_a_clock_that_is_ahead(void **state)
{
    (void)state;
    now.ns += HOUR;
    change(&other, "k1", false, 0);
    now.ns -= HOUR;
    copy(&other, &edits);
    drop("k1", 0);
    copy(&other, &edits);
    assert_false(has("k1"));
}

static void a_full_table_takes_all_or_nothing(void **state)
{
    (void)state;
    char text[16];
    for (uint32_t i = 1; i < HR_LIST_EDITS_MAX; i++) {
        (void)snprintf(text, sizeof(text), "u%u", i);
        add(text, HOUR);
    }
    const struct hr_list_entry two[] = {entry_of("a"), entry_of("b")};
    const struct hr_list_change both = {.list = &list, .entries = two, .entry_count = 2};
    assert_int_equal(hr_list_edits_apply(&edits, &both, now), HR_E_FULL);
    assert_false(has("a"));
    add("c", 0);
    drop("u1", 0);
    assert_true(has("c") && !has("u1") && has("u65535"));
    now.ns += HOUR;
    assert_int_equal(hr_list_edits_apply(&edits, &both, now), HR_OK);
    assert_int_equal(edits.table.count, 3);
}

#define ROUND 60000U
#define CALL 32U /* divides ROUND and HR_LIST_EDITS_MAX */

/* Changes the values of one round, until a call is refused. Returns how many were taken. */
static uint32_t change_round(struct hr_list_edits *changed, uint32_t round, struct hr_list_change how)
{
    for (uint32_t first = 0; first < ROUND; first += CALL) {
        char texts[CALL][32];
        struct hr_list_entry entries[CALL];
        for (uint32_t i = 0; i < CALL; i++) {
            (void)snprintf(texts[i], sizeof(texts[i]), "r%u-%u", round, first + i);
            entries[i] = entry_of(texts[i]);
        }
        const struct hr_list_change call = {&list, entries, CALL, how.is_removal, how.ttl_ns, how.counts_tombstones};
        if (hr_list_edits_apply(changed, &call, now) != HR_OK) {
            return first;
        }
    }
    return ROUND;
}

static const struct hr_list_change ban = {0}, lift = {.is_removal = true};

static uint32_t banned_of(uint32_t round)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < ROUND; i++) {
        char text[32];
        (void)snprintf(text, sizeof(text), "r%u-%u", round, i);
        count += has(text);
    }
    return count;
}

/* One exchange in each direction makes the tables equal, so nothing is left to hand back and forth. */
static void assert_converged_after_exchange(void)
{
    copy(&other, &edits);
    copy(&edits, &other);
    for (uint32_t i = 0; i < HR_LIVE_SEGMENTS; i++) {
        assert_int_equal(edits.table.segments[i].checksum, other.table.segments[i].checksum);
    }
    assert_int_equal(edits.live_count, other.live_count);
    assert_int_equal(edits.table.dropped + other.table.dropped, 0);
}

static void lifted_bans_leave_room_and_two_tables_agree(void **state)
{
    (void)state;
    add("for-good", 0);
    add("for-an-hour", HOUR);
    drop("k7", 0);
    for (uint32_t round = 0; round < 5; round++) {
        assert_int_equal(change_round(&edits, round, ban), ROUND);
        assert_converged_after_exchange();
        assert_int_equal(edits.live_count, ROUND + 3);
        assert_int_equal(change_round(&other, round, lift), ROUND);
        assert_converged_after_exchange();
        assert_int_equal(edits.live_count, 3);
    }
    assert_int_equal(edits.table.count, HR_LIVE_SEGMENTS * HR_LIST_SEGMENT_EDITS_MAX);
    assert_true(has("for-good") && has("for-an-hour") && !has("k7") && !has("r4-0"));
}

static void only_live_edits_count_towards_the_limit(void **state)
{
    (void)state;
    assert_int_equal(change_round(&edits, 0, ban), ROUND);
    assert_int_equal(change_round(&edits, 0, (struct hr_list_change){.ttl_ns = HOUR}), ROUND);
    assert_int_equal(change_round(&edits, 1, ban), HR_LIST_EDITS_MAX - ROUND);
    drop("never-banned", 0);
    now.ns += HOUR; /* round 0 is now tombstones, which keep its permanent bans from coming back */
    assert_int_equal(change_round(&edits, 2, ban), ROUND);
    assert_int_equal(edits.live_count, HR_LIST_EDITS_MAX);
    assert_int_equal(change_round(&edits, 0, ban), 0);
}

static void tombstones_count_beside_an_older_node(void **state)
{
    (void)state;
    const struct hr_list_change old_ban = {.counts_tombstones = true};
    assert_int_equal(change_round(&edits, 0, old_ban), ROUND);
    assert_int_equal(change_round(&edits, 0, (struct hr_list_change){.is_removal = true, .counts_tombstones = true}),
                     ROUND);
    assert_int_equal(change_round(&edits, 1, old_ban), HR_LIST_EDITS_MAX - ROUND);
    assert_int_equal(change_round(&edits, 0, old_ban), ROUND);
}

/* The other table misses the lifts of round 0. */
static void a_node_that_was_away_revives_no_ban_of_80000_values_and_evicts_none(void **state)
{
    (void)state;
    assert_int_equal(change_round(&edits, 0, ban), ROUND);
    copy(&edits, &other);
    assert_int_equal(change_round(&edits, 0, lift), ROUND);
    for (uint32_t i = ROUND; i < 80000; i++) {
        char text[16];
        (void)snprintf(text, sizeof(text), "u%u", i);
        drop(text, 0);
    }
    copy(&other, &edits);
    assert_int_equal(banned_of(0), 0);

    assert_int_equal(change_round(&edits, 1, ban), ROUND);
    copy(&other, &edits);
    assert_int_equal(banned_of(1), ROUND);
    assert_in_range(banned_of(0), 1, ROUND - 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(an_entry_is_added_to_one_list_until_its_ttl, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_repeated_entry_needs_room_once, set_up, tear_down),
        cmocka_unit_test_setup_teardown(an_address_has_one_entry_in_all_spellings, set_up, tear_down),
        cmocka_unit_test_setup_teardown(case_matters_unless_the_attribute_is_folded, set_up, tear_down),
        cmocka_unit_test_setup_teardown(an_entry_of_the_file_can_be_removed, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_removal_with_a_ttl_is_undone_after_it, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_change_with_a_ttl_does_not_end_a_removal, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_removal_cuts_a_hole_into_earlier_networks, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_node_that_was_away_brings_nothing_back, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_later_edit_wins_over_a_clock_that_is_ahead, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_full_table_takes_all_or_nothing, set_up, tear_down),
        cmocka_unit_test_setup_teardown(lifted_bans_leave_room_and_two_tables_agree, set_up, tear_down),
        cmocka_unit_test_setup_teardown(only_live_edits_count_towards_the_limit, set_up, tear_down),
        cmocka_unit_test_setup_teardown(tombstones_count_beside_an_older_node, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_node_that_was_away_revives_no_ban_of_80000_values_and_evicts_none, set_up,
                                        tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
