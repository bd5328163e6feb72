/* Faults that are common in rate limiters, in arithmetic, time, calendars and keys. Each test shows that one of them
 * is absent, in all algorithms that could have it. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "base/rng.h"
#include "tests/lib/limiter_fixture.h"
#include "tests/lib/zoneinfo.h"

static struct hr_zone zone;

static void open_one(struct fixture *fixture, struct hr_rule rule)
{
    const struct fixture_limit limit = {.name = "one", .key = "user", .rule = rule};
    fixture_open_ample(fixture);
    fixture_load(fixture, &limit, 1);
}

static void reload_one(struct fixture *fixture, struct hr_rule rule)
{
    const struct fixture_limit limit = {.name = "one", .key = "user", .rule = rule};
    fixture_load(fixture, &limit, 1);
}

static bool take(struct fixture *fixture, uint64_t cost)
{
    return fixture_take(fixture, "user=ann", cost);
}

static uint64_t left(struct fixture *fixture)
{
    return fixture_remaining(fixture, "user=ann", "one");
}

static const struct hr_row *row(const struct fixture *fixture)
{
    return &fixture->decision.rows[0];
}

/* ---- Rates ---- */

/* A bucket refills in proportion to time for short and very long periods; no unit conversion overflows. */
static void half_a_period_brings_half_the_tokens_back_for_any_period(void **state)
{
    (void)state;
    static const hr_ns periods[] = {2,       MS(2),    SECONDS(1), SECONDS(60), SECONDS(3600), DAYS(1),
                                    DAYS(7), DAYS(28), DAYS(30),   DAYS(31),    DAYS(365),     DAYS(366)};
    for (size_t i = 0; i < COUNT(periods); i++) {
        for (int leaky = 0; leaky <= 1; leaky++) {
            struct fixture fixture;
            open_one(&fixture, bucket(leaky == 1 ? HR_LEAKY_BUCKET : HR_TOKEN_BUCKET, 1000, periods[i], 1000));
            assert_true(take(&fixture, 1000));
            fixture_pass(&fixture, periods[i] / 2);
            assert_int_equal(left(&fixture), 500);
            fixture_pass(&fixture, periods[i] - periods[i] / 2);
            assert_int_equal(left(&fixture), 1000);
            fixture_close(&fixture);
        }
    }
}

/* The reset time counts all earlier hits, is never in the past, and is given before the limit is reached. */
static void reset_is_the_time_until_full_also_after_many_hits(void **state)
{
    (void)state;
    static const struct {
        uint64_t rate;
        hr_ns period_ns;
        uint64_t burst, cost;
        int hits;
        int64_t reset_ms;
    } rows[] = {
        {10000, SECONDS(1), 10000, 10000, 1, 1000},
        {700, SECONDS(1), 700, 700, 1, 1000},
        {10, SECONDS(30), 20, 1, 1, 3000},
        {10, SECONDS(30), 20, 1, 4, 12000},
        {30, SECONDS(60), 16, 1, 1, 2000},
        {30, SECONDS(60), 16, 1, 16, 32000},
        {3, SECONDS(1), 3, 1, 1, 334},
        {3, SECONDS(1), 3, 1, 2, 667},
        {3, SECONDS(1), 3, 1, 3, 1000},
        {7, SECONDS(1), 100, 7, 10, 10000},
        {1000000000, SECONDS(1), 10, 1, 1, 1},
        {1, DAYS(366), 5, 1, 5, 5 * INT64_C(366) * 86400 * 1000},
    };
    for (size_t i = 0; i < COUNT(rows); i++) {
        struct fixture fixture;
        open_one(&fixture, bucket(HR_TOKEN_BUCKET, rows[i].rate, rows[i].period_ns, rows[i].burst));
        for (int k = 0; k < rows[i].hits; k++) {
            assert_true(take(&fixture, rows[i].cost));
            assert_true(row(&fixture)->reset_after_ms > 0);
        }
        if (row(&fixture)->reset_after_ms != rows[i].reset_ms) {
            fail_msg("row %zu: %lld ms", i, (long long)row(&fixture)->reset_after_ms);
        }
        fixture_close(&fixture);
    }
}

