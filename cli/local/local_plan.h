/* Local plan: a whole cluster on this machine's loopback, as `headroom local` starts it: who there is, where each
 * listens, and its node file.
 *
 * All doors are at 127.0.0.1. The gossip of region number R is at 127.0.R.1, from 1 on, so that what comes from a
 * region can be told by its address.
 *
 * Thread: any. Memory: one struct of plain data, the caller's; it is some 130 KiB: keep it off small stacks. */
#ifndef HR_CLI_LOCAL_LOCAL_PLAN_H
#define HR_CLI_LOCAL_LOCAL_PLAN_H

#include <stdint.h>
#include <stdio.h>

#include "base/err.h"
#include "node/config/node/config_yaml.h"
#include "node/text/problem.h"

#define HR_LOCAL_REGIONS_MAX HR_REGIONS_MAX
#define HR_LOCAL_NODES_MAX 64 /* of all regions together */

/* With has_tls, the folder has these files, and each node file this key under `cluster`. */
#define HR_LOCAL_CA "local-ca.pem"
#define HR_LOCAL_CERTIFICATE "local-node.pem"
#define HR_LOCAL_KEY "local-node.key"
#define HR_LOCAL_TLS "tls: {ca: " HR_LOCAL_CA ", certificate: " HR_LOCAL_CERTIFICATE ", key: " HR_LOCAL_KEY "}"

struct hr_local_node {
    char name[HR_CONFIG_NAME_BYTES_MAX + 1]; /* REGION-NUMBER */
    uint32_t region;
    struct hr_address rpc, http, gossip;
    struct hr_address api, grpc, redis;
    struct hr_address relay; /* with links: where others reach its gossip */
};

struct hr_local_plan {
    uint32_t region_count, node_count;
    uint32_t nodes_each; /* but for a region that was shrunk */
    char regions[HR_LOCAL_REGIONS_MAX][HR_CONFIG_NAME_BYTES_MAX + 1];
    struct hr_local_node nodes[HR_LOCAL_NODES_MAX];  /* those of one region together */
    char limits[HR_CONFIG_PATH_BYTES_MAX + 1];       /* empty: none; else absolute */
    char envoy_config[HR_CONFIG_PATH_BYTES_MAX + 1]; /* the same */
    bool has_chaos;                                  /* faults may be injected into the nodes */
    bool has_links;                                  /* what goes between nodes leads through relays (local_links.h) */
    bool has_tls;                                    /* between nodes */
    bool has_single_owners;                          /* so a node may serve without owning a partition */
};

/* Who there is: regions as "eu,us,ap", and nodes_each in each of them. False: it cannot be; *ret_problem says why. */
HR_MUST bool hr_local_plan_init(struct hr_local_plan *plan, const char *regions, uint32_t nodes_each,
                                struct hr_problem *ret_problem);

/* The place of a region's first node; for region_count, node_count. */
uint32_t hr_local_plan_first(const struct hr_local_plan *plan, uint32_t region);

static inline uint32_t hr_local_plan_size(const struct hr_local_plan *plan, uint32_t region)
{
    return hr_local_plan_first(plan, region + 1) - hr_local_plan_first(plan, region);
}

/* Keeps only the first sizes[R] nodes of each region R: 1 to nodes_each. Call it before ports are found. */
void hr_local_plan_shrink(struct hr_local_plan *plan, const uint32_t *sizes);

/* Finds free ports for all. They are free when this returns, and are not kept. */
HR_MUST bool hr_local_plan_find_ports(struct hr_local_plan *plan, struct hr_problem *ret_problem);

/* Writes a node's file, for a folder with the file `secret` and a folder for each node's data in it. Whether all could
 * be written is for the caller to ask of `out`. */
void hr_local_plan_write(const struct hr_local_plan *plan, uint32_t node, FILE *out);

#endif
