/* Usage: the result of the method `usage` (docs/reference/rpc.md).
 *
 * Thread: any. Pure. Memory: the packer's. */
#ifndef HR_RPC_API_USAGE_H
#define HR_RPC_API_USAGE_H

#include "limiter/decision.h"
#include "rpc/msgpack/pack_msgpack.h"

/* Packs a reading (limiter/adjust/reading.h) as one value. */
void hr_pack_usage(struct hr_packer *packer, const struct hr_decision *reading);

#endif
