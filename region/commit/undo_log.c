#include "region/commit/undo_log.h"

void hr_undo_log_init(struct hr_undo_log *takings, uint32_t count, struct hr_bump *bump)
{
    uint32_t bucket_count = 64;
    while (bucket_count < count) {
        bucket_count *= 2;
    }
    *takings = (struct hr_undo_log){.count = count, .fresh = 1, .bucket_mask = bucket_count - 1};
    takings->all = hr_bump_take(bump, count, sizeof(struct hr_undo_entry), 64);
    takings->buckets = hr_bump_take(bump, bucket_count, sizeof(uint32_t), 64);
}

bool hr_undo_log_add(struct hr_undo_log *takings, const struct hr_taken *taken, uint32_t *chain)
{
    uint32_t number = takings->free;
    if (number != 0) {
        takings->free = takings->all[number].next;
        takings->free_count--;
    } else if (takings->fresh < takings->count) {
        number = takings->fresh++;
    } else {
        return false;
    }
    takings->all[number].taken = *taken;
    takings->all[number].next = *chain;
    *chain = number;
    return true;
}

void hr_undo_log_drop(struct hr_undo_log *takings, uint32_t *chain)
{
    while (*chain != 0) {
        uint32_t number = *chain;
        *chain = takings->all[number].next;
        takings->all[number].next = takings->free;
        takings->free = number;
        takings->free_count++;
    }
}

/* --- by counter --- */

/* Where the number of the counter's last one stands, or would. */
static uint32_t *place_of(const struct hr_undo_log *takings, struct hr_id128 counter)
{
    uint32_t *place = &takings->buckets[counter.lo & takings->bucket_mask];
    while (*place != 0 && !hr_id128_equal(takings->all[*place].taken.counter, counter)) {
        place = &takings->all[*place].chain;
    }
    return place;
}

uint32_t hr_undo_log_of(const struct hr_undo_log *takings, struct hr_id128 counter)
{
    return *place_of(takings, counter);
}

void hr_undo_log_file(struct hr_undo_log *takings, uint32_t chain, uint32_t owner)
{
    for (uint32_t number = chain; number != 0; number = takings->all[number].next) {
        struct hr_undo_entry *one = &takings->all[number];
        uint32_t *place = place_of(takings, one->taken.counter);
        one->owner = owner;
        one->newer = 0;
        one->older = *place;
        one->chain = 0;
        one->given = one->given_aside = one->older != 0 ? takings->all[one->older].given : (struct hr_u128){0};
        if (one->older != 0) {
            takings->all[one->older].newer = number;
            one->chain = takings->all[one->older].chain;
        }
        *place = number;
    }
}

void hr_undo_log_unfile(struct hr_undo_log *takings, uint32_t chain)
{
    for (uint32_t number = chain; number != 0; number = takings->all[number].next) {
        const struct hr_undo_entry *one = &takings->all[number];
        if (one->newer != 0) {
            takings->all[one->newer].older = one->older;
        } else if (one->older != 0) {
            *place_of(takings, one->taken.counter) = one->older;
            takings->all[one->older].chain = one->chain;
            takings->all[one->older].given = one->given;
        } else {
            *place_of(takings, one->taken.counter) = one->chain;
        }
        if (one->older != 0) {
            takings->all[one->older].newer = one->newer;
        }
    }
}

/* --- giving back --- */

static struct hr_u128 wrapping_add(struct hr_u128 a, struct hr_u128 b)
{
    return (struct hr_u128){.hi = a.hi + b.hi + (a.lo + b.lo < a.lo), .lo = a.lo + b.lo};
}

static struct hr_u128 wrapping_sub(struct hr_u128 a, struct hr_u128 b)
{
    return (struct hr_u128){.hi = a.hi - b.hi - (a.lo < b.lo), .lo = a.lo - b.lo};
}

/* Mostly the oldest goes first. So all move up at once, by the sum, and the few before it are set back. */
void hr_undo_log_give_back(struct hr_undo_log *takings, uint32_t number, struct hr_limiter *limiter, struct hr_now now)
{
    struct hr_undo_entry *one = &takings->all[number],
                         *last = &takings->all[hr_undo_log_of(takings, one->taken.counter)];
    one->taken.before = hr_u128_sub_floor(one->taken.before, wrapping_sub(last->given, one->given_aside));
    const struct hr_u128 moved = hr_limiter_give_back(limiter, &one->taken, now);
    if (hr_u128_is_zero(moved)) {
        return;
    }
    last->given = wrapping_add(last->given, moved);
    for (uint32_t passed = 0; one->older != 0 && passed < HR_UNDO_LOG_PASSED_MAX; passed++) {
        one = &takings->all[one->older];
        one->given_aside = wrapping_add(one->given_aside, moved);
    }
}
