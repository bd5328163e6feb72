#include "limiter/decide/queue.h"

/* The masks of a queue's cells. USED is how far the calls that are not booked have used the free time. LAST is the time
 * of the last delayed call. No gap of a page ends after its PAGE_END. */
#define END UINT64_C(0x7175657565656e64)
#define USED (END ^ 1)
#define FOLLOWED (END ^ 2)
#define LAST (END ^ 3)
#define PAGE_END (END ^ 4)
#define GAP_BEGIN (END ^ 5)
#define GAP_END (END ^ 6)
#define GAP_LATEST (END ^ 7)

static const struct hr_u128 none, forever = {UINT64_MAX >> 1, 0};

/* For the cells of a gap or a page. They differ in id.hi, because the table searches equal ones one by one. */
static struct hr_bucket_ref numbered(struct hr_bucket_ref bucket, uint32_t number)
{
    bucket.id.hi ^= number + 1;
    return bucket;
}

static uint32_t page_of(uint16_t slot)
{
    return (slot - 1U) / HR_QUEUE_PAGE_GAPS;
}

struct hr_u128 hr_bucket_queue_end(struct hr_bucket_ref bucket)
{
    return hr_u128_max(hr_auxiliary_load(bucket, END), hr_auxiliary_load(bucket, USED));
}

/* Adds the gaps of a page, in order. Returns a free slot of it, or 0. */
static uint16_t load_page(struct hr_bucket_queue *queue, uint32_t page)
{
    uint16_t free_slot = 0;
    for (uint32_t slot = page * HR_QUEUE_PAGE_GAPS + 1; slot <= (page + 1) * HR_QUEUE_PAGE_GAPS; slot++) {
        const struct hr_u128 end = hr_auxiliary_load(numbered(queue->bucket, slot), GAP_END);
        if (hr_u128_is_zero(end)) {
            if (free_slot == 0) {
                free_slot = (uint16_t)slot;
            }
            continue;
        }
        uint32_t at = queue->count++;
        for (; at > 0 && hr_u128_le(end, queue->gaps[at - 1].end); at--) {
            queue->gaps[at] = queue->gaps[at - 1];
        }
        queue->gaps[at] = (struct hr_gap){hr_auxiliary_load(numbered(queue->bucket, slot), GAP_BEGIN), end,
                                          hr_auxiliary_load(numbered(queue->bucket, slot), GAP_LATEST), (uint16_t)slot};
    }
    return free_slot;
}

/* Pages are filled one after the other, so their ends give their order. The call needs none that ends before `from`. */
static void load_pages(struct hr_bucket_queue *queue, struct hr_u128 from)
{
    struct hr_gap pages[HR_QUEUE_PAGES];
    uint32_t count = 0, loaded = 0;
    queue->free_slot = 0;
    for (uint16_t page = HR_QUEUE_PAGES; page-- > 0;) {
        const struct hr_u128 end = hr_auxiliary_load(numbered(queue->bucket, page), PAGE_END);
        if (hr_u128_is_zero(end)) {
            queue->free_slot = (uint16_t)(page * HR_QUEUE_PAGE_GAPS + 1);
            continue;
        }
        uint32_t at = count++;
        for (; at > 0 && hr_u128_le(end, pages[at - 1].end); at--) {
            pages[at] = pages[at - 1];
        }
        pages[at] = (struct hr_gap){.end = end, .slot = page};
    }
    for (uint32_t i = 0; i + 1 < count && loaded + 1 < HR_QUEUE_PAGES_LOADED; i++) {
        if (hr_u128_le(from, pages[i].end)) {
            (void)load_page(queue, pages[i].slot);
            loaded++;
        }
    }
    const uint16_t slot = count > 0 ? load_page(queue, pages[count - 1].slot) : 0;
    if (slot != 0) {
        queue->free_slot = slot;
    }
    queue->first_page_end = count > 0 ? pages[0].end : none;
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
    queue->free_slot = 1;
    if (!hr_u128_is_zero(queue->end)) {
        const struct hr_u128 level = hr_algorithm_delays(rule->algorithm) ? hr_auxiliary_load(bucket, 0) : none;
        load_pages(queue, hr_u128_max(queue->used, hr_u128_sub_floor(level, queue->length)));
    }
    queue->gaps[queue->count] = (struct hr_gap){hr_auxiliary_load(bucket, END), forever, none, 0};
}

