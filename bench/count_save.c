/* What bench/count.sh counts the instructions of: counters that are saved anew, as when the store's log is folded, out
 * of a table that is half full.
 *
 * usage: count_save COUNTERS REFRESHES */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

#include "limiter/limiter.h"
#include "limiter/persist/save.h"

#define START_NS (INT64_C(1700000000) * HR_NS_PER_S)
#define SWEEPS_A_PASS 128U /* between two flushes the sweep comes so far */

static void require(bool is_fine, const char *what)
{
    if (!is_fine) {
        (void)fprintf(stderr, "count_save: %s\n", what);
        exit(1);
    }
}

static void *pages(size_t bytes)
{
    void *memory = mmap(NULL, bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    require(memory != MAP_FAILED, "no memory");
    return memory;
}

static struct hr_limiter *new_limiter(uint32_t counters, struct hr_now now)
{
    static struct hr_limit_set set;
    static const struct hr_span key = {"api_key", 7};
    static const struct hr_limit limit = {
        .name = {"key-day", 7},
        .key_count = 1,
        .key = &key,
        .durability = HR_PERIODIC,
        .rule = {.algorithm = HR_TOKEN_BUCKET, .capacity = 10, .rate = 1, .period_ns = (uint64_t)HR_PERIOD_NS_MAX}};
    const struct hr_hash_key secret = {{1, 2, 3}};
    const struct hr_limiter_sizes sizes = {.counters_max = 2 * counters, .limits_max = 4, .saves = true};
    size_t set_bytes = hr_limit_set_bytes(&limit, 1), bytes = hr_limiter_bytes(&sizes);
    struct hr_limiter *limiter = hr_limiter_init(&sizes, &secret, pages(bytes), bytes);
    require(limiter != NULL && hr_limit_set_build(&set, &limit, 1, pages(set_bytes), set_bytes) == HR_OK &&
                hr_limiter_load(limiter, &set, now) == HR_OK,
            "the limiter does not start");
    return limiter;
}

static void charge(struct hr_limiter *limiter, uint32_t key, struct hr_now now)
{
    static struct hr_decision decision;
    char name[16];
    const struct hr_attribute attribute = {HR_SPAN("api_key"),
                                           {name, (size_t)snprintf(name, sizeof(name), "k%u", key)}};
    const struct hr_request request = {.attributes = &attribute, .attribute_count = 1, .cost = 1};
    require(hr_limiter_check(limiter, &request, now, &decision) == HR_OK && decision.allowed, "a check was denied");
}

static uint32_t drain(struct hr_limiter *limiter, struct hr_now now)
{
    static struct hr_counter_snapshot snapshot;
    uint32_t count = 0;
    while (hr_limiter_next_changed(limiter, now, &snapshot)) {
        count++;
    }
    return count;
}

static uint32_t refresh(struct hr_limiter *limiter, struct hr_now now)
{
    uint32_t cells = (uint32_t)(hr_limiter_cell_count(limiter) / SWEEPS_A_PASS) + 1, count = 0;
    hr_limiter_begin_refresh(limiter);
    while (hr_limiter_is_refreshing(limiter)) {
        hr_limiter_sweep(limiter, cells, now);
        count += drain(limiter, now);
    }
    return count;
}

int main(int argc, char **argv)
{
    const struct hr_now now = {START_NS, {START_NS}};
    uint32_t counters = argc == 3 ? (uint32_t)strtoul(argv[1], NULL, 10) : 0;
    if (counters == 0) {
        (void)fprintf(stderr, "usage: count_save COUNTERS REFRESHES\n");
        return 2;
    }
    struct hr_limiter *limiter = new_limiter(counters, now);
    for (uint32_t i = 0; i < counters; i++) {
        charge(limiter, i, now);
    }
    require(drain(limiter, now) == counters, "not all were saved");
    for (unsigned long left = strtoul(argv[2], NULL, 10); left > 0; left--) {
        require(refresh(limiter, now) == counters, "not all were saved anew");
    }
    return 0;
}
