/* gRPC: the status codes and the protobuf messages of the services, for the gRPC codec (grpc_nghttp2.h).
 *
 * Thread: each section says which. */
#ifndef HR_NODE_DOOR_ENVOY_GRPC_GRPC_H
#define HR_NODE_DOOR_ENVOY_GRPC_GRPC_H

#include "node/door/envoy/envoy.h"
#include "rpc/api/fault.h"
#include "rpc/msgpack/pack_msgpack.h"

/* --- grpc_status.c ---
 * gRPC status: how a call ends.
 * Thread: any. Pure. */

enum hr_grpc_code {
    HR_GRPC_OK = 0,
    HR_GRPC_UNKNOWN = 2,
    HR_GRPC_INVALID_ARGUMENT = 3,
    HR_GRPC_DEADLINE_EXCEEDED = 4,
    HR_GRPC_NOT_FOUND = 5,
    HR_GRPC_PERMISSION_DENIED = 7,
    HR_GRPC_RESOURCE_EXHAUSTED = 8,
    HR_GRPC_UNIMPLEMENTED = 12,
    HR_GRPC_INTERNAL = 13,
    HR_GRPC_UNAVAILABLE = 14,
    HR_GRPC_UNAUTHENTICATED = 16,
};

struct hr_grpc_status {
    enum hr_grpc_code code;
    uint32_t message_bytes;
    char message[HR_FAULT_BYTES_MAX]; /* as grpc-message has it: percent-encoded */
};

/* What does not fit is cut off. */
void hr_grpc_status_set(struct hr_grpc_status *status, enum hr_grpc_code code, struct hr_span message);
void hr_grpc_status_of_fault(struct hr_grpc_status *status, const struct hr_fault *fault);

/* --- health_protobuf.c ---
 * The messages of grpc.health.v1.
 * Thread: any. Memory: an arena during a call. */

#define HR_HEALTH_SERVICE "grpc.health.v1.Health"

/* With the protocol's numbers. */
enum hr_health { HR_HEALTH_SERVING = 1, HR_HEALTH_NOT_SERVING, HR_HEALTH_NO_SUCH_SERVICE };

/* False: the message is not a HealthCheckRequest. *ret_is_known: it names the whole server or its rate limit
 * service. */
bool hr_health_read(struct hr_span message, bool *ret_is_known);

void hr_health_pack(enum hr_health health, struct hr_packer *out);

/* --- reflection_protobuf.c ---
 * gRPC server reflection, which lets grpcurl and its like call without .proto files.
 * Thread: any. Memory: an arena during a call. */

#define HR_REFLECTION_SERVICE "grpc.reflection.v1.ServerReflection"
#define HR_REFLECTION_SERVICE_V1ALPHA "grpc.reflection.v1alpha.ServerReflection"

/* Packs the response to one request. False: it is no ServerReflectionRequest. */
bool hr_reflection_answer(struct hr_span message, struct hr_packer *out);

/* --- service_protobuf.c ---
 * ShouldRateLimit in protobuf.
 * Thread: the connection's. Memory: an arena during a call. */

#define HR_ENVOY_SERVICE "envoy.service.ratelimit.v3.RateLimitService"

/* Checks the connection's role, reads a RateLimitRequest and begins its exchange. NULL: *ret_status says why. */
struct hr_envoy_exchange *hr_envoy_protobuf_begin(struct hr_channel *channel, struct hr_span message, struct hr_span id,
                                                  uint64_t first_tag, struct hr_grpc_status *ret_status);

/* Packs a RateLimitResponse. False: no memory. */
bool hr_envoy_protobuf_pack(const struct hr_envoy_response *response, struct hr_packer *out);

#endif
