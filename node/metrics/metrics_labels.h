/* The metric that has attribute values as labels. Thread: any. Pure. Memory: the caller's. */
#ifndef HR_NODE_METRICS_METRICS_LABELS_H
#define HR_NODE_METRICS_METRICS_LABELS_H

#include "node/metrics/label_counts.h"

#define HR_LABEL_NAME_PREFIX "attribute_"
#define HR_LABEL_NAME_BYTES (sizeof(HR_LABEL_NAME_PREFIX) + HR_ATTRIBUTE_NAME_BYTES_MAX)

/* Converts a valid attribute name to a NUL-terminated label name. "." and "-" become "_". A name that Prometheus does
 * not allow, or that is reserved, gets the prefix. */
void hr_label_name(struct hr_span attribute, char ret_name[HR_LABEL_NAME_BYTES]);

/* Like hr_metrics_write. */
size_t hr_metrics_write_labels(const struct hr_label_counts *counts, size_t room, char *ret_text);

#endif
