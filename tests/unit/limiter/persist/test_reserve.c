/* Reserves: what may be spent without asking is never more than what a stored record is ahead, and follows the pace. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/minmax.h"
#include "base/rng.h"
#include "limiter/persist/reserve.h"

#define RESERVE_COUNT 4
#define CAPACITY UINT64_C(1000000000)
#define COMMIT_NS (5 * HR_NS_PER_MS)

struct rig {
    struct hr_reserve reserves[RESERVE_COUNT];
    struct hr_reserve_pool pool;
    uint32_t index;
};

static void open_rig(struct rig *rig)
{
    *rig = (struct rig){.index = 0};
    hr_reserve_pool_init(&rig->pool, rig->reserves, RESERVE_COUNT);
    rig->index = hr_reserve_new(&rig->pool, (struct hr_id128){1, 2});
    assert_int_not_equal(rig->index, 0);
}

static void reserves_run_out_and_come_back(void **state)
{
    (void)state;
    struct rig rig;
    open_rig(&rig);
    uint32_t second = hr_reserve_new(&rig.pool, (struct hr_id128){2, 0});
    assert_int_not_equal(second, 0);
    assert_int_not_equal(hr_reserve_new(&rig.pool, (struct hr_id128){3, 0}), 0);
    assert_int_equal(hr_reserve_new(&rig.pool, (struct hr_id128){4, 0}), 0);
    hr_reserve_free(&rig.pool, second);
    assert_int_equal(hr_reserve_new(&rig.pool, (struct hr_id128){4, 0}), second);
    assert_int_equal(rig.reserves[second].left, 0);
}

static void what_is_wanted_comes_out_once_and_in_order(void **state)
{
    (void)state;
    struct rig rig;
    open_rig(&rig);
    uint32_t second = hr_reserve_new(&rig.pool, (struct hr_id128){2, 0});
    assert_false(hr_reserve_covers(&rig.pool, second, 5, 0));
    assert_false(hr_reserve_covers(&rig.pool, rig.index, 5, 0));
    assert_false(hr_reserve_covers(&rig.pool, second, 7, 0));
    assert_int_equal(hr_reserve_next_wanted(&rig.pool), second);
    assert_int_equal(hr_reserve_next_wanted(&rig.pool), rig.index);
    assert_int_equal(hr_reserve_next_wanted(&rig.pool), 0);
    assert_int_equal(hr_reserve_raise(&rig.pool, second, CAPACITY, HR_NS_PER_S), 5 + 7 + 7 * HR_RESERVE_CHUNK_REQUESTS);
}

static void a_request_that_asks_again_counts_once(void **state)
{
    (void)state;
    struct rig rig;
    open_rig(&rig);
    for (hr_ns now = 0; now < 500 * HR_NS_PER_MS; now += HR_NS_PER_MS) {
        assert_false(hr_reserve_covers(&rig.pool, rig.index, 2, now));
        assert_false(hr_reserve_covers(&rig.pool, rig.index, 3, now));
    }
    assert_int_equal(hr_reserve_next_wanted(&rig.pool), rig.index);
    assert_int_equal(hr_reserve_raise(&rig.pool, rig.index, 1000, 10 * HR_NS_PER_S), 2 + 3 + 1000 / 100);
}

static void a_request_counts_once_however_many_rounds_it_misses(void **state)
{
    (void)state;
    for (uint32_t rounds = 1; rounds <= 1U << 16; rounds *= 2) {
        struct rig rig;
        open_rig(&rig);
        assert_false(hr_reserve_covers(&rig.pool, rig.index, 2, 0));
        for (uint32_t i = 0; i < rounds; i++) {
            hr_reserve_begin_round(&rig.pool);
        }
        assert_false(hr_reserve_covers(&rig.pool, rig.index, 2, 0));
        assert_int_equal(hr_reserve_next_wanted(&rig.pool), rig.index);
        assert_int_equal(hr_reserve_raise(&rig.pool, rig.index, 1000, 10 * HR_NS_PER_S), 2 + 1000 / 100);
    }
}

static void a_raise_covers_the_largest_request_of_an_earlier_round(void **state)
{
    (void)state;
    struct rig rig;
    open_rig(&rig);
    assert_false(hr_reserve_covers(&rig.pool, rig.index, 500, 1));
    assert_false(hr_reserve_covers(&rig.pool, rig.index, 1, 2));
    assert_int_equal(hr_reserve_next_wanted(&rig.pool), rig.index);
    assert_int_equal(hr_reserve_raise(&rig.pool, rig.index, 1000, 10 * HR_NS_PER_S), 500 + 1000 / 100);
}

static void a_raise_that_fails_adds_nothing_and_is_wanted_again(void **state)
{
    (void)state;
    struct rig rig;
    open_rig(&rig);
    assert_false(hr_reserve_covers(&rig.pool, rig.index, 5, 0));
    assert_int_equal(hr_reserve_next_wanted(&rig.pool), rig.index);
    (void)hr_reserve_raise(&rig.pool, rig.index, CAPACITY, HR_NS_PER_S);
    hr_reserve_finish_raises(&rig.pool, false, HR_NS_PER_S);
    assert_false(hr_reserve_covers(&rig.pool, rig.index, 1, 0));
    assert_int_equal(hr_reserve_next_wanted(&rig.pool), rig.index);
}

static void raises_that_fail_or_are_voided_do_not_grow_the_chunk(void **state)
{
    (void)state;
    struct rig rig;
    open_rig(&rig);
    assert_false(hr_reserve_covers(&rig.pool, rig.index, 1, 0));
    for (hr_ns now = HR_NS_PER_S; now < 2 * HR_NS_PER_S; now += 10 * HR_NS_PER_MS) {
        assert_int_equal(hr_reserve_next_wanted(&rig.pool), rig.index);
        assert_in_range(hr_reserve_raise(&rig.pool, rig.index, CAPACITY, now), 1, 1 + HR_RESERVE_CHUNK_REQUESTS);
        const bool is_voided = now >= 1500 * HR_NS_PER_MS;
        if (is_voided) {
            hr_reserve_void(&rig.pool, rig.index);
        }
        hr_reserve_finish_raises(&rig.pool, is_voided, now);
    }
}

/* Those that come while the first raise is in flight are covered by it, and are no pace yet. */
static void who_comes_during_a_raise_asks_for_another_only_if_it_lacks_units(void **state)
{
    (void)state;
    static const struct {
        uint64_t cost;
        bool is_wanted;
    } during[] = {{7, false}, {5 + 5 * HR_RESERVE_CHUNK_REQUESTS, false}, {6 + 5 * HR_RESERVE_CHUNK_REQUESTS, true}};
    for (size_t i = 0; i < sizeof(during) / sizeof(during[0]); i++) {
        struct rig rig;
        open_rig(&rig);
        assert_false(hr_reserve_covers(&rig.pool, rig.index, 5, 0));
        assert_int_equal(hr_reserve_next_wanted(&rig.pool), rig.index);
        (void)hr_reserve_raise(&rig.pool, rig.index, CAPACITY, HR_NS_PER_S);
        assert_false(hr_reserve_covers(&rig.pool, rig.index, during[i].cost, 0));
        hr_reserve_finish_raises(&rig.pool, true, HR_NS_PER_S);
        assert_int_equal(rig.reserves[rig.index].left, 5 + 5 * HR_RESERVE_CHUNK_REQUESTS);
        assert_int_equal(hr_reserve_next_wanted(&rig.pool), during[i].is_wanted ? rig.index : 0);
    }
}

