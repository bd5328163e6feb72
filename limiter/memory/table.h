/* Table: the counters of a limiter, by id, in memory that the caller provides.
 *
 * Open addressing with ordered linear probing (Amble and Knuth 1974): cells are sorted by id, each at or after its home
 * slot, which is proportional to the id. So a search ends at the first greater id, after about three cells when the
 * table is full. Ids are keyed hashes, so clients cannot cause collisions. A cell is 48 bytes and at most four of five
 * are in use: 61 bytes a counter at the table's full size.
 *
 * A node holds only some partitions, scattered over the id range. A partition with more counters than home slots forms
 * a run that extends over the home slots of absent partitions. A run is binary-searched; an insertion or erasure moves
 * the rest of it. To keep runs short at any size, a large table is divided into stripes. Each stripe has home slots for
 * all partitions, and holds a part of every partition's ids.
 *
 * The table starts at the front of its memory and doubles when it is half full or has a long run, so memory that is
 * never needed is never touched. Each insertion moves a few cells to their new home slots, from the last cell
 * backwards. Home slots rise with the id all along, so every search works meanwhile. Cells only move up, and the table
 * never shrinks.
 *
 * Thread: the caller's. Pure. A pointer to a cell is valid until the next insert or erase. */
#ifndef HR_LIMITER_MEMORY_TABLE_H
#define HR_LIMITER_MEMORY_TABLE_H

#include <stddef.h>
#include <stdint.h>

#include "base/bump.h"
#include "base/hash.h"
#include "limiter/algorithm/algorithm.h"

/* Overflow cells after the last home slot: a fixed number, plus one for every HR_TABLE_TAIL_SHARE home slots. At a load
 * of 80 %, a run of this length does not occur by chance. The run of a large tenant's partition can be as long as a
 * stripe has counters, so the tail extends on demand by up to that many. */
#define HR_TABLE_TAIL_CELLS 512
#define HR_TABLE_TAIL_SHARE 64

struct hr_cell {
    struct hr_id128 id;
    union hr_state state;
    uint16_t version; /* of the limit it belongs to (version.h); 0: the cell is empty */
    uint16_t flags;   /* HR_CELL_... */
    uint32_t reserve; /* durability reserved: index of the counter's reserve (reserve.h); 0: none */
};

#define HR_CELL_DIRTY 1U    /* changed since it was last saved */
#define HR_CELL_STORED 2U   /* a record of it may be in the store */
#define HR_CELL_APPLIED 8U  /* came with the range that is being copied or merged (range.h) */
#define HR_CELL_MARK 4U     /* which of two refreshes it was last saved in (save.h) */
#define HR_CELL_FLIPPED 16U /* it is dormant, and the last snapshot received was live; or the reverse (dormant.h) */
#define HR_CELL_LOWERED 32U /* above its capacity only because that was lowered, which is not debt */
#define HR_CELL_ASSUMED 64U /* reserved quota: after a failure, its count is only an upper bound */
#define HR_CELL_RESET 128U  /* quota: reset since the last failover (merge.h) */

#define HR_CELL_RECEIPT 0x400U    /* this node has made it as a receipt (late_charge.h) */
#define HR_CELL_HALF_SPENT 0x800U /* a fallback counter that has spent half of its allowance (fallback.h) */
#define HR_CELL_DELETED 0x1000U   /* quota: its deletion may be a closing, and awaits the region's time (previous.h) */

/* Dirty cells are found by block, with one bit for each block that may hold one. Blocks are small, so that few clean
 * cells are read when dirty ones are sparse. */
#define HR_TABLE_BLOCK_CELLS 4

/* The home slots at one size of the table. */
struct hr_table_homes {
    uint64_t count;  /* the tail follows them */
    uint64_t in_all; /* as many as the whole id space would have at this density */
};

/* A doubling that is under way. */
struct hr_table_growth {
    struct hr_table_homes old;
    uint64_t boundary; /* ids whose place begins with 32 bits below this have their old home slots; 0: none has */
    uint64_t at;       /* the slot of the last such cell, before any insertions since */
};

/* Work that is due on cells, and is done when they are next looked at. It may change anything but the place and id.hi
 * of the cells with this one's id.hi. */
typedef void hr_table_settler(void *user, struct hr_cell *cell);

struct hr_table {
    struct hr_cell *cells;
    uint64_t cell_count; /* at the table's current size, with the tail and its extension */
    struct hr_table_homes homes;
    struct hr_table_growth growth;
    hr_table_settler *settler; /* NULL: nothing is due */
    void *settler_user;
    bool is_changing; /* it is doubling or has a settler: one branch for both in hr_table_find */
    uint64_t homes_max;
    uint32_t extension_max; /* of the tail, in cells */
    uint32_t doublings_left;
    uint32_t parts; /* of RANGE_PARTS, that the range of ids covers */
    uint64_t first_id;
    uint64_t stripes;     /* the bits of id.hi that select the stripe; 0: there is one stripe */
    uint64_t stripe_span; /* distance between two stripes, in units of id.hi */
    uint32_t stripe_bits;
    uint32_t count, count_max;
    uint64_t *dirty;        /* one bit a block, 64 blocks a word */
    uint64_t dirty_at;      /* the block where next_dirty continues */
    uint64_t dirty_fetched; /* the last block that it has prefetched */
};

