#include "node/door/http/reader_llhttp.h"

#include <ctype.h>
#include <strings.h>

#include "node/door/common/common.h"

#define METHOD_BYTES_MAX 8192

/* What the callbacks work on during one call of llhttp. */
struct reading {
    const struct hr_api_config *config;
    struct hr_http_request *request; /* NULL within a body, whose trailers are ignored */
    const struct hr_http_body *body;
    struct hr_span name; /* of the current header */
    struct hr_span fetch_site, forwarded_host;
    uint32_t hosts, codings;       /* lines of Host and Transfer-Encoding */
    uint32_t respelt, spelt_right; /* a bit for each mapped header that came in such a spelling */
    bool has_spaced_name, has_other_coding;
};

/* Ignores letter case. Every header is held against every name, so most must fail at the length. */
static inline bool is_named(struct hr_span name, struct hr_span wanted)
{
    return name.bytes == wanted.bytes && strncasecmp(name.at, wanted.at, wanted.bytes) == 0;
}

/* Servers in the style of CGI turn every sign in a name into '_', so their applications take X_Api_Key for X-Api-Key.
 */
static bool is_merged_with(struct hr_span name, struct hr_span lower)
{
    bool is = name.bytes == lower.bytes;
    for (size_t i = 0; is && i < name.bytes; i++) {
        unsigned char given = (unsigned char)name.at[i], wanted = (unsigned char)lower.at[i];
        is = isalnum(wanted) ? tolower(given) == wanted : !isalnum(given);
    }
    return is;
}

static int on_header_field(llhttp_t *parser, const char *at, size_t bytes)
{
    struct reading *reading = parser->data;
    reading->name = (struct hr_span){at, bytes};
    reading->hosts += is_named(reading->name, HR_SPAN("host"));
    reading->codings += is_named(reading->name, HR_SPAN("transfer-encoding"));
    reading->has_spaced_name |= hr_http_trim(reading->name).bytes != bytes;
    return HPE_OK;
}

static void keep_mapped(struct hr_http_request *request, uint32_t place, struct hr_span value)
{
    uint32_t bit = UINT32_C(1) << place;
    if (place == HR_MAPPING_IP) {
        request->forwarded_for.lines[request->forwarded_for.count++ % HR_FORWARDED_LINES_MAX] = value;
        return;
    }
    if ((request->present & bit) != 0 && !hr_span_equal(request->mapped[place], value)) {
        request->conflicting |= bit;
    }
    request->present |= bit;
    request->mapped[place] = value;
}

static void keep_part(struct hr_http_request *request, uint32_t place, const struct hr_mapping *mapping,
                      struct hr_span line)
{
    struct hr_span value = (request->present >> place & 1) != 0 ? request->mapped[place] : HR_SPAN("");
    request->conflicting |= (uint32_t)!hr_http_source_find(mapping, line, &value) << place;
    request->present |= (uint32_t)(value.bytes > 0) << place;
    request->mapped[place] = value;
}

static void keep_known(struct reading *reading, struct hr_span value)
{
    struct hr_http_request *request = reading->request;
    struct hr_span name = reading->name;
    if (is_named(name, HR_SPAN("host"))) {
        request->host = value;
    } else if (is_named(name, HR_SPAN("authorization"))) {
        request->authorization = value;
    } else if (is_named(name, HR_SPAN("x-headroom-token"))) {
        request->headroom_token = value;
    } else if (is_named(name, HR_SPAN("x-headroom-status"))) {
        request->headroom_status = value;
    } else if (is_named(name, HR_SPAN("expect"))) {
        request->expects_continue = is_named(value, HR_SPAN("100-continue"));
    } else if (is_named(name, HR_SPAN("sec-fetch-site"))) {
        reading->fetch_site = value;
    } else if (is_named(name, HR_SPAN("origin"))) {
        request->origin = value;
    } else if (is_named(name, HR_SPAN("x-forwarded-host"))) {
        reading->forwarded_host = value;
    } else if (is_named(name, HR_SPAN("transfer-encoding"))) {
        reading->has_other_coding |= !is_named(value, HR_SPAN("chunked"));
    }
}

static int on_header_value(llhttp_t *parser, const char *at, size_t bytes)
{
    struct reading *reading = parser->data;
    struct hr_span value = hr_http_trim((struct hr_span){at, bytes});
    if (reading->request == NULL || value.bytes == 0) {
        return HPE_OK;
    }
    keep_known(reading, value);
    for (uint32_t i = 0; i < reading->config->mapping_count; i++) {
        const struct hr_mapping *mapping = &reading->config->mappings[i];
        const struct hr_span header = {mapping->header, mapping->header_bytes};
        if (header.bytes != reading->name.bytes) {
            continue;
        }
        bool is_it = is_named(reading->name, header);
        if (is_it && mapping->kind != HR_SOURCE_HEADER) {
            keep_part(reading->request, i, mapping, value);
        } else if (is_it) {
            keep_mapped(reading->request, i, value);
            reading->spelt_right |= UINT32_C(1) << i;
        } else if (i >= HR_MAPPING_API_KEY && is_merged_with(reading->name, header)) {
            keep_mapped(reading->request, i, value);
            reading->respelt |= (uint32_t)(mapping->first != HR_MAPPING_API_KEY) << i;
        }
    }
    return HPE_OK;
}