/* Rates far above one token per millisecond or microsecond are accepted, and limit exactly. */
static void any_rate_is_held_to_the_token(void **state)
{
    (void)state;
    static const struct {
        uint64_t rate;
        hr_ns period_ns;
        uint64_t burst;
    } rows[] = {
        {1000, SECONDS(60), 1001},     {6000, SECONDS(1), 6001},       {2000000, SECONDS(1), 2000000},
        {1001, SECONDS(1), 1001},      {1000000000, SECONDS(1), 1000}, {HR_COST_MAX, SECONDS(1), HR_COST_MAX},
        {HR_COST_MAX, 1, HR_COST_MAX}, {1, HR_PERIOD_NS_MAX, 1},       {5, SECONDS(1), 1},
    };
    for (size_t i = 0; i < COUNT(rows); i++) {
        struct fixture fixture;
        open_one(&fixture, bucket(HR_GCRA, rows[i].rate, rows[i].period_ns, rows[i].burst));
        uint64_t burst = rows[i].burst;
        for (uint64_t k = 0; k < 1000 && k < burst; k++) {
            assert_true(take(&fixture, 1));
            assert_int_equal(row(&fixture)->remaining, burst - k - 1);
        }
        (void)take(&fixture, left(&fixture));
        assert_false(take(&fixture, 1));
        assert_int_equal(row(&fixture)->remaining, 0);
        assert_true(row(&fixture)->retry_after_ms > 0);
        fixture_close(&fixture);
    }
}

/* A hit does not discard the fraction of a token that has refilled, so frequent hits do not stop the refill. */
static void tokens_come_back_while_hits_keep_arriving(void **state)
{
    (void)state;
    static const struct {
        uint64_t rate;
        hr_ns period_ns, hit_ns;
    } rows[] = {{10, SECONDS(30), SECONDS(1)}, {1, SECONDS(3600), MS(999)}, {7, SECONDS(1), MS(1)}, {3, 1000, 1}};
    for (size_t i = 0; i < COUNT(rows); i++) {
        struct fixture fixture;
        open_one(&fixture, bucket(HR_TOKEN_BUCKET, rows[i].rate, rows[i].period_ns, 10));
        uint64_t admitted = 0, hits = 20000;
        for (uint64_t k = 0; k < hits; k++) {
            admitted += take(&fixture, 1);
            fixture_pass(&fixture, rows[i].hit_ns);
        }
        uint64_t span_ns = (hits - 1) * (uint64_t)rows[i].hit_ns;
        assert_int_equal(admitted, 10 + span_ns * rows[i].rate / (uint64_t)rows[i].period_ns);
        fixture_close(&fixture);
    }
}

/* In no interval does a bucket admit more than burst + rate x time, or a log more than N in one period, also on first
 * use and across boundaries. */
static void no_interval_admits_more_than_the_definition(void **state)
{
    (void)state;
    static hr_ns admitted_at[4096];
    static const enum hr_algorithm algorithms[] = {HR_TOKEN_BUCKET, HR_LEAKY_BUCKET, HR_SLIDING_LOG};
    print_message("seeds 0 to 29\n");
    for (uint64_t seed = 0; seed < 30; seed++) {
        struct hr_rng rng = {seed};
        enum hr_algorithm algorithm = algorithms[seed % COUNT(algorithms)];
        bool is_log = algorithm == HR_SLIDING_LOG;
        struct fixture fixture;
        open_one(&fixture, is_log ? window(algorithm, 3, SECONDS(1)) : bucket(algorithm, 3, SECONDS(1), 3));
        size_t count = 0;
        for (int k = 0; k < 3000; k++) {
            fixture_pass(&fixture, seed < 3 ? MS(100) : (hr_ns)hr_rng_below(&rng, (uint64_t)MS(200)));
            if (take(&fixture, 1)) {
                admitted_at[count++] = fixture.now.steady;
            }
        }
        for (size_t first = 0; first < count; first++) {
            for (size_t last = first; last < count && last < first + 40; last++) {
                hr_ns span = admitted_at[last] - admitted_at[first];
                uint64_t allowed = is_log ? 3 * (uint64_t)(span / SECONDS(1) + 1) : 3 + 3 * (uint64_t)span / SECONDS(1);
                assert_true(last - first + 1 <= allowed);
            }
        }
        fixture_close(&fixture);
    }
}

/* A bucket of N per period admits its burst and its refill in the first period. A sliding log admits N. */
static void a_bucket_gives_burst_and_refill_and_a_sliding_log_never_more_than_n_a_period(void **state)
{
    (void)state;
    static const enum hr_algorithm algorithms[] = {HR_TOKEN_BUCKET, HR_SLIDING_LOG};
    static const uint64_t expected[] = {1999, 1000};
    for (size_t i = 0; i < COUNT(algorithms); i++) {
        struct hr_rule rule = bucket(algorithms[i], 1000, SECONDS(3600), 1000);
        if (i != 0) {
            rule.rate = 0;
        }
        struct fixture fixture;
        open_one(&fixture, rule);
        uint64_t admitted = 0;
        for (int second = 0; second < 3600; second++) {
            admitted += take(&fixture, 1) + take(&fixture, 1);
            fixture_pass(&fixture, SECONDS(1));
        }
        assert_int_equal(admitted, expected[i]);
        fixture_close(&fixture);
    }
}

