#include "node/config/node/config_yaml.h"

#include <stdio.h>
#include <string.h>

#include "limiter/policy/amount_text.h"
#include "limiter/policy/limit.h"
#include "node/config/doc/env_doc.h"

#define COUNT_OF(array) (uint32_t)(sizeof(array) / sizeof((array)[0]))

#define MIB (UINT64_C(1) << 20)
#define GIB (UINT64_C(1) << 30)
#define RPC_PORT_DEFAULT 7400
#define KEY_BYTES_MAX 32 /* of a key with its section, as tls.redis.certificate */

struct reader {
    struct hr_config_source in;
    struct hr_node_config *config;
    hr_doc_node join, gossip, tls; /* cluster.join, listen.gossip, cluster.tls; 0: not given */
};

enum section {
    SECTION_NODE,
    SECTION_LISTEN,
    SECTION_ADVERTISE,
    SECTION_CLUSTER,
    SECTION_REGIONS,
    SECTION_LIMITS,
    SECTION_MEMORY,
    SECTION_STORAGE,
    SECTION_RPC,
    SECTION_API,
    SECTION_ENVOY,
    SECTION_TLS,
    SECTION_AUTH,
    SECTION_LOG,
    SECTION_SAFE_ATTRIBUTES,
    SECTION_AUDIT,
    SECTION_METRICS, /* after the safe attributes */
    SECTION_CHAOS,
    SECTION_COUNT,
};

static const char *const section_names[SECTION_COUNT] = {
    "node", "listen", "advertise", "cluster", "regions", "limits",          "memory", "storage", "rpc",
    "api",  "envoy",  "tls",       "auth",    "log",     "safe_attributes", "audit",  "metrics", "chaos",
};

static const char *const door_names[HR_DOOR_COUNT] = {"rpc", "http", "api", "grpc", "redis"};

const char *hr_door_name(enum hr_door door)
{
    return door_names[door];
}

const struct hr_address *hr_door_address(const struct hr_node_config *config, enum hr_door door)
{
    const struct hr_endpoints *listen = &config->listen;
    const struct hr_address *const addresses[HR_DOOR_COUNT] = {&listen->rpc, &listen->http, &listen->api, &listen->grpc,
                                                               &listen->redis};
    return addresses[door];
}

/* Values. */

static bool need(struct reader *r, hr_doc_node map, hr_doc_node value, const char *map_name, const char *key)
{
    return value != 0 || hr_doc_fault(r->in.doc, map, r->in.problem, "%s needs \"%s\"", map_name, key);
}

static bool read_name(struct reader *r, hr_doc_node node, const char *what, char ret_name[HR_CONFIG_NAME_BYTES_MAX + 1])
{
    struct hr_span text;
    if (!hr_doc_scalar(r->in.doc, node, what, &text, r->in.problem)) {
        return false;
    }
    if (!hr_node_name_is_valid(text)) {
        return hr_config_fault_of_form(&r->in, node, what, "1 to 64 of a-z, 0-9 and \"-\"");
    }
    memcpy(ret_name, text.at, text.bytes);
    ret_name[text.bytes] = '\0';
    return true;
}

/* How one kind of address is written. */
struct address_form {
    enum hr_err (*parse)(struct hr_span text, struct hr_address *ret_address);
    const char *form;
};

static const struct address_form plain_form = {hr_address_parse, "HOST:PORT, as 127.0.0.1:7400 or [::1]:7400"};
static const struct address_form url_form = {hr_address_parse_url,
                                             "tcp://HOST:PORT, as tcp://10.0.0.1:7401 or tcp://[::1]:7401"};

static bool read_address(struct reader *r, hr_doc_node node, const char *what, const struct address_form *form,
                         struct hr_address *ret_address)
{
    struct hr_span text;
    if (!hr_doc_scalar(r->in.doc, node, what, &text, r->in.problem)) {
        return false;
    }
    enum hr_err err = form->parse(text, ret_address);
    if (err == HR_E_RANGE) {
        return hr_config_fault_of_form(&r->in, node, what, "an address with a port from 0 to 65535");
    }
    return err == HR_OK || hr_config_fault_of_form(&r->in, node, what, form->form);
}

