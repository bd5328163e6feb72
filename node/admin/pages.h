/* Pages for operators: /livez, /readyz, /metrics and the dashboard's data. Only the last pauses the workers together.
 * Thread: any worker's. Memory: the buffer. */
#ifndef HR_NODE_ADMIN_PAGES_H
#define HR_NODE_ADMIN_PAGES_H

#include "node/admin/metrics/metrics_page.h"
#include "node/net/codec.h"

/* On the thread of that worker, whose buffer it is. False: there is no such page. */
bool hr_pages_find(struct hr_control *control, uint32_t worker, struct hr_span path, struct hr_page_buffer *buffer,
                   struct hr_page *ret_page);

#endif
