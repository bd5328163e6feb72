#include <dirent.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli/init/init.h"
#include "node/admin/admin.h"
#include "node/config/node/tokens_sodium.h"
#include "node/daemon/start/secret.h"

#define PUBLIC 0644
#define SECRET 0600
#define ROLE_COUNT 3
#define PATHS_MAX (16 * (HR_INIT_NODES_MAX + HR_REGIONS_MAX))

static const char *const roles[ROLE_COUNT] = {"admin", "read", "check"};
static const char *const token_names[ROLE_COUNT] = {"operator", "monitoring", "applications"};

static const char first_limits[] =
    "# The limits file; docs/reference/limits-file.md has all keys. Give all nodes the same one.\n"
    "# To apply a change: systemctl reload headroomd\n"
    "limits:\n"
    "  # Each API key gets 100 requests a minute, in all regions together.\n"
    "  - name: per-key\n"
    "    key: [api_key]\n"
    "    algorithm: token_bucket\n"
    "    rate: 100/m\n"
    "    scope: global\n"
    "    cap: loose\n"
    "    on_partition: observed\n";

/* The first error sticks, and makes all later steps do nothing. */
struct writer {
    const struct hr_init_plan *plan;
    bool has_failed;
    struct hr_problem problem;
    char folder[PATH_MAX]; /* where files are read and written */
    uint32_t made_count;
    char *made[PATHS_MAX];

    /* What all nodes share. */
    struct hr_certificate ca;
    struct hr_file_bytes secret, tokens, limits, role_tokens[ROLE_COUNT];
    struct hr_file_bytes sibling; /* with --add, the first node's certificate */
};

/* Files and folders */

static void fail_errno(struct writer *w, const char *what, const char *path)
{
    if (!w->has_failed) {
        w->has_failed = !hr_problem_errno(&w->problem, path, what);
    }
}

/* NULL after an error; else the caller's to free. */
static char *path_of(struct writer *w, const char *name)
{
    char *path = NULL;
    if (!w->has_failed && asprintf(&path, "%s/%s", w->folder, name) < 0) {
        fail_errno(w, "cannot name a file", w->folder);
    }
    return w->has_failed ? NULL : path;
}

/* Takes the path, and remembers it if it was made. */
static void note_made(struct writer *w, char *path, bool is_made)
{
    if (is_made) {
        w->made[w->made_count++] = path;
    } else {
        fail_errno(w, "cannot create it", path);
        free(path);
    }
}

/* Goes to a folder of the plan's, or with `name` to one inside that. */
static void go_to(struct writer *w, const char *folder, const char *name)
{
    (void)snprintf(w->folder, sizeof(w->folder), "%s%s%s%s%s", w->plan->folder, folder[0] != '\0' ? "/" : "", folder,
                   name[0] != '\0' ? "/" : "", name);
}

/* Makes a folder inside the current one, and goes there. */
static void make_folder(struct writer *w, const char *name, mode_t mode)
{
    char *path = path_of(w, name);
    if (path != NULL) {
        (void)snprintf(w->folder, sizeof(w->folder), "%s", path);
        note_made(w, path, mkdir(path, mode) == 0);
    }
}

/* NULL after an error. */
static FILE *create(struct writer *w, const char *name, mode_t mode)
{
    char *path = path_of(w, name);
    if (path == NULL) {
        return NULL;
    }
    int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode);
    note_made(w, path, fd >= 0);
    FILE *file = fd < 0 ? NULL : fdopen(fd, "w");
    if (fd >= 0 && file == NULL) {
        fail_errno(w, "cannot write the file", w->made[w->made_count - 1]);
        (void)close(fd);
    }
    return file;
}

static void finish(struct writer *w, FILE *file)
{
    bool is_written = ferror(file) == 0;
    if (fclose(file) != 0 || !is_written) {
        fail_errno(w, "cannot write the file", w->made[w->made_count - 1]);
    }
}

static void write_file(struct writer *w, const char *name, mode_t mode, struct hr_file_bytes content)
{
    FILE *file = create(w, name, mode);
    if (file != NULL) {
        (void)fwrite(content.at, 1, content.bytes, file);
        finish(w, file);
    }
}