/* An address that others connect to. */
static bool read_reachable(struct reader *r, hr_doc_node node, const char *what, const struct address_form *form,
                           struct hr_address *ret_address)
{
    return read_address(r, node, what, form, ret_address) &&
           (ret_address->port != 0 ||
            hr_config_fault_of_form(&r->in, node, what, "an address with a port from 1 to 65535"));
}

/* A section of amounts alone: one for each key, in the order of the keys. */
static bool read_amounts(struct reader *r, hr_doc_node section, const struct hr_doc_keys *keys,
                         const struct hr_amount_bounds *bounds, uint64_t *amounts)
{
    hr_doc_node values[8];
    if (!hr_doc_fields(r->in.doc, section, keys, values, r->in.problem)) {
        return false;
    }
    for (uint32_t i = 0; i < keys->count; i++) {
        if (!hr_config_read_amount(&r->in, values[i], &bounds[i], &amounts[i])) {
            return false;
        }
    }
    return true;
}

/* Sections, in the order in which they are read: each may look at those above it. */

static bool read_workers(struct reader *r, hr_doc_node node)
{
    static const struct hr_amount_bounds bounds = {"node.workers", 1, HR_WORKERS_MAX};
    struct hr_span text;
    uint64_t workers = 0;
    if (!hr_doc_scalar(r->in.doc, node, bounds.what, &text, r->in.problem)) {
        return false;
    }
    if (hr_span_equal(text, HR_SPAN("auto"))) {
        r->config->workers = 0;
        return true;
    }
    if (hr_amount_parse(text, &workers) == HR_E_INVALID) {
        return hr_config_fault_of_form(&r->in, node, bounds.what, "auto or a whole number");
    }
    if (!hr_config_read_amount(&r->in, node, &bounds, &workers)) {
        return false;
    }
    r->config->workers = (uint32_t)workers;
    return true;
}

static bool read_host(struct reader *r, hr_doc_node node)
{
    struct hr_span text;
    if (!hr_doc_scalar(r->in.doc, node, "node.host", &text, r->in.problem)) {
        return false;
    }
    if (!hr_attribute_name_is_valid(text)) { /* the same alphabet and length */
        return hr_config_fault_of_form(&r->in, node, "node.host", "1 to 64 of letters, 0-9, \"_\", \".\" and \"-\"");
    }
    memcpy(r->config->host, text.at, text.bytes);
    r->config->host[text.bytes] = '\0';
    return true;
}

static bool read_node_weight(struct reader *r, hr_doc_node node)
{
    static const struct hr_amount_bounds bounds = {"node.weight", 1, HR_WEIGHT_MAX};
    uint64_t weight = r->config->weight;
    if (!hr_config_read_amount(&r->in, node, &bounds, &weight)) {
        return false;
    }
    r->config->weight = (uint32_t)weight;
    return true;
}

static bool read_shutdown_delay(struct reader *r, hr_doc_node node)
{
    static const struct hr_duration_bounds bounds = {"node.shutdown_delay", 300, "from 0s to 5m"};
    struct hr_span text = node == 0 ? HR_SPAN("0") : hr_doc_text(r->in.doc, node);
    bool is_zero =
        hr_span_equal(text, HR_SPAN("0")) || hr_span_equal(text, HR_SPAN("0s")) || hr_span_equal(text, HR_SPAN("0ms"));
    return is_zero || hr_config_read_duration(&r->in, node, &bounds, &r->config->shutdown_delay_ns);
}

