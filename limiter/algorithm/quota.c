#include "limiter/algorithm/quota.h"

#include "base/defect.h"
#include "base/inline.h"
#include "base/minmax.h"
#include "limiter/algorithm/algorithm.h"
#include "limiter/calendar/civil.h"
#include "limiter/persist/packing.h"

/* A count that is converted from another calendar has anchor day 0. It waits this many days for a request to set
 * one. */
#define UNANCHORED_DAYS 30

#define MONTH_NUMBER_MAX (UINT64_C(12) * 10000) /* months and years count from year 0 */

#define LAST_ZONE_BEHIND_S (13 * 3600) /* UTC-12, and an hour that began at any minute */

static int64_t wall_s(struct hr_wall wall)
{
    return wall.ns / HR_NS_PER_S;
}

static int64_t anchored_period(bool is_weekly, int64_t day, uint8_t anchor)
{
    return is_weekly ? hr_anchored_week(day, anchor) : hr_anchored_month(day, anchor);
}

void hr_quota_clock_set(struct hr_quota_clock *clock, const struct hr_rule *rule, struct hr_wall wall)
{
    int64_t at_s = wall_s(wall);
    if (clock->is_zone_absent) {
        at_s = hr_max(at_s - LAST_ZONE_BEHIND_S, 0);
    }
    if (at_s < clock->current.begin_s || at_s >= clock->current.end_s) {
        clock->current = hr_period_at(rule->zone, rule->unit, at_s);
        clock->is_weekly = rule->unit == HR_ANCHORED_WEEK;
    }
}

/* If the counter has spent anything, the floor becomes the period after its own, so that no unit is granted twice. */
void hr_quota_clock_forget(struct hr_quota_clock *clock, const struct hr_rule *rule, const struct hr_quota *quota)
{
    if (hr_unit_is_anchored(rule->unit) && quota->used == 0) {
        return; /* its period number refers to a future day */
    }
    int64_t first = quota->period;
    if (quota->used > 0) {
        struct hr_period spent = hr_period_numbered(rule->zone, rule->unit, quota->period);
        first = hr_period_at(rule->zone, rule->unit, spent.end_s).number;
    }
    if (!clock->has_floor || clock->floor < first) {
        clock->floor = first;
        clock->has_floor = true;
    }
}

/* The period in which a new counter starts. */
static int64_t entry_period(const struct hr_quota_clock *clock)
{
    return clock->has_floor && clock->floor > clock->current.number ? clock->floor : clock->current.number;
}

bool hr_quota_is_over(const struct hr_quota_clock *clock, int64_t period)
{
    return period < entry_period(clock);
}

int64_t hr_quota_period_at(const struct hr_rule *rule, uint8_t anchor_day, int64_t at_s)
{
    int64_t number = hr_period_at(rule->zone, rule->unit, hr_max(at_s, (int64_t)0)).number;
    return hr_unit_is_anchored(rule->unit)
               ? anchored_period(rule->unit == HR_ANCHORED_WEEK, hr_floor_div(number, HR_ANCHORS), anchor_day)
               : number;
}

int64_t hr_quota_next_period(const struct hr_quota_clock *clock, const struct hr_rule *rule, int64_t period)
{
    uint8_t own = hr_quota_anchor_of(period);
    return hr_quota_period_at(rule, own != 0 ? own : clock->anchor_day,
                              hr_period_numbered(rule->zone, rule->unit, period).end_s);
}

bool hr_quota_is_current(const struct hr_quota *quota, const struct hr_rule *rule, const struct hr_quota_clock *clock)
{
    return !hr_unit_is_anchored(rule->unit) && quota->period == clock->current.number &&
           quota->period == entry_period(clock);
}

int64_t hr_quota_ms_until_end(struct hr_period period, struct hr_wall wall)
{
    int64_t seconds = period.end_s - wall_s(wall); /* end_s may lie past HR_TIME_NS_MAX */
    return seconds * (HR_NS_PER_S / HR_NS_PER_MS) - wall.ns % HR_NS_PER_S / HR_NS_PER_MS;
}

uint8_t hr_quota_anchor_of(int64_t period)
{
    return (uint8_t)hr_floor_mod(period, HR_ANCHORS);
}

HR_APART void hr_quota_set_anchor(struct hr_quota *quota, const struct hr_quota_clock *clock, uint8_t day)
{
    int64_t entry = entry_period(clock), today = hr_floor_div(entry, HR_ANCHORS);
    uint8_t own = hr_quota_anchor_of(quota->period);
    if (day == 0) {
        day = own != 0 && !clock->is_anchor_fixed ? own : clock->anchor_day;
    }
    if (quota->period >= entry && own != day) {
        int64_t spent_on =
            own == 0 && quota->used > 0 ? hr_floor_div(quota->period, HR_ANCHORS) - UNANCHORED_DAYS : today;
        quota->period = anchored_period(clock->is_weekly, spent_on, day);
    }
    if (quota->period < entry) {
        *quota = (struct hr_quota){.period = anchored_period(clock->is_weekly, today, day)};
    }
}

/* The period for a count that is converted from another calendar, given the current period. */
static int64_t period_for_count(const struct hr_rule *rule, int64_t current)
{
    return hr_unit_is_anchored(rule->unit) ? current + (int64_t)UNANCHORED_DAYS * HR_ANCHORS : current;
}

/* Snapshots of protocol level 0 have only the zone file's digest, which a tzdata update changes. In a hand-over from
 * level 1 or 2, zone_id is not the zone's id, and only the digest tells. */
