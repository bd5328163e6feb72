/* Counters outlive their limit: over loads, through the store's log, and between nodes whose limits differ. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/rng.h"
#include "limiter/limiter_state.h"
#include "limiter/memory/accounts.h"
#include "limiter/persist/dormant.h"
#include "limiter/persist/range.h"
#include "limiter/persist/save.h"
#include "tests/lib/arrivals.h"
#include "tests/lib/limiter_fixture.h"
#include "tests/lib/zoneinfo.h"

#define ANN "user=ann org=ann"
#define COUNTERS 200
#define HOURS(n) SECONDS((n) * INT64_C(3600))

static const struct hr_range everything = {0, UINT64_MAX};

static void open_node(struct fixture *node, const struct fixture_limit *limit)
{
    fixture_open(node, (struct hr_limiter_sizes){.counters_max = COUNTERS,
                                                 .leases_max = 8,
                                                 .log_blocks_max = 16,
                                                 .limits_max = 4,
                                                 .reserves_max = 8,
                                                 .saves = true});
    fixture_load(node, limit, limit != NULL);
}

static struct fixture_limit limit_of(const char *name, const char *key, struct hr_rule rule)
{
    return (struct fixture_limit){.name = name, .key = key, .rule = rule, .durability = HR_PERIODIC};
}

static struct fixture_limit monthly(void)
{
    return limit_of("l", "user", quota(100, HR_MONTH, NULL));
}

static uint64_t dormant(const struct fixture *node)
{
    return hr_limiter_dormant(node->limiter).counters;
}

static void hand_over(struct fixture *from, struct fixture *to)
{
    struct hr_range_cursor cursor;
    struct hr_counter_snapshot snapshot;
    struct hr_lease_snapshot lease;
    hr_range_cursor_init(&cursor, everything);
    hr_limiter_range_begin(to->limiter, everything);
    while (hr_limiter_range_next(from->limiter, &cursor, HR_RANGE_EXACT, from->now, &snapshot, &lease) !=
           HR_RANGE_END) {
        enum hr_err err = receive_counter(to->limiter, HR_FROM_HANDOVER, &snapshot, 0, to->now);
        assert_true(err == HR_OK || err == HR_E_NOT_FOUND);
    }
    assert_true(hr_limiter_range_end(to->limiter, everything, to->now));
    hr_limiter_range_accept(to->limiter, everything, to->now.steady);
}

/* --- a node with a log, as node/shard writes it --- */

struct log {
    uint32_t count;
    struct {
        struct hr_counter_snapshot snapshot;
        bool is_forgotten;
    } at[2048];
};

static void flush(struct fixture *node, struct log *log)
{
    while (hr_limiter_next_forgotten(node->limiter, &log->at[log->count].snapshot.id)) {
        log->at[log->count++].is_forgotten = true;
    }
    while (hr_limiter_next_changed(node->limiter, node->now, &log->at[log->count].snapshot)) {
        log->at[log->count++].is_forgotten = false;
    }
    assert_true(log->count < COUNT(log->at) / 2);
}

static void compact(struct fixture *node, struct log *log)
{
    log->count = 0;
    hr_limiter_begin_refresh(node->limiter);
    while (hr_limiter_is_refreshing(node->limiter)) {
        fixture_sweep(node);
    }
    flush(node, log);
}

static void restart(struct fixture *node, struct log *log, const struct fixture_limit *limit)
{
    const struct hr_now now = node->now;
    flush(node, log);
    fixture_close(node);
    open_node(node, limit);
    node->now = now;
    for (uint32_t i = 0; i < log->count; i++) {
        const struct hr_counter_snapshot *snapshot = &log->at[i].snapshot;
        if (log->at[i].is_forgotten) {
            hr_limiter_restore_forgotten(node->limiter, snapshot->id, hr_age_measured(0), now);
        } else {
            enum hr_err err =
                receive_counter(node->limiter, HR_FROM_STORE, snapshot, now.steady - snapshot->saved_at, now);
            assert_true(err == HR_OK || err == HR_E_NOT_FOUND);
        }
    }
}

/* --- tests --- */

