/* Floods of new keys: full memory hurts only the limit that filled it, in every pool. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "base/minmax.h"
#include "limiter/decide/throttle_key.h"
#include "limiter/limiter_state.h"
#include "limiter/memory/accounts.h"
#include "limiter/memory/room.h"
#include "limiter/persist/range.h"
#include "limiter/persist/save.h"
#include "tests/lib/arrivals.h"
#include "tests/lib/limiter_fixture.h"

#define ROOM 1000U
enum { IP, USER }; /* the flooded limit, and the other */

/* That pool has ROOM, and the others plenty. */
static void open_with(struct fixture *fixture, enum hr_pool pool, struct fixture_limit ip, struct fixture_limit user)
{
    fixture_open(fixture, (struct hr_limiter_sizes){.counters_max = pool == HR_POOL_COUNTERS ? ROOM : 400 * ROOM,
                                                    .log_blocks_max = pool == HR_POOL_LOG_BLOCKS ? ROOM : 8 * ROOM,
                                                    .leases_max = pool == HR_POOL_LEASES ? ROOM : 8 * ROOM,
                                                    .reserves_max = pool == HR_POOL_RESERVES ? ROOM : 8 * ROOM,
                                                    .limits_max = 8,
                                                    .saves = true});
    ip.name = ip.key = "ip";
    user.name = user.key = "user";
    fixture_load(fixture, (struct fixture_limit[]){ip, user}, 2);
}

static struct fixture_limit limit_of(enum hr_algorithm algorithm)
{
    return (struct fixture_limit){.rule = any_rule(algorithm, 10)};
}

/* Confirms what a request may wait for, as the store would. */
static void commit(struct fixture *fixture)
{
    struct hr_counter_snapshot counter;
    struct hr_lease_snapshot lease;
    bool is_ended;
    while (hr_limiter_next_raise(fixture->limiter, fixture->now, &counter) ||
           hr_limiter_next_lease(fixture->limiter, fixture->now, &lease, &is_ended)) {
    }
    hr_limiter_finish_raises(fixture->limiter, true, fixture->now.steady);
}

struct outcome {
    uint32_t allowed, denied, refused;
};

/* One request for each of `count` keys that begin with prefix. */
static struct outcome ask(struct fixture *fixture, uint32_t count, const char *prefix, uint64_t cost)
{
    struct outcome outcome = {0};
    for (uint32_t i = 0; i < count; i++) {
        char attributes[64];
        enum hr_err err;
        (void)snprintf(attributes, sizeof(attributes), "%s%u", prefix, i);
        do {
            err = fixture_try(fixture, attributes, cost);
            commit(fixture);
        } while (err == HR_E_PENDING);
        assert_true(err == HR_OK || err == HR_E_FULL);
        ++*(err != HR_OK ? &outcome.refused : fixture->decision.allowed ? &outcome.allowed : &outcome.denied);
    }
    return outcome;
}

static void expect_balanced(const struct fixture *fixture)
{
    const struct hr_budget *budget = &fixture->limiter->budget;
    for (enum hr_pool pool = 0; pool < HR_POOLS; pool++) {
        uint32_t sum = 0;
        for (uint32_t i = 0; i < budget->account_count; i++) {
            sum += budget->held[pool][i];
        }
        assert_int_equal(sum, hr_limiter_pool_use(fixture->limiter, pool).used);
    }
}

static void close_with_user_unhurt(struct fixture *fixture)
{
    assert_int_equal(hr_limiter_account(fixture->limiter, USER).evicted, 0);
    assert_int_equal(hr_limiter_account(fixture->limiter, USER).refused, 0);
    expect_balanced(fixture);
    fixture_close(fixture);
}