static bool is_of_zone(const struct hr_saved_quota *saved, const struct hr_zone *zone)
{
    if (zone == NULL || saved->zone_digest == 0) {
        return zone == NULL && saved->zone_digest == 0;
    }
    return saved->zone_id == zone->id || saved->zone_id == 0 || saved->zone_digest == zone->digest;
}

/* Moves the counter to the clock's period, unless it is in a later one. */
static void advance(union hr_state *state, const struct hr_rule *rule, const struct hr_context *context)
{
    int64_t entry = entry_period(context->clock);
    bool is_new = state->quota.period == 0 && state->quota.used == 0;
    if (hr_defect(QUOTA_REOPENS)) {
        entry = context->clock->current.number;
        is_new = state->quota.period != entry;
    }
    if ((state->quota.period < entry || is_new) && hr_unit_is_anchored(rule->unit)) {
        hr_quota_set_anchor(&state->quota, context->clock, 0);
    } else if (state->quota.period < entry || is_new) {
        state->quota = (struct hr_quota){.period = entry};
    }
}

/* Also correct without advance, which runs on a quota only when it is charged. */
static uint64_t spent(const union hr_state *state, const struct hr_rule *rule, const struct hr_context *context)
{
    return state->quota.period < entry_period(context->clock) ? 0 : state->quota.used;
}

static void take(union hr_state *state, const struct hr_rule *rule, uint64_t cost, struct hr_grant grant,
                 const struct hr_context *context)
{
    hr_quota_take(&state->quota, cost);
}

static void give_back(union hr_state *state, const struct hr_rule *rule, uint64_t cost,
                      const struct hr_context *context)
{
    state->quota.recent -= (int64_t)hr_subtract(&state->quota.used, cost);
}

static int64_t reset_ms(const union hr_state *state, const struct hr_rule *rule, const struct hr_context *context)
{
    if (rule->unit == HR_LIFETIME) {
        return HR_NEVER_MS;
    }
    struct hr_period period = context->clock->current;
    if (state->quota.period != period.number) {
        period = hr_period_numbered(rule->zone, rule->unit, state->quota.period);
    }
    return hr_quota_ms_until_end(period, context->now.wall);
}

static void adopt(union hr_state *state, const struct hr_rule *from, const struct hr_rule *to, int64_t to_period,
                  const struct hr_context *context)
{
    if (to_period != HR_PERIOD_SAME) {
        advance(state, from, context);
        state->quota.period = period_for_count(to, to_period);
    }
}

static void mark(const union hr_state *state, const struct hr_rule *rule, struct hr_taken *taken)
{
    taken->mark = state->quota.period;
}

static bool undo(union hr_state *state, const struct hr_rule *rule, const struct hr_taken *taken,
                 const struct hr_context *context)
{
    uint64_t units = state->quota.period == taken->mark ? hr_subtract(&state->quota.used, taken->cost) : 0;
    state->quota.recent -= (int64_t)units;
    return units > 0;
}

/* Saves the unit and the zone too, because they give the period number its meaning. */
static void save(const union hr_state *state, const struct hr_rule *rule, const struct hr_context *context,
                 struct hr_counter_snapshot *snapshot)
{
    const struct hr_saved_quota saved = {
        .unit = (uint64_t)rule->unit,
        .zone_digest = rule->zone == NULL ? rule->absent_zone_digest : rule->zone->digest,
        .zone_id = rule->zone == NULL ? context->clock->absent_zone_id : rule->zone->id,
        .period = state->quota.period,
        .used = state->quota.used,
    };
    hr_saved_quota_pack(saved, snapshot);
}

/* Hour numbers, which are Unix seconds, are the largest. West of Greenwich the first period begins before 1970. */
static bool is_valid(const struct hr_counter_snapshot *snapshot)
{
    const struct hr_saved_quota saved = hr_saved_quota_unpack(snapshot);
    if ((saved.unit == HR_MONTH || saved.unit == HR_YEAR) && (uint64_t)saved.period > MONTH_NUMBER_MAX) {
        return false;
    }
    return saved.used <= HR_COST_MAX && saved.period > -2 * HR_S_PER_DAY &&
           saved.period <= HR_TIME_NS_MAX / HR_NS_PER_S;
}

static void restore(union hr_state *state, const struct hr_rule *rule, const struct hr_restoring *restoring,
                    const struct hr_context *context)
{
    const struct hr_counter_snapshot *snapshot = restoring->snapshot;
    const struct hr_saved_quota saved = hr_saved_quota_unpack(snapshot);
    bool is_same = saved.unit == (uint64_t)rule->unit && (snapshot->is_dormant || is_of_zone(&saved, rule->zone));
    is_same |= hr_limit_id_is_cap_number(snapshot->limit.lo);
    state->quota.period = is_same ? saved.period : period_for_count(rule, context->clock->current.number);
    state->quota.used = hr_defect(LIFETIME_RESTARTS) && rule->unit == HR_LIFETIME ? 0 : saved.used;
}

const struct hr_algorithm_ops hr_quota_ops = {.allocation = HR_ALLOCATION_ESCROW,
                                              .advance = advance,
                                              .spent = spent,
                                              .take = take,
                                              .give_back = give_back,
                                              .reset_ms = reset_ms,
                                              .adopt = adopt,
                                              .mark = mark,
                                              .undo = undo,
                                              .save = save,
                                              .is_valid = is_valid,
                                              .restore = restore};