static bool read_node(struct reader *r, hr_doc_node section)
{
    enum { NAME, REGION, DATA, WORKERS, HOST, WEIGHT, SHUTDOWN_DELAY, WATCH, COUNT };
    static const char *const names[COUNT] = {"name", "region", "data",           "workers",
                                             "host", "weight", "shutdown_delay", "watch"};
    static const struct hr_doc_keys keys = {"node", COUNT, names};
    hr_doc_node values[COUNT];
    struct hr_node_config *config = r->config;
    if (!hr_doc_fields(r->in.doc, section, &keys, values, r->in.problem) ||
        !need(r, section, values[NAME], "node", names[NAME]) ||
        !need(r, section, values[REGION], "node", names[REGION]) ||
        !need(r, section, values[DATA], "node", names[DATA])) {
        return false;
    }
    return read_name(r, values[NAME], "node.name", config->name) &&
           read_name(r, values[REGION], "node.region", config->region) &&
           hr_config_read_path(&r->in, values[DATA], "node.data", config->data) &&
           (values[WORKERS] == 0 || read_workers(r, values[WORKERS])) &&
           (values[HOST] == 0 || read_host(r, values[HOST])) && read_node_weight(r, values[WEIGHT]) &&
           read_shutdown_delay(r, values[SHUTDOWN_DELAY]) &&
           (values[WATCH] == 0 || hr_doc_bool(r->in.doc, values[WATCH], "node.watch", &config->watch, r->in.problem));
}

static bool read_listen(struct reader *r, hr_doc_node section)
{
    static const char *const names[] = {"rpc", "gossip", "http", "api", "grpc", "redis"};
    static const struct hr_doc_keys keys = {"listen", COUNT_OF(names), names};
    hr_doc_node values[COUNT_OF(names)];
    struct hr_endpoints *listen = &r->config->listen;
    struct hr_address *const places[] = {&listen->rpc, &listen->gossip, &listen->http,
                                         &listen->api, &listen->grpc,   &listen->redis};
    if (!hr_doc_fields(r->in.doc, section, &keys, values, r->in.problem)) {
        return false;
    }
    r->gossip = values[1];
    for (uint32_t i = 0; i < COUNT_OF(names); i++) {
        char what[KEY_BYTES_MAX];
        const struct address_form *form = places[i] == &listen->gossip ? &url_form : &plain_form;
        (void)snprintf(what, sizeof(what), "listen.%s", names[i]);
        if (values[i] != 0 && !read_address(r, values[i], what, form, places[i])) {
            return false;
        }
    }
    return true;
}

static bool read_advertise(struct reader *r, hr_doc_node section)
{
    static const char *const names[] = {"rpc", "gossip"};
    static const struct hr_doc_keys keys = {"advertise", COUNT_OF(names), names};
    hr_doc_node values[COUNT_OF(names)];
    struct hr_endpoints *advertise = &r->config->advertise;
    if (!hr_doc_fields(r->in.doc, section, &keys, values, r->in.problem)) {
        return false;
    }
    if (values[1] != 0 && r->config->listen.gossip.host[0] == '\0') {
        return hr_doc_fault(r->in.doc, values[1], r->in.problem, "advertise.gossip needs listen.gossip");
    }
    return (values[0] == 0 || read_reachable(r, values[0], "advertise.rpc", &plain_form, &advertise->rpc)) &&
           (values[1] == 0 || read_reachable(r, values[1], "advertise.gossip", &url_form, &advertise->gossip));
}

static bool read_joins(struct reader *r, hr_doc_node list)
{
    struct hr_node_config *config = r->config;
    if (!hr_doc_expect(r->in.doc, list, HR_DOC_LIST, "cluster.join", r->in.problem)) {
        return false;
    }
    if (hr_doc_count(r->in.doc, list) > HR_JOINS_MAX) {
        return hr_doc_fault(r->in.doc, list, r->in.problem, "cluster.join has at most %d addresses, not %u",
                            HR_JOINS_MAX, hr_doc_count(r->in.doc, list));
    }
    for (hr_doc_node item = hr_doc_first(r->in.doc, list); item != 0; item = hr_doc_next(r->in.doc, item)) {
        if (!read_reachable(r, item, "an address of cluster.join", &url_form, &config->joins[config->join_count++])) {
            return false;
        }
    }
    return true;
}

