/* Shadow log: the recent checks of counters that have denied in shadow (docs/internals/adr/0052).
 *
 * Such a check is admitted without being charged, so its refund or settlement must change nothing. Those calls do not
 * name their check, and are paired with it by time. Checks that were charged are logged too, once their counter has a
 * denial here, so that their refunds are not paired with it.
 *
 * The log is a ring, whose entries are chained by the hash of their counter. It is neither stored nor handed over.
 *
 * Thread: the limiter's. Pure. Memory: the caller's, zero-filled, and not written before a shadow limit denies. */
#ifndef HR_LIMITER_DECIDE_SHADOW_LOG_H
#define HR_LIMITER_DECIDE_SHADOW_LOG_H

#include "base/bump.h"
#include "base/hash.h"
#include "base/units.h"

#define HR_SHADOW_LOG_ENTRIES_MAX 65536U

/* The most unpaired checks that a pairing passes over. It then takes the next one of its counter, as a sample. */
#define HR_SHADOW_LOG_STEPS_MAX 1024U

struct hr_shadow_check {
    uint64_t counter; /* id.lo */
    uint64_t cost;
    hr_ns at;
    bool is_charged;
};

/* Entries are numbered from 1. A number that the ring has passed ends its chain. */
struct hr_shadow_log {
    struct hr_shadow_entry *entries;
    struct hr_shadow_chain *chains;
    uint64_t count;
    uint32_t mask;
};

void hr_shadow_log_init(struct hr_shadow_log *log, uint32_t counters_max, struct hr_bump *bump);

/* Returns the entry's number; 0 if the check needs none. */
uint64_t hr_shadow_log_add(struct hr_shadow_log *log, struct hr_shadow_check check);

/* Cancels an entry whose request another owner has denied. Does nothing for 0. */
void hr_shadow_log_cancel(struct hr_shadow_log *log, uint64_t number);

/* Removes the counter's latest check that was made by `wanted.at` and cost at least `wanted.cost`. True if there is one
 * and it was not charged. */
bool hr_shadow_log_pair(struct hr_shadow_log *log, struct hr_shadow_check wanted);

#endif
