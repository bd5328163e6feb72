/* Envoy config: reads a folder of envoyproxy/ratelimit files into a tree (tree.h), and derives its strict caps. For
 * the Envoy door, the catalog and `headroom config check`.
 *
 * Thread: any. */
#ifndef HR_NODE_DOOR_ENVOY_CONFIG_CONFIG_H
#define HR_NODE_DOOR_ENVOY_CONFIG_CONFIG_H

#include <stdint.h>

#include "base/span.h"
#include "node/config/limits/limits_yaml.h"
#include "node/config/node/node.h"
#include "node/door/envoy/config/tree.h"

/* --- config_file.c ---
 * Config file: reads one file of envoyproxy/ratelimit into a tree. It accepts and refuses what that service does, and
 * also takes scope, cap, on_partition and durability in a rate_limit.
 * Thread: one for each tree. Memory: heap. */

#define HR_ENVOY_NAME_BYTES_MAX 512 /* of a limit */

/* `path` is what problems call the text. False: *ret_problem says why, and the tree is only good for freeing. */
HR_MUST bool hr_envoy_file_parse(struct hr_envoy_tree *tree, const struct hr_envoy_config *config, struct hr_span text,
                                 const char *path, struct hr_problem *ret_problem);

/* Tells such a file from a node file or a limits file: true if it has the top-level key `domain` or `descriptors`. */
bool hr_envoy_file_is_one(struct hr_span text);

/* --- folder.c ---
 * Folder: reads all files of envoy.config into a tree, and tells when they have changed.
 *
 * Files are read in the order of their names, through symbolic links and in subfolders. Names that begin with a dot, as
 * a ConfigMap's ..data does, or end in ~ are skipped. The path may also name one file.
 * Thread: any; it waits for the disk. Memory: heap. */

/* An empty tree if the config names no folder. NULL: *ret_problem says why. */
struct hr_envoy_tree *hr_envoy_folder_load(const struct hr_envoy_config *config, struct hr_problem *ret_problem);

/* Changes whenever a file is added, removed, written or replaced. It reads no file. */
uint64_t hr_envoy_folder_fingerprint(const struct hr_envoy_config *config);

/* --- scalar.c ---
 * Scalar: YAML 1.1's booleans and numbers, which envoyproxy/ratelimit's files are written in.
 * Thread: any. Pure. */

/* true, yes, on or y, and their opposites, in any letter case. False: it is none of them. */
bool hr_yaml11_bool(struct hr_span text, bool *ret_value);

/* 1000, 1_000, 0x3e8, 01750, 0o1750 or 0b101. False: it is no such number, or above 2^32 - 1. */
bool hr_yaml11_uint32(struct hr_span text, uint32_t *ret_value);

/* True if YAML 1.1 reads the unquoted text as a float, such as 1.5, 1e3 or .inf. */
bool hr_yaml11_is_float(struct hr_span text);

/* --- strict_caps.c ---
 * Strict caps: the rate_limits that say `scope: global` without `cap: loose`. Regions must agree on shares of such a
 * cap before a request comes, so each becomes a named limit, which the node adds to those of its limits file.
 * Thread: any. */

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
