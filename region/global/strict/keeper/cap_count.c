/* Moves a count (a quota, a fixed window, or concurrent usage) between the limiter's cache and the ledger. */
#include "base/defect.h"
#include "base/minmax.h"
#include "region/global/strict/keeper/cap_keeper_state.h"

/* A write reserves the recent demand, up to 1/ASKED_PART of the total, and after the first request 1/RESERVED_PART
 * more. That bounds what a crash costs an active customer. */
#define ASKED_PART 25
#define RESERVED_PART 500

static struct hr_cap_entry *entry_of(const struct hr_cap_keeper *keeper, const struct hr_allocation *allocation,
                                     int64_t label)
{
    struct hr_cap_entry *entry =
        hr_cap_ledger_find(&keeper->ledger, allocation->id, allocation->number, hr_cover_place(label));
    return entry != NULL && entry->window.label == label ? entry : NULL;
}

/* Finds or creates the entry of the escrow's window. NULL if there is no room. */
static struct hr_cap_entry *open_entry(struct hr_cap_keeper *keeper, const struct hr_allocation *allocation,
                                       const struct hr_cover_rule *rule)
{
    struct hr_cap_entry *entry = entry_of(keeper, allocation, allocation->escrow.label);
    if (entry == NULL) {
        const struct hr_cover_snapshot blank = {.label = allocation->escrow.label};
        entry = hr_cap_ledger_put_window(&keeper->ledger, allocation->id, allocation->number, &blank);
    }
    if (entry != NULL) {
        entry->is_local = !rule->has_log;
    }
    return entry;
}

bool hr_cap_count_open(struct hr_cap_keeper *keeper, struct hr_allocation *allocation, const struct hr_cover_rule *rule)
{
    return open_entry(keeper, allocation, rule) != NULL;
}

void hr_cap_count_saved(const struct hr_cap_entry *entry, struct hr_escrow *escrow)
{
    if (escrow->is_loaded && !escrow->is_promoted && escrow->label == entry->window.label &&
        escrow->charged != INT64_MAX) {
        int64_t reserved = hr_max(0, entry->window.charged - (int64_t)(escrow->used + escrow->waiting));
        escrow->charged = (uint64_t)entry->window.charged;
        escrow->renew_used = reserved == 0 ? 0 : (uint64_t)(entry->window.charged - (reserved + 1) / 2);
    }
}

static void load(struct hr_cap_keeper *keeper, struct hr_allocation *allocation)
{
    struct hr_escrow *escrow = &allocation->escrow;
    const struct hr_cap_entry *next = entry_of(keeper, allocation, escrow->label + 1);
    if (next != NULL &&
        next->window.charged > 0) { /* a clock that was ahead has entered it, and windows never go back */
        hr_escrow_enter(escrow, next->window.label);
    }
    struct hr_cap_entry *entry = entry_of(keeper, allocation, escrow->label);
    escrow->is_loaded = true;
    escrow->used = escrow->charged = escrow->renew_used = 0;
    if (entry != NULL) {
        escrow->used = (uint64_t)entry->window.used;
        entry->window.used = entry->window.charged;
    }
    if (entry != NULL && !entry->is_unsaved && !entry->is_writing) {
        hr_cap_count_saved(entry, escrow);
    }
}

/* Writes off the loans of lost regions. For counts without windows it includes the region's own row, which holds the
 * sum of the regions that were removed from the node file. */
void hr_cap_count_write_off(struct hr_cap_keeper *keeper, struct hr_cap_entry *entry, const struct hr_cover_rule *rule)
{
    uint32_t regions = rule->has_windows ? 0 : UINT32_C(1) << keeper->config.regions.self;
    for (uint32_t k = 0; k < rule->count && !hr_defect(LOST_LOAN_STAYS); k++) {
        regions |= rule->weights[k] == 0 ? keeper->peers.stopped & UINT32_C(1) << k : 0;
    }
    hr_cap_ledger_write_off(&keeper->ledger, entry, regions, rule, keeper->config.regions.self);
}