static void every_long_lived_algorithm_is_found_again(void **state)
{
    (void)state;
    const struct hr_rule rules[] = {quota(100, HR_DAY, NULL), bucket(HR_TOKEN_BUCKET, 100, DAYS(1), 100),
                                    window(HR_FIXED_WINDOW, 100, DAYS(1)), window(HR_SLIDING_WINDOW, 100, DAYS(1)),
                                    window(HR_SLIDING_LOG, 100, DAYS(1))};
    for (size_t i = 0; i < COUNT(rules); i++) {
        const struct fixture_limit limit = limit_of("l", "user", rules[i]);
        struct fixture node, empty;
        open_node(&node, &limit);
        open_node(&empty, NULL);
        assert_true(fixture_take(&node, ANN, 60));
        fixture_load(&node, NULL, 0);
        for (int pass = 0; pass < 4; pass++) {
            fixture_sweep(&node);
        }
        hand_over(&node, &empty);
        fixture_load(&node, &limit, 1);
        fixture_load(&empty, &limit, 1);
        assert_int_equal(fixture_remaining(&node, ANN, "l"), 40);
        assert_int_equal(fixture_remaining(&empty, ANN, "l"), 40);
        assert_int_equal(dormant(&node), 0);
        fixture_load(&node, NULL, 0);
        fixture_pass(&node, DAYS(2));
        fixture_sweep(&node);
        assert_int_equal(fixture_counters(&node), 0);
        fixture_close(&node);
        fixture_close(&empty);
    }
}

/* The limits all have one name and give ann the same live id. Each keeps a count of its own, whatever happens. */
static void each_identity_keeps_its_own_count(void **state)
{
    (void)state;
    const struct fixture_limit limits[] = {
        limit_of("l", "user", quota(1000, HR_MONTH, NULL)),
        limit_of("l", "org", quota(1000, HR_MONTH, NULL)),
        limit_of("l", "user", window(HR_SLIDING_LOG, 1000, DAYS(1))),
        limit_of("l", "user", bucket(HR_TOKEN_BUCKET, 1000, MS(1), 1000)), /* it refills, and leaves tombstones */
    };
    const uint32_t brief = 3, none = COUNT(limits);
    struct log *log = malloc(sizeof(*log));
    for (uint64_t seed = 0; seed < 200; seed++) {
        struct hr_rng rng = {seed};
        struct fixture node, next;
        uint64_t spent[COUNT(limits)] = {0};
        uint64_t current = 0;
        open_node(&node, &limits[0]);
        log->count = 0;
        for (int step = 0; step < 30; step++) {
            uint64_t action = hr_rng_below(&rng, 5);
            if (action < 3) {
                current = hr_rng_below(&rng, none + 1);
            }
            const struct fixture_limit *limit = current == none ? NULL : &limits[current];
            if (action == 0) {
                fixture_load(&node, limit, limit != NULL);
            } else if (action == 1) {
                restart(&node, log, limit);
            } else if (action == 2) {
                open_node(&next, limit);
                next.now = node.now;
                hand_over(&node, &next);
                fixture_close(&node);
                node = next;
                log->count = 0;
            } else if (action == 3) {
                compact(&node, log);
            } else {
                fixture_sweep(&node);
            }
            if (limit != NULL) {
                assert_int_equal(fixture_remaining(&node, ANN, "l"), 1000 - spent[current]);
                assert_true(fixture_take(&node, ANN, 1 + current));
                spent[current] += current == brief ? 0 : 1 + current;
            }
            flush(&node, log);
            fixture_pass(&node, MS(10));
        }
        fixture_close(&node);
    }
    free(log);
}

static void a_new_name_starts_afresh_and_the_old_one_finds_its_count(void **state)
{
    (void)state;
    struct fixture node;
    struct fixture_limit limit = monthly(), renamed = monthly();
    renamed.name = "m";
    open_node(&node, &limit);
    assert_true(fixture_take(&node, ANN, 60));
    fixture_load(&node, &renamed, 1);
    assert_int_equal(fixture_remaining(&node, ANN, "m"), 100);
    limit.rule.capacity = 70;
    fixture_load(&node, &limit, 1);
    assert_int_equal(fixture_remaining(&node, ANN, "l"), 10);
    fixture_close(&node);
}

static void a_deleted_name_keeps_nothing(void **state)
{
    (void)state;
    const struct fixture_limit limit = monthly();
    const struct hr_span name = HR_SPAN("l");
    const struct hr_limit_set deleted = {.deleted = &name, .deleted_count = 1};
    struct log *log = malloc(sizeof(*log));
    for (int is_dormant = 0; is_dormant < 2; is_dormant++) {
        struct fixture node, owner;
        log->count = 0;
        open_node(&node, &limit);
        open_node(&owner, &limit);
        assert_true(fixture_take(&node, ANN, 60) && fixture_take(&owner, ANN, 60));
        flush(&node, log);
        fixture_load(&node, &limit, !is_dormant);
        flush(&node, log);
        assert_int_equal(hr_limiter_load(node.limiter, &deleted, node.now), HR_OK);
        fixture_sweep(&node);
        assert_int_equal(fixture_counters(&node), 0);
        hand_over(&owner, &node);
        assert_int_equal(fixture_counters(&node), 0);
        assert_int_equal(hr_limiter_dormant(node.limiter).refused, 0);
        restart(&node, log, NULL); /* a lone node forgets the deleted name at its next start */
        fixture_load(&node, &limit, 1);
        assert_int_equal(fixture_remaining(&node, ANN, "l"), 100);
        fixture_close(&node);
        fixture_close(&owner);
    }
    free(log);
}

