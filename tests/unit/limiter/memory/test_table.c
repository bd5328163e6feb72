/* Table: against a naive array in random runs, its order and homes after every step, and its edges. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/minmax.h"
#include "base/rng.h"
#include "limiter/memory/table.h"
#include "tests/lib/limiter_fixture.h"

#define MODEL_MAX 400

struct model_entry {
    struct hr_id128 id;
    uint64_t mark; /* stands in the state, to see that it moves with its identity */
    uint16_t version;
};

struct model {
    size_t count;
    struct model_entry entries[MODEL_MAX];
};

struct tables {
    struct hr_table table;
    struct model model;
    void *memory;
};

static const struct hr_table_range whole = {0, UINT64_MAX}, part = {UINT64_C(5) << 52, (UINT64_C(9) << 52) - 1};

static void open_tables(struct tables *tables, uint32_t count_max, struct hr_table_range ids)
{
    struct hr_bump measure = {.taken = 0};
    tables->model.count = 0;
    hr_table_init(&tables->table, count_max, ids, &measure);
    tables->memory = aligned_alloc(64, (measure.taken + 63) & ~(size_t)63);
    assert_non_null(tables->memory);
    memset(tables->memory, 0, measure.taken);
    struct hr_bump bump = {.at = tables->memory};
    hr_table_init(&tables->table, count_max, ids, &bump);
    assert_int_equal(bump.taken, measure.taken);
}

static void close_tables(struct tables *tables)
{
    free(tables->memory);
}

static size_t model_find(const struct model *model, struct hr_id128 id)
{
    size_t i = 0;
    while (i < model->count && !hr_id128_equal(model->entries[i].id, id)) {
        i++;
    }
    return i;
}

static void insert_both(struct tables *tables, struct hr_id128 id, uint64_t mark)
{
    if (model_find(&tables->model, id) < tables->model.count) {
        return;
    }
    bool is_full = tables->model.count == tables->table.count_max;
    uint16_t version = (uint16_t)(1 + mark % 60000);
    struct hr_cell *cell = hr_table_insert(&tables->table, id, version);
    assert_int_equal(cell == NULL, is_full);
    if (cell != NULL) {
        assert_true(cell->state.gcra.arrival.hi == 0 && cell->state.gcra.arrival.lo == 0);
        cell->state.gcra.arrival.hi = mark;
        tables->model.entries[tables->model.count++] = (struct model_entry){id, mark, version};
    }
}

static void erase_both(struct tables *tables, size_t i)
{
    struct model *model = &tables->model;
    struct hr_cell *cell = hr_table_find(&tables->table, model->entries[i].id);
    assert_non_null(cell);
    hr_table_erase(&tables->table, cell);
    assert_null(hr_table_find(&tables->table, model->entries[i].id));
    model->entries[i] = model->entries[--model->count];
}

static void expect_all_found(const struct tables *tables)
{
    const struct model *model = &tables->model;
    assert_int_equal(tables->table.count, model->count);
    for (size_t i = 0; i < model->count; i++) {
        const struct hr_cell *cell = hr_table_find(&tables->table, model->entries[i].id);
        assert_non_null(cell);
        assert_true(hr_id128_equal(cell->id, model->entries[i].id));
        assert_int_equal(cell->version, model->entries[i].version);
        assert_int_equal(cell->state.gcra.arrival.hi, model->entries[i].mark);
    }
}