/* The wait of a denial is neither too long nor too short. */
static void a_wait_ends_at_the_earliest_millisecond_at_which_the_request_passes(void **state)
{
    (void)state;
    print_message("seeds 0 to 399\n");
    for (uint64_t seed = 0; seed < 400; seed++) {
        struct hr_rng rng = {seed};
        uint64_t n = 1 + hr_rng_below(&rng, 20);
        struct fixture fixture;
        open_one(&fixture, any_rule((enum hr_algorithm)(seed % ALGORITHM_COUNT), n));
        for (int k = 0; k < 20; k++) {
            fixture_pass(&fixture, (hr_ns)hr_rng_below(&rng, (uint64_t)SECONDS(30)));
            uint64_t cost = 1 + hr_rng_below(&rng, n);
            if (take(&fixture, cost)) {
                continue;
            }
            fixture_pass(&fixture, MS(fixture.decision.retry_after_ms - 1));
            assert_false(take(&fixture, cost));
            assert_int_equal(fixture.decision.retry_after_ms, 1);
            fixture_pass(&fixture, MS(1));
            assert_true(take(&fixture, cost));
        }
        fixture_close(&fixture);
    }
}

/* A cost above the capacity is denied with a wait of "never", and takes nothing. */
static void more_than_there_ever_is_is_answered_by_never_and_charged_nowhere(void **state)
{
    (void)state;
    for (int i = 0; i < ALGORITHM_COUNT; i++) {
        struct fixture fixture;
        open_one(&fixture, any_rule((enum hr_algorithm)i, 10));
        for (uint64_t used = 0; used <= 10; used++) {
            assert_false(take(&fixture, 11));
            assert_int_equal(fixture.decision.retry_after_ms, HR_NEVER_MS);
            assert_int_equal(row(&fixture)->remaining, 10 - used);
            assert_int_equal(take(&fixture, 1), used < 10);
        }
        fixture_close(&fixture);
    }
}

/* A request that is too large for what remains leaves that for smaller ones. */
static void a_denied_request_takes_nothing_from_those_after_it(void **state)
{
    (void)state;
    for (int i = 0; i < ALGORITHM_COUNT; i++) {
        struct fixture fixture;
        open_one(&fixture, any_rule((enum hr_algorithm)i, 10));
        assert_true(take(&fixture, 8));
        for (int k = 0; k < 50; k++) {
            assert_false(take(&fixture, 5));
            assert_int_equal(row(&fixture)->remaining, 2);
        }
        assert_true(take(&fixture, 1));
        assert_true(take(&fixture, 1));
        assert_false(take(&fixture, 1));
        fixture_close(&fixture);
    }
}

/* The verdict, remaining units and times of a sequence of hits equal precomputed values. */
static void every_field_of_every_answer_is_as_worked_out_by_hand(void **state)
{
    (void)state;
    struct fixture fixture;
    open_one(&fixture, bucket(HR_TOKEN_BUCKET, 2, SECONDS(1), 3));
    static const struct {
        int64_t pause_ms;
        uint64_t cost;
        bool allowed;
        uint64_t remaining;
        int64_t retry_ms, reset_ms;
    } rows[] = {
        {0, 1, true, 2, 0, 500},   {0, 1, true, 1, 0, 1000},      {0, 2, false, 1, 500, 1000},
        {0, 1, true, 0, 0, 1500},  {100, 1, false, 0, 400, 1400}, {399, 1, false, 0, 1, 1001},
        {1, 1, true, 0, 0, 1500},  {750, 0, true, 1, 0, 750},     {0, 3, false, 1, 750, 750},
        {0, 4, false, 1, -1, 750}, {749, 3, false, 2, 1, 1},      {1, 3, true, 0, 0, 1500},
        {9000, 0, true, 3, 0, 0},
    };
    for (size_t i = 0; i < COUNT(rows); i++) {
        fixture_pass(&fixture, MS(rows[i].pause_ms));
        bool allowed = take(&fixture, rows[i].cost);
        if (allowed != rows[i].allowed || row(&fixture)->allowed != allowed ||
            row(&fixture)->remaining != rows[i].remaining || row(&fixture)->retry_after_ms != rows[i].retry_ms ||
            fixture.decision.retry_after_ms != rows[i].retry_ms || row(&fixture)->reset_after_ms != rows[i].reset_ms) {
            fail_msg("row %zu", i);
        }
    }
    fixture_close(&fixture);
}

/* A cost of zero is not treated as one. */
static void an_amount_of_zero_asks_and_takes_nothing(void **state)
{
    (void)state;
    for (int i = 0; i < ALGORITHM_COUNT; i++) {
        struct fixture fixture;
        open_one(&fixture, any_rule((enum hr_algorithm)i, 5));
        assert_true(take(&fixture, 2));
        for (int k = 0; k < 100; k++) {
            assert_true(take(&fixture, 0));
            assert_int_equal(row(&fixture)->remaining, 3);
        }
        fixture_close(&fixture);
    }
}