/* Nothing looks at the counter between the loads. */
static void a_name_that_is_removed_deleted_and_put_again_starts_afresh(void **state)
{
    (void)state;
    const struct fixture_limit limit = monthly();
    const struct hr_span name = HR_SPAN("l");
    const struct hr_limit_set deleted = {.deleted = &name, .deleted_count = 1};
    struct fixture node;
    open_node(&node, &limit);
    assert_true(fixture_take(&node, ANN, 60));
    fixture_load(&node, NULL, 0);
    assert_int_equal(hr_limiter_load(node.limiter, &deleted, node.now), HR_OK);
    fixture_load(&node, &limit, 1);
    assert_int_equal(fixture_remaining(&node, ANN, "l"), 100);
    fixture_close(&node);
}

/* The sweep has not reached the counter. A name that is only removed keeps what was spent. */
static void a_clean_stop_leaves_no_reserved_units_of_a_name_that_is_gone(void **state)
{
    (void)state;
    struct fixture_limit limit = monthly();
    const struct hr_span name = HR_SPAN("l");
    limit.durability = HR_RESERVED;
    for (uint32_t is_deleted = 0; is_deleted < 2; is_deleted++) {
        const struct hr_limit_set without = {.deleted = &name, .deleted_count = is_deleted};
        struct log *log = calloc(1, sizeof(*log));
        struct fixture node;
        open_node(&node, &limit);
        assert_int_equal(fixture_try(&node, ANN, 1), HR_E_PENDING);
        while (hr_limiter_next_raise(node.limiter, node.now, &log->at[log->count].snapshot)) {
            assert_true(log->at[log->count++].snapshot.reserved_units > 1);
        }
        assert_int_equal(log->count, 1);
        hr_limiter_finish_raises(node.limiter, true, node.now.steady);
        assert_true(fixture_take(&node, ANN, 1));

        assert_int_equal(hr_limiter_load(node.limiter, &without, node.now), HR_OK);
        fixture_load(&node, &limit, is_deleted);
        hr_limiter_end_reserves(node.limiter);
        restart(&node, log, &limit);
        assert_int_equal(fixture_remaining(&node, ANN, "l"), is_deleted ? 100 : 99);
        fixture_close(&node);
        free(log);
    }
}

static void a_record_without_a_shape_is_replaced_by_a_later_one(void **state)
{
    (void)state;
    const struct fixture_limit limit = monthly();
    struct log *log = calloc(1, sizeof(*log));
    struct fixture node;
    open_node(&node, &limit);
    assert_true(fixture_take(&node, ANN, 10));
    flush(&node, log);
    log->at[0].snapshot.shape = 0;
    restart(&node, log, NULL);
    fixture_load(&node, &limit, 1);
    assert_true(fixture_take(&node, ANN, 50));
    restart(&node, log, NULL);
    assert_int_equal(dormant(&node), 1);
    fixture_load(&node, &limit, 1);
    assert_int_equal(fixture_remaining(&node, ANN, "l"), 40);
    fixture_close(&node);
    free(log);
}

/* In a lone region. A record that stayed regional would be dormant once the region has a second. */
static void a_quota_that_becomes_global_is_saved_again(void **state)
{
    (void)state;
    struct log *log = malloc(sizeof(*log));
    for (int restarts = 0; restarts < 2; restarts++) {
        struct fixture_limit limit = monthly();
        struct fixture node;
        log->count = 0;
        open_node(&node, &limit);
        assert_true(fixture_take(&node, ANN, 60));
        flush(&node, log);
        limit.scope = HR_SCOPE_GLOBAL;
        if (restarts) {
            restart(&node, log, &limit);
        } else {
            fixture_load(&node, &limit, 1);
        }
        fixture_sweep(&node);
        flush(&node, log);
        assert_int_equal(log->count, 2);
        assert_int_equal(log->at[0].snapshot.shape, log->at[1].snapshot.shape + HR_SHAPE_REGIONAL);
        assert_int_equal(fixture_remaining(&node, ANN, "l"), 40);
        fixture_close(&node);
    }
    free(log);
}

