/* The parts of the HTTP codec (codec.h): routes, forward auth, and JSON bodies. Private to the codec.
 *
 * Thread: the connection's worker. */
#ifndef HR_NODE_DOOR_HTTP_HTTP_H
#define HR_NODE_DOOR_HTTP_HTTP_H

#include "base/err.h"
#include "node/config/node/node.h"
#include "node/door/http/session.h"
#include "rpc/api/fault.h"
#include "rpc/api/response.h"
#include "rpc/msgpack/pack_msgpack.h"

/* --- forward_auth.c ---
 * Forward auth: a gateway asks whether a request may pass.
 *
 * A response is held back for a leaky bucket's delay. A gateway does not say when its request has ended, so the slots
 * of a concurrency limit are released before the response, unless api.hold_slots leaves that to the gateway. */

/* path_below: as in attributes.c. */
void hr_forward_auth_begin(struct hr_http_session *session, const struct hr_http_request *request,
                           struct hr_span path_below);

void hr_forward_auth_answer(struct hr_http_session *session, struct hr_http_pending *pending,
                            const struct hr_call_answer *answer);

/* Ends the delays that are over, or all while the node drains, and sets the timer for the next. */
void hr_forward_auth_wake(struct hr_http_session *session);

/* --- params_jansson.c ---
 * Params: a request's JSON body as the MessagePack params of a call. The core checks what they mean.
 * Thread: any. Memory: heap during the call, bounded by the body. */

/* The body is one JSON object; an empty body stands for {}. Long values of attributes are shortened, and is_peek adds
 * "peek": true. False: *ret_fault says where it is wrong. */
HR_MUST bool hr_http_pack_params(struct hr_packer *params, struct hr_span body, bool is_peek,
                                 struct hr_fault *ret_fault);

/* --- routes.c ---
 * Routes: what each path does. */

/* path: of a request's target (path.c). */
enum hr_http_route hr_http_route_of(enum hr_door door, struct hr_span path);

/* Handles a request by its head. True: it needs its body, and hr_http_route_body follows. */
bool hr_http_route_head(struct hr_http_session *session, const struct hr_http_request *request, struct hr_span path);
void hr_http_route_body(struct hr_http_session *session, struct hr_span body);

void hr_http_route_answer(struct hr_http_session *session, const struct hr_call_answer *answer);

/* --- verdict.c ---
 * Verdict: a decision as the status, headers and body of a forward auth response. The RateLimit headers follow
 * draft-ietf-httpapi-ratelimit-headers.
 * Thread: any. Pure. */

/* Limits that the headers name, the tightest first: nginx gives up on a response whose head is over 4 KiB. */
#define HR_HTTP_POLICIES_MAX 8

#define HR_HTTP_CORS_HEADERS_BYTES_MAX (256 + HR_ORIGIN_BYTES_MAX)

/* Those limits, a lease for every limit, and the CORS headers. */
#define HR_HTTP_VERDICT_HEADERS_BYTES_MAX (8192 + HR_HTTP_CORS_HEADERS_BYTES_MAX)

/* 200; the status of the refusal, which may be NULL; 403 if a rule denies; else 429. */
unsigned hr_http_verdict_status(const struct hr_response_decision *decision, const struct hr_api_refusal *refusal);

void hr_http_write_verdict_headers(struct hr_packer *text, const struct hr_response_decision *decision,
                                   const struct hr_api_config *config);

/* Lets a page of that origin read a refusal and its headers. origin: of hr_api_config_cors_origin. */
void hr_http_write_cors_headers(struct hr_packer *text, const char *origin);

/* A refusal's body and its type as headers, because nginx's auth_request reads no body. The body becomes one line. */
void hr_http_write_refusal_headers(struct hr_packer *text, const struct hr_api_refusal *refusal);

/* The problem of a denial. End users read it, so it says nothing of nodes or keys. */
void hr_http_write_denial(struct hr_packer *text, const struct hr_response_decision *decision, unsigned status);

#endif
