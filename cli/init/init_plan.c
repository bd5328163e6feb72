#include "cli/init/init_plan.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <dirent.h>
#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>

#include "base/minmax.h"
#include "cli/init/init_settings.h"
#include "gossip/transport/resolver.h"
#include "limiter/policy/limit.h"
#include "node/admin/admin.h"
#include "node/config/doc/env_doc.h"
#include "node/text/file_bytes.h"

#define FIRST_PORT_DEFAULT "7400"

bool hr_init_host_parse(struct hr_span text, struct hr_address *ret_address)
{
    char full[HR_ADDRESS_TEXT_BYTES + sizeof("[]:" FIRST_PORT_DEFAULT)];
    struct in6_addr six;
    bool is_bare_six = memchr(text.at, ':', text.bytes) != NULL && text.at[0] != '[';
    if (text.bytes >= HR_ADDRESS_TEXT_BYTES) {
        return false;
    }
    (void)snprintf(full, sizeof(full), is_bare_six ? "[%.*s]:" FIRST_PORT_DEFAULT : "%.*s:" FIRST_PORT_DEFAULT,
                   (int)text.bytes, text.at);
    if (hr_address_parse(text, ret_address) != HR_OK && hr_address_parse(hr_span_of(full), ret_address) != HR_OK) {
        return false;
    }
    /* One spelling for each host lets them be compared, and a name in a certificate has no final dot. */
    char *host = ret_address->host;
    if (inet_pton(AF_INET6, host, &six) == 1) {
        (void)inet_ntop(AF_INET6, &six, host, sizeof(ret_address->host));
    } else if (host[strlen(host) - 1] == '.') {
        host[strlen(host) - 1] = '\0';
    }
    for (char *at = host; *at != '\0'; at++) {
        *at = (char)tolower((unsigned char)*at);
    }
    bool is_range =
        host[strspn(host, "0123456789.-")] == '\0' && strchr(host, '.') != NULL && strchr(host, '-') != NULL;
    return !is_range && ret_address->port > 0 && ret_address->port <= UINT16_MAX - HR_INIT_REDIS;
}

/* plan->region_count if there is no such region. */
static uint32_t find_region(const struct hr_init_plan *plan, struct hr_span name)
{
    uint32_t i = 0;
    while (i < plan->region_count && !hr_span_equal(hr_span_of(plan->regions[i].name), name)) {
        i++;
    }
    return i;
}

uint32_t hr_init_plan_count(const struct hr_init_plan *plan, const struct hr_region_config *region, uint32_t node_count)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < node_count; i++) {
        count += &plan->regions[plan->nodes[i].region] == region;
    }
    return count;
}

/* The nodes that exist */

static bool has_regions_of(const struct hr_init_plan *plan, const struct hr_node_config *config)
{
    bool is_same = config->region_count == plan->region_count;
    for (uint32_t i = 0; i < config->region_count && is_same; i++) {
        uint32_t k = find_region(plan, hr_span_of(config->regions[i].name));
        is_same = k < plan->region_count && plan->regions[k].weight == config->regions[i].weight;
    }
    return is_same;
}

/* New nodes get the options that the first was written with, unless others are given. */
static void take_options(struct hr_init_plan *plan, const struct hr_node_config *first, const char *path)
{
    size_t folder_bytes = (size_t)(strrchr(path, '/') + 1 - path); /* the loader puts it before a relative path */
    (void)snprintf(plan->old_data, sizeof(plan->old_data), "%s",
                   first->data + (strncmp(first->data, path, folder_bytes) == 0 ? folder_bytes : 0));
    if (plan->data == NULL) {
        plan->data = plan->old_data;
    }
    if (!plan->has_layout) {
        plan->layout = first->layout;
    }
    if (plan->listen.host[0] == '\0' && strcmp(first->listen.rpc.host, "::") == 0 &&
        strchr(first->advertise.rpc.host, ':') == NULL) {
        plan->listen = first->listen.rpc;
    }
}

