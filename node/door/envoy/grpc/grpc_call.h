/* gRPC call: one call above HTTP/2. It takes a request's headers and body, runs the method, and leaves the response's
 * body and status for the transport to send.
 *
 * Thread: the connection's. Memory: the struct, and heap within the connection's budget. */
#ifndef HR_NODE_DOOR_ENVOY_GRPC_GRPC_CALL_H
#define HR_NODE_DOOR_ENVOY_GRPC_GRPC_CALL_H

#include "node/door/envoy/envoy.h"
#include "node/door/envoy/grpc/grpc.h"
#include "rpc/api/params.h"

#define HR_GRPC_MESSAGE_BYTES_MAX (1U << 20)
#define HR_GRPC_HELD_BYTES_MAX (8U << 20) /* by all calls of a connection */

/* What the calls of one connection share. */
struct hr_grpc_peer {
    struct hr_channel *channel;
    size_t held_bytes;
    bool has_shown_token; /* a valid one, or the node asks for none */
};

/* Counts heap against the connection's bound and the node's; negative gives it back. False: there is no room. */
bool hr_grpc_peer_reserve(struct hr_grpc_peer *peer, ptrdiff_t bytes);

struct hr_grpc_buffer {
    char *at;
    size_t start, end, room;
};

enum hr_grpc_method { HR_GRPC_NO_METHOD, HR_GRPC_RATE_LIMIT, HR_GRPC_CHECK, HR_GRPC_WATCH, HR_GRPC_REFLECT };

struct hr_grpc_call {
    /* For the transport to read. Once is_finished, nothing is added to the output. */
    bool is_finished;
    unsigned http_status;
    struct hr_grpc_status status;

    struct hr_grpc_peer *peer;
    uint64_t first_tag;
    enum hr_grpc_method method;
    bool is_post, is_grpc, has_headers, has_request;
    enum hr_health told; /* to a Watch; 0: nothing yet */
    struct hr_envoy_exchange *exchange;
    struct hr_grpc_buffer in, out;
    size_t token_bytes, id_bytes;
    char id[HR_ID_BYTES_MAX];
    char token[HR_TOKEN_BYTES_MAX + 1];
};

/* first_tag: see HR_ENVOY_TAGS. */
void hr_grpc_call_init(struct hr_grpc_call *call, struct hr_grpc_peer *peer, uint64_t first_tag);
void hr_grpc_call_deinit(struct hr_grpc_call *call);

/* The request, in this order. */
void hr_grpc_call_header(struct hr_grpc_call *call, struct hr_span name, struct hr_span value);
void hr_grpc_call_end_headers(struct hr_grpc_call *call);
void hr_grpc_call_body(struct hr_grpc_call *call, struct hr_span bytes);
void hr_grpc_call_end_body(struct hr_grpc_call *call);

void hr_grpc_call_answer(struct hr_grpc_call *call, const struct hr_call_answer *answer);

/* True if the peer has begun a request and not finished it. */
bool hr_grpc_call_is_partial(const struct hr_grpc_call *call);

/* A health Watch is told of a change when it is polled. */
bool hr_grpc_call_is_watching(const struct hr_grpc_call *call);
void hr_grpc_call_poll(struct hr_grpc_call *call);

/* Finishes a call that could go on for ever; others run to their end. */
void hr_grpc_call_drain(struct hr_grpc_call *call);

bool hr_grpc_call_has_output(const struct hr_grpc_call *call);

/* Moves up to `room` bytes of the response's body out of the call. Returns how many. */
size_t hr_grpc_call_take_output(struct hr_grpc_call *call, size_t room, uint8_t *ret_bytes);

#endif
