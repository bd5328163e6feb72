#include "region/global/strict/keeper/cap_ledger.h"

#include <assert.h>
#include <stddef.h>
#include <string.h>

#include "base/assert.h"
#include "base/defect.h"
#include "base/minmax.h"

/* The previous window and the current one, doubled for the partitions of nodes that leave. */
#define ENTRIES_PER_COUNTER 4U

static_assert(sizeof(struct hr_cap_entry) == 64, "an entry is one cache line");

struct rows {
    uint64_t boot; /* or the next index in the free list */
    int64_t lost, spent_elsewhere, kept_elsewhere;
    struct hr_cover_snapshot_row at[];
};

static size_t rows_bytes(const struct hr_cap_ledger *ledger)
{
    return sizeof(struct rows) + ledger->sizes.region_count * sizeof(struct hr_cover_snapshot_row);
}

static struct rows *rows_at(const struct hr_cap_ledger *ledger, uint32_t index)
{
    void *rows = ledger->rows + index * rows_bytes(ledger);
    return rows;
}

void hr_cap_ledger_init(struct hr_cap_ledger *ledger, struct hr_cap_ledger_sizes sizes, struct hr_bump *bump)
{
    hr_assert(sizes.counters_max <= (UINT32_C(1) << 30) - 2);
    uint32_t heads = 16;
    while (heads < sizes.counters_max) {
        heads *= 2;
    }
    ledger->sizes = sizes;
    ledger->entry_pool.max = ENTRIES_PER_COUNTER * sizes.counters_max;
    ledger->row_pool.max = 2 * sizes.counters_max;
    ledger->entries = hr_bump_take(bump, ledger->entry_pool.max + 1, sizeof(struct hr_cap_entry), 64);
    ledger->rows = hr_bump_take(bump, ledger->row_pool.max + 1, rows_bytes(ledger), 8);
    ledger->heads = hr_bump_take(bump, heads, sizeof(uint32_t), 8);
    ledger->queue = hr_bump_take(bump, HR_CAP_QUEUE_MAX, sizeof(uint32_t), 8);
    ledger->head_mask = heads - 1;
    hr_budget_init(&ledger->budget, HR_CAP_RULES_MAX, bump);
    ledger->account_limits = hr_bump_take(bump, ledger->budget.account_count_max, sizeof(uint32_t), 8);
}

/* next_free is the successor of the free list's head. */
static uint32_t take(struct hr_cap_ledger_pool *pool, uint32_t next_free)
{
    hr_assert(pool->used < pool->max);
    uint32_t index = pool->free_head != 0 ? pool->free_head : ++pool->fresh;
    pool->free_head = next_free;
    pool->used++;
    return index;
}

/* Returns its successor in the free list. */
static uint32_t give_back(struct hr_cap_ledger_pool *pool, uint32_t index)
{
    hr_assert(pool->used > 0);
    uint32_t next_free = pool->free_head;
    pool->free_head = index;
    pool->used--;
    return next_free;
}

static uint32_t *head_of(const struct hr_cap_ledger *ledger, struct hr_id128 id)
{
    return &ledger->heads[(uint32_t)id.lo & ledger->head_mask];
}

#define ANY_SLOT UINT32_MAX

static struct hr_cap_entry *look_up(const struct hr_cap_ledger *ledger, struct hr_id128 id, uint32_t limit,
                                    uint32_t slot)
{
    for (uint32_t i = *head_of(ledger, id); i != 0; i = ledger->entries[i].next) {
        struct hr_cap_entry *entry = &ledger->entries[i];
        if (hr_id128_equal(entry->id, id) && entry->limit == limit && (slot == ANY_SLOT || entry->slot == slot)) {
            return entry;
        }
    }
    return NULL;
}

struct hr_cap_entry *hr_cap_ledger_find(const struct hr_cap_ledger *ledger, struct hr_id128 id, uint32_t limit,
                                        uint32_t slot)
{
    struct hr_cap_entry *entry = look_up(ledger, id, limit, slot);
    return entry == NULL || entry->is_over ? NULL : entry;
}

