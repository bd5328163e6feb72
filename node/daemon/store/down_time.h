/* Down time: measures how long a node was stopped, with a clock that cannot be stepped.
 *
 * Records carry the steady time of the process that wrote them. At start, each process stores the machine's boot id and
 * the offset of its steady time from the time since boot. A later process in the same machine boot thus knows the exact
 * age of any record, whatever happened to the wall clock. After a reboot only the wall clock is left. It is trusted,
 * except that no record is younger than the time since boot.
 *
 * Thread: one at a time. Reads the machine's clocks and the store. */
#ifndef HR_NODE_DAEMON_STORE_DOWN_TIME_H
#define HR_NODE_DAEMON_STORE_DOWN_TIME_H

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"
#include "base/units.h"
#include "node/net/clock.h"
#include "node/text/problem.h"
#include "storage/storage.h"

struct hr_down_time {
    bool is_same_boot;
    hr_ns old_now; /* what the old process's steady time would be now */
    int64_t since_boot_ns;
};

/* Reads the previous process's record. Within one machine boot it sets `clock` to continue that process's steady time,
 * so that all records share one timeline. Call it before anything else reads the clock. A missing record counts as a
 * reboot. */
bool hr_down_time_read(struct hr_store *store, struct hr_clock *clock, struct hr_down_time *ret_down,
                       struct hr_problem *ret_problem);

/* Puts this process's record into a batch. HR_E_FULL: the batch has no room. */
HR_MUST enum hr_err hr_down_time_put(const struct hr_clock *clock, struct hr_store_batch *batch);

/* The age in nanoseconds, 0 or more, of a record written at this steady time. */
int64_t hr_down_time_since(const struct hr_down_time *down, hr_ns saved_at);

#endif
