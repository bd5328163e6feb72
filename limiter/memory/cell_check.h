/* Cell check: asserts what a cell's flags, version, reserve and usage record promise each other. It consists of
 * assertions alone, so it costs nothing in the shipped programs. Private to the limiter. */
#ifndef HR_LIMITER_MEMORY_CELL_CHECK_H
#define HR_LIMITER_MEMORY_CELL_CHECK_H

#include "base/assert.h"
#include "limiter/memory/cell.h"

static inline bool hr_cell_has(const struct hr_cell *cell, unsigned flags)
{
    return (cell->flags & flags) != 0;
}

/* Call when a step has finished with a used cell. It searches no table, so it settles no cell and changes nothing. */
static inline void hr_cell_check(const struct hr_limiter *limiter, const struct hr_cell *cell)
{
    const struct hr_version *version = hr_cell_version(limiter, cell);
    const struct hr_debt_log *debt_log = &limiter->changes.debt_log;

    /* The version outlives its cells, and a quota's count cannot overflow. */
    hr_assert(cell->version != 0 && version->in_use);
    hr_assert(!hr_algorithm_has_calendar(version->rule.algorithm) || cell->state.quota.used <= HR_COST_MAX);

    /* A flag says exactly whether there is a usage record, and others that there is something to look for. */
    hr_assert(hr_cell_has(cell, HR_CELL_USAGE) ==
              (limiter->usage.used > 0 && hr_usage_find(&limiter->usage, cell->id) != 0));
    hr_assert(!hr_cell_has(cell, HR_CELL_OUTSTANDING) || hr_outstanding_find(limiter->outstanding, cell->id) != NULL);
    hr_assert(!hr_cell_has(cell, HR_CELL_FLIPPED) || limiter->changes.has_flipped);
    hr_assert(!hr_cell_has(cell, HR_CELL_DELETED) || limiter->has_deleted);

    /* The next flush finds a changed cell, and saves a bucket's debt under the rate that it was counted in. */
    hr_assert(!hr_cell_has(cell, HR_CELL_DIRTY) || hr_table_is_block_dirty(&limiter->table, cell));
    hr_assert(hr_debt_log_find(debt_log, cell) == NULL || hr_debt_log_find(debt_log, cell)->version == 0 ||
              hr_debt_log_find(debt_log, cell)->version == cell->version);

    /* A raise finds the cell by the id in its reserve. */
    hr_assert(cell->reserve < limiter->reserves.fresh);
    hr_assert(cell->reserve == 0 || hr_id128_equal(limiter->reserves.reserves[cell->reserve].counter, cell->id));
}

#endif
