#include "limiter/decide/queue.h"

/* The masks of a queue's cells. LATEST is how far the last gap can grow: the calls behind it then reach the ends of
 * their windows. USED is how far the calls that are not booked have used the free time. */
#define END UINT64_C(0x7175657565656e64)
#define LATEST (END ^ 1)
#define USED (END ^ 2)
#define GAP_BEGIN(slot) (END ^ ((uint64_t)(slot) + 1) << 1)
#define GAP_END(slot) (GAP_BEGIN(slot) ^ 1)

static const struct hr_u128 none, forever = {UINT64_MAX >> 1, 0};

struct hr_u128 hr_bucket_queue_end(struct hr_bucket_ref bucket)
{
    return hr_u128_max(hr_auxiliary_load(bucket, END), hr_auxiliary_load(bucket, USED));
}

void hr_bucket_queue_load(struct hr_bucket_queue *queue, struct hr_bucket_ref bucket, uint64_t cost)
{
    const struct hr_rule *rule = &bucket.version->rule;
    queue->bucket = bucket;
    queue->end = hr_bucket_queue_end(bucket);
    queue->used = hr_auxiliary_load(bucket, USED);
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
    queue->gaps[queue->count] = (struct hr_gap){hr_auxiliary_load(bucket, END), forever, 0};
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

/* The call is made at `at`, and occupies the free time up to `end`. */
struct place {
    struct hr_u128 at, end;
};

static struct place find_place(const struct hr_bucket_queue *queue, struct hr_u128 from)
{
    const struct hr_u128 least = hr_u128_max(from, queue->used);
    for (const struct hr_gap *first = queue->gaps;; first++) {
        struct hr_u128 left = queue->length, end;
        for (const struct hr_gap *gap = first;; gap++) {
            end = hr_u128_add(hr_u128_max(gap->begin, least), left);
            if (hr_u128_le(end, gap->end)) {
                break;
            }
            left = hr_u128_min(left, hr_u128_sub_floor(end, gap->end));
        }
        const struct hr_u128 at = hr_u128_max(from, hr_u128_sub_floor(end, queue->window));
        if (first == &queue->gaps[queue->count] || hr_u128_le(at, hr_u128_max(first->begin, least))) {
            return (struct place){at, end};
        }
    }
}

struct hr_u128 hr_bucket_queue_find(const struct hr_bucket_queue *queue, struct hr_u128 from)
{
    return find_place(queue, from).at;
}

void hr_bucket_queue_take(struct hr_bucket_queue *queue, struct hr_u128 from)
{
    (void)hr_auxiliary_store(queue->bucket, USED, find_place(queue, from).end);
}

/* Later calls were made within the same round trip, so they can move up. */
struct hr_u128 hr_bucket_queue_undo(struct hr_bucket_queue *queue)
{
    struct hr_u128 used = queue->used, left = queue->length;
    for (uint32_t i = queue->count + 1; i-- > 0 && !hr_u128_is_zero(left);) {
        const struct hr_u128 top = hr_u128_min(used, queue->gaps[i].end);
        const struct hr_u128 freed = hr_u128_min(left, hr_u128_sub_floor(top, queue->gaps[i].begin));
        used = hr_u128_is_zero(freed) ? used : hr_u128_sub_floor(top, freed);
        left = hr_u128_sub_floor(left, freed);
    }
    (void)hr_auxiliary_store(queue->bucket, USED, used);
    return left;
}

static struct hr_gap last_gap(const struct hr_bucket_queue *queue)
{
    return queue->count > 0 ? queue->gaps[queue->count - 1] : (struct hr_gap){0};
}

/* --- booked calls --- */

/* Where the calls behind the last gap can move up to this one, that gap grows. So a large bucket needs few gaps. */
bool hr_bucket_queue_book(struct hr_bucket_queue *queue, struct hr_u128 at, struct hr_u128 level)
{
    const struct hr_u128 free = hr_u128_max(queue->end, level), idle = hr_u128_sub_floor(at, free);
    const bool is_last_booked = hr_u128_le(free, queue->gaps[queue->count].begin);
    struct hr_u128 latest = is_last_booked ? hr_auxiliary_load(queue->bucket, LATEST) : none;
    struct hr_gap gap = last_gap(queue);
    if (!hr_u128_is_zero(idle)) {
        gap.end = hr_u128_add(gap.end, idle);
        if (gap.slot == 0 || !hr_u128_le(gap.end, latest)) {
            gap = (struct hr_gap){free, at, queue->free_slot};
            latest = forever;
        }
        gap.end = gap.slot != 0 && store_gap(queue, gap) ? gap.end : none;
    }
    const struct hr_u128 end = hr_u128_add(hr_u128_max(free, at), queue->length);
    const struct hr_u128 slack = hr_u128_sub_floor(hr_u128_add(at, queue->window), end);
    latest = hr_u128_is_zero(gap.end) ? none : hr_u128_min(latest, hr_u128_add(gap.end, slack));
    return hr_auxiliary_store(queue->bucket, LATEST, latest) && hr_auxiliary_store(queue->bucket, END, end);
}

void hr_bucket_queue_cancel(struct hr_bucket_queue *queue, struct hr_u128 at)
{
    struct hr_u128 end = hr_u128_sub_floor(queue->end, queue->length);
    const struct hr_gap gap = last_gap(queue);
    if (!hr_u128_le(end, at) || hr_u128_le(queue->end, queue->used)) {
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
    const struct hr_u128 left = hr_bucket_queue_undo(queue), end = queue->gaps[queue->count].begin;
    if (queue->count == 0) {
        (void)hr_auxiliary_store(queue->bucket, END, hr_u128_sub_floor(end, left));
    } else {
        (void)hr_auxiliary_store(queue->bucket, GAP_END(queue->gaps[0].slot),
                                 hr_u128_min(end, hr_u128_add(queue->gaps[0].end, left)));
    }
}

bool hr_bucket_queue_clear(struct hr_bucket_ref bucket)
{
    bool had_queue = !hr_u128_is_zero(hr_bucket_queue_end(bucket));
    for (uint64_t i = 0; had_queue && i < 2 * (HR_QUEUE_GAPS_MAX + 2); i++) {
        (void)hr_auxiliary_store(bucket, END ^ i, none);
    }
    return had_queue;
}
