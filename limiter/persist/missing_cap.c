#include "limiter/persist/missing_cap.h"

#include "base/minmax.h"
#include "base/u128.h"
#include "limiter/persist/packing.h"

#define ZONE_S_MAX (INT64_C(14) * 3600) /* the greatest distance from UTC */
#define SOME_ZONE 1U /* in place of a zone's digest: the count is kept until its period is over in every zone */
#define HOUR_S 3600

/* A level cannot be turned into tokens without the limit's numbers. So the stand-in bucket has the debt STAND_IN_RATE x
 * (ns until it expires) + level. It drains in multiples of the rate, which leaves the level as the remainder. The rate
 * is stored and must never change. It has few significant digits, so it is never rounded (version.h). */
#define STAND_IN_RATE UINT64_C(9000000000000000)
#define LEVEL_SHIFT 7 /* brings any level below that rate */

/* Finds the longest calendar unit whose current period, in some time zone, has this label. False: there is none. */
static bool find_unit(int64_t label, struct hr_wall now, enum hr_calendar_unit *ret_unit)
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

/* The length of the fixed window, of whole hours or days, that has this label now. 0: none has. */
static int64_t find_length_ns(int64_t label, struct hr_wall now)
{
    int64_t now_s = now.ns / HR_NS_PER_S;
    int64_t length_s = label > 0 ? now_s / label : 0;
    length_s -= length_s % (length_s < 2 * HR_S_PER_DAY ? HOUR_S : HR_S_PER_DAY);
    bool is_current = length_s > 0 && length_s <= HR_PERIOD_NS_MAX / HR_NS_PER_S && now_s / length_s == label;
    return is_current ? length_s * HR_NS_PER_S : 0;
}

/* An expired label may match by chance; its counter then stays a little longer. */
bool hr_missing_cap_may_be_current(int64_t label, struct hr_wall now)
{
    enum hr_calendar_unit unit;
    return find_unit(label, now, &unit) || find_length_ns(label, now) != 0;
}

static uint64_t used_of(const struct hr_lone_usage *usage)
{
    return hr_min((uint64_t)usage->spent, HR_COST_MAX);
}

static bool fill_quota(const struct hr_lone_usage *usage, struct hr_now now, struct hr_counter_snapshot *snapshot)
{
    enum hr_calendar_unit unit;
    if (!find_unit(usage->label, now.wall, &unit)) {
        return false;
    }
    snapshot->algorithm = HR_QUOTA;
    const struct hr_saved_quota saved = {
        .unit = (uint64_t)unit, .zone_digest = SOME_ZONE, .period = usage->label, .used = used_of(usage)};
    hr_saved_quota_pack(saved, snapshot);
    return true;
}

static bool fill_window(const struct hr_lone_usage *usage, struct hr_now now, struct hr_counter_snapshot *snapshot)
{
    const int64_t length_ns = find_length_ns(usage->label, now.wall);
    if (length_ns == 0) {
        return false;
    }
    snapshot->algorithm = HR_FIXED_WINDOW;
    snapshot->period_ns = (uint64_t)length_ns;
    hr_saved_fixed_window_pack((struct hr_saved_fixed_window){.index = now.steady / length_ns, .used = used_of(usage)},
                               snapshot);
    return true;
}

static bool fill_bucket(const struct hr_lone_usage *usage, struct hr_counter_snapshot *snapshot)
{
    if (usage->age_ns >= HR_MISSING_CAP_BUCKET_NS) {
        return false;
    }
    const uint64_t level = hr_min((uint64_t)hr_max(0, usage->level) >> LEVEL_SHIFT, STAND_IN_RATE - 1);
    const struct hr_u128 debt =
        hr_u128_add(hr_u128_mul(STAND_IN_RATE, (uint64_t)(HR_MISSING_CAP_BUCKET_NS - usage->age_ns)),
                    (struct hr_u128){.lo = level});
    snapshot->algorithm = HR_TOKEN_BUCKET;
    snapshot->rate = STAND_IN_RATE;
    snapshot->period_ns = HR_MISSING_CAP_BUCKET_NS;
    hr_saved_bucket_pack((struct hr_saved_bucket){.debt = debt}, snapshot);
    return true;
}

bool hr_missing_cap_snapshot(const struct hr_lone_usage *usage, uint32_t form, struct hr_now now,
                             struct hr_counter_snapshot *ret_snapshot)
{
    *ret_snapshot = (struct hr_counter_snapshot){
        .id = usage->id,
        .limit = {.lo = usage->number},
        .saved_at = now.steady,
    };
    if (usage->is_bucket) {
        return form == 0 && fill_bucket(usage, ret_snapshot);
    }
    return form == 0 ? fill_quota(usage, now, ret_snapshot) : fill_window(usage, now, ret_snapshot);
}

uint64_t hr_missing_cap_bucket_spent(const struct hr_counter_snapshot *snapshot, const struct hr_rule *rule,
                                     int64_t elapsed_ns)
{
    const struct hr_u128 debt = hr_saved_bucket_unpack(snapshot).debt;
    const uint64_t left_ns = hr_u128_saturate(hr_u128_div(debt, STAND_IN_RATE), HR_MISSING_CAP_BUCKET_NS);
    const uint64_t level =
        hr_u128_saturate(hr_u128_sub_floor(debt, hr_u128_mul(left_ns, STAND_IN_RATE)), STAND_IN_RATE - 1);
    const struct hr_lone_usage usage = {
        .is_bucket = true,
        .level = (int64_t)(level << LEVEL_SHIFT),
        .age_ns = hr_clamp_time(HR_MISSING_CAP_BUCKET_NS - (int64_t)left_ns + elapsed_ns),
    };
    return left_ns == 0 ? 0 : hr_lone_spent_of_bucket(&usage, rule);
}
