/* Files are read into memory of their own size. The bound here is more than any machine can allocate. */
#include <malloc.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/span.h"
#include "node/text/file_bytes.h"

#define BOUND ((size_t)1 << 50)

/* Reads a file of so many zeros, which take no room. */
static bool read_zeros(size_t bytes, size_t bytes_max, struct hr_file_bytes *ret_file, struct hr_problem *ret_problem)
{
    char path[64];
    int fd = memfd_create("zeros", 0);
    assert_int_equal(ftruncate(fd, (off_t)bytes), 0);
    (void)snprintf(path, sizeof(path), "/proc/self/fd/%d", fd);
    bool is_read = hr_file_read(path, bytes_max, ret_file, ret_problem);
    assert_int_equal(close(fd), 0);
    return is_read;
}

static void memory_goes_by_the_size_of_the_file(void **state)
{
    (void)state;
    for (size_t bytes = 0; bytes <= 10; bytes += 5) {
        struct hr_file_bytes file;
        struct hr_problem problem;
        assert_true(read_zeros(bytes, BOUND, &file, &problem));
        assert_int_equal(file.bytes, bytes);
        assert_in_range(malloc_usable_size(file.at), bytes + 1, 64);
        free(file.at);
    }
}

static void a_file_over_its_bound_is_refused_unread(void **state)
{
    struct hr_file_bytes file;
    struct hr_problem problem;
    (void)state;
    assert_false(read_zeros(BOUND + 1, BOUND, &file, &problem));
    assert_non_null(strstr(problem.what, "too long"));
    assert_true(read_zeros(10, 10, &file, &problem));
    free(file.at);
}

static void a_file_that_is_longer_than_its_size_is_read_up_to_the_bound(void **state)
{
    struct hr_file_bytes file;
    struct hr_problem problem;
    (void)state;
    assert_true(hr_file_read("/proc/version", 4096, &file, &problem));
    assert_true(HR_SPAN_IS(file, "Linux version ") && file.at[file.bytes - 1] == '\n');
    free(file.at);
    assert_false(hr_file_read("/proc/version", 5, &file, &problem));
    assert_non_null(strstr(problem.what, "too long"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(memory_goes_by_the_size_of_the_file),
        cmocka_unit_test(a_file_over_its_bound_is_refused_unread),
        cmocka_unit_test(a_file_that_is_longer_than_its_size_is_read_up_to_the_bound),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
