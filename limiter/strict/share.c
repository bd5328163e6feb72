#include "limiter/strict/share.h"

#include "base/assert.h"
#include "base/minmax.h"
#include "base/u128.h"

uint32_t hr_share_shift(uint64_t rate, uint64_t capacity)
{
    hr_assert(rate > 0);
    hr_assert(rate <= HR_COST_MAX);
    hr_assert(capacity > 0);
    hr_assert(capacity <= HR_COST_MAX);
    uint64_t largest = hr_max(rate, capacity);
    uint32_t shift = HR_SHARE_SHIFT_MAX;
    while (largest > (uint64_t)HR_SHARE_UNITS_MAX >> shift) {
        shift -= 2;
    }
    return shift;
}

void hr_share_init(struct hr_share *share, hr_ns now)
{
    *share = (struct hr_share){
        .at = now, .lapse_at = INT64_MAX, .is_fresh = true, .wants_notice = true, .floor_until = INT64_MAX};
}

static void clamp(struct hr_share *share)
{
    if (share->level >= share->size.depth) {
        share->level = share->size.depth;
        share->rest = 0;
    }
}

static void refill_until(struct hr_share *share, const struct hr_share_scale *scale, hr_ns until)
{
    if (until <= share->at) {
        return;
    }
    struct hr_u128 due = hr_u128_mul((uint64_t)share->size.refill, (uint64_t)(until - share->at));
    due = hr_u128_add(due, (struct hr_u128){0, (uint64_t)share->rest});
    struct hr_u128 refilled = hr_u128_div(due, scale->period_ns);
    int64_t room = share->size.depth - share->level;
    share->at = until;
    if (!hr_u128_le(refilled, (struct hr_u128){0, (uint64_t)room})) {
        share->level = share->size.depth;
        share->rest = 0;
        return;
    }
    share->level += (int64_t)refilled.lo;
    share->rest = (int64_t)hr_u128_sub_floor(due, hr_u128_mul(refilled.lo, scale->period_ns)).lo;
    clamp(share);
}

void hr_share_advance(struct hr_share *share, const struct hr_share_scale *scale, hr_ns now)
{
    if (now >= share->lapse_at) {
        refill_until(share, scale, share->lapse_at);
        share->size = share->lapsed;
        share->lapse_at = INT64_MAX;
        clamp(share);
    }
    refill_until(share, scale, now);
}

void hr_share_resize(struct hr_share *share, struct hr_bucket_size size, struct hr_bucket_size lapsed, hr_ns lapse_at)
{
    share->size = size;
    share->lapsed = lapsed;
    share->lapse_at = lapse_at;
    clamp(share);
}

void hr_share_add(struct hr_share *share, int64_t units)
{
    int64_t room = share->size.depth - share->level;
    int64_t added = hr_min(units, room);
    share->level = share->level + added < 0 ? 0 : share->level + added;
}

/* Converts a cost to units; INT64_MAX if no bucket can hold it. */
static int64_t units_of(const struct hr_share_scale *scale, uint64_t cost)
{
    return cost > (uint64_t)HR_SHARE_UNITS_MAX >> scale->shift ? INT64_MAX : (int64_t)(cost << scale->shift);
}

static void note_asked(struct hr_share *share, int64_t units)
{
    int64_t room = HR_SHARE_UNITS_MAX - share->asked;
    share->asked += hr_min(units, room);
}

bool hr_share_has_plenty(const struct hr_share *share, const struct hr_share_scale *scale, uint64_t cost)
{
    int64_t units = units_of(scale, cost);
    return !share->wants_notice && units <= share->level && share->level - units >= share->low &&
           share->level - units >= share->renew_level && share->at < share->floor_until - HR_SHARE_RENEW_NS;
}

bool hr_share_waits(const struct hr_share *share, const struct hr_share_scale *scale, uint64_t cost)
{
    return cost > 0 && (share->at >= share->floor_until || share->level - units_of(scale, cost) < share->floor);
}

int64_t hr_share_spent_elsewhere(const struct hr_share *share, const struct hr_share_scale *scale, int64_t rate)
{
    const struct hr_elsewhere *elsewhere = &share->elsewhere;
    if (elsewhere->spent <= 0 || rate <= share->size.refill || share->at <= elsewhere->at) {
        return elsewhere->spent;
    }
    struct hr_u128 due = hr_u128_mul((uint64_t)(rate - share->size.refill), (uint64_t)(share->at - elsewhere->at));
    return elsewhere->spent - (int64_t)hr_u128_saturate(hr_u128_div(due, scale->period_ns), (uint64_t)elsewhere->spent);
}

