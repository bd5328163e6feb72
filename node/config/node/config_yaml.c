#include "node/config/node/config_yaml.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/hash.h"
#include "base/minmax.h"
#include "limiter/policy/amount_text.h"
#include "limiter/policy/limit.h"
#include "node/config/doc/env_doc.h"

#define MIB (UINT64_C(1) << 20)
#define GIB (UINT64_C(1) << 30)
#define RPC_PORT_DEFAULT 7400
#define RESERVES_DEFAULT_MIN 64000U

/* --- keys that have their own readers --- */

static bool read_name(const struct hr_config_value *value)
{
    struct hr_span text;
    return hr_config_text(value, &text) &&
           (hr_node_name_is_valid(text) || hr_config_must_be(value, "1 to 64 of a-z, 0-9 and \"-\"")) &&
           hr_config_copy(value->member, text);
}

/* A host has the alphabet of an attribute's name, and the length of a DNS name. */
static bool is_host(struct hr_span text)
{
    bool is_valid = text.bytes >= 1 && text.bytes <= HR_HOST_BYTES_MAX;
    for (size_t i = 0; is_valid && i < text.bytes; i++) {
        is_valid = hr_attribute_name_is_valid((struct hr_span){text.at + i, 1});
    }
    return is_valid;
}

/* Nodes only compare hosts, and gossip has room for 64 bytes. So a longer one becomes its start and a hash. */
static bool read_host(const struct hr_config_value *value)
{
    struct hr_span text;
    if (!hr_config_text(value, &text)) {
        return false;
    }
    if (!is_host(text)) {
        return hr_config_must_be(value, "1 to 253 of letters, 0-9, \"_\", \".\" and \"-\"");
    }
    if (text.bytes <= HR_HOST_NAME_BYTES_MAX) {
        return hr_config_copy(value->member, text);
    }
    (void)snprintf(value->member, HR_HOST_NAME_BYTES_MAX + 1, "%.47s-%016" PRIx64, text.at,
                   hr_plain_hash(text.at, text.bytes, 0));
    return true;
}

static bool read_workers(const struct hr_config_value *value)
{
    struct hr_span text;
    uint64_t workers = 0;
    if (!hr_config_text(value, &text)) {
        return false;
    }
    if (hr_span_equal(text, HR_SPAN("auto"))) {
        *(uint32_t *)value->member = 0;
        return true;
    }
    return hr_amount_parse(text, &workers) == HR_E_INVALID ? hr_config_must_be(value, "auto or a whole number")
                                                           : hr_config_read_amount(value);
}

static bool read_duration_or_zero(const struct hr_config_value *value)
{
    const struct hr_span text = hr_doc_text(value->doc, value->node);
    return hr_span_equal(text, HR_SPAN("0")) || hr_span_equal(text, HR_SPAN("0s")) ||
           hr_span_equal(text, HR_SPAN("0ms")) || hr_config_read_duration(value);
}

/* The row's `min` is the lowest port: 1 for an address that others connect to. */
static bool read_endpoint(const struct hr_config_value *value,
                          enum hr_err (*parse)(struct hr_span, struct hr_address *), const char *form)
{
    struct hr_address *address = value->member;
    struct hr_span text;
    if (!hr_config_text(value, &text)) {
        return false;
    }
    enum hr_err err = parse(text, address);
    if (err != HR_OK) {
        return hr_config_must_be(value, err == HR_E_RANGE ? "an address with a port from 0 to 65535" : form);
    }
    return address->port >= value->key->min || hr_config_must_be(value, "an address with a port from 1 to 65535");
}

static bool read_address(const struct hr_config_value *value)
{
    return read_endpoint(value, hr_address_parse, "HOST:PORT, as 127.0.0.1:7400 or [::1]:7400");
}

static bool read_url(const struct hr_config_value *value)
{
    return read_endpoint(value, hr_address_parse_url, "tcp://HOST:PORT, as tcp://10.0.0.1:7401 or tcp://[::1]:7401");
}

