#include "chaos/world/queue.h"

#include <stdlib.h>
#include <string.h>

#include "base/u128.h"

#define ROOM_FIRST 256

/* Both keys as one number, which is compared without a branch: nobody can guess which of two events is the earlier. */
static hr_u128_wide key_of(const struct hr_sim_event *event)
{
    return (hr_u128_wide)(uint64_t)event->at << 64 | event->order; /* no time is below 0 */
}

static bool is_before(const struct hr_sim_event *a, const struct hr_sim_event *b)
{
    return key_of(a) < key_of(b);
}

/* Room for half of what is near, and one more. */
static bool make_room(struct hr_queue *queue)
{
    if (queue->room - queue->count > HR_QUEUE_NEAR / 2) {
        return true;
    }
    uint32_t room = queue->room == 0 ? ROOM_FIRST : queue->room * 2;
    struct hr_sim_event *heap = queue->room > UINT32_MAX / 2 ? NULL : reallocarray(queue->heap, room, sizeof(*heap));
    if (heap == NULL) {
        return false;
    }
    queue->heap = heap;
    queue->room = room;
    return true;
}

static void put_far(struct hr_queue *queue, struct hr_sim_event event)
{
    uint32_t at = queue->count++;
    while (at > 0 && is_before(&event, &queue->heap[(at - 1) / 2])) {
        queue->heap[at] = queue->heap[(at - 1) / 2];
        at = (at - 1) / 2;
    }
    queue->heap[at] = event;
}

/* Finds the place of `last` from the top down, moving the earlier child up at each level. */
static void sift_down(struct hr_queue *queue, struct hr_sim_event last)
{
    uint32_t at = 0;
    for (uint32_t child = 1; child < queue->count; child = 2 * at + 1) {
        if (child + 1 < queue->count) {
            child += is_before(&queue->heap[child + 1], &queue->heap[child]);
        }
        if (!is_before(&queue->heap[child], &last)) {
            break;
        }
        queue->heap[at] = queue->heap[child];
        at = child;
    }
    queue->heap[at] = last;
}

static struct hr_sim_event take_far(struct hr_queue *queue)
{
    const struct hr_sim_event first = queue->heap[0];
    queue->count--;
    if (queue->count > 0) {
        sift_down(queue, queue->heap[queue->count]);
    }
    return first;
}

/* The later half of what is near goes to the heap. */
static void thin_out(struct hr_queue *queue)
{
    for (uint32_t i = 0; i < HR_QUEUE_NEAR / 2; i++) {
        put_far(queue, queue->near[i]);
    }
    queue->near_count = HR_QUEUE_NEAR / 2;
    memcpy(queue->near, queue->near + HR_QUEUE_NEAR / 2, HR_QUEUE_NEAR / 2 * sizeof(queue->near[0]));
}

/* It is the latest of its instant, as it was put last. */
static void put_near(struct hr_queue *queue, const struct hr_sim_event *event)
{
    uint32_t at = queue->near_count++;
    for (; at > 0 && queue->near[at - 1].at <= event->at; at--) {
        queue->near[at] = queue->near[at - 1];
    }
    queue->near[at] = *event;
}

enum hr_err hr_queue_put(struct hr_queue *queue, struct hr_sim_event event)
{
    if (!make_room(queue)) {
        return HR_E_MEMORY;
    }
    event.order = queue->order++;
    if (queue->near_count == HR_QUEUE_NEAR) {
        thin_out(queue);
    }
    if (queue->count > 0 && event.at >= queue->near[0].at) {
        put_far(queue, event);
    } else {
        put_near(queue, &event);
    }
    return HR_OK;
}

/* The heap's earliest, so many that it is seldom asked. */
static void refill(struct hr_queue *queue)
{
    uint32_t count = queue->count < HR_QUEUE_NEAR / 2 ? queue->count : HR_QUEUE_NEAR / 2;
    for (queue->near_count = count; count > 0; count--) {
        queue->near[count - 1] = take_far(queue);
    }
}

bool hr_queue_take(struct hr_queue *queue, struct hr_sim_event *ret_event)
{
    if (queue->near_count == 0) {
        return false;
    }
    *ret_event = queue->near[--queue->near_count];
    if (queue->near_count == 0 && queue->count > 0) {
        refill(queue);
    }
    return true;
}

void hr_queue_deinit(struct hr_queue *queue)
{
    free(queue->heap);
    *queue = (struct hr_queue){0};
}
