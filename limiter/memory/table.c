#include "limiter/memory/table.h"

#include <assert.h>
#include <string.h>

#include "base/assert.h"
#include "base/inline.h"
#include "base/minmax.h"
#include "base/u128.h"

static_assert(sizeof(struct hr_cell) == 48, "61 bytes a counter with one cell in five free");

static uint64_t block_count(const struct hr_table *table)
{
    return (hr_table_cell_count(table) + HR_TABLE_BLOCK_CELLS - 1) / HR_TABLE_BLOCK_CELLS;
}

/* Ranges of ids are rounded up to multiples of 1/4096 of the id space, which keeps the arithmetic small. */
#define RANGE_PARTS 4096U
#define RANGE_PART_SHIFT 52

/* Home slots of one partition in one stripe: this many, or up to twice as many. More make runs longer and insertions
 * slower; fewer make a walk over a partition jump more often. */
#define HOMES_PER_PIECE 8
#define STRIPE_BITS_MAX 10

#define FIRST_HOMES_MIN 1024

/* Stripes suit the table's full size, because the order of the cells depends on them. */
static void lay_out_stripes(struct hr_table *table, uint64_t parts)
{
    table->stripe_bits = 0;
    while (table->stripe_bits < STRIPE_BITS_MAX &&
           table->homes_max / parts >> table->stripe_bits >= 2 * HOMES_PER_PIECE) {
        table->stripe_bits++;
    }
    uint64_t piece = UINT64_C(1) << (RANGE_PART_SHIFT - table->stripe_bits);
    table->stripes = (UINT64_C(1) << RANGE_PART_SHIFT) - piece;
    table->stripe_span = parts * piece;
}

static struct hr_table_homes homes_of_size(const struct hr_table *table)
{
    uint64_t count = table->homes_max >> table->doublings_left;
    return (struct hr_table_homes){count, count * RANGE_PARTS / table->parts};
}

void hr_table_init(struct hr_table *table, uint32_t count_max, struct hr_table_range ids, struct hr_bump *bump)
{
    *table = (struct hr_table){.homes_max = (uint64_t)count_max + count_max / 4 + 1,
                               .parts = (uint32_t)((ids.last - ids.first) >> RANGE_PART_SHIFT) + 1,
                               .first_id = ids.first,
                               .count_max = count_max};
    lay_out_stripes(table, table->parts);
    table->extension_max = count_max >> table->stripe_bits;
    table->cell_count = hr_table_cells_for(table->homes_max) + table->extension_max;
    table->cells = hr_bump_take(bump, hr_table_cell_count(table), sizeof(struct hr_cell), 64);
    table->dirty = hr_bump_take(bump, (block_count(table) + 63) / 64, sizeof(uint64_t), 64);
    while (table->homes_max >> table->doublings_left >= 2 * FIRST_HOMES_MIN) {
        table->doublings_left++;
    }
    table->homes = homes_of_size(table);
    table->cell_count = hr_table_cells_for(table->homes.count);
}

void hr_table_set_settler(struct hr_table *table, hr_table_settler *settler, void *user)
{
    table->settler = settler;
    table->settler_user = user;
    table->is_changing = settler != NULL || table->growth.boundary != 0;
}

/* An id's position in the id space when that is sorted by stripe first. */
static inline uint64_t place_of(const struct hr_table *table, uint64_t hi)
{
    uint64_t from = hi > table->first_id ? hi - table->first_id : 0;
    if (table->stripe_bits == 0) {
        return from;
    }
    /* of the range; wraps to UINT64_MAX for the whole id space */
    uint64_t last = (table->stripe_span << table->stripe_bits) - 1;
    uint64_t piece = UINT64_C(1) << (RANGE_PART_SHIFT - table->stripe_bits);
    uint64_t stripe = (hi & table->stripes) >> (RANGE_PART_SHIFT - table->stripe_bits);
    from = hr_min(from, last);
    return stripe * table->stripe_span + ((from >> table->stripe_bits & ~(piece - 1)) | (from & (piece - 1)));
}

static inline uint64_t home_at(const struct hr_table_homes *homes, uint64_t place)
{
    return hr_min(hr_u128_mul(place, homes->in_all).hi, homes->count - 1);
}