/* The fixture starts at 22:13 UTC. In Honolulu that day lasts until 10:00 UTC. */
static void a_dormant_quota_lasts_as_long_as_the_day_in_its_zone(void **state)
{
    (void)state;
    static struct hr_zone zone;
    zoneinfo_load("Pacific/Honolulu", &zone);
    zone.id = 7;
    const struct fixture_limit limit = limit_of("l", "user", quota(100, HR_DAY, &zone));
    for (int hours = 11; hours <= 12; hours++) {
        struct fixture node, empty;
        open_node(&node, &limit);
        open_node(&empty, NULL);
        assert_true(fixture_take(&node, ANN, 60));
        hand_over(&node, &empty);
        fixture_pass(&empty, HOURS(hours));
        fixture_sweep(&empty);
        zone.digest++; /* new tzdata */
        fixture_load(&empty, &limit, 1);
        assert_int_equal(fixture_remaining(&empty, ANN, "l"), hours == 11 ? 40 : 100);
        fixture_close(&node);
        fixture_close(&empty);
    }
}

static void a_dormant_counter_with_an_impossible_period_is_refused(void **state)
{
    (void)state;
    struct fixture node;
    open_node(&node, NULL);
    struct hr_counter_snapshot snapshot = {
        .limit = {1, 2}, .algorithm = HR_SLIDING_LOG, .period_ns = INT64_MAX, .entry_count = 1, .entries = {{0, 1}}};
    assert_int_equal(receive_counter(node.limiter, HR_FROM_HANDOVER, &snapshot, 0, node.now), HR_E_CORRUPT);
    snapshot.algorithm = HR_STRIKES;
    assert_int_equal(receive_counter(node.limiter, HR_FROM_HANDOVER, &snapshot, 0, node.now), HR_E_CORRUPT);
    snapshot.period_ns = DAYS(1);
    assert_int_equal(receive_counter(node.limiter, HR_FROM_HANDOVER, &snapshot, 0, node.now), HR_OK);
    snapshot = (struct hr_counter_snapshot){.algorithm = HR_QUOTA, .rate = HR_MONTH, .words = {(uint64_t)-5, 1}};
    assert_int_equal(receive_counter(node.limiter, HR_FROM_HANDOVER, &snapshot, 0, node.now), HR_E_CORRUPT);
    fixture_close(&node);
}

static void dormant_counters_give_way_to_live_ones(void **state)
{
    (void)state;
    struct fixture node;
    struct fixture_limit limit = monthly();
    char text[32];
    open_node(&node, &limit);
    for (int round = 0; round < 2; round++) {
        for (int i = 0; i < COUNTERS * 95 / 100; i++) {
            (void)snprintf(text, sizeof(text), "user=%d", i);
            assert_true(fixture_take(&node, text, 1));
        }
        limit.name = "m";
        fixture_load(&node, &limit, 1);
    }
    const struct hr_account_report report = hr_limiter_dormant(node.limiter);
    assert_in_range(report.counters, 0, COUNTERS * 5 / 100);
    assert_int_equal(report.counters + report.evicted, COUNTERS * 95 / 100);
    fixture_close(&node);
}

static void the_rules_of_dormant_counters_are_bounded(void **state)
{
    (void)state;
    const struct fixture_limit limit = monthly();
    struct log *log = calloc(1, sizeof(*log));
    struct fixture node;
    open_node(&node, &limit);
    assert_true(fixture_take(&node, ANN, 60));
    flush(&node, log);
    struct hr_counter_snapshot *snapshot = &log->at[0].snapshot;
    for (uint32_t i = 0; i < 2 * HR_DORMANT_RULES_MAX; i++) {
        snapshot->limit.lo++;
        enum hr_err err = receive_counter(node.limiter, HR_FROM_STORE, snapshot, 0, node.now);
        assert_true(err == HR_OK || err == HR_E_NOT_FOUND);
    }
    const struct hr_pool_use rules = hr_limiter_throttle_rates(node.limiter);
    assert_true(rules.used + 500 < rules.max && hr_limiter_dormant(node.limiter).refused > 0);
    fixture_close(&node);
    free(log);
}

