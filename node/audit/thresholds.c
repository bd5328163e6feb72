#include "node/audit/thresholds.h"

#include <string.h>

#include "base/le.h"
#include "base/minmax.h"

#define MINUTE_MS INT64_C(60000)
#define HOUR_MS (60 * MINUTE_MS)

/* The calendar periods of all time zones end on a quarter of an hour. */
#define CALENDAR_STEP_MS (15 * MINUTE_MS)

/* Keeps a level of warn_left apart from one of warn_at with the same number. */
#define LEFT_BIT (UINT64_C(1) << 63)

/* The multiple of step_ms that is nearest to the end of the row's period. Rounding absorbs the time that the row has
 * travelled, and the difference between two nodes' clocks. */
static int64_t rounded_end(const struct hr_row *row, int64_t now_ns, int64_t step_ms)
{
    return (now_ns / HR_NS_PER_MS + row->reset_after_ms + step_ms / 2) / step_ms;
}

/* A period is named after its end, which only the row knows if it has an anchor day or starts with the first use. Two
 * windows end at least a period apart, so steps of half a period keep them apart. A limit without periods, or with
 * very short ones, gets slices of the wall clock. */
static int64_t period_of(const struct hr_row *row, struct hr_now now)
{
    const struct hr_rule *rule = &row->limit->rule;
    const int64_t period_ms = (int64_t)rule->period_ns / HR_NS_PER_MS;
    if (hr_algorithm_has_calendar(rule->algorithm)) {
        return rule->unit == HR_LIFETIME ? 0 : rounded_end(row, now.wall.ns, CALENDAR_STEP_MS);
    }
    if (hr_algorithm_resets_each_period(rule->algorithm) && period_ms >= MINUTE_MS) {
        return rounded_end(row, now.steady, period_ms / 2);
    }
    return now.wall.ns / HR_NS_PER_MS / hr_max(period_ms, HOUR_MS);
}

/* Receivers store ids, so this must never change. The counter's id is a keyed hash already. */
struct hr_id128 hr_threshold_id(const struct hr_row *row, uint64_t level, struct hr_now now)
{
    uint8_t bytes[24];
    struct hr_le_writer out = hr_le_writer_of(bytes, sizeof(bytes));
    hr_le_write_u64(&out, row->limit->has_warn_left ? level | LEFT_BIT : level);
    hr_le_write_i64(&out, period_of(row, now));
    hr_le_write_u64(&out, hr_algorithm_has_calendar(row->limit->rule.algorithm) ? hr_row_capacity(row) : 0);
    return (struct hr_id128){hr_plain_hash(bytes, sizeof(bytes), row->counter.hi),
                             hr_plain_hash(bytes, sizeof(bytes), row->counter.lo)};
}

/* Never 0, which is a free place. */
static uint64_t tag_of(struct hr_id128 id)
{
    return id.lo | 1;
}

bool hr_thresholds_has(const struct hr_thresholds *thresholds, struct hr_id128 id)
{
    bool has = false;
    for (uint32_t i = 0; i < HR_THRESHOLD_WAYS; i++) {
        has |= thresholds->sets[id.hi % HR_THRESHOLD_SETS][i] == tag_of(id);
    }
    return has;
}

void hr_thresholds_add(struct hr_thresholds *thresholds, struct hr_id128 id)
{
    uint64_t *set = thresholds->sets[id.hi % HR_THRESHOLD_SETS];
    memmove(set + 1, set, (HR_THRESHOLD_WAYS - 1) * sizeof(*set));
    set[0] = tag_of(id);
    thresholds->has_any = true;
}

void hr_thresholds_clear(struct hr_thresholds *thresholds)
{
    if (thresholds->has_any) {
        memset(thresholds, 0, sizeof(*thresholds));
    }
}