static bool read_join(const struct hr_config_value *entry)
{
    struct hr_node_config *config = entry->member;
    struct hr_config_value address = *entry;
    address.member = &config->joins[config->join_count++];
    return read_url(&address);
}

static bool read_joins(const struct hr_config_value *list)
{
    const uint32_t count = hr_doc_count(list->doc, list->node);
    return hr_doc_expect(list->doc, list->node, HR_DOC_LIST, list->what, list->problem) &&
           (count <= HR_JOINS_MAX ||
            HR_CONFIG_FAULT(list, "cluster.join has at most %d addresses, not %u", HR_JOINS_MAX, count)) &&
           hr_config_read_each(list, "an address of cluster.join", read_join);
}

static bool read_auth_key_file(const struct hr_config_value *entry)
{
    struct hr_node_config *config = entry->member;
    struct hr_config_value path = *entry;
    path.member = config->auth_key_files[config->auth_key_count++];
    return hr_config_read_path(&path);
}

static bool read_auth_key_files(const struct hr_config_value *list)
{
    const uint32_t count = hr_doc_count(list->doc, list->node);
    return hr_doc_expect(list->doc, list->node, HR_DOC_LIST, list->what, list->problem) &&
           ((count >= 1 && count <= HR_AUTH_KEYS_MAX) ||
            HR_CONFIG_FAULT(list, "cluster.auth_key_files has one or two files, not %u", count)) &&
           hr_config_read_each(list, "a file of cluster.auth_key_files", read_auth_key_file);
}

static bool has_region(const struct hr_node_config *config, const char *name)
{
    for (uint32_t i = 0; i < config->region_count; i++) {
        if (strcmp(config->regions[i].name, name) == 0) {
            return true;
        }
    }
    return false;
}

static const struct hr_config_key region_keys[] = {
    {"weight", HR_KEY_MEMBER(struct hr_region_config, weight), HR_KEY_AMOUNT(0, HR_WEIGHT_MAX), .preset = 1},
    {0},
};

static bool read_region(const struct hr_config_value *regions, hr_doc_node key)
{
    struct hr_node_config *config = regions->member;
    struct hr_region_config *region = &config->regions[config->region_count];
    struct hr_config_value name = hr_config_part(regions, key, "a region's name");
    struct hr_config_value map = hr_config_part(regions, hr_doc_value(regions->doc, key), "a region");
    name.member = region->name;
    map.member = region;
    if (!read_name(&name)) {
        return false;
    }
    if (has_region(config, region->name)) {
        return HR_CONFIG_FAULT(&name, "the region \"%s\" is given twice", region->name);
    }
    config->region_count++;
    hr_config_set_defaults(region_keys, region);
    return hr_config_read_keys(&map, region_keys, NULL);
}

/* A region that is being added or removed has the weight 0. */
static bool read_regions(const struct hr_config_value *map)
{
    const struct hr_node_config *config = map->member;
    const uint32_t count = hr_doc_count(map->doc, map->node);
    bool has_weight = false;
    if (!hr_doc_expect(map->doc, map->node, HR_DOC_MAP, map->what, map->problem)) {
        return false;
    }
    if (count < 1 || count > HR_REGIONS_MAX) {
        return HR_CONFIG_FAULT(map, "regions must have 1 to %u entries, not %u", HR_REGIONS_MAX, count);
    }
    for (hr_doc_node key = hr_doc_first(map->doc, map->node); key != 0; key = hr_doc_next(map->doc, key)) {
        if (!read_region(map, key)) {
            return false;
        }
        has_weight |= config->regions[config->region_count - 1].weight > 0;
    }
    if (!has_weight) {
        return HR_CONFIG_FAULT(map, "regions must have one whose weight is above 0");
    }
    return has_region(config, config->region) ||
           HR_CONFIG_FAULT(map, "regions must have this node's own region, \"%s\"", config->region);
}

