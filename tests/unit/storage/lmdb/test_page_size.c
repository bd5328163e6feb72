/* A store opens whatever the page size of the machine that wrote it, and of the one that reads it. */
#include <pthread.h> /* declares __sysconf */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <unistd.h>

#include <cmocka.h>

#include "storage/lmdb/storage_lmdb.h"
#include "tests/lib/temp_dir.h"

static long page_bytes; /* 0: the machine's */

/* Replaces the C library's, also for LMDB. Sanitizers call it before they are initialized. */
__attribute__((visibility("default"), no_sanitize("address", "thread", "undefined"))) long sysconf(int name)
{
    return name == _SC_PAGESIZE && page_bytes != 0 ? page_bytes : __sysconf(name);
}

static void ignore_results(void *user, const struct hr_store_result *results, size_t count)
{
    (void)user;
    (void)results;
    (void)count;
}

static enum hr_err count_record(void *user, const struct hr_record *record)
{
    (void)record;
    *(unsigned *)user += 1;
    return HR_OK;
}

/* Returns how many records the store then has. */
static unsigned add_large_record(const struct temp_dir *dir, uint64_t number)
{
    static char payload[60000], memory[sizeof(payload) + 256];
    const struct hr_store_lmdb_options options = {dir->store, HR_SPAN("c"), HR_SPAN("n"), .done = ignore_results};
    const struct hr_store_key key = hr_store_key_of_number(HR_RECORD_COUNTER, number);
    struct hr_store_problem problem;
    struct hr_store_loaded loaded;
    struct hr_store_batch batch;
    struct hr_store *store;
    unsigned count = 0;
    assert_int_equal(hr_store_lmdb_open(&options, &store, &problem), HR_OK);
    hr_batch_init(&batch, (uint8_t *)memory, sizeof(memory));
    assert_int_equal(hr_batch_put(&batch, &key, (struct hr_span){payload, sizeof(payload)}), HR_OK);
    assert_int_equal(hr_store_commit(store, 1, &batch), HR_OK);
    hr_store_drain(store);
    assert_int_equal(hr_store_load(store, HR_RECORD_COUNTER, count_record, &count, &loaded), HR_OK);
    hr_store_close(store);
    return count;
}

static void a_store_moves_between_page_sizes(void **state)
{
    static const long sizes[] = {4096, 16384, 65536};
    (void)state;
    for (unsigned i = 0; i < 9; i++) {
        struct temp_dir dir;
        temp_dir_make(&dir);
        page_bytes = sizes[i / 3];
        assert_int_equal(add_large_record(&dir, 1), 1);
        page_bytes = sizes[i % 3];
        assert_int_equal(add_large_record(&dir, 2), 2);
        page_bytes = 0;
        temp_dir_remove(&dir);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_store_moves_between_page_sizes),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