/* The chunk is from a much larger limit, and raises are too far apart to adapt it. */
static void a_raise_that_leaves_less_than_half_a_chunk_is_not_repeated(void **state)
{
    (void)state;
    struct rig rig;
    open_rig(&rig);
    rig.reserves[rig.index].chunk = 10000;
    assert_int_equal(hr_reserve_raise(&rig.pool, rig.index, 800, HR_NS_PER_S), 101);
    hr_reserve_finish_raises(&rig.pool, true, HR_NS_PER_S);
    assert_int_equal(hr_reserve_next_wanted(&rig.pool), 0);
}

/* As by a reset: the record in flight is outdated. This holds also for a small limit, whose chunk is 0. */
static void a_raise_that_is_voided_in_flight_is_followed_by_one_more(void **state)
{
    (void)state;
    static const uint64_t capacities[] = {50, CAPACITY};
    for (size_t i = 0; i < sizeof(capacities) / sizeof(capacities[0]); i++) {
        struct rig rig;
        open_rig(&rig);
        (void)hr_reserve_raise(&rig.pool, rig.index, capacities[i], HR_NS_PER_S);
        hr_reserve_void(&rig.pool, rig.index);
        hr_reserve_finish_raises(&rig.pool, true, HR_NS_PER_S);
        assert_int_equal(hr_reserve_next_wanted(&rig.pool), rig.index);
        (void)hr_reserve_raise(&rig.pool, rig.index, capacities[i], HR_NS_PER_S);
        hr_reserve_finish_raises(&rig.pool, true, HR_NS_PER_S);
        assert_int_equal(hr_reserve_next_wanted(&rig.pool), 0);
    }
}