/* The home slot grows with the id within a stripe, so both give the same order. Ids outside the range get the first or
 * the last home slot. */
static uint64_t home_of(const struct hr_table *table, struct hr_id128 id)
{
    uint64_t place = place_of(table, id.hi);
    if (__builtin_expect(table->growth.boundary != 0, 0) && place >> 32 < table->growth.boundary) {
        return home_at(&table->growth.old, place);
    }
    return home_at(&table->homes, place);
}

/* Orders by stripe, then by id. */
static inline bool is_less(const struct hr_table *table, uint64_t hi, uint64_t than)
{
    const struct hr_u128 one = {hi & table->stripes, hi}, other = {than & table->stripes, than};
    return !hr_u128_le(other, one);
}

static bool is_before(const struct hr_table *table, const struct hr_cell *cell, struct hr_id128 id)
{
    return cell->version != 0 && is_less(table, cell->id.hi, id.hi);
}

/* Cells that lower_bound always reads. */
#define PROBE_CELLS 2

/* Cells to prefetch when the table is over three quarters full, and searches are longer. */
#define CELLS_WHEN_FULL 4

/* The first cell from `cell` on that is not before id. From id's home slot on, the cells before id form a prefix, so an
 * exponential search followed by a binary search finds its end. */
static struct hr_cell *gallop(const struct hr_table *table, struct hr_cell *cell, struct hr_id128 id)
{
    const struct hr_cell *last = &table->cells[hr_table_cell_count(table) - 1]; /* stays empty */
    uint64_t stride = 1, left = (uint64_t)(last - cell);
    while (stride <= left && is_before(table, cell + stride - 1, id)) {
        cell += stride;
        left -= stride;
        stride *= 2;
    }
    if (stride <= left) {
        left = stride - 1;
    }
    while (left > 0) {
        uint64_t half = left / 2;
        bool is_later = is_before(table, cell + half, id);
        cell += is_later ? half + 1 : 0;
        left = is_later ? left - half - 1 : half;
    }
    return cell;
}

/* The first cell from id's home slot on that is empty or not before id. Ids with the same `hi` are unordered, so the
 * caller checks each.
 *
 * The first cells are counted without a branch: where a search ends is random, and a misprediction costs more than
 * reading a few cells. No cell after an empty one is before id. */
static inline struct hr_cell *search_from(const struct hr_table *table, uint64_t home, struct hr_id128 id)
{
    struct hr_cell *cell = &table->cells[home];
    unsigned before = 0;
    for (unsigned i = 0; i < PROBE_CELLS; i++) {
        before += (unsigned)(cell[i].version != 0) & (unsigned)is_less(table, cell[i].id.hi, id.hi);
    }
    cell += before;
    return before < PROBE_CELLS ? cell : gallop(table, cell, id);
}

static inline struct hr_cell *lower_bound(const struct hr_table *table, struct hr_id128 id)
{
    return search_from(table, home_of(table, id), id);
}

HR_APART struct hr_cell *hr_table_first_with_hi(const struct hr_table *table, uint64_t hi)
{
    struct hr_cell *cell = lower_bound(table, (struct hr_id128){hi, 0});
    return cell->id.hi == hi ? hr_table_settle(table, cell) : cell;
}

struct hr_cell *hr_table_find(const struct hr_table *table, struct hr_id128 id)
{
    struct hr_cell *cell = __builtin_expect(table->is_changing, 0)
                               ? hr_table_first_with_hi(table, id.hi)
                               : search_from(table, home_at(&table->homes, place_of(table, id.hi)), id);
    while (cell->version != 0 && cell->id.hi == id.hi) {
        if (cell->id.lo == id.lo) {
            return cell;
        }
        cell++;
    }
    return NULL;
}

struct hr_cell *hr_table_find_prefix(const struct hr_table *table, uint32_t prefix)
{
    struct hr_cell *cell = lower_bound(table, (struct hr_id128){(uint64_t)prefix << 32, 0});
    /* The ids with one prefix may have two home slots. */
    cell += cell->version == 0 && cell < &table->cells[table->homes.count];
    return cell->version != 0 && cell->id.hi >> 32 == prefix ? hr_table_settle(table, cell) : NULL;
}

