/* A put that fails leaves the store as it was, so that a restart does not apply it. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <sys/mman.h>

#include <cmocka.h>

#include "node/admin/limits/limits.h"
#include "tests/lib/storage_memory.h"

#define START_NS (INT64_C(1700000000) * HR_NS_PER_S)

static const struct hr_now now = {START_NS, {START_NS}};
static struct hr_store_watch watch;
static struct hr_control control = {.watch = &watch, .worker_count = 1};
static struct hr_memory_disk *disk;
static void *core_memory;

static void on_done(void *user, const struct hr_store_result *results, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        hr_store_watch_result(user, &results[i]);
    }
}

/* The core has room for two limits. */
static int set_up(void **state)
{
    const struct hr_core_config config = {
        .shard = {.sizes = {.counters_max = 2048, .leases_max = 8, .log_blocks_max = 8, .limits_max = 2},
                  .node = HR_SPAN("eu-1"),
                  .region = HR_SPAN("eu"),
                  .flush_interval_ns = HR_NS_PER_S,
                  .waiting_max = 64,
                  .replies_bytes = 1U << 20,
                  .replies_max = 64,
                  .hot_keys_max = 8},
        .is_alone = true,
        .rng_seed = 1,
    };
    struct hr_problem problem;
    size_t bytes = hr_core_bytes(&config);
    (void)state;
    core_memory = mmap(NULL, bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
    assert_ptr_not_equal(core_memory, MAP_FAILED);
    control.cores[0] = hr_core_init(&config, now, core_memory, bytes);
    control.catalog = hr_catalog_new(NULL, &problem);
    disk = hr_memory_disk_new();
    control.store = hr_store_memory_open(disk, on_done, &watch);
    return uv_mutex_init(&watch.mutex);
}

static int tear_down(void **state)
{
    (void)state;
    hr_store_close(control.store);
    hr_memory_disk_free(disk);
    hr_catalog_free(control.catalog);
    uv_mutex_destroy(&watch.mutex);
    return 0;
}

/* Puts one limit for each letter, with that rate. */
static enum hr_err put(const char *names, int rate)
{
    char texts[4][64];
    struct hr_limit_record changes[4];
    struct hr_problem problem;
    uint32_t count = 0;
    for (; names[count] != '\0'; count++) {
        (void)snprintf(texts[count], sizeof(texts[count]), "{name: %c, rate: %d/s}", names[count], rate);
        changes[count] = (struct hr_limit_record){
            hr_core_next_version(control.cores[0], now), {&names[count], 1}, hr_span_of(texts[count])};
        assert_true(hr_catalog_stage(control.catalog, &changes[count], &problem));
    }
    const struct hr_limit_set *set = hr_catalog_prepare_staged(control.catalog, &problem);
    assert_non_null(set);
    return hr_limits_publish(&control, set, (struct hr_limit_records){changes, count}, now, &problem);
}

static enum hr_err expect_first_put(void *user, const struct hr_record *record)
{
    struct hr_limit_record change;
    assert_true(hr_limit_record_decode(record->payload, &change));
    assert_true(hr_span_equal(change.json, HR_SPAN("{name: a, rate: 1/s}")));
    assert_int_equal(change.version.time, *(const uint64_t *)user);
    return HR_OK;
}

static void assert_only_first_put(uint64_t time)
{
    struct hr_store_loaded loaded;
    assert_int_equal(hr_store_load(control.store, HR_RECORD_LIMIT, expect_first_put, &time, &loaded), HR_OK);
    assert_int_equal(loaded.good, 1);
    assert_int_equal(hr_catalog_set(control.catalog)->limit_count, 1);
    assert_int_equal(hr_catalog_find(control.catalog, HR_SPAN("a"))->rule.rate, 1);
    assert_int_equal(hr_core_map(control.cores[0])->count, 1);
}

static void a_put_that_fails_leaves_no_record(void **state)
{
    uint64_t time = hr_core_next_version(control.cores[0], now).time;
    (void)state;
    assert_int_equal(put("a", 1), HR_OK);
    assert_only_first_put(time);
    assert_int_equal(put("abc", 2), HR_E_FULL);
    assert_only_first_put(time);
    hr_memory_disk_set_faults(disk, (struct hr_memory_faults){.fail_op = 2, .fail_err = HR_E_IO});
    assert_int_equal(put("ab", 3), HR_E_IO);
    assert_only_first_put(time);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_put_that_fails_leaves_no_record)};
    return cmocka_run_group_tests(tests, set_up, tear_down);
}
