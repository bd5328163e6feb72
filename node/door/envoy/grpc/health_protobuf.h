/* The messages of grpc.health.v1.
 * Thread: any. Memory: an arena during a call. */
#ifndef HR_NODE_DOOR_ENVOY_GRPC_HEALTH_PROTOBUF_H
#define HR_NODE_DOOR_ENVOY_GRPC_HEALTH_PROTOBUF_H

#include "rpc/msgpack/pack_msgpack.h"

#define HR_HEALTH_SERVICE "grpc.health.v1.Health"

/* With the protocol's numbers. */
enum hr_health { HR_HEALTH_SERVING = 1, HR_HEALTH_NOT_SERVING, HR_HEALTH_NO_SUCH_SERVICE };

/* False: the message is not a HealthCheckRequest. *ret_is_known: it names the whole server or its rate limit
 * service. */
bool hr_health_read(struct hr_span message, bool *ret_is_known);

void hr_health_pack(enum hr_health health, struct hr_packer *out);

#endif