/* --- the keys --- */

#define AT(member) HR_KEY_MEMBER(struct hr_node_config, member)

static const struct hr_config_key node_keys[] = {
    {"name", AT(name), .read = read_name, .is_required = true},
    {"region", AT(region), .read = read_name, .is_required = true},
    {"data", AT(data), HR_KEY_PATH, .is_required = true},
    {"workers", AT(workers), .read = read_workers, .min = 1, .max = HR_WORKERS_MAX, .preset = 1},
    {"host", AT(host), .read = read_host},
    {"weight", AT(weight), HR_KEY_AMOUNT(1, HR_WEIGHT_MAX), .preset = 1},
    {"shutdown_delay", AT(shutdown_delay_ns), .read = read_duration_or_zero, .max = 300 * HR_NS_PER_S,
     .range = "from 0s to 5m"},
    {"watch", AT(watch), HR_KEY_BOOL},
    {0},
};

static const struct hr_config_key listen_keys[] = {
    {"rpc", AT(listen.rpc), .read = read_address},
    {"gossip", AT(listen.gossip), .read = read_url},
    {"http", AT(listen.http), .read = read_address},
    {"api", AT(listen.api), .read = read_address},
    {"grpc", AT(listen.grpc), .read = read_address},
    {"redis", AT(listen.redis), .read = read_address},
    {0},
};

static const struct hr_config_key advertise_keys[] = {
    {"rpc", AT(advertise.rpc), .read = read_address, .min = 1},
    {"gossip", AT(advertise.gossip), .read = read_url, .min = 1, .needs = "listen.gossip"},
    {0},
};

static const char *const tls_modes[] = {"accept", "prefer", "require"};
static const struct hr_config_key cluster_tls_keys[] = {
    {"mode", AT(tls_mode), HR_KEY_CHOICE(tls_modes), .min = HR_CLUSTER_TLS_ACCEPT, .is_listed_last = true},
    {"ca", AT(tls.ca), HR_KEY_PATH, .is_required = true},
    {"certificate", AT(tls.certificate), HR_KEY_PATH, .is_required = true},
    {"key", AT(tls.key), HR_KEY_PATH, .is_required = true},
    {0},
};

static const char *const layouts[] = {HR_LAYOUT_NAMES};
static const struct hr_config_key cluster_keys[] = {
    {"name", AT(cluster), .read = read_name},
    {"join", .read = read_joins, .min = 1},
    {"secret_file", AT(secret_file), HR_KEY_PATH},
    {"auth_key_files", .read = read_auth_key_files, .is_listed_last = true},
    {"abandon_secret", AT(abandoned_secret), .read = read_name, .is_listed_last = true},
    {"tls", HR_KEY_SECTION(cluster_tls_keys)},
    {"call_deadline", AT(call_deadline_ns), HR_KEY_DURATION(10 * HR_NS_PER_S, "from 1ms to 10s"),
     .preset = 20 * HR_NS_PER_MS},
    {"bootstrap_expect", AT(bootstrap_expect), HR_KEY_AMOUNT(1, HR_JOINS_MAX)},
    {"layout", AT(layout), HR_KEY_CHOICE(layouts), .is_listed_last = true},
    {"direct_gossip", AT(direct_gossip), HR_KEY_BOOL, .is_listed_last = true},
    {0},
};

static const struct hr_config_key memory_keys[] = {
    {"counters", AT(counters_max), HR_KEY_AMOUNT(1000, 1000000000), .preset = 1000000},
    {"leases", AT(leases_max), HR_KEY_AMOUNT(1000, 1000000000), .preset = 64000},
    {"log_blocks", AT(log_blocks_max), HR_KEY_AMOUNT(1000, 1000000000), .preset = 64000},
    {"reserved", AT(reserves_max), HR_KEY_AMOUNT(1000, 1000000000)},
    {"replies", AT(replies_max), HR_KEY_AMOUNT(1000, 1000000000), .preset = 256000},
    {"global", AT(global_max), HR_KEY_AMOUNT(1000, 65536), .preset = 4096},
    {0},
};

