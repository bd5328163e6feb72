#include <signal.h>
#include <stdlib.h>
#include <string.h>

#include "cli/init/init.h"
#include "node/admin/admin.h"
#include "node/config/node/tokens_sodium.h"
#include "node/daemon/start/secret.h"

#define ROLE_COUNT 3

static const char *const roles[ROLE_COUNT] = {"admin", "read", "check"};
static const char *const token_names[ROLE_COUNT] = {"operator", "monitoring", "applications"};

static const char first_limits[] =
    "# The limits file; docs/reference/limits-file.md has all keys. All nodes need the same one.\n"
    "# To change it, edit shared/limits.yaml in the cluster's folder, and run the playbook.\n"
    "limits:\n"
    "  # Each API key gets 100 requests a minute, in all regions together.\n"
    "  - name: per-key\n"
    "    key: [api_key]\n"
    "    algorithm: token_bucket\n"
    "    rate: 100/m\n"
    "    scope: global\n"
    "    cap: loose\n"
    "    on_partition: observed\n";

struct job {
    const struct hr_init_plan *plan;
    struct hr_init_writer *writer;

    /* What all nodes share. */
    struct hr_certificate ca;
    struct hr_file_bytes role_tokens[ROLE_COUNT];
    struct hr_file_bytes secret, tokens, limits; /* of a new cluster */
    struct hr_file_bytes sibling;                /* with --add, the first node's certificate */
};

/* What all nodes share */

static void append(struct hr_init_writer *w, struct hr_file_bytes *text, const char *more, const char *end)
{
    char *joined = NULL;
    int bytes = asprintf(&joined, "%s%s%s", text->at != NULL ? text->at : "", more, end);
    if (bytes < 0) {
        hr_init_writer_fail(w, "cannot make a file's text", w->folder);
        return;
    }
    free(text->at);
    *text = (struct hr_file_bytes){joined, (size_t)bytes};
}

static void make_shared(struct job *job)
{
    struct hr_init_writer *w = job->writer;
    char secret[HR_SECRET_TEXT_BYTES + 1] = "";
    if (!hr_secret_make_text(secret)) {
        hr_init_writer_fail(w, "cannot get random bytes", "");
    }
    append(w, &job->secret, secret, "");
    append(w, &job->limits, first_limits, "");
    append(w, &job->tokens, "# ROLE NAME SHA256-OF-THE-TOKEN. To add one: headroom token new ROLE NAME --append FILE",
           "\n");
    for (int i = 0; i < ROLE_COUNT && !w->has_failed; i++) {
        struct hr_new_token made = {0};
        w->has_failed = !hr_token_new(hr_span_of(roles[i]), hr_span_of(token_names[i]), &made, &w->problem);
        append(w, &job->tokens, made.line, "\n");
        append(w, &job->role_tokens[i], made.token, "\n");
    }
    w->has_failed = w->has_failed || !hr_certificate_new_ca(job->plan->cluster, &job->ca, &w->problem);
}

static void read_shared(struct job *job)
{
    struct hr_init_writer *w = job->writer;
    const struct hr_init_node *first = &job->plan->nodes[0];
    char name[sizeof("admin/token")];
    hr_init_writer_go_to(w, "ca", "");
    hr_init_writer_read(w, "ca.pem", &job->ca.certificate);
    hr_init_writer_read(w, "ca.key", &job->ca.key);
    hr_init_writer_go_to(w, "nodes", first->name);
    hr_init_writer_read(w, "node.pem", &job->sibling);
    hr_init_writer_go_to(w, "clients", job->plan->regions[first->region].name);
    for (int i = 0; i < ROLE_COUNT; i++) {
        (void)snprintf(name, sizeof(name), "%s/token", roles[i]);
        hr_init_writer_read(w, name, &job->role_tokens[i]);
    }
}

static void write_new_cluster(struct job *job)
{
    struct hr_init_writer *w = job->writer;
    hr_init_writer_make_top(w, "name a new one, or use --add to add nodes to its cluster");
    make_shared(job);
    static const char *const folders[] = {"nodes", "clients", "ca"};
    for (size_t i = 0; i < sizeof(folders) / sizeof(folders[0]); i++) {
        hr_init_writer_go_to(w, "", "");
        hr_init_writer_make_folder(w, folders[i], 0700);
    }
    hr_init_writer_write(w, "ca.pem", HR_INIT_PUBLIC, job->ca.certificate);
    hr_init_writer_write(w, "ca.key", HR_INIT_SECRET, job->ca.key);
}

/* Nodes and profiles */

/* Makes a profile (client/profile.c) for one node, or if that is NULL for all of the region. */
static void write_profile(struct job *job, const char *name, int role, const struct hr_region_config *region,
                          const struct hr_init_node *only)
{
    struct hr_init_writer *w = job->writer;
    hr_init_writer_make_folder(w, name, 0755);
    hr_init_writer_write(w, "ca.pem", HR_INIT_PUBLIC, job->ca.certificate);
    hr_init_writer_write(w, "token", HR_INIT_SECRET, job->role_tokens[role]);
    FILE *file = hr_init_writer_create(w, "nodes", HR_INIT_PUBLIC);
    if (file == NULL) {
        return;
    }
    const char *separator = "";
    for (const struct hr_init_node *node = job->plan->nodes; node < job->plan->nodes + job->plan->node_count; node++) {
        char text[HR_ADDRESS_TEXT_BYTES];
        if (node == only || &job->plan->regions[node->region] == region) {
            (void)hr_address_text(&node->rpc, text);
            (void)fprintf(file, "%s%s", separator, text);
            separator = ",";
        }
    }
    (void)fputc('\n', file);
    hr_init_writer_finish(w, file);
}

