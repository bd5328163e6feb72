/* Discards: reports of a limit that this region lacks, or has with another algorithm or period. They are acknowledged
 * and dropped, since repeating them would fill the link. Their rules are remembered, and a load that brings one of them
 * has all counters reported again. The same holds for reports of a quota's later period, which come from a region whose
 * clocks are or were far ahead: all counters are reported again when the next period begins here.
 *
 * Thread: the limiter's. Pure. Memory: the usage pool's. */
#ifndef HR_LIMITER_LOOSE_DISCARDS_H
#define HR_LIMITER_LOOSE_DISCARDS_H

#include "limiter/loose/report.h"

struct hr_version;

/* True if reports of this rule cannot be booked here. The rule is then remembered. */
bool hr_usage_discard(struct hr_limiter *limiter, const struct hr_usage_rule *rule);

/* What the sender of such a report is told. */
enum hr_usage_outcome hr_usage_discard_outcome(const struct hr_limiter *limiter, const struct hr_usage_report *report);

/* For a report of a period after `current`, which is that of its counter under `version`. True if it is dropped. False:
 * it must be repeated, because it may be booked soon. */
bool hr_usage_discard_early(struct hr_limiter *limiter, const struct hr_version *version,
                            const struct hr_usage_report *report, int64_t current);

/* Call regularly. Sets needs_resync if the period of reports that were dropped may have begun. */
void hr_usage_review_early(struct hr_limiter *limiter, struct hr_now now);

/* Call after a load. Sets needs_resync if reports that were dropped could be booked now. */
void hr_usage_review_discards(struct hr_limiter *limiter);

#endif