/* Finds or opens the limit's account, which is free again once it has no entries. Returns 0 if none is free. */
static uint16_t account_of(struct hr_cap_ledger *ledger, uint32_t limit)
{
    uint32_t from = 0;
    for (uint32_t i = 1; i < ledger->budget.account_count; i++) {
        if (ledger->account_limits[i] == limit) {
            return (uint16_t)i;
        }
    }
    uint16_t account = hr_budget_open(&ledger->budget, &from);
    ledger->budget.accounts[account].is_open = false;
    ledger->account_limits[account] = limit;
    return account;
}

static bool is_enforced(const struct hr_cap_rules *rules, uint32_t limit)
{
    const struct hr_cap_rule *rule = hr_cap_rules_find(rules, limit);
    return rule != NULL && !rule->is_shadow;
}

bool hr_cap_ledger_admits(struct hr_cap_ledger *ledger, const struct hr_cap_rules *rules, struct hr_id128 id,
                          uint32_t limit)
{
    struct hr_budget *budget = &ledger->budget;
    struct hr_pool_use use = {ledger->counter_count, ledger->sizes.counters_max};
    if (look_up(ledger, id, limit, ANY_SLOT) != NULL) {
        return true;
    }
    if (!is_enforced(rules, limit)) {
        return use.used < use.max - use.max / 10;
    }
    for (uint32_t i = 1; use.used > use.max / 2 && i < budget->account_count; i++) {
        use.used -= is_enforced(rules, ledger->account_limits[i]) ? 0 : budget->held[HR_POOL_COUNTERS][i];
    }
    use.used -= hr_min(ledger->copy_count / 2, use.used / 3);
    if (use.used >= use.max) {
        return false;
    }
    budget->users[HR_POOL_COUNTERS] = rules->count;
    hr_budget_observe(budget, HR_POOL_COUNTERS, use);
    return hr_budget_permits(budget, account_of(ledger, limit), HR_POOL_COUNTERS, use, HR_CLAIM_NEW_KEY);
}

uint32_t hr_cap_ledger_count_dormant(const struct hr_cap_ledger *ledger, const struct hr_cap_rules *rules)
{
    uint32_t count = 0;
    for (uint32_t i = 1; i < ledger->budget.account_count; i++) {
        count +=
            hr_cap_rules_find(rules, ledger->account_limits[i]) == NULL ? ledger->budget.held[HR_POOL_COUNTERS][i] : 0;
    }
    return count;
}

bool hr_cap_ledger_admits_rows(const struct hr_cap_ledger *ledger)
{
    return ledger->row_pool.used < ledger->sizes.counters_max;
}

struct hr_cap_entry *hr_cap_ledger_get(struct hr_cap_ledger *ledger, struct hr_id128 id, uint32_t limit, uint32_t slot)
{
    hr_assert(slot <= HR_CAP_SLOT_BUCKET);
    struct hr_cap_ledger_pool *pool = &ledger->entry_pool;
    struct hr_cap_entry *entry = look_up(ledger, id, limit, slot);
    if (entry != NULL) {
        entry->is_over = false;
        return entry;
    }
    if (pool->used == pool->max) {
        return NULL;
    }
    if (look_up(ledger, id, limit, ANY_SLOT) == NULL) {
        ledger->counter_count++;
        ledger->partitions[hr_partition_of(id)].counter_count++;
        hr_held_add(ledger->budget.held[HR_POOL_COUNTERS], account_of(ledger, limit));
    }
    uint32_t index = take(pool, ledger->entries[pool->free_head].next);
    uint32_t *head = head_of(ledger, id), *first = &ledger->partitions[hr_partition_of(id)].first;
    entry = &ledger->entries[index];
    *entry = (struct hr_cap_entry){
        .id = id, .limit = limit, .next = *head, .sibling = *first, .slot = slot & 3U, .bucket = {{0}, {0}}};
    *head = *first = index;
    return entry;
}

bool hr_cap_needs_rows(const struct hr_cover_snapshot *snapshot)
{
    bool needs = snapshot->lost != 0 || snapshot->spent_elsewhere != 0;
    for (uint32_t k = 0; k < snapshot->count; k++) {
        const struct hr_cover_snapshot_row *row = &snapshot->rows[k];
        needs |= row->out != 0 || row->out_base != 0 || row->in != 0 || row->in_base != 0 ||
                 row->boot >= HR_CAP_BOOT_RETURNED;
    }
    return needs;
}