/* A limit whose durability is changed while units are reserved spends without asking: what it spends beyond them must
 * not be there to be spent again. */
static void an_overdrawn_reserve_has_nothing_left(void **state)
{
    (void)state;
    for (int in_flight = 0; in_flight < 2; in_flight++) {
        struct rig rig;
        open_rig(&rig);
        struct hr_reserve *reserve = &rig.reserves[rig.index];
        reserve->left = 10;
        if (in_flight) {
            (void)hr_reserve_raise(&rig.pool, rig.index, CAPACITY, HR_NS_PER_S);
        }
        hr_reserve_take(&rig.pool, rig.index, 11, HR_NS_PER_S);
        assert_int_equal(reserve->left, 0);
        if (in_flight) {
            hr_reserve_finish_raises(&rig.pool, true, HR_NS_PER_S);
        }
        assert_int_equal(reserve->left, 0);
        assert_int_equal(hr_reserve_next_wanted(&rig.pool), rig.index);
        assert_true(hr_reserve_raise(&rig.pool, rig.index, CAPACITY, 2 * HR_NS_PER_S) >= 1);
        hr_reserve_finish_raises(&rig.pool, true, HR_NS_PER_S);
        assert_true(reserve->left >= 1);
    }
}

/* Spends at an even pace over a store that takes commit_ns; the longest stretch of reserved units, and who had to wait.
 */
static void spend_evenly(uint64_t per_ms, hr_ns commit_ns, uint64_t *ret_ahead_max, uint32_t *ret_waits)
{
    struct rig rig;
    open_rig(&rig);
    struct hr_reserve *reserve = &rig.reserves[rig.index];
    hr_ns stored_at = 0;
    *ret_ahead_max = *ret_waits = 0;
    for (hr_ns now = HR_NS_PER_S; now < 10 * HR_NS_PER_S; now += HR_NS_PER_MS) {
        if (stored_at != 0 && now >= stored_at) {
            hr_reserve_finish_raises(&rig.pool, true, now);
            stored_at = 0;
        }
        if (hr_reserve_covers(&rig.pool, rig.index, per_ms, 0)) {
            hr_reserve_take(&rig.pool, rig.index, per_ms, now);
        } else {
            ++*ret_waits;
        }
        if (stored_at == 0 && hr_reserve_next_wanted(&rig.pool) != 0) {
            (void)hr_reserve_raise(&rig.pool, rig.index, CAPACITY, now);
            stored_at = now + commit_ns;
        }
        uint64_t ahead = reserve->left + reserve->asked;
        *ret_ahead_max = hr_max(*ret_ahead_max, ahead);
    }
}

