/* Counters of global caps as a limiter decides them: by allocations that somebody else prices. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/rng.h"
#include "limiter/adjust/adjust.h"
#include "limiter/decide/check.h"
#include "limiter/decide/resolve.h"
#include "limiter/fallback/fallback.h"
#include "limiter/strict/allocations.h"
#include "tests/lib/limiter_fixture.h"

#define RATE 100
#define UNITS 1000

/* A limiter with one limit of each kind, all global, each for a route of its own. */
struct world {
    struct hr_limiter *limiter;
    void *memory, *set_memory;
    struct hr_limit limits[3];
    struct hr_pattern patterns[3];
    struct hr_condition conditions[3];
    struct hr_limit_set set;
    struct hr_now now;
    struct hr_decision decision;
    uint64_t serial;
    /* what the backend gives */
    struct hr_bucket_size size;
    uint64_t permission, charged;
    uint32_t priced;
};

enum { BUCKET, QUOTA, SLOTS };
static const char *const routes[] = {"bucket", "quota", "slots"};

static void size(void *context, struct hr_id128 id, uint32_t number, struct hr_now now)
{
    struct world *world = context;
    world->priced++;
    struct hr_allocation *allocation = hr_limiter_allocation(world->limiter, id, number, now);
    assert_non_null(allocation);
    if (allocation->kind == HR_ALLOCATION_SHARE) {
        struct hr_share *share = &allocation->share;
        hr_share_resize(share, world->size, world->size, INT64_MAX);
        hr_share_add(share, share->is_fresh ? world->size.depth : 0);
        share->is_fresh = share->wants_notice = false;
        return;
    }
    allocation->escrow.permission = world->permission;
    allocation->escrow.charged = world->charged;
}

static struct hr_bucket_size tokens(int64_t rate, int64_t depth)
{
    uint32_t shift = hr_share_shift(RATE, RATE);
    return (struct hr_bucket_size){rate << shift, depth << shift};
}

static void fill_limit(struct world *world, int which, struct hr_rule rule)
{
    world->patterns[which] = (struct hr_pattern){.kind = HR_MATCH_EXACT, .text = hr_span_of(routes[which])};
    world->conditions[which] =
        (struct hr_condition){.attribute = HR_SPAN("route"), .pattern_count = 1, .patterns = &world->patterns[which]};
    world->limits[which] = (struct hr_limit){.name = hr_span_of(routes[which]),
                                             .when_count = 1,
                                             .when = &world->conditions[which],
                                             .rule = rule,
                                             .scope = HR_SCOPE_GLOBAL};
}

static void load(struct world *world)
{
    size_t bytes = hr_limit_set_bytes(world->limits, COUNT(world->limits));
    void *memory = malloc(bytes);
    assert_non_null(memory);
    assert_int_equal(hr_limit_set_build(&world->set, world->limits, COUNT(world->limits), memory, bytes), HR_OK);
    assert_int_equal(hr_limiter_load(world->limiter, &world->set, world->now), HR_OK);
    free(world->set_memory);
    world->set_memory = memory;
}

static void open_world(struct world *world, uint32_t shares_max)
{
    static const struct hr_hash_key secret = {{7}};
    const struct hr_limiter_sizes sizes = {
        .counters_max = 16, .leases_max = 16, .limits_max = 4, .shares_max = shares_max};
    *world = (struct world){.now = {SECONDS(FIXTURE_START_S), {SECONDS(FIXTURE_START_S)}},
                            .size = tokens(RATE / 2, RATE / 2),
                            .permission = UNITS / 2,
                            .charged = UINT64_MAX};
    size_t bytes = (hr_limiter_bytes(&sizes) + 63) / 64 * 64;
    world->memory = aligned_alloc(64, bytes);
    assert_non_null(world->memory);
    memset(world->memory, 0, bytes);
    world->limiter = hr_limiter_init(&sizes, &secret, world->memory, bytes);
    assert_non_null(world->limiter);
    hr_limiter_set_allocation_backend(world->limiter, (struct hr_allocation_backend){.size = size, .context = world});
    fill_limit(world, BUCKET, bucket(HR_TOKEN_BUCKET, RATE, SECONDS(1), RATE));
    fill_limit(world, QUOTA, quota(UNITS, HR_DAY, NULL));
    fill_limit(world, SLOTS, slots(10, SECONDS(60)));
    load(world);
}

static void close_world(struct world *world)
{
    free(world->memory);
    free(world->set_memory);
}

static void pass(struct world *world, int64_t ns)
{
    world->now.steady += ns;
    world->now.wall.ns += ns;
}

