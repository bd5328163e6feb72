/* Totals: sums over all workers, which must be paused (control.h). */
#ifndef HR_NODE_ADMIN_STATUS_TOTALS_H
#define HR_NODE_ADMIN_STATUS_TOTALS_H

#include "node/admin/control.h"

struct hr_shard_counts hr_total_counts(const struct hr_control *control);
struct hr_limiter_usage hr_total_usage(const struct hr_control *control);
struct hr_tally hr_total_tally(const struct hr_control *control, uint32_t limit);

/* Since when the oldest change of any worker waits for the store. */
hr_ns hr_total_oldest_change(const struct hr_control *control, hr_ns now);

/* Of what metrics and status show. */
void hr_add_connections(struct hr_connections_stats *sum, const struct hr_connections_stats *one);
void hr_total_connections(const struct hr_control *control, struct hr_connections_stats *ret_sum);

#endif
