/* Relearn: takes from another region's resync the decaying usage that no totals account for here: what this region
 * spent before it lost its store, and the sender's orphans (merge.h). Private to the limiter. */
#ifndef HR_LIMITER_LOOSE_RELEARN_H
#define HR_LIMITER_LOOSE_RELEARN_H

#include "limiter/loose/report.h"
#include "limiter/loose/usage.h"

/* The level that the sender of a resync will have when it knows all of this region's usage. */
uint64_t hr_relearn_level(const struct hr_usage_counter *counter, const struct hr_usage_report *report,
                          uint32_t region);

/* Books what is missing up to report->level, except what third regions will report themselves. theirs: the sender's
 * record. was_forgotten: this region has had the sender's totals, and lost them. */
void hr_relearn_units(struct hr_usage_counter *counter, const struct hr_usage_report *report,
                      const struct hr_usage *theirs, bool was_forgotten);

/* Takes over a penalty's steps from the sender's state. With takes_ages, it also dates the counter's units as the
 * sender does, so that they expire on time. The level stays. known: the level before this report. */
void hr_relearn_state(struct hr_usage_counter *counter, const struct hr_counter_snapshot *snapshot, bool takes_ages,
                      uint64_t known);

#endif