/* A rule with a number of 0 is refused; it means neither "unlimited" nor "deny all". */
static void a_rule_of_nothing_is_an_error_and_has_no_second_meaning(void **state)
{
    (void)state;
    for (int i = 0; i < ALGORITHM_COUNT; i++) {
        struct hr_rule rule = any_rule((enum hr_algorithm)i, 5);
        assert_null(hr_rule_fault(&rule));
        struct hr_rule none[] = {rule, rule, rule, rule};
        none[0].capacity = 0;
        none[1].rate = 0;
        none[2].period_ns = 0;
        none[3].ttl_ns = 0;
        assert_non_null(hr_rule_fault(&none[0]));
        assert_int_equal(hr_rule_fault(&none[1]) != NULL, rule.rate > 0);
        assert_int_equal(hr_rule_fault(&none[2]) != NULL, rule.period_ns > 0);
        assert_int_equal(hr_rule_fault(&none[3]) != NULL, rule.ttl_ns > 0);
    }
}

/* ---- Changes of a limit ---- */

/* Denied requests are not counted, so they do not use up a limit that is raised afterwards. */
static void a_raised_limit_admits_at_once_however_many_were_denied_before(void **state)
{
    (void)state;
    for (int i = 0; i < ALGORITHM_COUNT; i++) {
        struct fixture fixture;
        open_one(&fixture, any_rule((enum hr_algorithm)i, 2));
        for (int k = 0; k < 50; k++) {
            assert_int_equal(take(&fixture, 1), k < 2);
        }
        reload_one(&fixture, any_rule((enum hr_algorithm)i, 10));
        assert_true(take(&fixture, 1));
        assert_int_equal(row(&fixture)->remaining, 7);
        fixture_close(&fixture);
    }
}

/* A lowered limit applies before the next period, and a counter that is above it still refills. */
static void a_lowered_limit_holds_at_once_and_still_refills(void **state)
{
    (void)state;
    for (int i = 0; i < ALGORITHM_COUNT; i++) {
        struct fixture fixture;
        open_one(&fixture, any_rule((enum hr_algorithm)i, 100));
        assert_true(take(&fixture, 2));
        reload_one(&fixture, any_rule((enum hr_algorithm)i, 10));
        assert_false(take(&fixture, 9));
        assert_true(take(&fixture, 8));
        assert_false(take(&fixture, 1));
        fixture_pass(&fixture, MS(row(&fixture)->reset_after_ms));
        assert_true(take(&fixture, 10));
        assert_false(take(&fixture, 1));
        fixture_close(&fixture);
    }
}

/* No number in an answer wraps around or exceeds the limit, however the limit changes. */
static void numbers_stay_within_the_limit_through_any_changes(void **state)
{
    (void)state;
    print_message("seeds 0 to 159\n");
    for (uint64_t seed = 0; seed < 160; seed++) {
        struct hr_rng rng = {seed};
        enum hr_algorithm algorithm = (enum hr_algorithm)(seed % ALGORITHM_COUNT);
        struct fixture fixture;
        open_one(&fixture, any_rule(algorithm, 50));
        for (int k = 0; k < 60; k++) {
            uint64_t most = algorithm == HR_SLIDING_LOG ? HR_LOG_LIMIT_MAX : HR_COST_MAX;
            uint64_t n = hr_rng_chance(&rng, 1, 3) ? most - hr_rng_below(&rng, 2) : 1 + hr_rng_below(&rng, 100);
            struct hr_rule rule = any_rule(algorithm, n);
            rule.period_ns = rule.period_ns == 0 ? 0 : 1 + hr_rng_next(&rng) % (uint64_t)HR_PERIOD_NS_MAX;
            reload_one(&fixture, rule);
            (void)take(&fixture, hr_rng_chance(&rng, 1, 2) ? left(&fixture) : hr_rng_below(&rng, 50));
            assert_in_range(row(&fixture)->remaining, 0, n);
            assert_in_range(row(&fixture)->reset_after_ms, 0, HR_ANSWER_MAX);
            (void)take(&fixture, 1 + hr_rng_below(&rng, n));
            assert_in_range(fixture.decision.retry_after_ms, 0, HR_ANSWER_MAX);
            fixture_pass(&fixture, (hr_ns)hr_rng_below(&rng, (uint64_t)SECONDS(200)));
        }
        fixture_close(&fixture);
    }
}

/* A counter that is older than its shortened period simply expires. */
static void a_period_that_is_cut_below_the_age_of_a_counter_is_one_plain_step(void **state)
{
    (void)state;
    static const enum hr_algorithm windows[] = {HR_FIXED_WINDOW, HR_SLIDING_WINDOW, HR_SLIDING_LOG};
    for (size_t i = 0; i < COUNT(windows); i++) {
        struct fixture fixture;
        open_one(&fixture, window(windows[i], 10, DAYS(30)));
        assert_true(take(&fixture, 10));
        fixture_pass(&fixture, SECONDS(50));
        reload_one(&fixture, window(windows[i], 10, SECONDS(1)));
        fixture_pass(&fixture, SECONDS(2));
        assert_true(take(&fixture, 10));
        assert_false(take(&fixture, 1));
        assert_in_range(fixture.decision.retry_after_ms, 1, 2000);
        fixture_close(&fixture);
    }
}

