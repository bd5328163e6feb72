#include <errno.h>
#include <inttypes.h>
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli/commands.h"
#include "cli/config/limit_paths.h"
#include "cli/config/own_machine.h"
#include "node/admin/admin.h"
#include "node/admin/limits/limits.h"
#include "node/config/doc/env_doc.h"
#include "node/config/limits/limits.h"
#include "node/config/limits/limits_yaml.h"
#include "node/config/node/config_yaml.h"
#include "node/daemon/listeners/listeners.h"
#include "node/daemon/start/secret.h"
#include "node/door/envoy/config/config.h"
#include "node/text/file_bytes.h"
#include "node/text/json_stream.h"

static const struct hr_help help = {
    .before = "usage: headroom config check [--json] FILE\n"
              "\n"
              "Reads a node file, and the limits file that it names, or a limits file, as a node does,\n"
              "and says what is wrong with it and where. The file's own keys tell which of the two it is.\n"
              "Lists and GeoIP databases are read too, and so are the secret and the TLS files: if those\n"
              "cannot be read here, a note says so. Notes also warn of what is valid but probably unintended.\n"
              "A line for each limit says whether its checks take the least CPU, and whether all nodes can\n"
              "share the load of a very busy key. What prevents either is in parentheses. A tip says where\n"
              "shard_by would let one node decide a check, instead of several.\n"
              "With a node file, the limits are also held against those that the node last accepted, if its\n"
              "data folder is here. For a limits file alone, `headroom limits diff` asks a running node.\n"
              "If the node's store is here, the secret and the region must be the store's, and every file\n"
              "must be readable: root reads them as the user who owns the store.\n"
              "FILE may also be a folder with a node.yaml, or a folder or file of envoyproxy/ratelimit.\n",
    .after = "Exit status: 0 valid, 2 invalid or unreadable.\n",
    .subcommands = "check",
};

static void note_doubt(struct hr_notes *notes, const char *doubt)
{
    if (doubt != NULL) {
        hr_notes_add(notes, "%s", doubt);
    }
}

static void note_refusals(struct hr_notes *notes, const struct hr_api_refusals *refusals,
                          const struct hr_limits_file *file)
{
    for (uint32_t i = 0; i < refusals->count; i++) {
        if (hr_api_refusal_is_unused(&refusals->at[i], file->limits, file->limit_count, file->policy)) {
            hr_notes_add(notes, HR_API_REFUSAL_UNUSED_FORMAT, refusals->at[i].name);
        }
    }
}

static void note_early_payments(struct hr_notes *notes, const struct hr_node_config *node,
                                const struct hr_limits_file *file)
{
    for (uint32_t i = 0; node->region_count > 1 && i < file->limit_count; i++) {
        const struct hr_limit *limit = &file->limits[i];
        const struct hr_api_refusal *refusal = hr_api_refusals_find(&node->api.refusals, limit->name);
        if (refusal != NULL && refusal->status == 402 && hr_limit_is_strict(limit) && limit->reserve_ppm > 0) {
            hr_notes_add(notes,
                         "%s can answer 402 while other regions retain a part of it; give it \"reserve: 0%%\" or "
                         "\"cap: loose\"",
                         refusal->name);
        }
    }
}

