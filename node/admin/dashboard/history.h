/* History: the dashboard's recent samples, this node's and those fetched from others, in the order of their arrival.
 * Each has a serial number, which readers use as a cursor. The oldest are dropped by age, count and size.
 *
 * Thread: one at a time. Memory: the struct, zero-filled at first; the heap for the samples. */
#ifndef HR_NODE_ADMIN_DASHBOARD_HISTORY_H
#define HR_NODE_ADMIN_DASHBOARD_HISTORY_H

#include <stdbool.h>
#include <stdint.h>

#include "base/span.h"
#include "base/units.h"

#define HR_SAMPLE_INTERVAL_NS (2 * HR_NS_PER_S)
#define HR_SAMPLE_BYTES_MAX (28U << 10)
#define HR_HISTORY_NS (600 * HR_NS_PER_S)
#define HR_HISTORY_SAMPLES_MAX 32768U
#define HR_HISTORY_BYTES_MAX (32U << 20)

/* What one node decided during one interval. */
struct hr_sample {
    uint64_t node;       /* its member id */
    hr_ns ended_at;      /* by this node's steady clock, so the nodes' wall clocks need not agree */
    struct hr_span body; /* one MessagePack value (recorder.h) */
};

struct hr_history {
    uint64_t first, next; /* the serial numbers of the oldest sample, and of the one to come */
    size_t bytes;
    struct hr_sample *ring[HR_HISTORY_SAMPLES_MAX];
};

void hr_history_deinit(struct hr_history *history);

/* Copies the sample. False: it exceeds HR_SAMPLE_BYTES_MAX, or there is no memory. */
bool hr_history_add(struct hr_history *history, const struct hr_sample *sample);

void hr_history_expire(struct hr_history *history, hr_ns now);

/* The first sample from *cursor on; the cursor then points past it. NULL: there is none, and the cursor is at the end.
 * Borrowed until the history changes. */
const struct hr_sample *hr_history_next(const struct hr_history *history, uint64_t *cursor);

#endif