static struct hr_request request_of(struct world *world, const char *route, uint64_t cost,
                                    struct hr_attribute *attribute)
{
    *attribute = (struct hr_attribute){HR_SPAN("route"), hr_span_of(route)};
    return (struct hr_request){.attributes = attribute, .attribute_count = 1, .cost = cost, .serial = ++world->serial};
}

static enum hr_err try(struct world *world, const char *route, uint64_t cost, bool is_peek)
{
    struct hr_attribute attribute;
    struct hr_request request = request_of(world, route, cost, &attribute);
    request.peek = is_peek;
    return hr_limiter_check(world->limiter, &request, world->now, &world->decision);
}

static bool take(struct world *world, const char *route, uint64_t cost)
{
    assert_int_equal(try(world, route, cost, false), HR_OK);
    return world->decision.allowed;
}

static const struct hr_row *row(const struct world *world)
{
    assert_int_equal(world->decision.row_count, 1);
    return &world->decision.rows[0];
}

static uint64_t left_here(const struct world *world)
{
    return row(world)->remaining - row(world)->elsewhere;
}

static void a_share_is_spent_and_no_more(void **state)
{
    (void)state;
    struct world world;
    open_world(&world, 8);
    assert_true(take(&world, "bucket", 50));
    assert_int_equal(left_here(&world), 0);
    assert_false(row(&world)->wants_share);
    assert_false(take(&world, "bucket", 1));
    assert_true(row(&world)->wants_share);
    assert_int_equal(row(&world)->retry_after_ms, 20);
    pass(&world, MS(20));
    assert_true(take(&world, "bucket", 1));
    assert_false(take(&world, "bucket", 1));
    close_world(&world);
}

static void a_cost_above_the_cap_never_fits_and_is_not_for_want_of_share(void **state)
{
    (void)state;
    struct world world;
    open_world(&world, 8);
    assert_false(take(&world, "bucket", RATE + 1));
    assert_int_equal(row(&world)->retry_after_ms, HR_NEVER_MS);
    assert_false(row(&world)->wants_share);
    assert_false(take(&world, "bucket", RATE)); /* more than the region holds: other regions may help */
    assert_int_equal(row(&world)->retry_after_ms, 1000);
    assert_true(row(&world)->wants_share);
    close_world(&world);
}

static void a_peek_takes_nothing_and_asks_for_nothing(void **state)
{
    (void)state;
    struct world world;
    struct hr_id128 id;
    uint32_t number;
    open_world(&world, 8);
    assert_int_equal(try(&world, "bucket", 40, true), HR_OK);
    assert_true(world.decision.allowed);
    assert_false(hr_limiter_next_notice(world.limiter, &id, &number));
    assert_true(take(&world, "bucket", 50));
    close_world(&world);
}

static void a_quota_waits_for_its_log(void **state)
{
    (void)state;
    struct world world;
    open_world(&world, 8);
    world.charged = 10;
    assert_true(take(&world, "quota", 10));
    assert_int_equal(try(&world, "quota", 1, false), HR_E_PENDING);
    assert_int_equal(try(&world, "quota", 1, true), HR_OK); /* a peek need not */
    assert_true(world.decision.allowed);
    world.charged = UNITS;
    hr_limiter_invalidate_allocations(world.limiter);
    assert_true(take(&world, "quota", 1));
    assert_false(take(&world, "quota", UNITS / 2));
    assert_true(row(&world)->wants_share);
    close_world(&world);
}

static void a_request_that_waits_for_the_log_is_demand_once(void **state)
{
    (void)state;
    struct world world;
    struct hr_attribute attribute;
    struct hr_id128 id;
    uint32_t number;
    open_world(&world, 8);
    world.charged = 0;
    struct hr_request request = request_of(&world, "quota", 3, &attribute);
    for (int i = 0; i < 100; i++) {
        assert_int_equal(hr_limiter_check(world.limiter, &request, world.now, &world.decision), HR_E_PENDING);
        request.has_waited = true;
    }
    assert_true(hr_limiter_next_notice(world.limiter, &id, &number));
    const struct hr_escrow *escrow = &hr_limiter_find_allocation(world.limiter, id, number)->escrow;
    assert_int_equal(escrow->asked, 3);
    assert_int_equal(escrow->waiting, 3);
    world.permission = 2; /* lent meanwhile: the denial still asks for a loan */
    hr_limiter_invalidate_allocations(world.limiter);
    assert_int_equal(hr_limiter_check(world.limiter, &request, world.now, &world.decision), HR_OK);
    assert_int_equal(escrow->denied, 3);
    close_world(&world);
}

