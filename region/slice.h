/* Slice: the partitions that belong to one shard of a node. A node has one shard for each worker.
 *
 * A slice is a contiguous run of partitions, so its ids form one range, which its table spreads evenly
 * (limiter/memory/table.h). With interleaved partitions the counters would cluster in the table.
 *
 * Thread: any. Pure. */
#ifndef HR_REGION_SLICE_H
#define HR_REGION_SLICE_H

#include <stdint.h>

#include "region/partition.h"

struct hr_slice {
    uint32_t number, count; /* count 0: the only slice */
};

/* The number of the slice, out of `count`, that contains the partition. */
static inline uint32_t hr_slice_of(uint32_t partition, uint32_t count)
{
    return partition * count / HR_PARTITIONS;
}

static inline bool hr_slice_has(struct hr_slice slice, uint32_t partition)
{
    return slice.count <= 1 || hr_slice_of(partition, slice.count) == slice.number;
}

/* The first partition of a slice, and the first one after it. */
static inline uint32_t hr_slice_first(struct hr_slice slice)
{
    uint32_t count = slice.count > 0 ? slice.count : 1;
    return (slice.number * HR_PARTITIONS + count - 1) / count;
}

static inline uint32_t hr_slice_beyond(struct hr_slice slice)
{
    return hr_slice_first((struct hr_slice){slice.number + 1, slice.count});
}

/* A segment belongs to the slice whose number it equals modulo the count. Segment numbers rise across all shards and
 * restarts, so a counter's latest record has the greatest number, whichever shard wrote it. */
static inline bool hr_slice_has_segment(struct hr_slice slice, uint64_t number)
{
    return slice.count <= 1 || number % slice.count == slice.number;
}

/* The slice's first segment number at or after `number`. */
static inline uint64_t hr_slice_segment_from(struct hr_slice slice, uint64_t number)
{
    return slice.count <= 1 ? number : number + (slice.count + slice.number - number % slice.count) % slice.count;
}

#endif
