/* Keeps the ledger entries of a limit that is not in force, so that a rollback finds them (docs/internals/adr/0033). An
 * entry has only the number of its limit, so its expiry is inferred from the entry itself. */
#include "limiter/persist/missing_cap.h"
#include "limiter/strict/allocations.h"
#include "region/global/strict/keeper/cap_keeper_state.h"

static uint32_t *find_deleted(struct hr_cap_dormant *dormant, uint32_t number)
{
    for (uint32_t i = 0; i < dormant->deleted_count && i < HR_CAP_RULES_MAX; i++) {
        if (dormant->deleted[i] == number) {
            return &dormant->deleted[i];
        }
    }
    return NULL;
}

void hr_cap_dormant_load(struct hr_cap_keeper *keeper, const struct hr_limit_set *set)
{
    struct hr_cap_dormant *dormant = &keeper->dormant;
    const struct hr_limiter *limiter = keeper->config.limiters[0];
    uint32_t number, staying = 0;
    for (uint32_t cursor = 0; hr_limiter_next_deleted_cap(limiter, &cursor, &number);) {
        if (find_deleted(dormant, number) == NULL) {
            dormant->deleted[dormant->deleted_count++ % HR_CAP_RULES_MAX] = number;
        }
    }
    for (uint32_t i = 0; i < set->limit_count; i++) {
        number = hr_limiter_cap(limiter, i)->number;
        uint32_t *deleted = number == 0 ? NULL : find_deleted(dormant, number);
        if (deleted != NULL) {
            *deleted = 0;
        }
        if (hr_cap_rules_find(&keeper->local.rules, number) != NULL) {
            staying++;
        } else if (number != 0) {
            dormant->has_new_cap = true;
        }
    }
    /* The exact counts are in the limiters' caches, and can be written back only under their rules. */
    for (uint32_t p = 0; staying < keeper->local.rules.count && p < HR_PARTITIONS; p++) {
        if (keeper->partitions.holding[p] == HR_HOLDING) {
            hr_cap_partition_flush(keeper, p);
        }
    }
}

bool hr_cap_dormant_is_kept(struct hr_cap_keeper *keeper, uint32_t number)
{
    return find_deleted(&keeper->dormant, number) == NULL &&
           hr_cap_rules_find(&keeper->conversion.rules, number) == NULL;
}

bool hr_cap_dormant_has_ended(struct hr_cap_keeper *keeper, const struct hr_cap_entry *entry)
{
    const struct hr_cap_ledger *ledger = &keeper->ledger;
    bool is_bucket = entry->slot == HR_CAP_SLOT_BUCKET;
    if (is_bucket ? entry->is_local || keeper->now.steady - hr_max(entry->bucket.exact.at, entry->bucket.floor.at) >
                                           HR_MISSING_CAP_BUCKET_NS
                  : !hr_missing_cap_may_be_current(entry->window.label, hr_cap_wall(keeper))) {
        return true;
    }
    /* Admission does not count dormant entries (hr_cap_ledger_admits), but they take room in these two pools. */
    bool is_short =
        ledger->entry_pool.used > ledger->entry_pool.max / 4 * 3 ||
        (!is_bucket && entry->window.rows != 0 && ledger->row_pool.used > ledger->sizes.counters_max / 10 * 9);
    keeper->dormant.dropped += is_short;
    return is_short;
}