static void a_quota_begins_anew_with_its_period_and_not_when_the_clock_steps_back(void **state)
{
    (void)state;
    struct world world;
    open_world(&world, 8);
    assert_true(take(&world, "quota", UNITS / 2));
    assert_false(take(&world, "quota", 1));
    pass(&world, DAYS(1));
    assert_true(take(&world, "quota", UNITS / 2));
    world.now.wall.ns -= DAYS(1);
    assert_false(take(&world, "quota", 1));
    close_world(&world);
}

static void slots_are_bounded_by_permission_and_by_their_own_count(void **state)
{
    (void)state;
    struct world world;
    open_world(&world, 8);
    world.permission = 3;
    for (int i = 0; i < 3; i++) {
        assert_true(take(&world, "slots", 1));
    }
    struct hr_id128 lease = row(&world)->lease;
    assert_false(take(&world, "slots", 1));
    assert_true(row(&world)->wants_share);
    assert_int_equal(left_here(&world), 0);
    assert_true(hr_limiter_release(world.limiter, lease, world.now));
    assert_true(take(&world, "slots", 1));
    world.permission = 20;
    hr_limiter_invalidate_allocations(world.limiter);
    assert_true(take(&world, "slots", 7));
    assert_false(take(&world, "slots", 1));
    assert_false(row(&world)->wants_share); /* all of them are held */
    close_world(&world);
}

static void the_backend_is_asked_once_for_each_generation(void **state)
{
    (void)state;
    struct world world;
    open_world(&world, 8);
    for (int i = 0; i < 5; i++) {
        assert_true(take(&world, "bucket", 1));
    }
    assert_int_equal(world.priced, 1);
    hr_limiter_invalidate_allocations(world.limiter);
    assert_true(take(&world, "bucket", 1));
    assert_true(take(&world, "bucket", 1));
    assert_int_equal(world.priced, 2);
    close_world(&world);
}

static void a_counter_that_wants_help_is_noted_once(void **state)
{
    (void)state;
    struct world world;
    struct hr_id128 id;
    uint32_t number;
    open_world(&world, 8);
    assert_true(take(&world, "bucket", 50));
    assert_false(hr_limiter_next_notice(world.limiter, &id, &number));
    assert_false(take(&world, "bucket", 1));
    assert_false(take(&world, "bucket", 1));
    assert_true(hr_limiter_next_notice(world.limiter, &id, &number));
    assert_int_equal(number, hr_limiter_cap(world.limiter, BUCKET)->number);
    assert_false(hr_limiter_next_notice(world.limiter, &id, &number));
    close_world(&world);
}

static void a_change_of_the_numbers_keeps_the_allocation_and_another_period_begins_one(void **state)
{
    (void)state;
    struct world world;
    open_world(&world, 8);
    uint32_t number = hr_limiter_cap(world.limiter, BUCKET)->number;
    assert_true(take(&world, "bucket", 50));
    world.limits[BUCKET].rule.rate = 2 * (uint64_t)RATE;
    load(&world);
    assert_int_equal(hr_limiter_cap(world.limiter, BUCKET)->number, number);
    assert_false(take(&world, "bucket", 1));
    world.limits[BUCKET].rule.period_ns *= 2;
    load(&world);
    assert_int_not_equal(hr_limiter_cap(world.limiter, BUCKET)->number, number);
    assert_true(take(&world, "bucket", 1));
    close_world(&world);
}

/* What a hold took comes back, but for what has flowed in since: taken and given back at any time, a bucket is never
 * fuller than if nobody had come. */
static void what_is_given_back_never_makes_the_bucket_fuller(void **state)
{
    (void)state;
    static const int64_t waits_ms[] = {0, 1, 20, 100, 200, 400, 5000};
    for (size_t i = 0; i < COUNT(waits_ms); i++) {
        struct world world;
        struct hr_attribute attribute;
        struct hr_touches touches;
        struct hr_taken taken;
        uint32_t count = 0;
        open_world(&world, 8);
        assert_true(take(&world, "bucket", 10)); /* 40 are left, full in 200 ms */
        struct hr_request request = request_of(&world, "bucket", 20, &attribute);
        assert_int_equal(hr_limiter_touches(world.limiter, &request, &touches), HR_OK);
        const struct hr_counter counter = hr_touch_counter(&touches.at[0]);
        assert_int_equal(hr_limiter_take_part(world.limiter, &request, (struct hr_counters){&counter, 1}, world.now,
                                              &world.decision, &taken, &count),
                         HR_OK);
        assert_int_equal(count, 1);
        pass(&world, MS(waits_ms[i]));
        hr_limiter_give_back(world.limiter, &taken, world.now);
        int64_t untouched = 40 + waits_ms[i] * RATE / 2 / 1000, least = 20 + waits_ms[i] * RATE / 2 / 1000;
        assert_int_equal(try(&world, "bucket", 0, true), HR_OK);
        int64_t remaining = (int64_t)left_here(&world);
        if (remaining > (untouched < 50 ? untouched : 50) || remaining < (least < 50 ? least : 50)) {
            fail_msg("after %lld ms: %lld", (long long)waits_ms[i], (long long)remaining);
        }
        if (waits_ms[i] == 0) {
            assert_int_equal(remaining, 40);
        }
        close_world(&world);
    }
}

