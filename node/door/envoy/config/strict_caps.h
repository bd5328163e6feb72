/* Strict caps: the rate_limits that say `scope: global` without `cap: loose`. Regions must agree on shares of such a
 * cap before a request comes, so each becomes a named limit, which the node adds to those of its limits file.
 * Thread: any. */
#ifndef HR_NODE_DOOR_ENVOY_CONFIG_STRICT_CAPS_H
#define HR_NODE_DOOR_ENVOY_CONFIG_STRICT_CAPS_H

#include "node/config/limits/limits_yaml.h"
#include "node/door/envoy/config/tree.h"

/* The attributes of a check against such a limit: the limit's name, and the counter's key. */
#define HR_ENVOY_CAP_ATTRIBUTE "envoy.limit"
#define HR_ENVOY_KEY_ATTRIBUTE "envoy.counter"

bool hr_envoy_is_strict(const struct hr_envoy_limit *limit);

/* A valid limit name in `room`, which depends only on the node's domain, keys and values: envoy-shop-user-HASH. */
struct hr_span hr_envoy_cap_name(const struct hr_envoy_node *node, char room[HR_LIMIT_NAME_BYTES_MAX]);

/* The caller's to free. `path` is what a problem calls the folder. NULL: *ret_problem says why. */
struct hr_limits_file *hr_envoy_strict_caps(const struct hr_envoy_tree *tree, const char *path,
                                            struct hr_problem *ret_problem);

#endif