static void shadow_counters_give_way_first(void **state)
{
    (void)state;
    static const struct {
        enum hr_pool pool;
        enum hr_algorithm shadow, enforced;
    } rows[] = {{HR_POOL_COUNTERS, HR_QUOTA, HR_TOKEN_BUCKET},
                {HR_POOL_COUNTERS, HR_TOKEN_BUCKET, HR_QUOTA},
                {HR_POOL_LOG_BLOCKS, HR_SLIDING_LOG, HR_SLIDING_LOG},
                {HR_POOL_LEASES, HR_CONCURRENCY, HR_CONCURRENCY}};
    for (size_t i = 0; i < COUNT(rows); i++) {
        struct fixture fixture;
        struct fixture_limit shadow = limit_of(rows[i].shadow);
        shadow.mode = HR_SHADOW;
        open_with(&fixture, rows[i].pool, shadow, limit_of(rows[i].enforced));
        assert_int_equal(ask(&fixture, 2000, "ip=", 1).allowed, 2000);
        uint32_t users = rows[i].enforced == HR_CONCURRENCY ? 950 : 990; /* the rest is for their further leases */
        assert_int_equal(ask(&fixture, users, "user=", 10).allowed, users);
        assert_int_equal(ask(&fixture, 2000, "ip=again", 1).allowed, 2000);
        assert_int_equal(ask(&fixture, users, "user=", 1).denied, users);
        assert_int_equal(hr_limiter_account(fixture.limiter, IP).evicted, 900);
        close_with_user_unhurt(&fixture);
    }
}

/* The other limit is the larger one, and has spent no more than the flood. */
static void flood_a_rate(enum hr_pool pool, enum hr_algorithm algorithm)
{
    struct fixture fixture;
    open_with(&fixture, pool, limit_of(algorithm), limit_of(algorithm));
    assert_int_equal(ask(&fixture, 600, "user=", 1).allowed, 600);
    assert_int_equal(ask(&fixture, 150, "ip=heavy", 10).allowed, 150);
    assert_int_equal(ask(&fixture, 10000, "ip=", 1).allowed, 10000);
    assert_int_equal(hr_limiter_account(fixture.limiter, IP).evicted, 10750 - ROOM);
    assert_int_equal(ask(&fixture, 40, "user=new", 1).allowed, 40);
    assert_int_equal(ask(&fixture, 150, "ip=heavy", 1).denied, 150);
    assert_int_equal(ask(&fixture, 600, "user=", 10).denied, 600);
    assert_int_equal(ask(&fixture, 100, "ip=denied", 11).denied, 100);
    assert_int_equal(hr_limiter_account(fixture.limiter, IP).evicted, 10790 - ROOM);
    close_with_user_unhurt(&fixture);
}

static void a_flooded_rate_evicts_its_least_spent_counters(void **state)
{
    (void)state;
    for (enum hr_algorithm algorithm = HR_TOKEN_BUCKET; algorithm <= HR_SLIDING_LOG; algorithm++) {
        flood_a_rate(HR_POOL_COUNTERS, algorithm);
    }
    flood_a_rate(HR_POOL_LOG_BLOCKS, HR_SLIDING_LOG);
}

static void flood_what_is_never_evicted(enum hr_pool pool, struct fixture_limit ip, struct fixture_limit user)
{
    struct fixture fixture;
    open_with(&fixture, pool, ip, user);
    assert_int_equal(ask(&fixture, 600, "user=", 1).allowed, 600);
    assert_int_equal(ask(&fixture, 1000, "ip=", 1).allowed, 300);
    assert_int_equal(hr_limiter_account(fixture.limiter, IP).refused, 700);
    assert_int_equal(hr_limiter_account(fixture.limiter, IP).short_of, pool);
    assert_int_equal(ask(&fixture, 40, "user=new", 1).allowed, 40);
    assert_int_equal(ask(&fixture, 20, "ip=", 1).allowed, 20);
    assert_int_equal(ask(&fixture, 300, "ip=", 10).denied, 300);
    assert_int_equal(ask(&fixture, 10, "user=0 ip=new", 1).refused, 10);
    assert_int_equal(fixture_remaining(&fixture, "user=0", "user"), 9);
    close_with_user_unhurt(&fixture);
}

