/* Three limiters that exchange usage reports through the wire format, in virtual time. */
#ifndef HR_TESTS_UNIT_REGION_GLOBAL_LOOSE_WORLD_H
#define HR_TESTS_UNIT_REGION_GLOBAL_LOOSE_WORLD_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/minmax.h"
#include "base/rng.h"
#include "limiter/adjust/adjust.h"
#include "limiter/persist/merge.h"
#include "limiter/persist/save.h"
#include "region/global/loose/wire.h"
#include "storage/format/segment.h"
#include "tests/lib/arrivals.h"
#include "tests/lib/limiter_fixture.h"

enum { A, B, C, REGIONS };
#define ALL_IDS ((struct hr_range){0, UINT64_MAX})
#define ANN "user=ann"

struct sent {
    struct hr_usage_report report;
    uint32_t from, to;
    hr_ns echo;
    struct hr_counter_snapshot snapshot; /* the report's */
};

static struct {
    struct fixture regions[REGIONS];
    struct fixture_limit limit;
    struct hr_rng rng;
    uint32_t round, loss_percent;
    hr_ns cut_at, silence_ns;
    bool is_cut;                      /* A from the others */
    bool is_c_down;                   /* nothing reaches C, or comes from it */
    hr_ns heard_at[REGIONS][REGIONS]; /* by receiver and sender */
    uint32_t sent_count;
    struct sent sent[256]; /* the latest */
} world;

static inline struct hr_usage_pool *pool(uint32_t r)
{
    return hr_usage_pool_of(world.regions[r].limiter);
}

static inline void open_region(struct fixture *region, struct hr_usage_regions regions)
{
    fixture_open(region,
                 (struct hr_limiter_sizes){
                     .counters_max = 16, .leases_max = 256, .log_blocks_max = 64, .limits_max = 4, .regions = regions});
    fixture_load(region, &world.limit, 1);
}

static inline struct hr_usage_regions three(uint32_t self)
{
    return (struct hr_usage_regions){REGIONS, self, {11, 22, 33}, false};
}

static inline void start(struct hr_rule rule)
{
    memset(&world, 0, sizeof(world));
    world.limit =
        (struct fixture_limit){.name = "l", .key = "user", .rule = rule, .scope = HR_SCOPE_GLOBAL, .cap = HR_CAP_LOOSE};
    for (uint32_t r = 0; r < REGIONS; r++) {
        open_region(&world.regions[r], three(r));
    }
}

static inline void finish(void)
{
    for (uint32_t r = 0; r < REGIONS; r++) {
        fixture_close(&world.regions[r]);
    }
}

static inline void scan(uint32_t r, struct hr_usage_scan what)
{
    struct hr_usage_cursor cursor = {.range = ALL_IDS};
    do {
        (void)hr_usage_scan(world.regions[r].limiter, &cursor, what, world.regions[r].now);
    } while (cursor.is_paused);
}

static inline void reload(void)
{
    for (uint32_t r = 0; r < REGIONS; r++) {
        fixture_load(&world.regions[r], &world.limit, 1);
        scan(r, (struct hr_usage_scan){0});
    }
}

static inline enum hr_usage_outcome deliver(const struct sent *sent)
{
    uint8_t bytes[HR_LOOSE_REPORT_BYTES_MAX];
    struct hr_le_writer out = hr_le_writer_of(bytes, sizeof(bytes));
    struct hr_loose_rules written = {.is_compact = (sent->from + sent->to) % 2 != 0}, read = written;
    struct hr_usage_report report;
    hr_loose_write_report(&out, &written, &sent->report);
    struct hr_le_reader in = hr_le_reader_of((struct hr_span){(const char *)bytes, out.used});
    assert_true(hr_loose_read_report(&in, &read, &report) && hr_le_is_at_end(&in));
    const struct hr_usage_origin origin = {
        .region = sent->from, .age_ns = MS(100), .silence_ns = world.silence_ns, .echo = sent->echo};
    if (report.is_release) {
        (void)hr_limiter_release(world.regions[sent->to].limiter, report.id, world.regions[sent->to].now);
        return HR_USAGE_ACCEPTED;
    }
    return hr_usage_import(world.regions[sent->to].limiter, &report, &origin, world.regions[sent->to].now);
}

static inline bool is_lost(void)
{
    return hr_rng_below(&world.rng, 100) < world.loss_percent;
}

static inline void send_to(struct hr_usage_export *export, uint32_t from, uint32_t to)
{
    enum hr_usage_outcome outcome = HR_USAGE_UNREACHABLE;
    if ((!world.is_cut || (from != A && to != A)) && (!world.is_c_down || (from != C && to != C))) {
        struct sent *sent = &world.sent[world.sent_count++ % COUNT(world.sent)];
        hr_ns now = world.regions[to].now.steady, echo = hr_max(now - MS(50), world.heard_at[from][to]);
        *sent = (struct sent){.report = *hr_usage_address(export, to), .from = from, .to = to, .echo = echo};
        if (sent->report.snapshot != NULL) {
            sent->snapshot = *sent->report.snapshot;
            sent->report.snapshot = &sent->snapshot;
        }
        outcome = is_lost() ? HR_USAGE_FAILED : deliver(sent);
        if (outcome != HR_USAGE_FAILED) {
            world.heard_at[to][from] = now;
            if (is_lost()) {
                outcome = HR_USAGE_FAILED;
            }
        }
    }
    hr_usage_note_outcome(pool(from), hr_usage_receipt_of(export, to, 0), outcome);
}

