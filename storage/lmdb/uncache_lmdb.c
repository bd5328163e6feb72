#include "storage/lmdb/uncache_lmdb.h"

#include <fcntl.h>
#include <stdint.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

/* Smaller values are read again soon, as their pages are those of others too, or cost little where they are. */
#define LARGE_BYTES_MIN 16384

/* A part of the file, in whole pages. */
struct extent {
    off_t from, end;
};

/* Where a value lies, of which LMDB has given the place in memory. It does not say where its map begins; but a key lies
 * on a page, and a page begins with its number (pages.c). */
static struct extent extent_of(const MDB_val *key, const MDB_val *value, uintptr_t page_bytes)
{
    uintptr_t at = (uintptr_t)value->mv_data;
    const char *page = (const char *)key->mv_data - ((uintptr_t)key->mv_data & (page_bytes - 1));
    uint64_t number;
    memcpy(&number, page, sizeof(number));
    uintptr_t map = (uintptr_t)page - number * page_bytes;
    return (struct extent){
        .from = (off_t)((at & ~(page_bytes - 1)) - map),
        .end = (off_t)(((at + value->mv_size + page_bytes - 1) & ~(page_bytes - 1)) - map),
    };
}

static void drop(int fd, struct extent extent)
{
    if (extent.end > extent.from) {
        (void)posix_fadvise(fd, extent.from, extent.end - extent.from, POSIX_FADV_DONTNEED); /* else it stays */
    }
}

/* What lies close together goes together, for the cache may hold it in pieces that are larger than a value, and of such
 * a piece drops all or nothing. */
static void drop_values(int fd, MDB_cursor *cursor, uintptr_t page_bytes, const struct hr_store_batch *batch)
{
    struct extent all = {0, 0};
    struct hr_batch_op op;
    size_t offset = 0;
    while (hr_batch_next(batch, &offset, &op)) {
        char name[HR_STORE_KEY_BYTES_MAX]; /* LMDB takes even what it only reads as no const */
        MDB_val key = {op.key.bytes, memcpy(name, op.key.at, op.key.bytes)}, value;
        if (op.value.bytes < LARGE_BYTES_MIN || mdb_cursor_get(cursor, &key, &value, MDB_SET_KEY) != 0) {
            continue;
        }
        struct extent one = extent_of(&key, &value, page_bytes);
        if (one.from != all.end) {
            drop(fd, all);
            all.from = one.from;
        }
        all.end = one.end;
    }
    drop(fd, all);
}

void hr_store_uncache(MDB_env *env, MDB_dbi dbi, const struct hr_store_batch *batch)
{
    int fd;
    MDB_txn *txn;
    MDB_cursor *cursor;
    MDB_stat info;
    /* The map is only aligned to the system's pages: extent_of could not find the start of a larger one. */
    if (batch->bytes < LARGE_BYTES_MIN || mdb_env_stat(env, &info) != 0 || info.ms_psize > sysconf(_SC_PAGESIZE) ||
        mdb_env_get_fd(env, &fd) != 0 || mdb_txn_begin(env, NULL, MDB_RDONLY, &txn) != 0) {
        return;
    }
    if (mdb_cursor_open(txn, dbi, &cursor) == 0) {
        drop_values(fd, cursor, info.ms_psize, batch);
        mdb_cursor_close(cursor);
    }
    mdb_txn_abort(txn); /* it only read */
}

/* LMDB tells where a value lies without a look at it, and how many pages it has by its first. */
void hr_store_fetch(MDB_txn *txn, MDB_dbi dbi, const struct hr_store_batch *batch)
{
    uintptr_t page_bytes = (uintptr_t)sysconf(_SC_PAGESIZE);
    struct hr_batch_op op;
    size_t offset = 0;
    while (batch->count > batch->put_count && hr_batch_next(batch, &offset, &op)) {
        char name[HR_STORE_KEY_BYTES_MAX];
        MDB_val key = {op.key.bytes, memcpy(name, op.key.at, op.key.bytes)}, value;
        if (!op.is_put && mdb_get(txn, dbi, &key, &value) == 0 && value.mv_size >= LARGE_BYTES_MIN) {
            char *page = (char *)value.mv_data - ((uintptr_t)value.mv_data & (page_bytes - 1));
            (void)posix_madvise(page, page_bytes, POSIX_MADV_WILLNEED); /* else it is waited for */
        }
    }
}
