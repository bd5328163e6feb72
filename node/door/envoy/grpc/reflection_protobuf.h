/* gRPC server reflection, which lets grpcurl and its like call without .proto files.
 * Thread: any. Memory: an arena during a call. */
#ifndef HR_NODE_DOOR_ENVOY_GRPC_REFLECTION_PROTOBUF_H
#define HR_NODE_DOOR_ENVOY_GRPC_REFLECTION_PROTOBUF_H

#include "rpc/msgpack/pack_msgpack.h"

#define HR_REFLECTION_SERVICE "grpc.reflection.v1.ServerReflection"
#define HR_REFLECTION_SERVICE_V1ALPHA "grpc.reflection.v1alpha.ServerReflection"

/* Packs the response to one request. False: it is no ServerReflectionRequest. */
bool hr_reflection_answer(struct hr_span message, struct hr_packer *out);

#endif