static void an_even_pace_waits_only_at_first_and_keeps_little_ahead(void **state)
{
    static const uint64_t paces[] = {1, 7, 100, 3000, 20000};
    (void)state;
    for (size_t i = 0; i < sizeof(paces) / sizeof(paces[0]); i++) {
        uint64_t ahead = 0;
        uint32_t waits = 0;
        spend_evenly(paces[i], COMMIT_NS, &ahead, &waits);
        print_message("pace %zu: %u waits, %lu ms ahead\n", i, waits, (unsigned long)(ahead / paces[i]));
        assert_true(waits <= 60);
        assert_true(ahead <= 1000 * paces[i]); /* a crash loses less than a second of spending */
    }
}

static void a_slow_store_is_waited_for_only_until_the_chunk_has_grown(void **state)
{
    static const uint32_t commits_ms[] = {60, 100, 250, 600};
    (void)state;
    for (size_t i = 0; i < sizeof(commits_ms) / sizeof(commits_ms[0]); i++) {
        uint64_t ahead = 0;
        uint32_t waits = 0;
        spend_evenly(1, commits_ms[i] * HR_NS_PER_MS, &ahead, &waits);
        assert_in_range(waits, 0, 6 * commits_ms[i]);
        assert_in_range(ahead, 0, 8 * (commits_ms[i] + 100));
    }
}

/* Each raise waits for a batch of other counters first: so it is never soon after the last. */
static void a_chunk_that_runs_dry_behind_other_batches_grows(void **state)
{
    (void)state;
    struct rig rig;
    open_rig(&rig);
    for (hr_ns ms = 0; ms < 10000; ms++) {
        hr_ns now = 10 * HR_NS_PER_S + ms * HR_NS_PER_MS;
        if (hr_reserve_covers(&rig.pool, rig.index, 1, 0)) {
            hr_reserve_take(&rig.pool, rig.index, 1, now);
        } else {
            assert_in_range(ms, 0, 5000);
        }
        if (ms % 400 == 0 && hr_reserve_next_wanted(&rig.pool) != 0) {
            assert_in_range(hr_reserve_raise(&rig.pool, rig.index, CAPACITY, now), 1, 2048);
        } else if (ms % 400 == 200) {
            hr_reserve_finish_raises(&rig.pool, true, now);
        }
    }
}

/* The law: units spent since a record was made never exceed what that record was ahead. The record that counts is the
 * last that came to the store, or one in flight that may come yet. */
static void no_schedule_spends_beyond_the_stored_record(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 300; seed++) {
        struct hr_rng rng = {seed};
        struct rig rig;
        open_rig(&rig);
        struct hr_reserve *reserve = &rig.reserves[rig.index];
        uint64_t spent = 0, bound = 0, coming = 0; /* of all time: a record bounds what is spent by what it says */
        bool in_flight = false;
        hr_ns now = HR_NS_PER_S;
        for (int step = 0; step < 2000; step++) {
            uint64_t cost = 1 + hr_rng_below(&rng, 20);
            now += (hr_ns)hr_rng_below(&rng, 200) * HR_NS_PER_MS;
            if (hr_reserve_covers(&rig.pool, rig.index, cost, 0)) {
                hr_reserve_take(&rig.pool, rig.index, cost, now);
                spent += cost;
            }
            if (spent >= cost && hr_rng_chance(&rng, 1, 4)) { /* a hold is aborted */
                hr_reserve_give_back(&rig.pool, rig.index, cost, CAPACITY);
                spent -= cost;
            }
            if (in_flight && hr_rng_chance(&rng, 1, 3)) {
                bool is_stored = hr_rng_chance(&rng, 3, 4);
                if (is_stored) {
                    bound = coming;
                }
                hr_reserve_finish_raises(&rig.pool, is_stored, now);
                in_flight = false;
            } else if (!in_flight && hr_reserve_next_wanted(&rig.pool) != 0) {
                coming = spent + hr_reserve_raise(&rig.pool, rig.index, CAPACITY, now);
                in_flight = true;
            }
            if (spent > bound || spent + reserve->left > bound) {
                fail_msg("seed %lu step %d: %lu spent, %lu left, %lu stored", (unsigned long)seed, step,
                         (unsigned long)spent, (unsigned long)reserve->left, (unsigned long)bound);
            }
        }
        assert_true(spent > 0);
    }
}