static bool read_auth_key_files(struct reader *r, hr_doc_node list)
{
    struct hr_node_config *config = r->config;
    if (!hr_doc_expect(r->in.doc, list, HR_DOC_LIST, "cluster.auth_key_files", r->in.problem)) {
        return false;
    }
    if (hr_doc_count(r->in.doc, list) == 0 || hr_doc_count(r->in.doc, list) > HR_AUTH_KEYS_MAX) {
        return hr_doc_fault(r->in.doc, list, r->in.problem, "cluster.auth_key_files has one or two files, not %u",
                            hr_doc_count(r->in.doc, list));
    }
    for (hr_doc_node item = hr_doc_first(r->in.doc, list); item != 0; item = hr_doc_next(r->in.doc, item)) {
        char *path = config->auth_key_files[config->auth_key_count++];
        if (!hr_config_read_path(&r->in, item, "a file of cluster.auth_key_files", path)) {
            return false;
        }
    }
    return true;
}

/* Mutual: a node shows its own certificate and asks for those of the others. */
static bool read_tls(struct reader *r, hr_doc_node section)
{
    enum { CA, CERTIFICATE, KEY, MODE, COUNT };
    static const char *const names[COUNT] = {"ca", "certificate", "key", "mode"};
    static const char *const mode_names[] = {"accept", "prefer", "require"};
    static const struct hr_doc_keys keys = {"cluster.tls", COUNT, names};
    static const struct hr_doc_keys modes = {"cluster.tls.mode", COUNT_OF(mode_names), mode_names};
    hr_doc_node values[COUNT];
    uint32_t mode = HR_CLUSTER_TLS_REQUIRE - HR_CLUSTER_TLS_ACCEPT;
    struct hr_tls_config *tls = &r->config->tls;
    if (!hr_doc_fields(r->in.doc, section, &keys, values, r->in.problem)) {
        return false;
    }
    for (uint32_t i = CA; i <= KEY; i++) {
        if (!need(r, section, values[i], "cluster.tls", names[i])) {
            return false;
        }
    }
    if (values[MODE] != 0 && !hr_doc_choice(r->in.doc, values[MODE], &modes, &mode, r->in.problem)) {
        return false;
    }
    r->config->tls_mode = (enum hr_cluster_tls_mode)(HR_CLUSTER_TLS_ACCEPT + mode);
    return hr_config_read_path(&r->in, values[CA], "cluster.tls.ca", tls->ca) &&
           hr_config_read_path(&r->in, values[CERTIFICATE], "cluster.tls.certificate", tls->certificate) &&
           hr_config_read_path(&r->in, values[KEY], "cluster.tls.key", tls->key);
}

static bool read_cluster(struct reader *r, hr_doc_node section)
{
    enum { NAME, JOIN, SECRET_FILE, TLS, CALL_DEADLINE, BOOTSTRAP_EXPECT, AUTH_KEY_FILES, ABANDON_SECRET, COUNT };
    static const char *const names[COUNT] = {
        "name", "join", "secret_file", "tls", "call_deadline", "bootstrap_expect", "auth_key_files", "abandon_secret"};
    static const struct hr_amount_bounds expect = {"cluster.bootstrap_expect", 1, HR_JOINS_MAX};
    static const struct hr_duration_bounds deadline = {"cluster.call_deadline", 10, "from 1ms to 10s"};
    static const struct hr_doc_keys keys = {"cluster", COUNT, names};
    hr_doc_node values[COUNT];
    if (!hr_doc_fields(r->in.doc, section, &keys, values, r->in.problem)) {
        return false;
    }
    r->join = values[JOIN];
    r->tls = values[TLS];
    r->config->has_call_deadline = values[CALL_DEADLINE] != 0;
    return (values[NAME] == 0 || read_name(r, values[NAME], "cluster.name", r->config->cluster)) &&
           (values[JOIN] == 0 || read_joins(r, values[JOIN])) &&
           (values[SECRET_FILE] == 0 ||
            hr_config_read_path(&r->in, values[SECRET_FILE], "cluster.secret_file", r->config->secret_file)) &&
           (values[AUTH_KEY_FILES] == 0 || read_auth_key_files(r, values[AUTH_KEY_FILES])) &&
           (values[ABANDON_SECRET] == 0 ||
            read_name(r, values[ABANDON_SECRET], "cluster.abandon_secret", r->config->abandoned_secret)) &&
           (values[TLS] == 0 || read_tls(r, values[TLS])) &&
           hr_config_read_duration(&r->in, values[CALL_DEADLINE], &deadline, &r->config->call_deadline_ns) &&
           hr_config_read_amount(&r->in, values[BOOTSTRAP_EXPECT], &expect, &r->config->bootstrap_expect);
}