static bool store_gap(const struct hr_bucket_queue *queue, struct hr_gap gap)
{
    struct hr_u128 page_end = gap.end;
    for (const struct hr_gap *other = queue->gaps; other < queue->gaps + queue->count; other++) {
        bool is_beside = other->slot != gap.slot && page_of(other->slot) == page_of(gap.slot);
        if (is_beside) {
            page_end = hr_u128_max(page_end, other->end);
        }
    }
    return hr_auxiliary_store(numbered(queue->bucket, page_of(gap.slot)), PAGE_END, page_end) &&
           hr_auxiliary_store(numbered(queue->bucket, gap.slot), GAP_BEGIN, gap.begin) &&
           hr_auxiliary_store(numbered(queue->bucket, gap.slot), GAP_LATEST, gap.latest) &&
           hr_auxiliary_store(numbered(queue->bucket, gap.slot), GAP_END, gap.end);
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

/* The earliest time for a call that occupies a gap up to `end`. If it is made before the booked calls in front of that
 * gap, it can swap places with them, as far as their windows allow. */
static struct hr_u128 time_for(const struct hr_bucket_queue *queue, const struct hr_gap *gap, struct hr_u128 end,
                               struct hr_u128 from)
{
    if (gap > queue->gaps) {
        const struct hr_u128 swapped = hr_u128_add(gap[-1].end, hr_u128_sub_floor(end, gap->begin));
        const struct hr_u128 at = hr_u128_max(from, hr_u128_sub_floor(swapped, queue->window));
        if (hr_u128_le(swapped, gap[-1].latest) && !hr_u128_le(gap[-1].end, at) && hr_u128_le(swapped, end)) {
            return at;
        }
    }
    return hr_u128_max(from, hr_u128_sub_floor(end, queue->window));
}

static struct place find_place(const struct hr_bucket_queue *queue, struct hr_u128 from)
{
    const struct hr_u128 least = hr_u128_max(from, queue->used);
    for (const struct hr_gap *first = queue->gaps;; first++) {
        struct hr_u128 left = queue->length, end;
        const struct hr_gap *gap = first;
        for (;; gap++) {
            end = hr_u128_add(hr_u128_max(gap->begin, least), left);
            if (hr_u128_le(end, gap->end)) {
                break;
            }
            left = hr_u128_min(left, hr_u128_sub_floor(end, gap->end));
        }
        const struct hr_u128 at = time_for(queue, gap, end, from);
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
        if (!hr_u128_is_zero(freed)) {
            used = hr_u128_sub_floor(top, freed);
        }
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
    const struct hr_u128 end = hr_u128_add(hr_u128_max(free, at), queue->length);
    const struct hr_u128 slack = hr_u128_sub_floor(hr_u128_add(at, queue->window), end);
    struct hr_gap gap = last_gap(queue);
    if (gap.slot != 0 && !hr_u128_le(free, queue->gaps[queue->count].begin)) { /* other calls are behind it too */
        gap.latest = none;
        (void)store_gap(queue, gap);
    }
    gap.end = hr_u128_add(gap.end, idle);
    if (!hr_u128_is_zero(idle) && !hr_u128_le(gap.end, gap.latest)) {
        gap = (struct hr_gap){free, at, forever, queue->free_slot};
    }
    gap.latest = hr_u128_min(gap.latest, hr_u128_add(gap.end, slack));
    if (gap.slot != 0) {
        (void)store_gap(queue, gap);
    }
    return hr_auxiliary_store(queue->bucket, END, end);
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
    }
    (void)hr_auxiliary_store(queue->bucket, END, end);
}

struct hr_u128 hr_bucket_queue_followed(struct hr_bucket_ref bucket)
{
    return hr_auxiliary_load(bucket, FOLLOWED);
}

/* The level alone may be a debt that nobody waits for, and LAST alone may be a call that was cancelled. */
void hr_bucket_queue_follow(const struct hr_bucket_queue *queue, struct hr_u128 at, struct hr_u128 level)
{
    const struct hr_u128 booked = hr_u128_sub_floor(queue->gaps[queue->count].begin, queue->length);
    const struct hr_u128 ahead = hr_u128_max(booked, hr_u128_sub_floor(level, queue->window));
    const struct hr_u128 last = hr_auxiliary_load(queue->bucket, LAST);
    (void)hr_auxiliary_store(queue->bucket, FOLLOWED, hr_u128_min(ahead, last));
    (void)hr_auxiliary_store(queue->bucket, LAST, hr_u128_max(at, last));
}

struct hr_u128 hr_bucket_queue_booked(const struct hr_bucket_queue *queue)
{
    struct hr_u128 booked = queue->gaps[queue->count].begin;
    for (const struct hr_gap *gap = queue->gaps; gap < queue->gaps + queue->count; gap++) {
        booked = hr_u128_sub_floor(booked, hr_u128_sub_floor(gap->end, gap->begin));
    }
    return booked;
}

void hr_bucket_queue_refund(struct hr_bucket_queue *queue)
{
    const struct hr_u128 left = hr_bucket_queue_undo(queue), end = queue->gaps[queue->count].begin;
    if (queue->count == 0) {
        (void)hr_auxiliary_store(queue->bucket, END, hr_u128_sub_floor(end, left));
    } else {
        struct hr_gap gap = queue->gaps[0];
        gap.end = hr_u128_min(end, hr_u128_add(gap.end, left));
        (void)store_gap(queue, gap);
    }
}

bool hr_bucket_queue_clear(struct hr_bucket_ref bucket)
{
    bool had_queue = !hr_u128_is_zero(hr_bucket_queue_end(bucket));
    const struct hr_bucket_queue empty = {.bucket = bucket};
    for (uint32_t slot = 1; had_queue && slot <= HR_QUEUE_PAGES * HR_QUEUE_PAGE_GAPS; slot++) {
        (void)store_gap(&empty, (struct hr_gap){.slot = (uint16_t)slot});
    }
    static const uint64_t masks[] = {END, USED, FOLLOWED, LAST};
    for (size_t i = 0; i < sizeof(masks) / sizeof(masks[0]); i++) {
        (void)hr_auxiliary_store(bucket, masks[i], none);
    }
    return had_queue;
}
