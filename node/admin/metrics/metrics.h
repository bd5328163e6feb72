/* Metrics: collects the values of /metrics from the workers and the cluster, for the operator's pages.
 *
 * Thread: a worker's; each section says which. */
#ifndef HR_NODE_ADMIN_METRICS_METRICS_H
#define HR_NODE_ADMIN_METRICS_METRICS_H

#include "node/admin/control.h"

/* --- metrics_cluster.c ---
 * What the metrics say about the cluster: members, other regions, and partitions.
 * Thread: any, while all workers are paused. Memory: the caller's, zero-filled. */

/* How many members are in each state, in the order of the states. A node that is alone is one that is alive. */
void hr_metrics_read_members(const struct hr_control *control, struct hr_metrics_tally tallies[HR_MEMBER_LEFT + 1]);

/* Returns how many other regions there are. */
uint32_t hr_metrics_read_regions(const struct hr_control *control, hr_ns now,
                                 struct hr_metrics_region regions[HR_REGIONS_MAX]);

/* Sets the partitions of each worker. Returns the node's over its fair share, in thousandths. */
uint64_t hr_metrics_read_partitions(const struct hr_control *control, struct hr_metrics_shard shards[HR_WORKERS_MAX]);

/* When the certificates of the listeners and of cluster.tls expire. The result points into `tallies`. */
struct hr_metrics_tallies hr_metrics_read_certificates(const struct hr_doors *doors,
                                                       struct hr_metrics_tally tallies[HR_DOOR_COUNT + 1]);

/* --- metrics_page.c ---
 * Metrics page: collects the values for /metrics and writes them as text. It copies each worker's numbers in turn while
 * all others go on, and holds no lock while it writes. So the sums are not of one instant.
 * Thread: any worker's. Memory: the buffer; the heap for the copy. */

/* Zero-filled at first; `at` is the caller's to free. */
struct hr_page_buffer {
    char *at;
    size_t room;
};

/* On the thread of that worker. The text lies in the buffer; empty: no memory. */
struct hr_span hr_metrics_scrape(struct hr_control *control, uint32_t worker, struct hr_page_buffer *buffer);

#endif
