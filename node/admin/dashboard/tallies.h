/* Tallies: what each limit decided during one interval, from totals that only rise. Limits are matched by name, as
 * their places change with each reload.
 *
 * Thread: one at a time. Memory: heap. Zero-filled, it is empty. */
#ifndef HR_NODE_ADMIN_DASHBOARD_TALLIES_H
#define HR_NODE_ADMIN_DASHBOARD_TALLIES_H

#include "limiter/policy/limit.h"

struct hr_limit_counts {
    uint64_t admitted, denied;
    uint64_t would_deny; /* in shadow, or outside its canary */
};

struct hr_limit_tally {
    char name[HR_LIMIT_NAME_BYTES_MAX + 1];
    struct hr_limit_counts total, recent;
};

struct hr_tallies {
    struct hr_limit_tally *at;
    uint32_t count;
};

/* `now` has its names and totals. Fills in `recent`, the rise since `before`, and sorts `now` by name, as `before` is.
 */
void hr_tallies_subtract(struct hr_tallies *now, const struct hr_tallies *before);

/* Up to count_max of those that decided anything recently. Those that denied, or would have, come first, then the
 * busiest. Returns how many. */
uint32_t hr_tallies_top(const struct hr_tallies *tallies, uint32_t count_max, const struct hr_limit_tally **ret_top);

#endif