/* Its share of its stripe's part of the range, in a range whose length is a power of two. */
static uint64_t expected_home(const struct hr_table *table, struct hr_table_range ids, uint64_t hi)
{
    unsigned low_bits = 52 - table->stripe_bits;
    uint64_t stripe = (hi >> low_bits) % (UINT64_C(1) << table->stripe_bits);
    uint64_t parts = ((ids.last - ids.first) >> 52) + 1, low_mask = (UINT64_C(1) << low_bits) - 1;
    uint64_t place = hi < ids.first ? 0 : hi > ids.last ? parts - 1 : (hi - ids.first) >> 52;
    uint64_t low = hi < ids.first ? 0 : hi > ids.last ? low_mask : hi & low_mask;
    unsigned unused_bits = (unsigned)__builtin_clzll(ids.last - ids.first);
    uint64_t in_order = (stripe * parts + place) << low_bits | low;
    bool is_old = in_order >> 32 < table->growth.boundary;
    return hr_u128_mul(in_order << unused_bits, is_old ? table->growth.old.count : table->homes.count).hi;
}

/* Cells stand in the order of the first word of their identities, stripe by stripe, with no gap between a home and its
 * cell. Returns how long the longest run is. */
static uint64_t expect_order(const struct hr_table *table, struct hr_table_range ids)
{
    uint64_t occupied = 0, run_begin = 0, last_hi = 0, longest = 0;
    for (uint64_t at = 0; at < hr_table_cell_count(table); at++) {
        const struct hr_cell *cell = &table->cells[at];
        if (cell->version == 0) {
            run_begin = at + 1;
            continue;
        }
        uint64_t home = expected_home(table, ids, cell->id.hi);
        assert_in_range(home, run_begin, at);
        uint64_t stripe = cell->id.hi & table->stripes, last_stripe = last_hi & table->stripes;
        assert_true(stripe > last_stripe || (stripe == last_stripe && cell->id.hi >= last_hi));
        last_hi = cell->id.hi;
        longest = hr_max(longest, at - run_begin);
        occupied++;
    }
    assert_int_equal(occupied, table->count);
    assert_int_equal(table->cells[hr_table_cell_count(table) - 1].version, 0);
    return longest;
}

/* Identities in four fashions: spread evenly, crowded at both ends of all that there are, few that share their first
 * word, and spread evenly over a part. */
static struct hr_id128 draw_id(struct hr_rng *rng, uint64_t fashion)
{
    struct hr_id128 id = {hr_rng_next(rng), hr_rng_below(rng, 4)};
    if (fashion == 1) {
        id.hi = (hr_rng_chance(rng, 1, 2) ? UINT64_MAX : 40) - hr_rng_below(rng, 40);
    } else if (fashion == 2) {
        id.hi = hr_rng_below(rng, 100) * (UINT64_MAX / 99);
    } else if (fashion == 3) {
        id.hi = part.first + hr_rng_below(rng, part.last - part.first + 1);
    }
    return id;
}

static void a_table_holds_what_a_plain_array_holds(void **state)
{
    (void)state;
    static const uint32_t counts_max[] = {1, 2, 7, 60, MODEL_MAX};
    print_message("seeds 0 to 59\n");
    for (uint64_t seed = 0; seed < 60; seed++) {
        struct hr_rng rng = {seed};
        struct tables tables;
        struct hr_table_range ids = seed % 2 == 0 ? whole : part;
        open_tables(&tables, counts_max[seed % COUNT(counts_max)], ids);
        for (uint64_t step = 0; step < 1500; step++) {
            bool growing = step / 500 % 2 == 0;
            if (tables.model.count == 0 || hr_rng_chance(&rng, growing ? 3 : 1, 4)) {
                insert_both(&tables, draw_id(&rng, seed / 5 % 4), hr_rng_next(&rng));
            } else {
                erase_both(&tables, hr_rng_below(&rng, tables.model.count));
            }
            assert_null(hr_table_find(&tables.table, (struct hr_id128){hr_rng_next(&rng), 9}));
            if (step % 16 == 0) {
                (void)expect_order(&tables.table, ids);
                expect_all_found(&tables);
            }
        }
        close_tables(&tables);
    }
}