/* The slot after an empty one. Skips the gap between the old and the new home slots of a table that is doubling. */
static struct hr_cell *after_empty(const struct hr_table *table, struct hr_cell *cell)
{
    uint64_t place = (table->growth.boundary << 32) - 1, slot = (uint64_t)(cell - table->cells);
    bool is_past_old = table->growth.boundary != 0 && slot >= home_at(&table->growth.old, place);
    return &table->cells[hr_max(slot + 1, is_past_old ? home_at(&table->homes, place) : 0)];
}

static bool is_of_walk(const struct hr_table *table, const struct hr_table_walk *walk, const struct hr_cell *cell)
{
    return (cell->id.hi & table->stripes) == walk->stripe && cell->id.hi >= walk->ids.first &&
           cell->id.hi <= walk->ids.last;
}

/* The next cell of the walk in its stripe, from this one on. */
static struct hr_cell *next_of_stripe(const struct hr_table *table, const struct hr_table_walk *walk,
                                      struct hr_cell *cell)
{
    const struct hr_cell *end = table->cells + hr_table_cell_count(table);
    uint64_t rest = (UINT64_C(1) << (RANGE_PART_SHIFT - table->stripe_bits)) - 1;
    const struct hr_id128 last = {(walk->ids.last & ~table->stripes) | walk->stripe | rest, 0};
    const struct hr_cell *last_home = &table->cells[home_of(table, last)];
    while (cell < end && cell->version == 0) {
        if (cell >= last_home) {
            return NULL; /* no cell has an empty cell between its home slot and itself */
        }
        cell = after_empty(table, cell);
    }
    return cell < end && is_of_walk(table, walk, cell) ? hr_table_settle(table, cell) : NULL;
}

/* The first cell of the stripe whose id.hi is not below `from`. */
static struct hr_cell *first_of_stripe(const struct hr_table *table, const struct hr_table_walk *walk, uint64_t from)
{
    uint64_t own = from & table->stripes, part = from >> RANGE_PART_SHIFT;
    if (own != walk->stripe) {
        part += own > walk->stripe;
        from = part << RANGE_PART_SHIFT | walk->stripe;
    }
    struct hr_cell *cell = part < RANGE_PARTS ? lower_bound(table, (struct hr_id128){from, 0}) : NULL;
    return cell == NULL ? NULL : next_of_stripe(table, walk, cell);
}

static struct hr_cell *next_stripe(const struct hr_table *table, struct hr_table_walk *walk)
{
    struct hr_cell *cell = NULL;
    while (cell == NULL && walk->stripe != table->stripes) {
        walk->stripe += UINT64_C(1) << (RANGE_PART_SHIFT - table->stripe_bits);
        cell = first_of_stripe(table, walk, walk->ids.first);
    }
    return cell;
}

struct hr_cell *hr_table_walk_from(const struct hr_table *table, struct hr_table_range ids, uint64_t from,
                                   struct hr_table_walk *ret_walk)
{
    *ret_walk = (struct hr_table_walk){ids, from & table->stripes};
    struct hr_cell *cell = first_of_stripe(table, ret_walk, from);
    return cell != NULL ? cell : next_stripe(table, ret_walk);
}

struct hr_cell *hr_table_walk(const struct hr_table *table, struct hr_table_range ids, struct hr_table_walk *ret_walk)
{
    *ret_walk = (struct hr_table_walk){ids, 0};
    struct hr_cell *cell = first_of_stripe(table, ret_walk, ids.first);
    return cell != NULL ? cell : next_stripe(table, ret_walk);
}

struct hr_cell *hr_table_walk_on(const struct hr_table *table, struct hr_table_walk *walk, struct hr_cell *cell)
{
    cell = next_of_stripe(table, walk, cell);
    return cell != NULL ? cell : next_stripe(table, walk);
}

/* Without the asm, gcc treats a function that only prefetches as having no effect, and drops the calls. */
static inline void prefetch(const char *at)
{
    __builtin_prefetch(at, 1);
    __asm__ volatile("");
}

