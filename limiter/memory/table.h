/* Table: the counters of a limiter, by identity, in memory that was handed in.
 *
 * Open addressing with ordered linear probing (Amble and Knuth 1974): cells stand in the order of their identities,
 * each at or behind its home, home being its share of the id's range. So a search ends at the first greater identity,
 * found or not, after about three cells at the fullest; identities are keyed hashes, so nobody can aim two of them at
 * one place. A cell is 48 bytes and at most four of five are in use: 61 bytes a counter, all in.
 *
 * A node of a region has the counters of some partitions only, here and there in the range: where those are more than
 * their homes, they stand in runs that go on over the homes of partitions which are elsewhere. A run is searched by
 * halves; to insert or erase moves what stands behind in it. So that runs stay short however many counters there are, a
 * large table is laid out in stripes: each has homes for all partitions, and a part of every partition's ids.
 *
 * Thread: the caller's. Pure. A pointer to a cell holds until the next insert or erase. */
#ifndef HR_LIMITER_MEMORY_TABLE_H
#define HR_LIMITER_MEMORY_TABLE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/bump.h"
#include "base/hash.h"
#include "limiter/algorithm/algorithm.h"

/* Cells behind the last home, for those that are pushed past it: so many, and one for each so many homes. At four of
 * five in use a run of this length does not come about by chance, wherever the partitions lie; were it to, insert says
 * full. */
#define HR_TABLE_TAIL_CELLS 512
#define HR_TABLE_TAIL_SHARE 64

struct hr_cell {
    struct hr_id128 id;
    union hr_state state;
    uint16_t version; /* of the limit it belongs to (version.h); 0: the cell is empty */
    uint16_t flags;   /* HR_CELL_... */
    uint32_t reserve; /* of a counter with durability reserved: its reserve (reserve.h); 0: none */
};

#define HR_CELL_DIRTY 1U    /* changed since it was last saved */
#define HR_CELL_STORED 2U   /* a record of it may be in the store */
#define HR_CELL_APPLIED 8U  /* came with the copy of a range that is being put in place (range.h) */
#define HR_CELL_MARK 4U     /* which of two refreshes it was last saved in (save.h) */
#define HR_CELL_LOWERED 32U /* above its capacity only because that was lowered: this is no debt */

/* Dirty cells are found by block: a bit for each block that may hold one. Few cells, so that where one here and there
 * is dirty hardly any other is looked at. */
#define HR_TABLE_BLOCK_CELLS 4

struct hr_table {
    struct hr_cell *cells;
    uint64_t home_count; /* homes; the cells are more by the tail */
    uint64_t first_id;
    uint64_t homes_in_all; /* as many as there would be, so close, over the whole range of ids */
    uint64_t stripes;      /* the bits of an id's first word that say in which stripe it is; 0: there is one */
    uint64_t stripe_span;  /* between two stripes, in units of that word */
    uint32_t stripe_bits;
    uint32_t count, count_max;
    uint64_t *dirty;        /* one bit a block, 64 blocks a word */
    uint64_t dirty_at;      /* the block that next_dirty looks at next */
    uint64_t dirty_fetched; /* the last block whose memory it has asked for */
};

/* Of ids, by their first words. */
struct hr_table_range {
    uint64_t first, last;
};

/* Lays the table out for count_max counters; the memory is zero-filled. It is quick where most ids lie in that range,
 * and right wherever they lie. */
void hr_table_init(struct hr_table *table, uint32_t count_max, struct hr_table_range ids, struct hr_bump *bump);

/* The counter's cell, or NULL. */
struct hr_cell *hr_table_find(const struct hr_table *table, struct hr_id128 id);

/* A cell whose id begins with these 32 bits, or NULL. */
struct hr_cell *hr_table_find_prefix(const struct hr_table *table, uint32_t prefix);

/* A walk over the cells in use whose id.hi lies in a range: stripe by stripe, in each in the order of their id.hi. */
struct hr_table_walk {
    struct hr_table_range ids;
    uint64_t stripe; /* where it is */
};

/* The first cell; begins at an id of the range, as if those before it had come. NULL: there is none.
 * O(cells of the range + stripes). */
struct hr_cell *hr_table_walk_from(const struct hr_table *table, struct hr_table_range ids, uint64_t from,
                                   struct hr_table_walk *ret_walk);
struct hr_cell *hr_table_walk(const struct hr_table *table, struct hr_table_range ids, struct hr_table_walk *ret_walk);

/* The next one, from this cell on, which may be the last one's place where that was erased. */
struct hr_cell *hr_table_walk_on(const struct hr_table *table, struct hr_table_walk *walk, struct hr_cell *cell);

/* Asks for the cache lines that find is likely to look at for id. */
void hr_table_prefetch(const struct hr_table *table, struct hr_id128 id);

/* A zero-filled state under id, which is not in the table. NULL: full. version is not 0. */
struct hr_cell *hr_table_insert(struct hr_table *table, struct hr_id128 id, uint16_t version);

/* Takes a cell out. Cells behind it may move one place towards it: look at the same place again. Returns the first one
 * behind it that did not. */
const struct hr_cell *hr_table_erase(struct hr_table *table, struct hr_cell *cell);

/* Says that the cell's state has changed. */
void hr_table_mark_dirty(struct hr_table *table, struct hr_cell *cell);

/* The next dirty cell, round and round; NULL: there is none. The caller clears its HR_CELL_DIRTY. O(blocks / 64) where
 * few are dirty. */
struct hr_cell *hr_table_next_dirty(struct hr_table *table);

static inline uint64_t hr_table_cell_count(const struct hr_table *table)
{
    return table->home_count + table->home_count / HR_TABLE_TAIL_SHARE + HR_TABLE_TAIL_CELLS;
}

#endif
