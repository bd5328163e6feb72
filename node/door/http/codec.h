/* The HTTP/1.1 codec (docs/reference/http.md). At HR_DOOR_API it serves the JSON API, forward auth, Envoy's JSON routes
 * and the pages; at HR_DOOR_OPERATOR only the pages.
 *
 *   codec.c         the connection: requests in, in order
 *   routes.c        what each path does
 *   forward_auth.c  /v1/auth: from a gateway's request to a check, and from its decision to a response
 *   session.c       responses out, in order */
#ifndef HR_NODE_DOOR_HTTP_CODEC_H
#define HR_NODE_DOOR_HTTP_CODEC_H

#include "node/net/codec.h"

extern const struct hr_codec hr_http_codec;

#endif
