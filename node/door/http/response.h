/* Response: the text of HTTP responses and of RFC 9457 problems.
 * Thread: any. Pure. Memory: the caller's; a packer serves as a bounded text buffer. */
#ifndef HR_NODE_DOOR_HTTP_RESPONSE_H
#define HR_NODE_DOOR_HTTP_RESPONSE_H

#include "base/units.h"
#include "rpc/api/fault.h"
#include "rpc/msgpack/json_writer.h"

#define HR_HTTP_STATUS_BYTES_MAX 384   /* what hr_http_write_head writes */
#define HR_HTTP_PROBLEM_BYTES_MAX 2048 /* with a detail of HR_FAULT_BYTES_MAX, all escaped */
#define HR_HTTP_PROBLEM_TYPE "application/problem+json"

#define HR_HTTP_PUT(text, literal) hr_pack_raw((text), "" literal, sizeof(literal) - 1)

struct hr_http_response {
    unsigned status;
    const char *content_type; /* up to 100 bytes; NULL without a body */
    struct hr_span headers;   /* further ones, each with its CRLF */
    struct hr_span body;
};

enum hr_http_persistence {
    HR_HTTP_STAYS_OPEN,
    HR_HTTP_SAYS_KEEP_ALIVE, /* HTTP/1.0 must be told */
    HR_HTTP_CLOSES,
};

/* The value of Date (RFC 9110, 5.6.7), which is written anew only once a second. Begin with it zero-filled. */
struct hr_http_date {
    int64_t second;
    char text[sizeof("Thu, 01 Jan 1970 00:00:00 GMT")];
};

void hr_http_date_set(struct hr_http_date *date, struct hr_wall now);

struct hr_span hr_http_status_text(unsigned status);
unsigned hr_http_status_of(enum hr_code code);

/* The status line and the headers that every response has. response->headers and the empty line come next. */
void hr_http_write_head(struct hr_packer *text, const struct hr_http_response *response,
                        const struct hr_http_date *date, enum hr_http_persistence persistence);

void hr_http_put_number(struct hr_packer *text, uint64_t number);

/* Opens a problem's object, and writes its `type`, `title` and `status`. */
void hr_http_begin_problem(struct hr_json *json, unsigned status);

/* A whole problem, with the RPC's error code as `code`. */
void hr_http_write_problem(struct hr_packer *text, unsigned status, const struct hr_fault *fault);

#endif