static void only_the_new_keys_of_an_overflowing_limit_are_refused(void **state)
{
    (void)state;
    struct fixture_limit reserved = limit_of(HR_TOKEN_BUCKET), refusing = limit_of(HR_SLIDING_LOG);
    reserved.durability = HR_RESERVED;
    refusing.on_full = HR_FULL_REFUSE;
    const struct fixture_limit limits[] = {limit_of(HR_QUOTA), limit_of(HR_CONCURRENCY), reserved, refusing};
    for (size_t i = 0; i < COUNT(limits); i++) {
        flood_what_is_never_evicted(HR_POOL_COUNTERS, limits[i], limit_of(HR_QUOTA));
        flood_what_is_never_evicted(HR_POOL_COUNTERS, limits[i], limit_of(HR_TOKEN_BUCKET));
    }
    flood_what_is_never_evicted(HR_POOL_LEASES, limits[1], limits[1]);
    flood_what_is_never_evicted(HR_POOL_RESERVES, reserved, reserved);
    flood_what_is_never_evicted(HR_POOL_LOG_BLOCKS, refusing, refusing);
}

static void known_keys_grow_after_a_flood_of_the_pools_only_limit(void **state)
{
    (void)state;
    struct fixture_limit log = {.rule = any_rule(HR_SLIDING_LOG, 1000), .on_full = HR_FULL_REFUSE};
    for (enum hr_pool pool = HR_POOL_LOG_BLOCKS; pool <= HR_POOL_LEASES; pool++) {
        struct fixture fixture;
        open_with(&fixture, pool, pool == HR_POOL_LEASES ? limit_of(HR_CONCURRENCY) : log, limit_of(HR_QUOTA));
        assert_int_equal(ask(&fixture, 2000, "ip=", 1).allowed, 950);
        while (hr_limiter_pool_use(fixture.limiter, pool).used < ROOM) {
            fixture_pass(&fixture, SECONDS(1) / 100);
            assert_int_equal(ask(&fixture, 10, "ip=", 1).allowed, 10);
            assert_int_equal(ask(&fixture, 1, "ip=new", 1).refused, 1);
        }
        close_with_user_unhurt(&fixture);
    }
}

static void a_quota_grows_at_the_expense_of_a_flooded_rate(void **state)
{
    (void)state;
    struct fixture fixture;
    open_with(&fixture, HR_POOL_COUNTERS, limit_of(HR_TOKEN_BUCKET), limit_of(HR_QUOTA));
    assert_int_equal(ask(&fixture, 3000, "ip=", 1).allowed, 3000);
    assert_int_equal(ask(&fixture, 500, "user=", 1).allowed, 500);
    assert_int_equal(ask(&fixture, 3000, "ip=again", 1).allowed, 3000);
    assert_int_equal(ask(&fixture, 500, "user=", 10).denied, 500);
    close_with_user_unhurt(&fixture);
}

static void a_flood_of_throttle_keys_evicts_only_those(void **state)
{
    (void)state;
    struct fixture fixture;
    open_with(&fixture, HR_POOL_COUNTERS, limit_of(HR_QUOTA), limit_of(HR_TOKEN_BUCKET));
    assert_int_equal(ask(&fixture, 600, "user=", 1).allowed, 600);
    for (uint32_t i = 0; i <= 5000; i++) {
        uint32_t key = i % 5000; /* the first is the last, and its limit is 1 */
        const struct hr_limit limit = {.rule = any_rule(HR_TOKEN_BUCKET, key == 0 ? 1 : 10 + key % 7)};
        assert_int_equal(
            hr_limiter_throttle_key(fixture.limiter, &limit,
                                    (struct hr_throttle_key){.text = (struct hr_span){(const char *)&key, sizeof(key)}},
                                    &(struct hr_request){.cost = 1}, fixture.now, &fixture.decision),
            HR_OK);
        assert_int_equal(fixture.decision.allowed, i < 5000);
    }
    close_with_user_unhurt(&fixture);
}