/* What is ahead, beside the request that waits for it, never exceeds a chunk, and a chunk is never more than its bounds
 * say. */
static void no_schedule_keeps_more_than_a_chunk_ahead(void **state)
{
    static const uint64_t capacities[] = {1, 5, 100, 1000, 1000000};
    (void)state;
    for (uint64_t seed = 1; seed <= 500; seed++) {
        struct hr_rng rng = {seed};
        struct rig rig;
        open_rig(&rig);
        struct hr_reserve *reserve = &rig.reserves[rig.index];
        uint64_t capacity = capacities[seed % 5], largest = 0;
        hr_ns now = HR_NS_PER_S;
        for (int step = 0; step < 500; step++) {
            uint64_t cost = 1 + hr_rng_below(&rng, 1 + capacity / 50);
            now += (hr_ns)(hr_rng_next(&rng) >> hr_rng_below(&rng, 30)) % (HR_NS_PER_S / 4);
            largest = hr_max(largest, cost);
            if (hr_reserve_covers(&rig.pool, rig.index, cost, 0)) {
                hr_reserve_take(&rig.pool, rig.index, cost, now);
            }
            uint64_t waiting = reserve->awaited > 0 ? reserve->cost : 0;
            if (hr_reserve_next_wanted(&rig.pool) != 0) {
                uint64_t ahead = hr_reserve_raise(&rig.pool, rig.index, capacity, now) - waiting;
                uint64_t most = capacity / HR_RESERVE_CHUNKS_PER_CAPACITY + 1;
                most = hr_max(most, largest);
                if (ahead > most) {
                    fail_msg("seed %lu step %d: %lu ahead of at most %lu", (unsigned long)seed, step,
                             (unsigned long)ahead, (unsigned long)most);
                }
                hr_reserve_finish_raises(&rig.pool, hr_rng_chance(&rng, 9, 10), now);
            }
        }
        assert_true(reserve->left <= reserve->chunk + largest);
    }
}

/* One raise in 32 requests, or in half a per cent of the capacity. Only a request above 1 % waits every time. */
static void a_rare_request_has_the_store_written_to_once_in_many(void **state)
{
    static const struct {
        uint64_t capacity, cost;
        uint32_t raises_max, waits; /* in 640 requests */
    } rows[] = {{1000000, 1, 21, 1}, {1000000, 100, 21, 1}, {1000, 1, 129, 1},
                {160, 1, 640, 1},    {16, 1, 640, 640},     {1000, 11, 640, 640}};
    (void)state;
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        struct rig rig;
        open_rig(&rig);
        uint32_t raises = 0, waits = 0;
        for (int64_t k = 1; k <= 640; k++) {
            waits += !hr_reserve_covers(&rig.pool, rig.index, rows[i].cost, 0);
            for (int pass = 0; pass < 2; pass++) { /* before the request, where it had to wait; and behind it */
                if (hr_reserve_next_wanted(&rig.pool) != 0) {
                    (void)hr_reserve_raise(&rig.pool, rig.index, rows[i].capacity, k * 10 * HR_NS_PER_S);
                    hr_reserve_finish_raises(&rig.pool, true, k * 10 * HR_NS_PER_S);
                    raises++;
                }
                if (pass == 0) {
                    hr_reserve_take(&rig.pool, rig.index, rows[i].cost, k * 10 * HR_NS_PER_S);
                }
            }
        }
        if (waits != rows[i].waits || raises > rows[i].raises_max) {
            fail_msg("row %zu: %u waits, %u raises", i, waits, raises);
        }
    }
}