static void a_fair_part_of_a_global_cap_is_nobodys_to_give(void **state)
{
    (void)state;
    struct world world;
    struct hr_attribute attribute;
    struct hr_touches touches;
    struct hr_fallback_result result;
    const struct hr_fallback_view view = {false, 2, 2, 1};
    open_world(&world, 8);
    struct hr_request request = request_of(&world, "bucket", 1, &attribute);
    assert_int_equal(hr_limiter_touches(world.limiter, &request, &touches), HR_OK);
    const struct hr_counter counter = hr_touch_counter(&touches.at[0]);
    assert_int_equal(hr_limiter_take_fallback(world.limiter, &request, counter, view, world.now, &result),
                     HR_E_NOT_FOUND);
    close_world(&world);
}

static void a_allocation_that_went_to_another_node_says_nothing_any_more(void **state)
{
    (void)state;
    struct world world;
    open_world(&world, 8);
    assert_true(take(&world, "bucket", 10));
    uint32_t group = (uint32_t)(row(&world)->counter.hi >> (64 - HR_ALLOCATION_GROUP_BITS));
    struct hr_allocation *allocation = hr_limiter_next_in_group(world.limiter, group, NULL);
    assert_null(hr_limiter_next_in_group(world.limiter, group, allocation));
    hr_allocation_reset(allocation, world.now.steady);
    world.size = tokens(0, 0);
    assert_false(take(&world, "bucket", 1));
    assert_int_equal(left_here(&world), 0);
    close_world(&world);
}

static void a_full_pool_makes_room_from_those_that_are_idle_and_else_says_so(void **state)
{
    (void)state;
    struct world world;
    open_world(&world, 1);
    assert_true(take(&world, "bucket", 1));
    assert_int_equal(try(&world, "quota", 1, false), HR_E_FULL);
    pass(&world, SECONDS(1)); /* the bucket is full again */
    assert_true(take(&world, "quota", 1));
    assert_int_equal(hr_limiter_usage(world.limiter).shares, 1);
    close_world(&world);
}

static void without_allocations_a_global_limit_is_regional(void **state)
{
    (void)state;
    struct world world;
    open_world(&world, 0);
    assert_int_equal(hr_limiter_cap(world.limiter, BUCKET)->number, 0);
    assert_true(take(&world, "bucket", RATE));
    assert_false(take(&world, "bucket", 1));
    assert_false(row(&world)->wants_share);
    assert_int_equal(world.priced, 0);
    close_world(&world);
}

static void a_refund_gives_back_what_was_spent(void **state)
{
    (void)state;
    static const int kinds[] = {BUCKET, QUOTA};
    for (size_t i = 0; i < COUNT(kinds); i++) {
        struct world world;
        struct hr_attribute attribute;
        open_world(&world, 8);
        struct hr_request request = request_of(&world, routes[kinds[i]], 5, &attribute);
        assert_int_equal(
            hr_limiter_adjust(world.limiter, &request, (struct hr_adjustment){.kind = HR_ADJUST_REFUND}, world.now),
            HR_E_NOT_FOUND);
        assert_true(take(&world, routes[kinds[i]], 20));
        uint64_t before = left_here(&world);
        assert_int_equal(
            hr_limiter_adjust(world.limiter, &request, (struct hr_adjustment){.kind = HR_ADJUST_REFUND}, world.now),
            HR_OK);
        assert_int_equal(try(&world, routes[kinds[i]], 0, true), HR_OK);
        assert_int_equal(left_here(&world), before + 5);
        close_world(&world);
    }
}

