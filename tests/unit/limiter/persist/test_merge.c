/* Merging a former owner's counters into the new owner's. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

#include "limiter/adjust/adjust.h"
#include "limiter/memory/estimates.h"
#include "limiter/persist/merge.h"
#include "limiter/persist/range.h"
#include "limiter/persist/save.h"
#include "tests/lib/arrivals.h"
#include "tests/lib/limiter_fixture.h"
#include "tests/lib/marks_table.h"
#include "tests/lib/zoneinfo.h"

#define ANN "user=ann"

static const struct hr_range everything = {0, UINT64_MAX};

static void open_node(struct fixture *node, struct hr_rule rule)
{
    const struct fixture_limit limit = {.name = "l", .key = "user", .rule = rule, .durability = HR_PERIODIC};
    fixture_open(node, (struct hr_limiter_sizes){.counters_max = 16,
                                                 .leases_max = 4,
                                                 .log_blocks_max = 4,
                                                 .limits_max = 2,
                                                 .reserves_max = 4,
                                                 .saves = true});
    fixture_load(node, &limit, 1);
}

static bool take_out(struct fixture *node, enum hr_range_purpose purpose, struct hr_counter_snapshot *ret_snapshot)
{
    struct hr_range_cursor cursor;
    struct hr_lease_snapshot lease;
    hr_range_cursor_init(&cursor, everything);
    return hr_limiter_range_next(node->limiter, &cursor, purpose, node->now, ret_snapshot, &lease) != HR_RANGE_END;
}

static void transfer(struct fixture *from, struct fixture *to, enum hr_range_purpose purpose)
{
    struct hr_counter_snapshot snapshot;
    assert_true(take_out(from, purpose, &snapshot));
    assert_int_equal(receive_counter(to->limiter, HR_FROM_HANDOVER, &snapshot, 0, to->now), HR_OK);
}

/* Returns what remains afterwards. */
static uint64_t merge(struct fixture *from, struct fixture *to, bool predates_failover)
{
    struct hr_counter_snapshot snapshot;
    assert_true(take_out(from, HR_RANGE_MERGE, &snapshot));
    assert_int_equal(receive_returned(to->limiter, &snapshot, 0, predates_failover, to->now), HR_OK);
    return fixture_remaining(to, ANN, "l");
}

static void a_snapshot_that_was_held_up_has_drained(void **state)
{
    (void)state;
    for (enum hr_algorithm algorithm = 0; algorithm < HR_QUOTA; algorithm++) {
        struct fixture former, heir;
        struct hr_counter_snapshot snapshot;
        const struct hr_rule rule = any_rule(algorithm, 100);
        open_node(&former, rule);
        open_node(&heir, rule);
        assert_true(fixture_take(&former, ANN, 60) && take_out(&former, HR_RANGE_MERGE, &snapshot));
        fixture_pass(&heir, 2 * (hr_ns)rule.period_ns);
        hr_ns elapsed_ns = heir.now.steady - former.now.steady;
        assert_int_equal(receive_returned(heir.limiter, &snapshot, elapsed_ns, true, heir.now), HR_OK);
        assert_int_equal(fixture_remaining(&heir, ANN, "l"), 100);
        fixture_close(&former);
        fixture_close(&heir);
    }
}

/* More rounds than there are log blocks, so that a leak would show. */
static void the_greater_count_holds_for_every_algorithm(void **state)
{
    (void)state;
    for (enum hr_algorithm algorithm = 0; algorithm < HR_CONCURRENCY; algorithm++) {
        for (uint64_t own = 0; own <= 80; own += 40) {
            struct fixture former, heir;
            open_node(&former, any_rule(algorithm, 100));
            open_node(&heir, any_rule(algorithm, 100));
            assert_true(fixture_take(&former, ANN, 60) && fixture_take(&heir, ANN, own));
            for (int round = 0; round < 6; round++) {
                assert_int_equal(merge(&former, &heir, false), own > 60 ? 100 - own : 40);
            }
            struct hr_counter_snapshot saved;
            assert_true(hr_limiter_next_changed(heir.limiter, heir.now, &saved));
            fixture_close(&former);
            fixture_close(&heir);
        }
    }
}

