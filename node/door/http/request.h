/* Request: what the head of an HTTP request says, as far as Headroom cares. All spans are borrowed from its bytes. */
#ifndef HR_NODE_DOOR_HTTP_REQUEST_H
#define HR_NODE_DOOR_HTTP_REQUEST_H

#include <stdint.h>

#include "base/span.h"
#include "limiter/policy/limit.h"

#define HR_FORWARDED_LINES_MAX 8

/* The lines of X-Forwarded-For. Only the last ones are kept: line n is at n % HR_FORWARDED_LINES_MAX. */
struct hr_forwarded_lines {
    uint32_t count;
    struct hr_span lines[HR_FORWARDED_LINES_MAX];
};

struct hr_http_request {
    struct hr_span method, target;
    struct hr_span host, authorization, headroom_token, headroom_status, origin; /* empty if absent */
    bool is_1_0, keeps_alive, expects_continue, has_body;
    bool is_cross_site; /* a browser sends it for a page of another origin */
    uint64_t content_length;

    /* What the headers have for api_config.c's mappings, by their places; an empty value counts as absent. */
    uint32_t present;     /* a bit for each that `mapped` has */
    uint32_t conflicting; /* a bit for each that came with several values, or only misspelt */
    struct hr_span mapped[HR_ATTRIBUTES_MAX];
    struct hr_forwarded_lines forwarded_for; /* in place of mapped[HR_MAPPING_IP] */
};

#endif
