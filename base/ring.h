/* Ring: a bounded, lock-free queue of messages from one producer thread to one consumer thread.
 *
 * Messages become visible together when the producer publishes them. Their memory is released when the consumer runs
 * out of messages. Each side writes one cache line that the other reads, at most once for each batch (Lamport 1983;
 * cached positions as in Giacomoni, Moseley and Vachharajani 2008).
 *
 * A message is contiguous: if the end of the memory is too short, it is skipped. An empty ring wraps early, so that
 * light traffic touches little memory.
 *
 * Thread: the producer calls put, has_room and publish; the consumer has_next and next. Pure. Memory: handed in.
 * O(message). */
#ifndef HR_BASE_RING_H
#define HR_BASE_RING_H

#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

#include "base/span.h"

#define HR_RING_LINE_BYTES 64

struct hr_ring {
    uint8_t *memory;
    uint64_t bytes_max; /* a power of two */

    alignas(HR_RING_LINE_BYTES) _Atomic uint64_t published; /* this group is the producer's */
    uint64_t put;                                           /* positions only grow; offsets are modulo bytes_max */
    uint64_t free_from;                                     /* `given_back` when last read */

    alignas(HR_RING_LINE_BYTES) _Atomic uint64_t given_back; /* this group is the consumer's */
    uint64_t taken;
    uint64_t there_to; /* `published` when last read */
};

/* bytes_max is a power of two, at least HR_RING_BYTES_MIN. The memory is aligned to 8. */
#define HR_RING_BYTES_MIN 1024U
void hr_ring_init(struct hr_ring *ring, void *memory, uint32_t bytes_max);

/* The longest message that fits into any empty ring of this size. */
static inline size_t hr_ring_message_bytes_max(uint32_t bytes_max)
{
    return bytes_max / 2 - 16;
}

/* True if a message of this size fits. */
bool hr_ring_has_room(struct hr_ring *ring, size_t bytes);

/* Copies a message in. False if there is no room. */
bool hr_ring_put(struct hr_ring *ring, uint8_t kind, struct hr_span body);

/* Makes the messages put so far visible to the consumer. True if there were any. */
bool hr_ring_publish(struct hr_ring *ring);

/* True if there is a message. Invalidates the previous one. */
bool hr_ring_has_next(struct hr_ring *ring);

/* Returns the next message, valid until the next call of either function. False if there is none. */
bool hr_ring_next(struct hr_ring *ring, uint8_t *ret_kind, struct hr_span *ret_body);

#endif