static const struct hr_config_key storage_keys[] = {
    {"flush_interval", AT(flush_interval_ns), HR_KEY_DURATION(60 * HR_NS_PER_S, "from 1ms to 60s"),
     .preset = 100 * HR_NS_PER_MS},
    {"map_max", AT(map_bytes_max), HR_KEY_AMOUNT(16 * MIB, 16384 * GIB), .preset = 64 * GIB},
    {0},
};

static const struct hr_config_key rpc_keys[] = {
    {"connections", AT(connections_max), HR_KEY_AMOUNT(1, 1000000), .preset = 16384},
    {"in_flight", AT(in_flight_max), HR_KEY_AMOUNT(1, 65536), .preset = 4096},
    {"partial_max", AT(partial_bytes_max), HR_KEY_AMOUNT(4 * MIB, 1024 * GIB), .preset = 256 * MIB},
    {"placement", AT(shows_placement), HR_KEY_BOOL, .preset = true},
    {"remember_denials", AT(remembers_denials), HR_KEY_BOOL, .preset = true},
    {0},
};

static const struct hr_config_key door_tls_keys[] = {
    {"certificate", HR_KEY_MEMBER(struct hr_tls_config, certificate), HR_KEY_PATH, .is_required = true},
    {"key", HR_KEY_MEMBER(struct hr_tls_config, key), HR_KEY_PATH, .is_required = true},
    {"client_ca", HR_KEY_MEMBER(struct hr_tls_config, ca), HR_KEY_PATH},
    {0},
};

/* In the order of enum hr_door. */
static const struct hr_config_key door_keys[HR_DOOR_COUNT + 1] = {
    {"rpc", AT(door_tls[HR_DOOR_RPC]), HR_KEY_SECTION(door_tls_keys)},
    {"http", AT(door_tls[HR_DOOR_OPERATOR]), HR_KEY_SECTION(door_tls_keys), .needs = "listen.http"},
    {"api", AT(door_tls[HR_DOOR_API]), HR_KEY_SECTION(door_tls_keys), .needs = "listen.api"},
    {"grpc", AT(door_tls[HR_DOOR_GRPC]), HR_KEY_SECTION(door_tls_keys), .needs = "listen.grpc"},
    {"redis", AT(door_tls[HR_DOOR_REDIS]), HR_KEY_SECTION(door_tls_keys), .needs = "listen.redis"},
    {0},
};

static const struct hr_config_key auth_keys[] = {
    {"tokens_file", AT(tokens_file), HR_KEY_PATH, .is_required = true},
    {0},
};

static const char *const log_formats[] = {[HR_LOG_LOGFMT] = "logfmt", [HR_LOG_JSON] = "json"};
static const char *const log_levels[] = {
    [HR_LOG_DEBUG] = "debug", [HR_LOG_INFO] = "info", [HR_LOG_WARN] = "warn", [HR_LOG_ERROR] = "error"};
static const struct hr_config_key log_keys[] = {
    {"format", AT(log_format), HR_KEY_CHOICE(log_formats), .preset = HR_LOG_LOGFMT},
    {"level", AT(log_level_min), HR_KEY_CHOICE(log_levels), .preset = HR_LOG_INFO},
    {0},
};

