/* Init plan: the regions and nodes of a cluster that `headroom init` writes.
 *
 * Thread: any. Memory: one struct, the caller's; keep it off small stacks. The settings of loaded nodes are on the
 * heap until hr_init_plan_deinit. Functions that return an exit status have printed the error. */
#ifndef HR_CLI_INIT_INIT_PLAN_H
#define HR_CLI_INIT_INIT_PLAN_H

#include "node/config/node/config_yaml.h"
#include "node/text/options.h"

#define HR_INIT_NODES_MAX HR_JOINS_MAX /* every node is a seed */
#define HR_INIT_TLS_NAMES_MAX 8

/* A node's ports, counted from its first. */
enum hr_init_port { HR_INIT_RPC, HR_INIT_GOSSIP, HR_INIT_HTTP, HR_INIT_API, HR_INIT_GRPC, HR_INIT_REDIS };

struct hr_init_node {
    char name[HR_CONFIG_NAME_BYTES_MAX + 1];
    uint32_t region;
    enum hr_layout layout;
    struct hr_address rpc, gossip; /* as others reach them */
    bool has_ipv6_name;            /* its host is a name with only IPv6 addresses */

    /* Of a node that the folder has already. */
    struct hr_doc *settings; /* its node file */
    struct hr_endpoints listen;
    bool has_host; /* node.host is set */
};

/* The regions and nodes that the folder has already come first. */
struct hr_init_plan {
    const char *folder, *data;
    char old_data[HR_CONFIG_PATH_BYTES_MAX + 1];
    char cluster[HR_CONFIG_NAME_BYTES_MAX + 1];
    struct hr_address listen; /* without a host: it follows from each node's own */
    enum hr_layout layout;    /* of new regions */
    bool has_layout;          /* it was given */
    uint32_t tls_name_count, region_count, old_region_count, node_count, old_node_count;
    struct hr_address tls_names[HR_INIT_TLS_NAMES_MAX];
    struct hr_region_config regions[HR_REGIONS_MAX];
    struct hr_init_node nodes[HR_INIT_NODES_MAX];
};

/* Reads HOST or HOST:PORT; an IPv6 address needs brackets only before a port. */
HR_MUST bool hr_init_host_parse(struct hr_span text, struct hr_address *ret_address);

/* The address for "localhost"; any other host as it is. */
const char *hr_init_host_without_localhost(const char *host);

/* Takes the cluster's name, regions, nodes and unset options from the node files in plan->folder. */
HR_MUST int hr_init_plan_load(struct hr_init_plan *plan);
void hr_init_plan_deinit(struct hr_init_plan *plan);

/* The settings that a loaded node runs with: its node file, with shared/node.yaml merged in. */
HR_MUST bool hr_init_plan_config(const struct hr_init_plan *plan, const struct hr_init_node *node,
                                 struct hr_node_config *ret_config, struct hr_problem *ret_problem);

/* Adds the nodes of REGION=HOST,... operands. `name` is the name of the only one, or NULL to number them. */
HR_MUST int hr_init_plan_add(struct hr_init_plan *plan, struct hr_operands operands, const char *name);

/* How many of the first `node_count` nodes are in the region. */
uint32_t hr_init_plan_count(const struct hr_init_plan *plan, const struct hr_region_config *region,
                            uint32_t node_count);

/* The node whose settings and files a new one gets: the first of its region, or else of the cluster. NULL: the cluster
 * is new. */
const struct hr_init_node *hr_init_plan_model(const struct hr_init_plan *plan, const struct hr_init_node *node);

#endif