static void a_full_table_takes_none_and_keeps_all(void **state)
{
    (void)state;
    struct tables tables;
    struct hr_rng rng = {5};
    print_message("seed %llu\n", (unsigned long long)rng.state);
    open_tables(&tables, MODEL_MAX, whole);
    for (uint64_t i = 0; i < MODEL_MAX; i++) {
        insert_both(&tables, draw_id(&rng, 0), i);
    }
    assert_null(hr_table_insert(&tables.table, draw_id(&rng, 0), 1));
    (void)expect_order(&tables.table, whole);
    expect_all_found(&tables);
    close_tables(&tables);
}

/* One that is made for a part of the ids, and full of them, has each about where it looks for it. */
static void a_full_table_of_a_part_of_the_ids_has_none_far_from_its_home(void **state)
{
    (void)state;
    struct tables tables;
    struct hr_rng rng = {6};
    print_message("seed %llu\n", (unsigned long long)rng.state);
    open_tables(&tables, 40000, part);
    while (tables.table.count < tables.table.count_max) {
        assert_non_null(hr_table_insert(&tables.table, draw_id(&rng, 3), 1));
    }
    (void)expect_order(&tables.table, part);
    for (uint64_t at = 0; at < hr_table_cell_count(&tables.table); at++) {
        const struct hr_cell *cell = &tables.table.cells[at];
        if (cell->version != 0) {
            assert_in_range(at - expected_home(&tables.table, part, cell->id.hi), 0, 150);
        }
    }
    close_tables(&tables);
}

/* An identity of one of the partitions. */
static struct hr_id128 draw_of(struct hr_rng *rng, const uint64_t *partitions, uint64_t count, uint64_t lo)
{
    uint64_t partition = partitions[hr_rng_below(rng, count)];
    return (struct hr_id128){partition << 52 | hr_rng_next(rng) >> 12, lo};
}

/* As in a node of a region: of ten nodes each has about a fifth of all partitions, as an owner or for a copy. */
static void a_table_of_partitions_here_and_there_takes_as_many_as_it_is_made_for(void **state)
{
    (void)state;
    print_message("seeds 7 to 9\n");
    for (uint64_t seed = 7; seed < 10; seed++) {
        struct hr_rng rng = {seed}, again;
        struct tables tables;
        uint64_t partitions[4096], count = 0;
        for (uint64_t partition = 0; partition < 4096; partition++) {
            partitions[count] = partition;
            count += hr_rng_chance(&rng, 1, 5);
        }
        open_tables(&tables, 200000, whole);
        again = rng;
        for (uint32_t i = 0; i < tables.table.count_max; i++) {
            assert_non_null(hr_table_insert(&tables.table, draw_of(&rng, partitions, count, i), 1));
        }
        assert_in_range(expect_order(&tables.table, whole), 1, 7000); /* who comes or goes moves what is behind */
        for (uint32_t i = 0; i < tables.table.count_max; i++) {
            struct hr_id128 id = draw_of(&again, partitions, count, i);
            assert_non_null(hr_table_find(&tables.table, id));
            id.lo += UINT64_C(1) << 32;
            assert_null(hr_table_find(&tables.table, id));
        }
        close_tables(&tables);
    }
}

static size_t count_within(const struct model *model, struct hr_table_range ids)
{
    size_t count = 0;
    for (size_t i = 0; i < model->count; i++) {
        count += model->entries[i].id.hi >= ids.first && model->entries[i].id.hi <= ids.last;
    }
    return count;
}