void hr_table_prefetch(const struct hr_table *table, struct hr_id128 id)
{
    const char *home = (const char *)&table->cells[home_of(table, id)];
    bool is_full = table->count > table->count_max / 4 * 3;
    size_t bytes = (is_full ? CELLS_WHEN_FULL : PROBE_CELLS) * sizeof(struct hr_cell);
    for (size_t at = 0; at < bytes; at += 64) {
        prefetch(home + at);
    }
    prefetch(home + bytes - 1); /* cells are not aligned to cache lines */
}

static void mark_block_of(struct hr_table *table, const struct hr_cell *cell)
{
    uint64_t block = (uint64_t)(cell - table->cells) / HR_TABLE_BLOCK_CELLS;
    table->dirty[block / 64] |= UINT64_C(1) << (block % 64);
}

void hr_table_mark_dirty(struct hr_table *table, struct hr_cell *cell)
{
    hr_assert(cell->version != 0);
    cell->flags |= HR_CELL_DIRTY;
    mark_block_of(table, cell);
}

bool hr_table_is_block_dirty(const struct hr_table *table, const struct hr_cell *cell)
{
    uint64_t block = (uint64_t)(cell - table->cells) / HR_TABLE_BLOCK_CELLS;
    return (table->dirty[block / 64] >> (block % 64) & 1) != 0;
}

/* Cells [from, end) have moved, perhaps into another block. */
static void mark_moved(struct hr_table *table, const struct hr_cell *from, const struct hr_cell *end)
{
    for (const struct hr_cell *cell = from; cell < end; cell++) {
        if (cell->flags & HR_CELL_DIRTY) {
            mark_block_of(table, cell);
        }
    }
}

/* The first block from `block` on that may hold a dirty cell; block_count() if there is none. */
static uint64_t next_dirty_block(const struct hr_table *table, uint64_t block)
{
    uint64_t count = block_count(table);
    while (block < count) {
        uint64_t word = table->dirty[block / 64] >> (block % 64);
        if (word != 0) {
            return block + (uint64_t)__builtin_ctzll(word);
        }
        block = (block / 64 + 1) * 64;
    }
    return count;
}

static struct hr_cell *dirty_cell_of(const struct hr_table *table, uint64_t block)
{
    uint64_t cell_count = hr_table_cell_count(table), end = (block + 1) * HR_TABLE_BLOCK_CELLS;
    end = hr_min(end, cell_count);
    for (uint64_t i = block * HR_TABLE_BLOCK_CELLS; i < end; i++) {
        if (table->cells[i].flags & HR_CELL_DIRTY) {
            return &table->cells[i];
        }
    }
    return NULL;
}

/* Dirty blocks that are prefetched ahead of the current one: each is a cache miss. */
#define FETCHED_BLOCKS 8

static void fetch_block(const struct hr_table *table, uint64_t block)
{
    const char *cells = (const char *)&table->cells[block * HR_TABLE_BLOCK_CELLS];
    for (size_t i = 0; i < HR_TABLE_BLOCK_CELLS * sizeof(struct hr_cell); i += 64) {
        prefetch(cells + i);
    }
}

/* Keeps FETCHED_BLOCKS prefetched: all at the first block, then one more for each new block. Remembers when no further
 * block is dirty, since repeating that search for each cell would dominate the cost. */
static void fetch_ahead(struct hr_table *table, uint64_t block)
{
    bool is_first = table->dirty_fetched <= block;
    uint64_t count = block_count(table), next = is_first ? block : table->dirty_fetched;
    if (block == table->dirty_at && !is_first) {
        return;
    }
    for (int steps = is_first ? FETCHED_BLOCKS : 1; steps > 0 && next < count; steps--) {
        next = next_dirty_block(table, next + 1);
        if (next < count) {
            fetch_block(table, next);
        }
    }
    table->dirty_fetched = next;
}

struct hr_cell *hr_table_next_dirty(struct hr_table *table)
{
    uint64_t count = block_count(table);
    for (int round = 0; round < 2; round++) {
        uint64_t block = next_dirty_block(table, table->dirty_at);
        while (block < count) {
            struct hr_cell *cell = dirty_cell_of(table, block);
            if (cell != NULL) {
                fetch_ahead(table, block);
                table->dirty_at = block;
                return hr_table_settle(table, cell);
            }
            table->dirty[block / 64] &= ~(UINT64_C(1) << (block % 64));
            block = next_dirty_block(table, block + 1);
        }
        table->dirty_at = table->dirty_fetched = 0; /* wrap around once */
    }
    return NULL;
}

