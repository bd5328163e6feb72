/* What the grantor of hot blocks must know of a counter's limit (outstanding.h). Thread: the limiter's. Pure. */
#ifndef HR_LIMITER_HOT_GRANT_H
#define HR_LIMITER_HOT_GRANT_H

#include "limiter/hot/outstanding.h"

/* True for a quota in shadow, whose owner counts what it would deny. The record has just been viewed. */
bool hr_outstanding_counts_excess(const struct hr_limiter *limiter, const struct hr_outstanding *record);

#endif
