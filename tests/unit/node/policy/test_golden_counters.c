/* The bytes of each algorithm's counters, as they are stored, streamed and reported to other regions. A backup has the
 * bytes of a copy, without the reserved units. Each case has a file in tests/golden/record/counters, with a line for
 * each form. A case also receives its own bytes, so a later line shows how they were read. */
#include "limiter/adjust/adjust.h"
#include "limiter/loose/codec.h"
#include "limiter/persist/missing_cap.h"
#include "storage/format/segment.h"
#include "tests/lib/policy_fixture.h"

#define GOLDEN_DIR "tests/golden/record/"
#define LIMIT(fields) "limits:\n- {name: api, key: user, " fields "}\n"
#define ZONE ", time_zone: Test/East"
#define RESERVED ", durability: reserved"
#define LOOSE ", scope: global, cap: loose"
#define ANN "user=ann"

struct golden_case {
    const char *name, *limits;
};

static struct golden_case cases[] = {
    {"quota", LIMIT("quota: 1000/day, durability: periodic")},
    {"quota_zone", LIMIT("quota: 1000/day, durability: periodic" ZONE)},
    {"quota_reserved", LIMIT("quota: 1000/month" RESERVED)},
    {"quota_zone_reserved", LIMIT("quota: 1000/month" ZONE RESERVED)},
    {"quota_previous", LIMIT("quota: 1000/day, keep_previous: true" RESERVED)},
    {"quota_zone_previous", LIMIT("quota: 1000/day, keep_previous: true" ZONE RESERVED)},
    {"quota_loose", LIMIT("quota: 1000/month, durability: periodic" LOOSE)},
    {"quota_zone_loose", LIMIT("quota: 1000/month, keep_previous: true" ZONE LOOSE RESERVED)},
    {"quota_anchored", LIMIT("quota: 1000/month, anchor_day: 15" RESERVED)},
    {"quota_tier", LIMIT("quota: 1000/week, overrides: [{when: {user: ann}, quota: 2000/week}]" ZONE)},
    {"token_bucket", LIMIT("rate: 100/d, durability: periodic")},
    {"token_bucket_reserved", LIMIT("rate: 1000/d" RESERVED)},
    {"token_bucket_loose", LIMIT("rate: 100/d, durability: periodic" LOOSE)},
    {"gcra", LIMIT("algorithm: gcra, rate: 100/d, durability: periodic")},
    {"leaky_bucket", LIMIT("algorithm: leaky_bucket, rate: 100/d, burst: 100, durability: periodic")},
    {"fixed_window", LIMIT("algorithm: fixed_window, rate: 100/d, durability: periodic")},
    {"fixed_window_first_use", LIMIT("algorithm: fixed_window, starts: first_use, rate: 100/d, durability: periodic")},
    {"fixed_window_loose", LIMIT("algorithm: fixed_window, rate: 100/d, durability: periodic" LOOSE)},
    {"sliding_window", LIMIT("algorithm: sliding_window, rate: 100/d, durability: periodic")},
    {"sliding_window_loose", LIMIT("algorithm: sliding_window, rate: 100/d, durability: periodic" LOOSE)},
    {"sliding_log", LIMIT("algorithm: sliding_log, rate: 100/d, durability: periodic")},
    {"sliding_log_loose", LIMIT("algorithm: sliding_log, rate: 100/d, durability: periodic" LOOSE)},
    {"retry_budget", LIMIT("algorithm: retry_budget, retry_when: {try: 2}, ratio: 50%, min_retries: 100, window: 1h, "
                           "durability: periodic")},
    {"penalty", LIMIT("rate: 100/d, durability: periodic, penalty: {within: 1d, on_status: [401], steps: "
                      "[{after: 1, do: reduce, to: 50%, for: 3d}, {after: 2, do: challenge, for: 1m}]}")},
};

static const struct hr_range all = {0, UINT64_MAX};
static char transcript[32768];
static size_t transcript_bytes;

