/* Metrics page: collects the values for /metrics and writes them as text. It copies each worker's numbers in turn while
 * all others go on, and holds no lock while it writes. So the sums are not of one instant.
 *
 * Thread: any worker's. Memory: the buffer; the heap for the copy. */
#ifndef HR_NODE_ADMIN_METRICS_METRICS_PAGE_H
#define HR_NODE_ADMIN_METRICS_METRICS_PAGE_H

#include "node/admin/control.h"

/* Zero-filled at first; `at` is the caller's to free. */
struct hr_page_buffer {
    char *at;
    size_t room;
};

/* On the thread of that worker. The text lies in the buffer; empty: no memory. */
struct hr_span hr_metrics_scrape(struct hr_control *control, uint32_t worker, struct hr_page_buffer *buffer);

#endif