static void a_reserved_quota_keeps_its_exact_count_and_frees_its_reserve(void **state)
{
    (void)state;
    struct fixture node;
    struct fixture_limit limit = monthly();
    struct hr_counter_snapshot raise;
    limit.durability = HR_RESERVED;
    open_node(&node, &limit);
    assert_int_equal(fixture_try(&node, ANN, 1), HR_E_PENDING);
    do {
        assert_true(hr_limiter_next_raise(node.limiter, node.now, &raise));
        hr_limiter_finish_raises(node.limiter, true, node.now.steady);
    } while (hr_limiter_has_raises(node.limiter));
    assert_true(fixture_take(&node, ANN, 1));
    while (hr_limiter_next_raise(node.limiter, node.now, &raise)) {
        hr_limiter_finish_raises(node.limiter, true, node.now.steady);
    }
    fixture_load(&node, NULL, 0);
    fixture_sweep(&node);
    assert_int_equal(hr_limiter_pool_use(node.limiter, HR_POOL_RESERVES).used, 0);
    fixture_load(&node, &limit, 1);
    assert_int_equal(fixture_remaining(&node, ANN, "l"), 99);
    fixture_close(&node);
}

#define MANY 20000

static const char *user_of(uint32_t number)
{
    static char text[32];
    snprintf(text, sizeof(text), "user=u%u org=u%u", number, number);
    return text;
}

/* Loads follow each other faster than the sweep, so cells are found in every state of every earlier load. */
static void a_load_flips_no_cell_and_every_count_is_right_meanwhile(void **state)
{
    (void)state;
    const struct fixture_limit limits[] = {limit_of("l", "user", quota(1000, HR_MONTH, NULL)),
                                           limit_of("l", "user", quota(2000, HR_MONTH, NULL)),
                                           limit_of("l", "org", quota(1000, HR_MONTH, NULL)),
                                           limit_of("l", "user", bucket(HR_TOKEN_BUCKET, 1000, DAYS(1), 1000))};
    static uint64_t spent[COUNT(limits)][MANY]; /* the first two share their counts */
    struct hr_rng rng = {1};
    struct fixture node;
    fixture_open(&node, (struct hr_limiter_sizes){.counters_max = 8 * MANY, .limits_max = 64, .saves = true});
    fixture_load(&node, limits, 1);
    for (uint32_t user = 0; user < MANY; user++) {
        assert_true(fixture_take(&node, user_of(user), ++spent[1][user]));
    }
    for (uint32_t round = 0; round < 60; round++) {
        uint64_t which = hr_rng_below(&rng, COUNT(limits) + 1), before = dormant(&node);
        fixture_load(&node, limits + which, which < COUNT(limits));
        assert_int_equal(dormant(&node), before);
        for (uint32_t i = 0; i < 500 && which < COUNT(limits); i++) {
            uint32_t user = (uint32_t)hr_rng_below(&rng, i % 2 == 0 ? 200 : MANY);
            assert_true(fixture_take(&node, user_of(user), 1));
            assert_int_equal(fixture_remaining(&node, user_of(user), "l"),
                             limits[which].rule.capacity - ++spent[which == 0 ? 1 : which][user]);
        }
        for (uint64_t steps = hr_rng_below(&rng, 20); steps > 0; steps--) {
            before = dormant(&node);
            hr_limiter_sweep(node.limiter, 100, node.now);
            assert_in_range(dormant(&node) + 810, before, before + 2 * 810);
        }
    }
    fixture_close(&node);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_load_flips_no_cell_and_every_count_is_right_meanwhile),
        cmocka_unit_test(every_long_lived_algorithm_is_found_again),
        cmocka_unit_test(each_identity_keeps_its_own_count),
        cmocka_unit_test(a_new_name_starts_afresh_and_the_old_one_finds_its_count),
        cmocka_unit_test(a_deleted_name_keeps_nothing),
        cmocka_unit_test(a_name_that_is_removed_deleted_and_put_again_starts_afresh),
        cmocka_unit_test(a_clean_stop_leaves_no_reserved_units_of_a_name_that_is_gone),
        cmocka_unit_test(a_record_without_a_shape_is_replaced_by_a_later_one),
        cmocka_unit_test(a_quota_that_becomes_global_is_saved_again),
        cmocka_unit_test(a_dormant_quota_lasts_as_long_as_the_day_in_its_zone),
        cmocka_unit_test(a_dormant_counter_with_an_impossible_period_is_refused),
        cmocka_unit_test(dormant_counters_give_way_to_live_ones),
        cmocka_unit_test(the_rules_of_dormant_counters_are_bounded),
        cmocka_unit_test(a_reserved_quota_keeps_its_exact_count_and_frees_its_reserve),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