static void append(const char *text)
{
    assert_true(transcript_bytes + strlen(text) < sizeof(transcript));
    memcpy(transcript + transcript_bytes, text, strlen(text) + 1);
    transcript_bytes += strlen(text);
}

static void append_line(const char *form, const void *bytes, size_t count)
{
    append(form);
    append(" ");
    for (size_t i = 0; i < count; i++) {
        char hex[3];
        (void)snprintf(hex, sizeof(hex), "%02x", ((const uint8_t *)bytes)[i]);
        append(hex);
    }
    append("\n");
}

static void append_snapshot(const char *form, const struct hr_counter_snapshot *snapshot)
{
    static uint8_t memory[HR_SEGMENT_BYTES_MAX];
    struct hr_segment_writer writer;
    hr_segment_clear(&writer, memory);
    hr_segment_put(&writer, snapshot);
    append_line(form, memory, writer.used);
}

static void assert_golden(const char *name)
{
    static char expected[sizeof(transcript)];
    char path[128];
    (void)snprintf(path, sizeof(path), GOLDEN_DIR "counters/%s.hex", name);
    FILE *file = fopen(path, "r");
    expected[0] = '\0';
    if (file != NULL) {
        expected[fread(expected, 1, sizeof(expected) - 1, file)] = '\0';
        (void)fclose(file); /* it was only read */
    }
    assert_true(transcript_bytes > 0);
    transcript_bytes = 0;
    if (strcmp(expected, transcript) != 0) {
        (void)fputs(transcript, stderr); /* cmocka cuts long messages */
        fail_msg("%s differs from the lines above", path);
    }
}

static void raise_reserves(struct policy_node *node)
{
    struct hr_counter_snapshot snapshot;
    while (hr_limiter_next_raise(node->limiter, now, &snapshot)) {
        append_snapshot("raised", &snapshot);
    }
    hr_limiter_finish_raises(node->limiter, true, now.steady);
}

static void spend(struct policy_node *node, const char *attributes, uint64_t cost)
{
    const struct hr_request request = request_of(attributes, cost);
    enum hr_err err = ask(node, &request);
    if (err == HR_E_PENDING) {
        raise_reserves(node);
        err = ask(node, &request);
    }
    assert_int_equal(err, HR_OK);
    assert_true(decision.allowed);
}

static void adjust(struct policy_node *node, struct hr_adjustment adjustment)
{
    struct hr_request request = request_of(ANN, 1);
    request.limits = &HR_SPAN("api");
    request.limit_count = 1;
    const enum hr_err err = hr_limiter_adjust(node->limiter, &request, adjustment, now);
    assert_true(err == HR_OK || err == HR_E_NOT_FOUND); /* a report changes only a penalty */
}

static void append_stored(struct policy_node *node, const char *form)
{
    struct hr_counter_snapshot snapshot;
    while (hr_limiter_next_changed(node->limiter, now, &snapshot)) {
        append_snapshot(form, &snapshot);
    }
}

/* `receiver` may be NULL. */
static void append_exported(struct policy_node *node, const char *form, enum hr_range_purpose purpose,
                            struct policy_node *receiver)
{
    struct hr_range_cursor cursor;
    struct hr_counter_snapshot counter;
    struct hr_lease_snapshot lease;
    hr_range_cursor_init(&cursor, all);
    while (hr_limiter_range_next(node->limiter, &cursor, purpose, now, &counter, &lease) == HR_RANGE_COUNTER) {
        append_snapshot(form, &counter);
        if (receiver != NULL) {
            assert_int_equal(receive_counter(receiver->limiter, HR_FROM_COPY, &counter, 0, now), HR_OK);
        }
    }
}

