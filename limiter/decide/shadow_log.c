#include "limiter/decide/shadow_log.h"

#include "base/minmax.h"

#define ENTRIES_MIN 4096U

/* Callers round an age to milliseconds. */
#define ROUNDING_NS (HR_NS_PER_MS / 2)

struct hr_shadow_entry {
    struct hr_shadow_check check;
    uint64_t earlier;
};

struct hr_shadow_chain {
    uint64_t latest, latest_denial;
};

void hr_shadow_log_init(struct hr_shadow_log *log, uint32_t counters_max, struct hr_bump *bump)
{
    uint32_t size = ENTRIES_MIN;
    while (size < hr_min(counters_max / 16, HR_SHADOW_LOG_ENTRIES_MAX)) {
        size *= 2;
    }
    log->entries = hr_bump_take(bump, size, sizeof(*log->entries), 64);
    log->chains = hr_bump_take(bump, size, sizeof(*log->chains), 64);
    log->mask = size - 1;
}

static bool holds(const struct hr_shadow_log *log, uint64_t number)
{
    return number != 0 && log->count - number <= log->mask;
}

uint64_t hr_shadow_log_add(struct hr_shadow_log *log, struct hr_shadow_check check)
{
    struct hr_shadow_chain *chain = &log->chains[check.counter & log->mask];
    if (check.is_charged && !holds(log, chain->latest_denial)) {
        return 0;
    }
    log->entries[++log->count & log->mask] = (struct hr_shadow_entry){check, chain->latest};
    chain->latest = log->count;
    if (!check.is_charged) {
        chain->latest_denial = log->count;
    }
    return log->count;
}

/* The entry stays in its chain, under an id that no counter has. */
void hr_shadow_log_cancel(struct hr_shadow_log *log, uint64_t number)
{
    if (holds(log, number)) {
        log->entries[number & log->mask].check.counter = 0;
    }
}

bool hr_shadow_log_pair(struct hr_shadow_log *log, struct hr_shadow_check wanted)
{
    uint64_t *link = &log->chains[wanted.counter & log->mask].latest;
    for (uint32_t steps = 0; steps < 2 * HR_SHADOW_LOG_STEPS_MAX && holds(log, *link); steps++) {
        struct hr_shadow_entry *entry = &log->entries[*link & log->mask];
        bool is_in_time = entry->check.at - ROUNDING_NS <= wanted.at || steps >= HR_SHADOW_LOG_STEPS_MAX;
        if (entry->check.counter == wanted.counter && entry->check.cost >= wanted.cost && is_in_time) {
            *link = entry->earlier;
            return !entry->check.is_charged;
        }
        link = &entry->earlier;
    }
    return false;
}
