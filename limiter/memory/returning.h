/* Returning keys: under keep_previous, a key of the last period needs a second counter in this one (previous.h). If a
 * flood of made-up keys has filled the memory, it gets room that new keys do not (adr/0033).
 *
 * The made-up keys may return too, so a part of that room is only for keys that have spent much more than most.
 * Private to the limiter. */
#ifndef HR_LIMITER_MEMORY_RETURNING_H
#define HR_LIMITER_MEMORY_RETURNING_H

#include "limiter/limiter_state.h"

/* The cell with the counter's previous period, or NULL. */
const struct hr_cell *hr_returning_find(const struct hr_limiter *limiter, const struct hr_version *version,
                                        struct hr_id128 counter);

/* True if that cell has spent over twice as much as three quarters of its limit's others, judged by a sample. The
 * sample depends only on the table, so a key gains nothing by asking again. It moves no cell. */
bool hr_returning_is_heavy(const struct hr_limiter *limiter, const struct hr_cell *previous);

#endif
