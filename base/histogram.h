/* Histogram of durations in nanoseconds, in 2.6 KiB.
 *
 * It keeps two views of the same values:
 *   - fine: eight buckets for each power of two, so a quantile is at most an eighth too high (as in HdrHistogram);
 *   - exact counts at the bucket bounds of the Prometheus metrics.
 * Values of HR_HISTOGRAM_NS_END or more share the last fine bucket.
 *
 * Thread: the caller's. Pure, integers only. Memory: the struct; zero-filled is empty. Adding is O(1). */
#ifndef HR_BASE_HISTOGRAM_H
#define HR_BASE_HISTOGRAM_H

#include <stdint.h>

#define HR_HISTOGRAM_BITS 3 /* significant bits after the highest */
#define HR_HISTOGRAM_OCTAVES 40
#define HR_HISTOGRAM_NS_END (UINT64_C(1) << HR_HISTOGRAM_OCTAVES) /* 18 minutes */
#define HR_HISTOGRAM_FINE ((HR_HISTOGRAM_OCTAVES - HR_HISTOGRAM_BITS + 1) << HR_HISTOGRAM_BITS)
#define HR_HISTOGRAM_BOUNDS 16

/* In ns, ascending: 10 us to 1 s. */
extern const uint64_t hr_histogram_bounds_ns[HR_HISTOGRAM_BOUNDS];

struct hr_histogram {
    uint64_t count, sum_ns, max_ns;
    uint64_t fine[HR_HISTOGRAM_FINE];
    uint64_t between[HR_HISTOGRAM_BOUNDS + 1]; /* counts in (previous bound, this bound]; the last is above all */
};

void hr_histogram_add(struct hr_histogram *histogram, uint64_t ns);

/* Adds a value `count` times. */
void hr_histogram_add_many(struct hr_histogram *histogram, uint64_t ns, uint64_t count);

/* Adds all values of another histogram. */
void hr_histogram_merge(struct hr_histogram *histogram, const struct hr_histogram *other);

/* The quantile for per_mille (0 to 1000), at most an eighth too high. 0 if the histogram is empty. */
uint64_t hr_histogram_quantile(const struct hr_histogram *histogram, uint32_t per_mille);

#endif