/* Returns how many found no room. */
static uint32_t copy_changes(struct fixture *from, struct fixture *to, bool is_restart)
{
    struct hr_counter_snapshot snapshot;
    uint32_t left_out = 0;
    while (hr_limiter_next_changed(from->limiter, from->now, &snapshot)) {
        left_out +=
            receive_counter(to->limiter, is_restart ? HR_FROM_STORE : HR_FROM_HANDOVER, &snapshot, 0, to->now) != HR_OK;
    }
    return left_out;
}

static void copies_and_stored_records_make_room_too(void **state)
{
    (void)state;
    for (int is_restart = 0; is_restart <= 1; is_restart++) {
        struct fixture large, small;
        open_with(&large, HR_POOL_LEASES, limit_of(HR_TOKEN_BUCKET), limit_of(HR_QUOTA));
        open_with(&small, HR_POOL_COUNTERS, limit_of(HR_TOKEN_BUCKET), limit_of(HR_QUOTA));
        assert_int_equal(ask(&large, 5000, "ip=", 1).allowed, 5000);
        assert_int_equal(ask(&large, 50, "ip=heavy", 10).allowed, 50);
        assert_int_equal(ask(&large, 700, "user=", 1).allowed, 700);
        assert_int_equal(copy_changes(&large, &small, is_restart), 0);
        assert_int_equal(ask(&small, 50, "ip=heavy", 1).denied, 50);
        assert_int_equal(ask(&small, 700, "user=", 10).denied, 700);
        close_with_user_unhurt(&small);
        fixture_close(&large);
    }
}

static void copies_of_a_flooded_quota_leave_room_for_others(void **state)
{
    (void)state;
    struct fixture large, small;
    open_with(&large, HR_POOL_LEASES, limit_of(HR_QUOTA), limit_of(HR_TOKEN_BUCKET));
    open_with(&small, HR_POOL_COUNTERS, limit_of(HR_QUOTA), limit_of(HR_TOKEN_BUCKET));
    assert_int_equal(ask(&small, 100, "user=", 1).allowed, 100);
    assert_int_equal(ask(&large, 2000, "ip=", 1).allowed, 2000);
    assert_int_equal(copy_changes(&large, &small, false), 2000 - 890);
    assert_int_equal(ask(&small, 10, "user=new", 1).allowed, 10);
    close_with_user_unhurt(&small);
    fixture_close(&large);
}

static uint64_t longest_run(const struct hr_table *table)
{
    uint64_t longest = 0;
    for (uint64_t i = 0, run = 0; i < hr_table_cell_count(table); i++) {
        run = table->cells[i].version == 0 ? 0 : run + 1;
        longest = hr_max(longest, run);
    }
    return longest;
}

/* An insertion moves the rest of its run. Keys go idle after 1, 7 or 30 of the rounds, of which 10 fill the table. */
static void a_flood_keeps_the_table_evenly_filled(void **state)
{
    (void)state;
    static const int64_t boots[] = {1, 7, 30};
    for (size_t i = 0; i < COUNT(boots); i++) {
        struct fixture fixture;
        fixture_open(&fixture, (struct hr_limiter_sizes){.counters_max = 30000, .limits_max = 1});
        fixture_load(
            &fixture,
            &(struct fixture_limit){.name = "ip", .key = "ip", .rule = bucket(HR_GCRA, 1, SECONDS(boots[i]), 10)}, 1);
        for (uint32_t round = 0; round < 30; round++) {
            char prefix[16];
            (void)snprintf(prefix, sizeof(prefix), "ip=%u.", round);
            assert_int_equal(ask(&fixture, 3000, prefix, 1).allowed, 3000);
            assert_in_range(longest_run(&fixture.limiter->table), 1, 1000);
            fixture_pass(&fixture, SECONDS(1));
            hr_limiter_sweep(fixture.limiter, 3000, fixture.now);
        }
        fixture_close(&fixture);
    }
}

