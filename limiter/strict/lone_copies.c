#include "limiter/strict/lone_copies.h"

#include "limiter/memory/cell.h"

bool hr_lone_is_in_use(const struct hr_limiter *limiter)
{
    for (uint32_t i = 0; i < limiter->versions.limit_count; i++) {
        if (hr_version_is_lone(hr_limiter_version(limiter, i))) {
            return true;
        }
    }
    return false;
}

bool hr_lone_is_in_range(const struct hr_limiter *limiter, struct hr_range range)
{
    struct hr_table_walk walk;
    struct hr_cell *cell = hr_table_walk(&limiter->table, (struct hr_table_range){range.first, range.last}, &walk);
    while (cell != NULL && !hr_version_is_lone(hr_cell_version(limiter, cell))) {
        cell = hr_table_walk_on(&limiter->table, &walk, cell + 1);
    }
    return cell != NULL;
}

bool hr_lone_is_arrival(const struct hr_limiter *limiter, const struct hr_arrival *arrival)
{
    const struct hr_versions *versions = &limiter->versions;
    const struct hr_counter_snapshot *counter = arrival->counter;
    uint16_t number = 0;
    if (arrival->lease != NULL) {
        number = hr_versions_in_force(versions, arrival->lease->limit);
    } else if (counter->algorithm != HR_STRIKES) {
        number =
            hr_versions_matching(versions, counter->limit.lo, (enum hr_algorithm)counter->algorithm, counter->shape);
    }
    return number != 0 && hr_version_is_lone(&versions->versions[number]);
}
