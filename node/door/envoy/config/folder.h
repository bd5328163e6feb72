/* Folder: reads all files of envoy.config into a tree, and tells when they have changed.
 *
 * Files are read in the order of their names, through symbolic links and in subfolders. Names that begin with a dot, as
 * a ConfigMap's ..data does, or end in ~ are skipped. The path may also name one file.
 *
 * Thread: any; it waits for the disk. Memory: heap. */
#ifndef HR_NODE_DOOR_ENVOY_CONFIG_FOLDER_H
#define HR_NODE_DOOR_ENVOY_CONFIG_FOLDER_H

#include "node/config/node/envoy_config.h"
#include "node/door/envoy/config/tree.h"

/* An empty tree if the config names no folder. NULL: *ret_problem says why. */
struct hr_envoy_tree *hr_envoy_folder_load(const struct hr_envoy_config *config, struct hr_problem *ret_problem);

/* Changes whenever a file is added, removed, written or replaced. It reads no file. */
uint64_t hr_envoy_folder_fingerprint(const struct hr_envoy_config *config);

#endif