/* {weight: 2}; a region without is worth 1. */
static bool read_weight(struct reader *r, hr_doc_node region, uint32_t *ret_weight)
{
    static const char *const names[] = {"weight"};
    static const struct hr_doc_keys keys = {"a region", COUNT_OF(names), names};
    static const struct hr_amount_bounds bounds = {"weight", 0, HR_WEIGHT_MAX};
    uint64_t weight = 1;
    if (!read_amounts(r, region, &keys, &bounds, &weight)) {
        return false;
    }
    *ret_weight = (uint32_t)weight;
    return true;
}

static const struct hr_region_config *find_region(const struct hr_node_config *config, const char *name)
{
    for (uint32_t i = 0; i < config->region_count; i++) {
        if (strcmp(config->regions[i].name, name) == 0) {
            return &config->regions[i];
        }
    }
    return NULL;
}

static bool read_region(struct reader *r, hr_doc_node key)
{
    struct hr_node_config *config = r->config;
    struct hr_region_config *region = &config->regions[config->region_count];
    if (!read_name(r, key, "a region's name", region->name)) {
        return false;
    }
    if (find_region(config, region->name) != NULL) {
        return hr_doc_fault(r->in.doc, key, r->in.problem, "the region \"%s\" is given twice", region->name);
    }
    config->region_count++;
    return read_weight(r, hr_doc_value(r->in.doc, key), &region->weight);
}

/* A region that is about to come, or that has gone, weighs nothing; not all of them. */
static bool has_weight(const struct hr_node_config *config)
{
    uint64_t sum = 0;
    for (uint32_t i = 0; i < config->region_count; i++) {
        sum += config->regions[i].weight;
    }
    return sum > 0;
}

static bool read_regions(struct reader *r, hr_doc_node section)
{
    if (!hr_doc_expect(r->in.doc, section, HR_DOC_MAP, "regions", r->in.problem)) {
        return false;
    }
    uint32_t count = hr_doc_count(r->in.doc, section);
    if (count < 1 || count > HR_REGIONS_MAX) {
        return hr_doc_fault(r->in.doc, section, r->in.problem, "regions must have 1 to %u entries, not %u",
                            HR_REGIONS_MAX, count);
    }
    for (hr_doc_node key = hr_doc_first(r->in.doc, section); key != 0; key = hr_doc_next(r->in.doc, key)) {
        if (!read_region(r, key)) {
            return false;
        }
    }
    if (!has_weight(r->config)) {
        return hr_doc_fault(r->in.doc, section, r->in.problem, "regions must have one whose weight is above 0");
    }
    return find_region(r->config, r->config->region) != NULL ||
           hr_doc_fault(r->in.doc, section, r->in.problem, "regions must have this node's own region, \"%s\"",
                        r->config->region);
}

static bool read_limits(struct reader *r, hr_doc_node section)
{
    return hr_config_read_path(&r->in, section, "limits", r->config->limits);
}

