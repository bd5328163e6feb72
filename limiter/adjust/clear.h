/* Clear: empties a counter, for a reset in this region or in another. Private to the limiter. */
#ifndef HR_LIMITER_ADJUST_CLEAR_H
#define HR_LIMITER_ADJUST_CLEAR_H

#include "limiter/limiter_state.h"

/* The cell is up to date and has no leases, and its version is selected in the context. */
void hr_counter_clear(struct hr_limiter *limiter, struct hr_cell *cell, const struct hr_version *version,
                      const struct hr_context *context);

#endif
