/* What `headroom config check` does with a config of envoyproxy/ratelimit.
 * Thread: any. */
#ifndef HR_NODE_CLI_CONFIG_ENVOY_CHECK_H
#define HR_NODE_CLI_CONFIG_ENVOY_CHECK_H

#include "node/config/limits/limits_notes.h"
#include "node/config/node/envoy_config.h"

struct hr_envoy_counts {
    uint32_t domains, limits;
};

/* Is it a folder, or a file of that kind? */
bool hr_envoy_check_applies(const char *path);

/* region_count 0: it is not known. False: a node would refuse the folder. */
HR_MUST bool hr_envoy_check(const struct hr_envoy_config *config, uint32_t region_count, struct hr_notes *notes,
                            struct hr_envoy_counts *ret_counts, struct hr_problem *ret_problem);

/* One line, if the config names a folder. */
void hr_envoy_check_print(const struct hr_envoy_config *config, struct hr_envoy_counts counts);

#endif