/* node: the node file that names it, or NULL. NULL: it cannot be read, or a node would refuse it. */
static struct hr_limits_file *read_limits(const char *path, const struct hr_node_config *node, struct hr_notes *notes,
                                          struct hr_problem *ret_problem)
{
    uint32_t region_count = node == NULL ? 0 : node->region_count;
    struct hr_limits_file *file = hr_limits_file_load(path, ret_problem);
    if (file == NULL) {
        return NULL;
    }
    hr_notes_add_limits(notes, file, region_count);
    for (uint32_t i = 0; node != NULL && !node->audit.is_on && i < file->limit_count; i++) {
        if (file->limits[i].warn_count > 0) {
            hr_notes_add(notes, "a limit has warn_at or warn_left, but with audit: false no threshold is logged");
            break;
        }
    }
    if (node != NULL) {
        note_refusals(notes, &node->api.refusals, file);
        note_early_payments(notes, node, file);
        hr_notes_add_gateways(notes, file,
                              (struct hr_gateway_doors){.has_forward_auth = node->listen.api.host[0] != '\0',
                                                        .has_envoy = node->listen.grpc.host[0] != '\0',
                                                        .holds_slots = node->api.hold_slots,
                                                        .max_delay_ns = node->api.max_delay_ns});
    }
    bool fits = hr_preflight_limits(file->limits, file->limit_count, region_count, ret_problem);
    if (region_count == 0 && !hr_preflight_limits(file->limits, file->limit_count, HR_REGIONS_MAX, ret_problem)) {
        note_doubt(notes, ret_problem->what); /* without a node file the regions are not known */
    }
    if (node != NULL && access(node->data, X_OK) != 0 && errno == EACCES) {
        note_doubt(notes, "node.data cannot be read here, so the limits were not held against those in force");
    }
    fits = fits && (node == NULL || hr_accepted_limits_allow(node->data, file, ret_problem));
    hr_problem_where(ret_problem, "%s", path);
    if (!fits) {
        hr_limits_file_free(file);
    }
    return fits ? file : NULL;
}

static uint32_t reported_list_count(const struct hr_limits_file *file)
{
    return file->list_reports != NULL ? file->policy->list_count : 0;
}

static void print_lists(const struct hr_limits_file *file)
{
    for (uint32_t i = 0; i < reported_list_count(file); i++) {
        const struct hr_span name = file->policy->lists[i].name;
        uint32_t addresses = file->list_reports[i].addresses, texts = file->list_reports[i].texts;
        (void)printf("  list %.*s: %" PRIu32 " address%s, %" PRIu32 " text%s\n", (int)name.bytes, name.at, addresses,
                     addresses == 1 ? "" : "es", texts, texts == 1 ? "" : "s");
    }
}

static void print_limits(const char *path, const struct hr_limits_file *file, uint32_t region_count)
{
    (void)printf("%s: ok, %" PRIu32 " limit%s\n", path, file->limit_count, file->limit_count == 1 ? "" : "s");
    print_lists(file);
    hr_limit_paths_print(file, region_count);
}

static void print_notes(const struct hr_notes *notes)
{
    for (uint32_t i = 0; i < notes->count; i++) {
        (void)printf("note: %s\n", notes->texts[i]);
    }
}

static struct hr_json begin_json(const char *kind)
{
    struct hr_json json = hr_json_stream(stdout);
    hr_json_begin_object(&json);
    hr_json_bool(&json, "ok", true);
    hr_json_string(&json, "kind", kind);
    return json;
}

static void put_limits(struct hr_json *json, const struct hr_limits_file *file, uint32_t region_count)
{
    hr_json_whole(json, "limits", file->limit_count);
    if (reported_list_count(file) > 0) {
        hr_json_begin_array_at(json, "lists");
        for (uint32_t i = 0; i < reported_list_count(file); i++) {
            hr_json_begin_object(json);
            hr_json_text(json, "list", file->policy->lists[i].name);
            hr_json_whole(json, "addresses", file->list_reports[i].addresses);
            hr_json_whole(json, "texts", file->list_reports[i].texts);
            hr_json_end_object(json);
        }
        hr_json_end_array(json);
    }
    hr_limit_paths_put_json(json, file, region_count);
}

static void end_json(struct hr_json *json, const struct hr_notes *notes)
{
    if (notes->count > 0) {
        hr_json_begin_array_at(json, "notes");
        for (uint32_t i = 0; i < notes->count; i++) {
            hr_json_string(json, NULL, notes->texts[i]);
        }
        hr_json_end_array(json);
    }
    hr_json_end_object(json);
    hr_json_end_line(json);
}

static int check_limits(const char *path, bool is_json)
{
    struct hr_problem problem;
    struct hr_notes notes = {.count = 0};
    struct hr_limits_file *file = read_limits(path, NULL, &notes, &problem);
    if (file == NULL) {
        return hr_cmd_fail(&problem);
    }
    if (is_json) {
        struct hr_json json = begin_json("limits");
        put_limits(&json, file, 0);
        end_json(&json, &notes);
    } else {
        print_limits(path, file, 0);
        print_notes(&notes);
    }
    hr_limits_file_free(file);
    return HR_EXIT_DONE;
}

