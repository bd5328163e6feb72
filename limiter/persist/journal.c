#include "limiter/persist/journal.h"

#include "base/minmax.h"

static uint32_t entry_count(uint32_t counters_max)
{
    uint32_t count = counters_max / HR_JOURNAL_COUNTERS_PER_ENTRY;
    count = hr_max(count, HR_JOURNAL_ENTRIES_MIN);
    count = hr_min(count, HR_JOURNAL_ENTRIES_MAX);
    return hr_min(count, counters_max);
}

void hr_journal_init(struct hr_journal *journal, uint32_t counters_max, struct hr_bump *bump)
{
    journal->count_max = entry_count(counters_max);
    journal->entries = hr_bump_take(bump, journal->count_max, sizeof(*journal->entries), 64);
    journal->taken = journal->count = 0;
    journal->round = 1;
}

struct hr_journal_entry *hr_journal_next(struct hr_journal *journal)
{
    while (journal->taken < journal->count) {
        struct hr_journal_entry *entry = &journal->entries[journal->taken++];
        if (entry->version != 0) {
            return entry;
        }
    }
    if (journal->count > 0) {
        journal->taken = journal->count = 0;
        journal->round++;
    }
    return NULL;
}
