/* Store: opens a node's data folder, and reads and writes the records that a start needs besides counters. For the
 * daemon.
 *
 * Thread: one at a time, before or after the node serves, unless a section differs. */
#ifndef HR_NODE_DAEMON_STORE_STORE_H
#define HR_NODE_DAEMON_STORE_STORE_H

#include <stddef.h>
#include <stdint.h>

#include "base/err.h"
#include "base/hash.h"
#include "base/units.h"
#include "limiter/persist/snapshot.h"
#include "node/admin/control.h"
#include "node/core/core.h"
#include "node/net/clock.h"
#include "node/text/problem.h"
#include "storage/format/record.h"
#include "storage/storage.h"

/* --- data_folder.c ---
 * Data folder: holds the store and a standalone node's secret. Used before and after the node serves. */

struct hr_data_folder {
    char path[HR_CONFIG_PATH_BYTES_MAX + 1];
    bool is_temporary; /* to be removed at exit */
    bool is_read_only; /* as in hr_store_lmdb_options */
    struct hr_hash_key secret;
};

bool hr_data_folder_make(struct hr_data_folder *folder, const struct hr_control *control, struct hr_problem *problem);

/* In place of hr_data_folder_make, for a stopped node's folder. Returns a descriptor, which keeps the node from
 * starting until it is closed. -1: there is no store, or the node runs. */
int hr_data_folder_lock_to_read(struct hr_data_folder *folder, const char *path, struct hr_problem *problem);

/* Sets control->store; done and user are those of hr_store_lmdb_options. */
bool hr_data_folder_open_store(const struct hr_data_folder *folder, struct hr_control *control,
                               void (*done)(void *, const struct hr_store_result *, size_t), void *user,
                               struct hr_problem *problem);

/* Reads or creates the secret. It never creates one for an existing store: under a new secret no counter would be
 * found, and all would start from zero. */
bool hr_data_folder_load_secret(struct hr_data_folder *folder, const struct hr_control *control,
                                struct hr_problem *problem);

/* Compares the secret with the store's. A mismatch is an error, unless the node file names the secret and either the
 * store is unused or cluster.abandon_secret gives it up. Only the latter sets *ret_is_abandoned. */
bool hr_data_folder_check_secret(const struct hr_data_folder *folder, const struct hr_control *control,
                                 bool *ret_is_abandoned, struct hr_problem *problem);

void hr_data_folder_remove(const struct hr_data_folder *folder);

/* --- down_time.c ---
 * Down time: measures how long a node was stopped, with a clock that cannot be stepped.
 *
 * Records carry the steady time of the process that wrote them. At start, each process stores the machine's boot id and
 * the offset of its steady time from the time since boot. A later process in the same machine boot thus knows the exact
 * age of any record, whatever happened to the wall clock. After a reboot only the wall clock is left. It is trusted,
 * except that no record is younger than the time since boot.
 * Thread: one at a time. Reads the machine's clocks and the store. */

struct hr_down_time {
    bool is_same_boot;
    hr_ns old_now; /* what the old process's steady time would be now */
    int64_t since_boot_ns;
};

/* Reads the previous process's record. Within one machine boot it sets `clock` to continue that process's steady time,
 * so that all records share one timeline. Call it before anything else reads the clock. A missing record counts as a
 * reboot. */
bool hr_down_time_read(struct hr_store *store, struct hr_clock *clock, struct hr_down_time *ret_down,
                       struct hr_problem *ret_problem);

/* Puts this process's record into a batch. HR_E_FULL: the batch has no room. */
HR_MUST enum hr_err hr_down_time_put(const struct hr_clock *clock, struct hr_store_batch *batch);

/* The age in nanoseconds, 0 or more, of a record written at this steady time. */
int64_t hr_down_time_since(const struct hr_down_time *down, hr_ns saved_at);

/* --- generation.c ---
 * Generation: stores the node's boot generation (gossip/message/generation.h).
 * Thread: one at a time, before the node serves. Reads the store. */