static int pause_here(llhttp_t *parser)
{
    (void)parser;
    return HPE_PAUSED;
}

static int on_body(llhttp_t *parser, const char *at, size_t bytes)
{
    const struct reading *reading = parser->data;
    reading->body->take(reading->body->context, (struct hr_span){at, bytes});
    return HPE_OK;
}

static const llhttp_settings_t settings = {
    .on_header_field = on_header_field,
    .on_header_value = on_header_value,
    .on_headers_complete = pause_here,
    .on_body = on_body,
    .on_message_complete = pause_here,
};

/* The length of the head, which ends with an empty line; 0 if it does not end within the text. */
static size_t find_end(struct hr_span text, size_t from)
{
    const char *end = text.at + text.bytes;
    for (const char *at = text.at + from; (at = memchr(at, '\n', (size_t)(end - at))) != NULL; at++) {
        const char *before = at > text.at && at[-1] == '\r' ? at - 1 : at;
        if (before > text.at && before[-1] == '\n') {
            return (size_t)(at - text.at) + 1;
        }
    }
    return 0;
}

/* Sets the method and the target, as far as they have arrived. False: this cannot begin a request. */
static bool split_request_line(struct hr_span text, struct hr_http_request *request)
{
    size_t i = 0;
    while (i < text.bytes && i < METHOD_BYTES_MAX && text.at[i] > ' ' && text.at[i] < 0x7f) {
        i++;
    }
    request->method = (struct hr_span){text.at, i};
    if (i == text.bytes || i == 0 || text.at[i] != ' ') {
        return i == text.bytes;
    }
    struct hr_span rest = {text.at + i + 1, text.bytes - i - 1};
    const char *line_end = memchr(rest.at, '\n', rest.bytes);
    const char *space = line_end == NULL ? NULL : memrchr(rest.at, ' ', (size_t)(line_end - rest.at));
    request->target = (struct hr_span){rest.at, space == NULL ? rest.bytes : (size_t)(space - rest.at)};
    return line_end == NULL || (space != NULL && space > rest.at);
}

static struct hr_http_fault check_head(const llhttp_t *parser, const struct reading *reading)
{
    bool has_coding = reading->codings > 0;
    if (parser->http_major != 1) {
        return (struct hr_http_fault){505, "this port speaks HTTP/1.1"};
    }
    if (reading->hosts > 1 || (reading->hosts == 0 && parser->http_minor != 0)) {
        return (struct hr_http_fault){400, "a request must have one Host header"};
    }
    if (reading->has_spaced_name) { /* RFC 9112, 5.1: proxies disagree on whether such a header counts */
        return (struct hr_http_fault){400, "a header's name must not be followed by a space"};
    }
    if (has_coding && ((parser->flags & F_CONTENT_LENGTH) != 0 || (parser->flags & F_CHUNKED) == 0)) {
        return (struct hr_http_fault){400, "Transfer-Encoding must be chunked, and excludes Content-Length"};
    }
    if (has_coding && parser->http_minor == 0) { /* RFC 9112, 6.1, as is the next */
        return (struct hr_http_fault){400, "HTTP/1.0 has no Transfer-Encoding"};
    }
    if (reading->has_other_coding || reading->codings > 1) {
        return (struct hr_http_fault){501, "the only Transfer-Encoding that is supported is chunked, once"};
    }
    return (struct hr_http_fault){0, NULL};
}

/* Browsers send Sec-Fetch-Site only over HTTPS and to loopback, but Origin with every POST. A page cannot set either,
 * nor add the X-Forwarded-Host of a reverse proxy. */
static bool is_cross_site(const struct reading *reading)
{
    struct hr_span origin = reading->request->origin;
    if (reading->fetch_site.bytes > 0) {
        return !is_named(reading->fetch_site, HR_SPAN("same-origin")) &&
               !is_named(reading->fetch_site, HR_SPAN("none"));
    }
    const char *slashes = memmem(origin.at, origin.bytes, "://", 3);
    if (slashes == NULL) {
        return origin.bytes > 0; /* a sandboxed page sends "null" */
    }
    struct hr_span host = {slashes + 3, origin.bytes - (size_t)(slashes + 3 - origin.at)};
    return !is_named(host, reading->request->host) && !is_named(host, reading->forwarded_host);
}

/* Tabs may follow any value (RFC 9110, 5.5). In the headers that llhttp interprets it takes them for a part of the
 * value, so it is not shown them. */
