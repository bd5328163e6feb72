/* Attributes: turns a gateway's forward auth request into the params of a `check`.
 * Thread: any. Pure. */
#ifndef HR_NODE_DOOR_COMMON_ATTRIBUTES_H
#define HR_NODE_DOOR_COMMON_ATTRIBUTES_H

#include "node/door/common/client_address.h"
#include "rpc/api/fault.h"
#include "rpc/msgpack/pack_msgpack.h"

/* What a gateway says of its client's request. */
struct hr_gateway_request {
    const struct hr_http_request *head;
    /* What follows /v1/auth in the target's path. If there is any, the request is a copy of the client's, whose method,
     * path and host are its own; headers that claim others may be forged. */
    struct hr_span path_below;
    const struct hr_http_peer *peer;
    const struct hr_api_config *config;
};

/* False: nobody knows how the application will read a mapped source or the path. Pack nothing then. */
HR_MUST bool hr_http_is_checkable(const struct hr_gateway_request *from, struct hr_fault *ret_fault);

/* Every value is made valid (value.h). */
void hr_http_pack_check(struct hr_packer *params, const struct hr_gateway_request *from);

/* The same check with the literal path (path.h). False, with nothing packed: that is the same path. */
bool hr_http_pack_literal_check(struct hr_packer *params, const struct hr_gateway_request *from);

/* The params of a `report`, whose status is that of X-Headroom-Status. */
void hr_http_pack_report(struct hr_packer *params, const struct hr_gateway_request *from);

/* The `host` attribute, in `room`: in lower case, without port and final dot. */
struct hr_span hr_http_host(struct hr_span authority, char room[HR_ATTRIBUTE_VALUE_BYTES_MAX]);

#endif