static void write_region(struct job *job, const struct hr_region_config *region)
{
    struct hr_init_writer *w = job->writer;
    hr_init_writer_go_to(w, "clients", "");
    hr_init_writer_make_folder(w, region->name, 0755);
    for (int role = 0; role < ROLE_COUNT; role++) {
        hr_init_writer_go_to(w, "clients", region->name);
        write_profile(job, roles[role], role, region, NULL);
    }
}

static void write_certificate(struct job *job, const struct hr_init_node *node)
{
    struct hr_init_writer *w = job->writer;
    struct hr_certificate made = {0};
    const char *hosts[HR_INIT_TLS_NAMES_MAX + 6] = {node->rpc.host, "localhost", "127.0.0.1", "::1",
                                                    HR_CERTIFICATE_SHARED_NAME};
    for (uint32_t i = 0; i < job->plan->tls_name_count; i++) {
        hosts[5 + i] = job->plan->tls_names[i].host;
    }
    if (!w->has_failed && !hr_certificate_new_node(&job->ca, node->name, hosts, job->sibling, &made, &w->problem)) {
        w->has_failed = true;
        hr_problem_where(&w->problem, "%s/ca", job->plan->folder);
    }
    hr_init_writer_write(w, "ca.pem", HR_INIT_PUBLIC, job->ca.certificate);
    hr_init_writer_write(w, "node.pem", HR_INIT_PUBLIC, made.certificate);
    hr_init_writer_write(w, "node.key", HR_INIT_SECRET, made.key);
    free(made.certificate.at);
    free(made.key.at);
}

/* The file is read back as a node reads it, which finds an address or a path that is too long. */
static void write_node_file(struct job *job, const struct hr_init_node *node)
{
    struct hr_init_writer *w = job->writer;
    static struct hr_node_config config;
    FILE *file = hr_init_writer_create(w, "node.yaml", HR_INIT_PUBLIC);
    if (file != NULL) {
        hr_init_print_node_file(job->plan, node, file);
        hr_init_writer_finish(w, file);
    }
    w->has_failed = w->has_failed || !hr_node_config_load(w->made[w->made_count - 1], &config, &w->problem) ||
                    !hr_preflight_addresses(&config, &w->problem);
}

/* All but the model's node file, certificate, key and profile, and any backups of them. */
static bool is_for_all_nodes(const char *name)
{
    return strncmp(name, "node.", strlen("node.")) != 0 && strcmp(name, "ca.pem") != 0 && strcmp(name, "client") != 0;
}

static void write_node(struct job *job, const struct hr_init_node *node)
{
    struct hr_init_writer *w = job->writer;
    const struct hr_init_node *model = hr_init_plan_model(job->plan, node);
    hr_init_writer_go_to(w, "nodes", "");
    hr_init_writer_make_folder(w, node->name, 0755);
    write_node_file(job, node);
    if (model != NULL) {
        char source[PATH_MAX];
        (void)snprintf(source, sizeof(source), "%s/nodes/%s", job->plan->folder, model->name);
        hr_init_writer_copy(w, source, is_for_all_nodes);
    } else {
        hr_init_writer_write(w, "limits.yaml", HR_INIT_PUBLIC, job->limits);
        hr_init_writer_write(w, "secret", HR_INIT_SECRET, job->secret);
        hr_init_writer_write(w, "tokens", HR_INIT_SECRET, job->tokens);
    }
    write_certificate(job, node);
    write_profile(job, "client", 0, NULL, node);
}

/* The whole */

/* The node files may name a region before it gets its first nodes. */
static bool needs_profiles(const struct job *job, uint32_t index)
{
    const struct hr_init_plan *plan = job->plan;
    const struct hr_region_config *region = &plan->regions[index];
    hr_init_writer_go_to(job->writer, "clients", "");
    return index >= plan->old_region_count ||
           (hr_init_plan_count(plan, region, plan->old_node_count) == 0 &&
            hr_init_plan_count(plan, region, plan->node_count) > 0 && !hr_init_writer_has(job->writer, region->name));
}

static void job_deinit(struct job *job)
{
    char *const texts[] = {job->ca.certificate.at, job->ca.key.at,         job->secret.at,
                           job->tokens.at,         job->limits.at,         job->role_tokens[0].at,
                           job->role_tokens[1].at, job->role_tokens[2].at, job->sibling.at};
    for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++) {
        free(texts[i]);
    }
}

int hr_init_files_write(const struct hr_init_plan *plan)
{
    struct hr_init_writer writer = {.top = plan->folder};
    struct job job = {.plan = plan, .writer = &writer};
    sigset_t all, before;
    (void)sigfillset(&all); /* Ctrl-C waits until the folder is whole or gone */
    (void)sigprocmask(SIG_BLOCK, &all, &before);
    if (plan->old_node_count == 0) {
        write_new_cluster(&job);
    } else if (plan->node_count > plan->old_node_count) {
        read_shared(&job);
    }
    for (uint32_t i = plan->old_node_count; i < plan->node_count; i++) {
        write_node(&job, &plan->nodes[i]);
    }
    for (uint32_t i = 0; i < plan->region_count; i++) {
        if (needs_profiles(&job, i)) {
            write_region(&job, &plan->regions[i]);
        }
    }
    hr_init_playbook_write(plan, &writer);
    int status = hr_init_writer_close(&writer);
    job_deinit(&job);
    (void)sigprocmask(SIG_SETMASK, &before, NULL);
    return status;
}
