/* What the doors share: how the parts of a request become attributes, and how errors and times are reported. For the
 * codecs.
 *
 * Thread: any. Pure. */
#ifndef HR_NODE_DOOR_COMMON_COMMON_H
#define HR_NODE_DOOR_COMMON_COMMON_H

#include <stdint.h>

#include "base/err.h"
#include "base/span.h"
#include "limiter/policy/limit.h"
#include "node/config/node/node.h"
#include "node/door/http/request.h"
#include "node/text/attribute_text.h"
#include "rpc/api/fault.h"
#include "rpc/api/response.h"
#include "rpc/msgpack/pack_msgpack.h"

/* --- client_address.c ---
 * Client address: who sent a request, by the connection's peer and X-Forwarded-For.
 *
 * Each proxy appends the address that it was called from, and anything further left is hearsay. So the list is read
 * from the right, and the first address that is not a trusted proxy is the client. */

/* In its one spelling: IPv4 if it is that, else RFC 5952. */
struct hr_ip_text {
    uint32_t bytes;
    char at[46];
};

struct hr_http_peer {
    struct hr_ip_text address;
    bool is_trusted;
};

/* address: IPv6 in network order, with IPv4 mapped. */
struct hr_http_peer hr_http_peer_of(const uint8_t address[16], const struct hr_api_config *config);

/* An entry may have a port and brackets. One that is no address ends the search at the proxy that added it. */
struct hr_ip_text hr_http_client_address(const struct hr_http_peer *peer, const struct hr_forwarded_lines *forwarded,
                                         const struct hr_api_config *config);

/* --- attributes.c ---
 * Attributes: turns a gateway's forward auth request into the params of a `check`. */

/* What a gateway says of its client's request. */
struct hr_gateway_request {
    const struct hr_http_request *head;
    /* What follows /v1/auth in the target's path. If there is any, the request is a copy of the client's, whose method,
     * path and host are its own; headers that claim others may be forged. */
    struct hr_span path_below;
    const struct hr_http_peer *peer;
    const struct hr_api_config *config;
};

/* False: nobody knows how the application will read the method, the host or the path. Pack nothing then. */
HR_MUST bool hr_http_is_checkable(const struct hr_gateway_request *from, struct hr_fault *ret_fault);

/* Every value is made valid (value.c). An attribute with a conflicting source goes into invalid_attributes. */
void hr_http_pack_check(struct hr_packer *params, const struct hr_gateway_request *from);

/* The same check with the literal path (path.c). False, with nothing packed: that is the same path. */
bool hr_http_pack_literal_check(struct hr_packer *params, const struct hr_gateway_request *from);

/* The params of a `report`, whose status and options are in X-Headroom-Status: `500;id=a1;age_ms=12`. */
void hr_http_pack_report(struct hr_packer *params, const struct hr_gateway_request *from);

/* The `host` attribute, in `room`: in lower case, without port and final dot. */
struct hr_span hr_http_host(struct hr_span authority, char room[HR_ATTRIBUTE_VALUE_BYTES_MAX]);

/* --- escape ---
 * Escape: reads percent-encoded text (RFC 3986, 2.1) one byte at a time. */

/* -1: it is no hexadecimal digit. */
static inline int hr_http_digit_of(char c)
{
    if (c >= '0' && c <= '9') {
        return c - '0';
    }
    return (c | 0x20) >= 'a' && (c | 0x20) <= 'f' ? (c | 0x20) - 'a' + 10 : -1;
}

/* Takes one byte or one escape from the text, which is not empty. A malformed escape stands for itself. */
static inline char hr_http_take(struct hr_span *text)
{
    const char *at = text->at;
    bool is_escape = at[0] == '%' && text->bytes >= 3 && hr_http_digit_of(at[1]) >= 0 && hr_http_digit_of(at[2]) >= 0;
    size_t taken = is_escape ? 3 : 1;
    *text = (struct hr_span){at + taken, text->bytes - taken};
    return is_escape ? (char)(hr_http_digit_of(at[1]) * 16 + hr_http_digit_of(at[2])) : at[0];
}

/* --- json_bound.c ---
 * JSON bound: limits the memory that parsing a request's body takes.
 *
 * The parser builds a tree, in which the three bytes "{}," take 230. So a body is weighed before it is parsed. The
 * largest valid call, a check_many of 1,000 requests with 32 attributes and 32 limits each, is within the bound. */

/* Of a body's tree, besides the bytes of its strings. */
#define HR_JSON_TREE_BYTES_MAX (12U << 20)

/* False: the tree could exceed that, and *ret_fault says so. The body need not be valid JSON. */
HR_MUST bool hr_json_is_within_bound(struct hr_span body, struct hr_fault *ret_fault);

/* --- outage ---
 * Outage: which errors of a check a gateway may take for an outage.
 *
 * Gateways fail open at an outage, so an error that an API's end user can cause must reach them as a refusal. Every
 * door that a gateway calls sorts its errors here; the Python middleware has the same table. */