/* An inclusive range of id.hi. */
struct hr_table_range {
    uint64_t first, last;
};

/* Lays the table out for count_max counters, in zero-filled memory. It works for any ids, and is fast if most lie in
 * the range `ids`. */
void hr_table_init(struct hr_table *table, uint32_t count_max, struct hr_table_range ids, struct hr_bump *bump);

/* Lets the table hold a few more counters than it was laid out for, at a slightly higher load. */
static inline void hr_table_add_margin(struct hr_table *table, uint32_t count)
{
    table->count_max += count;
}

/* While there is a settler, every search and walk settles the cells before it returns one. Whoever reads `cells`
 * directly calls hr_table_settle. */
void hr_table_set_settler(struct hr_table *table, hr_table_settler *settler, void *user);

static inline struct hr_cell *hr_table_settle(const struct hr_table *table, struct hr_cell *cell)
{
    if (table->settler != NULL && cell != NULL && cell->version != 0) {
        table->settler(table->settler_user, cell);
    }
    return cell;
}

/* The counter's cell, or NULL. */
struct hr_cell *hr_table_find(const struct hr_table *table, struct hr_id128 id);

/* The first of the adjacent cells with this id.hi. If there are none, a cell that is empty or has another. */
struct hr_cell *hr_table_first_with_hi(const struct hr_table *table, uint64_t hi);

/* A cell whose id begins with these 32 bits, or NULL. */
struct hr_cell *hr_table_find_prefix(const struct hr_table *table, uint32_t prefix);

/* A walk over the used cells whose id.hi lies in a range: stripe by stripe, and by id.hi within a stripe. */
struct hr_table_walk {
    struct hr_table_range ids;
    uint64_t stripe; /* the current stripe */
};

/* Starts a walk and returns its first cell, or NULL. walk_from resumes at `from`, an id.hi in the range. A whole walk
 * is O(cells of the range + stripes). */
struct hr_cell *hr_table_walk_from(const struct hr_table *table, struct hr_table_range ids, uint64_t from,
                                   struct hr_table_walk *ret_walk);
struct hr_cell *hr_table_walk(const struct hr_table *table, struct hr_table_range ids, struct hr_table_walk *ret_walk);

/* The walk's next cell from `cell` on. Pass the last cell + 1, or the last cell's place if that was erased. */
struct hr_cell *hr_table_walk_on(const struct hr_table *table, struct hr_table_walk *walk, struct hr_cell *cell);

/* Prefetches the cache lines that hr_table_find is likely to read for id. */
void hr_table_prefetch(const struct hr_table *table, struct hr_id128 id);

/* Inserts a zero-filled state under id, which is not in the table. NULL: full. version is not 0. */
struct hr_cell *hr_table_insert(struct hr_table *table, struct hr_id128 id, uint16_t version);

/* Moves about this many cells, if the table is doubling. Invalidates pointers to cells. */
void hr_table_grow(struct hr_table *table, uint32_t cells);

/* Erases a cell. The following cells may move back by one, so an iteration must read the same place again. Returns the
 * first following cell that did not move. */
const struct hr_cell *hr_table_erase(struct hr_table *table, struct hr_cell *cell);

/* Erases those of a walk's adjacent cells, from `cell` on, for which `release` returns true. The rest of the run moves
 * once, where hr_table_erase would move it for each. `release` must not search the table. */
typedef bool hr_table_release(void *user, struct hr_cell *cell);
struct hr_table_erased {
    struct hr_cell *next;      /* for hr_table_walk_on */
    const struct hr_cell *end; /* the first following cell that did not move */
    uint32_t count;
};
struct hr_table_erased hr_table_erase_where(struct hr_table *table, const struct hr_table_walk *walk,
                                            struct hr_cell *cell, hr_table_release *release, void *user);

/* Marks the cell as changed since its last save. */
void hr_table_mark_dirty(struct hr_table *table, struct hr_cell *cell);

/* True if hr_table_next_dirty will look at the cell. */
bool hr_table_is_block_dirty(const struct hr_table *table, const struct hr_cell *cell);

/* The next dirty cell, cyclically; NULL: there is none. The caller clears its HR_CELL_DIRTY. O(blocks / 64) if few are
 * dirty. */
struct hr_cell *hr_table_next_dirty(struct hr_table *table);

static inline uint64_t hr_table_cells_for(uint64_t home_count)
{
    return home_count + home_count / HR_TABLE_TAIL_SHARE + HR_TABLE_TAIL_CELLS;
}

static inline uint64_t hr_table_cell_count(const struct hr_table *table)
{
    return table->cell_count;
}

#endif
