/* Watching files: tells when the limits or the doors' files have changed. For the reloads of the daemon.
 *
 * Thread: any, one at a time for each watch. */
#ifndef HR_NODE_CONFIG_WATCH_WATCH_H
#define HR_NODE_CONFIG_WATCH_WATCH_H

#include <stdint.h>

#include "base/units.h"

/* --- file_watch.c ---
 * File watch: tells when a set of files has changed and is safe to read again.
 *
 * Changes are found by polling stat() through symbolic links. That sees a write in place, an editor's rename and the
 * swap of a Kubernetes volume's ..data link alike, on any file system. A change counts once all files have been still
 * for HR_FILE_SETTLE_NS. Half a file may well be valid, so inotify, where it works, also holds a change back while the
 * writer has the file open, for up to HR_FILE_WRITER_NS_MAX after its last write.
 * Thread: any, one call at a time. Calls may block on the file system. Memory: heap. */

#define HR_FILE_POLL_NS (250 * HR_NS_PER_MS) /* how often to call hr_file_watch_poll */
#define HR_FILE_SETTLE_NS HR_NS_PER_S
#define HR_FILE_WRITER_NS_MAX (60 * HR_NS_PER_S)
#define HR_FILE_WATCH_FILES_MAX 1024

struct hr_file_watch;

/* NULL: not enough memory. hr_file_watch_free allows NULL. */
struct hr_file_watch *hr_file_watch_new(void);
void hr_file_watch_free(struct hr_file_watch *watch);

/* Watches a file, which need not exist. Call it before reading the file. Ignores an empty path, and files beyond
 * HR_FILE_WATCH_FILES_MAX or the available memory. */
void hr_file_watch_add(struct hr_file_watch *watch, const char *path);

/* Drops the files that have not been added again since the last call. */
void hr_file_watch_prune(struct hr_file_watch *watch);

/* True, once for each change: the files are to be read now. */
bool hr_file_watch_poll(struct hr_file_watch *watch, hr_ns now);

/* The files are about to be read for another reason: their present state is no change. */
void hr_file_watch_accept(struct hr_file_watch *watch);

/* True if a file has changed since its last accepted state. Call it after reading the files: what was read may then be
 * torn, and a later poll reports the change. */
bool hr_file_watch_has_changed(const struct hr_file_watch *watch);

/* --- watched_limits.c ---
 * Watched limits: the files that make up a node's limits. Thread: any. Reads the limits file. */

/* Makes the watch follow the limits file, and the lists and GeoIP databases that it names, and nothing else. The file
 * may be invalid: a list that is missing is then watched until it appears. */
void hr_watch_limits(struct hr_file_watch *watch, const char *path);

#endif
