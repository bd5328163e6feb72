/* The `envoy` section of a node file (docs/ENVOY.md).
 * Thread: any. Memory: plain data. */
#ifndef HR_NODE_CONFIG_NODE_ENVOY_CONFIG_H
#define HR_NODE_CONFIG_NODE_ENVOY_CONFIG_H

#include "node/config/node/config_values.h"

#define HR_NATIVE_DOMAINS_MAX 64
#define HR_NATIVE_DOMAIN_BYTES_MAX 127

struct hr_envoy_config {
    char folder[HR_CONFIG_PATH_BYTES_MAX + 1]; /* envoy.config; empty: none */
    bool merge_domains;                        /* several files may have one domain */
    uint32_t native_domain_count;
    char native_domains[HR_NATIVE_DOMAINS_MAX][HR_NATIVE_DOMAIN_BYTES_MAX + 1];
};

/* The defaults. That of merge_domains is MERGE_DOMAIN_CONFIG in the environment, as for envoyproxy/ratelimit. */
void hr_envoy_config_init(struct hr_envoy_config *config);

bool hr_envoy_config_read(const struct hr_config_source *source, hr_doc_node section, struct hr_envoy_config *config);

bool hr_envoy_is_native(const struct hr_envoy_config *config, struct hr_span domain);

#endif