/* After a reload, each algorithm admits at the new rate. */
static void a_changed_rate_is_reached_by_every_algorithm(void **state)
{
    (void)state;
    static const enum hr_algorithm rates[] = {HR_TOKEN_BUCKET,   HR_GCRA,        HR_LEAKY_BUCKET,
                                              HR_SLIDING_WINDOW, HR_SLIDING_LOG, HR_FIXED_WINDOW};
    for (size_t i = 0; i < COUNT(rates); i++) {
        struct fixture fixture;
        open_one(&fixture, any_rule(rates[i], 10)); /* 10 in 100 s */
        (void)take(&fixture, 10);
        reload_one(&fixture, any_rule(rates[i], 50));
        fixture_pass(&fixture, SECONDS(1000));
        uint64_t admitted = 0;
        for (int second = 0; second < 10000; second++) {
            admitted += take(&fixture, 1);
            fixture_pass(&fixture, SECONDS(1));
        }
        assert_in_range(admitted, 4900, 5050);
        fixture_close(&fixture);
    }
}

/* ---- Windows and time ---- */

/* A window of any length begins at the multiples of that length in Unix time. */
static void a_window_may_have_any_length_and_begins_at_its_multiples(void **state)
{
    (void)state;
    static const hr_ns periods[] = {
        1, 7, MS(1), SECONDS(1), SECONDS(30), SECONDS(90), SECONDS(300), SECONDS(3600), DAYS(1), DAYS(10) + 3};
    for (size_t i = 0; i < COUNT(periods); i++) {
        struct fixture fixture;
        open_one(&fixture, window(HR_FIXED_WINDOW, 5, periods[i]));
        fixture_pass(&fixture, periods[i] - fixture.now.steady % periods[i]);
        for (int k = 0; k < 4; k++) {
            assert_true(take(&fixture, 5));
            fixture_pass(&fixture, periods[i] - 1);
            assert_false(take(&fixture, 1));
            fixture_pass(&fixture, 1);
        }
        fixture_close(&fixture);
    }
}

/* No count passes from one fixed window into the next. */
static void a_window_starts_empty_to_the_nanosecond(void **state)
{
    (void)state;
    static const hr_ns last_hits[] = {1, 1000, MS(1), MS(999), SECONDS(1), SECONDS(59)};
    for (size_t i = 0; i < COUNT(last_hits); i++) {
        struct fixture fixture;
        open_one(&fixture, window(HR_FIXED_WINDOW, 5, SECONDS(60)));
        hr_ns boundary = fixture.now.steady - fixture.now.steady % SECONDS(60) + SECONDS(120);
        fixture.now.steady = boundary - last_hits[i];
        assert_true(take(&fixture, 5));
        assert_false(take(&fixture, 1));
        assert_int_equal(fixture.decision.retry_after_ms, hr_ms_ceil(last_hits[i]));
        fixture.now.steady = boundary;
        assert_true(take(&fixture, 5));
        assert_false(take(&fixture, 1));
        assert_int_equal(fixture.decision.retry_after_ms, 60000);
        fixture_close(&fixture);
    }
}

/* The sweep keeps a counter exactly as long as it differs from a new one. */
static void a_counter_neither_vanishes_while_it_counts_nor_stays_when_it_does_not(void **state)
{
    (void)state;
    for (int i = 0; i < ALGORITHM_COUNT; i++) {
        struct fixture fixture;
        open_one(&fixture, any_rule((enum hr_algorithm)i, 1000));
        for (uint64_t k = 0; k < 1000; k++) { /* 8000 a second, swept after each */
            assert_true(take(&fixture, 1));
            assert_in_range(row(&fixture)->remaining, 999 - k, 1000 - k);
            hr_limiter_sweep(fixture.limiter, 6000, fixture.now);
            assert_int_equal(fixture_counters(&fixture), 1);
            fixture_pass(&fixture, 125000);
        }
        (void)left(&fixture);
        int64_t reset_ms = row(&fixture)->reset_after_ms;
        assert_in_range(reset_ms, 1, i == HR_QUOTA ? 86400000 : 200000);
        fixture_pass(&fixture, MS(reset_ms));
        fixture_sweep(&fixture);
        assert_int_equal(fixture_counters(&fixture), 0);
        fixture_close(&fixture);
    }
}