/* Returns the next generation: above the stored one, and at least the wall clock's seconds; with none stored, the next
 * second. A node with peers must first wait for *ret_wait_ns, until the clock has reached its generation. Otherwise it
 * could choose the same one again after losing its store. Errors: of hr_store_load. */
HR_MUST enum hr_err hr_generation_read(struct hr_store *store, struct hr_wall now, uint64_t *ret_boot,
                                       hr_ns *ret_wait_ns);

/* Adds the record to a batch. It must be durable before another node learns of this boot generation. */
HR_MUST enum hr_err hr_generation_put(uint64_t boot, struct hr_store_batch *batch);

/* --- layout.c ---
 * Layout: stores the number of workers that the counter log (counter_log.h) is written for, and rewrites the log when a
 * node starts with another number.
 * Thread: one at a time, before the node serves. Reads and writes the store. */

/* *ret_workers is 1 if nothing is stored, and 0 if a relayout was interrupted. Errors: of hr_store_load. */
HR_MUST enum hr_err hr_layout_read(struct hr_store *store, uint32_t *ret_workers);

struct hr_relayout {
    struct hr_store *store;
    struct hr_store_watch *watch;
    struct hr_core *const *cores; /* restored with hr_shard_restore_moved */
    uint32_t count;
    uint64_t *ticket;       /* control's last ticket */
    uint64_t first, beyond; /* the old segments are numbered [first, beyond) */
};

/* Call for each loaded segment, in order. */
void hr_relayout_note(struct hr_relayout *relayout, const struct hr_record *segment);

/* Saves every core's changed counters. Errors: of the store. */
HR_MUST enum hr_err hr_relayout_save(struct hr_relayout *relayout, struct hr_now now);

/* Saves every core's counters, then deletes the old segments. Meanwhile the stored count is 0, so after a crash the
 * next start repeats it; the segment with the highest number still wins. Errors: of the store. The node must not serve
 * then, because its log mixes two layouts. */
HR_MUST enum hr_err hr_relayout_run(struct hr_relayout *relayout, struct hr_now now);

/* For a node whose region has become the only one: saves the counters that hr_core_restore_cap has made, then deletes
 * the HR_RECORD_CAP records. After a crash the next start converts those that are left. Errors: of the store. */
HR_MUST enum hr_err hr_relayout_drop_caps(struct hr_relayout *relayout, struct hr_now now);

/* --- lease_order.c ---
 * Lease order: sorts the slot leases from the store, where they are in hash order, by expiry. Each can then be appended
 * to its counter's list (limiter/algorithm/lease.h) without a search.
 * Thread: the caller's. Memory: heap, 88 bytes per lease and up to as much again. */

struct hr_lease_order { /* zero-filled: none */
    struct hr_lease_snapshot *snapshots;
    size_t count, room;
};

/* Adds a lease that was saved `elapsed_ns` (0 or more) ago, and subtracts that from its remaining time, which may
 * become negative. HR_E_MEMORY: nothing was added. */
HR_MUST enum hr_err hr_lease_order_add(struct hr_lease_order *order, const struct hr_lease_snapshot *snapshot,
                                       int64_t elapsed_ns);

void hr_lease_order_sort(struct hr_lease_order *order);

/* Frees the leases and leaves `order` empty. */
void hr_lease_order_free(struct hr_lease_order *order);

/* --- region_mark.c ---
 * Region mark: the region in which a store's node has been ready.
 *
 * A node's id derives from its region. Under another one it is no member of its stored partition map, and would wait
 * for a majority for ever. The mark is saved only when the node is ready, so a wrong name can be corrected until then.
 * A standalone node neither saves it nor is bound by it.
 * Thread: one at a time; while the node serves, the first worker's. */

/* False: the store is marked with another region than node.region, or cannot be read. */
bool hr_region_mark_check(const struct hr_control *control, struct hr_problem *ret_problem);

