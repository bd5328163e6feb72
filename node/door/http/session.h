/* Session: the state of one HTTP connection, and the responses that it owes. Private to the codec.
 *
 * Thread: the connection's. Memory: the struct; heap, reported to the channel, for a body that arrives in pieces and
 * for a decision that is held back. */
#ifndef HR_NODE_DOOR_HTTP_SESSION_H
#define HR_NODE_DOOR_HTTP_SESSION_H

#include "node/door/common/common.h"
#include "node/door/envoy/envoy.h"
#include "node/door/http/reader_llhttp.h"
#include "node/door/http/response.h"
#include "node/net/answer_queue.h"
#include "node/net/codec.h"

/* Requests of one connection that may await their responses. */
#define HR_HTTP_PIPELINE_MAX 32U

enum hr_http_route {
    HR_HTTP_ROUTE_PAGE, /* needs no call */
    HR_HTTP_ROUTE_METHOD,
    HR_HTTP_ROUTE_ENVOY,
    HR_HTTP_ROUTE_AUTH,
    HR_HTTP_ROUTE_AUTH_403,
};

/* What a response must know of its request. */
struct hr_http_form {
    enum hr_http_route route;
    bool is_head, is_1_0;
};

struct hr_http_buffer {
    char *at;
    uint32_t bytes, room;
};

/* A request that awaits its response. */
struct hr_http_pending {
    struct hr_http_form form;
    uint32_t ticket;
    uint32_t releases;                  /* forward auth: calls that are unanswered */
    hr_ns held_until;                   /* forward auth: the end of its delay; 0: none */
    struct hr_http_buffer decision;     /* forward auth: kept while it waits for either */
    struct hr_http_buffer literal;      /* forward auth: the params of a check of the literal path, if that differs */
    const char *origin;                 /* forward auth: the entry of api.cors_origins that it matches, or NULL */
    struct hr_envoy_exchange *exchange; /* Envoy */
};

struct hr_http_session {
    struct hr_channel *channel;
    struct hr_http_peer peer;
    struct hr_http_reader reader;
    struct hr_http_date date;
    bool has_token;   /* the last request had one */
    bool is_draining; /* the node stops soon */
    bool is_closing;  /* no further request is begun */
    size_t gap_bytes; /* of empty lines since the last request */

    /* The current request, once its head was read. */
    struct hr_http_form form;
    enum hr_method method;
    bool is_peek; /* /v1/peek: a check that spends nothing */
    bool in_body;
    bool needs_body; /* else it has its ticket, and the body is dropped */
    bool is_last;
    size_t body_bytes_left; /* that may still come, with the framing of chunks */
    struct hr_http_buffer body;

    struct hr_answer_queue queue;
    struct hr_http_pending pending[HR_HTTP_PIPELINE_MAX];
};

/* Gives the current request its place in the order of responses. */
struct hr_http_pending *hr_http_begin_response(struct hr_http_session *session);

/* The first of the HR_ENVOY_TAGS tags that a request's calls may have, and back. */
uint64_t hr_http_tag_of(const struct hr_http_pending *pending);
struct hr_http_pending *hr_http_pending_of(struct hr_http_session *session, uint64_t tag);

/* Exactly one of these for each pending request. */
void hr_http_respond(struct hr_http_session *session, const struct hr_http_pending *pending,
                     const struct hr_http_response *response);
void hr_http_respond_fault(struct hr_http_session *session, const struct hr_http_pending *pending, unsigned status,
                           const struct hr_fault *fault);

/* Answers the current request with an error. */
void hr_http_refuse(struct hr_http_session *session, unsigned status, enum hr_code code, const char *why);

/* False: there is no memory for it, and the buffer is as it was. */
HR_MUST bool hr_http_buffer_add(struct hr_http_session *session, struct hr_http_buffer *buffer, struct hr_span bytes);
void hr_http_buffer_free(struct hr_http_session *session, struct hr_http_buffer *buffer);

#endif