static void a_quota_adds_both_sides_and_keeps_refunds(void **state)
{
    static const struct {
        uint64_t unreplicated, spent, refunded, remaining;
    } rows[] = {{20, 5, 0, 45}, {0, 5, 0, 65}, {0, 0, 10, 80}, {0, 0, 30, 100}, {20, 5, 10, 55}, {70, 70, 0, 0}};
    (void)state;
    for (size_t i = 0; i < COUNT(rows); i++) {
        struct fixture former, heir, next;
        struct fixture_request refund;
        open_node(&former, quota(100, HR_DAY, NULL));
        open_node(&heir, quota(100, HR_DAY, NULL));
        open_node(&next, quota(100, HR_DAY, NULL));
        assert_true(fixture_take(&former, ANN, 30));
        transfer(&former, &heir, HR_RANGE_UPPER_BOUND);
        hr_limiter_range_take_over(heir.limiter, everything, heir.now.steady);
        assert_true(fixture_take(&former, ANN, rows[i].unreplicated) && fixture_take(&heir, ANN, rows[i].spent));
        fixture_request(ANN, rows[i].refunded, &refund);
        assert_true(rows[i].refunded == 0 ||
                    hr_limiter_adjust(heir.limiter, &refund.request, (struct hr_adjustment){.kind = HR_ADJUST_REFUND},
                                      heir.now) == HR_OK);
        fixture_sweep(&heir);
        transfer(&heir, &next, HR_RANGE_EXACT);
        hr_limiter_range_accept(next.limiter, everything, next.now.steady);
        assert_int_equal(merge(&former, &next, true), rows[i].remaining);
        assert_int_equal(merge(&former, &next, true), rows[i].remaining);
        fixture_close(&former);
        fixture_close(&heir);
        fixture_close(&next);
    }
}

static void a_reset_after_the_failover_outlasts_the_merge(void **state)
{
    static const struct {
        bool is_reset_first;
        uint64_t remaining;
    } rows[] = {{false, 95}, {true, 45}};
    (void)state;
    for (size_t i = 0; i < COUNT(rows); i++) {
        struct fixture former, heir;
        struct fixture_request request;
        const struct hr_adjustment reset = {.kind = HR_ADJUST_RESET};
        open_node(&former, quota(100, HR_DAY, NULL));
        open_node(&heir, quota(100, HR_DAY, NULL));
        fixture_request(ANN, 1, &request);
        assert_true(fixture_take(&former, ANN, 30));
        transfer(&former, &heir, HR_RANGE_UPPER_BOUND);
        assert_true(fixture_take(&former, ANN, 20));
        if (!rows[i].is_reset_first) {
            hr_limiter_range_take_over(heir.limiter, everything, heir.now.steady);
        }
        assert_int_equal(hr_limiter_adjust(heir.limiter, &request.request, reset, heir.now), HR_OK);
        if (rows[i].is_reset_first) {
            hr_limiter_range_take_over(heir.limiter, everything, heir.now.steady);
        }
        assert_true(fixture_take(&heir, ANN, 5));
        assert_int_equal(merge(&former, &heir, true), rows[i].remaining);
        fixture_close(&former);
        fixture_close(&heir);
    }
}

/* The heir may lack a copy, or have nothing to reset. The former owner sends its count again if it restarts, and that
 * has no proof once the failover is closed. */
