/* Writer: takes entries from the workers and writes them to the log on a thread of its own, so that no request waits
 * for the disk. It merges the workers' entries by time.
 *
 *   each worker's decisions  --> ring --+
 *   each worker's thresholds --> ring --+--> writer's thread --> log_file.h
 *   changes                  --> ring --+
 *
 * An entry that finds its ring full, or that the disk does not take, is dropped and counted. The next thing that is
 * written says how many. Until then the count is kept in a small file whose block exists already, so that it outlives
 * a restart while the disk is full.
 *
 * Thread: as each function says. Memory: heap, all taken at open. */
#ifndef HR_NODE_AUDIT_WRITER_UV_H
#define HR_NODE_AUDIT_WRITER_UV_H

#include "node/audit/entry.h"
#include "node/config/node/node.h"
#include "node/text/log.h"
#include "node/text/problem.h"

/* In the data folder. */
#define HR_AUDIT_FILE_NAME "audit.jsonl"
#define HR_AUDIT_LOST_NAME "lost-entries"

struct hr_writer;

struct hr_writer_config {
    const struct hr_audit_config *audit;
    const char *data_folder;
    uint32_t queue_count;
    struct hr_entry_author author;
    const struct hr_log *log;           /* the node's, for failures; borrowed */
    struct hr_wall (*wall)(void *user); /* called on any thread */
    void *user;
};

/* NULL: *ret_problem says why. A full disk is no reason. */
struct hr_writer *hr_writer_open(const struct hr_writer_config *config, struct hr_problem *ret_problem);

/* Writes what is left. All puts and searches must have ended. NULL is allowed. */
void hr_writer_close(struct hr_writer *writer);

/* Never blocks. Each queue is for one thread at a time. An entry that does not fit its packer counts as lost.
 * False: it was dropped. */
bool hr_writer_put(struct hr_writer *writer, uint32_t queue, const struct hr_packer *entry);

/* For a search, on any thread that may block: writes what waits, and opens one file for reading: that of *generation,
 * or if that is 0 the current one, whose generation it becomes. The next older file has the generation before.
 * -1, with errno: ENOENT if there is no such file (any more), ESPIPE if the log is a stream. */
int hr_writer_open_file(struct hr_writer *writer, uint64_t *generation);

/* Since the start. Any thread. */
struct hr_writer_counts {
    uint64_t written, lost;
    uint64_t unwritten; /* the part of `lost` that a queue took, but the disk did not */
};
struct hr_writer_counts hr_writer_counts(const struct hr_writer *writer);

/* Where the log of such a node is. */
void hr_audit_path(const struct hr_audit_config *audit, const char *data_folder, char *ret_path, size_t room);

#endif
