/* Metrics page: collects the values for /metrics, and writes them to control->page. Threading: see control.h. */
#ifndef HR_NODE_ADMIN_METRICS_PAGE_H
#define HR_NODE_ADMIN_METRICS_PAGE_H

#include "node/admin/control.h"

struct hr_span hr_metrics_page(struct hr_control *control);

#endif