static void a_reset_after_the_failover_moves_with_its_counter(void **state)
{
    (void)state;
    struct hr_marks marks;
    struct hr_bump bump = {0};
    hr_marks_init(&marks, &bump);
    for (int i = 0; i < 8; i++) {
        const uint64_t before = (i & 2) != 0 ? 7 : 0, after = (i & 4) != 0 ? 5 : 0;
        struct fixture former, heir, next;
        struct fixture_request request;
        uint8_t *memory = calloc(1, bump.taken + 64);
        hr_marks_init(&marks, &(struct hr_bump){.at = memory + (64 - (uintptr_t)memory % 64)});
        open_node(&former, quota(100, HR_DAY, NULL));
        open_node(&heir, quota(100, HR_DAY, NULL));
        open_node(&next, quota(100, HR_DAY, NULL));
        hr_limiter_estimates(heir.limiter)->marks = hr_limiter_estimates(next.limiter)->marks = &marks;
        assert_true(fixture_take(&former, ANN, 30));
        if ((i & 1) != 0) {
            transfer(&former, &heir, HR_RANGE_UPPER_BOUND);
        }
        assert_true(fixture_take(&former, ANN, 20));
        hr_limiter_range_take_over(heir.limiter, everything, heir.now.steady);
        for (uint32_t p = 0; p < HR_ESTIMATE_PARTITIONS; p++) {
            hr_estimates_open_failover(hr_limiter_estimates(heir.limiter), p, 1);
        }
        fixture_request(ANN, 1, &request);
        assert_true(fixture_take(&heir, ANN, before));
        assert_int_equal(hr_limiter_adjust(heir.limiter, &request.request,
                                           (struct hr_adjustment){.kind = HR_ADJUST_RESET}, heir.now),
                         HR_OK);
        fixture_sweep(&heir);
        assert_true(fixture_take(&heir, ANN, after));
        transfer(&heir, &next, HR_RANGE_EXACT);
        hr_limiter_range_accept(next.limiter, everything, next.now.steady);
        assert_int_equal(merge(&former, &next, true), 100 - after);
        assert_int_equal(merge(&former, &next, false), 100 - after);
        assert_int_equal(new_mark(hr_limiter_estimates(next.limiter)), HR_ACCURACY_EXACT);
        fixture_close(&former);
        fixture_close(&heir);
        fixture_close(&next);
        free(memory);
    }
}

/* Sends the counter twice, if it is worth merging. */
static void send_with(struct fixture *from, struct fixture *to, enum hr_proof proof)
{
    struct hr_counter_snapshot snapshot;
    const struct hr_arrival arrival = {HR_FROM_RETURNING_OWNER, hr_age_measured(0), .counter = &snapshot,
                                       .proof = proof};
    for (int i = 0; i < 2 && take_out(from, HR_RANGE_MERGE, &snapshot); i++) {
        assert_int_equal(hr_limiter_receive(to->limiter, &arrival, to->now), HR_OK);
    }
}

/* `copies` has a bit for each owner whose first 10 units reach the next. */
static void fail_over_three_times(struct fixture nodes[4], unsigned copies)
{
    for (unsigned n = 0; n < 3; n++) {
        assert_true(fixture_take(&nodes[n], ANN, 10));
        if ((copies >> n & 1) != 0) {
            transfer(&nodes[n], &nodes[n + 1], HR_RANGE_UPPER_BOUND);
        }
        assert_true(fixture_take(&nodes[n], ANN, 1));
        hr_limiter_range_take_over(nodes[n + 1].limiter, everything, nodes[n + 1].now.steady);
    }
}

/* Three former owners have spent 11 each, and the holder 5. In a mixed failover only the latest has a proof. */
static void merge_mixed(struct fixture nodes[4], unsigned first)
{
    for (unsigned i = 0; i < 3; i++) {
        const unsigned n = (first + i) % 3;
        const uint64_t before = fixture_remaining(&nodes[3], ANN, "l");
        send_with(&nodes[n], &nodes[3], n == 2 ? HR_PROOF_PREDATES : HR_PROOF_NONE);
        assert_in_range(fixture_remaining(&nodes[3], ANN, "l"), 100 - 38, before);
        assert_true(fixture_remaining(&nodes[3], ANN, "l") <= fixture_remaining(&nodes[n], ANN, "l"));
    }
}

/* Each of three owners spends 10 that a copy may have, and 1 that it lacks. They return in any order. The count is
 * never below that of any owner, and never above the sum. */
static void failovers_in_a_row_keep_the_greatest_count(void **state)
{
    (void)state;
    for (unsigned i = 0; i < 24; i++) {
        struct fixture nodes[4];
        for (unsigned n = 0; n < 4; n++) {
            open_node(&nodes[n], quota(100, HR_DAY, NULL));
        }
        fail_over_three_times(nodes, i % 8);
        assert_true(fixture_take(&nodes[3], ANN, 5));
        merge_mixed(nodes, i / 8);
        if (i % 8 == 7) { /* only the last unit of the first two is missing */
            assert_int_equal(fixture_remaining(&nodes[3], ANN, "l"), 100 - 36);
        }
        for (unsigned n = 0; n < 4; n++) {
            fixture_close(&nodes[n]);
        }
    }
}