/* The playbook gives all nodes the `regions` of the shared node file. False: those do not fit this node. */
static bool take_shared_regions(const struct hr_doc *shared, struct hr_node_config *config, struct hr_problem *problem)
{
    static struct hr_node_config merged;
    struct hr_file_bytes text = {NULL, 0};
    const hr_doc_node regions = shared == NULL ? 0 : hr_doc_find(shared, hr_doc_root(shared), HR_SPAN("regions"));
    if (regions == 0) {
        return true;
    }
    FILE *out = open_memstream(&text.at, &text.bytes);
    if (out != NULL) {
        (void)fprintf(out, "node: {name: n, region: \"%s\", data: d}\nregions: ", config->region);
        hr_init_settings_print_value(shared, regions, out);
    }
    bool is_read = out != NULL && fclose(out) == 0
                       ? hr_node_config_parse((struct hr_span){text.at, text.bytes}, "", &merged, problem)
                       : hr_problem_set(problem, "", "not enough memory to read the file");
    free(text.at);
    if (!is_read) {
        hr_doc_where(shared, regions, problem);
        return false;
    }
    config->region_count = merged.region_count;
    memcpy(config->regions, merged.regions, sizeof(config->regions));
    return true;
}

/* The file may be absent or have only comments; then *ret_shared is NULL. */
static bool load_shared(const struct hr_init_plan *plan, struct hr_doc **ret_shared, struct hr_problem *problem)
{
    char path[PATH_MAX];
    (void)snprintf(path, sizeof(path), "%s/shared/node.yaml", plan->folder);
    *ret_shared = NULL;
    FILE *file = fopen(path, "re");
    if (file == NULL) {
        return errno == ENOENT || hr_problem_errno(problem, path, "cannot open the file");
    }
    bool has_keys = false, is_comment = false;
    for (int c; !has_keys && (c = fgetc(file)) != EOF;) {
        is_comment = c == '#' || (is_comment && c != '\n' && c != '\r');
        has_keys = c == ':' && !is_comment;
    }
    (void)fclose(file);
    if (has_keys) {
        *ret_shared = hr_env_doc_load_unexpanded(path, problem);
    }
    return !has_keys || *ret_shared != NULL;
}

static int load_node(struct hr_init_plan *plan, const struct hr_doc *shared, const char *folder_name)
{
    static struct hr_node_config config;
    struct hr_problem problem;
    char path[PATH_MAX];
    (void)snprintf(path, sizeof(path), "%s/nodes/%s/node.yaml", plan->folder, folder_name);
    if (!hr_node_config_load(path, &config, &problem) || !take_shared_regions(shared, &config, &problem)) {
        return hr_cmd_fail(&problem);
    }
    if (plan->node_count == 0) {
        memcpy(plan->cluster, config.cluster, sizeof(plan->cluster));
        memcpy(plan->regions, config.regions, sizeof(plan->regions));
        plan->region_count = plan->old_region_count = config.region_count;
        take_options(plan, &config, path);
    } else if (!has_regions_of(plan, &config)) {
        hr_problem_what(&problem, "%s and %s differ in \"regions\"; give all node files the line that the cluster runs",
                        plan->nodes[0].name, config.name);
        hr_problem_where(&problem, "%s", path);
        return hr_cmd_fail(&problem);
    }
    struct hr_init_node *node = &plan->nodes[plan->node_count];
    *node = (struct hr_init_node){.region = find_region(plan, hr_span_of(config.region)),
                                  .layout = config.layout,
                                  .rpc = config.advertise.rpc,
                                  .gossip = config.advertise.gossip};
    memcpy(node->name, config.name, sizeof(node->name));
    node->listen = config.listen;
    node->has_host = config.host[0] != '\0';
    node->settings = hr_env_doc_load_unexpanded(path, &problem);
    plan->old_node_count = ++plan->node_count;
    return node->settings != NULL ? HR_EXIT_DONE : hr_cmd_fail(&problem);
}

/* A file, such as an archive of a node's folder, is no node. */
static int may_be_node(const struct dirent *entry)
{
    return entry->d_name[0] != '.' && entry->d_type != DT_REG;
}

int hr_init_plan_load(struct hr_init_plan *plan)
{
    char path[PATH_MAX];
    struct dirent **entries = NULL;
    (void)snprintf(path, sizeof(path), "%s/nodes", plan->folder);
    int count = scandir(path, &entries, may_be_node, versionsort), status = HR_EXIT_DONE;
    if (count < 0) {
        return hr_cmd_fail_errno("expected the folder that init wrote", path);
    }
    struct hr_doc *shared = NULL;
    struct hr_problem problem;
    if (!load_shared(plan, &shared, &problem)) {
        status = hr_cmd_fail(&problem);
    }
    for (int i = 0; i < count; i++) {
        if (status == HR_EXIT_DONE && i < HR_INIT_NODES_MAX) {
            status = load_node(plan, shared, entries[i]->d_name);
        }
        free(entries[i]);
    }
    free(entries);
    hr_doc_free(shared);
    return count > 0 ? status : hr_cmd_usage("expected a node's folder in %s", path);
}

