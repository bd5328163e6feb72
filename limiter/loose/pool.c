#include "limiter/loose/pool.h"

#include <string.h>

#include "base/assert.h"

/* Packed totals are two words and 32 bits. A total has 53 bits of its word, and the generation has all the rest. */
#define TOTAL_BITS 53
#define SPARE_BITS (64 - TOTAL_BITS)

#define RELEASE_ROUNDS 9 /* longer than most round trips */

/* A message costs as much as a hundred reports. So the first words of the lazy set become due only in every ninth
 * round. The others are spread over all rounds, or a large pool would delay the urgent reports with its bursts. */
#define GROUP_ROUNDS 9U
#define GROUPED_WORDS (16 * HR_USAGE_LAZY_ROUNDS)
static_assert(HR_USAGE_LAZY_ROUNDS % GROUP_ROUNDS == 0, "the groups cover all rounds");

void hr_usage_pool_init(struct hr_usage_pool *pool, uint32_t records_max, const struct hr_usage_regions *regions,
                        struct hr_bump *bump)
{
    uint32_t count = regions->count == 0 ? 0 : records_max + 1;
    *pool = (struct hr_usage_pool){
        .regions = *regions,
        .estimate_bytes = (uint32_t)(sizeof(struct hr_usage_estimate) + regions->count * sizeof(uint64_t[2])),
        .end = 1,
        .head_count = count / 2 + 1,
    };
    pool->record_bytes = (uint32_t)(offsetof(struct hr_usage, totals) + hr_usage_totals_bytes(pool) + 7) / 8 * 8;
    pool->heads = hr_bump_take(bump, pool->head_count, sizeof(uint32_t), 64);
    pool->due = hr_bump_take(bump, count / 64 + 1, sizeof(uint64_t), 64);
    pool->lazy = hr_bump_take(bump, count / 64 + 1, sizeof(uint64_t), 64);
    for (uint32_t region = 0; region < regions->count; region++) {
        for (uint32_t priority = 0; priority < HR_USAGE_CLASSES && region != regions->self; priority++) {
            pool->queues[region][priority].bits = hr_bump_take(bump, count / 64 + 1, sizeof(uint64_t), 64);
        }
    }
    pool->releases.ring = hr_bump_take(bump, count == 0 ? 0 : HR_USAGE_RELEASES_MAX, sizeof(*pool->releases.ring), 64);
    pool->records = hr_bump_take(bump, count, pool->record_bytes, 64);
    pool->estimates = hr_bump_take(bump, count, pool->estimate_bytes, 64);
}

struct hr_usage_estimate *hr_usage_open_estimate(struct hr_usage_pool *pool, uint32_t index)
{
    struct hr_usage_estimate *estimate = hr_usage_estimate_at(pool, index);
    if (!hr_usage_at(pool, index)->has_estimate) {
        hr_usage_at(pool, index)->has_estimate = true;
        memset(estimate, 0, pool->estimate_bytes);
    }
    return estimate;
}

static uint32_t *head_of(const struct hr_usage_pool *pool, struct hr_id128 id)
{
    return &pool->heads[(id.lo & UINT32_MAX) * pool->head_count >> 32];
}

/* The link that points at the record, or the end of its chain. */
static uint32_t *link_to(const struct hr_usage_pool *pool, struct hr_id128 id)
{
    uint32_t *link = head_of(pool, id);
    while (*link != 0 && !hr_id128_equal(hr_usage_at(pool, *link)->id, id)) {
        link = &hr_usage_at(pool, *link)->next;
    }
    return link;
}

uint32_t hr_usage_find(const struct hr_usage_pool *pool, struct hr_id128 id)
{
    return *link_to(pool, id);
}

void hr_usage_prefetch_head(const struct hr_usage_pool *pool, struct hr_id128 id)
{
    __builtin_prefetch(head_of(pool, id));
}

void hr_usage_prefetch(const struct hr_usage_pool *pool, struct hr_id128 id)
{
    const char *record = (const char *)hr_usage_at(pool, *head_of(pool, id));
    __builtin_prefetch(record, 1);
    __builtin_prefetch(record + pool->record_bytes - 1, 1);
}

uint32_t hr_usage_insert(struct hr_usage_pool *pool, struct hr_id128 id)
{
    hr_assert(hr_usage_find(pool, id) == 0);
    uint32_t index = pool->free_head != 0 ? pool->free_head : pool->end++;
    struct hr_usage *record = hr_usage_at(pool, index);
    hr_assert(!record->in_use);
    uint32_t *head = head_of(pool, id);
    pool->free_head = record->next;
    memset(record, 0, pool->record_bytes);
    record->id = id;
    record->in_use = true;
    record->next = *head;
    *head = index;
    pool->used++;
    return index;
}

