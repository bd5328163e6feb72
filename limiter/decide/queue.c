#include "limiter/decide/queue.h"

/* The masks of a queue's cells. LATEST is how far the last gap can grow: the calls behind it then reach the ends of
 * their windows. */
#define END UINT64_C(0x7175657565656e64)
#define LATEST (END ^ 1)
#define GAP_BEGIN(slot) (END ^ (uint64_t)(slot) << 1)
#define GAP_END(slot) (GAP_BEGIN(slot) ^ 1)

static const struct hr_u128 none, forever = {UINT64_MAX >> 1, 0};

struct hr_u128 hr_bucket_queue_end(struct hr_bucket_ref bucket)
{
    return hr_auxiliary_load(bucket, END);
}

void hr_bucket_queue_load(struct hr_bucket_queue *queue, struct hr_bucket_ref bucket, uint64_t cost)
{
    const struct hr_rule *rule = &bucket.version->rule;
    queue->bucket = bucket;
    queue->end = hr_bucket_queue_end(bucket);
    queue->length = hr_bucket_length(bucket, cost);
    queue->window = hr_bucket_length(bucket, hr_algorithm_delays(rule->algorithm) ? cost : rule->capacity);
    queue->count = 0;
    queue->free_slot = hr_u128_is_zero(queue->end);
    for (uint8_t slot = HR_QUEUE_GAPS_MAX; slot > 0 && !hr_u128_is_zero(queue->end); slot--) {
        const struct hr_u128 end = hr_auxiliary_load(bucket, GAP_END(slot));
        if (hr_u128_is_zero(end)) {
            queue->free_slot = slot;
            continue;
        }
        uint32_t at = queue->count++;
        for (; at > 0 && hr_u128_le(end, queue->gaps[at - 1].end); at--) {
            queue->gaps[at] = queue->gaps[at - 1];
        }
        queue->gaps[at] = (struct hr_gap){hr_auxiliary_load(bucket, GAP_BEGIN(slot)), end, slot};
    }
    queue->gaps[queue->count] = (struct hr_gap){queue->end, forever, HR_QUEUE_GAPS_MAX + 1};
}

static bool store_gap(const struct hr_bucket_queue *queue, struct hr_gap gap)
{
    return hr_auxiliary_store(queue->bucket, GAP_BEGIN(gap.slot), gap.begin) &&
           hr_auxiliary_store(queue->bucket, GAP_END(gap.slot), gap.end);
}

struct hr_u128 hr_bucket_queue_turn(const struct hr_bucket_queue *queue)
{
    return hr_u128_sub_floor(hr_u128_add(queue->end, queue->length), queue->window);
}

/* --- calls that are not booked --- */

/* The call occupies the free time from gaps[first] up to `end`, which is in gaps[last]. */
struct place {
    uint32_t first, last;
    struct hr_u128 at, end;
};

static struct place find_place(const struct hr_bucket_queue *queue, struct hr_u128 from)
{
    for (struct place place = {0};; place.first++) {
        struct hr_u128 left = queue->length;
        for (place.last = place.first;; place.last++) {
            const struct hr_gap *gap = &queue->gaps[place.last];
            place.end = hr_u128_add(hr_u128_max(gap->begin, from), left);
            if (hr_u128_le(place.end, gap->end)) {
                break;
            }
            left = hr_u128_min(left, hr_u128_sub_floor(place.end, gap->end));
        }
        place.at = hr_u128_max(from, hr_u128_sub_floor(place.end, queue->window));
        if (place.first == queue->count || hr_u128_le(place.at, hr_u128_max(queue->gaps[place.first].begin, from))) {
            return place;
        }
    }
}

struct hr_u128 hr_bucket_queue_find(const struct hr_bucket_queue *queue, struct hr_u128 from)
{
    return find_place(queue, from).at;
}

/* Moves the end behind a call that is made at `at`. `gap_end` is that of the last gap. */
static bool move_end(const struct hr_bucket_queue *queue, struct hr_u128 end, struct hr_u128 at, struct hr_u128 gap_end,
                     struct hr_u128 latest)
{
    const struct hr_u128 slack = hr_u128_sub_floor(hr_u128_add(at, queue->window), end);
    latest = hr_u128_is_zero(gap_end) ? none : hr_u128_min(latest, hr_u128_add(gap_end, slack));
    return hr_auxiliary_store(queue->bucket, LATEST, latest) && hr_auxiliary_store(queue->bucket, END, end);
}