static const struct hr_config_key file_keys[] = {
    {"node", HR_KEY_SECTION(node_keys), .is_required = true},
    {"listen", HR_KEY_SECTION(listen_keys)},
    {"advertise", HR_KEY_SECTION(advertise_keys)},
    {"cluster", HR_KEY_SECTION(cluster_keys)},
    {"regions", .read = read_regions},
    {"limits", AT(limits), HR_KEY_PATH},
    {"memory", HR_KEY_SECTION(memory_keys)},
    {"storage", HR_KEY_SECTION(storage_keys)},
    {"rpc", HR_KEY_SECTION(rpc_keys)},
    {"api", AT(api), HR_KEY_SECTION(hr_api_keys)},
    {"envoy", AT(envoy), HR_KEY_SECTION(hr_envoy_keys)},
    {"tls", HR_KEY_SECTION(door_keys)},
    {"auth", HR_KEY_SECTION(auth_keys)},
    {"log", HR_KEY_SECTION(log_keys)},
    {"safe_attributes", AT(safe_attributes), HR_KEY_LIST("a name in safe_attributes", hr_safe_attribute_read)},
    {"audit", AT(audit), .read = hr_audit_config_read},
    {"metrics", HR_KEY_SECTION(hr_metrics_keys)},
    {"chaos", AT(chaos), HR_KEY_BOOL},
    {0},
};

const char *hr_door_name(enum hr_door door)
{
    return door_keys[door].name;
}

const struct hr_address *hr_door_address(const struct hr_node_config *config, enum hr_door door)
{
    const struct hr_endpoints *listen = &config->listen;
    const struct hr_address *const addresses[HR_DOOR_COUNT] = {&listen->rpc, &listen->http, &listen->api, &listen->grpc,
                                                               &listen->redis};
    return addresses[door];
}

/* --- the file --- */

static void fill_defaults(struct hr_node_config *config)
{
    *config = (struct hr_node_config){.listen.rpc = {"127.0.0.1", RPC_PORT_DEFAULT}, .cluster = "headroom"};
    hr_config_set_defaults(file_keys, config);
    hr_api_config_init(&config->api);
    hr_envoy_config_init(&config->envoy);
    hr_audit_config_init(&config->audit);
}

/* What follows from other values, where nothing was given. */
static void fill_derived(struct hr_node_config *config)
{
    if (config->advertise.rpc.host[0] == '\0') {
        config->advertise.rpc = config->listen.rpc;
    }
    if (config->advertise.gossip.host[0] == '\0') {
        config->advertise.gossip = config->listen.gossip;
    }
    if (config->reserves_max == 0) { /* any counter may be a strict cap's, and those are reserved */
        config->reserves_max = hr_max(config->counters_max, RESERVES_DEFAULT_MIN);
    }
    if (config->region_count == 0) {
        config->region_count = 1;
        config->regions[0].weight = 1;
        memcpy(config->regions[0].name, config->region, sizeof(config->region));
    }
}

/* A node with listen.gossip needs the cluster's secret. A node without it can neither join nor use cluster.tls. */
static bool check_cluster(const struct hr_config_value *file)
{
    const struct hr_node_config *config = file->member;
    const struct hr_doc *doc = file->doc;
    if (config->listen.gossip.host[0] != '\0') {
        return config->secret_file[0] != '\0' ||
               hr_doc_fault(doc, hr_config_find(doc, "listen.gossip"), file->problem,
                            "listen.gossip needs cluster.secret_file: the nodes of a cluster share one secret");
    }
    if (config->join_count > 0) {
        return hr_doc_fault(doc, hr_config_find(doc, "cluster.join"), file->problem,
                            "cluster.join needs listen.gossip");
    }
    return config->tls_mode == HR_CLUSTER_TLS_OFF ||
           hr_doc_fault(doc, hr_config_find(doc, "cluster.tls"), file->problem, "cluster.tls needs listen.gossip");
}

static bool read_file(const struct hr_config_value *file)
{
    struct hr_node_config *config = file->member;
    fill_defaults(config);
    config->has_call_deadline = hr_config_find(file->doc, "cluster.call_deadline") != 0;
    config->tls_mode = hr_config_find(file->doc, "cluster.tls") != 0 ? HR_CLUSTER_TLS_REQUIRE : HR_CLUSTER_TLS_OFF;
    if (!hr_config_read_keys(file, file_keys, NULL)) {
        return false;
    }
    fill_derived(config);
    return check_cluster(file);
}

