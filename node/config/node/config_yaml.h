/* Node file: what one node is, where it listens, whom it joins, and how much it may use (see
 * docs/reference/node-file.md). Strict: an unknown key, a key given twice or an impossible value is a problem with
 * file, line and column; nothing half-loaded is ever returned.
 *
 * Thread: any. Memory: one struct of plain data, the caller's; nothing in it has to be freed and it may be copied. It
 * is some 200 KiB: keep it off small stacks. Reads only the node file itself; limits and the secret are read by
 * hr_limits_file_load, hr_secret_read and hr_secret_keep. */
#ifndef HR_NODE_CONFIG_NODE_CONFIG_YAML_H
#define HR_NODE_CONFIG_NODE_CONFIG_YAML_H

#include <stdint.h>

#include "base/err.h"
#include "base/span.h"
#include "gossip/message/auth_keys.h"
#include "gossip/swim/member.h" /* HR_WORKERS_MAX */
#include "node/config/doc/doc_yaml.h"
#include "node/config/node/config_values.h"
#include "node/config/node/node.h"
#include "node/text/address_text.h"
#include "node/text/log.h"
#include "node/text/problem.h"
#include "region/global/strict/waterfill.h" /* HR_REGIONS_MAX */
#include "region/layout.h"

#define HR_CONFIG_NAME_BYTES_MAX 64
#define HR_JOINS_MAX 64
#define HR_WEIGHT_MAX 1000000
#define HR_HOST_NAME_BYTES_MAX 64 /* as a member's (gossip/swim/member.h) */

struct hr_region_config {
    char name[HR_CONFIG_NAME_BYTES_MAX + 1];
    uint32_t weight; /* 0 to HR_WEIGHT_MAX; not of all regions 0 */
};

/* Files of PEM. Without a certificate there is no TLS. `ca` signs the certificates that the other end must show: always
 * given in a cluster, optional for a listener. */
struct hr_tls_config {
    char ca[HR_CONFIG_PATH_BYTES_MAX + 1];
    char certificate[HR_CONFIG_PATH_BYTES_MAX + 1];
    char key[HR_CONFIG_PATH_BYTES_MAX + 1];
};

/* The steps by which cluster.tls is turned on. A node works with those of its own step and of the adjacent ones. */
enum hr_cluster_tls_mode {
    HR_CLUSTER_TLS_OFF,
    HR_CLUSTER_TLS_ACCEPT,  /* it accepts both, and sends cleartext */
    HR_CLUSTER_TLS_PREFER,  /* it accepts both, and sends over TLS */
    HR_CLUSTER_TLS_REQUIRE, /* it refuses cleartext */
};

/* The listeners for clients. The operator's is listen.http: probes and metrics. */
enum hr_door { HR_DOOR_RPC, HR_DOOR_OPERATOR, HR_DOOR_API, HR_DOOR_GRPC, HR_DOOR_REDIS };
#define HR_DOOR_COUNT (HR_DOOR_REDIS + 1)

/* Each without host: there is none. */
struct hr_endpoints {
    struct hr_address rpc, gossip, http, api, grpc, redis;
};

/* Paths are relative to the working folder of this process, or absolute: those in the file are relative to the file's
 * own folder. An empty path: none was given. */
struct hr_node_config {
    /* node */
    char name[HR_CONFIG_NAME_BYTES_MAX + 1];
    char region[HR_CONFIG_NAME_BYTES_MAX + 1];
    char data[HR_CONFIG_PATH_BYTES_MAX + 1]; /* empty in --dev only: a fresh temporary folder */
    uint32_t workers;                        /* 1 to HR_WORKERS_MAX, or 0: as many as there are processors */
    char host[HR_HOST_NAME_BYTES_MAX + 1];   /* what fails together with this node, shortened; empty: not known */
    uint32_t weight;                         /* its part of the region's counters, 1 to HR_WEIGHT_MAX */
    uint64_t shutdown_delay_ns;              /* after SIGTERM: how long it serves on while /readyz fails */
    bool watch;                              /* files that SIGHUP reloads are also reloaded when they change */