struct envoy_counts {
    uint32_t domains, limits;
};

/* True for a folder, and for a file of envoyproxy/ratelimit. */
static bool is_envoy_config(const char *path)
{
    struct stat status;
    struct hr_file_bytes file;
    struct hr_problem problem;
    if (stat(path, &status) == 0 && S_ISDIR(status.st_mode)) {
        return true;
    }
    if (!hr_file_read(path, HR_DOC_BYTES_MAX, &file, &problem)) {
        return false;
    }
    bool is_one = hr_envoy_file_is_one((struct hr_span){file.at, file.bytes});
    free(file.at);
    return is_one;
}

/* A note is printed as it is, and a file's name may be anything. */
static void add_note(struct hr_notes *notes, struct hr_problem note)
{
    for (char *at = note.where; *at != '\0'; at++) {
        if (*at == '"' || *at == '\\' || (unsigned char)*at > '~') {
            *at = '?';
        }
    }
    hr_notes_add(notes, "%s (%s)", note.what, note.where);
}

static bool check_caps(const struct hr_envoy_tree *tree, const char *path, uint32_t region_count,
                       struct hr_notes *notes, struct hr_problem *problem)
{
    struct hr_limits_file *caps = hr_envoy_strict_caps(tree, path, problem);
    if (caps == NULL) {
        return false;
    }
    hr_notes_add_limits(notes, caps, region_count);
    bool fits = hr_preflight_limits(caps->limits, caps->limit_count, region_count, problem);
    hr_problem_where(problem, "%s", path);
    hr_limits_file_free(caps);
    return fits;
}

/* region_count 0: it is not known. False: a node would refuse the folder. */
static bool read_envoy(const struct hr_envoy_config *config, uint32_t region_count, struct hr_notes *notes,
                       struct envoy_counts *ret_counts, struct hr_problem *ret_problem)
{
    struct hr_envoy_tree *tree = hr_envoy_folder_load(config, ret_problem);
    if (tree == NULL) {
        return false;
    }
    if (config->folder[0] != '\0' && tree->domain_count == 0) {
        hr_notes_add(notes, "the folder has no files, so it limits nothing");
    }
    for (uint32_t i = 0; i < tree->note_count; i++) {
        add_note(notes, tree->notes[i]);
    }
    const char *note;
    bool serves_envoy = config->folder[0] != '\0' || config->native_domain_count > 0;
    for (size_t cursor = 0; serves_envoy && (note = hr_envoy_config_note(&cursor)) != NULL;) {
        hr_notes_add(notes, "%s", note);
    }
    *ret_counts = (struct envoy_counts){tree->domain_count, tree->limit_count};
    bool fits = check_caps(tree, config->folder, region_count, notes, ret_problem);
    hr_envoy_tree_free(tree);
    return fits;
}

static void print_envoy(const struct hr_envoy_config *config, struct envoy_counts counts)
{
    if (config->folder[0] != '\0') {
        (void)printf("%s: ok, %" PRIu32 " limit%s in %" PRIu32 " domain%s\n", config->folder, counts.limits,
                     counts.limits == 1 ? "" : "s", counts.domains, counts.domains == 1 ? "" : "s");
    }
}

static int check_envoy(const char *path, bool is_json)
{
    struct hr_problem problem;
    static struct hr_envoy_config config;
    struct hr_notes notes = {.count = 0};
    struct envoy_counts counts;
    hr_envoy_config_init(&config);
    (void)snprintf(config.folder, sizeof(config.folder), "%s", path);
    if (!read_envoy(&config, 0, &notes, &counts, &problem)) {
        return hr_cmd_fail(&problem);
    }
    if (is_json) {
        struct hr_json json = begin_json("envoy");
        hr_json_whole(&json, "domains", counts.domains);
        hr_json_whole(&json, "limits", counts.limits);
        end_json(&json, &notes);
    } else {
        print_envoy(&config, counts);
        print_notes(&notes);
    }
    return HR_EXIT_DONE;
}

