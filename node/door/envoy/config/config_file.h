/* Config file: reads one file of envoyproxy/ratelimit into a tree. It accepts and refuses what that service does, and
 * also takes scope, cap, on_partition and durability in a rate_limit.
 * Thread: one for each tree. Memory: heap. */
#ifndef HR_NODE_DOOR_ENVOY_CONFIG_CONFIG_FILE_H
#define HR_NODE_DOOR_ENVOY_CONFIG_CONFIG_FILE_H

#include "node/config/doc/doc_yaml.h"
#include "node/config/node/envoy_config.h"
#include "node/door/envoy/config/tree.h"

#define HR_ENVOY_NAME_BYTES_MAX 512 /* of a limit */

/* `path` is what problems call the text. False: *ret_problem says why, and the tree is only good for freeing. */
HR_MUST bool hr_envoy_file_parse(struct hr_envoy_tree *tree, const struct hr_envoy_config *config, struct hr_span text,
                                 const char *path, struct hr_problem *ret_problem);

/* Tells such a file from a node file or a limits file: true if it has the top-level key `domain` or `descriptors`. */
bool hr_envoy_file_is_one(struct hr_span text);

#endif