void hr_cap_count_refresh(struct hr_cap_keeper *keeper, struct hr_allocation *allocation,
                          const struct hr_cap_limit *limit)
{
    struct hr_escrow *escrow = &allocation->escrow;
    struct hr_cover_snapshot snapshot = {0};
    struct hr_limiter *limiter = hr_cap_limiter_of(keeper, hr_partition_of(allocation->id));
    hr_escrow_enter(escrow, hr_limiter_window(limiter, allocation->number, keeper->now).label);
    if (limit->cover.has_windows && !escrow->is_loaded) {
        load(keeper, allocation);
    }
    bool waits = limit->cover.has_windows && limit->cover.has_log;
    if (!waits || escrow->charged == INT64_MAX) {
        escrow->charged = waits ? 0 : INT64_MAX;
        escrow->renew_used = 0;
    }
    struct hr_cap_entry *entry = entry_of(keeper, allocation, escrow->label);
    if (entry != NULL) {
        hr_cap_count_write_off(keeper, entry, &limit->cover);
        hr_cap_ledger_read_window(&keeper->ledger, entry, &snapshot);
    }
    hr_caps_size_count(keeper->caps, allocation->id, limit, &snapshot, escrow, keeper->now.steady);
}

bool hr_cap_count_keep(struct hr_cap_keeper *keeper, struct hr_allocation *allocation, const struct hr_cover_rule *rule)
{
    const struct hr_escrow *escrow = &allocation->escrow;
    if (!escrow->is_loaded || (escrow->used == 0 && entry_of(keeper, allocation, escrow->label) == NULL)) {
        return true;
    }
    struct hr_cap_entry *entry = open_entry(keeper, allocation, rule);
    if (entry == NULL) {
        return false;
    }
    entry->window.used = (int64_t)escrow->used;
    if (entry->window.charged < entry->window.used) { /* spent without a log */
        entry->window.charged = entry->window.used;
        hr_cap_ledger_save(&keeper->ledger, entry);
    }
    return true;
}

bool hr_cap_count_reserve(struct hr_cap_keeper *keeper, struct hr_allocation *allocation,
                          const struct hr_cover_rule *rule, uint64_t cost)
{
    struct hr_escrow *escrow = &allocation->escrow;
    struct hr_cap_entry *entry = open_entry(keeper, allocation, rule);
    bool is_covered = entry != NULL && entry->is_queued && entry->is_unsaved &&
                      (uint64_t)entry->window.charged >= escrow->used + cost;
    if (entry == NULL || entry->is_writing || is_covered) {
        return entry != NULL; /* requests that still wait after that write reserve again */
    }
    uint64_t most = (uint64_t)rule->total / ASKED_PART, asked = hr_min(escrow->asked, most);
    int64_t reserved =
        hr_cap_is_stopping(keeper) ? 0 : (int64_t)asked + (escrow->used > 0 ? rule->total / RESERVED_PART : 0);
    int64_t charged = hr_min((int64_t)escrow->permission, (int64_t)escrow->used + hr_max((int64_t)cost, reserved));
    entry->window.charged = entry->window.used = hr_max(entry->window.charged, charged);
    escrow->renew_used = 0;
    hr_cap_ledger_save(&keeper->ledger, entry);
    return true;
}

bool hr_cap_count_promote(struct hr_cap_keeper *keeper, struct hr_allocation *allocation,
                          const struct hr_cover_rule *rule)
{
    struct hr_escrow *escrow = &allocation->escrow;
    const struct hr_cap_entry *entry = entry_of(keeper, allocation, escrow->label);
    bool has_rows = entry != NULL && entry->window.rows != 0;
    if (!(has_rows || hr_cap_ledger_admits_rows(&keeper->ledger)) || !hr_cap_count_keep(keeper, allocation, rule)) {
        return false;
    }
    escrow->is_loaded = false; /* the lending state holds the count, and returns it through the ledger */
    escrow->renew_used = 0;
    return true;
}
