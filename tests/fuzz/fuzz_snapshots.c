/* Applies an arbitrary segment to a limiter, as the store, a hand-over and a merge do, while its limits come and go.
 * A dormant counter's rule is made from its snapshot, so every number of it is untrusted.
 *
 * The input is a selector byte and a segment. */
#include <stdlib.h>
#include <string.h>

#include "limiter/limiter_state.h"
#include "limiter/persist/merge.h"
#include "limiter/persist/range.h"
#include "limiter/persist/save.h"
#include "storage/format/segment.h"
#include "tests/lib/arrivals.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

#define LIMITS (HR_QUOTA + 1)
#define DAY_NS (HR_S_PER_DAY * HR_NS_PER_S)
#define SNAPSHOTS_MAX 32

static const struct hr_hash_key secret = {{1}};
static const struct hr_limit_set no_limits;
static struct hr_limit limits[LIMITS];
static struct hr_limiter *limiter;
static struct hr_now now;

static void require(bool holds)
{
    if (!holds) {
        abort();
    }
}

/* A long-lived loose limit of each algorithm. */
static const struct hr_limit_set *all_limits(void)
{
    static struct hr_limit_set set;
    static uint64_t memory[4096];
    for (int i = 0; set.limit_count == 0 && i < LIMITS; i++) {
        struct hr_rule rule = {.algorithm = (enum hr_algorithm)i, .capacity = 100};
        rule.rate = hr_algorithm_is_bucket(rule.algorithm) ? 100 : 0;
        rule.period_ns = hr_algorithm_has_rate(rule.algorithm) ? DAY_NS : 0;
        limits[i] =
            (struct hr_limit){.name = {&"abcdefg"[i], 1}, .rule = rule, .scope = HR_SCOPE_GLOBAL, .cap = HR_CAP_LOOSE};
    }
    require(set.limit_count > 0 || hr_limit_set_build(&set, limits, LIMITS, memory, sizeof(memory)) == HR_OK);
    return &set;
}

static void apply(uint8_t how, struct hr_counter_snapshot *snapshot)
{
    if (snapshot->limit.lo - 1 < LIMITS) { /* a keyed hash cannot be guessed */
        snapshot->limit = hr_versions_limit_id(&secret, limits[snapshot->limit.lo - 1].name);
        snapshot->shape = 0;
    }
    const enum hr_source sources[] = {HR_FROM_STORE, HR_FROM_HANDOVER, HR_FROM_COPY, HR_FROM_RETURNING_OWNER};
    enum hr_err err = receive_counter(limiter, sources[how], snapshot, 0, now);
    require(err == HR_OK || err == HR_E_CORRUPT || err == HR_E_NOT_FOUND || err == HR_E_FULL);
}

/* Whatever came in, what goes out is valid. */
static void sweep_and_save(hr_ns later_ns)
{
    struct hr_counter_snapshot snapshot;
    now.steady = now.wall.ns += later_ns;
    hr_limiter_sweep(limiter, 200, now);
    while (hr_limiter_next_changed(limiter, now, &snapshot)) {
        require(hr_algorithm((enum hr_algorithm)snapshot.algorithm)->is_valid(&snapshot));
    }
}

static void run(uint8_t selector, struct hr_segment_reader *reader)
{
    const struct hr_limit_set *sets[2] = {&no_limits, all_limits()};
    struct hr_counter_snapshot snapshot;
    bool is_forgotten;
    require(hr_limiter_load(limiter, sets[selector & 1], now) == HR_OK);
    for (int i = 0; i < SNAPSHOTS_MAX && hr_segment_next(reader, &snapshot, &is_forgotten) == HR_OK; i++) {
        if (is_forgotten) {
            hr_limiter_apply_forgotten(limiter, snapshot.id, now);
        } else {
            apply(selector >> 1 & 3, &snapshot);
        }
    }
    for (int i = 1; i <= 3; i++) {
        sweep_and_save((selector >> 3) * (i == 3 ? 30 * DAY_NS : HR_NS_PER_S));
        require(hr_limiter_load(limiter, sets[(selector + i) & 1], now) == HR_OK);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct hr_limiter_sizes sizes = {.counters_max = 12,
                                           .leases_max = 8,
                                           .log_blocks_max = 4,
                                           .limits_max = LIMITS,
                                           .reserves_max = 8,
                                           .saves = true,
                                           .regions = {.count = 3, .tags = {0, 1, 2}}};
    if (size == 0 || size > HR_SEGMENT_BYTES_MAX) {
        return 0;
    }
    const struct hr_store_key key = hr_segment_key(1);
    const struct hr_record record = {HR_RECORD_COUNTER, hr_store_key_span(&key), {(const char *)data + 1, size - 1}};
    struct hr_segment_reader reader;
    if (hr_segment_open(&record, &reader) != HR_OK) {
        return 0;
    }
    size_t bytes = (hr_limiter_bytes(&sizes) + 63) / 64 * 64;
    void *memory = aligned_alloc(64, bytes);
    require(memory != NULL);
    limiter = hr_limiter_init(&sizes, &secret, memset(memory, 0, bytes), bytes);
    now = (struct hr_now){20000 * DAY_NS, {20000 * DAY_NS}};
    require(limiter != NULL);
    run(data[0], &reader);
    free(memory);
    return 0;
}
