#include "limiter/persist/debt_log.h"

#include "base/minmax.h"

static uint32_t entry_count(uint32_t counters_max)
{
    uint32_t count = counters_max / HR_DEBT_LOG_COUNTERS_PER_ENTRY;
    count = hr_max(count, HR_DEBT_LOG_ENTRIES_MIN);
    count = hr_min(count, HR_DEBT_LOG_ENTRIES_MAX);
    return hr_min(count, counters_max);
}

void hr_debt_log_init(struct hr_debt_log *debt_log, uint32_t counters_max, struct hr_bump *bump)
{
    debt_log->count_max = entry_count(counters_max);
    debt_log->entries = hr_bump_take(bump, debt_log->count_max, sizeof(*debt_log->entries), 64);
    debt_log->taken = debt_log->count = 0;
    debt_log->round = 1;
}

struct hr_debt_log_entry *hr_debt_log_next(struct hr_debt_log *debt_log)
{
    while (debt_log->taken < debt_log->count) {
        struct hr_debt_log_entry *entry = &debt_log->entries[debt_log->taken++];
        if (entry->version != 0) {
            return entry;
        }
    }
    if (debt_log->count > 0) {
        debt_log->taken = debt_log->count = 0;
        debt_log->round++;
    }
    return NULL;
}
