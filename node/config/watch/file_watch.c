#include <libgen.h>
#include <limits.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/inotify.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/hash.h"
#include "node/config/watch/watch.h"

struct file {
    char *path;
    uint64_t accepted, seen; /* fingerprints: when it was last read, and at the last poll */
    bool is_kept;            /* by the next prune */

    int folder;              /* the inotify watch on the folder that really holds it; -1: none */
    char name[NAME_MAX + 1]; /* in that folder */
    bool has_writer;
};

struct hr_file_watch {
    int inotify; /* -1: not available */
    hr_ns changed_at;
    uint32_t count;
    struct file files[HR_FILE_WATCH_FILES_MAX];
};

/* 0: there is no such file. Unlike mtime, ctime cannot be set back, and also shows a change of permissions. */
static uint64_t fingerprint(const char *path)
{
    struct stat status;
    if (stat(path, &status) != 0) {
        return 0;
    }
    const uint64_t replicated_map[] = {status.st_dev, status.st_ino, (uint64_t)status.st_size,
                                       (uint64_t)status.st_ctim.tv_sec, (uint64_t)status.st_ctim.tv_nsec};
    return hr_plain_hash(replicated_map, sizeof(replicated_map), 0);
}

/* --- writers --- */

/* The folder is watched, not the file: an editor's new file is written before a poll could find it. */
static void follow(const struct hr_file_watch *watch, struct file *file)
{
    char real[PATH_MAX];
    if (realpath(file->path, real) == NULL) {
        if (file->folder >= 0) {
            return; /* it is likely to come back where it was */
        }
        (void)snprintf(real, sizeof(real), "%s", file->path);
    }
    const char *slash = strrchr(real, '/');
    (void)snprintf(file->name, sizeof(file->name), "%.*s", NAME_MAX, slash == NULL ? real : slash + 1);
    int folder = inotify_add_watch(watch->inotify, dirname(real), IN_MODIFY | IN_CLOSE_WRITE | IN_MOVED_TO | IN_DELETE);
    file->has_writer &= folder == file->folder;
    file->folder = folder;
}

static void note_event(struct hr_file_watch *watch, const struct inotify_event *event, const char *name)
{
    for (uint32_t i = 0; i < watch->count && event->len > 0; i++) {
        struct file *file = &watch->files[i];
        if (file->folder == event->wd && strcmp(file->name, name) == 0) {
            file->has_writer = (event->mask & IN_MODIFY) != 0;
        }
    }
}

/* Bounded, since other files of a folder may be written without pause. */
static void read_events(struct hr_file_watch *watch)
{
    enum { READS_MAX = 256 };
    char events[4096];
    ssize_t bytes = 0;
    for (int i = 0; i < READS_MAX && (bytes = read(watch->inotify, events, sizeof(events))) > 0; i++) {
        struct inotify_event event;
        for (size_t at = 0; at < (size_t)bytes; at += sizeof(event) + event.len) {
            memcpy(&event, events + at, sizeof(event));
            note_event(watch, &event, events + at + sizeof(event));
        }
    }
}

/* --- the set --- */

struct hr_file_watch *hr_file_watch_new(void)
{
    struct hr_file_watch *watch = calloc(1, sizeof(*watch));
    if (watch != NULL) {
        watch->inotify = inotify_init1(IN_NONBLOCK | IN_CLOEXEC);
    }
    return watch;
}

void hr_file_watch_free(struct hr_file_watch *watch)
{
    if (watch == NULL) {
        return;
    }
    for (uint32_t i = 0; i < watch->count; i++) {
        free(watch->files[i].path);
    }
    if (watch->inotify >= 0) {
        (void)close(watch->inotify); /* it was only read from */
    }
    free(watch);
}

void hr_file_watch_add(struct hr_file_watch *watch, const char *path)
{
    for (uint32_t i = 0; i < watch->count; i++) {
        if (strcmp(watch->files[i].path, path) == 0) {
            watch->files[i].is_kept = true;
            return;
        }
    }
    char *copy = path[0] != '\0' && watch->count < HR_FILE_WATCH_FILES_MAX ? strdup(path) : NULL;
    if (copy == NULL) {
        return;
    }
    struct file *file = &watch->files[watch->count++];
    *file = (struct file){.path = copy, .is_kept = true, .folder = -1};
    follow(watch, file);
    file->accepted = file->seen = fingerprint(path);
}

void hr_file_watch_prune(struct hr_file_watch *watch)
{
    uint32_t kept = 0;
    for (uint32_t i = 0; i < watch->count; i++) {
        struct file file = watch->files[i];
        if (file.is_kept) {
            file.is_kept = false;
            watch->files[kept++] = file;
        } else {
            free(file.path);
        }
    }
    watch->count = kept;
}

/* --- changes --- */

/* True: some file is not as it was at the last call. */
static bool look(struct hr_file_watch *watch)
{
    bool has_moved = false;
    for (uint32_t i = 0; i < watch->count; i++) {
        struct file *file = &watch->files[i];
        uint64_t found = fingerprint(file->path);
        if (found != file->seen) {
            file->seen = found;
            follow(watch, file);
            has_moved = true;
        }
    }
    read_events(watch);
    return has_moved;
}

static void accept_seen(struct hr_file_watch *watch)
{
    for (uint32_t i = 0; i < watch->count; i++) {
        watch->files[i].accepted = watch->files[i].seen;
    }
}

bool hr_file_watch_poll(struct hr_file_watch *watch, hr_ns now)
{
    bool differs = false, has_writer = false;
    if (look(watch)) {
        watch->changed_at = now;
    }
    for (uint32_t i = 0; i < watch->count; i++) {
        differs |= watch->files[i].seen != watch->files[i].accepted;
        has_writer |= watch->files[i].seen != watch->files[i].accepted && watch->files[i].has_writer;
    }
    if (!differs || now - watch->changed_at < (has_writer ? HR_FILE_WRITER_NS_MAX : HR_FILE_SETTLE_NS)) {
        return false;
    }
    accept_seen(watch);
    return true;
}

void hr_file_watch_accept(struct hr_file_watch *watch)
{
    (void)look(watch);
    accept_seen(watch);
}

bool hr_file_watch_has_changed(const struct hr_file_watch *watch)
{
    bool has_changed = false;
    for (uint32_t i = 0; i < watch->count; i++) {
        has_changed |= fingerprint(watch->files[i].path) != watch->files[i].accepted;
    }
    return has_changed;
}