static void read_file(struct writer *w, const char *name, struct hr_file_bytes *ret_content)
{
    char *path = path_of(w, name);
    w->has_failed = w->has_failed || !hr_file_read(path, HR_DOC_BYTES_MAX, ret_content, &w->problem);
    free(path);
}

/* What all nodes share */

static void append(struct writer *w, struct hr_file_bytes *text, const char *more, const char *end)
{
    char *joined = NULL;
    int bytes = asprintf(&joined, "%s%s%s", text->at != NULL ? text->at : "", more, end);
    if (bytes < 0) {
        fail_errno(w, "cannot make a file's text", w->folder);
        return;
    }
    free(text->at);
    *text = (struct hr_file_bytes){joined, (size_t)bytes};
}

static void make_shared(struct writer *w)
{
    char secret[HR_SECRET_TEXT_BYTES + 1] = "";
    if (!hr_secret_make_text(secret)) {
        fail_errno(w, "cannot get random bytes", "");
    }
    append(w, &w->secret, secret, "");
    append(w, &w->limits, first_limits, "");
    append(w, &w->tokens, "# ROLE NAME SHA256-OF-THE-TOKEN. To add one: headroom token new ROLE NAME --append FILE",
           "\n");
    for (int i = 0; i < ROLE_COUNT && !w->has_failed; i++) {
        struct hr_new_token made = {0};
        w->has_failed = !hr_token_new(hr_span_of(roles[i]), hr_span_of(token_names[i]), &made, &w->problem);
        append(w, &w->tokens, made.line, "\n");
        append(w, &w->role_tokens[i], made.token, "\n");
    }
    w->has_failed = w->has_failed || !hr_certificate_new_ca(w->plan->cluster, &w->ca, &w->problem);
}

static void read_shared(struct writer *w)
{
    const struct hr_init_node *first = &w->plan->nodes[0];
    char name[sizeof("admin/token")];
    go_to(w, "ca", "");
    read_file(w, "ca.pem", &w->ca.certificate);
    read_file(w, "ca.key", &w->ca.key);
    go_to(w, "nodes", first->name);
    read_file(w, "node.pem", &w->sibling);
    read_file(w, "secret", &w->secret);
    read_file(w, "tokens", &w->tokens);
    read_file(w, "limits.yaml", &w->limits);
    go_to(w, "clients", w->plan->regions[first->region].name);
    for (int i = 0; i < ROLE_COUNT; i++) {
        (void)snprintf(name, sizeof(name), "%s/token", roles[i]);
        read_file(w, name, &w->role_tokens[i]);
    }
}

static bool is_empty_folder(const char *path)
{
    DIR *folder = opendir(path);
    int count = 0;
    while (folder != NULL && count <= 2 && readdir(folder) != NULL) {
        count++;
    }
    return folder != NULL && closedir(folder) == 0 && count <= 2;
}

static void write_new_cluster(struct writer *w)
{
    const char *top = w->plan->folder;
    if (access(top, F_OK) != 0) {
        char *path = strdup(top);
        note_made(w, path, path != NULL && mkdir(path, 0700) == 0);
    } else if (!is_empty_folder(top)) {
        w->has_failed = !hr_problem_set(&w->problem, top,
                                        "this exists and is not an empty folder; name a new one, or use --add to "
                                        "add nodes to its cluster");
    }
    make_shared(w);
    static const char *const folders[] = {"nodes", "clients", "ca"};
    for (size_t i = 0; i < sizeof(folders) / sizeof(folders[0]); i++) {
        go_to(w, "", "");
        make_folder(w, folders[i], 0700);
    }
    write_file(w, "ca.pem", PUBLIC, w->ca.certificate);
    write_file(w, "ca.key", SECRET, w->ca.key);
}

/* Nodes and profiles */

/* Makes a profile (client/profile.c) for one node, or if that is NULL for all of the region. */
static void write_profile(struct writer *w, const char *name, int role, const struct hr_region_config *region,
                          const struct hr_init_node *only)
{
    make_folder(w, name, 0755);
    write_file(w, "ca.pem", PUBLIC, w->ca.certificate);
    write_file(w, "token", SECRET, w->role_tokens[role]);
    FILE *file = create(w, "nodes", PUBLIC);
    if (file == NULL) {
        return;
    }
    const char *separator = "";
    for (const struct hr_init_node *node = w->plan->nodes; node < w->plan->nodes + w->plan->node_count; node++) {
        char text[HR_ADDRESS_TEXT_BYTES];
        if (node == only || &w->plan->regions[node->region] == region) {
            (void)hr_address_text(&node->rpc, text);
            (void)fprintf(file, "%s%s", separator, text);
            separator = ",";
        }
    }
    (void)fputc('\n', file);
    finish(w, file);
}

