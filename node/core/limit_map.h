/* Limit map: converts a limit to the map used by limits.list, limits.get and limits.put, which has the keys and texts
 * of a limits file. Also converts such a map to JSON. A limit that was put is stored as JSON and read by the parser of
 * the limits file, so there is only one grammar.
 *
 * Thread: any. Pure. Memory: the caller's. */
#ifndef HR_NODE_CORE_LIMIT_MAP_H
#define HR_NODE_CORE_LIMIT_MAP_H

#include "base/err.h"
#include "base/span.h"
#include "limiter/policy/limit.h"
#include "rpc/msgpack/pack_msgpack.h"

/* Packs the limit as one map with its name, its algorithm, and every field that differs from the default. */
void hr_pack_limit(struct hr_packer *packer, const struct hr_limit *limit);

/* Writes any MessagePack value as JSON without spaces, using the packer as a bounded text buffer. Map keys must be
 * text. HR_E_INVALID: a value that JSON cannot represent, or text that is not UTF-8. HR_E_TOO_MANY: nested too
 * deeply. */
HR_MUST enum hr_err hr_value_to_json(struct hr_span value, struct hr_packer *text);

#endif
