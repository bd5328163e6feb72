/* Limit map: converts a limit to the map used by limits.list, limits.get and limits.put, which has the keys and texts
 * of a limits file. A limit that was put is stored as JSON (rpc/msgpack/to_json.h) and read by the parser of the limits
 * file, so there is only one grammar.
 *
 * Thread: any. Pure. Memory: the caller's. */
#ifndef HR_NODE_CORE_LIMIT_MAP_H
#define HR_NODE_CORE_LIMIT_MAP_H

#include "limiter/policy/limit.h"
#include "rpc/msgpack/pack_msgpack.h"

/* No limit has this JSON. */
#define HR_LIMIT_REVERTED HR_SPAN("{\"revert\":true}")

/* Packs the limit as one map with its name, its algorithm, and every field that differs from the default. */
void hr_pack_limit(struct hr_packer *packer, const struct hr_limit *limit);

/* Packs an array such as [401, "5xx", "timeout"], of at most HR_STATUS_SET_BYTES_MAX. */
#define HR_STATUS_SET_BYTES_MAX (3 * HR_STATUS_TIMEOUT + 16)
void hr_pack_status_set(struct hr_packer *packer, const struct hr_status_set *set);

#endif