/* The first owner has spent 40, and the second 3 without a copy of those. The third has spent 5. */
static void an_earlier_owner_raises_the_count_at_once_and_marks_it(void **state)
{
    (void)state;
    struct fixture nodes[3], *last = &nodes[2];
    const uint64_t spent[] = {40, 3, 5};
    for (unsigned n = 0; n < 3; n++) {
        open_node(&nodes[n], quota(100, HR_DAY, NULL));
        assert_true(fixture_take(&nodes[n], ANN, spent[n]));
    }
    send_with(&nodes[0], last, HR_PROOF_NONE);
    assert_int_equal(fixture_remaining(last, ANN, "l"), 100 - 40);
    assert_int_equal(new_mark(hr_limiter_estimates(last->limiter)), HR_ACCURACY_BRIEF);
    send_with(&nodes[1], last, HR_PROOF_PREDATES);
    assert_in_range(fixture_remaining(last, ANN, "l"), 100 - 48, 100 - 40);
    for (unsigned n = 0; n < 3; n++) {
        fixture_close(&nodes[n]);
    }
}

/* After two failovers the first owner returns, the partition moves, and the second owner returns with a count that
 * lacks the first one's units. */
static void a_later_owner_keeps_the_units_of_an_earlier_one_after_a_move(void **state)
{
    (void)state;
    struct fixture first, second, heir, next;
    open_node(&first, quota(100, HR_DAY, NULL));
    open_node(&second, quota(100, HR_DAY, NULL));
    open_node(&heir, quota(100, HR_DAY, NULL));
    open_node(&next, quota(100, HR_DAY, NULL));
    assert_true(fixture_take(&first, ANN, 30) && fixture_take(&second, ANN, 10));
    assert_int_equal(merge(&first, &heir, false), 70);
    transfer(&heir, &next, HR_RANGE_EXACT);
    hr_limiter_range_accept(next.limiter, everything, next.now.steady);
    assert_int_equal(merge(&second, &next, true), 70);
    fixture_close(&first);
    fixture_close(&second);
    fixture_close(&heir);
    fixture_close(&next);
}

static void another_period_is_not_charged(void **state)
{
    (void)state;
    for (int only_reserves = 0; only_reserves < 2; only_reserves++) {
        struct fixture former, heir;
        open_node(&former, quota(100, HR_DAY, NULL));
        open_node(&heir, quota(100, HR_DAY, NULL));
        fixture_pass(only_reserves ? &former : &heir, DAYS(1));
        assert_true(fixture_take(&former, ANN, 60));
        assert_int_equal(merge(&former, &heir, true), 100);
        fixture_close(&former);
        fixture_close(&heir);
    }
}

static void short_rates_and_slots_are_not_sent(void **state)
{
    const struct hr_rule rules[] = {bucket(HR_TOKEN_BUCKET, 100, SECONDS(1), 100), slots(100, DAYS(1))};
    (void)state;
    for (size_t i = 0; i < COUNT(rules); i++) {
        struct fixture former;
        struct hr_counter_snapshot snapshot;
        open_node(&former, rules[i]);
        assert_true(fixture_take(&former, ANN, 100));
        assert_false(take_out(&former, HR_RANGE_MERGE, &snapshot));
        fixture_close(&former);
    }
}

static void an_invalid_snapshot_changes_nothing(void **state)
{
    struct fixture node;
    struct hr_counter_snapshot snapshot;
    (void)state;
    open_node(&node, quota(100, HR_DAY, NULL));
    assert_true(fixture_take(&node, ANN, 60) && take_out(&node, HR_RANGE_MERGE, &snapshot));
    snapshot.words[1] = UINT64_MAX;
    assert_int_equal(receive_returned(node.limiter, &snapshot, 0, true, node.now), HR_E_CORRUPT);
    assert_int_equal(fixture_remaining(&node, ANN, "l"), 40);
    fixture_close(&node);
}