static void append_reported(struct policy_node *node)
{
    struct hr_usage_export export;
    while (hr_usage_export(node->limiter, now, &export)) {
        const struct hr_usage_report *report = hr_usage_address(&export, 1);
        if (report->snapshot != NULL) {
            uint8_t bytes[1024];
            struct hr_le_writer out = hr_le_writer_of(bytes, sizeof(bytes));
            hr_usage_write_snapshot(&out, report->snapshot);
            append_line("reported", bytes, out.used);
        }
    }
}

static void fail_over(struct policy_node *node)
{
    struct policy_node standby;
    open_sized(&standby, node->text, node->sizes);
    append_exported(node, "copied", HR_RANGE_UPPER_BOUND, &standby);
    hr_limiter_range_take_over(standby.limiter, all, now.steady);
    close_node(node);
    *node = standby;
}

static void has_its_golden_bytes(void **state)
{
    const struct golden_case *golden = *state;
    struct policy_node regions[2], *node = &regions[0];
    open_regions(regions, golden->limits);
    pass(MINUTES(90));

    spend(&regions[1], ANN, 7);
    spend(node, ANN, 5);
    pass(SECONDS(1));
    spend(node, ANN " try=2", 3);
    exchange(regions);
    adjust(node, (struct hr_adjustment){.kind = HR_ADJUST_REFUND});
    adjust(node, (struct hr_adjustment){.kind = HR_ADJUST_REPORT, .status = 401});
    adjust(node, (struct hr_adjustment){.kind = HR_ADJUST_REPORT, .status = 401});
    append_reported(node);
    append_stored(node, "stored");
    append_exported(node, "handed-over", HR_RANGE_EXACT, NULL);
    append_exported(node, "merged", HR_RANGE_MERGE, NULL);

    fail_over(node);
    append_stored(node, "taken-over");
    pass(MINUTES(2));
    spend(node, ANN, 2);
    append_stored(node, "spent-since");

    load(node, "limits:\n- {name: other, rate: 1/s}\n");
    sweep(node);
    append_exported(node, "dormant", HR_RANGE_UPPER_BOUND, NULL);
    load(node, golden->limits);
    sweep(node);
    append_exported(node, "woken", HR_RANGE_UPPER_BOUND, NULL);

    pass(SECONDS(HR_S_PER_DAY));
    spend(node, ANN, 4);
    append_stored(node, "next-day");
    adjust(node, (struct hr_adjustment){.kind = HR_ADJUST_RESET});
    spend(node, ANN, 1);
    append_stored(node, "reset");

    close_node(&regions[0]);
    close_node(&regions[1]);
    assert_golden(golden->name);
}

static void missing_caps_have_their_golden_bytes(void **state)
{
    (void)state;
    struct hr_counter_snapshot snapshot;
    go_to(2026, 1, 20);
    const struct hr_lone_usage day = {
        .id = {1, 2}, .number = 3, .label = now.wall.ns / SECONDS(HR_S_PER_DAY), .spent = 40};
    const struct hr_lone_usage bucket = {
        .id = {1, 2}, .number = 3, .is_bucket = true, .level = 1 << 20, .age_ns = SECONDS(5)};
    assert_true(hr_missing_cap_snapshot(&day, 0, now, &snapshot));
    append_snapshot("quota", &snapshot);
    assert_true(hr_missing_cap_snapshot(&day, 1, now, &snapshot));
    append_snapshot("window", &snapshot);
    assert_true(hr_missing_cap_snapshot(&bucket, 0, now, &snapshot));
    append_snapshot("bucket", &snapshot);
    assert_golden("missing_cap");
}

static int start(void **state)
{
    (void)state;
    transcript_bytes = serial = 0;
    return setenv("TZDIR", GOLDEN_DIR "zoneinfo", 1); /* a zone's digest is stored, and the system's files change */
}

int main(void)
{
    struct CMUnitTest tests[1 + sizeof(cases) / sizeof(cases[0])] = {
        cmocka_unit_test_setup(missing_caps_have_their_golden_bytes, start)};
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        tests[1 + i] = (struct CMUnitTest){cases[i].name, has_its_golden_bytes, start, NULL, &cases[i]};
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