/* A step of the wall clock in either direction neither blocks nor refills a rate. */
static void steps_of_the_wall_clock_change_no_rate(void **state)
{
    (void)state;
    print_message("seeds 0 to 69\n");
    for (uint64_t seed = 0; seed < 70; seed++) {
        struct hr_rng rng = {seed};
        enum hr_algorithm algorithm = (enum hr_algorithm)(seed % HR_QUOTA);
        struct fixture straight, stepping;
        open_one(&straight, any_rule(algorithm, 10));
        open_one(&stepping, any_rule(algorithm, 10));
        for (int k = 0; k < 200; k++) {
            hr_ns pause = (hr_ns)hr_rng_below(&rng, (uint64_t)SECONDS(20));
            fixture_pass(&straight, pause);
            fixture_pass(&stepping, pause);
            stepping.now.wall.ns += SECONDS(11) * ((int64_t)hr_rng_below(&rng, 2001) - 1000);
            uint64_t cost = hr_rng_below(&rng, 6);
            assert_int_equal(take(&straight, cost), take(&stepping, cost));
            assert_int_equal(row(&straight)->remaining, row(&stepping)->remaining);
            assert_int_equal(row(&straight)->retry_after_ms, row(&stepping)->retry_after_ms);
            assert_int_equal(row(&straight)->reset_after_ms, row(&stepping)->reset_after_ms);
        }
        fixture_close(&straight);
        fixture_close(&stepping);
    }
}

/* Refill is computed from the elapsed time, and needs no background work. */
static void a_counter_that_nobody_looked_at_for_a_year_is_full(void **state)
{
    (void)state;
    for (int i = 0; i < ALGORITHM_COUNT; i++) {
        struct fixture fixture;
        open_one(&fixture, any_rule((enum hr_algorithm)i, 10));
        assert_true(take(&fixture, 10));
        fixture_pass(&fixture, DAYS(365));
        assert_int_equal(left(&fixture), 10);
        assert_int_equal(row(&fixture)->reset_after_ms, 0);
        assert_true(take(&fixture, 10));
        assert_false(take(&fixture, 1));
        fixture_close(&fixture);
    }
}

/* While nothing refills, the remaining units fall by exactly the cost of each request. */
static void remaining_falls_by_what_is_taken_and_by_nothing_else(void **state)
{
    (void)state;
    for (int i = 0; i < ALGORITHM_COUNT; i++) {
        struct hr_rng rng = {(uint64_t)i};
        struct fixture fixture;
        open_one(&fixture, any_rule((enum hr_algorithm)i, 1000));
        uint64_t expected = 1000;
        for (int k = 0; k < 500; k++) {
            uint64_t cost = hr_rng_below(&rng, 12);
            expected -= take(&fixture, cost) ? cost : 0;
            assert_int_equal(row(&fixture)->remaining, expected);
        }
        fixture_close(&fixture);
    }
}

/* ---- Calendars ---- */

/* Quotas end with the calendar's periods, including leap years and months of every length. */
static void a_calendar_quota_lasts_its_whole_calendar_period(void **state)
{
    (void)state;
    static const struct {
        enum hr_calendar_unit unit;
        int64_t at_s, end_s; /* a moment in the period, and the first after it; UTC */
    } rows[] = {
        {HR_HOUR, 1700000000, 1700002800},  {HR_HOUR, 1700002799, 1700002800},
        {HR_DAY, 1709164800, 1709251200},   /* 2024-02-29 */
        {HR_WEEK, 1709164800, 1709510400},  /* to Monday, 2024-03-04 */
        {HR_WEEK, 1709510399, 1709510400},  /* Sunday's last second */
        {HR_WEEK, 1709510400, 1710115200},  /* Monday's first */
        {HR_MONTH, 1709164800, 1709251200}, /* February of a leap year */
        {HR_MONTH, 1793491200, 1796083200}, /* November 2026: 30 days */
        {HR_MONTH, 1675209600, 1677628800}, /* February 2023: 28 */
        {HR_MONTH, 1703980799, 1704067200}, /* December */
        {HR_YEAR, 1704067200, 1735689600},  /* 2024: 366 days */
        {HR_YEAR, 1703980800, 1704067200},
    };
    for (size_t i = 0; i < COUNT(rows); i++) {
        struct fixture fixture;
        fixture_open_ample(&fixture);
        fixture.now = (struct hr_now){SECONDS(rows[i].at_s), {SECONDS(rows[i].at_s)}};
        reload_one(&fixture, quota(10, rows[i].unit, NULL));
        assert_true(take(&fixture, 10));
        assert_false(take(&fixture, 1));
        if (fixture.decision.retry_after_ms != (rows[i].end_s - rows[i].at_s) * 1000) {
            fail_msg("row %zu: %lld ms", i, (long long)fixture.decision.retry_after_ms);
        }
        fixture_pass(&fixture, SECONDS(rows[i].end_s - rows[i].at_s) - 1);
        assert_false(take(&fixture, 1));
        fixture_pass(&fixture, 1);
        assert_true(take(&fixture, 10));
        fixture_close(&fixture);
    }
}