/* All of the range, each once, and from any of them on all that came behind it; in tables of one stripe and of many. */
static void a_walk_goes_over_all_of_a_range(void **state)
{
    (void)state;
    print_message("seeds 0 to 79\n");
    for (uint64_t seed = 0; seed < 80; seed++) {
        struct hr_rng rng = {seed};
        struct tables tables;
        struct hr_table_walk walk;
        open_tables(&tables, seed % 2 == 0 ? MODEL_MAX : 40000, seed / 2 % 2 == 0 ? whole : part);
        for (uint64_t i = 0; i < MODEL_MAX; i++) {
            insert_both(&tables, draw_id(&rng, seed / 4 % 4), i);
        }
        for (int round = 0; round < 50; round++) {
            uint64_t one = draw_id(&rng, seed / 4 % 4).hi, other = draw_id(&rng, seed / 4 % 4).hi;
            const struct hr_table_range ids = {one < other ? one : other, one < other ? other : one};
            const struct hr_cell *seen[MODEL_MAX];
            size_t count = 0;
            struct hr_cell *cell = hr_table_walk(&tables.table, ids, &walk);
            for (; cell != NULL; cell = hr_table_walk_on(&tables.table, &walk, cell + 1)) {
                assert_in_range(cell->id.hi, ids.first, ids.last);
                assert_true(count == 0 || seen[count - 1] < cell);
                seen[count++] = cell;
            }
            assert_int_equal(count, count_within(&tables.model, ids));
            size_t at = count > 0 ? hr_rng_below(&rng, count) : 0;
            while (at > 0 && seen[at - 1]->id.hi == seen[at]->id.hi) {
                at--;
            }
            cell = count > 0 ? hr_table_walk_from(&tables.table, ids, seen[at]->id.hi, &walk) : NULL;
            for (; at < count; at++, cell = hr_table_walk_on(&tables.table, &walk, cell + 1)) {
                assert_ptr_equal(cell, seen[at]);
            }
            assert_null(cell);
        }
        close_tables(&tables);
    }
}

/* All counters of a table can be in its last partition, as those of one tenant are under shard_by. */
static void the_last_partition_can_fill_the_table(void **state)
{
    (void)state;
    const struct hr_table_range ids = {0, (UINT64_C(256) << 52) - 1};
    for (uint32_t count_max = 1000; count_max <= 16000; count_max *= 4) {
        struct tables tables;
        open_tables(&tables, count_max, ids);
        for (uint64_t i = 0; i < count_max; i++) {
            const struct hr_id128 id = {ids.last - (hr_plain_hash(&i, sizeof(i), 1) >> 12), i};
            assert_non_null(hr_table_insert(&tables.table, id, 1));
        }
        (void)expect_order(&tables.table, ids);
        close_tables(&tables);
    }
}

/* More identities of the last home than there are cells behind it: what no longer fits is refused, not lost or
 * misplaced. */
static void a_run_that_reaches_the_end_says_full_and_breaks_nothing(void **state)
{
    (void)state;
    const struct hr_table_range ids = {UINT64_MAX << 58, UINT64_MAX}; /* it has several stripes */
    struct tables tables;
    open_tables(&tables, 4 * HR_TABLE_TAIL_CELLS, ids);
    uint64_t inserted = 0, room = hr_table_cells_for(tables.table.homes_max) - tables.table.homes_max;
    while (hr_table_insert(&tables.table, (struct hr_id128){UINT64_MAX, inserted}, 1) != NULL) {
        inserted++;
    }
    assert_int_equal(inserted, room + tables.table.extension_max); /* the last cell stays empty */
    (void)expect_order(&tables.table, ids);
    assert_null(hr_table_find(&tables.table, (struct hr_id128){UINT64_MAX, inserted}));
    assert_non_null(hr_table_insert(&tables.table, (struct hr_id128){ids.first, 7}, 1));
    for (uint64_t lo = 0; lo < inserted; lo++) {
        struct hr_cell *cell = hr_table_find(&tables.table, (struct hr_id128){UINT64_MAX, lo});
        assert_non_null(cell);
        hr_table_erase(&tables.table, cell);
    }
    assert_int_equal(tables.table.count, 1);
    (void)expect_order(&tables.table, ids);
    close_tables(&tables);
}

