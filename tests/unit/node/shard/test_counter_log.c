/* The log of counters: what of it the store has to hold. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "node/shard/counter_log.h"

#define BATCH_BYTES (4U << 20)
#define BATCHES_PER_FLUSH 4

static struct hr_limiter *new_limiter(void **ret_memory)
{
    const struct hr_limiter_sizes sizes = {.counters_max = 1, .limits_max = 1, .saves = true};
    const struct hr_hash_key secret = {{1}};
    size_t bytes = hr_limiter_bytes(&sizes);
    *ret_memory = aligned_alloc(64, (bytes + 63) / 64 * 64);
    assert_non_null(*ret_memory);
    memset(*ret_memory, 0, bytes);
    return hr_limiter_init(&sizes, &secret, *ret_memory, bytes);
}

static void fill(struct hr_counter_log *log, struct hr_store_batch *batch)
{
    struct hr_counter_snapshot snapshot = {
        .id = {1, 1}, .limit = {1, 1}, .period_ns = 1, .rate = 1, .words = {0, 1, 0}};
    while (hr_counter_log_has_room(log, batch)) {
        snapshot.id.lo++;
        hr_counter_log_put(log, batch, &snapshot);
    }
    hr_counter_log_close(log, batch);
}

/* All counters change in each flush, so that every second one ends a fold. */
static void old_segments_go_as_fast_as_others_become_old(void **state)
{
    (void)state;
    static const struct hr_slice slices[] = {{0, 0}, {1, 3}};
    static struct hr_counter_log log;
    static uint8_t bytes[BATCH_BYTES];
    void *memory;
    struct hr_limiter *limiter = new_limiter(&memory);
    for (size_t i = 0; i < sizeof(slices) / sizeof(slices[0]); i++) {
        uint32_t held = 0, each = 0;
        hr_counter_log_init(&log, slices[i]);
        for (int flush = 0; flush < 60; flush++) {
            bool is_folded = log.is_compacting;
            for (int k = 0; k < BATCHES_PER_FLUSH; k++) {
                struct hr_store_batch batch;
                hr_batch_init(&batch, bytes, sizeof(bytes));
                hr_counter_log_compact(&log, limiter, &batch);
                fill(&log, &batch);
                held += batch.put_count;
                held -= batch.count - batch.put_count;
                each = batch.put_count;
            }
            if (is_folded) {
                hr_counter_log_end_compaction(&log);
            }
        }
        assert_in_range(held, BATCHES_PER_FLUSH * each, 10 * BATCHES_PER_FLUSH * each);
    }
    free(memory);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(old_segments_go_as_fast_as_others_become_old),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
