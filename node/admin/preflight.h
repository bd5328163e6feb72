/* Preflight: the checks beyond syntax that start-up and `headroom config check` share. Thread: any. */
#ifndef HR_NODE_ADMIN_PREFLIGHT_H
#define HR_NODE_ADMIN_PREFLIGHT_H

#include <sys/socket.h>

#include "limiter/policy/limit.h"
#include "node/config/node/config_yaml.h"

/* Fails if several regions would share more than HR_CAP_RULES_MAX strict global limits. In a single region they are
 * ordinary limits. Sets ret_problem->what. */
HR_MUST bool hr_preflight_limits(const struct hr_limit *limits, uint32_t count, uint32_t region_count,
                                 struct hr_problem *ret_problem);

/* listen.http must be set. Sets ret_problem->where in any case. */
HR_MUST bool hr_preflight_http(const struct hr_node_config *config, struct sockaddr_storage *ret_address,
                               struct hr_problem *ret_problem);

/* Checks the form of all addresses, without using the network. */
HR_MUST bool hr_preflight_addresses(const struct hr_node_config *config, struct hr_problem *ret_problem);

/* Reads the files of cluster.tls, if any. *ret_warning is a static text, or NULL. */
HR_MUST bool hr_preflight_tls(const struct hr_node_config *config, const char **ret_warning,
                              struct hr_problem *ret_problem);

#endif
