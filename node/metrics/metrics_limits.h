/* The part of the metrics text that has a series for each limit. Thread: any. Pure. Memory: the caller's. */
#ifndef HR_NODE_METRICS_METRICS_LIMITS_H
#define HR_NODE_METRICS_METRICS_LIMITS_H

#include "node/metrics/metrics_text.h"
#include "node/metrics/metrics_writer.h"

void hr_metrics_write_limits(struct hr_metrics_writer *writer, const struct hr_metrics_source *source);

#endif
