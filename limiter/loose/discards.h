/* Discards: reports of a limit that this region lacks, or has with another algorithm or period. They are acknowledged
 * and dropped, since repeating them would fill the link. Their rules are remembered, and a load that brings one of them
 * has all counters reported again.
 *
 * Thread: the limiter's. Pure. Memory: the usage pool's. */
#ifndef HR_LIMITER_LOOSE_DISCARDS_H
#define HR_LIMITER_LOOSE_DISCARDS_H

#include "limiter/loose/report.h"

/* True if reports of this rule cannot be booked here. The rule is then remembered. */
bool hr_usage_discard(struct hr_limiter *limiter, const struct hr_usage_rule *rule);

/* True if such a report must be rejected instead, so that it is repeated. A sender forgets a counter that a reset or
 * refund has emptied, once that is acknowledged. No resync would then correct the counter that this region has kept. */
bool hr_usage_must_be_repeated(const struct hr_limiter *limiter, const struct hr_usage_report *report);

/* Call after a load. Sets needs_resync if reports that were dropped could be booked now. */
void hr_usage_review_discards(struct hr_limiter *limiter);

#endif