/* Three buckets for one route, two of them global. */
static void open_buckets(struct world *world)
{
    open_world(world, 8);
    fill_limit(world, QUOTA, bucket(HR_GCRA, RATE / 2, SECONDS(1), RATE / 3));
    fill_limit(world, SLOTS, bucket(HR_GCRA, RATE, SECONDS(2), RATE));
    world->patterns[QUOTA] = world->patterns[SLOTS] = world->patterns[BUCKET];
    world->limits[QUOTA].scope = HR_SCOPE_REGION;
    load(world);
}

static void assert_same_bucket(struct world *one, struct world *other, uint32_t limit)
{
    const struct hr_row *row = &one->decision.rows[limit], *same = &other->decision.rows[limit];
    uint32_t number = hr_limiter_cap(one->limiter, limit)->number;
    assert_int_equal(row->allowed, same->allowed);
    assert_int_equal(row->remaining, same->remaining);
    assert_int_equal(row->reset_after_ms, same->reset_after_ms);
    assert_int_equal(hr_limiter_tally(one->limiter, limit).admitted, hr_limiter_tally(other->limiter, limit).admitted);
    if (number != 0) {
        struct hr_share *share = &hr_limiter_allocation(one->limiter, row->counter, number, one->now)->share;
        struct hr_share *twin = &hr_limiter_allocation(other->limiter, row->counter, number, other->now)->share;
        assert_int_equal(share->asked, twin->asked);
        assert_int_equal(share->wants_notice, twin->wants_notice);
        share->wants_notice = twin->wants_notice = false; /* as the region would */
        share->low = twin->low = tokens(0, 5).depth;
    }
}

static void buckets_that_are_admitted_by_the_short_way_are_as_after_the_long_one(void **state)
{
    (void)state;
    struct world worlds[2];
    struct hr_rng rng = {1};
    uint32_t admitted = 0;
    open_buckets(&worlds[0]);
    open_buckets(&worlds[1]);
    for (int i = 0; i < 5000; i++) {
        struct hr_attribute attribute;
        const struct hr_request request = request_of(&worlds[1], "bucket", hr_rng_below(&rng, 8), &attribute);
        pass(&worlds[0], (int64_t)hr_rng_below(&rng, 250 * HR_NS_PER_MS));
        worlds[1].now = worlds[0].now;
        if (hr_rng_chance(&rng, 1, 50)) {
            worlds[0].size = worlds[1].size = tokens((int64_t)hr_rng_below(&rng, RATE), RATE / 2);
            hr_limiter_invalidate_allocations(worlds[0].limiter);
            hr_limiter_invalidate_allocations(worlds[1].limiter);
        }
        admitted += take(&worlds[0], "bucket", request.cost);
        struct hr_resolved resolved;
        assert_int_equal(hr_resolve(worlds[1].limiter, &resolved, &request), HR_OK);
        hr_limiter_advance(worlds[1].limiter, worlds[1].now);
        assert_int_equal(hr_check_general(worlds[1].limiter, &resolved, &request, &worlds[1].decision), HR_OK);
        for (uint32_t limit = 0; limit < COUNT(routes); limit++) {
            assert_same_bucket(&worlds[0], &worlds[1], limit);
        }
    }
    assert_in_range(admitted, 1000, 4500);
    close_world(&worlds[0]);
    close_world(&worlds[1]);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_share_is_spent_and_no_more),
        cmocka_unit_test(a_cost_above_the_cap_never_fits_and_is_not_for_want_of_share),
        cmocka_unit_test(a_peek_takes_nothing_and_asks_for_nothing),
        cmocka_unit_test(a_quota_waits_for_its_log),
        cmocka_unit_test(a_request_that_waits_for_the_log_is_demand_once),
        cmocka_unit_test(a_quota_begins_anew_with_its_period_and_not_when_the_clock_steps_back),
        cmocka_unit_test(slots_are_bounded_by_permission_and_by_their_own_count),
        cmocka_unit_test(the_backend_is_asked_once_for_each_generation),
        cmocka_unit_test(a_counter_that_wants_help_is_noted_once),
        cmocka_unit_test(a_change_of_the_numbers_keeps_the_allocation_and_another_period_begins_one),
        cmocka_unit_test(what_is_given_back_never_makes_the_bucket_fuller),
        cmocka_unit_test(a_fair_part_of_a_global_cap_is_nobodys_to_give),
        cmocka_unit_test(a_allocation_that_went_to_another_node_says_nothing_any_more),
        cmocka_unit_test(a_full_pool_makes_room_from_those_that_are_idle_and_else_says_so),
        cmocka_unit_test(without_allocations_a_global_limit_is_regional),
        cmocka_unit_test(a_refund_gives_back_what_was_spent),
        cmocka_unit_test(buckets_that_are_admitted_by_the_short_way_are_as_after_the_long_one),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
