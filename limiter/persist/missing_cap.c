#include "limiter/persist/missing_cap.h"

#include "base/minmax.h"

#define ZONE_S_MAX (INT64_C(14) * 3600) /* the greatest distance from UTC */
#define SOME_ZONE 1U /* in place of a zone's digest: the count is kept until its period is over in every zone */

bool hr_missing_cap_unit(int64_t label, struct hr_wall now, enum hr_calendar_unit *ret_unit)
{
    int64_t now_s = now.ns / HR_NS_PER_S;
    for (int unit = HR_YEAR; unit >= HR_HOUR; unit--) {
        if (label >= hr_period_at(NULL, (enum hr_calendar_unit)unit, hr_max(now_s - ZONE_S_MAX, 0)).number &&
            label <= hr_period_at(NULL, (enum hr_calendar_unit)unit, now_s + ZONE_S_MAX).number) {
            *ret_unit = (enum hr_calendar_unit)unit;
            return true;
        }
    }
    return false;
}

bool hr_missing_cap_snapshot(const struct hr_lone_usage *usage, struct hr_now now,
                             struct hr_counter_snapshot *ret_snapshot)
{
    enum hr_calendar_unit unit;
    if (usage->is_bucket || !hr_missing_cap_unit(usage->label, now.wall, &unit)) {
        return false;
    }
    *ret_snapshot = (struct hr_counter_snapshot){
        .id = usage->id,
        .limit = {.lo = usage->number},
        .algorithm = HR_QUOTA,
        .rate = (uint64_t)unit,
        .period_ns = SOME_ZONE,
        .saved_at = now.steady,
        .words = {(uint64_t)usage->label, hr_min((uint64_t)usage->spent, HR_COST_MAX)},
    };
    return true;
}