void hr_share_take_of_plenty(struct hr_share *share, const struct hr_share_scale *scale, uint64_t cost)
{
    int64_t units = units_of(scale, cost);
    note_asked(share, units);
    share->level -= units;
}

void hr_share_ask(struct hr_share *share, const struct hr_share_scale *scale, uint64_t cost)
{
    int64_t units = units_of(scale, cost);
    note_asked(share, units);
    share->wants_notice = !hr_share_has_plenty(share, scale, cost);
    share->was_exceeded |= units > share->size.depth;
    share->was_denied |= units > share->level;
}

bool hr_share_fits(const struct hr_share *share, const struct hr_share_scale *scale, uint64_t cost)
{
    return units_of(scale, cost) <= share->level;
}

void hr_share_take(struct hr_share *share, const struct hr_share_scale *scale, uint64_t cost)
{
    share->level -= units_of(scale, cost);
}

void hr_share_give_back(struct hr_share *share, const struct hr_share_scale *scale, uint64_t cost)
{
    hr_share_add(share, units_of(scale, cost));
}

uint64_t hr_share_remaining(const struct hr_share *share, const struct hr_share_scale *scale)
{
    return (uint64_t)share->level >> scale->shift;
}

static int64_t wait_ms(const struct hr_share *share, const struct hr_share_scale *scale, int64_t level)
{
    if (level <= share->level) {
        return 0;
    }
    if (level > share->size.depth || share->size.refill == 0) {
        return HR_NEVER_MS;
    }
    struct hr_u128 due = hr_u128_mul((uint64_t)(level - share->level), scale->period_ns);
    due = hr_u128_sub_floor(due, (struct hr_u128){0, (uint64_t)share->rest});
    struct hr_u128 ns = hr_u128_div_ceil(due, (uint64_t)share->size.refill);
    return (int64_t)hr_u128_saturate(hr_u128_div_ceil(ns, (uint64_t)HR_NS_PER_MS), (uint64_t)HR_ANSWER_MAX);
}

int64_t hr_share_retry_ms(const struct hr_share *share, const struct hr_share_scale *scale, uint64_t cost)
{
    return wait_ms(share, scale, units_of(scale, cost));
}

int64_t hr_share_reset_ms(const struct hr_share *share, const struct hr_share_scale *scale)
{
    return wait_ms(share, scale, share->size.depth);
}

void hr_escrow_enter(struct hr_escrow *escrow, int64_t label)
{
    if (label > escrow->label) {
        *escrow = (struct hr_escrow){.label = label,
                                     .asked = escrow->asked,
                                     .is_promoted = escrow->is_promoted,
                                     .wants_notice = true,
                                     .elsewhere.loan_ms = escrow->elsewhere.loan_ms};
    }
}

void hr_escrow_ask(struct hr_escrow *escrow, uint64_t cost)
{
    uint64_t room = UINT64_MAX - escrow->asked;
    escrow->asked += hr_min(cost, room);
    hr_escrow_ask_again(escrow, cost);
}

void hr_escrow_ask_again(struct hr_escrow *escrow, uint64_t cost)
{
    bool fits = hr_escrow_fits(escrow, cost), waits = hr_escrow_waits(escrow, cost);
    if (!fits && !waits && cost > escrow->denied) {
        escrow->denied = cost;
    }
    if (waits && cost > escrow->waiting) {
        escrow->waiting = cost;
    }
    escrow->wants_notice |= !fits || hr_escrow_remaining(escrow) - cost < escrow->low;
    escrow->wants_notice |= escrow->renew_used > 0 && escrow->used + cost > escrow->renew_used;
}

static bool is_within(uint64_t used, uint64_t cost, uint64_t most)
{
    return used <= most && cost <= most - used;
}

bool hr_escrow_fits(const struct hr_escrow *escrow, uint64_t cost)
{
    return is_within(escrow->used, cost, escrow->permission) && is_within(escrow->used, cost, escrow->charged);
}

bool hr_escrow_waits(const struct hr_escrow *escrow, uint64_t cost)
{
    return is_within(escrow->used, cost, escrow->permission) && !is_within(escrow->used, cost, escrow->charged);
}

void hr_escrow_take(struct hr_escrow *escrow, uint64_t cost)
{
    escrow->used += cost;
    escrow->waiting = 0;
}

void hr_escrow_give_back(struct hr_escrow *escrow, uint64_t cost)
{
    escrow->used = escrow->used > cost ? escrow->used - cost : 0;
}

uint64_t hr_escrow_remaining(const struct hr_escrow *escrow)
{
    return escrow->permission > escrow->used ? escrow->permission - escrow->used : 0;
}