    struct hr_endpoints listen;    /* rpc always; no gossip: the node is alone; no http: it does not serve it */
    struct hr_endpoints advertise; /* rpc and gossip, as others reach them; never http. Port 0: the one listened at */

    /* cluster */
    char cluster[HR_CONFIG_NAME_BYTES_MAX + 1];
    char secret_file[HR_CONFIG_PATH_BYTES_MAX + 1]; /* always with listen.gossip; empty: data/secret, made at need */
    uint32_t auth_key_count;
    char auth_key_files[HR_AUTH_KEYS_MAX][HR_CONFIG_PATH_BYTES_MAX + 1];
    char abandoned_secret[HR_CONFIG_NAME_BYTES_MAX + 1]; /* the fingerprint of one whose counters may be lost */
    uint32_t join_count;
    struct hr_address joins[HR_JOINS_MAX];
    struct hr_tls_config tls;
    enum hr_cluster_tls_mode tls_mode;
    uint64_t call_deadline_ns; /* how long a counter's owner, another node, may take to answer */
    bool has_call_deadline;    /* else it is longer while the region is healthy */
    uint64_t bootstrap_expect; /* nodes that must have met before they form a new region; 0: not given */
    enum hr_layout layout;
    bool direct_gossip; /* gossip for the region's nodes goes to their RPC hosts */

    uint32_t region_count; /* 1 or more: this node's own is always among them */
    struct hr_region_config regions[HR_REGIONS_MAX];

    char limits[HR_CONFIG_PATH_BYTES_MAX + 1];

    /* memory: of the whole node, to be shared out among its workers */
    uint32_t counters_max, leases_max, log_blocks_max, reserves_max, replies_max;
    uint32_t global_max; /* counters of global limits in use at a time: not shared out */

    /* storage */
    uint64_t flush_interval_ns;
    uint64_t map_bytes_max;

    /* rpc */
    uint32_t connections_max;
    uint32_t in_flight_max;                  /* requests of one connection */
    uint64_t partial_bytes_max;              /* of messages that have arrived in part, over all connections */
    bool shows_placement, remembers_denials; /* what clients may do on their own */

    struct hr_api_config api;
    struct hr_envoy_config envoy;

    /* tls, auth */
    struct hr_tls_config door_tls[HR_DOOR_COUNT];
    char tokens_file[HR_CONFIG_PATH_BYTES_MAX + 1];

    /* log */
    enum hr_log_format log_format;
    enum hr_log_level log_level_min;

    struct hr_safe_attributes safe_attributes;
    struct hr_labels metric_labels;
    struct hr_audit_config audit;

    bool chaos; /* faults may be injected from outside */
};

/* Its key in `listen` and `tls`, and its label in logs and metrics. */
const char *hr_door_name(enum hr_door door);

/* Without host: the door is off. */
const struct hr_address *hr_door_address(const struct hr_node_config *config, enum hr_door door);

/* False on failure, with *ret_problem filled in. */
HR_MUST bool hr_node_config_load(const char *path, struct hr_node_config *ret_config, struct hr_problem *ret_problem);

/* The same over bytes in memory; `path` is what problems call it, and its folder is where relative paths begin. */
HR_MUST bool hr_node_config_parse(struct hr_span text, const char *path, struct hr_node_config *ret_config,
                                  struct hr_problem *ret_problem);

/* `headroomd --dev`: one node, one region, loopback, rpc at its default, http at any free port, no gossip, no limits.
 */
void hr_node_config_dev(struct hr_node_config *ret_config);

/* Tells a node file from a limits file: true if it has a top-level key of a node file other than `limits`. */
bool hr_doc_is_node_config(const struct hr_doc *doc);

/* What is allowed, but hardly meant, in one sentence; NULL: nothing. */
const char *hr_node_config_doubt(const struct hr_node_config *config);

/* The same about access: an RPC port that other machines reach and that anybody may administer the node by. */
const char *hr_node_config_exposure(const struct hr_node_config *config);

#endif