static bool read_memory(struct reader *r, hr_doc_node section)
{
    static const char *const names[] = {"counters", "leases", "log_blocks", "reserved", "replies", "global"};
    static const struct hr_doc_keys keys = {"memory", COUNT_OF(names), names};
    static const struct hr_amount_bounds bounds[] = {
        {"memory.counters", 1000, 1000000000},   {"memory.leases", 1000, 1000000000},
        {"memory.log_blocks", 1000, 1000000000}, {"memory.reserved", 1000, 1000000000},
        {"memory.replies", 1000, 1000000000},    {"memory.global", 1000, 65536},
    };
    struct hr_node_config *config = r->config;
    uint64_t amounts[] = {config->counters_max, config->leases_max,  config->log_blocks_max,
                          config->reserves_max, config->replies_max, config->global_max};
    if (!read_amounts(r, section, &keys, bounds, amounts)) {
        return false;
    }
    config->counters_max = (uint32_t)amounts[0];
    config->leases_max = (uint32_t)amounts[1];
    config->log_blocks_max = (uint32_t)amounts[2];
    config->reserves_max = (uint32_t)amounts[3];
    config->replies_max = (uint32_t)amounts[4];
    config->global_max = (uint32_t)amounts[5];
    return true;
}

static bool read_storage(struct reader *r, hr_doc_node section)
{
    static const char *const names[] = {"flush_interval", "map_max"};
    static const struct hr_doc_keys keys = {"storage", COUNT_OF(names), names};
    static const struct hr_amount_bounds bounds = {"storage.map_max", 16 * MIB, 16384 * GIB};
    static const struct hr_duration_bounds flush = {"storage.flush_interval", 60, "from 1ms to 60s"};
    hr_doc_node values[COUNT_OF(names)];
    return hr_doc_fields(r->in.doc, section, &keys, values, r->in.problem) &&
           hr_config_read_duration(&r->in, values[0], &flush, &r->config->flush_interval_ns) &&
           hr_config_read_amount(&r->in, values[1], &bounds, &r->config->map_bytes_max);
}

static bool read_flag(struct reader *r, hr_doc_node node, const char *what, bool *flag)
{
    return node == 0 || hr_doc_bool(r->in.doc, node, what, flag, r->in.problem);
}

static bool read_rpc(struct reader *r, hr_doc_node section)
{
    static const char *const names[] = {"connections", "in_flight", "partial_max", "placement", "remember_denials"};
    static const struct hr_doc_keys keys = {"rpc", COUNT_OF(names), names};
    static const struct hr_amount_bounds bounds[] = {
        {"rpc.connections", 1, 1000000}, {"rpc.in_flight", 1, 65536}, {"rpc.partial_max", 4 * MIB, 1024 * GIB}};
    uint64_t amounts[] = {r->config->connections_max, r->config->in_flight_max, r->config->partial_bytes_max};
    hr_doc_node values[COUNT_OF(names)];
    bool is_read = hr_doc_fields(r->in.doc, section, &keys, values, r->in.problem);
    for (uint32_t i = 0; is_read && i < COUNT_OF(amounts); i++) {
        is_read = hr_config_read_amount(&r->in, values[i], &bounds[i], &amounts[i]);
    }
    r->config->connections_max = (uint32_t)amounts[0];
    r->config->in_flight_max = (uint32_t)amounts[1];
    r->config->partial_bytes_max = amounts[2];
    return is_read && read_flag(r, values[3], "rpc.placement", &r->config->shows_placement) &&
           read_flag(r, values[4], "rpc.remember_denials", &r->config->remembers_denials);
}

static bool read_api(struct reader *r, hr_doc_node section)
{
    return hr_api_config_read(&r->in, section, &r->config->api);
}

static bool read_metrics(struct reader *r, hr_doc_node section)
{
    return hr_metrics_config_read(&r->in, section, &r->config->safe_attributes, &r->config->metric_labels);
}

static bool read_envoy(struct reader *r, hr_doc_node section)
{
    return hr_envoy_config_read(&r->in, section, &r->config->envoy);
}

