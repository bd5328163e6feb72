/* The queue of waiting reports: its order, and how close its age is to the true one. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/minmax.h"
#include "base/rng.h"
#include "limiter/loose/queue.h"

#define RECORDS 2000U

struct model {
    uint64_t bits[RECORDS / 64 + 1];
    hr_ns added_at[RECORDS]; /* 0: it is not queued */
    struct hr_usage_queue queue;
};

static void add(struct model *model, uint32_t index, hr_ns now)
{
    model->queue.bits = model->bits;
    if (model->queue.count == 0) {
        model->queue.since = now;
    }
    if (model->added_at[index] == 0) {
        model->added_at[index] = now;
    }
    hr_usage_queue_add(&model->queue, index);
}

static hr_ns true_age(const struct model *model, hr_ns now)
{
    hr_ns age = 0;
    uint32_t count = 0;
    for (uint32_t i = 0; i < RECORDS; i++) {
        if (model->added_at[i] != 0) {
            age = hr_max(age, now - model->added_at[i]);
        }
        count += model->added_at[i] != 0;
    }
    assert_int_equal(count, model->queue.count);
    return age;
}

/* Serves `served` of the `added` changes of each step, and never the record `stuck`. */
static void run(uint64_t seed, uint32_t added, uint32_t served, uint32_t stuck)
{
    static struct model model;
    struct hr_rng rng = {seed};
    model = (struct model){.bits = {0}};
    for (hr_ns now = 1; now < 1500; now++) {
        const uint32_t end = hr_min(RECORDS, 100 + 10 * (uint32_t)now); /* the pool grows */
        for (uint32_t i = 0; i < added; i++) {
            add(&model, (uint32_t)hr_rng_below(&rng, end), now);
        }
        for (uint32_t i = 0; i < served && model.queue.count > 0; i++) {
            const uint32_t index = hr_usage_queue_front(&model.queue, end, now);
            assert_int_not_equal(model.added_at[index], 0);
            if (index == stuck) {
                hr_usage_queue_skip(&model.queue);
            } else {
                hr_usage_queue_pop(&model.queue);
                model.added_at[index] = 0;
            }
        }
        const hr_ns age = true_age(&model, now), bound = hr_usage_queue_age(&model.queue, now);
        assert_true(bound >= age);
        if (stuck == RECORDS && now > 1000) {
            assert_in_range(age, 0, RECORDS / served);
            assert_in_range(bound, age, age + age / 4);
        }
    }
}

static void no_record_waits_more_than_a_round_and_the_age_is_a_close_upper_bound(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 3; seed++) {
        run(seed, 40, 10, RECORDS);
        run(seed, 10, 40, RECORDS);
    }
}

static void a_record_that_is_skipped_keeps_ageing(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 3; seed++) {
        run(seed, 40, 10, 7);
        run(seed, 10, 40, 1500);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(no_record_waits_more_than_a_round_and_the_age_is_a_close_upper_bound),
        cmocka_unit_test(a_record_that_is_skipped_keeps_ageing),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
