#include "limiter/loose/queue.h"

#include "base/assert.h"
#include "base/minmax.h"

uint32_t hr_usage_next_bit(const uint64_t *bits, uint32_t from, uint32_t end)
{
    for (; from < end; from = (from / 64 + 1) * 64) {
        const uint64_t word = bits[from / 64] >> (from % 64);
        if (word != 0) {
            return hr_min(from + (uint32_t)__builtin_ctzll(word), end);
        }
    }
    return end;
}

static bool contains(const struct hr_usage_queue *queue, uint32_t index)
{
    return queue->count > 0 && (queue->bits[index / 64] >> (index % 64) & 1) != 0;
}

void hr_usage_queue_add(struct hr_usage_queue *queue, uint32_t index)
{
    queue->count += !contains(queue, index);
    queue->bits[index / 64] |= UINT64_C(1) << (index % 64);
}

void hr_usage_queue_remove(struct hr_usage_queue *queue, uint32_t index)
{
    if (contains(queue, index)) {
        queue->bits[index / 64] &= ~(UINT64_C(1) << (index % 64));
        queue->count--;
    }
}

static void enter_next_segment(struct hr_usage_queue *queue, hr_ns now)
{
    queue->segment = (queue->segment + 1) % HR_QUEUE_SEGMENTS;
    if (queue->frozen > 0) {
        queue->frozen--;
    } else {
        queue->since = hr_max(queue->since, queue->entered_at[queue->segment]);
    }
    queue->entered_at[queue->segment] = now;
}

uint32_t hr_usage_queue_front(struct hr_usage_queue *queue, uint32_t end, hr_ns now)
{
    hr_assert(queue->count > 0);
    queue->cursor = hr_usage_next_bit(queue->bits, queue->cursor, end);
    if (queue->cursor == end) {
        queue->cursor = hr_usage_next_bit(queue->bits, 0, end);
        do {
            enter_next_segment(queue, now);
        } while (queue->segment != 0);
    }
    hr_assert(queue->cursor < end);
    while (queue->segment < (uint64_t)queue->cursor * HR_QUEUE_SEGMENTS / end) {
        enter_next_segment(queue, now);
    }
    return queue->cursor;
}

void hr_usage_queue_pop(struct hr_usage_queue *queue)
{
    hr_assert(contains(queue, queue->cursor));
    hr_usage_queue_remove(queue, queue->cursor++);
}

void hr_usage_queue_skip(struct hr_usage_queue *queue)
{
    hr_assert(contains(queue, queue->cursor));
    queue->cursor++;
    queue->frozen = HR_QUEUE_SEGMENTS;
}
