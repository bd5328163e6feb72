/* Reader: finds the HTTP/1.0 and 1.1 requests (RFC 9112) in the bytes of a connection. A head is read once it has
 * arrived whole, so nothing of it is copied; a body is handed on in pieces. Upgrades are ignored, as the RFC allows.
 *
 * A gateway passes on whatever its client sent, so any method and any bytes in a target or a header's value are
 * accepted. Whatever decides where a request ends is strict.
 *
 * Thread: any one at a time. Pure. Memory: the struct alone; zero-filled, it is before a head. */
#ifndef HR_NODE_DOOR_HTTP_READER_LLHTTP_H
#define HR_NODE_DOOR_HTTP_READER_LLHTTP_H

#include <llhttp.h>

#include "node/config/node/node.h"
#include "node/door/http/request.h"

struct hr_http_reader {
    llhttp_t parser;
    size_t scanned; /* bytes of the next head in which it does not end */
};

/* Why bytes are no request. The connection is of no use after it. */
struct hr_http_fault {
    unsigned status; /* 0: there is no fault */
    const char *why;
};

struct hr_http_head {
    bool is_whole;
    struct hr_http_fault fault;
    struct hr_http_request request; /* after a fault only `target`, which may be cut off or empty */
};

struct hr_http_body {
    void (*take)(void *context, struct hr_span piece); /* the caller's: gets the body, without the framing of chunks */
    void *context;
    bool is_whole;
    struct hr_http_fault fault;
};

/* Reads the head that `arrived`, which is not empty, begins with. Returns how many bytes it consumed: none of a head
 * that is not whole. */
size_t hr_http_read_head(struct hr_http_reader *reader, struct hr_span arrived, const struct hr_api_config *config,
                         size_t head_bytes_max, struct hr_http_head *ret_head);

/* After a head with has_body, until the body is whole. Returns how many bytes it consumed. */
size_t hr_http_read_body(struct hr_http_reader *reader, struct hr_span arrived, struct hr_http_body *body);

#endif
