#include "node/metrics/topk.h"

#include "base/assert.h"
#include "base/minmax.h"

/* Children per heap node. Four give few levels, and siblings are adjacent in memory. */
#define CHILDREN 4U

void hr_topk_init(struct hr_topk *topk, uint32_t capacity, hr_ns now, struct hr_bump *bump)
{
    topk->capacity = capacity;
    topk->halved_at = now;
    topk->entries = hr_bump_take(bump, capacity, sizeof(struct hr_topk_entry), alignof(struct hr_topk_entry));
    topk->heap = hr_bump_take(bump, capacity, sizeof(struct hr_topk_place), alignof(struct hr_topk_place));
    hr_id_index_init(&topk->index, capacity, bump);
    if (topk->entries != NULL) {
        hr_topk_clear(topk);
    }
}

void hr_topk_clear(struct hr_topk *topk)
{
    topk->count = 0;
    topk->total = 0;
    for (uint32_t i = 0; i < topk->capacity; i++) {
        topk->heap[i] = (struct hr_topk_place){.slot = i};
    }
    hr_id_index_clear(&topk->index);
}

static void put_at(struct hr_topk *topk, uint32_t at, struct hr_topk_place place)
{
    topk->heap[at] = place;
    topk->entries[place.slot].heap_at = at;
}

/* The child with the lowest count. */
static uint32_t least_child(const struct hr_topk *topk, uint32_t at)
{
    hr_assert(CHILDREN * at + 1 < topk->count);
    uint32_t least = CHILDREN * at + 1, end = least + CHILDREN;
    end = hr_min(end, topk->count);
    for (uint32_t child = least + 1; child < end; child++) {
        if (topk->heap[child].count < topk->heap[least].count) {
            least = child;
        }
    }
    return least;
}

/* Puts `place` at `at` or below. */
static void sift_down(struct hr_topk *topk, uint32_t at, struct hr_topk_place place)
{
    while (CHILDREN * at + 1 < topk->count) {
        uint32_t child = least_child(topk, at);
        if (place.count <= topk->heap[child].count) {
            break;
        }
        put_at(topk, at, topk->heap[child]);
        at = child;
    }
    put_at(topk, at, place);
}

/* Puts `place` at `at` or above. */
static void sift_up(struct hr_topk *topk, uint32_t at, struct hr_topk_place place)
{
    while (at > 0 && place.count < topk->heap[(at - 1) / CHILDREN].count) {
        put_at(topk, at, topk->heap[(at - 1) / CHILDREN]);
        at = (at - 1) / CHILDREN;
    }
    put_at(topk, at, place);
}

/* Takes an unused slot and adds it to the heap. */
static uint32_t take_free(struct hr_topk *topk)
{
    struct hr_topk_place place = {.slot = topk->heap[topk->count].slot};
    topk->entries[place.slot] = (struct hr_topk_entry){.count = 0};
    sift_up(topk, topk->count++, place);
    return place.slot;
}

/* Evicts the entry with the lowest count and returns its slot. The new entry inherits that count, also as its error. */
static uint32_t take_least(struct hr_topk *topk)
{
    uint32_t slot = topk->heap[0].slot;
    struct hr_topk_entry *entry = &topk->entries[slot];
    hr_id_index_erase(&topk->index, entry->id);
    *entry = (struct hr_topk_entry){.count = entry->count, .error = entry->count, .heap_at = 0};
    return slot;
}

void hr_topk_add(struct hr_topk *topk, struct hr_id128 id, uint32_t limit, bool is_denied)
{
    uint32_t slot = hr_id_index_find(&topk->index, id);
    if (slot == HR_SLOT_NONE) {
        slot = topk->count < topk->capacity ? take_free(topk) : take_least(topk);
        hr_id_index_insert(&topk->index, id, slot);
        topk->entries[slot].id = id;
    }
    struct hr_topk_entry *entry = &topk->entries[slot];
    entry->limit = limit;
    entry->count++;
    entry->denied += is_denied;
    topk->total++;
    sift_down(topk, entry->heap_at, (struct hr_topk_place){entry->count, slot});
}

static void halve_entry(struct hr_topk_entry *entry)
{
    uint64_t error = entry->error / 2 + entry->error % 2; /* rounds up, because the count may be rounded down */
    entry->count /= 2;
    entry->error = error < entry->count ? error : entry->count;
    entry->denied /= 2;
}

/* Drops the entries with count 0, which say no more than an absent entry. They are at the top of the heap. */
static void drop_zeros(struct hr_topk *topk)
{
    while (topk->count > 0 && topk->heap[0].count == 0) {
        uint32_t slot = topk->heap[0].slot;
        struct hr_topk_place last = topk->heap[--topk->count];
        hr_id_index_erase(&topk->index, topk->entries[slot].id);
        if (topk->count > 0) {
            sift_down(topk, 0, last);
        }
        topk->heap[topk->count] = (struct hr_topk_place){.slot = slot};
    }
}

/* Halving preserves the order of counts, so the heap stays valid. */
static void halve(struct hr_topk *topk)
{
    topk->total = 0;
    for (uint32_t at = 0; at < topk->count; at++) {
        struct hr_topk_entry *entry = &topk->entries[topk->heap[at].slot];
        halve_entry(entry);
        topk->heap[at].count = entry->count;
        topk->total += entry->count;
    }
    drop_zeros(topk);
}

void hr_topk_tick(struct hr_topk *topk, hr_ns now)
{
    while (now - topk->halved_at >= HR_TOPK_HALF_LIFE_NS) {
        topk->halved_at += HR_TOPK_HALF_LIFE_NS;
        halve(topk);
        if (topk->count == 0) {
            topk->halved_at = now - (now - topk->halved_at) % HR_TOPK_HALF_LIFE_NS;
        }
    }
}

static bool is_before(const struct hr_topk_entry *a, const struct hr_topk_entry *b)
{
    if (a->count != b->count) {
        return a->count > b->count;
    }
    return a->id.hi != b->id.hi ? a->id.hi < b->id.hi : a->id.lo < b->id.lo;
}

/* Insertion sort that drops the last entry when full. Lists are short and requested only by operators. */
uint32_t hr_topk_list(const struct hr_topk *topk, uint32_t count_max, uint32_t listed, struct hr_topk_entry *entries)
{
    for (uint32_t i = 0; i < topk->count; i++) {
        const struct hr_topk_entry *entry = &topk->entries[topk->heap[i].slot];
        if (listed == count_max && (count_max == 0 || !is_before(entry, &entries[listed - 1]))) {
            continue;
        }
        uint32_t at = listed < count_max ? listed++ : listed - 1;
        for (; at > 0 && is_before(entry, &entries[at - 1]); at--) {
            entries[at] = entries[at - 1];
        }
        entries[at] = *entry;
    }
    return listed;
}
