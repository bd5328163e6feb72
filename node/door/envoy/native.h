/* Native domains: a request of Envoy as one request against the limits file, and its decision as a status.
 * Thread: any. Pure. */
#ifndef HR_NODE_DOOR_ENVOY_NATIVE_H
#define HR_NODE_DOOR_ENVOY_NATIVE_H

#include "limiter/policy/limit.h"
#include "node/door/envoy/message.h"
#include "rpc/api/fault.h"
#include "rpc/api/method.h"
#include "rpc/msgpack/pack_msgpack.h"

/* The attributes are `domain` and all entries; of entries with one name, the first. The first descriptor that has hits
 * of its own, or is a refund, sets the cost. False: the entries have too many names. */
bool hr_envoy_native_pack(const struct hr_envoy_request *request, struct hr_packer *params, enum hr_method *ret_method,
                          struct hr_fault *ret_fault);

/* The status of the limit that denied, or else has the least left; its name lies in `room`. False: no decision. */
bool hr_envoy_native_read(struct hr_span result, char room[HR_LIMIT_NAME_BYTES_MAX],
                          struct hr_envoy_status *ret_status);

#endif
