/* The Redis door: RESP2 and RESP3, as far as clients of redis-cell need them (docs/reference/envoy-and-redis.md). */
#ifndef HR_NODE_DOOR_RESP_CODEC_H
#define HR_NODE_DOOR_RESP_CODEC_H

#include "node/net/codec.h"

extern const struct hr_codec hr_resp_codec;

#endif