/* The fixture starts 46 minutes before midnight in Berlin. Nodes of levels 1 and 2 send `recent` for the zone's id. */
static void a_hand_over_across_midnight_leaves_yesterday_behind(void **state)
{
    (void)state;
    static struct hr_zone zone;
    zoneinfo_load("Europe/Berlin", &zone);
    zone.id = 7;
    for (int is_older = 0; is_older < 2; is_older++) {
        struct fixture from, to;
        struct hr_counter_snapshot snapshot;
        open_node(&from, quota(100, HR_DAY, &zone));
        open_node(&to, quota(100, HR_DAY, &zone));
        assert_true(fixture_take(&from, ANN, 60) && take_out(&from, HR_RANGE_EXACT, &snapshot));
        if (is_older) {
            snapshot.words[2] = 60;
            snapshot.entry_count = 0;
        } else {
            snapshot.period_ns++; /* the sender has other tzdata */
        }
        fixture_pass(&to, SECONDS(3600));
        assert_int_equal(receive_counter(to.limiter, HR_FROM_HANDOVER, &snapshot, 0, to.now), HR_OK);
        assert_int_equal(fixture_remaining(&to, ANN, "l"), 100);
        fixture_close(&from);
        fixture_close(&to);
    }
}

/* The heir's 30 units since the failover move with a hand-over, and the former owner's 60 are added to them. */
static void a_zoned_quota_hands_over_what_it_spent_since_a_failover(void **state)
{
    (void)state;
    static struct hr_zone zone;
    struct fixture former, heir, next;
    zoneinfo_load("Europe/Berlin", &zone);
    zone.id = 7;
    open_node(&former, quota(100, HR_DAY, &zone));
    open_node(&heir, quota(100, HR_DAY, &zone));
    open_node(&next, quota(100, HR_DAY, &zone));
    assert_true(fixture_take(&former, ANN, 60) && fixture_take(&heir, ANN, 30));
    transfer(&heir, &next, HR_RANGE_EXACT);
    assert_int_equal(merge(&former, &next, true), 10);
    fixture_close(&former);
    fixture_close(&heir);
    fixture_close(&next);
}

/* The standby is stopping, and its owner's copy still arrives. */
static void ending_the_reserves_leaves_those_of_copies(void **state)
{
    (void)state;
    struct fixture owner, standby;
    struct hr_counter_snapshot snapshot;
    open_node(&owner, quota(100, HR_DAY, NULL));
    open_node(&standby, quota(100, HR_DAY, NULL));
    assert_true(fixture_take(&owner, ANN, 60) && take_out(&owner, HR_RANGE_UPPER_BOUND, &snapshot));
    snapshot.reserved_units = 10;
    assert_int_equal(receive_counter(standby.limiter, HR_FROM_HANDOVER, &snapshot, 0, standby.now), HR_OK);
    hr_limiter_end_reserves(standby.limiter);
    snapshot.id.hi++;
    snapshot.reserved_units = 1;
    assert_int_equal(receive_counter(standby.limiter, HR_FROM_HANDOVER, &snapshot, 0, standby.now), HR_OK);
    hr_limiter_range_take_over(standby.limiter, everything, standby.now.steady);
    assert_int_equal(fixture_remaining(&standby, ANN, "l"), 30);
    fixture_close(&owner);
    fixture_close(&standby);
}

static void a_quota_of_another_zone_is_kept_by_a_node_that_lacks_its_limit(void **state)
{
    (void)state;
    static struct hr_zone zone;
    struct fixture former, heir;
    struct hr_counter_snapshot snapshot;
    zoneinfo_load("Asia/Shanghai", &zone);
    const struct fixture_limit limit = {.name = "l", .key = "user", .rule = quota(100, HR_DAY, &zone)};
    open_node(&former, limit.rule);
    open_node(&heir, limit.rule);
    fixture_load(&heir, &limit, 0);
    assert_true(fixture_take(&former, ANN, 60) && take_out(&former, HR_RANGE_MERGE, &snapshot));
    assert_int_equal(receive_returned(heir.limiter, &snapshot, 0, true, heir.now), HR_OK);
    fixture_load(&heir, &limit, 1);
    assert_int_equal(fixture_remaining(&heir, ANN, "l"), 40);
    fixture_close(&former);
    fixture_close(&heir);
}