uint32_t hr_usage_rename(struct hr_usage_pool *pool, struct hr_id128 from, struct hr_id128 to)
{
    uint32_t *link = link_to(pool, from), *head = head_of(pool, to), index = *link;
    hr_assert(index != 0 && hr_usage_find(pool, to) == 0);
    struct hr_usage *record = hr_usage_at(pool, index);
    *link = record->next;
    record->id = to;
    record->next = *head;
    *head = index;
    return index;
}

static uint64_t bit_of(uint32_t index)
{
    return UINT64_C(1) << (index % 64);
}

void hr_usage_unmark(struct hr_usage_pool *pool, uint32_t index)
{
    hr_assert(pool->due_count > 0 || !hr_usage_is_due(pool, index));
    pool->due_count -= hr_usage_is_due(pool, index);
    pool->due[index / 64] &= ~bit_of(index);
    pool->lazy[index / 64] &= ~bit_of(index);
    for (uint32_t region = 0; region < pool->regions.count; region++) {
        for (uint32_t priority = 0; priority < HR_USAGE_CLASSES; priority++) {
            hr_usage_queue_remove(&pool->queues[region][priority], index);
        }
    }
}

void hr_usage_erase(struct hr_usage_pool *pool, struct hr_id128 id)
{
    uint32_t *link = link_to(pool, id), index = *link;
    if (index == 0) {
        return;
    }
    struct hr_usage *record = hr_usage_at(pool, index);
    hr_usage_unmark(pool, index);
    *link = record->next;
    record->in_use = false;
    record->next = pool->free_head;
    pool->free_head = index;
    pool->used--;
}

struct hr_usage_totals hr_usage_totals(const struct hr_usage *record, uint32_t region)
{
    uint64_t words[2];
    uint32_t high;
    memcpy(words, record->totals[region], sizeof(words));
    memcpy(&high, record->totals[region] + sizeof(words), sizeof(high));
    uint64_t low = words[0] >> TOTAL_BITS | words[1] >> TOTAL_BITS << SPARE_BITS;
    return (struct hr_usage_totals){words[0] & HR_COST_MAX, words[1] & HR_COST_MAX,
                                    low | (uint64_t)high << 2 * SPARE_BITS};
}

void hr_usage_set_totals(struct hr_usage *record, uint32_t region, struct hr_usage_totals totals)
{
    hr_assert(totals.spent <= HR_COST_MAX);
    hr_assert(totals.refunded <= HR_COST_MAX);
    hr_assert(totals.generation <= HR_USAGE_PERIOD_GENERATION_MAX);
    const uint64_t words[2] = {totals.spent | totals.generation << TOTAL_BITS,
                               totals.refunded | totals.generation >> SPARE_BITS << TOTAL_BITS};
    const uint32_t high = (uint32_t)(totals.generation >> 2 * SPARE_BITS);
    memcpy(record->totals[region], words, sizeof(words));
    memcpy(record->totals[region] + sizeof(words), &high, sizeof(high));
}

bool hr_usage_is_due(const struct hr_usage_pool *pool, uint32_t index)
{
    return (pool->due[index / 64] & bit_of(index)) != 0;
}

void hr_usage_mark(struct hr_usage_pool *pool, uint32_t index, bool is_due)
{
    hr_assert(hr_usage_at(pool, index)->in_use);
    if (pool->regions.count == 1) { /* no report would ever unmark it */
        return;
    }
    pool->due_count += is_due && !hr_usage_is_due(pool, index);
    (is_due ? pool->due : pool->lazy)[index / 64] |= bit_of(index);
}

static void promote_words(struct hr_usage_pool *pool, uint32_t first, uint32_t step, uint32_t end)
{
    for (uint32_t word = first; word < end; word += step) {
        for (uint64_t bits = pool->lazy[word]; bits != 0; bits &= bits - 1) {
            hr_usage_mark(pool, word * 64 + (uint32_t)__builtin_ctzll(bits), true);
        }
    }
}

void hr_usage_promote(struct hr_usage_pool *pool, uint32_t round)
{
    if (round % RELEASE_ROUNDS == 0) {
        pool->releases.next = pool->releases.first;
    }
    const uint32_t phase = round % HR_USAGE_LAZY_ROUNDS, words = pool->end / 64 + 1;
    if (phase % GROUP_ROUNDS == 0) {
        promote_words(pool, phase / GROUP_ROUNDS, HR_USAGE_LAZY_ROUNDS / GROUP_ROUNDS, hr_min(words, GROUPED_WORDS));
    }
    promote_words(pool, GROUPED_WORDS + phase, HR_USAGE_LAZY_ROUNDS, words);
}

uint32_t hr_usage_next_due(struct hr_usage_pool *pool)
{
    const uint32_t index = pool->due_count > 0 ? hr_usage_next_bit(pool->due, pool->cursor, pool->end) : pool->end;
    if (index == pool->end) {
        pool->cursor = 0;
        return 0;
    }
    pool->cursor = index + 1;
    hr_usage_unmark(pool, index);
    return index;
}
