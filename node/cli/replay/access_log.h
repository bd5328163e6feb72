/* Access log: one line of an nginx or Apache access log, in the common or the combined format, as a request.
 *
 *     [HOST[:PORT]] CLIENT IDENT USER [TIME] "REQUEST" STATUS BYTES ["REFERER" "USER-AGENT"] [more fields]
 *
 * CLIENT may be a forwarded-for list, whose last public address counts. Its port is dropped.
 *
 * The attributes are those of forward auth (ip, method, path, host), and user, referer and user_agent. A field that was
 * logged as `-` is absent. A request line that is not HTTP still gives a request, without method and path.
 *
 * Thread: any. Memory: the caller's. */
#ifndef HR_NODE_CLI_REPLAY_ACCESS_LOG_H
#define HR_NODE_CLI_REPLAY_ACCESS_LOG_H

#include <stdbool.h>
#include <stdint.h>

#include "base/span.h"
#include "limiter/policy/limit.h"

#define HR_ACCESS_LINE_BYTES_MAX ((size_t)256 * 1024)
#define HR_ACCESS_ATTRIBUTES_MAX 7
#define HR_ACCESS_FIELD_LAST UINT32_MAX

/* A line cut into fields. The spans point into the line and are still escaped. */
struct hr_access_line {
    int64_t at_us;     /* Unix time */
    bool has_fraction; /* the log tells the time more exactly than to the second */
    uint32_t status;   /* 100 to 599, or 0: none was logged */
    struct hr_span host, client, user, request, referer, user_agent;
    struct hr_span forwarded; /* the client according to the first or else the last of the further fields */
    bool has_address;         /* the client is an address */
    bool is_forwarded;        /* no field was named, and `forwarded` is another address, as behind a load balancer */
};

/* NULL, or why this is not a line of an access log. ip_field: the number of the field that has the client, from 1, or
 * HR_ACCESS_FIELD_LAST; 0: CLIENT. */
const char *hr_access_line_parse(struct hr_span text, uint32_t ip_field, struct hr_access_line *ret_line);

/* The attributes of a line, all valid, and the room for their values. */
struct hr_access_request {
    uint32_t attribute_count; /* 1 or more */
    struct hr_attribute attributes[HR_ACCESS_ATTRIBUTES_MAX];
    char values[HR_ACCESS_ATTRIBUTES_MAX][HR_ATTRIBUTE_VALUE_BYTES_MAX];
    char unescaped[HR_ACCESS_LINE_BYTES_MAX];
};

void hr_access_request_read(const struct hr_access_line *line, struct hr_access_request *ret_request);

#endif
