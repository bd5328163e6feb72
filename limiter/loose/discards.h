/* Discards: reports of a limit that this region lacks, or has with another algorithm or period. They are acknowledged
 * and dropped, since repeating them would fill the link. Their rules are remembered, and a load that brings one of them
 * has all counters reported again.
 *
 * Thread: the limiter's. Pure. Memory: the usage pool's. */
#ifndef HR_LIMITER_LOOSE_DISCARDS_H
#define HR_LIMITER_LOOSE_DISCARDS_H

#include "limiter/loose/report.h"

/* True if reports of this rule are to be dropped. The rule is then remembered. */
bool hr_usage_discard(struct hr_limiter *limiter, const struct hr_usage_rule *rule);

/* Call after a load. Sets needs_resync if reports that were dropped could be booked now. */
void hr_usage_review_discards(struct hr_limiter *limiter);

#endif
