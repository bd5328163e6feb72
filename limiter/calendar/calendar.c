#include "limiter/calendar/calendar.h"

#include "base/inline.h"
#include "base/minmax.h"
#include "base/units.h"
#include "limiter/calendar/civil.h"

#define S_PER_HOUR INT64_C(3600)

static const struct hr_period lifetime = {.number = 1, .begin_s = 0, .end_s = HR_TIME_NS_MAX / HR_NS_PER_S + 1};

/* --- days, weeks, months and years --- */

/* Day 0, 1970-01-01, was a Thursday, so week 0 began three days earlier. */
static int64_t number_of_day(enum hr_calendar_unit unit, int64_t day)
{
    if (unit == HR_DAY) {
        return day;
    }
    if (unit == HR_WEEK) {
        return hr_floor_div(day + 3, 7);
    }
    int64_t year = hr_civil_year_of(day);
    return unit == HR_YEAR ? year : year * 12 + hr_civil_month_of(year, day) - 1;
}

static int64_t first_day(enum hr_calendar_unit unit, int64_t number)
{
    if (unit == HR_DAY) {
        return number;
    }
    if (unit == HR_WEEK) {
        return number * 7 - 3;
    }
    return unit == HR_YEAR ? hr_civil_new_year(number) : hr_civil_month_begin(number / 12, (int)(number % 12) + 1);
}

/* The first instant whose local time is local_s or later. Starts at the earliest candidate, which the easternmost
 * offset gives, and walks through the intervals of constant offset. */
static int64_t first_instant(const struct hr_zone *zone, int64_t local_s)
{
    int64_t at_s = local_s - HR_ZONE_OFFSET_S_MAX;
    for (;;) {
        struct hr_zone_offset offset = hr_zone_offset_at(zone, at_s);
        int64_t shown_s = local_s - offset.offset_s;
        if (shown_s < offset.until_s) {
            return hr_max(shown_s, at_s); /* at_s if a transition skipped local_s */
        }
        at_s = offset.until_s;
    }
}

/* The latest local time that occurred at or before at_s. After clocks go back, it is later than the local time at at_s.
 * first_instant(local) <= at_s if and only if local <= latest_local(at_s). */
static int64_t latest_local(const struct hr_zone *zone, int64_t at_s)
{
    struct hr_zone_offset offset = hr_zone_offset_at(zone, at_s);
    int64_t latest_s = at_s + offset.offset_s;
    while (offset.since_s + HR_ZONE_OFFSET_S_MAX > latest_s) {
        int64_t before_s = offset.since_s - 1;
        offset = hr_zone_offset_at(zone, before_s);
        if (before_s + offset.offset_s > latest_s) {
            latest_s = before_s + offset.offset_s;
        }
    }
    return latest_s;
}

static struct hr_period dates_numbered(const struct hr_zone *zone, enum hr_calendar_unit unit, int64_t number)
{
    return (struct hr_period){
        .number = number,
        .begin_s = first_instant(zone, first_day(unit, number) * HR_S_PER_DAY),
        .end_s = first_instant(zone, first_day(unit, number + 1) * HR_S_PER_DAY),
    };
}

/* --- anchored months and weeks --- */

static int64_t anchor_date(int64_t month, uint8_t anchor)
{
    int64_t date = first_day(HR_MONTH, month) + anchor - 1, last = first_day(HR_MONTH, month + 1) - 1;
    return hr_min(date, last);
}

int64_t hr_anchored_month(int64_t day, uint8_t anchor)
{
    int64_t month = number_of_day(HR_MONTH, day);
    int64_t next = anchor_date(day < anchor_date(month, anchor) ? month : month + 1, anchor);
    return (next - 1) * HR_ANCHORS + anchor;
}

int64_t hr_anchored_week(int64_t day, uint8_t anchor)
{
    int64_t first = first_day(HR_WEEK, number_of_day(HR_WEEK, day - anchor + 1)) + anchor - 1;
    return (first + 6) * HR_ANCHORS + anchor;
}

