/* Searches in files that take several steps. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/rng.h"
#include "node/audit/search.h"

#define START "{\"ts\":\"2026-01-31T09:30:00.125Z\",\"event\":\"decision\",\"n\":"

static struct hr_query query;

/* Returns how many entries it has. They are numbered, of random lengths, and among lines that are none. */
static unsigned fill(FILE *file, struct hr_rng *rng)
{
    unsigned count = 0;
    while (ftell(file) < 3L * HR_SEARCH_STEP_BYTES) {
        if (hr_rng_chance(rng, 1, 10)) {
            assert_true(fputs(hr_rng_chance(rng, 1, 2) ? "\n" : START "7,\"torn\n", file) >= 0);
        }
        if (count == 20) {
            assert_true(fprintf(file, "%*s\n", (int)HR_SEARCH_STEP_BYTES + 100, "x") > 0);
        }
        assert_true(fprintf(file, START "%u%*s}\n", count++, (int)hr_rng_below(rng, 60000), "") > 0);
    }
    assert_true(fputs(START, file) >= 0);
    assert_int_equal(fflush(file), 0);
    return count;
}

static void steps_find_every_entry_once_and_newest_first(void **state)
{
    static const uint32_t counts[] = {HR_QUERY_COUNT_MAX, 7};
    struct hr_rng rng = {1};
    struct hr_fault fault;
    (void)state;
    assert_true(hr_query_read(HR_SPAN("\x80"), &(struct hr_query_context){0}, &query, &fault));
    for (size_t i = 0; i < sizeof(counts) / sizeof(counts[0]); i++) {
        FILE *file = tmpfile();
        assert_non_null(file);
        unsigned left = fill(file, &rng);
        uint64_t offset = 0;
        query.count = counts[i];
        do {
            struct hr_search_step step;
            assert_int_equal(hr_search_step(fileno(file), &query, offset, &step), 0);
            assert_in_range(step.count, 0, query.count);
            for (uint32_t k = 0; k < step.count; k++) {
                assert_int_equal(strtoul(step.lines[k].at + sizeof(START) - 1, NULL, 10), --left);
            }
            offset = step.offset;
            hr_search_step_free(&step);
        } while (offset > 0);
        assert_int_equal(left, 0);
        assert_int_equal(fclose(file), 0);
    }
}

static void append(FILE *file, const char *text)
{
    assert_true(fputs(text, file) >= 0);
    assert_int_equal(fflush(file), 0);
}

/* Searches, and moves query.after on. */
static void expect_new(FILE *file, uint32_t count, bool has_met_after)
{
    struct hr_search_step step;
    assert_int_equal(hr_search_step(fileno(file), &query, 0, &step), 0);
    assert_int_equal(step.count, count);
    assert_int_equal(step.has_met_after, has_met_after);
    query.after = step.newest;
    hr_search_step_free(&step);
}

static void a_search_ends_at_the_position_of_an_earlier_one(void **state)
{
    struct hr_fault fault;
    FILE *file = tmpfile(), *other = tmpfile();
    (void)state;
    assert_true(file != NULL && other != NULL);
    assert_true(hr_query_read(HR_SPAN("\x80"), &(struct hr_query_context){0}, &query, &fault));
    append(file, START "1}\n");
    expect_new(file, 1, false);
    expect_new(file, 0, true);
    append(file, START "1}\n" START "2"); /* the same line again, and one that is being written */
    expect_new(file, 1, true);
    append(file, "}\n");
    expect_new(file, 1, true);
    append(other, START "4}\n" START "5}\n" START "6}\n"); /* another file with the same offsets */
    expect_new(other, 3, false);
    assert_int_equal(fclose(file) | fclose(other), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(steps_find_every_entry_once_and_newest_first),
                                       cmocka_unit_test(a_search_ends_at_the_position_of_an_earlier_one)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
