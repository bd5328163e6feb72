/* Region status: what a node says of its part in the region, in its answer to `status`.
 *
 * Thread: the loop's. Memory: the packer's. Time: supplied. */
#ifndef HR_NODE_ADMIN_STATUS_REGION_STATUS_H
#define HR_NODE_ADMIN_STATUS_REGION_STATUS_H

#include "base/units.h"
#include "node/core/core.h"
#include "node/worker/worker_uv.h"
#include "rpc/msgpack/pack_msgpack.h"

/* The value of the key "cluster": a map, or nil where the node is alone. Of all its cores, which stand still. */
void hr_pack_region_status(struct hr_core *const *cores, uint32_t count, struct hr_worker_traffic traffic,
                           struct hr_now now, struct hr_packer *out);

#endif
