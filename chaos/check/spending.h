/* Spending: the usage of one counter over time, under its limit's rule. Unlike a model (model.h), it takes charges out
 * of order and can be read at any recent time, so it can hold a bound: a charge that is later never leaves less spent.
 *
 * A bucket is a debt that drains. Everything else is a list of units with the time at which they stop counting: the end
 * of a window, period or lease, or an entry's time plus the log's period. A sliding window's units fade for one more
 * period. This file shares no code with the limiter's algorithms.
 *
 * Thread: one at a time. Memory: heap, for lists. Time: Unix nanoseconds. */
#ifndef HR_CHAOS_CHECK_SPENDING_H
#define HR_CHAOS_CHECK_SPENDING_H

#include <stdint.h>

#include "base/hash.h"
#include "base/u128.h"
#include "base/units.h"
#include "limiter/policy/limit.h"

struct hr_spending_entry {
    hr_ns end;
    uint64_t units;
    struct hr_id128 lease; /* zeros: none */
};

/* Zero-filled, it is empty. */
struct hr_spending {
    struct hr_u128 debt;               /* of a bucket: units times the period, less what has drained */
    hr_ns at, busy_since;              /* the time of `debt`; when it was last 0 */
    struct hr_spending_entry *entries; /* in the order of `end` */
    uint32_t count, room;
    uint64_t units; /* of all entries */
};

void hr_spending_clear(struct hr_spending *spending);

/* What a bucket refills in so many milliseconds, rounded down. 0 for other algorithms. */
uint64_t hr_rule_refill(const struct hr_rule *rule, int64_t ms);

/* When units that are charged at that time stop counting, or begin to fade; in a first-use window, at the latest. Not
 * for buckets. */
hr_ns hr_spending_end(const struct hr_rule *rule, hr_ns at);

/* False: no memory. A bucket's charge that is out of order may count for less. */
bool hr_spending_add(struct hr_spending *spending, const struct hr_rule *rule, hr_ns at, uint64_t units,
                     struct hr_id128 lease);

/* For a first-use window, whose end the caller knows. False: no memory. */
bool hr_spending_add_until(struct hr_spending *spending, hr_ns end, uint64_t units);

/* No entry counts beyond that time. */
void hr_spending_end_by(struct hr_spending *spending, hr_ns end);

/* Rounded up. A time before the last charge includes that charge. */
uint64_t hr_spending_spent(const struct hr_spending *spending, const struct hr_rule *rule, hr_ns at);

/* Takes units back as a refund at that time does: the newest first. */
void hr_spending_take(struct hr_spending *spending, const struct hr_rule *rule, hr_ns at, uint64_t units);

/* Returns the lease's units, or 0 if there is no such lease. */
uint64_t hr_spending_release(struct hr_spending *spending, struct hr_id128 lease);

/* Drops the entries that no longer count at that time. */
void hr_spending_trim(struct hr_spending *spending, const struct hr_rule *rule, hr_ns at);

/* Makes what counts at that time count for so much longer. The clock's windows and periods keep their ends. */
void hr_spending_delay(struct hr_spending *spending, const struct hr_rule *rule, hr_ns at, hr_ns by_ns);

/* Gives a log's entries that count at that time the end of the newest, if there are more than count_max. */
void hr_spending_join(struct hr_spending *spending, hr_ns at, uint32_t count_max);

/* Raises or lowers a bucket's debt at that time to so many units, if it is less or more. */
void hr_spending_owe_at_least(struct hr_spending *spending, const struct hr_rule *rule, hr_ns at, uint64_t units);
void hr_spending_owe_at_most(struct hr_spending *spending, const struct hr_rule *rule, hr_ns at, uint64_t units);

#endif
