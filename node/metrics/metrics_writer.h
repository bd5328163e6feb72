/* Metrics writer: the pieces of Prometheus' text format, version 0.0.4. A sample is written in three steps:
 *
 *     hr_metrics_begin(writer, "headroom_denials_total");
 *     hr_metrics_label(writer, "limit", name);
 *     hr_metrics_value(writer, count);
 *
 * Thread: any. Pure. Memory: the caller's. */
#ifndef HR_NODE_METRICS_METRICS_WRITER_H
#define HR_NODE_METRICS_METRICS_WRITER_H

#include <stddef.h>
#include <stdint.h>

#include "base/span.h"

/* Writes what fits in `room`, and counts all bytes in `wanted`. */
struct hr_metrics_writer {
    char *at;
    size_t room, wanted;
    bool has_labels; /* of the current sample */
};

/* units / 10^places. */
struct hr_metrics_decimal {
    uint64_t units;
    unsigned places; /* at most 19 */
};

static inline struct hr_metrics_decimal hr_metrics_seconds(uint64_t ns)
{
    return (struct hr_metrics_decimal){ns, 9};
}

/* Writes the HELP and TYPE lines. A name with _total is a counter, and any other a gauge. */
void hr_metrics_family(struct hr_metrics_writer *writer, const char *name, const char *help);
void hr_metrics_histogram_family(struct hr_metrics_writer *writer, const char *name, const char *help);

void hr_metrics_begin(struct hr_metrics_writer *writer, const char *name);

/* Escapes the value, which must be UTF-8. */
void hr_metrics_label(struct hr_metrics_writer *writer, const char *label, struct hr_span value);
void hr_metrics_decimal_label(struct hr_metrics_writer *writer, const char *label, struct hr_metrics_decimal value);

/* Each of these ends the sample. */
void hr_metrics_value(struct hr_metrics_writer *writer, uint64_t value);
void hr_metrics_decimal_value(struct hr_metrics_writer *writer, struct hr_metrics_decimal value);
void hr_metrics_text_value(struct hr_metrics_writer *writer, struct hr_span number);

/* Write a whole sample with one label, and a whole family with one sample. */
void hr_metrics_labelled(struct hr_metrics_writer *writer, const char *name, const char *label,
                         struct hr_span label_value, uint64_t value);
void hr_metrics_single(struct hr_metrics_writer *writer, const char *name, const char *help, uint64_t value);

struct hr_metrics_histogram {
    const char *name;
    struct hr_span limit; /* value of the `limit` label; empty: no label */
    const uint64_t *bounds, *between;
    uint32_t bound_count;
    uint64_t count, sum;
    unsigned places; /* decimal places of the bounds and the sum */
};

/* Writes the buckets, the sum and the count. */
void hr_metrics_histogram(struct hr_metrics_writer *writer, const struct hr_metrics_histogram *histogram);

#endif
