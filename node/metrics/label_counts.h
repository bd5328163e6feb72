/* Label counts: admitted and denied requests for each combination of the values of a few attributes, such as route and
 * plan, in bounded memory.
 *
 * Each label has room for values_max values. Further values, and values that are too long, count as "(other)". So do
 * all labels of a combination for which there is no room. Every request is counted. The caller must ensure that the
 * attributes are safe to show (safe_attributes.h).
 *
 * Thread: the caller's. Pure. Memory: handed in, zero-filled; unused parts are never touched. */
#ifndef HR_NODE_METRICS_LABEL_COUNTS_H
#define HR_NODE_METRICS_LABEL_COUNTS_H

#include "base/id_index.h"
#include "limiter/policy/limit.h"

#define HR_LABELS_MAX 4
#define HR_LABEL_VALUES_MAX 1000
#define HR_LABEL_VALUE_BYTES_MAX 128
#define HR_LABEL_SERIES_PER_VALUE 10 /* with several labels: combinations per values_max */
#define HR_LABEL_OTHER HR_SPAN("(other)")

struct hr_labels {
    uint32_t count;      /* 0: nothing is counted */
    uint32_t values_max; /* per label: 1 to HR_LABEL_VALUES_MAX */
    char names[HR_LABELS_MAX][HR_ATTRIBUTE_NAME_BYTES_MAX + 1];
};

struct hr_label_value {
    uint32_t users; /* series that use it; 0: the slot is free */
    uint32_t bytes;
    char text[HR_LABEL_VALUE_BYTES_MAX];
};

struct hr_label_dictionary {
    struct hr_label_value *values;
    struct hr_id_index index;
    uint32_t count;
};

struct hr_label_series {
    uint16_t values[HR_LABELS_MAX]; /* see hr_label_counts_value */
    uint64_t allowed, denied;
    hr_ns used_at;
};

struct hr_label_counts {
    struct hr_labels labels;
    struct hr_label_dictionary dictionaries[HR_LABELS_MAX];
    struct hr_label_series *series;
    struct hr_id_index index;
    uint32_t series_count, series_max; /* the all-"(other)" series may exceed series_max by one */
};

/* Request counts and their time. */
struct hr_label_amounts {
    uint64_t allowed, denied;
    hr_ns now;
};

void hr_label_counts_init(struct hr_label_counts *counts, const struct hr_labels *labels, struct hr_bump *bump);

/* A missing attribute counts as empty. */
void hr_label_counts_add(struct hr_label_counts *counts, const struct hr_attribute *attributes,
                         uint32_t attribute_count, struct hr_label_amounts amounts);

/* One label's value in a series. Borrowed until the next change. */
struct hr_span hr_label_counts_value(const struct hr_label_counts *counts, uint32_t series, uint32_t label);

/* Adds the counts of `from` to `to`, which has the same labels, and zeroes them. `from` keeps its series and values. */
void hr_label_counts_move(struct hr_label_counts *from, struct hr_label_counts *to);

/* Drops the series last used before `before`, which makes room for other values. */
void hr_label_counts_expire(struct hr_label_counts *counts, hr_ns before);

#endif