static void drop_rows(struct hr_cap_ledger *ledger, struct hr_cap_entry *entry)
{
    if (entry->slot != HR_CAP_SLOT_BUCKET && entry->window.rows != 0) {
        rows_at(ledger, entry->window.rows)->boot = give_back(&ledger->row_pool, entry->window.rows);
        entry->window.rows = 0;
    }
}

static void put_rows(struct hr_cap_ledger *ledger, struct hr_cap_entry *entry, const struct hr_cover_snapshot *snapshot)
{
    hr_assert(entry->window.rows == 0);
    entry->window.rows = take(&ledger->row_pool, (uint32_t)rows_at(ledger, ledger->row_pool.free_head)->boot);
    struct rows *rows = rows_at(ledger, entry->window.rows);
    memset(rows, 0, rows_bytes(ledger));
    rows->boot = snapshot->boot;
    rows->lost = snapshot->lost;
    rows->spent_elsewhere = snapshot->spent_elsewhere;
    rows->kept_elsewhere = snapshot->kept_elsewhere;
    hr_assert(snapshot->count <= ledger->sizes.region_count);
    memcpy(rows->at, snapshot->rows, snapshot->count * sizeof(rows->at[0]));
}

struct hr_cap_entry *hr_cap_ledger_put_window(struct hr_cap_ledger *ledger, struct hr_id128 id, uint32_t limit,
                                              const struct hr_cover_snapshot *snapshot)
{
    uint32_t slot = hr_cover_place(snapshot->label);
    struct hr_cap_entry *entry = hr_cap_ledger_find(ledger, id, limit, slot);
    bool needs_rows = hr_cap_needs_rows(snapshot), has_rows = entry != NULL && entry->window.rows != 0;
    if (needs_rows && !has_rows && ledger->row_pool.used == ledger->row_pool.max) {
        return NULL;
    }
    if (entry == NULL) {
        entry = hr_cap_ledger_get(ledger, id, limit, slot);
    }
    if (entry == NULL) {
        return NULL;
    }
    drop_rows(ledger, entry);
    entry->is_writing = false;
    entry->is_sending = snapshot->is_sending;
    entry->window.label = snapshot->label;
    entry->window.charged = entry->window.used = snapshot->charged;
    if (needs_rows) {
        put_rows(ledger, entry, snapshot);
    }
    return entry;
}

void hr_cap_ledger_read_window(const struct hr_cap_ledger *ledger, const struct hr_cap_entry *entry,
                               struct hr_cover_snapshot *ret_snapshot)
{
    hr_assert(entry->slot != HR_CAP_SLOT_BUCKET);
    *ret_snapshot = (struct hr_cover_snapshot){.label = entry->window.label,
                                               .charged = entry->window.charged,
                                               .is_sending = entry->is_sending,
                                               .is_unsaved = entry->is_unsaved || entry->is_writing};
    if (entry->window.rows != 0) {
        const struct rows *rows = rows_at(ledger, entry->window.rows);
        ret_snapshot->boot = rows->boot;
        ret_snapshot->lost = rows->lost;
        ret_snapshot->spent_elsewhere = rows->spent_elsewhere;
        ret_snapshot->kept_elsewhere = rows->kept_elsewhere;
        ret_snapshot->count = ledger->sizes.region_count;
        memcpy(ret_snapshot->rows, rows->at, ret_snapshot->count * sizeof(rows->at[0]));
    }
}

/* This region's part of units that all regions with a weight must give up. */
static int64_t part_of(const struct hr_cap_entry *entry, int64_t units, const struct hr_cover_rule *rule, uint32_t self)
{
    int64_t parts[HR_REGIONS_MAX];
    hr_split(rule->count, rule->weights, units, hr_split_turn(rule->count, rule->weights, entry->id.lo), parts);
    return hr_defect(LOST_USAGE_RETURNS) ? 0 : parts[self];
}