static struct hr_period anchored_numbered(const struct hr_zone *zone, enum hr_calendar_unit unit, int64_t number)
{
    int64_t last = hr_floor_div(number, HR_ANCHORS);
    uint8_t anchor = (uint8_t)hr_floor_mod(number, HR_ANCHORS);
    int64_t first = last;
    if (anchor != 0) {
        first = unit == HR_ANCHORED_WEEK ? last - 6 : anchor_date(number_of_day(HR_MONTH, last + 1) - 1, anchor);
    }
    return (struct hr_period){
        .number = number,
        .begin_s = first_instant(zone, first * HR_S_PER_DAY),
        .end_s = first_instant(zone, (last + 1) * HR_S_PER_DAY),
    };
}

/* --- hours --- */

/* True if the offset change at at_s begins an hour: the clock jumps to a full hour or into another hour. A change
 * within an hour, such as from 02:00 back to 01:30, only makes that hour longer or shorter. */
static bool hour_begins_at_change(int64_t at_s, int32_t before_s, int32_t after_s)
{
    int64_t local_s = at_s + after_s;
    return hr_floor_mod(local_s, S_PER_HOUR) == 0 ||
           hr_floor_div(local_s, S_PER_HOUR) != hr_floor_div(at_s - 1 + before_s, S_PER_HOUR);
}

static int64_t hour_begin(const struct hr_zone *zone, int64_t at_s)
{
    struct hr_zone_offset offset = hr_zone_offset_at(zone, at_s);
    for (;;) {
        int64_t full_s = at_s - hr_floor_mod(at_s + offset.offset_s, S_PER_HOUR);
        if (full_s >= offset.since_s) {
            return full_s;
        }
        struct hr_zone_offset before = hr_zone_offset_at(zone, offset.since_s - 1);
        if (hour_begins_at_change(offset.since_s, before.offset_s, offset.offset_s)) {
            return offset.since_s;
        }
        at_s = offset.since_s - 1;
        offset = before;
    }
}

static int64_t hour_end(const struct hr_zone *zone, int64_t at_s)
{
    struct hr_zone_offset offset = hr_zone_offset_at(zone, at_s);
    for (;;) {
        int64_t full_s = at_s - hr_floor_mod(at_s + offset.offset_s, S_PER_HOUR) + S_PER_HOUR;
        if (full_s < offset.until_s) {
            return full_s;
        }
        struct hr_zone_offset after = hr_zone_offset_at(zone, offset.until_s);
        if (hour_begins_at_change(offset.until_s, offset.offset_s, after.offset_s)) {
            return offset.until_s;
        }
        at_s = offset.until_s;
        offset = after;
    }
}

static struct hr_period hour_at(const struct hr_zone *zone, int64_t at_s)
{
    int64_t begin_s = hour_begin(zone, at_s);
    return (struct hr_period){.number = begin_s, .begin_s = begin_s, .end_s = hour_end(zone, at_s)};
}

HR_APART struct hr_period hr_period_at(const struct hr_zone *zone, enum hr_calendar_unit unit, int64_t at_s)
{
    if (unit == HR_HOUR || unit == HR_LIFETIME) {
        return hr_period_numbered(zone, unit, at_s);
    }
    int64_t day = hr_floor_div(latest_local(zone, at_s), HR_S_PER_DAY);
    return hr_period_numbered(zone, unit, hr_unit_is_anchored(unit) ? day * HR_ANCHORS : number_of_day(unit, day));
}

struct hr_period hr_period_numbered(const struct hr_zone *zone, enum hr_calendar_unit unit, int64_t number)
{
    if (unit == HR_LIFETIME) {
        return lifetime;
    }
    if (hr_unit_is_anchored(unit)) {
        return anchored_numbered(zone, unit, number);
    }
    return unit == HR_HOUR ? hour_at(zone, number) : dates_numbered(zone, unit, number);
}
