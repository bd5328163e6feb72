/* Params: a request's JSON body as the MessagePack params of a call. The core checks what they mean.
 * Thread: any. Memory: heap during the call, bounded by the body. */
#ifndef HR_NODE_DOOR_HTTP_PARAMS_JANSSON_H
#define HR_NODE_DOOR_HTTP_PARAMS_JANSSON_H

#include "base/err.h"
#include "rpc/api/fault.h"
#include "rpc/msgpack/pack_msgpack.h"

/* The body is one JSON object; an empty body stands for {}. False: *ret_fault says where it is wrong. */
HR_MUST bool hr_http_pack_params(struct hr_packer *params, struct hr_span body, struct hr_fault *ret_fault);

#endif