static void a_cell_of_a_removed_limit_does_not_block_a_merge(void **state)
{
    (void)state;
    struct fixture former, heir;
    const struct fixture_limit limit = {.name = "l", .key = "user", .rule = any_rule(HR_SLIDING_WINDOW, 100)};
    open_node(&former, limit.rule);
    open_node(&heir, limit.rule);
    assert_true(fixture_take(&former, ANN, 60) && fixture_take(&heir, ANN, 5));
    fixture_load(&heir, &limit, 0);
    fixture_load(&heir, &limit, 1);
    assert_int_equal(merge(&former, &heir, true), 40);
    fixture_close(&former);
    fixture_close(&heir);
}

static void a_loose_log_keeps_its_ages_in_an_empty_counter(void **state)
{
    (void)state;
    struct fixture nodes[2], *former = &nodes[0], *heir = &nodes[1];
    struct hr_counter_snapshot snapshot;
    const struct fixture_limit limit = {.name = "l",
                                        .key = "user",
                                        .rule = any_rule(HR_SLIDING_LOG, 100),
                                        .durability = HR_PERIODIC,
                                        .scope = HR_SCOPE_GLOBAL,
                                        .cap = HR_CAP_LOOSE};
    for (size_t i = 0; i < COUNT(nodes); i++) {
        fixture_open(&nodes[i], (struct hr_limiter_sizes){.counters_max = 16,
                                                          .log_blocks_max = 4,
                                                          .limits_max = 2,
                                                          .saves = true,
                                                          .regions = {.count = 2, .tags = {11, 22}}});
        fixture_load(&nodes[i], &limit, 1);
    }
    assert_true(fixture_take(former, ANN, 60) && take_out(former, HR_RANGE_MERGE, &snapshot));
    fixture_pass(heir, SECONDS(99));
    assert_int_equal(receive_returned(heir->limiter, &snapshot, SECONDS(99), true, heir->now), HR_OK);
    assert_int_equal(fixture_remaining(heir, ANN, "l"), 40);
    fixture_pass(heir, SECONDS(2));
    assert_int_equal(fixture_remaining(heir, ANN, "l"), 100);
    fixture_close(former);
    fixture_close(heir);
}

static void open_in_region(struct fixture *node, enum hr_algorithm algorithm, uint32_t count, uint32_t self)
{
    const struct fixture_limit limit = {.name = "l",
                                        .key = "user",
                                        .rule = any_rule(algorithm, 100),
                                        .durability = HR_PERIODIC,
                                        .scope = HR_SCOPE_GLOBAL,
                                        .cap = HR_CAP_LOOSE};
    fixture_open(node, (struct hr_limiter_sizes){.counters_max = 16,
                                                 .log_blocks_max = 4,
                                                 .limits_max = 2,
                                                 .saves = true,
                                                 .regions = {.count = count, .self = self, .tags = {11, 22}}});
    fixture_load(node, &limit, 1);
}

static void open_loose(struct fixture *node, enum hr_algorithm algorithm, bool knows_regions)
{
    open_in_region(node, algorithm, knows_regions ? 2 : 0, 0);
}