static struct hr_gap last_gap(const struct hr_bucket_queue *queue)
{
    return queue->count > 0 ? queue->gaps[queue->count - 1] : (struct hr_gap){0};
}

uint8_t hr_bucket_queue_take(struct hr_bucket_queue *queue, struct hr_u128 from)
{
    const struct place place = find_place(queue, from);
    bool is_split = false;
    for (uint32_t i = place.first; i <= place.last && i < queue->count; i++) {
        const struct hr_gap *gap = &queue->gaps[i];
        is_split |= i < place.last && !hr_u128_le(gap->end, hr_u128_max(gap->begin, from));
        if (!hr_auxiliary_store(queue->bucket, GAP_BEGIN(gap->slot), i < place.last ? gap->end : place.end)) {
            (void)hr_auxiliary_store(queue->bucket, GAP_END(gap->slot), none);
        }
    }
    if (place.last == queue->count) {
        (void)move_end(queue, place.end, place.at, last_gap(queue).end, hr_auxiliary_load(queue->bucket, LATEST));
    }
    return is_split ? 0 : queue->gaps[place.last].slot;
}

/* Later calls in that gap were made within the same round trip, so they can move up. At the end, they may be booked. */
void hr_bucket_queue_undo(struct hr_bucket_queue *queue, uint8_t slot)
{
    const bool is_gap = slot <= HR_QUEUE_GAPS_MAX;
    const uint64_t mask = is_gap ? GAP_BEGIN(slot) : END;
    const struct hr_u128 value = hr_auxiliary_load(queue->bucket, mask);
    if (is_gap || hr_u128_le(value, queue->window)) {
        (void)hr_auxiliary_store(queue->bucket, mask, hr_u128_sub_floor(value, queue->length));
    }
}

/* --- booked calls --- */

/* Where the calls behind the last gap can move up to this one, that gap grows. So a large bucket needs few gaps. */
bool hr_bucket_queue_book(struct hr_bucket_queue *queue, struct hr_u128 at, struct hr_u128 level)
{
    const struct hr_u128 free = hr_u128_max(queue->end, level), idle = hr_u128_sub_floor(at, free);
    struct hr_u128 latest = hr_u128_le(level, queue->end) ? hr_auxiliary_load(queue->bucket, LATEST) : none;
    struct hr_gap gap = last_gap(queue);
    if (!hr_u128_is_zero(idle)) {
        gap.end = hr_u128_add(gap.end, idle);
        if (gap.slot == 0 || !hr_u128_le(gap.end, latest)) {
            gap = (struct hr_gap){free, at, queue->free_slot};
            latest = forever;
        }
        gap.end = gap.slot != 0 && store_gap(queue, gap) ? gap.end : none;
    }
    return move_end(queue, hr_u128_add(hr_u128_max(free, at), queue->length), at, gap.end, latest);
}

void hr_bucket_queue_cancel(struct hr_bucket_queue *queue, struct hr_u128 at)
{
    struct hr_u128 end = hr_u128_sub_floor(queue->end, queue->length);
    const struct hr_gap gap = last_gap(queue);
    if (!hr_u128_le(end, at)) {
        return;
    }
    if (gap.slot != 0 && hr_u128_le(end, gap.end)) {
        end = gap.begin;
        (void)store_gap(queue, (struct hr_gap){.slot = gap.slot});
        (void)hr_auxiliary_store(queue->bucket, LATEST, none);
    }
    (void)hr_auxiliary_store(queue->bucket, END, end);
}

void hr_bucket_queue_refund(struct hr_bucket_queue *queue)
{
    struct hr_gap gap = queue->gaps[0];
    if (queue->count == 0) {
        (void)hr_auxiliary_store(queue->bucket, END, hr_u128_sub_floor(queue->end, queue->length));
        return;
    }
    gap.end = hr_u128_min(queue->end, hr_u128_add(gap.end, hr_u128_sub_floor(queue->length, gap.begin)));
    gap.begin = hr_u128_sub_floor(gap.begin, queue->length);
    (void)store_gap(queue, gap);
}

bool hr_bucket_queue_clear(struct hr_bucket_ref bucket)
{
    bool had_queue = !hr_u128_is_zero(hr_bucket_queue_end(bucket));
    for (uint64_t i = 0; had_queue && i < 2 * (HR_QUEUE_GAPS_MAX + 1); i++) {
        (void)hr_auxiliary_store(bucket, END ^ i, none);
    }
    return had_queue;
}