void hr_init_plan_deinit(struct hr_init_plan *plan)
{
    for (uint32_t i = 0; i < plan->old_node_count; i++) {
        hr_doc_free(plan->nodes[i].settings);
    }
}

bool hr_init_plan_config(const struct hr_init_plan *plan, const struct hr_init_node *node,
                         struct hr_node_config *ret_config, struct hr_problem *ret_problem)
{
    struct hr_doc *shared = NULL;
    if (!load_shared(plan, &shared, ret_problem)) {
        return false;
    }
    struct hr_file_bytes text = {NULL, 0};
    FILE *out = open_memstream(&text.at, &text.bytes);
    if (out != NULL) {
        hr_init_settings_print_merged(node->settings, shared, out);
    }
    hr_doc_free(shared);

    char path[PATH_MAX];
    (void)snprintf(path, sizeof(path), "%s/nodes/%s/node.yaml", plan->folder, node->name);
    const bool is_read =
        out != NULL && fclose(out) == 0
            ? hr_node_config_parse((struct hr_span){text.at, text.bytes}, path, ret_config, ret_problem)
            : hr_problem_set(ret_problem, "", "not enough memory to read the file");
    free(text.at);
    if (!is_read) { /* the node's own file was valid */
        hr_problem_where(ret_problem, "%s/shared/node.yaml", plan->folder);
    }
    return is_read;
}

const struct hr_init_node *hr_init_plan_model(const struct hr_init_plan *plan, const struct hr_init_node *node)
{
    for (uint32_t i = 0; i < plan->old_node_count; i++) {
        if (plan->nodes[i].region == node->region) {
            return &plan->nodes[i];
        }
    }
    return plan->old_node_count > 0 ? &plan->nodes[0] : NULL;
}

/* New nodes */

static int add_region(struct hr_init_plan *plan, struct hr_span name, uint32_t *ret_region)
{
    *ret_region = find_region(plan, name);
    if (*ret_region < plan->region_count) {
        return HR_EXIT_DONE;
    }
    if (!hr_node_name_is_valid(name) || name.bytes > HR_CONFIG_NAME_BYTES_MAX - 4) {
        return hr_cmd_usage("a region's name must be 1 to %d of a-z, 0-9 and -, not \"%.*s\"",
                            HR_CONFIG_NAME_BYTES_MAX - 4, (int)name.bytes, name.at);
    }
    if (plan->region_count == HR_REGIONS_MAX) {
        return hr_cmd_usage("a cluster has at most %d regions", HR_REGIONS_MAX);
    }
    struct hr_region_config *region = &plan->regions[plan->region_count++];
    (void)snprintf(region->name, sizeof(region->name), "%.*s", (int)name.bytes, name.at);
    region->weight = plan->old_node_count == 0; /* a region joins a running cluster with weight 0 */
    return HR_EXIT_DONE;
}

/* A gap in the numbers is not filled, because that node may still run. */
static unsigned next_number(const struct hr_init_plan *plan, const char *region)
{
    uint64_t highest = 0, number = 0;
    size_t bytes = strlen(region);
    for (uint32_t i = 0; i < plan->node_count; i++) {
        const char *name = plan->nodes[i].name;
        if (strncmp(name, region, bytes) == 0 && name[bytes] == '-' &&
            hr_option_number(name + bytes + 1, 1, 998, &number)) {
            highest = hr_max(highest, number);
        }
    }
    return (unsigned)highest + 1;
}

const char *hr_init_host_without_localhost(const char *host)
{
    return strcmp(host, "localhost") == 0 ? "127.0.0.1" : host;
}

static int check_against(const struct hr_init_plan *plan, const struct hr_init_node *node,
                         const struct hr_init_node *other)
{
    const char *host = node->rpc.host;
    if (strcmp(node->name, other->name) == 0) {
        return hr_cmd_usage("there is a node %s already; to replace it, move its folder out of %s/nodes first",
                            node->name, plan->folder);
    }
    bool is_same_host =
        strcasecmp(hr_init_host_without_localhost(host), hr_init_host_without_localhost(other->rpc.host)) == 0;
    if (!is_same_host && other >= plan->nodes + plan->old_node_count && plan->listen.host[0] != '\0' &&
        !hr_address_is_wildcard(&plan->listen)) {
        return hr_cmd_usage("%s and %s cannot both listen on %s", other->rpc.host, host, plan->listen.host);
    }
    if (is_same_host && abs(node->rpc.port - other->rpc.port) <= HR_INIT_API) {
        return hr_cmd_usage(
            "%s has the node %s already; a second one there needs HOST:PORT, with four ports of its own", host,
            other->name);
    }
    if (hr_address_is_loopback(&node->rpc) != hr_address_is_loopback(&other->rpc)) {
        return hr_cmd_usage("%s and %s cannot reach each other: only one is a loopback address", other->rpc.host, host);
    }
    return HR_EXIT_DONE;
}