/* As failovers_in_a_row_keep_the_greatest_count, in either region. A reset by the holder outlasts all merges. */
static void failovers_in_a_row_keep_the_greatest_count_of_a_loose_quota(void **state)
{
    (void)state;
    for (unsigned i = 0; i < 96; i++) {
        const bool resets = (i & 16) != 0;
        struct fixture nodes[4], *holder = &nodes[3];
        struct fixture_request request;
        fixture_request(ANN, 1, &request);
        for (unsigned n = 0; n < 4; n++) {
            open_in_region(&nodes[n], HR_QUOTA, 2, i >> 3 & 1);
            fixture_pass(&nodes[n], MS(2000) * n);
        }
        fail_over_three_times(nodes, i % 8);
        if (resets) {
            assert_int_equal(hr_limiter_adjust(holder->limiter, &request.request,
                                               (struct hr_adjustment){.kind = HR_ADJUST_RESET}, holder->now),
                             HR_OK);
        }
        assert_true(fixture_take(holder, ANN, 5));
        if (resets) {
            for (unsigned n = 0; n < 3; n++) {
                send_with(&nodes[n], holder, n == 2 ? HR_PROOF_PREDATES : HR_PROOF_NONE);
            }
            assert_int_equal(fixture_remaining(holder, ANN, "l"), 100 - 5);
        } else {
            merge_mixed(nodes, i / 32);
        }
        for (unsigned n = 0; n < 4; n++) {
            fixture_close(&nodes[n]);
        }
    }
}

/* The nodes restart one by one with a second region, so each of the three may know it or not. The former owner has
 * spent 50, of which a copy has 30, and the heir 5. A quota gets the sum, and a rate the greater count. */
static void a_loose_cap_is_merged_once_while_a_region_is_added(void **state)
{
    (void)state;
    for (int i = 0; i < 16 * HR_CONCURRENCY; i++) {
        const enum hr_algorithm algorithm = (enum hr_algorithm)(i / 16);
        const bool has_copy = (i & 8) != 0;
        struct fixture former, heir, next;
        if (!has_copy && algorithm == HR_FIXED_WINDOW) { /* it may tell the two counts apart, and add them */
            continue;
        }
        open_loose(&former, algorithm, (i & 1) != 0);
        open_loose(&heir, algorithm, (i & 2) != 0);
        open_loose(&next, algorithm, (i & 4) != 0);
        assert_true(fixture_take(&former, ANN, 30));
        if (has_copy) {
            transfer(&former, &heir, HR_RANGE_UPPER_BOUND);
        }
        assert_true(fixture_take(&former, ANN, 20));
        hr_limiter_range_take_over(heir.limiter, everything, heir.now.steady);
        fixture_pass(&heir, MS(1));
        assert_true(fixture_take(&heir, ANN, 5));
        transfer(&heir, &next, HR_RANGE_EXACT);
        hr_limiter_range_accept(next.limiter, everything, next.now.steady);
        for (int round = 0; round < 2; round++) {
            assert_int_equal(merge(&former, &next, true), algorithm == HR_QUOTA ? 45 : 50);
        }
        fixture_close(&former);
        fixture_close(&heir);
        fixture_close(&next);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_snapshot_that_was_held_up_has_drained),
        cmocka_unit_test(the_greater_count_holds_for_every_algorithm),
        cmocka_unit_test(a_quota_adds_both_sides_and_keeps_refunds),
        cmocka_unit_test(a_reset_after_the_failover_outlasts_the_merge),
        cmocka_unit_test(a_reset_after_the_failover_moves_with_its_counter),
        cmocka_unit_test(failovers_in_a_row_keep_the_greatest_count),
        cmocka_unit_test(an_earlier_owner_raises_the_count_at_once_and_marks_it),
        cmocka_unit_test(a_later_owner_keeps_the_units_of_an_earlier_one_after_a_move),
        cmocka_unit_test(another_period_is_not_charged),
        cmocka_unit_test(short_rates_and_slots_are_not_sent),
        cmocka_unit_test(an_invalid_snapshot_changes_nothing),
        cmocka_unit_test(a_hand_over_across_midnight_leaves_yesterday_behind),
        cmocka_unit_test(a_zoned_quota_hands_over_what_it_spent_since_a_failover),
        cmocka_unit_test(ending_the_reserves_leaves_those_of_copies),
        cmocka_unit_test(a_quota_of_another_zone_is_kept_by_a_node_that_lacks_its_limit),
        cmocka_unit_test(a_cell_of_a_removed_limit_does_not_block_a_merge),
        cmocka_unit_test(a_loose_log_keeps_its_ages_in_an_empty_counter),
        cmocka_unit_test(failovers_in_a_row_keep_the_greatest_count_of_a_loose_quota),
        cmocka_unit_test(a_loose_cap_is_merged_once_while_a_region_is_added),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
