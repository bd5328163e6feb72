/* History: which periods of each quota were counted whole, and kept (docs/internals/adr/0049).
 *
 * A missing counter does not show whether its key was idle, or its period was dropped. So the times at which a quota
 * appeared, changed its calendar or ended a period without keep_previous are kept in the node's table of marks, which
 * is stored and reaches all nodes. A regional quota has a history in each region, and a global one has one in all.
 * Without a table, as in a replay, every period counts as whole and kept.
 *
 * Thread: the limiter's. Pure. */
#ifndef HR_LIMITER_MEMORY_HISTORY_H
#define HR_LIMITER_MEMORY_HISTORY_H

#include "limiter/limiter.h"

struct hr_history {
    uint64_t loaded_at_s, due_s; /* Unix time: of the limits in force, and of the next commit */
    bool is_load_new;            /* it has not been committed */
};

/* Writes what is new to the table. Call it on every tick, while the node's other workers are paused. */
void hr_history_commit(struct hr_limiter *limiter, bool is_stopping, struct hr_now now);

/* Private to the limiter: marks the figures of a quota's reading, or takes its `previous` away, as the history demands.
 * `period` is the counter's current one. */
struct hr_version;
void hr_history_qualify(struct hr_limiter *limiter, struct hr_version *version, int64_t period, struct hr_row *row);

/* Private to the limiter: call for a late change of a quota's last period. Without keep_previous it is dropped, so that
 * period no longer counts as kept if the option returns. */
void hr_history_note_dropped(struct hr_limiter *limiter, struct hr_version *version);

#endif