/* Periods follow the limit's time zone, including days of 23 and 25 hours, and skipped and repeated hours. */
static void days_and_hours_are_those_of_the_limits_own_zone(void **state)
{
    (void)state;
    static const struct {
        const char *zone;
        enum hr_calendar_unit unit;
        int64_t at_s, end_s;
    } rows[] = {
        {"Asia/Shanghai", HR_DAY, 1700000000, 1700064000},     /* to 16:00 UTC */
        {"America/New_York", HR_DAY, 1710046800, 1710129600},  /* 23 hours, 2024-03-10 */
        {"America/New_York", HR_DAY, 1730606400, 1730696400},  /* 25 hours, 2024-11-03 */
        {"America/New_York", HR_HOUR, 1710053999, 1710054000}, /* 01:59:59; the hour from 02:00 does not exist */
        {"America/New_York", HR_HOUR, 1710054000, 1710057600}, /* 03:00 */
        {"America/New_York", HR_HOUR, 1730610000, 1730613600}, /* the first 01:00 */
        {"America/New_York", HR_HOUR, 1730613600, 1730617200}, /* the second */
        {"Europe/London", HR_MONTH, 1711929600, 1714518000},   /* April 2024 begins and ends at 23:00 UTC */
        {"Asia/Kolkata", HR_HOUR, 1700000000, 1700001000},     /* hours begin at half past, in UTC */
    };
    for (size_t i = 0; i < COUNT(rows); i++) {
        struct fixture fixture;
        zoneinfo_load(rows[i].zone, &zone);
        fixture_open_ample(&fixture);
        fixture.now = (struct hr_now){SECONDS(rows[i].at_s), {SECONDS(rows[i].at_s)}};
        reload_one(&fixture, quota(10, rows[i].unit, &zone));
        assert_true(take(&fixture, 10));
        assert_false(take(&fixture, 1));
        if (fixture.decision.retry_after_ms != (rows[i].end_s - rows[i].at_s) * 1000) {
            fail_msg("row %zu: %lld ms", i, (long long)fixture.decision.retry_after_ms);
        }
        fixture_close(&fixture);
    }
}

/* ---- Keys, and more than one limit ---- */

/* Names and values that are equal when concatenated still have separate counters, as do two limits with one key. */
static void no_two_limits_or_keys_share_a_counter_by_how_they_are_written(void **state)
{
    (void)state;
    static const char *const separators[] = {"_", ":", "/",  "-",    ".",        ",", ";",
                                             "|", "#", "\1", "\x1f", "\xc3\xa9", "%", "\\"};
    struct fixture fixture;
    fixture_open_ample(&fixture);
    const struct fixture_limit limits[] = {
        {.name = "a", .key = "x y", .rule = any_rule(HR_TOKEN_BUCKET, 1)},
        {.name = "a-b", .key = "x y", .rule = any_rule(HR_TOKEN_BUCKET, 1)},
        {.name = "b", .key = "y x", .rule = any_rule(HR_TOKEN_BUCKET, 1)},
    };
    fixture_load(&fixture, limits, COUNT(limits));
    for (size_t i = 0; i < COUNT(separators); i++) {
        for (int side = 0; side <= 1; side++) {
            char request[64];
            (void)snprintf(request, sizeof(request), side == 0 ? "x=a%sb y=c" : "x=a y=b%sc", separators[i]);
            if (!fixture_take(&fixture, request, 1)) {
                fail_msg("separator %zu, side %d", i, side);
            }
        }
    }
    assert_int_equal(fixture_counters(&fixture), 3 * 2 * COUNT(separators));
    fixture_close(&fixture);
}

/* A request that one limit denies is charged to no other, whatever their order. */
static void limits_that_admit_are_not_charged_where_another_denies_in_any_order(void **state)
{
    (void)state;
    for (int i = 0; i < 3 * ALGORITHM_COUNT; i++) {
        struct fixture_limit limits[3];
        static const char *const names[] = {"first", "second", "third"};
        int denier = i % 3;
        for (int k = 0; k < 3; k++) {
            limits[k] = (struct fixture_limit){.name = names[k],
                                               .rule = any_rule((enum hr_algorithm)(i / 3), k == denier ? 1 : 100)};
        }
        struct fixture fixture;
        fixture_open_ample(&fixture);
        fixture_load(&fixture, limits, COUNT(limits));
        for (int k = 0; k < 30; k++) {
            assert_int_equal(fixture_take(&fixture, "user=ann", 1), k == 0);
            for (uint32_t n = 0; n < 3; n++) {
                assert_int_equal(fixture.decision.rows[n].remaining, (int)n == denier ? 0 : 99);
            }
        }
        fixture_close(&fixture);
    }
}