static struct hr_cell *end_of_run(struct hr_cell *cell)
{
    while (cell->version != 0) {
        cell++;
    }
    return cell;
}

/* While the table doubles, each insertion takes one step, which moves or reads this much. Steps are small because they
 * touch new memory, which can cost a virtual machine 2 ms a megabyte. */
#define GROWTH_STEP_CELLS 4
#define GROWTH_STEP_SLOTS 16

/* Cells that an insertion into a crowded run moves. The insertions until the table has doubled then fit into the cells
 * that its tail has gained. */
#define HURRIED_CELLS (2 * HR_TABLE_TAIL_SHARE)

/* A run of this length means that ids crowd, as when a store is loaded in their order. */
#define LONG_RUN_CELLS (HR_TABLE_TAIL_CELLS / 2)

static void begin_growth(struct hr_table *table)
{
    table->growth = (struct hr_table_growth){table->homes, UINT64_C(1) << 32, hr_table_cell_count(table) - 1};
    table->doublings_left--;
    table->is_changing = true;
    table->homes = homes_of_size(table);
    table->cell_count += hr_table_cells_for(table->homes.count) - hr_table_cells_for(table->growth.old.count);
}

/* Makes `count` slots free from `place` on. The cells that are in the way move up, and close the gaps between them. */
static void open_slots(struct hr_table *table, struct hr_cell *place, uint64_t count)
{
    struct hr_cell *end = place;
    for (uint64_t empty = 0; empty < count; end++) {
        empty += end->version == 0;
    }
    for (struct hr_cell *from = end, *to = end; to > place + count;) {
        if ((--from)->version != 0) {
            *--to = *from;
        }
    }
    mark_moved(table, place + count, end);
}

/* Moves the cell at `last`, and with it the preceding cells of the same new home slot: one by one, each would shift a
 * long run. All later cells have their new home slots, so none of them lies before this one's. Returns the first slot
 * that is done. */
static uint64_t move_to_new_home(struct hr_table *table, uint64_t last, uint64_t place)
{
    struct hr_cell *cells = table->cells;
    uint64_t home = home_at(&table->homes, place), first = last;
    if (home <= last) {
        return last;
    }
    while (first > 0 && last - first < HURRIED_CELLS && cells[first - 1].version != 0 &&
           home_at(&table->homes, place_of(table, cells[first - 1].id.hi)) == home) {
        first--;
    }
    table->growth.boundary = hr_min(table->growth.boundary, place_of(table, cells[first].id.hi) >> 32);
    open_slots(table, &cells[home], last + 1 - first);
    for (uint64_t slot = first; slot <= last; slot++) {
        cells[home + slot - first] = cells[slot];
        cells[slot] = (struct hr_cell){.version = 0};
    }
    mark_moved(table, &cells[home], &cells[home + last + 1 - first]);
    return first;
}

/* Ends a step at an empty slot. False if the ids of its home slot have begun to move. */
static bool pause_growth(struct hr_table_growth *growth, uint64_t slot)
{
    uint64_t boundary = slot < growth->old.count ? (slot << 32) / growth->old.in_all + 1 : growth->boundary;
    if (boundary > growth->boundary) {
        return false;
    }
    growth->boundary = boundary;
    growth->at = slot;
    return true;
}

HR_APART static void continue_growth(struct hr_table *table)
{
    struct hr_table_growth *growth = &table->growth;
    uint64_t slot = growth->at;
    while (table->cells[slot].version != 0 && place_of(table, table->cells[slot].id.hi) >> 32 < growth->boundary) {
        slot++;
    }
    for (uint64_t moved = 0; slot-- > 0;) {
        if (table->cells[slot].version == 0) {
            if (slot + GROWTH_STEP_SLOTS <= growth->at && pause_growth(growth, slot)) {
                return;
            }
            continue;
        }
        uint64_t place = place_of(table, table->cells[slot].id.hi);
        if (moved >= GROWTH_STEP_CELLS && place >> 32 < growth->boundary) {
            growth->boundary = (place >> 32) + 1;
            growth->at = slot;
            return;
        }
        growth->boundary = hr_min(growth->boundary, place >> 32);
        uint64_t first = move_to_new_home(table, slot, place);
        moved += slot + 1 - first;
        slot = first;
    }
    growth->boundary = 0;
    table->is_changing = table->settler != NULL;
}