/* The raise in flight does not say that its units may be debt. The next does, and no later call discards that one. */
static void a_first_debt_waits_for_one_more_raise(void **state)
{
    (void)state;
    struct rig rig;
    open_rig(&rig);
    assert_false(hr_reserve_covers(&rig.pool, rig.index, 5, 0));
    for (hr_ns now = HR_NS_PER_S; now <= 2 * HR_NS_PER_S; now += HR_NS_PER_S) {
        assert_int_equal(hr_reserve_next_wanted(&rig.pool), rig.index);
        (void)hr_reserve_raise(&rig.pool, rig.index, CAPACITY, now);
        hr_reserve_allow_debt(&rig.pool, rig.index, now);
        assert_false(hr_reserve_covers(&rig.pool, rig.index, 1, 0));
        hr_reserve_finish_raises(&rig.pool, true, now);
    }
    hr_reserve_allow_debt(&rig.pool, rig.index, 2 * HR_NS_PER_S);
    assert_true(hr_reserve_covers(&rig.pool, rig.index, 5, 0));
}

static void units_come_back_only_under_a_valid_record_and_up_to_an_eighth(void **state)
{
    (void)state;
    struct rig rig;
    open_rig(&rig);
    assert_false(hr_reserve_covers(&rig.pool, rig.index, 5, 0));
    hr_reserve_give_back(&rig.pool, rig.index, 5, 1000);
    assert_int_equal(rig.reserves[rig.index].left, 0);

    assert_int_equal(hr_reserve_next_wanted(&rig.pool), rig.index);
    assert_int_equal(hr_reserve_raise(&rig.pool, rig.index, 1000, 10 * HR_NS_PER_S), 15);
    hr_reserve_finish_raises(&rig.pool, true, 10 * HR_NS_PER_S);
    hr_reserve_give_back(&rig.pool, rig.index, 5, 1000);
    assert_int_equal(rig.reserves[rig.index].left, 20);
    hr_reserve_give_back(&rig.pool, rig.index, 500, 1000);
    assert_int_equal(rig.reserves[rig.index].left, 1000 / 8 + 1);

    hr_reserve_void(&rig.pool, rig.index);
    hr_reserve_give_back(&rig.pool, rig.index, 5, 1000);
    assert_int_equal(rig.reserves[rig.index].left, 0);

    hr_reserve_copy(&rig.pool, rig.index, (struct hr_reserved){.units = 3});
    hr_reserve_give_back(&rig.pool, rig.index, 5, 1000);
    assert_int_equal(rig.reserves[rig.index].left, 3);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(reserves_run_out_and_come_back),
        cmocka_unit_test(what_is_wanted_comes_out_once_and_in_order),
        cmocka_unit_test(a_request_that_asks_again_counts_once),
        cmocka_unit_test(a_request_counts_once_however_many_rounds_it_misses),
        cmocka_unit_test(a_raise_covers_the_largest_request_of_an_earlier_round),
        cmocka_unit_test(a_raise_that_fails_adds_nothing_and_is_wanted_again),
        cmocka_unit_test(raises_that_fail_or_are_voided_do_not_grow_the_chunk),
        cmocka_unit_test(who_comes_during_a_raise_asks_for_another_only_if_it_lacks_units),
        cmocka_unit_test(a_raise_that_leaves_less_than_half_a_chunk_is_not_repeated),
        cmocka_unit_test(a_raise_that_is_voided_in_flight_is_followed_by_one_more),
        cmocka_unit_test(an_overdrawn_reserve_has_nothing_left),
        cmocka_unit_test(an_even_pace_waits_only_at_first_and_keeps_little_ahead),
        cmocka_unit_test(a_slow_store_is_waited_for_only_until_the_chunk_has_grown),
        cmocka_unit_test(a_chunk_that_runs_dry_behind_other_batches_grows),
        cmocka_unit_test(no_schedule_spends_beyond_the_stored_record),
        cmocka_unit_test(no_schedule_keeps_more_than_a_chunk_ahead),
        cmocka_unit_test(a_rare_request_has_the_store_written_to_once_in_many),
        cmocka_unit_test(a_first_debt_waits_for_one_more_raise),
        cmocka_unit_test(units_come_back_only_under_a_valid_record_and_up_to_an_eighth),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
