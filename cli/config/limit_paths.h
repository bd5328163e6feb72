/* Limit paths: what `config check` says about the speed of a limits file. */
#ifndef HR_CLI_CONFIG_LIMIT_PATHS_H
#define HR_CLI_CONFIG_LIMIT_PATHS_H

#include "node/config/limits/limits_yaml.h"
#include "rpc/msgpack/json_writer.h"

/* Prints a line for each limit, and at most one tip about shard_by, to stdout. region_count 0: it is not known. */
void hr_limit_paths_print(const struct hr_limits_file *file, uint32_t region_count);

/* The same as further members of an open JSON object. */
void hr_limit_paths_put_json(struct hr_json *json, const struct hr_limits_file *file, uint32_t region_count);

#endif
