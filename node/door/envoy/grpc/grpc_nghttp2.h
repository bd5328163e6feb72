/* gRPC: the codec of listen.grpc. Serves Envoy's rate limit service, health checks and reflection over HTTP/2. Its
 * shared object is the config folder, a `struct hr_envoy_tree`.
 *
 * Thread: see node/net/codec.h. Memory: heap, all of it reported to the channel. */
#ifndef HR_NODE_DOOR_ENVOY_GRPC_GRPC_NGHTTP2_H
#define HR_NODE_DOOR_ENVOY_GRPC_GRPC_NGHTTP2_H

#include "node/net/codec.h"

extern const struct hr_codec hr_grpc_codec;

#endif