/* A walk that looks again at a place it erased from sees every counter, whatever it erases on the way. */
static void a_sweep_that_erases_misses_no_cell(void **state)
{
    (void)state;
    print_message("seeds 100 to 139\n");
    for (uint64_t seed = 100; seed < 140; seed++) {
        struct hr_rng rng = {seed};
        struct tables tables;
        open_tables(&tables, MODEL_MAX, whole);
        for (uint64_t i = 0; i < 350; i++) {
            insert_both(&tables, draw_id(&rng, seed % 3), i);
        }
        size_t seen = 0, erased = 0, before = tables.table.count;
        for (uint64_t at = 0; at < hr_table_cell_count(&tables.table);) {
            struct hr_cell *cell = &tables.table.cells[at];
            seen += cell->version != 0;
            if (cell->version != 0 && hr_rng_chance(&rng, 1, 2)) {
                hr_table_erase(&tables.table, cell);
                erased++;
            } else {
                at++;
            }
        }
        assert_int_equal(seen, before);
        assert_int_equal(tables.table.count, before - erased);
        (void)expect_order(&tables.table, whole);
        close_tables(&tables);
    }
}

#define GROWN_MAX 40000

static int by_first_word(const void *a, const void *b)
{
    const struct hr_id128 *first = a, *second = b;
    return (first->hi > second->hi) - (first->hi < second->hi);
}

static void expect_grown(struct hr_table *table, const struct hr_id128 *ids, size_t count)
{
    struct hr_table_walk walk;
    size_t walked = 0, dirty = 0;
    (void)expect_order(table, whole);
    for (size_t i = 0; i < count; i++) {
        assert_true((hr_table_find(table, ids[i]) != NULL) == (i % 5 != 0));
    }
    for (struct hr_cell *cell = hr_table_walk(table, whole, &walk); cell != NULL;
         cell = hr_table_walk_on(table, &walk, cell + 1)) {
        walked++;
        dirty += (cell->flags & HR_CELL_DIRTY) != 0;
    }
    assert_int_equal(walked, table->count);
    for (struct hr_cell *cell; (cell = hr_table_next_dirty(table)) != NULL; dirty--) {
        cell->flags = 0;
    }
    assert_int_equal(dirty, 0);
}

/* Ids come at random, in order, in reverse, or of one partition. Every fifth is erased a little later. */
static void a_table_that_doubles_keeps_every_cell_and_touches_little(void **state)
{
    (void)state;
    static struct hr_id128 ids[GROWN_MAX];
    for (uint64_t fashion = 0; fashion < 4; fashion++) {
        struct hr_rng rng = {fashion};
        struct tables tables;
        size_t count = fashion < 3 ? GROWN_MAX : GROWN_MAX / 10, while_doubling = 0;
        open_tables(&tables, 10 * GROWN_MAX, whole);
        for (size_t i = 0; i < count; i++) {
            ids[i] = (struct hr_id128){hr_rng_next(&rng) >> (fashion == 3 ? 12 : 0), i};
        }
        qsort(ids, fashion == 1 || fashion == 2 ? count : 0, sizeof(ids[0]), by_first_word);
        for (size_t i = 0; i < count; i++) {
            if (fashion == 2) {
                ids[i].hi = ~ids[i].hi;
            }
            struct hr_cell *cell = hr_table_insert(&tables.table, ids[i], 1);
            assert_non_null(cell);
            hr_table_mark_dirty(&tables.table, cell);
            if (i % 5 == 4) {
                hr_table_erase(&tables.table, hr_table_find(&tables.table, ids[i - 4]));
            }
            if (i % 5 == 4 && (tables.table.growth.boundary != 0 ? while_doubling++ % 29 == 0 : i + 1 == count)) {
                expect_grown(&tables.table, ids, i + 1);
            }
        }
        assert_true(while_doubling > 0);
        assert_true(fashion == 3 || hr_table_cell_count(&tables.table) <= 4 * GROWN_MAX);
        close_tables(&tables);
    }
}

