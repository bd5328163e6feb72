#include <stdlib.h>
#include <string.h>

#include "base/minmax.h"
#include "cli/replay/replay.h"

#define US_PER_S 1000000

struct held {
    struct hr_log_entry entry;
    struct held *next; /* in the batch */
    char text[];
};

struct hr_log_order {
    struct held **heap; /* a binary heap, earliest first */
    size_t count, room;
    size_t bytes; /* of the lines in the heap */
    int64_t newest_us, taken_us;
    struct held *batch; /* what is left of the lines of the time taken_us */
    uint64_t batch_count, batch_taken;
    struct held *lent; /* the line of the last take */
};

struct hr_log_order *hr_log_order_new(void)
{
    return calloc(1, sizeof(struct hr_log_order));
}

void hr_log_order_free(struct hr_log_order *order)
{
    if (order == NULL) {
        return;
    }
    while (order->batch != NULL) {
        struct held *next = order->batch->next;
        free(order->batch);
        order->batch = next;
    }
    for (size_t i = 0; i < order->count; i++) {
        free(order->heap[i]);
    }
    free(order->lent);
    free(order->heap);
    free(order);
}

static bool is_before(const struct held *a, const struct held *b)
{
    return a->entry.at_us != b->entry.at_us ? a->entry.at_us < b->entry.at_us : a->entry.number < b->entry.number;
}

static bool grow(struct hr_log_order *order)
{
    size_t room = order->room > 0 ? order->room * 2 : 1024;
    struct held **heap = realloc(order->heap, room * sizeof(struct held *));
    if (heap == NULL) {
        return false;
    }
    order->heap = heap;
    order->room = room;
    return true;
}

bool hr_log_order_put(struct hr_log_order *order, const struct hr_log_entry *entry)
{
    if (order->count == order->room && !grow(order)) {
        return false;
    }
    struct held *held = malloc(sizeof(*held) + entry->text.bytes);
    if (held == NULL) {
        return false;
    }
    held->entry = *entry;
    held->entry.text.at = memcpy(held->text, entry->text.at, entry->text.bytes);
    held->next = NULL;
    size_t at = order->count++;
    for (; at > 0 && is_before(held, order->heap[(at - 1) / 2]); at = (at - 1) / 2) {
        order->heap[at] = order->heap[(at - 1) / 2];
    }
    order->heap[at] = held;
    order->bytes += sizeof(*held) + entry->text.bytes;
    order->newest_us = hr_max(entry->at_us, order->newest_us);
    return true;
}

bool hr_log_order_is_late(const struct hr_log_order *order, int64_t at_us)
{
    return at_us < order->taken_us;
}

static struct held *pop(struct hr_log_order *order)
{
    struct held *first = order->heap[0];
    struct held *last = order->heap[--order->count];
    size_t at = 0;
    for (size_t child = 1; child < order->count; child = 2 * at + 1) {
        child += child + 1 < order->count && is_before(order->heap[child + 1], order->heap[child]);
        if (!is_before(order->heap[child], last)) {
            break;
        }
        order->heap[at] = order->heap[child];
        at = child;
    }
    order->heap[at] = last;
    order->bytes -= sizeof(*first) + first->entry.text.bytes;
    return first;
}

static bool is_due(const struct hr_log_order *order, bool has_ended)
{
    return order->count > 0 && (has_ended || order->bytes > HR_LOG_ORDER_BYTES_MAX ||
                                order->newest_us - order->heap[0]->entry.at_us > HR_LOG_ORDER_WINDOW_US);
}

/* Moves all lines of the earliest time into the batch. */
static void start_batch(struct hr_log_order *order)
{
    int64_t at_us = order->heap[0]->entry.at_us;
    order->taken_us = hr_max(at_us, order->taken_us);
    order->batch_count = order->batch_taken = 0;
    for (struct held **end = &order->batch; order->count > 0 && order->heap[0]->entry.at_us == at_us;
         end = &(*end)->next) {
        *end = pop(order);
        order->batch_count++;
    }
}

bool hr_log_order_take(struct hr_log_order *order, bool has_ended, struct hr_log_entry *ret_entry)
{
    if (order->batch == NULL && is_due(order, has_ended)) {
        start_batch(order);
    }
    if (order->batch == NULL) {
        return false;
    }
    free(order->lent);
    order->lent = order->batch;
    order->batch = order->lent->next;
    *ret_entry = order->lent->entry;
    if (ret_entry->is_whole_second) {
        ret_entry->at_us += (int64_t)(order->batch_taken * US_PER_S / order->batch_count);
    }
    order->batch_taken++;
    return true;
}
