/* The file watch on real files, with a clock of the test's. Paths are relative to a temporary working folder. */
#include <ftw.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "node/config/watch/watch.h"

static struct hr_file_watch *watch;
static hr_ns now;

static void write_file(const char *path, const char *text)
{
    FILE *file = fopen(path, "we");
    assert_non_null(file);
    assert_true(fputs(text, file) >= 0);
    assert_int_equal(fclose(file), 0);
}

/* How often a change is reported within that time. */
static int changes_in(hr_ns span)
{
    int count = 0;
    for (hr_ns end = now + span; now < end; now += HR_FILE_POLL_NS) {
        count += hr_file_watch_poll(watch, now);
    }
    return count;
}

static int changes(void)
{
    return changes_in(5 * HR_FILE_SETTLE_NS);
}

static void a_write_counts_once_when_the_file_is_still(void **state)
{
    static const char *const texts[] = {"12", "123", "1234"};
    (void)state;
    write_file("f", "1");
    hr_file_watch_add(watch, "f");
    write_file("other", "1");
    assert_int_equal(changes(), 0);
    for (size_t i = 0; i < 3; i++) {
        write_file("f", texts[i]);
        assert_true(hr_file_watch_has_changed(watch));
        assert_int_equal(changes_in(HR_FILE_SETTLE_NS), 0);
    }
    assert_int_equal(changes(), 1);
    assert_false(hr_file_watch_has_changed(watch));
    write_file("f", "read on request");
    hr_file_watch_accept(watch);
    assert_int_equal(changes(), 0);
}

static void a_writer_that_pauses_is_waited_for(void **state)
{
    (void)state;
    write_file("real", "1");
    assert_int_equal(symlink("real", "f"), 0);
    hr_file_watch_add(watch, "f");
    for (int is_new_file = 0; is_new_file < 2; is_new_file++) {
        assert_true(!is_new_file || rename("real", "real~") == 0);
        FILE *file = fopen("real", "we");
        assert_true(fputs("half", file) >= 0 && fflush(file) == 0);
        assert_int_equal(changes(), 0);
        assert_true(fputs(" and half", file) >= 0 && fclose(file) == 0);
        assert_int_equal(changes(), 1);
    }
}

static void a_writer_that_never_closes_is_not_waited_for_for_ever(void **state)
{
    (void)state;
    hr_file_watch_add(watch, "f");
    FILE *file = fopen("f", "we");
    assert_true(fputs("all", file) >= 0 && fflush(file) == 0);
    assert_int_equal(changes_in(HR_FILE_WRITER_NS_MAX), 0);
    assert_int_equal(changes(), 1);
    assert_int_equal(fclose(file), 0);
}

static void a_rename_a_removal_and_a_return_count(void **state)
{
    (void)state;
    write_file("f", "1");
    hr_file_watch_add(watch, "f");
    write_file("f.new", "2");
    assert_int_equal(rename("f.new", "f"), 0);
    assert_int_equal(changes(), 1);
    assert_int_equal(unlink("f"), 0);
    assert_int_equal(changes(), 1);
    write_file("f", "3");
    assert_int_equal(changes(), 1);
}

static void a_swap_of_the_data_link_counts(void **state)
{
    (void)state;
    assert_int_equal(mkdir("..1", 0700) | mkdir("..2", 0700), 0);
    write_file("..1/f", "1");
    write_file("..2/f", "2");
    assert_int_equal(symlink("..1", "..data") | symlink("..data/f", "f") | symlink("..2", "..data_tmp"), 0);
    hr_file_watch_add(watch, "f");
    assert_int_equal(rename("..data_tmp", "..data"), 0);
    assert_int_equal(changes(), 1);
    assert_int_equal(unlink("..1/f"), 0);
    assert_int_equal(changes(), 0);
}

static void the_files_that_a_limits_file_names_are_followed(void **state)
{
    (void)state;
    write_file("f", "lists: {a: [x], b: {file: list}}\nattributes: {c: {geoip: db}, d: ~}\n");
    hr_watch_limits(watch, "./f");
    write_file("list", "x");
    assert_int_equal(changes(), 1);
    write_file("db", "x");
    assert_int_equal(changes(), 1);
    write_file("f", "lists: [file]\n");
    assert_int_equal(changes(), 1);
    hr_watch_limits(watch, "./f");
    write_file("list", "no longer named");
    assert_int_equal(changes(), 0);
}

static char folder[256];

static int set_up(void **state)
{
    (void)state;
    const char *base = getenv("TMPDIR");
    (void)snprintf(folder, sizeof(folder), "%s/headroom-XXXXXX", base == NULL ? P_tmpdir : base);
    assert_non_null(mkdtemp(folder));
    watch = hr_file_watch_new();
    return chdir(folder);
}

static int remove_entry(const char *path, const struct stat *status, int kind, struct FTW *place)
{
    (void)status, (void)kind, (void)place;
    return remove(path);
}

static int tear_down(void **state)
{
    (void)state;
    hr_file_watch_free(watch);
    return nftw(folder, remove_entry, 8, FTW_DEPTH | FTW_PHYS);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_write_counts_once_when_the_file_is_still),
        TEST(a_writer_that_pauses_is_waited_for),
        TEST(a_writer_that_never_closes_is_not_waited_for_for_ever),
        TEST(a_rename_a_removal_and_a_return_count),
        TEST(a_swap_of_the_data_link_counts),
        TEST(the_files_that_a_limits_file_names_are_followed),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
