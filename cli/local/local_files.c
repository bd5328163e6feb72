#include "cli/local/local_files.h"

#include <errno.h>
#include <ftw.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli/init/init.h"
#include "cli/local/local_links.h"
#include "node/config/limits/limits_yaml.h"
#include "node/daemon/start/secret.h"
#include "node/daemon/start/temp_folder.h"
#include "node/text/cmd.h"

int hr_local_make_folder(struct hr_local *local, const char *folder)
{
    char absolute[PATH_MAX];
    if (folder == NULL) {
        folder = local->folder;
        if (!hr_temp_folder("local", local->folder, sizeof(local->folder))) {
            return hr_cmd_fail_errno("cannot make a folder", folder);
        }
    } else if (mkdir(folder, 0700) != 0 && errno != EEXIST) {
        return hr_cmd_fail_errno("cannot make the folder", folder);
    }
    if (realpath(folder, absolute) == NULL) {
        return hr_cmd_fail_errno("cannot use the folder", folder);
    }
    (void)snprintf(local->folder, sizeof(local->folder), "%s", absolute);
    return HR_EXIT_DONE;
}

struct hr_local_file hr_local_file_create(const struct hr_local *local, const char *name, const char *suffix)
{
    struct hr_local_file file;
    (void)snprintf(file.path, sizeof(file.path), "%s/%s%s", local->folder, name, suffix);
    file.out = fopen(file.path, "we");
    return file;
}

int hr_local_file_close(struct hr_local_file *file)
{
    bool is_written = file->out != NULL && ferror(file->out) == 0;
    is_written = file->out != NULL && fclose(file->out) == 0 && is_written;
    return is_written ? HR_EXIT_DONE : hr_cmd_fail_errno("cannot write the file", file->path);
}

static int write_node_file(const struct hr_local *local, uint32_t node)
{
    struct hr_local_file file = hr_local_file_create(local, local->plan.nodes[node].name, ".yaml");
    if (file.out != NULL) {
        hr_local_plan_write(&local->plan, node, file.out);
    }
    return hr_local_file_close(&file);
}

static int write_links(const struct hr_local *local, const char *wan_delay)
{
    struct hr_local_file file = hr_local_file_create(local, "links", "");
    if (file.out != NULL) {
        hr_local_links_write(&local->plan, wan_delay, file.out);
    }
    return hr_local_file_close(&file);
}

static int write_pem(const struct hr_local *local, const char *name, struct hr_file_bytes pem)
{
    struct hr_local_file file = hr_local_file_create(local, name, "");
    if (file.out != NULL) {
        (void)fchmod(fileno(file.out), 0600); /* one of them is a key */
        (void)fwrite(pem.at, 1, pem.bytes, file.out);
    }
    return hr_local_file_close(&file);
}

/* Nodes accept any certificate of their CA, so one serves all. */
static int write_certificates(const struct hr_local *local)
{
    static const char *const hosts[] = {"127.0.0.1", NULL};
    struct hr_certificate ca = {0}, node = {0};
    struct hr_problem problem = {0};
    const bool are_made =
        hr_certificate_new_ca("local", &ca, &problem) &&
        hr_certificate_new_node(&ca, "local", hosts, (struct hr_file_bytes){NULL, 0}, &node, &problem);
    int status = are_made ? write_pem(local, HR_LOCAL_CA, ca.certificate) : hr_cmd_fail(&problem);
    if (status == HR_EXIT_DONE) {
        status = write_pem(local, HR_LOCAL_CERTIFICATE, node.certificate);
    }
    if (status == HR_EXIT_DONE) {
        status = write_pem(local, HR_LOCAL_KEY, node.key);
    }
    free(ca.certificate.at);
    free(ca.key.at);
    free(node.certificate.at);
    free(node.key.at);
    return status;
}

int hr_local_write_files(struct hr_local *local, const char *wan_delay)
{
    struct hr_problem problem;
    struct hr_hash_key key;
    if (!hr_secret_keep(local->folder, &key, &problem) || !hr_local_plan_find_ports(&local->plan, &problem)) {
        return hr_cmd_fail(&problem);
    }
    int status = local->plan.has_tls ? write_certificates(local) : HR_EXIT_DONE;
    for (uint32_t node = 0; node < local->plan.node_count && status == HR_EXIT_DONE; node++) {
        status = write_node_file(local, node);
    }
    return status == HR_EXIT_DONE && local->plan.has_links ? write_links(local, wan_delay) : status;
}

static int remove_one(const char *path, const struct stat *stat, int kind, struct FTW *at)
{
    (void)stat;
    (void)kind;
    (void)at;
    return remove(path);
}

void hr_local_remove_folder(const struct hr_local *local)
{
    if (nftw(local->folder, remove_one, 16, FTW_DEPTH | FTW_PHYS) != 0) {
        (void)hr_cmd_fail_errno("cannot remove the folder", local->folder);
    }
}

/* The other programs stand beside this one. */
static int find_program(const char *name, char ret_path[HR_CONFIG_PATH_BYTES_MAX + 1])
{
    ssize_t bytes = readlink("/proc/self/exe", ret_path, HR_CONFIG_PATH_BYTES_MAX - strlen(name));
    if (bytes <= 0) {
        return hr_cmd_fail_errno("cannot find this program's own folder", "/proc/self/exe");
    }
    ret_path[bytes] = '\0';
    char *slash = strrchr(ret_path, '/');
    memcpy(slash + 1, name, strlen(name) + 1);
    return access(ret_path, X_OK) == 0 ? HR_EXIT_DONE : hr_cmd_fail_errno("cannot run the program", ret_path);
}

int hr_local_find_programs(struct hr_local *local)
{
    int status = find_program("headroomd", local->headroomd);
    if (status == HR_EXIT_DONE && local->plan.has_links) {
        status = find_program("headroom-chaos", local->chaos);
    }
    return status;
}

int hr_local_take_limits(struct hr_local *local, const char *limits)
{
    struct hr_problem problem;
    char absolute[PATH_MAX];
    if (limits == NULL) {
        return HR_EXIT_DONE;
    }
    struct hr_limits_file *file = hr_limits_file_load(limits, &problem);
    if (file == NULL) {
        return hr_cmd_fail(&problem);
    }
    hr_limits_file_free(file);
    if (realpath(limits, absolute) == NULL) {
        return hr_cmd_fail_errno("cannot use the file", limits);
    }
    (void)snprintf(local->plan.limits, sizeof(local->plan.limits), "%s", absolute);
    return HR_EXIT_DONE;
}