static bool read_listener_tls(struct reader *r, hr_doc_node section, enum hr_door door)
{
    static const char *const names[] = {"certificate", "key", "client_ca"};
    struct hr_tls_config *tls = &r->config->door_tls[door];
    char *const places[] = {tls->certificate, tls->key, tls->ca};
    char what[KEY_BYTES_MAX];
    hr_doc_node values[COUNT_OF(names)];
    (void)snprintf(what, sizeof(what), "tls.%s", door_names[door]);
    if (hr_door_address(r->config, door)->host[0] == '\0') {
        return hr_doc_fault(r->in.doc, section, r->in.problem, "%s needs listen.%s", what, door_names[door]);
    }
    if (!hr_doc_fields(r->in.doc, section, &(struct hr_doc_keys){what, COUNT_OF(names), names}, values,
                       r->in.problem) ||
        !need(r, section, values[0], what, names[0]) || !need(r, section, values[1], what, names[1])) {
        return false;
    }
    for (uint32_t i = 0; i < COUNT_OF(names); i++) {
        (void)snprintf(what, sizeof(what), "tls.%s.%s", door_names[door], names[i]);
        if (values[i] != 0 && !hr_config_read_path(&r->in, values[i], what, places[i])) {
            return false;
        }
    }
    return true;
}

static bool read_door_tls(struct reader *r, hr_doc_node section)
{
    static const struct hr_doc_keys keys = {"tls", HR_DOOR_COUNT, door_names};
    hr_doc_node values[HR_DOOR_COUNT];
    if (!hr_doc_fields(r->in.doc, section, &keys, values, r->in.problem)) {
        return false;
    }
    for (enum hr_door door = 0; door < HR_DOOR_COUNT; door++) {
        if (values[door] != 0 && !read_listener_tls(r, values[door], door)) {
            return false;
        }
    }
    return true;
}

static bool read_auth(struct reader *r, hr_doc_node section)
{
    static const char *const names[] = {"tokens_file"};
    static const struct hr_doc_keys keys = {"auth", COUNT_OF(names), names};
    hr_doc_node file;
    return hr_doc_fields(r->in.doc, section, &keys, &file, r->in.problem) && need(r, section, file, "auth", names[0]) &&
           hr_config_read_path(&r->in, file, "auth.tokens_file", r->config->tokens_file);
}

static bool read_log(struct reader *r, hr_doc_node section)
{
    static const char *const names[] = {"format", "level"};
    static const struct hr_doc_keys keys = {"log", COUNT_OF(names), names};
    static const char *const formats[] = {[HR_LOG_LOGFMT] = "logfmt", [HR_LOG_JSON] = "json"};
    static const char *const levels[] = {
        [HR_LOG_DEBUG] = "debug", [HR_LOG_INFO] = "info", [HR_LOG_WARN] = "warn", [HR_LOG_ERROR] = "error"};
    static const struct hr_doc_keys format_words = {"log.format", COUNT_OF(formats), formats};
    static const struct hr_doc_keys level_words = {"log.level", COUNT_OF(levels), levels};
    hr_doc_node values[COUNT_OF(names)];
    uint32_t format = r->config->log_format, level = r->config->log_level_min;
    if (!hr_doc_fields(r->in.doc, section, &keys, values, r->in.problem) ||
        (values[0] != 0 && !hr_doc_choice(r->in.doc, values[0], &format_words, &format, r->in.problem)) ||
        (values[1] != 0 && !hr_doc_choice(r->in.doc, values[1], &level_words, &level, r->in.problem))) {
        return false;
    }
    r->config->log_format = (enum hr_log_format)format;
    r->config->log_level_min = (enum hr_log_level)level;
    return true;
}

static bool read_safe_attributes(struct reader *r, hr_doc_node section)
{
    return hr_safe_attributes_read(&r->in, section, &r->config->safe_attributes);
}

static bool read_audit(struct reader *r, hr_doc_node section)
{
    return hr_audit_config_read(&r->in, section, &r->config->audit);
}

static bool read_chaos(struct reader *r, hr_doc_node section)
{
    return hr_doc_bool(r->in.doc, section, "chaos", &r->config->chaos, r->in.problem);
}

/* The whole. */

