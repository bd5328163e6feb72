/* Undo log: who has taken from a counter, however many come and go. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/rng.h"
#include "region/commit/undo_log.h"
#include "tests/lib/limiter_fixture.h"

#define ROOM 300U
#define OWNERS 100U
#define COUNTERS 7U /* their ids differ in what the buckets do not look at, too */

static struct hr_id128 counter_of(uint64_t number)
{
    return (struct hr_id128){.hi = number, .lo = number % 2};
}

/* Expects the counter's chain to list these owners, in reverse order. */
static void expect_holders(const struct hr_undo_log *undo_log, uint64_t counter, const uint32_t *owners, uint32_t count)
{
    uint32_t number = hr_undo_log_of(undo_log, counter_of(counter));
    for (; count > 0; count--, number = undo_log->all[number].older) {
        assert_int_not_equal(number, 0);
        assert_int_equal(undo_log->all[number].owner, owners[count - 1]);
    }
    assert_int_equal(number, 0);
}

struct model {
    uint32_t chains[OWNERS];
    uint32_t owners[COUNTERS][ROOM], counts[COUNTERS]; /* in the order in which they came */
};

static void take(struct hr_undo_log *undo_log, struct model *model, uint32_t owner, struct hr_rng *rng)
{
    for (uint64_t counter = hr_rng_below(rng, COUNTERS); counter < COUNTERS; counter += 3) {
        const struct hr_taken taken = {.counter = counter_of(counter)};
        hr_undo_log_add(undo_log, &taken, &model->chains[owner]);
        model->owners[counter][model->counts[counter]++] = owner;
    }
    hr_undo_log_index(undo_log, model->chains[owner], owner);
}

static void drop(struct hr_undo_log *undo_log, struct model *model, uint32_t owner)
{
    hr_undo_log_unindex(undo_log, model->chains[owner]);
    hr_undo_log_drop(undo_log, &model->chains[owner]);
    for (uint32_t counter = 0; counter < COUNTERS; counter++) {
        uint32_t kept = 0;
        for (uint32_t i = 0; i < model->counts[counter]; i++) {
            if (model->owners[counter][i] != owner) {
                model->owners[counter][kept++] = model->owners[counter][i];
            }
        }
        model->counts[counter] = kept;
    }
}

/* Returns their memory. */
static void *open_undo_log(struct hr_undo_log *undo_log)
{
    struct hr_bump bump = {0};
    hr_undo_log_init(undo_log, ROOM, &bump);
    void *memory = calloc(1, bump.taken);
    assert_non_null(memory);
    bump = (struct hr_bump){.at = memory};
    hr_undo_log_init(undo_log, ROOM, &bump);
    return memory;
}

static void a_counter_knows_who_has_taken_from_it(void **state)
{
    (void)state;
    static struct model model;
    struct hr_rng rng = {11};
    struct hr_undo_log undo_log;
    void *memory = open_undo_log(&undo_log);
    for (int round = 0; round < 20000; round++) {
        uint32_t owner = (uint32_t)hr_rng_below(&rng, OWNERS);
        if (model.chains[owner] == 0) {
            take(&undo_log, &model, owner, &rng);
        } else {
            drop(&undo_log, &model, owner);
        }
        uint64_t counter = hr_rng_below(&rng, COUNTERS);
        expect_holders(&undo_log, counter, model.owners[counter], model.counts[counter]);
    }
    free(memory);
}

/* --- a bucket that drains a unit a second, beside a queue that knows whose each unit is --- */

#define BURST 400U
#define KEPT UINT32_MAX

struct held_bucket {
    struct fixture fixture;
    struct hr_undo_log undo_log;
    uint32_t chains[ROOM];
    uint32_t queue[BURST], count; /* owners, or KEPT */
};

static void hold(struct held_bucket *held, uint32_t owner, uint64_t cost)
{
    static struct hr_touches touches;
    static struct hr_decision decision;
    struct fixture_request asked;
    struct hr_taken taken;
    uint32_t count;
    fixture_request("user=ann", cost, &asked);
    assert_int_equal(hr_limiter_touches(held->fixture.limiter, &asked.request, &touches), HR_OK);
    const struct hr_counter counter = hr_touch_counter(&touches.at[0]);
    const struct hr_counters part = {&counter, 1};
    assert_int_equal(
        hr_limiter_take_part(held->fixture.limiter, &asked.request, part, held->fixture.now, &decision, &taken, &count),
        HR_OK);
    if (count == 1) {
        hr_undo_log_add(&held->undo_log, &taken, &held->chains[owner]);
        hr_undo_log_index(&held->undo_log, held->chains[owner], owner);
        while (cost-- > 0) {
            held->queue[held->count++] = owner;
        }
    }
}

static void finish_hold(struct held_bucket *held, uint32_t owner, bool keeps)
{
    uint32_t left = 0;
    if (!keeps) {
        hr_undo_log_give_back(&held->undo_log, held->chains[owner], held->fixture.limiter, held->fixture.now);
    }
    hr_undo_log_unindex(&held->undo_log, held->chains[owner]);
    hr_undo_log_drop(&held->undo_log, &held->chains[owner]);
    for (uint32_t i = 0; i < held->count; i++) {
        if (keeps || held->queue[i] != owner) {
            held->queue[left++] = held->queue[i] == owner ? KEPT : held->queue[i];
        }
    }
    held->count = left;
}

static void step(struct held_bucket *held, uint32_t owner, struct hr_rng *rng)
{
    if (hr_rng_chance(rng, 1, 4)) {
        fixture_pass(&held->fixture, SECONDS(1));
        held->count -= held->count > 0;
        memmove(held->queue, held->queue + 1, held->count * sizeof(held->queue[0]));
    } else if (held->chains[owner] == 0) {
        hold(held, owner, 1 + hr_rng_below(rng, 3));
    } else {
        finish_hold(held, owner, hr_rng_chance(rng, 1, 5));
    }
}

static void holds_that_overlap_get_back_their_own_units_and_nobody_elses(void **state)
{
    (void)state;
    const struct fixture_limit limit = {.name = "a", .key = "user", .rule = bucket(HR_GCRA, 1, SECONDS(1), BURST)};
    for (uint32_t owners = 1; owners < ROOM; owners += 9) {
        struct held_bucket held = {0};
        struct hr_rng rng = {owners};
        void *memory = open_undo_log(&held.undo_log);
        fixture_open_ample(&held.fixture);
        fixture_load(&held.fixture, &limit, 1);
        for (uint32_t i = 0; i < 5000; i++) {
            step(&held, (uint32_t)hr_rng_below(&rng, owners), &rng);
            uint32_t debt = BURST - (uint32_t)fixture_remaining(&held.fixture, "user=ann", "a");
            if (debt < held.count || (debt > held.count && owners <= HR_UNDO_LOG_PASSED_MAX)) {
                fail_msg("seed %u, step %u: %u are owed, not %u", owners, i, debt, held.count);
            }
        }
        fixture_close(&held.fixture);
        free(memory);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_counter_knows_who_has_taken_from_it),
        cmocka_unit_test(holds_that_overlap_get_back_their_own_units_and_nobody_elses),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
