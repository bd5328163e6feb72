/* What run-time overrides add to a check, from its preparation to its decision. The same requests go to limiters with
 * and without 100,000 overrides in turn. Their keys are drawn at random from 100,000, so caches help little.
 *
 * usage: bench_overrides [--smoke]      --smoke: small numbers, only to see that it runs */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "base/minmax.h"
#include "base/rng.h"
#include "limiter/override/overrides.h"

#define ROUNDS 15
#define KEY_BYTES 16
#define RATE 100000

static const struct hr_span key_name = {"api_key", 7};
static const struct hr_limit limits[] = {
    {.name = {"per-key", 7},
     .key_count = 1,
     .key = &key_name,
     .rule = {HR_TOKEN_BUCKET, .capacity = RATE, .rate = RATE, .period_ns = 3600 * HR_NS_PER_S}}};

static void require(bool holds, const char *what)
{
    if (!holds) {
        (void)fprintf(stderr, "bench_overrides: %s\n", what);
        exit(1);
    }
}

/* Zero-filled, and kept until the process ends. */
static void *take(size_t bytes)
{
    static void *all[16];
    static size_t count;
    uint8_t *memory = all[count++] = calloc(1, bytes + 64);
    require(memory != NULL, "not enough memory");
    return memory + -(uintptr_t)memory % 64;
}

static struct hr_limiter *open_limiter(const struct hr_limit_set *set, uint32_t keys)
{
    const struct hr_limiter_sizes sizes = {.counters_max = 4 * keys, .limits_max = 1};
    size_t bytes = hr_limiter_bytes(&sizes);
    struct hr_limiter *limiter = hr_limiter_init(&sizes, &(struct hr_hash_key){{1}}, take(bytes), bytes);
    require(limiter != NULL && hr_limiter_load(limiter, set, (struct hr_now){0}) == HR_OK,
            "the limiter does not start");
    return limiter;
}

static struct hr_span write_key(char kind, uint64_t number, char text[KEY_BYTES])
{
    return (struct hr_span){text, (size_t)snprintf(text, KEY_BYTES, "%c%09u", kind, (unsigned)number)};
}

/* The overridden keys have 100 different amounts. */
static void set_overrides(struct hr_limiter *limiter, uint32_t keys)
{
    static struct hr_override_table table;
    struct hr_bump measure = {0};
    hr_override_table_init(&table, &measure);
    hr_override_table_init(&table, &(struct hr_bump){.at = take(measure.taken)});
    hr_limiter_use_overrides(limiter, &table);
    for (uint32_t i = 0; i < keys; i++) {
        char text[KEY_BYTES];
        const struct hr_attribute key = {key_name, write_key('o', i, text)};
        const struct hr_override_request request = {limits[0].name, &key, 1, .amount = (2 + i % 100) * (uint64_t)RATE};
        struct hr_override_entry entry;
        require(hr_override_make(limiter, &request, (struct hr_wall){0}, &entry) == HR_OK &&
                    hr_override_table_set(&table, &entry, 1, (struct hr_wall){0}) == HR_OK,
                "cannot set an override");
    }
}

static int64_t clock_ns(void)
{
    struct timespec at;
    (void)clock_gettime(CLOCK_THREAD_CPUTIME_ID, &at);
    return at.tv_sec * HR_NS_PER_S + at.tv_nsec;
}

/* As a shard decides one request at a time, with `detail`. */
static int64_t ns_per_check(struct hr_limiter *limiter, const char *keys, uint32_t count, bool is_overridden)
{
    static struct hr_decision decision;
    int64_t begin = clock_ns();
    for (size_t i = 0; i < count; i++) {
        const struct hr_attribute key = {key_name, {keys + i * KEY_BYTES, 10}};
        const struct hr_request request = {.attributes = &key, .attribute_count = 1, .cost = 1, .names = 1};
        struct hr_prepared prepared;
        hr_limiter_prepare(limiter, &request, &prepared);
        require(hr_limiter_check_prepared(limiter, &request, &prepared, (struct hr_now){0}, &decision) == HR_OK &&
                    decision.allowed && (decision.rows[0].capacity > RATE) == is_overridden,
                "a check has the wrong answer");
    }
    return (clock_ns() - begin) / count;
}

int main(int argc, char **argv)
{
    bool is_smoke = argc == 2 && strcmp(argv[1], "--smoke") == 0;
    require(argc == 1 || is_smoke, "usage: bench_overrides [--smoke]");
    const uint32_t count = is_smoke ? 1000 : 100000;
    struct hr_limit_set set;
    size_t set_bytes = hr_limit_set_bytes(limits, 1);
    require(hr_limit_set_build(&set, limits, 1, take(set_bytes), set_bytes) == HR_OK, "cannot build the set");
    struct hr_limiter *plain = open_limiter(&set, count), *overridden = open_limiter(&set, count);
    set_overrides(overridden, count);
    char *keys = take((size_t)count * KEY_BYTES);
    struct hr_rng rng = {1};
    (void)printf("%-26s %10s %11s %8s %9s\n", "check of a key", "overrides", "without ns", "with ns", "added ns");
    for (const char *kind = "po"; *kind != '\0'; kind++) {
        int64_t without = INT64_MAX, with = INT64_MAX;
        for (int round = 0; round < ROUNDS; round++) {
            for (size_t i = 0; i < count; i++) {
                (void)write_key(*kind, hr_rng_below(&rng, count), keys + i * KEY_BYTES);
            }
            const int64_t ns[] = {ns_per_check(plain, keys, count, false),
                                  ns_per_check(overridden, keys, count, *kind == 'o')};
            without = hr_min(without, ns[0]);
            with = hr_min(with, ns[1]);
        }
        (void)printf("%-26s %10" PRIu32 " %11" PRId64 " %8" PRId64 " %9" PRId64 "\n",
                     *kind == 'o' ? "with an override" : "without an override", count, without, with, with - without);
    }
    return 0;
}
