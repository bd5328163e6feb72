/* Sweep: a cursor that goes round the table, drops untouched counters and converts those of changed limits. Private to
 * the limiter. */
#ifndef HR_LIMITER_MEMORY_SWEEP_H
#define HR_LIMITER_MEMORY_SWEEP_H

#include "limiter/limiter.h"
#include "limiter/memory/table.h"

/* Cells that one check sweeps when memory is short: enough to find untouched counters, and a bound on its latency. */
#define HR_SWEEP_CELLS_WHEN_SHORT 256

struct hr_sweep {
    uint64_t at;           /* the next cell */
    uint32_t pass;         /* full passes so far */
    uint32_t settled_pass; /* when this pass begins, the table's settler has seen every cell */
    uint32_t due;          /* cells to sweep for recent insertions */
};

/* Sweeps the next cells. `now` comes from hr_limiter_set_time. Invalidates pointers to cells. */
void hr_sweep_cells(struct hr_limiter *limiter, uint64_t cells, struct hr_now now);

/* Gives the table a settler until the sweep has been through all of it. */
void hr_sweep_settle_all(struct hr_limiter *limiter, hr_table_settler *settler);

/* Does the sweeping that is due for recent insertions. Invalidates pointers to cells. */
void hr_sweep_due(struct hr_limiter *limiter, struct hr_now now);

#endif
