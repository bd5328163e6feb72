#include "limiter/memory/returning.h"

#include "base/minmax.h"
#include "limiter/memory/cell.h"

#define SAMPLE_MAX 64U
#define SCAN_CELLS_MAX 2048U

const struct hr_cell *hr_returning_find(const struct hr_limiter *limiter, const struct hr_version *version,
                                        struct hr_id128 counter)
{
    return version->keeps_previous ? hr_table_find(&limiter->table, hr_previous_id(counter)) : NULL;
}

static bool is_previous_of(const struct hr_limiter *limiter, const struct hr_cell *cell, uint16_t account)
{
    return cell->version != 0 && hr_id_is_previous(cell->id) && hr_cell_account(limiter, cell) == account;
}

/* Neighbours in the table are unrelated, since ids are hashes. */
bool hr_returning_is_heavy(const struct hr_limiter *limiter, const struct hr_cell *previous)
{
    const struct hr_table *table = &limiter->table;
    const uint16_t account = hr_cell_account(limiter, previous);
    const uint64_t cell_count = hr_table_cell_count(table), first = (uint64_t)(previous - table->cells);
    const uint64_t scan_count = hr_min(cell_count, (uint64_t)SCAN_CELLS_MAX);
    uint32_t sampled = 0, comparable = 0;
    for (uint64_t i = 1; i < scan_count && sampled < SAMPLE_MAX; i++) {
        const struct hr_cell *cell = hr_table_settle(table, &table->cells[(first + i) % cell_count]);
        if (is_previous_of(limiter, cell, account)) {
            sampled++;
            comparable += 2 * cell->state.quota.used >= previous->state.quota.used;
        }
    }
    return 4 * comparable < sampled;
}