static void runs_do_not_grow_during_a_long_flood(void **state)
{
    (void)state;
    struct fixture fixture;
    fixture_open(&fixture, (struct hr_limiter_sizes){.counters_max = 8000, .limits_max = 1});
    fixture_load(&fixture, &(struct fixture_limit){.name = "ip", .key = "ip", .rule = any_rule(HR_FIXED_WINDOW, 10)},
                 1);
    assert_int_equal(ask(&fixture, 300000, "ip=", 1).allowed, 300000);
    assert_in_range(longest_run(&fixture.limiter->table), 1, 300);
    fixture_close(&fixture);
}

static void load_random_limits(struct fixture *fixture, struct hr_rng *rng)
{
    static const char *const names[] = {"a", "b", "c"};
    struct fixture_limit limits[4] = {{.name = "user", .key = "user", .rule = quota(10, HR_YEAR, NULL)}};
    size_t count = 1 + hr_rng_below(rng, 4);
    for (size_t i = 1; i < count; i++) {
        limits[i] = limit_of((enum hr_algorithm)hr_rng_below(rng, ALGORITHM_COUNT));
        limits[i].name = names[i - 1];
        limits[i].key = "ip";
        limits[i].mode = hr_rng_chance(rng, 1, 4) ? HR_SHADOW : HR_ENFORCE;
        limits[i].durability = (enum hr_durability)hr_rng_below(rng, 3);
        limits[i].on_full = hr_rng_chance(rng, 1, 4) ? HR_FULL_REFUSE : HR_FULL_EVICT;
    }
    fixture_load(fixture, limits, count);
}

static void random_floods_and_reloads_keep_the_budget_and_a_quota_right(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 8; seed++) {
        struct fixture fixture;
        struct hr_rng rng = {seed};
        print_message("seed %lu\n", (unsigned long)seed);
        fixture_open(&fixture, (struct hr_limiter_sizes){.counters_max = 500,
                                                         .log_blocks_max = 200,
                                                         .leases_max = 200,
                                                         .reserves_max = 200,
                                                         .limits_max = 4,
                                                         .saves = true});
        load_random_limits(&fixture, &rng);
        assert_int_equal(ask(&fixture, 100, "user=", 1).allowed, 100);
        for (int round = 0; round < 20; round++) {
            (void)ask(&fixture, 400, hr_rng_chance(&rng, 1, 2) ? "ip=a" : "ip=b", 1 + hr_rng_below(&rng, 3));
            expect_balanced(&fixture);
            assert_int_equal(ask(&fixture, 100, "user=", 10).denied, 100);
            fixture_pass(&fixture, SECONDS((int64_t)hr_rng_below(&rng, 60)));
            load_random_limits(&fixture, &rng);
        }
        fixture_close(&fixture);
    }
}

static void a_limit_below_the_warning_is_not_blamed(void **state)
{
    (void)state;
    struct fixture fixture;
    open_with(&fixture, HR_POOL_COUNTERS, limit_of(HR_TOKEN_BUCKET), limit_of(HR_TOKEN_BUCKET));
    assert_int_equal(ask(&fixture, 790, "user=", 10).allowed, 790);
    assert_int_equal(ask(&fixture, 5000, "ip=", 1).allowed, 5000);
    assert_int_equal(ask(&fixture, 790, "user=", 1).denied, 790);
    close_with_user_unhurt(&fixture);
}

/* A month in which customers and then made-up keys have filled the memory. Returns how many of the latter fit. */
static uint32_t flood_last_month(struct fixture *fixture, enum hr_mode mode, uint32_t customers, uint64_t cost)
{
    const struct fixture_limit limit = {
        .name = "ip", .key = "ip", .rule = quota(1000, HR_MONTH, NULL), .mode = mode, .keep_previous = true};
    fixture_open(fixture, (struct hr_limiter_sizes){.counters_max = ROOM, .limits_max = 1});
    fixture_load(fixture, &limit, 1);
    assert_int_equal(ask(fixture, customers, "ip=customer", cost).allowed, customers);
    (void)ask(fixture, ROOM, "ip=junk", 1);
    fixture_pass(fixture, DAYS(30));
    return fixture_counters(fixture) - customers;
}