/* `limits` is NULL if the node file names none, here and below. */
static void print_node_json(const struct hr_node_config *config, const struct hr_limits_file *limits,
                            const struct hr_notes *notes)
{
    struct hr_json json = begin_json("node");
    hr_json_string(&json, "node", config->name);
    hr_json_string(&json, "region", config->region);
    if (limits != NULL) {
        put_limits(&json, limits, config->region_count);
    } else {
        hr_json_whole(&json, "limits", 0);
    }
    end_json(&json, notes);
}

static void print_node(const struct hr_node_config *config, const char *path, const struct hr_limits_file *limits,
                       struct envoy_counts envoy, const struct hr_notes *notes)
{
    (void)printf("%s: ok, node %s in region %s\n", path, config->name, config->region);
    if (limits != NULL) {
        print_limits(config->limits, limits, config->region_count);
    }
    print_envoy(&config->envoy, envoy);
    print_notes(notes);
}

static bool is_readable(const char *path, struct hr_problem *problem)
{
    return path[0] == '\0' || access(path, R_OK) == 0 || hr_problem_errno(problem, path, "cannot open the file");
}

static bool is_tls_readable(const struct hr_tls_config *files, struct hr_problem *problem)
{
    return is_readable(files->ca, problem) && is_readable(files->certificate, problem) &&
           is_readable(files->key, problem);
}

/* For the node's own machine, where a file that cannot be read would fail the start. */
static bool are_readable(const struct hr_node_config *config, struct hr_problem *problem)
{
    bool are_all = is_readable(config->secret_file, problem) && is_readable(config->tokens_file, problem) &&
                   is_tls_readable(&config->tls, problem);
    for (uint32_t i = 0; i < config->auth_key_count; i++) {
        are_all = are_all && is_readable(config->auth_key_files[i], problem);
    }
    for (enum hr_door door = 0; door < HR_DOOR_COUNT; door++) {
        are_all = are_all && is_tls_readable(&config->door_tls[door], problem);
    }
    return are_all;
}

/* Elsewhere the node file may be meant for another machine or user, so files that cannot be read are only noted. */
static bool check_keys(const struct hr_node_config *config, struct hr_notes *notes, struct hr_problem *problem)
{
    const struct hr_tls_config *tls = &config->tls;
    const char *warning = NULL;
    struct hr_hash_key key;
    if (config->secret_file[0] != '\0') {
        if (access(config->secret_file, R_OK) != 0) {
            note_doubt(notes, "cluster.secret_file cannot be read here and was not checked");
        } else if (!hr_secret_read(config->secret_file, &key, problem)) {
            return false;
        }
    }
    for (uint32_t i = 0; i < config->auth_key_count; i++) {
        if (access(config->auth_key_files[i], R_OK) != 0) {
            note_doubt(notes, "a file of cluster.auth_key_files cannot be read here and was not checked");
        } else if (!hr_secret_read(config->auth_key_files[i], &key, problem)) {
            return false;
        }
    }
    if (tls->ca[0] != '\0' &&
        (access(tls->ca, R_OK) != 0 || access(tls->certificate, R_OK) != 0 || access(tls->key, R_OK) != 0)) {
        warning = "the files of cluster.tls cannot all be read here and were not checked";
    } else if (!hr_preflight_tls(config, &warning, problem)) {
        return false;
    }
    note_doubt(notes, warning);
    if (!hr_doors_check(config, &warning, problem)) {
        return false;
    }
    note_doubt(notes, warning);
    note_doubt(notes, hr_node_config_exposure(config));
    return true;
}

/* Likewise only a note. A node makes its data folder, but no other. */
static const char *audit_file_doubt(const struct hr_node_config *config)
{
    struct stat file;
    char path[sizeof(config->audit.file)];
    if (!config->audit.is_on || config->audit.file[0] == '\0') {
        return NULL;
    }
    if (stat(config->audit.file, &file) == 0) {
        return S_ISDIR(file.st_mode) ? "audit.file is a folder, so the node would not start" : NULL;
    }
    memcpy(path, config->audit.file, sizeof(path));
    const char *folder = dirname(path);
    return strcmp(folder, config->data) != 0 && access(folder, F_OK) != 0
               ? "the folder of audit.file does not exist here; a node does not start without it"
               : NULL;
}

