/* Uncache: the log of counters is written all the time and read at the next start, so it is not left in the system's
 * cache of files; and what is to be deleted of it is fetched beforehand.
 *
 * A busy node writes tens of megabytes of it in a second. In the cache they would push out what others read; and each
 * new page there wants memory, where a page that was just given back is at hand: on a virtual machine, whose host has
 * yet to find memory that was never touched, the write costs three times as much with new ones.
 *
 * Thread: the one that commits. */
#ifndef HR_STORAGE_LMDB_UNCACHE_LMDB_H
#define HR_STORAGE_LMDB_UNCACHE_LMDB_H

#include <lmdb.h>

#include "storage/batch.h"

/* Takes the large values that the batch has put, and that are synced, out of the cache; those that cannot be stay. */
void hr_store_uncache(MDB_env *env, MDB_dbi dbi, const struct hr_store_batch *batch);

/* Asks for the pages that LMDB looks at to delete the large values that the batch deletes: they come all together,
 * where each would be waited for. Within the transaction, before the batch is applied. */
void hr_store_fetch(MDB_txn *txn, MDB_dbi dbi, const struct hr_store_batch *batch);

#endif