static void keys_of_the_last_period_get_room_that_new_keys_do_not(void **state)
{
    (void)state;
    for (enum hr_mode mode = HR_ENFORCE; mode <= HR_SHADOW; mode++) {
        struct fixture fixture;
        assert_int_equal(flood_last_month(&fixture, mode, 60, 1), 840);
        (void)ask(&fixture, ROOM, "ip=new", 1);
        assert_int_equal(fixture_counters(&fixture), 900);
        assert_int_equal(ask(&fixture, 60, "ip=customer", 1).allowed, 60);
        assert_int_equal(fixture_counters(&fixture), 960);
        fixture_close(&fixture);
    }
}

static void standby_copies_leave_the_room_of_last_periods_keys(void **state)
{
    (void)state;
    static const enum hr_source sources[] = {HR_FROM_COPY, HR_FROM_FULL_COPY};
    const struct fixture_limit limit = {
        .name = "ip", .key = "ip", .rule = quota(1000, HR_MONTH, NULL), .keep_previous = true};
    for (size_t i = 0; i < COUNT(sources); i++) {
        struct fixture owner, standby;
        fixture_open(&owner, (struct hr_limiter_sizes){.counters_max = ROOM, .limits_max = 1, .saves = true});
        fixture_load(&owner, &limit, 1);
        fixture_pass(&owner, DAYS(30));
        assert_int_equal(ask(&owner, 100, "ip=elsewhere", 1).allowed, 100);
        assert_int_equal(flood_last_month(&standby, HR_ENFORCE, 60, 1), 840);

        struct hr_counter_snapshot snapshot;
        uint32_t refused = 0;
        while (hr_limiter_next_changed(owner.limiter, owner.now, &snapshot)) {
            refused += receive_counter(standby.limiter, sources[i], &snapshot, 0, standby.now) == HR_E_FULL;
        }
        assert_int_equal(refused, 100);
        assert_int_equal(ask(&standby, 60, "ip=customer", 1).allowed, 60);
        fixture_close(&standby);
        fixture_close(&owner);
    }
}

static void heavy_keys_get_room_that_made_up_keys_do_not(void **state)
{
    (void)state;
    static const struct {
        bool junk_returns;
        uint32_t cost, served; /* of 100 customers */
    } rows[] = {{false, 1, 60}, {false, 3, 90}, {true, 3, 30}, {true, 2, 0}};
    for (size_t i = 0; i < COUNT(rows); i++) {
        struct fixture fixture;
        const uint32_t junk = flood_last_month(&fixture, HR_ENFORCE, 100, rows[i].cost);
        if (rows[i].junk_returns) {
            assert_int_equal(ask(&fixture, junk, "ip=junk", 1).allowed, 60);
        }
        assert_int_equal(ask(&fixture, 100, "ip=customer", 1).allowed, rows[i].served);
        fixture_close(&fixture);
    }
}

/* The quota grows only after the scan has filled the pool. */
static void a_scan_takes_no_room_from_copies(void **state)
{
    (void)state;
    static const struct {
        uint32_t users;
        enum hr_memory_level level;
    } rows[] = {{0, HR_MEMORY_AMPLE}, {790, HR_MEMORY_AMPLE}, {830, HR_MEMORY_TIGHT}, {860, HR_MEMORY_SHORT}};
    struct fixture fixture;
    open_with(&fixture, HR_POOL_COUNTERS, limit_of(HR_TOKEN_BUCKET), limit_of(HR_QUOTA));
    assert_int_equal(ask(&fixture, 3000, "ip=", 1).allowed, 3000);
    for (size_t i = 0; i < COUNT(rows); i++) {
        assert_int_equal(ask(&fixture, rows[i].users, "user=", 1).allowed, rows[i].users);
        assert_int_equal(hr_limiter_memory_level(fixture.limiter), rows[i].level);
    }
    close_with_user_unhurt(&fixture);
}