static void write_region(struct writer *w, const struct hr_region_config *region)
{
    go_to(w, "clients", "");
    make_folder(w, region->name, 0755);
    for (int role = 0; role < ROLE_COUNT; role++) {
        go_to(w, "clients", region->name);
        write_profile(w, roles[role], role, region, NULL);
    }
}

static void write_certificate(struct writer *w, const struct hr_init_node *node)
{
    struct hr_certificate made = {0};
    /* A gateway verifies all nodes by one name, and the recipes use the last of these. */
    const char *hosts[HR_INIT_TLS_NAMES_MAX + 6] = {node->rpc.host, "localhost", "127.0.0.1", "::1",
                                                    "headroom.internal"};
    for (uint32_t i = 0; i < w->plan->tls_name_count; i++) {
        hosts[5 + i] = w->plan->tls_names[i].host;
    }
    if (!w->has_failed && !hr_certificate_new_node(&w->ca, node->name, hosts, w->sibling, &made, &w->problem)) {
        w->has_failed = true;
        hr_problem_where(&w->problem, "%s/ca", w->plan->folder);
    }
    write_file(w, "ca.pem", PUBLIC, w->ca.certificate);
    write_file(w, "node.pem", PUBLIC, made.certificate);
    write_file(w, "node.key", SECRET, made.key);
    free(made.certificate.at);
    free(made.key.at);
}

/* The file is read back as a node reads it, which finds an address or a path that is too long. */
static void write_node_file(struct writer *w, const struct hr_init_node *node)
{
    static struct hr_node_config config;
    FILE *file = create(w, "node.yaml", PUBLIC);
    if (file != NULL) {
        hr_init_plan_print_node(w->plan, node, file);
        finish(w, file);
    }
    w->has_failed = w->has_failed || !hr_node_config_load(w->made[w->made_count - 1], &config, &w->problem) ||
                    !hr_preflight_addresses(&config, &w->problem);
}

static void write_node(struct writer *w, const struct hr_init_node *node)
{
    go_to(w, "nodes", "");
    make_folder(w, node->name, 0755);
    write_node_file(w, node);
    write_file(w, "limits.yaml", PUBLIC, w->limits);
    write_file(w, "secret", SECRET, w->secret);
    write_file(w, "tokens", SECRET, w->tokens);
    write_certificate(w, node);
    write_profile(w, "client", 0, NULL, node);
}

/* The whole */

static void writer_deinit(struct writer *w)
{
    while (w->made_count > 0) {
        char *path = w->made[--w->made_count];
        if (w->has_failed && remove(path) != 0) {
            (void)hr_cmd_fail_errno("cannot remove it", path);
        }
        free(path);
    }
    char *const texts[] = {w->ca.certificate.at, w->ca.key.at,         w->secret.at,         w->tokens.at, w->limits.at,
                           w->role_tokens[0].at, w->role_tokens[1].at, w->role_tokens[2].at, w->sibling.at};
    for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++) {
        free(texts[i]);
    }
}

int hr_init_files_write(const struct hr_init_plan *plan)
{
    struct writer w = {.plan = plan};
    sigset_t all, before;
    (void)sigfillset(&all); /* Ctrl-C waits until the folder is whole or gone */
    (void)sigprocmask(SIG_BLOCK, &all, &before);
    if (plan->old_node_count == 0) {
        write_new_cluster(&w);
    } else {
        read_shared(&w);
    }
    for (uint32_t i = plan->old_node_count; i < plan->node_count; i++) {
        write_node(&w, &plan->nodes[i]);
    }
    for (uint32_t i = plan->old_region_count; i < plan->region_count; i++) {
        write_region(&w, &plan->regions[i]);
    }
    int status = w.has_failed ? hr_cmd_fail(&w.problem) : HR_EXIT_DONE;
    writer_deinit(&w);
    (void)sigprocmask(SIG_SETMASK, &before, NULL);
    return status;
}
