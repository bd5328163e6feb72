#include "node/net/answer_queue.h"

#include <stdlib.h>
#include <string.h>

struct hr_early_answer {
    struct hr_early_answer *next;
    uint32_t ticket;
    size_t bytes;
    char text[];
};

static struct hr_early_answer *copy_parts(struct hr_channel *channel, const struct hr_span *parts, uint32_t count)
{
    size_t bytes = 0;
    for (uint32_t i = 0; i < count; i++) {
        bytes += parts[i].bytes;
    }
    struct hr_early_answer *answer =
        hr_channel_reserve(channel, (ptrdiff_t)bytes) ? malloc(sizeof(*answer) + bytes) : NULL;
    if (answer == NULL) {
        return NULL;
    }
    answer->bytes = 0;
    for (uint32_t i = 0; i < count; i++) {
        if (parts[i].bytes > 0) {
            memcpy(answer->text + answer->bytes, parts[i].at, parts[i].bytes);
            answer->bytes += parts[i].bytes;
        }
    }
    return answer;
}

static bool is_before(const struct hr_answer_queue *queue, const struct hr_early_answer *answer, uint32_t ticket)
{
    return answer->ticket - queue->due < ticket - queue->due;
}

/* Tries the end of the list first: most answers come in order, behind one that waits for another node. */
static void insert(struct hr_answer_queue *queue, struct hr_early_answer *answer)
{
    bool is_last = queue->early != NULL && is_before(queue, queue->last, answer->ticket);
    struct hr_early_answer **place = is_last ? &queue->last->next : &queue->early;
    while (*place != NULL && is_before(queue, *place, answer->ticket)) {
        place = &(*place)->next;
    }
    answer->next = *place;
    *place = answer;
    if (answer->next == NULL) {
        queue->last = answer;
    }
}

static void write_due(struct hr_answer_queue *queue, struct hr_channel *channel)
{
    while (queue->early != NULL && queue->early->ticket == queue->due) {
        struct hr_early_answer *answer = queue->early;
        queue->early = answer->next;
        queue->due++;
        hr_channel_write(channel, (struct hr_span){answer->text, answer->bytes});
        (void)hr_channel_reserve(channel, -(ptrdiff_t)answer->bytes); /* releasing never fails */
        free(answer);
    }
}

void hr_answer_queue_put(struct hr_answer_queue *queue, struct hr_channel *channel, uint32_t ticket,
                         const struct hr_span *parts, uint32_t count)
{
    hr_assert(ticket - queue->due < queue->next - queue->due);
    if (ticket == queue->due) {
        for (uint32_t i = 0; i < count; i++) {
            hr_channel_write(channel, parts[i]);
        }
        queue->due++;
        write_due(queue, channel);
        return;
    }
    struct hr_early_answer *answer = copy_parts(channel, parts, count);
    if (answer == NULL) {
        hr_channel_end(channel);
        return;
    }
    answer->ticket = ticket;
    insert(queue, answer);
}

void hr_answer_queue_deinit(struct hr_answer_queue *queue)
{
    while (queue->early != NULL) {
        struct hr_early_answer *answer = queue->early;
        queue->early = answer->next;
        free(answer);
    }
}