static enum llhttp_errno execute_trimmed(llhttp_t *parser, const char *at, const char *end)
{
    for (const char *tab, *next = at; (tab = memchr(next, '\t', (size_t)(end - next))) != NULL;) {
        for (next = tab; *next == '\t' || *next == ' ';) {
            next++; /* a head ends with LF */
        }
        if (*next == '\r' && next[1] == '\n') {
            enum llhttp_errno err = llhttp_execute(parser, at, (size_t)(tab - at));
            if (err != HPE_OK) {
                return err;
            }
            at = next;
        }
    }
    return llhttp_execute(parser, at, (size_t)(end - at));
}

/* llhttp knows a fixed list of methods and refuses some bytes in a target, so it is shown stand-ins for both. */
static struct hr_http_fault parse_head(llhttp_t *parser, struct hr_span head, struct reading *reading)
{
    static const char stand_in[] = "POST /";
    struct hr_http_request *request = reading->request;
    const char *rest = request->target.at + request->target.bytes, *end = head.at + head.bytes;
    llhttp_init(parser, HTTP_REQUEST, &settings);
    llhttp_set_lenient_headers(parser, 1);
    parser->data = reading;
    (void)llhttp_execute(parser, stand_in, sizeof(stand_in) - 1);
    enum llhttp_errno err = execute_trimmed(parser, rest, end);
    parser->data = NULL;
    if (err != HPE_PAUSED || llhttp_get_error_pos(parser) != end) {
        bool has_reason = err != HPE_OK && err != HPE_PAUSED;
        return (struct hr_http_fault){400, has_reason ? llhttp_get_error_reason(parser) : "the head is malformed"};
    }
    llhttp_resume(parser);
    llhttp_set_lenient_headers(parser, 0);
    /* A gateway that removes a client's X-Plan leaves its X_Plan, so only an API key is believed in another spelling.
     */
    request->conflicting |= reading->respelt & ~reading->spelt_right;
    request->is_1_0 = parser->http_minor == 0;
    request->expects_continue &= !request->is_1_0;
    request->keeps_alive = llhttp_should_keep_alive(parser) != 0;
    request->content_length = (parser->flags & F_CONTENT_LENGTH) != 0 ? parser->content_length : 0;
    request->has_body = request->content_length > 0 || (parser->flags & F_CHUNKED) != 0;
    request->is_cross_site = is_cross_site(reading);
    return check_head(parser, reading);
}

static void begin_head(struct hr_http_head *head)
{
    struct hr_http_request *request = &head->request;
    head->is_whole = false;
    head->fault = (struct hr_http_fault){0, NULL};
    request->target = request->host = request->authorization = request->headroom_token = HR_SPAN("");
    request->headroom_status = request->origin = HR_SPAN("");
    request->expects_continue = request->is_cross_site = false;
    request->present = request->conflicting = request->forwarded_for.count = 0;
}

size_t hr_http_read_head(struct hr_http_reader *reader, struct hr_span arrived, const struct hr_api_config *config,
                         size_t head_bytes_max, struct hr_http_head *ret_head)
{
    begin_head(ret_head);
    if (arrived.at[0] == '\r' || arrived.at[0] == '\n') { /* RFC 9112, 2.2 */
        return 1;
    }
    struct hr_span text = {arrived.at, arrived.bytes < head_bytes_max ? arrived.bytes : head_bytes_max};
    size_t bytes = find_end(text, reader->scanned);
    bool is_too_long = bytes == 0 && text.bytes == head_bytes_max;
    bool was_looked_at = reader->scanned > METHOD_BYTES_MAX; /* a head that trickles in is not read again each time */
    reader->scanned = bytes == 0 ? text.bytes : 0;
    if (bytes == 0 && !is_too_long && was_looked_at) {
        return 0;
    }
    if (!split_request_line(text, &ret_head->request)) {
        ret_head->fault = (struct hr_http_fault){400, "this is not an HTTP request"};
    } else if (is_too_long) {
        unsigned status = memchr(text.at, '\n', text.bytes) == NULL ? 414 : 431;
        ret_head->fault = (struct hr_http_fault){status, "the request's head is too large"};
    } else if (bytes > 0) {
        struct reading reading = {.config = config, .request = &ret_head->request, .forwarded_host = HR_SPAN("")};
        ret_head->fault = parse_head(&reader->parser, (struct hr_span){text.at, bytes}, &reading);
        ret_head->is_whole = ret_head->fault.status == 0;
    }
    return bytes;
}

size_t hr_http_read_body(struct hr_http_reader *reader, struct hr_span arrived, struct hr_http_body *body)
{
    llhttp_t *parser = &reader->parser;
    struct reading reading = {.body = body};
    parser->data = &reading;
    enum llhttp_errno err = llhttp_execute(parser, arrived.at, arrived.bytes);
    parser->data = NULL;
    body->is_whole = err == HPE_PAUSED;
    if (err != HPE_OK && err != HPE_PAUSED) {
        body->fault = (struct hr_http_fault){400, llhttp_get_error_reason(parser)};
    }
    return body->is_whole ? (size_t)(llhttp_get_error_pos(parser) - arrived.at) : arrived.bytes;
}