enum hr_fault_kind {
    HR_FAULT_OUTAGE,      /* of nodes, the network or the gateway's own setup: the gateway's policy decides */
    HR_FAULT_BAD_REQUEST, /* the request cannot be checked: refuse it, and waiting does not help */
    HR_FAULT_FULL,        /* a pool or queue that requests fill has no room: deny it, as hr_full_denial_of says */
};

struct hr_full_denial {
    const char *reason;
    uint32_t retry_after_s;
};

#define HR_FULL_REASON "full"
#define HR_OVERLOADED_REASON "overloaded"

/* Nobody knows when there will be room, so the waits only keep clients from retrying in a tight loop. */
#define HR_DENIAL_FULL ((struct hr_full_denial){HR_FULL_REASON, 5})
#define HR_DENIAL_OVERLOADED ((struct hr_full_denial){HR_OVERLOADED_REASON, 1})

static inline struct hr_full_denial hr_full_denial_of(const struct hr_fault *fault)
{
    return hr_fault_is_overload(fault) ? HR_DENIAL_OVERLOADED : HR_DENIAL_FULL;
}

static inline enum hr_fault_kind hr_fault_kind_of(enum hr_code code)
{
    if (code == HR_CODE_INVALID_ARGUMENT) {
        return HR_FAULT_BAD_REQUEST;
    }
    return code == HR_CODE_RESOURCE_EXHAUSTED ? HR_FAULT_FULL : HR_FAULT_OUTAGE;
}

/* --- path.c ---
 * Path: the one spelling of a request's path, so that a limit on /login also holds for //login, /x/../login,
 * /%6Cogin, /login;a=b and /login?a=b. */

/* A request target's path as it was written: without scheme and authority, query and fragment. Borrowed. */
struct hr_span hr_http_target_path(struct hr_span target);

/* The `path` attribute of a request target, which may be any bytes. The result lies in `room`, starts with '/' and is a
 * valid attribute value (value.c).
 *
 * Escapes are decoded, %2F too, and those of letters, digits, "-._~" and slashes however often they were encoded; a
 * backslash is a slash; repeated slashes, dot segments and ;parameters go. Letter case and a trailing slash stay. What
 * is still too long then is cut. O(bytes of target). */
struct hr_span hr_http_path(struct hr_span target, char room[HR_ATTRIBUTE_VALUE_BYTES_MAX]);

/* The same for a server that does not resolve "..": the `other_path` of a check. Empty if the path has none. */
struct hr_span hr_http_other_path(struct hr_span target, char room[HR_ATTRIBUTE_VALUE_BYTES_MAX]);

/* False: servers take this path to different routes, so no one attribute stands for it. Refuse the request. */
HR_MUST bool hr_http_path_is_clear(struct hr_span target, struct hr_fault *ret_fault);

/* The path as a server reads it that normalizes nothing: escapes but those of slashes and backslashes are decoded
 * once. Where it differs from hr_http_path, an allow rule must hold for both. It is a valid value in `room`. */
struct hr_span hr_http_literal_path(struct hr_span target, char room[HR_ATTRIBUTE_VALUE_BYTES_MAX]);

/* --- refusal.c ---
 * Refusal: which entry of api.refusals answers a decision. */

/* NULL: the usual answer. That is kept for a degraded denial, and in place of a 402 if paying would not help. */
const struct hr_api_refusal *hr_api_refusal_for(const struct hr_api_refusals *refusals,
                                                const struct hr_response_decision *decision);

/* --- seconds ---
 * Times as the doors report them. */

/* A time that is not negative in whole seconds, rounded up, as for Retry-After. */
static inline int64_t hr_seconds_up(int64_t ms)
{
    return ms / 1000 + (ms % 1000 != 0);
}

/* --- source.c ---
 * Source: finds an attribute in a query, a Cookie header or an Authorization header, and gives all spellings of its
 * value one form. The texts may be any bytes. */

/* Only so much of a decoded value tells keys apart. */
#define HR_SOURCE_BYTES_MAX 8192

/* Looks through a request target, or one line of the mapping's header. *value is the value found so far, as it was
 * written; an empty one counts as absent. False: the text has one that differs. Not for HR_SOURCE_HEADER. */
HR_MUST bool hr_http_source_find(const struct hr_mapping *mapping, struct hr_span text, struct hr_span *value);

/* A found value without its quotes and escapes. The result lies in `room`, or is the value itself. */
struct hr_span hr_http_source_decode(const struct hr_mapping *mapping, struct hr_span value,
                                     char room[HR_SOURCE_BYTES_MAX]);

/* --- value.c ---
 * Value: the parts of a header's value. */

/* Without the spaces and tabs at its ends. */
struct hr_span hr_http_trim(struct hr_span text);

/* Up to the first `stop`; all of it if there is none. */
struct hr_span hr_http_before(struct hr_span text, char stop);

#endif