HR_APART void hr_table_grow(struct hr_table *table, uint32_t cells)
{
    for (uint32_t moved = 0; moved < cells && table->growth.boundary != 0; moved += GROWTH_STEP_CELLS) {
        continue_growth(table);
    }
}

/* True if a long run reaches the tail, or has many partitions. Doubling does not shorten the run of one partition. */
HR_APART static bool is_crowded(const struct hr_table *table, struct hr_id128 id)
{
    const struct hr_cell *home = &table->cells[home_of(table, id)];
    const struct hr_cell *end = end_of_run(lower_bound(table, id));
    return end - home > LONG_RUN_CELLS &&
           (end > &table->cells[table->homes.count] ||
            home[LONG_RUN_CELLS / 2].id.hi >> RANGE_PART_SHIFT != home[LONG_RUN_CELLS].id.hi >> RANGE_PART_SHIFT);
}

struct hr_cell *hr_table_insert(struct hr_table *table, struct hr_id128 id, uint16_t version)
{
    hr_assert(version != 0);
    hr_assert(hr_table_find(table, id) == NULL);
    if (table->count == table->count_max) {
        return NULL;
    }
    if (table->growth.boundary != 0) {
        hr_table_grow(table, is_crowded(table, id) ? HURRIED_CELLS : GROWTH_STEP_CELLS);
    }
    struct hr_cell *place = lower_bound(table, id), *end = end_of_run(place);
    if (end == &table->cells[hr_table_cell_count(table) - 1]) { /* it stays empty: every search ends there */
        if (table->cell_count == hr_table_cells_for(table->homes.count) + table->extension_max) {
            return NULL;
        }
        table->cell_count++;
    }
    memmove(place + 1, place, (size_t)(end - place) * sizeof(*place));
    *place = (struct hr_cell){.id = id, .version = version};
    mark_moved(table, place + 1, end + 1);
    table->count++;
    if (table->doublings_left > 0 && table->growth.boundary == 0 &&
        (table->count > table->homes.count / 2 || end - &table->cells[home_of(table, id)] > LONG_RUN_CELLS)) {
        begin_growth(table);
    }
    return place;
}

const struct hr_cell *hr_table_erase(struct hr_table *table, struct hr_cell *cell)
{
    hr_assert(cell->version != 0);
    hr_assert(table->count > 0);
    struct hr_cell *end = cell + 1;
    while (end->version != 0 && &table->cells[home_of(table, end->id)] < end) {
        end++;
    }
    memmove(cell, cell + 1, (size_t)(end - cell - 1) * sizeof(*cell));
    end[-1] = (struct hr_cell){.version = 0};
    mark_moved(table, cell, end - 1);
    table->count--;
    return end;
}

struct hr_table_erased hr_table_erase_where(struct hr_table *table, const struct hr_table_walk *walk,
                                            struct hr_cell *cell, hr_table_release *release, void *user)
{
    struct hr_table_erased erased = {.next = cell};
    for (struct hr_cell *to = cell; cell->version != 0; cell++) {
        bool is_walked = is_of_walk(table, walk, cell);
        if (is_walked && release(user, cell)) {
            *cell = (struct hr_cell){.version = 0};
            erased.count++;
            continue;
        }
        if (to != cell) {
            to = &table->cells[hr_max((uint64_t)(to - table->cells), home_of(table, cell->id))];
        }
        if (to != cell) {
            *to = *cell;
            *cell = (struct hr_cell){.version = 0};
            mark_moved(table, to, to + 1);
        } else if (!is_walked) {
            break;
        }
        to++;
        if (is_walked) {
            erased.next = to;
        }
    }
    erased.end = cell;
    table->count -= erased.count;
    return erased;
}