/* A rate that is not flooded gives a flooded quota no room. Copies must yield before a handover is refused. */
static void memory_is_full_before_a_counter_from_another_node_is_refused(void **state)
{
    (void)state;
    for (uint32_t addresses = 0; addresses <= ROOM / 2; addresses += ROOM / 10) {
        struct fixture fixture;
        open_with(&fixture, HR_POOL_COUNTERS, limit_of(HR_TOKEN_BUCKET), limit_of(HR_QUOTA));
        assert_int_equal(ask(&fixture, addresses, "ip=", 1).allowed, addresses);
        const struct hr_version *version = hr_limiter_version(fixture.limiter, USER);
        enum hr_memory_level level;
        struct hr_id128 id = {0};
        do {
            level = hr_limiter_memory_level(fixture.limiter);
            id.hi += UINT64_C(0x9e3779b97f4a7c15);
            struct hr_cell *cell = hr_room_cell(fixture.limiter, id, version);
            assert_non_null(cell);
            cell->state.quota = (struct hr_quota){.period = FIXTURE_START_S / HR_S_PER_DAY, .used = 1};
        } while (level != HR_MEMORY_FULL);
        assert_in_range(fixture_counters(&fixture), ROOM * 95 / 100, ROOM * 96 / 100);
        fixture_close(&fixture);
    }
}

static void the_sweep_keeps_a_copys_reserved_units_in_a_full_table(void **state)
{
    (void)state;
    struct fixture owner, standby;
    struct fixture_limit reserved = limit_of(HR_QUOTA);
    struct hr_counter_snapshot snapshot;
    reserved.durability = HR_RESERVED;
    open_with(&owner, HR_POOL_COUNTERS, limit_of(HR_QUOTA), reserved);
    open_with(&standby, HR_POOL_COUNTERS, limit_of(HR_QUOTA), reserved);
    assert_int_equal(ask(&standby, 780, "ip=", 1).allowed, 780);
    assert_int_equal(fixture_try(&owner, "user=a", 10), HR_E_PENDING);
    assert_true(hr_limiter_next_raise(owner.limiter, owner.now, &snapshot));
    assert_int_equal(receive_counter(standby.limiter, HR_FROM_COPY, &snapshot, 0, standby.now), HR_OK);

    fixture_sweep(&standby);
    hr_limiter_range_take_over(standby.limiter, (struct hr_range){0, UINT64_MAX}, standby.now.steady);
    assert_int_equal(fixture_remaining(&standby, "user=a", "user"), 0);
    fixture_close(&owner);
    fixture_close(&standby);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_limit_below_the_warning_is_not_blamed),
        cmocka_unit_test(keys_of_the_last_period_get_room_that_new_keys_do_not),
        cmocka_unit_test(standby_copies_leave_the_room_of_last_periods_keys),
        cmocka_unit_test(heavy_keys_get_room_that_made_up_keys_do_not),
        cmocka_unit_test(a_scan_takes_no_room_from_copies),
        cmocka_unit_test(memory_is_full_before_a_counter_from_another_node_is_refused),
        cmocka_unit_test(the_sweep_keeps_a_copys_reserved_units_in_a_full_table),
        cmocka_unit_test(shadow_counters_give_way_first),
        cmocka_unit_test(a_flooded_rate_evicts_its_least_spent_counters),
        cmocka_unit_test(only_the_new_keys_of_an_overflowing_limit_are_refused),
        cmocka_unit_test(known_keys_grow_after_a_flood_of_the_pools_only_limit),
        cmocka_unit_test(a_quota_grows_at_the_expense_of_a_flooded_rate),
        cmocka_unit_test(a_flood_of_throttle_keys_evicts_only_those),
        cmocka_unit_test(copies_and_stored_records_make_room_too),
        cmocka_unit_test(copies_of_a_flooded_quota_leave_room_for_others),
        cmocka_unit_test(a_flood_keeps_the_table_evenly_filled),
        cmocka_unit_test(runs_do_not_grow_during_a_long_flood),
        cmocka_unit_test(random_floods_and_reloads_keep_the_budget_and_a_quota_right),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
