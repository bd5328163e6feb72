/* Exposure: which losses (estimates.h) may have changed the counters of a quota, under all the durabilities that it has
 * had. A loss stays in the counts when the limit gets a stronger durability, and a weaker one makes no earlier loss.
 *
 * It is kept in the table of marks, beside the quota's history (history.h). Private to the limiter. Pure. */
#ifndef HR_LIMITER_MEMORY_EXPOSURE_H
#define HR_LIMITER_MEMORY_EXPOSURE_H

#include "limiter/limiter_state.h"

/* Writes what is new about a quota in force to the table. Call it as hr_history_commit says. */
void hr_exposure_commit(struct hr_limiter *limiter, const struct hr_version *version);

/* The smallest loss that affects what a counter has spent since Unix second from_s. `mode` is the counter's. */
enum hr_loss hr_exposure_least(const struct hr_limiter *limiter, const struct hr_version *version, enum hr_mode mode,
                               int64_t from_s);

#endif
