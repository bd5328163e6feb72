#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "node/audit/log_file.h"
#include "node/audit/writer_uv.h"
#include "node/daemon/start/secret.h"
#include "node/daemon/start/temp_folder.h"
#include "node/daemon/store/store.h"
#include "storage/lmdb/storage_lmdb.h"

bool hr_data_folder_make(struct hr_data_folder *folder, const struct hr_control *control, struct hr_problem *problem)
{
    if (control->config->data[0] == '\0') {
        folder->is_temporary = hr_temp_folder("dev", folder->path, sizeof(folder->path));
    } else {
        (void)snprintf(folder->path, sizeof(folder->path), "%s", control->config->data);
    }
    if (folder->is_temporary || mkdir(folder->path, 0700) == 0 || errno == EEXIST) {
        return true;
    }
    return hr_problem_errno(problem, folder->path, "cannot make the data folder");
}

int hr_data_folder_lock_to_read(struct hr_data_folder *folder, const char *path, struct hr_problem *problem)
{
    char lock[HR_CONFIG_PATH_BYTES_MAX + 32];
    folder->is_read_only = true;
    (void)snprintf(folder->path, sizeof(folder->path), "%s", path);
    (void)snprintf(lock, sizeof(lock), "%s/store/headroom.lock", path);
    int fd = open(lock, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        (void)hr_problem_errno(problem, lock, "cannot open the store");
    } else if (flock(fd, LOCK_SH | LOCK_NB) != 0) {
        (void)hr_problem_set(problem, path, "the store is open in another process: stop the node first");
        (void)close(fd); /* it was only read */
        return -1;
    }
    return fd;
}

bool hr_data_folder_open_store(const struct hr_data_folder *folder, struct hr_control *control,
                               void (*done)(void *, const struct hr_store_result *, size_t), void *user,
                               struct hr_problem *problem)
{
    char path[HR_CONFIG_PATH_BYTES_MAX + 16];
    (void)snprintf(path, sizeof(path), "%s/store", folder->path);
    struct hr_store_problem store_problem;
    const struct hr_store_lmdb_options options = {
        .dir = path,
        .cluster = hr_span_of(control->config->cluster),
        .node = hr_span_of(control->config->name),
        .map_bytes_max = control->config->map_bytes_max,
        .done = done,
        .user = user,
        .is_read_only = folder->is_read_only,
    };
    if (hr_store_lmdb_open(&options, &control->store, &store_problem) == HR_OK) {
        return true;
    }
    size_t prefix = strlen(path) + strlen(": "); /* the text starts with the path, which goes into `where` instead */
    bool is_cut = strlen(store_problem.text) > prefix && strncmp(store_problem.text, path, strlen(path)) == 0;
    hr_problem_what(problem, "%s", store_problem.text + (is_cut ? prefix : 0));
    hr_problem_where(problem, "%s", path);
    return false;
}

bool hr_data_folder_load_secret(struct hr_data_folder *folder, const struct hr_control *control,
                                struct hr_problem *problem)
{
    char store[HR_CONFIG_PATH_BYTES_MAX + 16], secret[HR_CONFIG_PATH_BYTES_MAX + 16];
    if (control->config->secret_file[0] != '\0') {
        return hr_secret_read(control->config->secret_file, &folder->secret, problem);
    }
    (void)snprintf(store, sizeof(store), "%s/store/data.mdb", folder->path);
    (void)snprintf(secret, sizeof(secret), "%s/secret", folder->path);
    if (access(store, F_OK) == 0 && access(secret, F_OK) != 0 && errno == ENOENT) {
        hr_problem_what(problem, "the store exists, but the secret that it was written with is missing");
        hr_problem_where(problem, "%s", secret);
        return false;
    }
    return hr_secret_keep(folder->path, &folder->secret, problem);
}

bool hr_data_folder_check_secret(const struct hr_data_folder *folder, const struct hr_control *control,
                                 bool *ret_is_abandoned, struct hr_problem *problem)
{
    struct hr_stored_secret stored;
    enum hr_err err = hr_secret_mark_read(control->store, &folder->secret, &stored);
    bool is_own = control->config->secret_file[0] == '\0';
    if (err != HR_OK) {
        hr_problem_what(problem, "cannot read the store: %s", hr_err_text(err));
        hr_problem_where(problem, "the secret's fingerprint");
        return false;
    }
    if (stored.mark == HR_SECRET_OTHER && is_own) {
        hr_problem_what(problem, "the store was written with another secret: restore that secret, "
                                 "or move the store away");
        hr_problem_where(problem, "%s/secret", folder->path);
        return false;
    }
    if (stored.mark != HR_SECRET_OTHER || !stored.is_used) {
        return true;
    }
    if (strcmp(control->config->abandoned_secret, stored.fingerprint) != 0) {
        hr_problem_what(problem,
                        "the store was written with another secret: restore it. To rotate, use cluster.auth_key_files; "
                        "to reset all counters, set cluster.abandon_secret: %s",
                        stored.fingerprint);
        hr_problem_where(problem, "%s", control->config->secret_file);
        return false;
    }
    *ret_is_abandoned = true;
    return true;
}

void hr_data_folder_remove(const struct hr_data_folder *folder)
{
    static const char *const files[] = {"store/data.mdb", "store/lock.mdb", "store/headroom.lock",
                                        "store",          "secret",         HR_AUDIT_LOST_NAME};
    char path[sizeof(folder->path) + 32];
    for (size_t i = 0; i < sizeof(files) / sizeof(files[0]); i++) {
        (void)snprintf(path, sizeof(path), "%s/%s", folder->path, files[i]);
        (void)remove(path); /* it may not exist */
    }
    (void)snprintf(path, sizeof(path), "%s/" HR_AUDIT_FILE_NAME, folder->path);
    hr_log_file_remove(path);
    (void)rmdir(folder->path);
}