static int add_node(struct hr_init_plan *plan, uint32_t region, struct hr_span host, const char *name)
{
    struct hr_init_node node = {.region = region};
    const char *region_name = plan->regions[region].name;
    if (!hr_init_host_parse(host, &node.rpc) || hr_address_is_wildcard(&node.rpc)) {
        return hr_cmd_usage("a host must be the name or IP address that others reach it by, with or without :PORT, "
                            "not \"%.*s\"",
                            (int)host.bytes, host.at);
    }
    if (plan->node_count == HR_INIT_NODES_MAX) {
        return hr_cmd_usage("init writes clusters of at most %d nodes", HR_INIT_NODES_MAX);
    }
    node.layout = plan->layout;
    for (uint32_t i = 0; i < plan->old_node_count; i++) {
        if (plan->nodes[i].region == region) {
            node.layout = plan->nodes[i].layout;
        }
    }
    if (plan->has_layout && node.layout != plan->layout) {
        return hr_cmd_usage("%s has the layout %s, and so must its new nodes", region_name,
                            hr_layout_name(node.layout));
    }
    node.gossip = node.rpc;
    node.gossip.port += HR_INIT_GOSSIP;
    if (name != NULL) {
        (void)snprintf(node.name, sizeof(node.name), "%s", name);
    } else {
        (void)snprintf(node.name, sizeof(node.name), "%.60s-%u", region_name, next_number(plan, region_name) % 1000);
    }
    int status = HR_EXIT_DONE;
    for (uint32_t i = 0; i < plan->node_count && status == HR_EXIT_DONE; i++) {
        status = check_against(plan, &node, &plan->nodes[i]);
    }
    plan->nodes[plan->node_count++] = node;
    return status;
}

/* An operand without REGION= continues the one before it, as when a space follows a comma. */
static int add_operand(struct hr_init_plan *plan, const char *text, const char *name, uint32_t *region)
{
    const char *equals = strchr(text, '=');
    int status = HR_EXIT_DONE;
    if (equals != NULL) {
        status = add_region(plan, (struct hr_span){text, (size_t)(equals - text)}, region);
        text = equals + 1;
    }
    if (*region == UINT32_MAX || text[strspn(text, ", \t\r\n")] == '\0') {
        return status != HR_EXIT_DONE ? status : hr_cmd_usage("expected REGION=HOST,..., such as eu=10.0.1.1,10.0.1.2");
    }
    while (status == HR_EXIT_DONE && *(text += strspn(text, ", \t\r\n")) != '\0') {
        const struct hr_span host = {text, strcspn(text, ", \t\r\n")};
        status = add_node(plan, *region, host, name);
        text += host.bytes;
        if (status == HR_EXIT_DONE && name != NULL && text[strspn(text, ", \t\r\n")] != '\0') {
            return hr_cmd_usage("--as names one node, so it takes one host");
        }
    }
    return status;
}

static void note_ipv6_names(struct hr_init_plan *plan)
{
    for (uint32_t i = plan->old_node_count; i < plan->node_count; i++) {
        plan->nodes[i].has_ipv6_name = hr_name_is_ipv6_only(plan->nodes[i].rpc.host);
    }
}

int hr_init_plan_add(struct hr_init_plan *plan, struct hr_operands operands, const char *name)
{
    uint32_t region = UINT32_MAX;
    int status =
        name != NULL && operands.count > 1 ? hr_cmd_usage("--as names one node, so it takes one host") : HR_EXIT_DONE;
    for (uint32_t i = 0; i < operands.count && status == HR_EXIT_DONE; i++) {
        status = add_operand(plan, operands.at[i], name, &region);
    }
    if (status == HR_EXIT_DONE && plan->listen.host[0] == '\0') {
        note_ipv6_names(plan); /* starts all lookups at once */
        hr_resolver_wait();
        note_ipv6_names(plan);
    }
    return status;
}