/* A long run makes a table double although it is nearly empty. */
static void an_insertion_reads_a_bounded_part_of_a_table_that_doubles(void **state)
{
    (void)state;
    struct hr_rng rng = {1};
    struct tables tables;
    struct hr_table *table = &tables.table;
    open_tables(&tables, GROWN_MAX, whole);
    for (uint64_t i = 0; table->doublings_left > 0 || table->growth.boundary != 0; i++) {
        const struct hr_table_growth before = table->growth;
        assert_non_null(hr_table_insert(table, (struct hr_id128){UINT64_C(1) << 62 | hr_rng_next(&rng) >> 12, i}, 1));
        uint64_t at = table->growth.boundary != 0 && table->growth.old.count == before.old.count ? table->growth.at : 0;
        assert_true(before.boundary == 0 || before.at <= at + 200);
        assert_true(i < 5000);
    }
    (void)expect_order(table, whole);
    close_tables(&tables);
}

static bool has_odd_mark(void *user, struct hr_cell *cell)
{
    ++*(uint32_t *)user;
    return cell->id.lo % 2 == 1;
}

/* One partition has half of the ids, so its runs push those of the following ones. */
static void erasing_many_leaves_the_others_in_order(void **state)
{
    (void)state;
    static struct hr_id128 ids[4000];
    const struct hr_table_range large = {UINT64_C(7) << 52, (UINT64_C(8) << 52) - 1};
    for (uint64_t seed = 0; seed < 20; seed++) {
        struct hr_rng rng = {seed};
        struct tables tables;
        struct hr_table *table = &tables.table;
        struct hr_table_walk walk;
        uint32_t asked = 0, expected = 0, dirty = 0;
        size_t count = 200 * (seed + 1);
        open_tables(&tables, seed % 2 == 0 ? 8000 : 200000, whole);
        for (size_t i = 0; i < count; i++) {
            ids[i] = (struct hr_id128){hr_rng_next(&rng), hr_rng_next(&rng)};
            if (i % 2 == 0) {
                ids[i].hi = large.first | ids[i].hi >> 12;
            }
            expected += ids[i].hi >> 52 == 7;
            hr_table_mark_dirty(table, hr_table_insert(table, ids[i], 1));
        }
        for (struct hr_cell *cell = hr_table_walk(table, large, &walk); cell != NULL;) {
            cell = hr_table_walk_on(table, &walk, hr_table_erase_where(table, &walk, cell, has_odd_mark, &asked).next);
        }
        assert_int_equal(asked, expected);
        (void)expect_order(table, whole);
        for (size_t i = 0; i < count; i++) {
            assert_true((hr_table_find(table, ids[i]) == NULL) == (ids[i].hi >> 52 == 7 && ids[i].lo % 2 == 1));
        }
        for (struct hr_cell *cell; (cell = hr_table_next_dirty(table)) != NULL; dirty++) {
            cell->flags = 0;
        }
        assert_int_equal(dirty, table->count);
        close_tables(&tables);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_table_holds_what_a_plain_array_holds),
        cmocka_unit_test(a_full_table_takes_none_and_keeps_all),
        cmocka_unit_test(a_full_table_of_a_part_of_the_ids_has_none_far_from_its_home),
        cmocka_unit_test(a_table_of_partitions_here_and_there_takes_as_many_as_it_is_made_for),
        cmocka_unit_test(the_last_partition_can_fill_the_table),
        cmocka_unit_test(a_run_that_reaches_the_end_says_full_and_breaks_nothing),
        cmocka_unit_test(a_sweep_that_erases_misses_no_cell),
        cmocka_unit_test(a_table_that_doubles_keeps_every_cell_and_touches_little),
        cmocka_unit_test(an_insertion_reads_a_bounded_part_of_a_table_that_doubles),
        cmocka_unit_test(erasing_many_leaves_the_others_in_order),
        cmocka_unit_test(a_walk_goes_over_all_of_a_range),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