/* The name and the wait of a denial come from a limit that denied, not from one that admitted. */
static void a_denial_names_the_limit_that_denied_and_waits_for_the_longest(void **state)
{
    (void)state;
    struct fixture fixture;
    fixture_open_ample(&fixture);
    const struct fixture_limit limits[] = {
        {.name = "minute", .rule = window(HR_FIXED_WINDOW, 60, SECONDS(60))},
        {.name = "hour", .rule = window(HR_FIXED_WINDOW, 4, SECONDS(3600))},
        {.name = "day", .rule = window(HR_FIXED_WINDOW, 4, DAYS(1))},
    };
    fixture_load(&fixture, limits, COUNT(limits));
    assert_true(fixture_take(&fixture, "a=b", 4));
    assert_false(fixture_take(&fixture, "a=b", 1));
    assert_string_equal(fixture_decided_by(&fixture), "hour");
    assert_int_equal(fixture_row(&fixture, "minute")->remaining, 56);
    assert_true(fixture_row(&fixture, "minute")->allowed);
    assert_int_equal(fixture.decision.retry_after_ms, fixture_row(&fixture, "day")->retry_after_ms);
    assert_true(fixture.decision.retry_after_ms > fixture_row(&fixture, "hour")->retry_after_ms);
    fixture_close(&fixture);
}

/* ---- Leases ---- */

/* A lease that is not renewed expires, and one that is renewed survives any contention. */
static void slots_of_a_dead_client_come_free_and_those_of_a_live_one_never_do(void **state)
{
    (void)state;
    struct fixture fixture;
    open_one(&fixture, slots(2, SECONDS(10)));
    assert_true(take(&fixture, 1)); /* dies */
    assert_true(take(&fixture, 1)); /* holds its slot, and renews */
    struct hr_id128 live = row(&fixture)->lease;
    uint64_t admitted = 0;
    for (int second = 1; second <= 1000; second++) {
        int64_t ttl_ms = 0;
        fixture_pass(&fixture, SECONDS(1));
        bool got_one = take(&fixture, 1); /* others crowd for every slot, and die */
        assert_int_equal(got_one, second % 10 == 0);
        admitted += got_one;
        assert_true(second % 7 != 0 || hr_limiter_renew(fixture.limiter, live, fixture.now, &ttl_ms));
        fixture_sweep(&fixture);
    }
    assert_int_equal(admitted, 100);
    assert_true(hr_limiter_release(fixture.limiter, live, fixture.now));
    fixture_close(&fixture);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(half_a_period_brings_half_the_tokens_back_for_any_period),
        cmocka_unit_test(reset_is_the_time_until_full_also_after_many_hits),
        cmocka_unit_test(any_rate_is_held_to_the_token),
        cmocka_unit_test(tokens_come_back_while_hits_keep_arriving),
        cmocka_unit_test(no_interval_admits_more_than_the_definition),
        cmocka_unit_test(a_bucket_gives_burst_and_refill_and_a_sliding_log_never_more_than_n_a_period),
        cmocka_unit_test(a_wait_ends_at_the_earliest_millisecond_at_which_the_request_passes),
        cmocka_unit_test(more_than_there_ever_is_is_answered_by_never_and_charged_nowhere),
        cmocka_unit_test(a_denied_request_takes_nothing_from_those_after_it),
        cmocka_unit_test(every_field_of_every_answer_is_as_worked_out_by_hand),
        cmocka_unit_test(an_amount_of_zero_asks_and_takes_nothing),
        cmocka_unit_test(a_rule_of_nothing_is_an_error_and_has_no_second_meaning),
        cmocka_unit_test(a_raised_limit_admits_at_once_however_many_were_denied_before),
        cmocka_unit_test(a_lowered_limit_holds_at_once_and_still_refills),
        cmocka_unit_test(numbers_stay_within_the_limit_through_any_changes),
        cmocka_unit_test(a_period_that_is_cut_below_the_age_of_a_counter_is_one_plain_step),
        cmocka_unit_test(a_changed_rate_is_reached_by_every_algorithm),
        cmocka_unit_test(a_window_may_have_any_length_and_begins_at_its_multiples),
        cmocka_unit_test(a_window_starts_empty_to_the_nanosecond),
        cmocka_unit_test(a_counter_neither_vanishes_while_it_counts_nor_stays_when_it_does_not),
        cmocka_unit_test(steps_of_the_wall_clock_change_no_rate),
        cmocka_unit_test(a_counter_that_nobody_looked_at_for_a_year_is_full),
        cmocka_unit_test(remaining_falls_by_what_is_taken_and_by_nothing_else),
        cmocka_unit_test(a_calendar_quota_lasts_its_whole_calendar_period),
        cmocka_unit_test(days_and_hours_are_those_of_the_limits_own_zone),
        cmocka_unit_test(no_two_limits_or_keys_share_a_counter_by_how_they_are_written),
        cmocka_unit_test(limits_that_admit_are_not_charged_where_another_denies_in_any_order),
        cmocka_unit_test(a_denial_names_the_limit_that_denied_and_waits_for_the_longest),
        cmocka_unit_test(slots_of_a_dead_client_come_free_and_those_of_a_live_one_never_do),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