static void fill_defaults(struct hr_node_config *config)
{
    *config = (struct hr_node_config){
        .listen = {.rpc = {.host = "127.0.0.1", .port = RPC_PORT_DEFAULT}},
        .workers = 1,
        .weight = 1,
        .cluster = "headroom",
        .call_deadline_ns = 20 * (uint64_t)HR_NS_PER_MS,
        .counters_max = 1000000,
        .leases_max = 64000,
        .log_blocks_max = 64000,
        .reserves_max = 64000,
        .replies_max = 256000,
        .global_max = 4096,
        .flush_interval_ns = 100 * (uint64_t)HR_NS_PER_MS,
        .map_bytes_max = 64 * GIB,
        .connections_max = 16384,
        .in_flight_max = 4096,
        .shows_placement = true,
        .remembers_denials = true,
        .partial_bytes_max = 256 * MIB,
        .log_format = HR_LOG_LOGFMT,
        .log_level_min = HR_LOG_INFO,
    };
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
    if (config->region_count == 0) {
        config->region_count = 1;
        config->regions[0].weight = 1;
        memcpy(config->regions[0].name, config->region, sizeof(config->region));
    }
}

static bool is_whole(struct reader *r)
{
    const struct hr_node_config *config = r->config;
    bool is_alone = config->listen.gossip.host[0] == '\0';
    if (!is_alone) {
        return config->secret_file[0] != '\0' ||
               hr_doc_fault(r->in.doc, r->gossip, r->in.problem,
                            "listen.gossip needs cluster.secret_file: the nodes of a cluster share one secret");
    }
    if (config->join_count > 0) {
        return hr_doc_fault(r->in.doc, r->join, r->in.problem, "cluster.join needs listen.gossip");
    }
    return r->tls == 0 || hr_doc_fault(r->in.doc, r->tls, r->in.problem, "cluster.tls needs listen.gossip");
}

static bool read_file(struct reader *r)
{
    static const struct hr_doc_keys keys = {"a node file", SECTION_COUNT, section_names};
    static bool (*const readers[SECTION_COUNT])(struct reader * r, hr_doc_node section) = {
        read_node,   read_listen,   read_advertise, read_cluster, read_regions,
        read_limits, read_memory,   read_storage,   read_rpc,     read_api,
        read_envoy,  read_door_tls, read_auth,      read_log,     read_safe_attributes,
        read_audit,  read_metrics,  read_chaos,
    };
    hr_doc_node sections[SECTION_COUNT], root = hr_doc_root(r->in.doc);
    if (!hr_doc_fields(r->in.doc, root, &keys, sections, r->in.problem) ||
        !need(r, root, sections[SECTION_NODE], "a node file", "node")) {
        return false;
    }
    fill_defaults(r->config);
    for (uint32_t i = 0; i < SECTION_COUNT; i++) {
        if (sections[i] != 0 && !readers[i](r, sections[i])) {
            return false;
        }
    }
    fill_derived(r->config);
    return is_whole(r);
}

/* Takes the doc, which may be NULL. */
static bool from_doc(struct hr_doc *doc, const char *path, struct hr_node_config *ret_config,
                     struct hr_problem *ret_problem)
{
    if (doc == NULL) {
        return false;
    }
    struct hr_node_config config = {.workers = 0};
    struct reader reader = {.in = {doc, path, ret_problem}, .config = &config};
    bool is_read = read_file(&reader);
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

static bool is_node_section(struct hr_span key)
{
    for (uint32_t i = 0; i < SECTION_COUNT; i++) {
        if (i != SECTION_LIMITS && hr_span_equal(key, hr_span_of(section_names[i]))) {
            return true;
        }
    }
    return false;
}

bool hr_doc_is_node_config(const struct hr_doc *doc)
{
    hr_doc_node root = hr_doc_root(doc);
    if (hr_doc_kind(doc, root) != HR_DOC_MAP) {
        return false;
    }
    for (hr_doc_node key = hr_doc_first(doc, root); key != 0; key = hr_doc_next(doc, key)) {
        if (is_node_section(hr_doc_text(doc, key))) {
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
