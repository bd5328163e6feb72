/* Dashboard: the data behind the page at / of the operator's port (docs/internals/adr/0028). Each node records a sample
 * of its own decisions every two seconds. The node that serves the page fetches those of the others, and the browser
 * adds them up. node/door/web/api.js describes the JSON.
 *
 * Thread: the state is the first worker's; others use it while all are paused. Memory: heap. */
#ifndef HR_NODE_ADMIN_DASHBOARD_DASHBOARD_H
#define HR_NODE_ADMIN_DASHBOARD_DASHBOARD_H

#include "node/admin/control.h"
#include "node/admin/metrics/metrics_page.h"

/* When the cores are made, and before the workers run. NULL: no memory. */
struct hr_dashboard *hr_dashboard_new(const struct hr_control *control, const struct hr_hash_key *secret);

/* After the workers have stopped. NULL is fine. */
void hr_dashboard_free(struct hr_dashboard *dashboard);

/* In each turn of the first worker. */
void hr_dashboard_turn(struct hr_dashboard *dashboard, struct hr_now now);

/* The region's state and the samples from `cursor` on, as JSON, on the thread of that worker. The text lies in the
 * buffer; empty: no memory. */
struct hr_span hr_dashboard_read(struct hr_dashboard *dashboard, uint32_t worker, uint64_t cursor,
                                 struct hr_page_buffer *buffer);

#endif
