/* Inbox: packets of other nodes in flight from the threads that receive them to the loop that takes them.
 *
 * A packet that does not fit is dropped and counted, since every protocol between nodes tolerates loss. The loop is
 * woken once for all waiting packets.
 *
 * Thread: put from any; the rest from the loop's. Memory: one block of the heap. */
#ifndef HR_NODE_NET_INBOX_UV_H
#define HR_NODE_NET_INBOX_UV_H

#include <stddef.h>
#include <stdint.h>
#include <uv.h>

#include "base/err.h"
#include "base/span.h"

struct hr_inbox {
    uv_mutex_t lock;
    uint8_t *filling, *taken; /* the loop reads `taken` while others append lengths and packets to `filling` */
    size_t bytes_max;
    size_t filling_bytes, taken_bytes, taken_at;
    uint64_t dropped;
};

/* HR_E_MEMORY. bytes_max must hold the longest packet and 4 bytes more. */
HR_MUST enum hr_err hr_inbox_open(struct hr_inbox *inbox, size_t bytes_max);
void hr_inbox_close(struct hr_inbox *inbox);

/* True: the inbox was empty, and the loop is to be woken. */
bool hr_inbox_put(struct hr_inbox *inbox, struct hr_span packet);

/* True if a packet is waiting. */
bool hr_inbox_has_any(struct hr_inbox *inbox);

/* The bytes that were waiting when hr_inbox_next last looked, and have not been taken since. */
static inline size_t hr_inbox_backlog(const struct hr_inbox *inbox)
{
    return inbox->taken_bytes - inbox->taken_at;
}

/* The next packet, good until the next call. False: there is none. */
bool hr_inbox_next(struct hr_inbox *inbox, struct hr_span *ret_packet);

/* Packets for which there was no room, so far. Any thread. */
uint64_t hr_inbox_dropped(struct hr_inbox *inbox);

#endif