/* Takes the doc, which may be NULL. */
static bool from_doc(struct hr_doc *doc, const char *path, struct hr_node_config *ret_config,
                     struct hr_problem *ret_problem)
{
    if (doc == NULL) {
        return false;
    }
    struct hr_node_config config;
    bool is_read =
        read_file(&(struct hr_config_value){doc, path, ret_problem, hr_doc_root(doc), "a node file", NULL, &config});
    hr_doc_free(doc);
    if (is_read) {
        *ret_config = config;
    }
    return is_read;
}

bool hr_node_config_load(const char *path, struct hr_node_config *ret_config, struct hr_problem *ret_problem)
{
    return from_doc(hr_env_doc_load(path, ret_problem), path, ret_config, ret_problem);
}

bool hr_node_config_parse(struct hr_span text, const char *path, struct hr_node_config *ret_config,
                          struct hr_problem *ret_problem)
{
    return from_doc(hr_env_doc_parse(text, path, ret_problem), path, ret_config, ret_problem);
}

void hr_node_config_dev(struct hr_node_config *ret_config)
{
    fill_defaults(ret_config);
    memcpy(ret_config->name, "dev", sizeof("dev"));
    memcpy(ret_config->region, "local", sizeof("local"));
    ret_config->listen.http = (struct hr_address){.host = "127.0.0.1", .port = 0};
    fill_derived(ret_config);
}

bool hr_doc_is_node_config(const struct hr_doc *doc)
{
    for (const struct hr_config_key *key = file_keys; key->name != NULL; key++) {
        if (strcmp(key->name, "limits") != 0 && hr_config_find(doc, key->name) != 0) {
            return true;
        }
    }
    return false;
}

static bool has_remote_seed(const struct hr_node_config *config)
{
    for (uint32_t i = 0; i < config->join_count; i++) {
        if (!hr_address_is_loopback(&config->joins[i])) {
            return true;
        }
    }
    return false;
}

const char *hr_node_config_doubt(const struct hr_node_config *config)
{
    const struct hr_endpoints *listen = &config->listen, *advertise = &config->advertise;
    if (listen->gossip.host[0] == '\0') {
        return config->region_count > 1 || config->bootstrap_expect > 1
                   ? "regions or cluster.bootstrap_expect call for other nodes, but without listen.gossip this one is "
                     "alone"
                   : NULL;
    }
    if (hr_address_is_wildcard(&advertise->gossip) || hr_address_is_wildcard(&advertise->rpc)) {
        return "nodes on other machines cannot reach this one at 0.0.0.0 or ::; give its addresses in advertise";
    }
    if (hr_address_is_loopback(&advertise->gossip) && !has_remote_seed(config)) {
        return NULL; /* the cluster is on one machine */
    }
    if (hr_address_is_loopback(&listen->gossip) || hr_address_is_loopback(&advertise->gossip)) {
        return "gossip is on loopback, where nodes on other machines cannot reach it; set listen.gossip and "
               "advertise.gossip";
    }
    if (hr_address_is_loopback(&listen->rpc) || hr_address_is_loopback(&advertise->rpc)) {
        return "RPC is on loopback, where the region's other nodes cannot send requests and counters; set listen.rpc "
               "and advertise.rpc";
    }
    return NULL;
}

const char *hr_node_config_exposure(const struct hr_node_config *config)
{
    if (config->tokens_file[0] != '\0' || config->door_tls[HR_DOOR_RPC].ca[0] != '\0' ||
        hr_address_is_loopback(&config->listen.rpc)) {
        return NULL;
    }
    return "listen.rpc is not on loopback, and anyone who reaches it can change or delete limits; set auth.tokens_file";
}