static inline void exchange(uint32_t from)
{
    struct hr_usage_export export;
    hr_usage_promote(pool(from), world.round);
    while (hr_usage_export(world.regions[from].limiter, world.regions[from].now, &export)) {
        for (uint32_t to = 0; to < REGIONS; to++) {
            if (export.regions >> to & 1) {
                send_to(&export, from, to);
            }
        }
    }
    fixture_sweep(&world.regions[from]);
}

static inline void run_ms(int ms)
{
    for (; ms > 0; ms--) {
        for (uint32_t r = 0; r < REGIONS; r++) {
            fixture_pass(&world.regions[r], MS(1));
        }
        if (world.regions[A].now.steady % MS(100) == 0) {
            world.round++;
            for (uint32_t r = 0; r < REGIONS; r++) {
                exchange(r);
            }
        }
    }
}

static inline uint64_t take(uint32_t r, uint64_t requests)
{
    uint64_t admitted = 0;
    for (uint64_t i = 0; i < requests; i++) {
        admitted += fixture_take(&world.regions[r], ANN, 1);
    }
    return admitted;
}

static inline bool refund(uint32_t r, uint64_t cost)
{
    struct fixture_request request;
    fixture_request(ANN, cost, &request);
    return hr_limiter_adjust(world.regions[r].limiter, &request.request,
                             (struct hr_adjustment){.kind = HR_ADJUST_REFUND}, world.regions[r].now) == HR_OK;
}

#define assert_remaining(expected)                                                     \
    for (uint32_t each = 0; each < REGIONS; each++) {                                  \
        assert_int_equal(fixture_remaining(&world.regions[each], ANN, "l"), expected); \
    }

static inline void cut(void)
{
    world.is_cut = true;
    world.cut_at = world.regions[A].now.steady;
    pool(A)->side = (struct hr_usage_side){1 << A, 1, 2, 1 << B | 1 << C};
    pool(B)->side = pool(C)->side = (struct hr_usage_side){1 << B | 1 << C, 2, 1, 1 << A};
}

static inline void heal(void)
{
    world.is_cut = false;
    world.silence_ns = world.regions[A].now.steady - world.cut_at + 1;
    for (int step = 0; step < 2; step++) {
        for (uint32_t r = 0; r < REGIONS; r++) {
            pool(r)->side = (struct hr_usage_side){7, 3, 0, 0};
            scan(r, (struct hr_usage_scan){.is_healed = step == 1});
        }
        run_ms(100);
    }
}

/* Nothing drains within a test. */
static inline struct hr_rule slow(int algorithm, uint64_t capacity)
{
    struct hr_rule rule = any_rule((enum hr_algorithm)algorithm, capacity);
    rule.period_ns = rule.period_ns == 0 ? 0 : DAYS(300);
    return rule;
}

static inline void copy_through_segment(struct fixture *from, struct fixture *to, uint64_t reserved_units)
{
    static uint8_t bytes[HR_SEGMENT_BYTES_MAX];
    struct hr_range_cursor cursor;
    struct hr_counter_snapshot counter;
    struct hr_lease_snapshot lease;
    enum hr_range_kind kind;
    hr_range_cursor_init(&cursor, ALL_IDS);
    while ((kind = hr_limiter_range_next(from->limiter, &cursor, HR_RANGE_EXACT, from->now, &counter, &lease)) ==
           HR_RANGE_LEASE) {
        assert_int_equal(receive_lease(to->limiter, HR_FROM_HANDOVER, &lease, 0, from->now), HR_OK);
    }
    if (kind == HR_RANGE_COUNTER) {
        struct hr_segment_writer writer;
        struct hr_segment_reader reader;
        struct hr_counter_snapshot read;
        bool is_forgotten;
        counter.reserved_units = reserved_units;
        hr_segment_clear(&writer, bytes);
        hr_segment_put(&writer, &counter);
        const struct hr_store_key key = hr_segment_key(0);
        const struct hr_record record = {
            HR_RECORD_COUNTER, hr_store_key_span(&key), {(const char *)bytes, writer.used}};
        assert_int_equal(hr_segment_open(&record, &reader), HR_OK);
        assert_int_equal(hr_segment_next(&reader, &read, &is_forgotten), HR_OK);
        assert_int_equal(receive_counter(to->limiter, HR_FROM_HANDOVER, &read, 0, from->now), HR_OK);
    }
}

static inline void replace_owner_of_a(struct fixture *next)
{
    next->now = world.regions[A].now;
    next->serial = world.regions[A].serial;
    fixture_close(&world.regions[A]);
    world.regions[A] = *next;
    for (uint32_t r = 0; r < REGIONS; r++) {
        scan(r, (struct hr_usage_scan){.resync = r == A ? 1 << B | 1 << C : 1 << A});
    }
    run_ms(200);
}

/* One request every so many ms in each region. */
static inline uint64_t offer(int every_ms, int seconds)
{
    uint64_t admitted = 0;
    for (int ms = 0; ms < seconds * 1000; ms += every_ms) {
        admitted += take(A, 1) + take(B, 1) + take(C, 1);
        run_ms(every_ms);
    }
    return admitted;
}

#endif