static int check_node(const char *path, bool is_json)
{
    struct hr_problem problem;
    static struct hr_node_config config;
    struct hr_notes notes = {.count = 0};
    struct hr_own_machine machine = {.has_store = false};
    if (!hr_node_config_load(path, &config, &problem) || !hr_preflight_addresses(&config, &problem) ||
        !hr_own_machine_check_names(&config, &notes, &problem) ||
        !hr_own_machine_check(&config, &notes, &machine, &problem) ||
        (machine.has_store && !are_readable(&config, &problem)) || !check_keys(&config, &notes, &problem)) {
        hr_own_machine_explain(&machine, &problem);
        return hr_cmd_fail(&problem);
    }
    if (machine.has_store && access(path, R_OK) != 0) { /* no error, because it may be a draft */
        hr_notes_add(&notes, "the user who owns the node's store cannot read this file");
    }
    note_doubt(&notes, hr_node_config_doubt(&config));
    note_doubt(&notes, audit_file_doubt(&config));
    bool has_limits = config.limits[0] != '\0';
    struct hr_limits_file *limits = has_limits ? read_limits(config.limits, &config, &notes, &problem) : NULL;
    struct envoy_counts envoy;
    bool is_valid =
        (!has_limits || limits != NULL) && read_envoy(&config.envoy, config.region_count, &notes, &envoy, &problem);
    if (is_valid && is_json) {
        print_node_json(&config, limits, &notes);
    } else if (is_valid) {
        print_node(&config, path, limits, envoy, &notes);
    } else {
        hr_own_machine_explain(&machine, &problem);
    }
    hr_limits_file_free(limits);
    return is_valid ? HR_EXIT_DONE : hr_cmd_fail(&problem);
}

/* The file is read once more by the reader of its kind, which is short work beside a person's reading of the answer. */
static int check(const char *path, bool is_json)
{
    char inside[PATH_MAX];
    (void)snprintf(inside, sizeof(inside), "%s%snode.yaml", path, path[strlen(path) - 1] == '/' ? "" : "/");
    if (access(inside, F_OK) == 0 && !is_envoy_config(inside)) {
        return check_node(inside, is_json);
    }
    if (is_envoy_config(path)) {
        return check_envoy(path, is_json);
    }
    struct hr_problem problem;
    struct hr_doc *doc = hr_env_doc_load_unexpanded(path, &problem);
    if (doc == NULL) {
        return hr_cmd_fail(&problem);
    }
    bool is_node = hr_doc_is_node_config(doc);
    hr_doc_free(doc);
    return is_node ? check_node(path, is_json) : check_limits(path, is_json);
}

int hr_cmd_config(int argc, char **argv)
{
    bool is_json = false;
    const struct hr_option options[] = {
        {"json", NULL,
         "print the answer as JSON: {\"ok\":true,\"kind\":\"limits\",\"limits\":N}, or "
         "{\"ok\":true,\"kind\":\"node\",\"node\":NAME,\"region\":NAME,\"limits\":N}, with "
         "\"paths\":[{\"limit\":NAME,\"fast\":BOOL,\"hot\":BOOL}...], \"tip\":TEXT, and "
         "\"notes\":[TEXT...] for settings that are valid but probably unintended",
         .flag = &is_json},
        {0},
    };
    const struct hr_operands operands = hr_options_parse(argc, argv, &help, options, NULL);
    if (operands.count == 0 || strcmp(operands.at[0], "check") != 0) {
        return hr_cmd_usage("expected config check FILE");
    }
    if (operands.count != 2) {
        return hr_cmd_usage(operands.count < 2 ? "no file was given" : "one file at a time");
    }
    if (operands.at[1][0] == '\0') {
        return hr_cmd_usage("the name of the file is empty");
    }
    return check(operands.at[1], is_json);
}
