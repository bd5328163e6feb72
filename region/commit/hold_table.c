#include "region/commit/hold_table.h"

void hr_hold_table_init(struct hr_hold_table *table, uint32_t count_max, uint32_t bucket_count, struct hr_bump *bump)
{
    *table = (struct hr_hold_table){.bucket_mask = bucket_count - 1};
    table->all = hr_bump_take(bump, count_max, sizeof(struct hr_hold), 64);
    table->buckets = hr_bump_take(bump, bucket_count, sizeof(uint32_t), 64);
    table->due = hr_bump_take(bump, count_max, sizeof(uint32_t), 64);
    hr_slots_init(&table->slots, count_max, bump);
}

/* --- queues --- */

static void put_due(struct hr_hold_table *table, uint32_t at, uint32_t index)
{
    table->due[at] = index;
    table->all[index].due_at = at + 1;
}

static bool goes_first(const struct hr_hold_table *table, uint32_t one, uint32_t other)
{
    return hr_hold_is_older(&table->all[one], &table->all[other]);
}

/* Inserts a hold into the heap, sifting from the empty position `at`. */
static void sift_due(struct hr_hold_table *table, uint32_t at, uint32_t index)
{
    for (; at > 0 && goes_first(table, index, table->due[(at - 1) / 2]); at = (at - 1) / 2) {
        put_due(table, at, table->due[(at - 1) / 2]);
    }
    for (uint32_t next = 2 * at + 1; next < table->due_count; next = 2 * at + 1) {
        next += next + 1 < table->due_count && goes_first(table, table->due[next + 1], table->due[next]);
        if (!goes_first(table, table->due[next], index)) {
            break;
        }
        put_due(table, at, table->due[next]);
        at = next;
    }
    put_due(table, at, index);
}

static void stop_waiting(struct hr_hold_table *table, struct hr_hold *hold)
{
    if (hold->due_at != 0) {
        uint32_t at = hold->due_at - 1, last = table->due[--table->due_count];
        if (at < table->due_count) {
            sift_due(table, at, last);
        }
    } else if (hold->waits_for != 0) {
        struct hr_hold *blocker = &table->all[hold->waits_for - 1];
        *(hold->before == 0 ? &blocker->waiters : &table->all[hold->before - 1].behind) = hold->behind;
        if (hold->behind != 0) {
            table->all[hold->behind - 1].before = hold->before;
        }
    }
    hold->due_at = hold->waits_for = 0;
}

void hr_hold_make_due(struct hr_hold_table *table, struct hr_hold *hold)
{
    hr_assert(hold->state == HR_HOLD_WAITING);
    if (hold->due_at == 0) {
        stop_waiting(table, hold);
        sift_due(table, table->due_count++, hr_hold_index(table, hold));
    }
}

void hr_hold_wait_for(struct hr_hold_table *table, struct hr_hold *hold, struct hr_hold *blocker)
{
    hr_assert(hold->state == HR_HOLD_WAITING);
    hr_assert(hold->waits_for == 0 && hold->due_at == 0);
    hr_assert(blocker->state == HR_HOLD_OPEN);
    uint32_t number = hr_hold_index(table, hold) + 1;
    hold->waits_for = hr_hold_index(table, blocker) + 1;
    hold->before = 0;
    hold->behind = blocker->waiters;
    if (blocker->waiters != 0) {
        table->all[blocker->waiters - 1].before = number;
    }
    blocker->waiters = number;
}

struct hr_hold *hr_hold_next_due(struct hr_hold_table *table)
{
    if (table->due_count == 0) {
        return NULL;
    }
    struct hr_hold *hold = &table->all[table->due[0]];
    stop_waiting(table, hold);
    return hold;
}

/* --- holds by key --- */

static uint32_t *bucket_of(const struct hr_hold_table *table, struct hr_hold_key key)
{
    return &table->buckets[hr_plain_hash(&key, sizeof(key), 0) & table->bucket_mask];
}

struct hr_hold *hr_hold_new(struct hr_hold_table *table, struct hr_hold_key key)
{
    uint32_t index = hr_slots_take(&table->slots);
    if (index == HR_SLOT_NONE) {
        return NULL;
    }
    uint32_t *bucket = bucket_of(table, key);
    table->all[index] = (struct hr_hold){.state = HR_HOLD_WAITING, .key = key, .chain = *bucket};
    *bucket = index + 1;
    return &table->all[index];
}

void hr_hold_free(struct hr_hold_table *table, struct hr_hold *hold)
{
    hr_assert(hold->taken == 0);
    while (hold->waiters != 0) {
        hr_hold_make_due(table, &table->all[hold->waiters - 1]);
    }
    stop_waiting(table, hold);
    uint32_t index = hr_hold_index(table, hold), *link = bucket_of(table, hold->key);
    while (*link != index + 1) {
        link = &table->all[*link - 1].chain;
    }
    *link = hold->chain;
    hold->state = HR_HOLD_FREE;
    hr_slots_free(&table->slots, index);
}

struct hr_hold *hr_hold_find(const struct hr_hold_table *table, struct hr_hold_key key)
{
    uint32_t number = *bucket_of(table, key);
    while (number != 0) {
        struct hr_hold *hold = &table->all[number - 1];
        if (hold->key.serial == key.serial && hold->key.coordinator == key.coordinator) {
            return hold;
        }
        number = hold->chain;
    }
    return NULL;
}
