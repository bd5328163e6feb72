#include <dirent.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/hash.h"
#include "node/door/envoy/config/config.h"
#include "node/text/file_bytes.h"

#define DEPTH_MAX 8 /* also ends a circle of links */
#define ENTRIES_MAX 16384
#define TOTAL_BYTES_MAX (64U << 20)
#define LOAD_TRIES_MAX 3

struct walk {
    const struct hr_envoy_config *config;
    struct hr_envoy_tree *tree; /* NULL: only the fingerprint is wanted */
    struct hr_problem *problem;
    uint64_t fingerprint, total_bytes;
    uint32_t entry_count;
    char path[HR_CONFIG_PATH_BYTES_MAX + 1];
};

static int is_wanted(const struct dirent *entry)
{
    return entry->d_name[0] != '.' && entry->d_name[strlen(entry->d_name) - 1] != '~';
}

static int by_name(const struct dirent **a, const struct dirent **b)
{
    return strcmp((*a)->d_name, (*b)->d_name);
}

static bool visit_file(struct walk *walk, const struct stat *status)
{
    const uint64_t replicated_map[] = {status->st_dev, status->st_ino, (uint64_t)status->st_size,
                                       (uint64_t)status->st_ctim.tv_sec, (uint64_t)status->st_ctim.tv_nsec};
    walk->fingerprint = hr_plain_hash(walk->path, strlen(walk->path), walk->fingerprint);
    walk->fingerprint = hr_plain_hash(replicated_map, sizeof(replicated_map), walk->fingerprint);
    walk->total_bytes += (uint64_t)status->st_size;
    if (walk->total_bytes > TOTAL_BYTES_MAX) {
        return hr_problem_set(walk->problem, walk->path, "the files of envoy.config hold more than 64 MiB");
    }
    struct hr_file_bytes file;
    if (walk->tree == NULL) {
        return true;
    }
    if (!hr_file_read(walk->path, HR_DOC_BYTES_MAX, &file, walk->problem)) {
        return false;
    }
    bool is_read =
        hr_envoy_file_parse(walk->tree, walk->config, (struct hr_span){file.at, file.bytes}, walk->path, walk->problem);
    free(file.at);
    return is_read;
}

static bool visit(struct walk *walk, uint32_t depth);

static bool visit_child(struct walk *walk, const char *name, uint32_t depth)
{
    size_t end = strlen(walk->path), room = sizeof(walk->path) - end;
    int bytes = snprintf(walk->path + end, room, "%s%s", walk->path[end - 1] == '/' ? "" : "/", name);
    bool is_good = bytes > 0 && (size_t)bytes < room
                       ? visit(walk, depth + 1)
                       : hr_problem_set(walk->problem, walk->path, "the path is too long");
    walk->path[end] = '\0';
    return is_good;
}

static bool visit_folder(struct walk *walk, uint32_t depth)
{
    struct dirent **entries = NULL;
    int count = scandir(walk->path, &entries, is_wanted, by_name);
    if (count < 0) {
        return hr_problem_errno(walk->problem, walk->path, "cannot read the folder");
    }
    bool is_good = true;
    for (int i = 0; i < count; i++) {
        is_good = is_good && visit_child(walk, entries[i]->d_name, depth);
        free(entries[i]);
    }
    free(entries);
    return is_good;
}

static bool visit(struct walk *walk, uint32_t depth)
{
    struct stat status;
    if (depth > DEPTH_MAX) {
        return hr_problem_set(walk->problem, walk->path, "the folders of envoy.config are nested deeper than 8");
    }
    if (++walk->entry_count > ENTRIES_MAX) {
        return hr_problem_set(walk->problem, walk->path, "envoy.config has more than 16384 files");
    }
    if (stat(walk->path, &status) != 0) {
        return hr_problem_errno(walk->problem, walk->path, "cannot read envoy.config");
    }
    return S_ISDIR(status.st_mode) ? visit_folder(walk, depth) : visit_file(walk, &status);
}

static bool walk_folder(struct walk *walk)
{
    memcpy(walk->path, walk->config->folder, sizeof(walk->path));
    return walk->path[0] == '\0' || visit(walk, 0);
}

uint64_t hr_envoy_folder_fingerprint(const struct hr_envoy_config *config)
{
    struct hr_problem problem;
    struct walk walk = {.config = config, .problem = &problem};
    return walk_folder(&walk) ? walk.fingerprint : ~walk.fingerprint;
}

/* A ConfigMap may be swapped between two files. Such a mix of old and new is never returned. */
struct hr_envoy_tree *hr_envoy_folder_load(const struct hr_envoy_config *config, struct hr_problem *ret_problem)
{
    for (uint32_t i = 0; i < LOAD_TRIES_MAX; i++) {
        uint64_t before = hr_envoy_folder_fingerprint(config);
        struct walk walk = {.config = config, .tree = hr_envoy_tree_new(), .problem = ret_problem};
        bool is_read = walk.tree != NULL ? walk_folder(&walk)
                                         : hr_problem_set(ret_problem, config->folder, "not enough memory to read it");
        bool is_steady = hr_envoy_folder_fingerprint(config) == before;
        if (is_read && is_steady) {
            return walk.tree;
        }
        hr_envoy_tree_free(walk.tree);
        if (is_steady) {
            return NULL;
        }
    }
    (void)hr_problem_set(ret_problem, config->folder, "the files keep changing while they are read");
    return NULL;
}