/* Queues the mark and the regions' names, and does not wait for the disk. False: the queue is full. */
bool hr_region_mark_save(struct hr_control *control);

/* --- kept_regions.c ---
 * Kept regions: those that the node file lacks while they still have a share of the strict caps. Without them, what
 * they have spent could be spent again. Thread: one at a time. */

/* Stores the regions' names, since the records of strict caps have only their hashes. Errors: of the batch. */
HR_MUST enum hr_err hr_region_names_put(const struct hr_node_config *config, struct hr_store_batch *batch);

/* Appends them to config->regions, with weight 0. False: the node is standalone, a name is not stored, or there is no
 * room. */
HR_MUST bool hr_kept_regions_add(struct hr_store *store, struct hr_node_config *config, struct hr_problem *ret_problem);

/* --- restore.c ---
 * Restore: loads the store's records into the catalog and the cores at start.
 *
 * It has two steps, and the cores are created between them: a core needs the limits first, and accepts only counters of
 * limits that it has. Damaged records are skipped, counted and logged. They and obsolete ones are deleted at the end.
 * Thread: one at a time, before the node serves. Memory: the struct, about 16 KiB. Reads and writes the store. */

struct hr_restore {
    struct hr_control *control;
    const char *data;
    struct hr_now now;
    struct hr_down_time down;
    bool is_moved;                  /* the store is laid out for another number of workers */
    bool has_obsolete_caps;         /* the store has records of strict caps, and no other region is left */
    bool is_counted[UINT8_MAX + 1]; /* by kind: its damaged records */
    struct hr_relayout relayout;
    struct hr_lease_order leases;
    struct hr_store_batch tidy; /* writes and deletes to commit after everything is read */
    uint8_t memory[16384];      /* of `tidy` */
};

/* Borrows `control`, and `data`, the data folder's path for error messages. */
void hr_restore_init(struct hr_restore *restore, struct hr_control *control, const char *data);

/* Call when the store is open and the catalog has read the file. Sets the clock (down_time.c), and adds the limits that
 * were changed at run time to the catalog. False: the store cannot be read, or the limits are not a valid set. */
bool hr_restore_limits(struct hr_restore *restore, struct hr_problem *ret_problem);

/* Fills the cores, which must have their limits, and writes nothing. False: the store cannot be read. */
bool hr_restore_load(struct hr_restore *restore, struct hr_problem *ret_problem);

/* Then stores this boot's records. False: the store cannot be laid out for this number of workers. */
bool hr_restore_finish(struct hr_restore *restore, uint64_t boot, const struct hr_hash_key *secret,
                       struct hr_problem *ret_problem);

/* --- secret_mark.c ---
 * Secret mark: a fingerprint of the secret that a store's counter ids derive from.
 *
 * Under another secret no counter would be found, and all would silently start from zero. So the store holds a keyed
 * hash of a fixed text. It shows whether a secret is the same, and reveals nothing about it.
 * Thread: any, one at a time for a store. */

enum hr_secret_mark {
    HR_SECRET_UNMARKED, /* a new store, or one from a version that wrote no mark */
    HR_SECRET_SAME,
    HR_SECRET_OTHER,
};

struct hr_stored_secret {
    enum hr_secret_mark mark;
    char fingerprint[10]; /* of the store's secret, for the operator: "s" and 8 hex digits */
    bool is_used;         /* for HR_SECRET_OTHER: it has counters, or the node has belonged to a region */
};

/* HR_E_CORRUPT: the mark has the wrong length. Other errors: of hr_store_load. */
HR_MUST enum hr_err hr_secret_mark_read(struct hr_store *store, const struct hr_hash_key *secret,
                                        struct hr_stored_secret *ret_stored);

/* Puts the mark into a batch. HR_E_FULL: the batch has no room. */
HR_MUST enum hr_err hr_secret_mark_put(const struct hr_hash_key *secret, struct hr_store_batch *batch);

#endif
