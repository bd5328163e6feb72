/* Answer queue: writes a connection's answers in the order of its requests, as HTTP/1.1 and RESP require, although the
 * core answers in any order. An answer whose turn it is goes straight to the channel; only early ones are copied.
 *
 * Thread: the connection's. Memory: zero-filled is empty; the heap for early answers, counted by hr_channel_reserve. */
#ifndef HR_NODE_NET_ANSWER_QUEUE_H
#define HR_NODE_NET_ANSWER_QUEUE_H

#include <stdint.h>

#include "base/assert.h"
#include "base/span.h"
#include "node/net/codec.h"

/* Requests that may be open at once. `ticket % HR_ANSWER_QUEUE_MAX` is unique among them. */
#define HR_ANSWER_QUEUE_MAX 128U

struct hr_early_answer;

struct hr_answer_queue {
    uint32_t next, due;            /* tickets: the next to be taken, and to be written. They wrap around */
    struct hr_early_answer *early; /* in the order of their tickets */
    struct hr_early_answer *last;
};

/* True if the answers of all tickets have been written. */
static inline bool hr_answer_queue_is_empty(const struct hr_answer_queue *queue)
{
    return queue->next == queue->due;
}

/* The place of the next request's answer. */
static inline uint32_t hr_answer_queue_take(struct hr_answer_queue *queue)
{
    hr_assert(queue->next - queue->due < HR_ANSWER_QUEUE_MAX);
    return queue->next++;
}

/* The whole answer for a ticket, in `count` parts; once for each ticket. Without memory it ends the channel. */
void hr_answer_queue_put(struct hr_answer_queue *queue, struct hr_channel *channel, uint32_t ticket,
                         const struct hr_span *parts, uint32_t count);

/* Frees the answers that were never written. */
void hr_answer_queue_deinit(struct hr_answer_queue *queue);

#endif
