#include "region/commit/undo_log.h"

#include "base/assert.h"
#include "base/minmax.h"

void hr_undo_log_init(struct hr_undo_log *undo_log, uint32_t count, struct hr_bump *bump)
{
    uint32_t bucket_count = 64;
    while (bucket_count < count) {
        bucket_count *= 2;
    }
    *undo_log = (struct hr_undo_log){.count = count, .fresh = 1, .bucket_mask = bucket_count - 1};
    undo_log->all = hr_bump_take(bump, count, sizeof(struct hr_undo_entry), 64);
    undo_log->buckets = hr_bump_take(bump, bucket_count, sizeof(uint32_t), 64);
}

void hr_undo_log_add(struct hr_undo_log *undo_log, const struct hr_taken *taken, uint32_t *chain)
{
    hr_assert(hr_undo_log_has_room(undo_log, 1));
    uint32_t number = undo_log->free;
    if (number != 0) {
        undo_log->free = undo_log->all[number].next;
        undo_log->free_count--;
    } else {
        number = undo_log->fresh++;
    }
    undo_log->all[number].taken = *taken;
    undo_log->all[number].next = *chain;
    *chain = number;
}

void hr_undo_log_drop(struct hr_undo_log *undo_log, uint32_t *chain)
{
    while (*chain != 0) {
        uint32_t number = *chain;
        hr_assert(hr_undo_log_of(undo_log, undo_log->all[number].taken.counter) != number);
        *chain = undo_log->all[number].next;
        undo_log->all[number].next = undo_log->free;
        undo_log->free = number;
        undo_log->free_count++;
    }
}

/* --- index by counter --- */

/* The link that points to the counter's newest entry, or the null link at the end of its bucket. */
static uint32_t *place_of(const struct hr_undo_log *undo_log, struct hr_id128 counter)
{
    uint32_t *place = &undo_log->buckets[counter.lo & undo_log->bucket_mask];
    while (*place != 0 && !hr_id128_equal(undo_log->all[*place].taken.counter, counter)) {
        place = &undo_log->all[*place].chain;
    }
    return place;
}

uint32_t hr_undo_log_of(const struct hr_undo_log *undo_log, struct hr_id128 counter)
{
    return *place_of(undo_log, counter);
}

uint64_t hr_undo_log_units(const struct hr_undo_log *undo_log, struct hr_id128 counter)
{
    uint64_t units = 0;
    uint32_t number = hr_undo_log_of(undo_log, counter);
    for (; number != 0 && units < HR_COST_MAX; number = undo_log->all[number].older) {
        units += undo_log->all[number].taken.cost;
    }
    return hr_min(units, HR_COST_MAX);
}

void hr_undo_log_index(struct hr_undo_log *undo_log, uint32_t chain, uint32_t owner)
{
    for (uint32_t number = chain; number != 0; number = undo_log->all[number].next) {
        struct hr_undo_entry *one = &undo_log->all[number];
        uint32_t *place = place_of(undo_log, one->taken.counter);
        one->owner = owner;
        one->newer = 0;
        one->older = *place;
        one->chain = 0;
        one->given = one->given_aside = one->older != 0 ? undo_log->all[one->older].given : (struct hr_u128){0};
        if (one->older != 0) {
            undo_log->all[one->older].newer = number;
            one->chain = undo_log->all[one->older].chain;
        }
        *place = number;
    }
}

void hr_undo_log_unindex(struct hr_undo_log *undo_log, uint32_t chain)
{
    for (uint32_t number = chain; number != 0; number = undo_log->all[number].next) {
        const struct hr_undo_entry *one = &undo_log->all[number];
        hr_assert(one->newer != 0 ? undo_log->all[one->newer].older == number
                                  : *place_of(undo_log, one->taken.counter) == number);
        if (one->newer != 0) {
            undo_log->all[one->newer].older = one->older;
        } else if (one->older != 0) {
            *place_of(undo_log, one->taken.counter) = one->older;
            undo_log->all[one->older].chain = one->chain;
            undo_log->all[one->older].given = one->given;
        } else {
            *place_of(undo_log, one->taken.counter) = one->chain;
        }
        if (one->older != 0) {
            undo_log->all[one->older].newer = one->newer;
        }
    }
}

void hr_undo_log_postpone(struct hr_undo_log *undo_log, uint32_t chain, uint32_t delay_ms, struct hr_limiter *limiter,
                          struct hr_now now)
{
    for (uint32_t number = chain; number != 0; number = undo_log->all[number].next) {
        const struct hr_taken *taken = &undo_log->all[number].taken;
        hr_limiter_postpone(limiter, taken, delay_ms, now);
        uint32_t other = (taken->options & HR_TERM_WAITS) != 0 ? hr_undo_log_of(undo_log, taken->counter) : 0;
        for (; other != 0; other = undo_log->all[other].older) { /* as if it had drained long ago */
            undo_log->all[other].taken.before = (struct hr_u128){0};
            undo_log->all[other].taken.mark = 0;
        }
    }
}

/* --- undo --- */

static struct hr_u128 wrapping_add(struct hr_u128 a, struct hr_u128 b)
{
    return (struct hr_u128){.hi = a.hi + b.hi + (a.lo + b.lo < a.lo), .lo = a.lo + b.lo};
}

static struct hr_u128 wrapping_sub(struct hr_u128 a, struct hr_u128 b)
{
    return (struct hr_u128){.hi = a.hi - b.hi - (a.lo < b.lo), .lo = a.lo - b.lo};
}

/* Undoing an entry affects only newer ones, and the oldest is usually undone first. So one addition to `given` adjusts
 * all entries, and `given_aside` then exempts the few older ones. */
void hr_undo_log_give_back(struct hr_undo_log *undo_log, uint32_t number, struct hr_limiter *limiter, struct hr_now now)
{
    struct hr_undo_entry *one = &undo_log->all[number],
                         *last = &undo_log->all[hr_undo_log_of(undo_log, one->taken.counter)];
    hr_assert(last != undo_log->all); /* the entry is indexed */
    one->taken.before = hr_u128_sub_floor(one->taken.before, wrapping_sub(last->given, one->given_aside));
    const struct hr_u128 moved = hr_limiter_give_back(limiter, &one->taken, now);
    if (hr_u128_is_zero(moved)) {
        return;
    }
    last->given = wrapping_add(last->given, moved);
    for (uint32_t passed = 0; one->older != 0 && passed < HR_UNDO_LOG_PASSED_MAX; passed++) {
        one = &undo_log->all[one->older];
        one->given_aside = wrapping_add(one->given_aside, moved);
    }
}
