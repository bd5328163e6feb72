/* The two forms of a report: both read back, the long one never changes, and the compact one is smaller. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/rng.h"
#include "limiter/loose/usage.h"
#include "region/global/loose/wire.h"

#define REPORTS 200U

static uint8_t bytes[REPORTS * HR_LOOSE_REPORT_BYTES_MAX];

static struct hr_span write_all(const struct hr_usage_report *reports, uint32_t count, bool is_compact)
{
    struct hr_le_writer out = hr_le_writer_of(bytes, sizeof(bytes));
    struct hr_loose_rules rules = {.is_compact = is_compact};
    for (uint32_t i = 0; i < count; i++) {
        hr_loose_write_report(&out, &rules, &reports[i]);
    }
    assert_false(out.failed);
    return (struct hr_span){(const char *)bytes, out.used};
}

/* Mostly an end of the range. */
static uint64_t up_to(struct hr_rng *rng, uint64_t max)
{
    const uint64_t kind = hr_rng_below(rng, 3);
    return kind == 0 ? 0 : kind == 1 ? max : hr_rng_below(rng, max);
}

static struct hr_usage_report any_report(struct hr_rng *rng)
{
    static const enum hr_algorithm algorithms[] = {HR_QUOTA, HR_FIXED_WINDOW, HR_SLIDING_WINDOW, HR_GCRA};
    const enum hr_algorithm algorithm = algorithms[hr_rng_below(rng, 4)];
    const bool is_periodic = hr_usage_kind_of(algorithm) == HR_USAGE_PERIODIC;
    struct hr_usage_report report = {.rule.algorithm = algorithm};
    report.id.lo = hr_rng_below(rng, UINT64_MAX);
    report.rule.name = hr_rng_below(rng, 6); /* more rules than slots */
    report.epoch.since = (uint32_t)up_to(rng, UINT32_MAX);
    report.epoch.is_reset = report.epoch.since != 0 && hr_rng_below(rng, 2) == 0;
    report.totals.spent = up_to(rng, HR_COST_MAX);
    report.totals.refunded = up_to(rng, HR_COST_MAX);
    report.totals.generation = up_to(rng, is_periodic ? HR_USAGE_PERIOD_GENERATION_MAX : HR_USAGE_GENERATION_MAX);
    report.period = algorithm == HR_GCRA ? 0 : (int64_t)up_to(rng, UINT64_MAX);
    report.fresh = is_periodic ? 0 : up_to(rng, HR_COST_MAX);
    report.is_resync = hr_rng_below(rng, 2) == 0;
    report.yours.spent = report.is_resync ? up_to(rng, HR_COST_MAX) : 0;
    return report;
}

static void assert_same(const struct hr_usage_report *a, const struct hr_usage_report *b)
{
    assert_true(hr_id128_equal(a->id, b->id) && a->rule.name == b->rule.name);
    assert_true(a->epoch.since == b->epoch.since && a->epoch.is_reset == b->epoch.is_reset);
    assert_memory_equal(&a->totals, &b->totals, sizeof(a->totals));
    assert_memory_equal(&a->yours, &b->yours, sizeof(a->yours));
    assert_true(a->period == b->period && a->fresh == b->fresh && a->is_resync == b->is_resync);
}

static void a_message_reads_back_in_both_forms(void **state)
{
    (void)state;
    for (uint64_t seed = 0; seed < 20; seed++) {
        struct hr_rng rng = {seed};
        struct hr_usage_report reports[REPORTS], read;
        for (uint32_t i = 0; i < REPORTS; i++) {
            reports[i] = any_report(&rng);
        }
        struct hr_loose_rules rules = {.is_compact = seed % 2 != 0};
        struct hr_le_reader in = hr_le_reader_of(write_all(reports, REPORTS, rules.is_compact));
        for (uint32_t i = 0; i < REPORTS; i++) {
            assert_true(hr_loose_read_report(&in, &rules, &read));
            assert_same(&read, &reports[i]);
        }
        assert_true(hr_le_is_at_end(&in));
    }
}

static const struct hr_usage_report quotas[] = {
    {.rule = {.name = 1, .algorithm = HR_QUOTA}, .totals = {5, 0, UINT64_C(1800000000) << 16 | 0x1234}, .period = 683},
    {.rule = {.name = 1, .algorithm = HR_QUOTA}, .totals = {7, 0, UINT64_C(1799999999) << 16 | 0x5678}, .period = 683},
};

/* What follows the id of the second report. */
static void assert_ending(bool is_compact, struct hr_span ending)
{
    const size_t first = write_all(quotas, 1, is_compact).bytes;
    assert_int_equal(write_all(quotas, 2, is_compact).bytes, first + 1 + 16 + ending.bytes);
    assert_memory_equal(bytes + first + 1 + 16, ending.at, ending.bytes);
}

static void a_further_report_of_a_quota_takes_21_bytes_in_place_of_28(void **state)
{
    (void)state;
    assert_ending(false, HR_SPAN("\xf8\xac\xfd\x8f\x9d\xe9\x1a\x07\x00\xab\x05"));
    assert_ending(true, HR_SPAN("\x1c\x01\x78\x56"));
}

static void a_truncated_report_is_refused(void **state)
{
    (void)state;
    struct hr_usage_report read;
    for (struct hr_span message = write_all(quotas, 1, true); message.bytes-- > 0;) {
        struct hr_loose_rules rules = {.is_compact = true};
        struct hr_le_reader in = hr_le_reader_of(message);
        assert_false(hr_loose_read_report(&in, &rules, &read));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_message_reads_back_in_both_forms),
        cmocka_unit_test(a_further_report_of_a_quota_takes_21_bytes_in_place_of_28),
        cmocka_unit_test(a_truncated_report_is_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