void hr_cap_ledger_write_off(struct hr_cap_ledger *ledger, struct hr_cap_entry *entry, uint32_t regions,
                             const struct hr_cover_rule *rule, uint32_t self)
{
    for (uint32_t k = 0; k < ledger->sizes.region_count && entry->window.rows != 0; k++) {
        struct hr_cover_snapshot_row *row = &rows_at(ledger, entry->window.rows)->at[k];
        int64_t borrowed = row->in + row->in_base - row->out - row->out_base;
        if ((regions >> k & 1) != 0 && (borrowed > 0 || row->spent > 0 || (borrowed < 0 && !rule->has_windows))) {
            row->out_base += hr_max(0, borrowed) + part_of(entry, row->spent, rule, self);
            row->in_base += rule->has_windows ? 0 : hr_max(0, -borrowed);
            row->spent = 0;
            hr_cap_ledger_save(ledger, entry);
        }
    }
}

void hr_cap_ledger_set_backlog(struct hr_cap_ledger *ledger, uint32_t partition, bool has_backlog)
{
    ledger->backlog_count -= ledger->partitions[partition].has_backlog;
    ledger->partitions[partition].has_backlog = has_backlog;
    ledger->backlog_count += has_backlog;
}

void hr_cap_ledger_save(struct hr_cap_ledger *ledger, struct hr_cap_entry *entry)
{
    entry->is_writing = false;
    entry->is_unsaved = !entry->is_local;
    if (entry->is_local || entry->is_queued) {
        return;
    }
    if (ledger->queue_count == HR_CAP_QUEUE_MAX) {
        hr_cap_ledger_set_backlog(ledger, hr_partition_of(entry->id), true);
        return;
    }
    entry->is_queued = true;
    ledger->queue[(ledger->queue_first + ledger->queue_count++) % HR_CAP_QUEUE_MAX] =
        (uint32_t)(entry - ledger->entries);
}

/* An entry may have been saved or freed since it was queued. */
struct hr_cap_entry *hr_cap_ledger_next_queued(struct hr_cap_ledger *ledger)
{
    while (ledger->queue_count > 0) {
        struct hr_cap_entry *entry = &ledger->entries[ledger->queue[ledger->queue_first]];
        ledger->queue_first = (ledger->queue_first + 1) % HR_CAP_QUEUE_MAX;
        ledger->queue_count--;
        entry->is_queued = false;
        if (entry->is_unsaved) {
            return entry;
        }
    }
    return NULL;
}

void hr_cap_ledger_end(struct hr_cap_ledger *ledger, struct hr_cap_entry *entry)
{
    drop_rows(ledger, entry);
    memset(&entry->bucket, 0, sizeof(entry->bucket));
    entry->is_over = true;
    entry->is_local = entry->is_unsaved = entry->is_writing = false;
    if (entry->is_stored) {
        hr_cap_ledger_set_backlog(ledger, hr_partition_of(entry->id), true);
    }
}

static void free_entry(struct hr_cap_ledger *ledger, struct hr_cap_entry *entry)
{
    uint32_t index = (uint32_t)(entry - ledger->entries), *place = head_of(ledger, entry->id);
    while (*place != index) {
        place = &ledger->entries[*place].next;
    }
    *place = entry->next;
    if (look_up(ledger, entry->id, entry->limit, ANY_SLOT) == NULL) {
        hr_assert(ledger->counter_count > 0);
        ledger->counter_count--;
        ledger->partitions[hr_partition_of(entry->id)].counter_count--;
        hr_held_remove(ledger->budget.held[HR_POOL_COUNTERS], account_of(ledger, entry->limit));
    }
    *entry = (struct hr_cap_entry){.next = give_back(&ledger->entry_pool, index)};
}

void hr_cap_ledger_reap(struct hr_cap_ledger *ledger, uint32_t partition)
{
    uint32_t *place = &ledger->partitions[partition].first, used = ledger->entry_pool.used;
    while (*place != 0) {
        struct hr_cap_entry *entry = &ledger->entries[*place];
        if (entry->is_over && !entry->is_stored) {
            *place = entry->sibling;
            free_entry(ledger, entry);
        } else {
            place = &entry->sibling;
        }
    }
    if (ledger->entry_pool.used != used) {
        ledger->partitions[partition].removals++;
    }
}

void hr_cap_ledger_end_partition(struct hr_cap_ledger *ledger, uint32_t partition)
{
    for (uint32_t i = ledger->partitions[partition].first; i != 0; i = ledger->entries[i].sibling) {
        hr_cap_ledger_end(ledger, &ledger->entries[i]);
    }
    hr_cap_ledger_reap(ledger, partition);
}
