/* What a long list costs: the time to load its file, and the time that a deny rule on it adds to a check. The same
 * requests are decided with and without the rule in turn; their values are drawn at random, and few are in the list,
 * so nearly all go on to the limit.
 *
 * usage: bench_lists [--smoke]      --smoke: small numbers, only to see that it runs */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/rng.h"
#include "limiter/limiter.h"
#include "node/config/limits/limits_yaml.h"
#include "node/daemon/start/temp_folder.h"

#define ROUNDS 9
#define VALUE_BYTES 32
#define LIMITS "limits: [{name: all, key: user, rate: 1G/s}]\n"
#define RULE "lists: {bad: {file: list.txt}}\nrules: [{name: bad, when: {value: {in: bad}}, action: deny}]\n"

enum kind { TEXTS, ADDRESSES, NETWORKS, KINDS };

static const char *const kind_names[KINDS] = {"texts", "addresses", "networks of 9 lengths"};

struct subject {
    struct hr_limits_file *file;
    struct hr_limit_set set;
    struct hr_limiter *limiter;
    void *set_memory, *memory;
};

static void require(bool holds, const char *what)
{
    if (!holds) {
        (void)fprintf(stderr, "bench_lists: %s\n", what);
        exit(1);
    }
}

static int64_t clock_ns(void)
{
    struct timespec at;
    (void)clock_gettime(CLOCK_MONOTONIC, &at);
    return at.tv_sec * HR_NS_PER_S + at.tv_nsec;
}

static void write_value(struct hr_rng *rng, enum kind kind, char text[VALUE_BYTES])
{
    uint64_t number = hr_rng_next(rng);
    if (kind == TEXTS) {
        (void)snprintf(text, VALUE_BYTES, "key-%016" PRIx64, number);
        return;
    }
    struct hr_cidr address = {.family_bytes = 4, .prefix_bits = 32};
    char buffer[HR_NETWORK_TEXT_BYTES];
    memcpy(address.address, &number, 4);
    address = hr_cidr_truncate(&address, kind == NETWORKS ? 24 + (unsigned)hr_rng_below(rng, 9) : 32);
    struct hr_span written = hr_cidr_text(&address, buffer);
    (void)snprintf(text, VALUE_BYTES, "%.*s", (int)written.bytes, written.at);
}

static void write_list(const char *path, enum kind kind, uint32_t entries)
{
    struct hr_rng rng = {1};
    char text[VALUE_BYTES];
    FILE *file = fopen(path, "w");
    require(file != NULL, "cannot write the list");
    for (uint32_t i = 0; i < entries; i++) {
        write_value(&rng, kind, text);
        (void)fprintf(file, "%s\n", text);
    }
    require(fclose(file) == 0, "cannot write the list");
}

static void subject_open(struct subject *subject, const char *text, const char *beside)
{
    const struct hr_limiter_sizes sizes = {.counters_max = 16, .limits_max = 1};
    const struct hr_hash_key secret = {{1}};
    struct hr_problem problem;
    subject->file = hr_limits_file_parse(hr_span_of(text), beside, &problem);
    require(subject->file != NULL, problem.what);
    size_t set_bytes = hr_limit_set_bytes(subject->file->limits, 1), bytes = (hr_limiter_bytes(&sizes) + 63) / 64 * 64;
    subject->set_memory = malloc(set_bytes);
    subject->memory = aligned_alloc(64, bytes);
    require(subject->set_memory != NULL && subject->memory != NULL, "not enough memory");
    subject->limiter = hr_limiter_init(&sizes, &secret, memset(subject->memory, 0, bytes), bytes);
    require(hr_limit_set_build(&subject->set, subject->file->limits, 1, subject->set_memory, set_bytes) == HR_OK,
            "cannot build the set");
    subject->set.policy = subject->file->policy;
    require(subject->limiter != NULL && hr_limiter_load(subject->limiter, &subject->set, (struct hr_now){0}) == HR_OK,
            "the limiter does not start");
}

static void subject_close(struct subject *subject)
{
    hr_limits_file_free(subject->file);
    free(subject->set_memory);
    free(subject->memory);
}

static int64_t ns_per_check(struct subject *subject, const char *values, uint32_t count)
{
    static struct hr_decision decision;
    int64_t begin = clock_ns();
    for (size_t i = 0; i < count; i++) {
        const struct hr_attribute attributes[] = {{HR_SPAN("user"), HR_SPAN("u")},
                                                  {HR_SPAN("value"), hr_span_of(values + i * VALUE_BYTES)}};
        const struct hr_request request = {.attributes = attributes, .attribute_count = 2, .cost = 1};
        require(hr_limiter_check(subject->limiter, &request, (struct hr_now){0}, &decision) == HR_OK, "a check failed");
    }
    return (clock_ns() - begin) / count;
}

static void measure(const char *path, enum kind kind, uint32_t entries)
{
    struct subject plain, listed;
    struct hr_rng rng = {2};
    int64_t plain_ns = INT64_MAX, listed_ns = INT64_MAX;
    uint32_t count = entries / 4;
    char *values = calloc(count, VALUE_BYTES);
    require(values != NULL, "not enough memory");
    write_list(path, kind, entries);
    subject_open(&plain, LIMITS, path);
    int64_t begin = clock_ns();
    subject_open(&listed, RULE LIMITS, path);
    int64_t load_ns = clock_ns() - begin;
    for (int round = 0; round < ROUNDS; round++) {
        for (size_t i = 0; i < count; i++) {
            write_value(&rng, kind == TEXTS ? TEXTS : ADDRESSES, values + i * VALUE_BYTES);
        }
        int64_t without = ns_per_check(&plain, values, count), with = ns_per_check(&listed, values, count);
        if (without < plain_ns) {
            plain_ns = without;
        }
        if (with < listed_ns) {
            listed_ns = with;
        }
    }
    (void)printf("%-22s %9" PRIu32 " %8" PRId64 " %11" PRId64 " %8" PRId64 " %9" PRId64 "\n", kind_names[kind], entries,
                 load_ns / HR_NS_PER_MS, plain_ns, listed_ns, listed_ns - plain_ns);
    subject_close(&plain);
    subject_close(&listed);
    free(values);
}

int main(int argc, char **argv)
{
    char folder[256], path[sizeof(folder) + 16];
    bool is_smoke = argc == 2 && strcmp(argv[1], "--smoke") == 0;
    require(argc == 1 || is_smoke, "usage: bench_lists [--smoke]");
    require(hr_temp_folder("bench-lists", folder, sizeof(folder)), "cannot make a folder");
    (void)snprintf(path, sizeof(path), "%s/list.txt", folder);
    (void)printf("%-22s %9s %8s %11s %8s %9s\n", "list of", "entries", "load ms", "without ns", "with ns", "added ns");
    for (enum kind kind = TEXTS; kind < KINDS; kind++) {
        measure(path, kind, is_smoke ? 1000 : 1000000);
    }
    return unlink(path) == 0 && rmdir(folder) == 0 ? 0 : 1;
}
